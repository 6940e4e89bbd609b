//! File metadata, without the timestamps and numbers that differ between runs.

use std::collections::BTreeMap;
use std::os::unix::net::UnixDatagram;

use nix::errno::Errno;
use nix::sys::memfd::{MFdFlags, memfd_create};

use super::changes::Target;
use super::file_times::{Identity, Timestamp};
use super::layer::Layer;
use super::overlay::Overlays;
use super::sync::Disk;
use super::time::{TIMESPEC, encode};
use super::{Answer, Call, Outcome, SUCCESS};
use crate::abi::sysno::Sysno;
use crate::supervisor::clock::{ClockKind, Nanos, SECOND};
use crate::supervisor::machine::{Machine, ROOT};
use crate::supervisor::project::inode_of;

/// Only procfs has this block size.
const PROC_BLOCK: libc::blksize_t = 1024;
/// The block size by which the harness's files of assertions turn off the buffering of C streams.
const UNBUFFERED_BLOCK: libc::blksize_t = 1;
const PROC_LINKS: libc::nlink_t = 100;
/// Above the numbers of ordinary files, but within the `int` that `netstat` reads.
const FIRST_TRANSIENT_INODE: u64 = 1 << 30;
/// Every file system appears to have this size, and to be nine tenths empty.
const DISK_BYTES: u64 = 100 << 30;

/// The ID of every user and group but the one that runs the simulation.
const OVERFLOW_ID: u32 = 65_534;
/// The device numbers of the run's directory and of the project. Others follow in the order in which they are seen.
const RUN_DEVICE: u64 = 1;
const PROJECT_DEVICE: u64 = 2;
/// The age of the project's files, in seconds.
const PROJECT_AGE: i64 = 3600;

/// The file metadata that one node has seen.
#[derive(Default)]
pub struct FileTable {
    /// The wall clock at the node's creation. The files that the harness provides have this time.
    created: Nanos,
    /// The device of memfds, whose inode numbers the whole machine shares.
    pub(super) memory_device: u64,
    socket_device: u64,
    devices: BTreeMap<u64, u64>,
    inodes: BTreeMap<Identity, u64>,
    /// For the files that no subject wrote: their size, and when the harness first saw it.
    observed: BTreeMap<Identity, (i64, Timestamp)>,
    pub(super) disk: Option<Disk>,
    pub(super) layer: Option<Layer>,
    pub(super) overlays: Overlays,
}

/// The fields that `stat` and `statx` have in common.
struct Metadata {
    identity: Identity,
    mode: u32,
    links: libc::nlink_t,
    owner: [u32; 2],
    size: i64,
    block: libc::blksize_t,
    sectors: i64,
    /// Of access, modification, change and birth.
    times: [Timestamp; 4],
}

impl FileTable {
    pub fn new(created: Nanos) -> FileTable {
        let memory = memfd_create(c"", MFdFlags::empty()).and_then(nix::sys::stat::fstat);
        let socket = UnixDatagram::unbound().and_then(|it| Ok(nix::sys::stat::fstat(it)?));
        FileTable {
            created,
            socket_device: socket.map_or(0, |stat| stat.st_dev),
            memory_device: memory.map_or(0, |stat| stat.st_dev),
            ..FileTable::default()
        }
    }

    /// The number by which `stat`, `/proc/PID/fd` and `/proc/net` all show a socket.
    pub fn socket_inode(&mut self, real: u64) -> u64 {
        self.renumber([self.socket_device, real])
    }

    fn renumber(&mut self, identity: Identity) -> u64 {
        let next = FIRST_TRANSIENT_INODE + self.inodes.len() as u64;
        *self.inodes.entry(identity).or_insert(next)
    }
}

/// Where a file is, which decides how much of its metadata a simulation replaces.
#[derive(Clone, Copy)]
struct Location {
    is_of_run: bool,
    /// A pipe, a socket, a memfd or a file of `/proc`.
    is_transient: bool,
    /// A file of the machine or of an image. Much of its metadata depends on when and where it was unpacked.
    is_installed: bool,
    project_inode: Option<u64>,
}

impl Machine {
    fn locate(&mut self, call: &Call, target: Target, file: &Metadata) -> Location {
        let (kind, [device, _]) = (file.mode & libc::S_IFMT, file.identity);
        let is_of_run = device == self.file_times.run_device
            && !self.is_copy_of_image(call, target, file.identity);
        let is_transient = (matches!(kind, 0 | libc::S_IFIFO | libc::S_IFSOCK) && !is_of_run)
            || file.block == PROC_BLOCK
            || device == self.nodes[call.node].files.memory_device;
        let mut project_inode = self.project_inode(call, target, file.identity);
        if project_inode.is_none() && !is_transient {
            project_inode = self.overlaid_inode(call, target, file.identity);
        }
        Location {
            is_of_run,
            is_transient,
            is_installed: !is_of_run && !is_transient && !self.is_on_disk(call.node, file.identity),
            project_inode,
        }
    }

    /// The time that a file shows in place of those that no subject has given it.
    fn default_time(&mut self, call: &Call, file: &Metadata, location: Location) -> Timestamp {
        let (kind, modified) = (file.mode & libc::S_IFMT, file.times[1]);
        let now = encode(self.read_clock(call.process, ClockKind::Wall), TIMESPEC);
        let is_old = !self.file_times.is_recent(modified);
        let project_time = [self.nodes[ROOT].files.created / SECOND - PROJECT_AGE, 0];
        let files = &mut self.nodes[call.node].files;
        if location.is_transient || matches!(kind, libc::S_IFCHR | libc::S_IFSOCK) {
            now
        } else if location.project_inode.is_some()
            || (is_old && location.is_installed && kind != libc::S_IFREG)
        {
            project_time
        } else if is_old {
            // The times of regular files from before the simulation stay, because caches compare them.
            modified
        } else if !call.is_harness {
            encode(files.created, TIMESPEC)
        } else {
            let seen = (files.observed.entry(file.identity)).or_insert((file.size, now));
            if seen.0 != file.size {
                *seen = (file.size, now);
            }
            seen.1
        }
    }

    fn normalize(&mut self, call: &Call, target: Target, mut file: Metadata) -> Metadata {
        let (kind, identity @ [device, inode]) = (file.mode & libc::S_IFMT, file.identity);
        let location @ Location {
            is_of_run,
            is_transient,
            is_installed,
            project_inode: of_project,
        } = self.locate(call, target, &file);
        if is_installed {
            self.look_up_upper_file(call, target, identity, false);
        }
        let times = self.times_of(call, identity).unwrap_or_default();
        let default_time = self.default_time(call, &file, location);
        let (accessed, modified) = if call.is_harness {
            times.for_harness(encode(self.read_clock(ROOT, ClockKind::Wall), TIMESPEC))
        } else {
            (times.accessed, times.modified)
        };
        file.times = [accessed, modified, times.changed, times.born]
            .map(|time| time.unwrap_or(default_time));
        // The link count of `/proc` includes the processes of the whole machine. Libraries check it, and the inode number.
        let is_proc_root = file.block == PROC_BLOCK && inode == 1;
        if is_proc_root {
            file.links = PROC_LINKS;
        }
        // Since Linux 6.2, the size of `/proc/PID/fd` is the number of descriptors.
        if file.block == PROC_BLOCK {
            file.size = 0;
        }
        // The harness compares the other fields with those that its devices see.
        if call.is_harness {
            return file;
        }
        let files = &mut self.nodes[call.node].files;
        let next_device = PROJECT_DEVICE + 1 + files.devices.len() as u64;
        file.identity = match of_project {
            Some(inode) => [PROJECT_DEVICE, inode],
            None if is_of_run => [RUN_DEVICE, inode],
            None => [
                *files.devices.entry(device).or_insert(next_device),
                if is_installed || (is_transient && !is_proc_root) {
                    files.renumber(identity)
                } else {
                    inode
                },
            ],
        };
        let is_pristine_project = of_project.is_some() && times.changed.is_none();
        if is_pristine_project || is_installed {
            if kind == libc::S_IFDIR {
                (file.size, file.links) = (4096, 1);
            }
            if file.block != UNBUFFERED_BLOCK {
                file.block = 4096;
            }
            file.sectors = (file.size + 4095) / 4096 * 8;
        }
        if is_pristine_project {
            (file.mode, file.links) = (file.mode & !0o022, 1);
        }
        // The machine's files have an owner here only if root runs the simulation. Every user sees what root does.
        for (id, map) in file
            .owner
            .iter_mut()
            .zip(["uid_map", "gid_map"])
            .filter(|(id, _)| **id == OVERFLOW_ID)
        {
            *id = call
                .tid
                .proc_file(map)
                .split_whitespace()
                .next()
                .and_then(|own| own.parse().ok())
                .unwrap_or(*id);
        }
        file
    }

    /// The inode number that subjects see, if the file belongs to the project.
    fn project_inode(
        &mut self,
        call: &Call,
        target: Target,
        [device, inode]: Identity,
    ) -> Option<u64> {
        let project = self
            .project
            .as_ref()
            .filter(|it| it.devices.contains(&device) && !call.is_harness)?;
        if let Some(&known) = project.inodes.get(&[device, inode]) {
            return known;
        }
        let path = self.canonical_path(call, target)?;
        let project = self.project.as_mut()?;
        let shown = project.contains(&path).then(|| inode_of(&path));
        *project.inodes.entry([device, inode]).or_insert(shown)
    }

    fn execute_stat(&mut self, call: &Call, target: Target) -> nix::Result<()> {
        self.execute(call, call.name, &[])?;
        let path = call.tid.read_string(target.path).unwrap_or_default();
        if self.is_hidden(call.node, &String::from_utf8_lossy(&path)) {
            Err(Errno::ENOENT)
        } else {
            Ok(())
        }
    }

    pub(super) fn stat(&mut self, call: &Call) -> Answer {
        let (target, address) = match call.name {
            Sysno::newfstatat => (Target::at(call, 0).with(call.int(3)), call.args[2]),
            Sysno::fstat => (Target::fd(call.args[0]), call.args[1]),
            Sysno::lstat => (
                Target::path(call, 0).with(libc::AT_SYMLINK_NOFOLLOW),
                call.args[1],
            ),
            _ => (Target::path(call, 0), call.args[1]),
        };
        self.execute_stat(call, target)?;
        let mut stat: libc::stat = call.tid.read(address)?;
        let file = Metadata {
            identity: [stat.st_dev, stat.st_ino],
            mode: stat.st_mode,
            links: stat.st_nlink,
            owner: [stat.st_uid, stat.st_gid],
            size: stat.st_size,
            block: stat.st_blksize,
            sectors: stat.st_blocks,
            times: [[stat.st_mtime, stat.st_mtime_nsec]; 4],
        };
        let file = self.normalize(call, target, file);
        ([stat.st_dev, stat.st_ino], [stat.st_uid, stat.st_gid]) = (file.identity, file.owner);
        (stat.st_mode, stat.st_nlink, stat.st_size) = (file.mode, file.links, file.size);
        (stat.st_blksize, stat.st_blocks) = (file.block, file.sectors);
        // glibc examines a stream's file before its first write.
        if !call.is_harness && crate::stdio::is_marked_pipe(file.mode) {
            call.tid.buffer_by_line();
        }
        [
            [stat.st_atime, stat.st_atime_nsec],
            [stat.st_mtime, stat.st_mtime_nsec],
            [stat.st_ctime, stat.st_ctime_nsec],
            _,
        ] = file.times;
        call.tid.write(address, stat).and(SUCCESS)
    }

    pub(super) fn statx(&mut self, call: &Call) -> Answer {
        let target = Target::at(call, 0).with(call.int(2));
        self.execute_stat(call, target)?;
        let mut stat: libc::statx = call.tid.read(call.args[4])?;
        let file = Metadata {
            identity: [
                libc::makedev(stat.stx_dev_major, stat.stx_dev_minor),
                stat.stx_ino,
            ],
            mode: stat.stx_mode.into(),
            links: stat.stx_nlink as _,
            owner: [stat.stx_uid, stat.stx_gid],
            size: stat.stx_size as i64,
            block: stat.stx_blksize as _,
            sectors: stat.stx_blocks as i64,
            times: [[stat.stx_mtime.tv_sec, stat.stx_mtime.tv_nsec.into()]; 4],
        };
        let file = self.normalize(call, target, file);
        let [device, inode] = file.identity;
        (stat.stx_dev_major, stat.stx_dev_minor) = (libc::major(device), libc::minor(device));
        (stat.stx_ino, stat.stx_mnt_id, [stat.stx_uid, stat.stx_gid]) = (inode, device, file.owner);
        (stat.stx_mode, stat.stx_nlink, stat.stx_size) =
            (file.mode as u16, file.links as _, file.size as u64);
        (stat.stx_blksize, stat.stx_blocks) = (file.block as u32, file.sectors as u64);
        // Newer kernels and some file systems fill in more or fewer fields.
        stat.stx_mask = libc::STATX_BASIC_STATS | libc::STATX_BTIME | libc::STATX_MNT_ID;
        let fields = [
            &mut stat.stx_atime,
            &mut stat.stx_mtime,
            &mut stat.stx_ctime,
            &mut stat.stx_btime,
        ];
        for (field, [seconds, nanos]) in fields.into_iter().zip(file.times) {
            (field.tv_sec, field.tv_nsec) = (seconds, nanos as u32);
        }
        call.tid.write(call.args[4], stat).and(SUCCESS)
    }

    /// Renumbers the target of a link in `/proc`, such as `pipe:[1234]`.
    pub(super) fn readlink(&mut self, call: &Call) -> Answer {
        let buffer = 1 + usize::from(call.name == Sysno::readlinkat);
        let length = self.execute(call, call.name, &[])?;
        let target = call
            .tid
            .read_all::<u8>(call.args[buffer], length as usize)?;
        let parts = str::from_utf8(&target)
            .ok()
            .and_then(|text| text.strip_suffix(']')?.split_once(":["));
        // The harness compares sockets with those in `/proc/net`.
        let Some((kind, Ok(inode))) = parts
            .map(|(kind, inode)| (kind, inode.parse()))
            .filter(|(kind, _)| !call.is_harness || *kind == "socket")
        else {
            return Ok(Outcome::Return(length));
        };
        let files = &mut self.nodes[call.node].files;
        let inode = match kind {
            "socket" => files.socket_inode(inode),
            _ => files.renumber([0, inode]),
        };
        let mut text = format!("{kind}:[{inode}]").into_bytes();
        text.truncate(call.int(buffer + 1) as usize);
        call.tid
            .write_all(call.args[buffer], &vec![0_u8; target.len()])?;
        call.tid
            .write_all(call.args[buffer], &text)
            .map(|()| Outcome::Return(text.len() as u64))
    }

    pub(super) fn statfs(&mut self, call: &Call) -> Answer {
        self.execute(call, call.name, &[])?;
        let mut stat: libc::statfs = call.tid.read(call.args[1])?;
        let blocks = DISK_BYTES / stat.f_bsize.max(1) as u64;
        let free = if stat.f_bavail == 0 {
            0
        } else {
            blocks / 10 * 9
        };
        (stat.f_blocks, stat.f_bfree, stat.f_bavail) = (blocks, free, free);
        (stat.f_files, stat.f_ffree) = (blocks, blocks / 10 * 9);
        stat.f_fsid = crate::abi::tracee::zeroed::<libc::statfs>().f_fsid;
        call.tid.write(call.args[1], stat).and(SUCCESS)
    }
}
