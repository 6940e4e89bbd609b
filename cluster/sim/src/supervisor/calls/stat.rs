//! File metadata, without the timestamps and numbers that differ between runs.

use std::collections::BTreeMap;
use std::os::unix::net::UnixDatagram;

use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::time::{ClockId, clock_gettime};
use syscalls::Sysno;

use super::time::{TIMESPEC, encode};
use super::{Answer, Call, Outcome, SUCCESS};
use crate::supervisor::clock::{ClockKind, Nanos};
use crate::supervisor::machine::{Machine, ROOT};

/// Only procfs has this block size.
const PROC_BLOCK: i64 = 1024;
/// Above the numbers of ordinary files, but within the `int` that `netstat` reads.
const FIRST_TRANSIENT_INODE: u64 = 1 << 30;
/// Every file system appears to have this size, and to be nine tenths empty.
const DISK_BYTES: u64 = 100 << 30;

/// The extended attribute by which a node's disk learns of `sync`.
#[derive(Clone)]
pub struct SyncHook {
    pub path: Vec<u8>,
    pub attribute: Vec<u8>,
}

/// The file metadata that one node has seen. Files are identified by device and inode number.
#[derive(Default)]
pub struct FileTable {
    /// The real time at which the simulation started.
    started: [i64; 2],
    /// The device of memfds, whose inode numbers the whole machine shares.
    memory_device: u64,
    socket_device: u64,
    devices: BTreeMap<u64, u64>,
    inodes: BTreeMap<[u64; 2], u64>,
    /// The virtual modification time, and the size at the last `stat`.
    changes: BTreeMap<[u64; 2], (Nanos, Option<i64>)>,
    pub has_fifos: bool,
    pub sync_hook: Option<SyncHook>,
}

/// The fields that `stat` and `statx` have in common.
struct Metadata {
    identity: [u64; 2],
    mode: u32,
    size: i64,
    block: i64,
    modified: [i64; 2],
}

impl Metadata {
    /// The link count of `/proc` includes the processes of the whole machine.
    fn is_proc_root(&self) -> bool {
        self.block == PROC_BLOCK && self.identity[1] == 1
    }
}

fn real_time() -> [i64; 2] {
    clock_gettime(ClockId::CLOCK_REALTIME).map_or([0; 2], |time| [time.tv_sec(), time.tv_nsec()])
}

impl FileTable {
    pub fn new(started: [i64; 2]) -> FileTable {
        let memory = memfd_create(c"", MFdFlags::empty()).and_then(nix::sys::stat::fstat);
        let socket = UnixDatagram::unbound().and_then(|it| Ok(nix::sys::stat::fstat(it)?));
        FileTable {
            started,
            socket_device: socket.map_or(0, |stat| stat.st_dev),
            memory_device: memory.map_or(0, |stat| stat.st_dev),
            ..FileTable::default()
        }
    }

    pub fn for_new_node(&self) -> FileTable {
        FileTable::new(self.started)
    }

    pub fn touch(&mut self, identity: [u64; 2], now: Nanos) {
        self.changes.insert(identity, (now, None));
    }

    /// The number by which `stat`, `/proc/PID/fd` and `/proc/net` all show a socket.
    pub fn socket_inode(&mut self, real: u64) -> u64 {
        self.renumber([self.socket_device, real])
    }

    fn renumber(&mut self, identity: [u64; 2]) -> u64 {
        let next = FIRST_TRANSIENT_INODE + self.inodes.len() as u64;
        *self.inodes.entry(identity).or_insert(next)
    }

    /// A time that the kernel stamped during the simulation becomes that of the last intercepted write, or of the
    /// `stat` that first saw the present size. Older times, and those that a program set, stay: caches compare them.
    fn normalize(&mut self, mut file: Metadata, now: Nanos, is_harness: bool) -> Metadata {
        let (kind, [device, inode]) = (file.mode & libc::S_IFMT, file.identity);
        let simulation = self.started..=real_time();
        let is_transient = matches!(kind, 0 | libc::S_IFIFO | libc::S_IFSOCK)
            || file.block == PROC_BLOCK
            || device == self.memory_device;
        if is_transient || kind == libc::S_IFCHR {
            file.modified = encode(now, TIMESPEC);
        } else if simulation.contains(&file.modified) {
            let (time, size) = self.changes.entry(file.identity).or_insert((now, None));
            if size
                .replace(file.size)
                .is_some_and(|before| before != file.size)
            {
                *time = now;
            }
            file.modified = encode(*time, TIMESPEC);
        }
        // The harness compares these numbers with those that its devices see.
        if !is_harness {
            let next_device = self.devices.len() as u64 + 1;
            let inode = if is_transient {
                self.renumber(file.identity)
            } else {
                inode
            };
            file.identity = [*self.devices.entry(device).or_insert(next_device), inode];
        }
        file
    }
}

impl Machine {
    fn normalize(&mut self, call: &Call, file: Metadata) -> Metadata {
        let now = self.read_clock(call.process, ClockKind::Wall);
        self.nodes[call.node]
            .files
            .normalize(file, now, call.is_harness)
    }

    pub(super) fn stat(&mut self, call: &Call) -> Answer {
        let address = call.args[if call.name == Sysno::newfstatat { 2 } else { 1 }];
        self.execute(call, call.name, &[])?;
        let mut stat: libc::stat = call.tid.read(address)?;
        let file = Metadata {
            identity: [stat.st_dev, stat.st_ino],
            mode: stat.st_mode,
            size: stat.st_size,
            block: stat.st_blksize,
            modified: [stat.st_mtime, stat.st_mtime_nsec],
        };
        if file.is_proc_root() {
            stat.st_nlink = 1;
        }
        let file = self.normalize(call, file);
        [stat.st_dev, stat.st_ino] = file.identity;
        [stat.st_atime, stat.st_atime_nsec] = file.modified;
        [stat.st_mtime, stat.st_mtime_nsec] = file.modified;
        [stat.st_ctime, stat.st_ctime_nsec] = file.modified;
        call.tid.write(address, stat).and(SUCCESS)
    }

    pub(super) fn statx(&mut self, call: &Call) -> Answer {
        self.execute(call, call.name, &[])?;
        let mut stat: libc::statx = call.tid.read(call.args[4])?;
        let modified = [stat.stx_mtime.tv_sec, stat.stx_mtime.tv_nsec.into()];
        let identity = [
            libc::makedev(stat.stx_dev_major, stat.stx_dev_minor),
            stat.stx_ino,
        ];
        let (mode, size, block) = (
            stat.stx_mode.into(),
            stat.stx_size as i64,
            stat.stx_blksize.into(),
        );
        let file = Metadata {
            identity,
            mode,
            size,
            block,
            modified,
        };
        if file.is_proc_root() {
            stat.stx_nlink = 1;
        }
        let file = self.normalize(call, file);
        let [device, inode] = file.identity;
        (stat.stx_dev_major, stat.stx_dev_minor) = (libc::major(device), libc::minor(device));
        (stat.stx_ino, stat.stx_mnt_id) = (inode, device);
        let born = encode(self.nodes[ROOT].clocks.wall.reading, TIMESPEC);
        let fields = [
            &mut stat.stx_atime,
            &mut stat.stx_mtime,
            &mut stat.stx_ctime,
            &mut stat.stx_btime,
        ];
        for (field, [seconds, nanos]) in
            fields
                .into_iter()
                .zip([file.modified, file.modified, file.modified, born])
        {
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
        let Some((kind, Ok(inode))) = parts
            .map(|(kind, inode)| (kind, inode.parse()))
            .filter(|_| !call.is_harness)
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
        stat.f_fsid = crate::supervisor::tracee::zeroed::<libc::statfs>().f_fsid;
        call.tid.write(call.args[1], stat).and(SUCCESS)
    }
}
