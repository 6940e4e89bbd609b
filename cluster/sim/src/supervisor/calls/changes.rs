//! The calls that change files other than by writing, and the timestamps that each updates.

use libc::{AT_EMPTY_PATH, AT_FDCWD, AT_SYMLINK_NOFOLLOW};
use nix::errno::Errno;

use super::file_times::{Change, Identity, Timestamp};
use super::{Answer, Call, Outcome, SUCCESS};
use crate::abi::sysno::Sysno::*;
use crate::platform;
use crate::preallocation::extend_sparsely;
use crate::supervisor::image::SCRATCH;
use crate::supervisor::layout::Region;
use crate::supervisor::machine::Machine;

/// Room for a path, after that for a `struct stat`.
const PATH: u64 = SCRATCH + 256;

/// A file as the arguments of a call name it.
#[derive(Clone, Copy)]
pub struct Target {
    pub dir: u64,
    /// The address of the path, or 0 for the descriptor itself.
    pub path: u64,
    pub flags: i32,
}

impl Target {
    pub fn fd(fd: u64) -> Target {
        Target {
            dir: fd,
            path: 0,
            flags: 0,
        }
    }

    pub fn path(call: &Call, index: usize) -> Target {
        Target {
            dir: AT_FDCWD as u64,
            path: call.args[index],
            flags: 0,
        }
    }

    /// A directory's descriptor, and a path in the next argument.
    pub fn at(call: &Call, index: usize) -> Target {
        Target {
            dir: call.args[index],
            ..Target::path(call, index + 1)
        }
    }

    pub fn with(self, flags: i32) -> Target {
        Target {
            flags: flags & (AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH),
            ..self
        }
    }
}

/// Whether a call sets an extended attribute in the `user` namespace, and this kernel's tmpfs has none.
fn sets_missing_attribute(call: &Call) -> bool {
    let name = || call.tid.read_string(call.args[1]).unwrap_or_default();
    matches!(call.name, setxattr | lsetxattr | fsetxattr)
        && name().starts_with(b"user.")
        && platform::is_kernel_before([6, 6])
}

impl Machine {
    /// Asks in the caller's name, because its mounts and its disk are closed to the supervisor.
    pub(super) fn status(&mut self, call: &Call, target: Target) -> Option<libc::stat> {
        let done = match target.path {
            0 => self.execute(call, fstat, &[target.dir, SCRATCH]),
            path => self.execute(
                call,
                newfstatat,
                &[target.dir, path, SCRATCH, target.flags as u64],
            ),
        };
        done.and_then(|_| call.tid.read(SCRATCH)).ok()
    }

    pub(super) fn identify(&mut self, call: &Call, target: Target) -> Option<Identity> {
        let status = self.status(call, target)?;
        let file = [status.st_dev, status.st_ino];
        self.look_up_upper_file(call, target, file, true);
        Some(file)
    }

    /// The absolute path of a file for the caller, without symbolic links.
    pub(super) fn canonical_path(&mut self, call: &Call, target: Target) -> Option<String> {
        if call.tid.read::<u8>(target.path).unwrap_or(0) == 0 {
            return Some(call.tid.path_of(target.dir as i32));
        }
        let flags = match target.flags & AT_SYMLINK_NOFOLLOW {
            0 => libc::O_PATH,
            _ => libc::O_PATH | libc::O_NOFOLLOW,
        };
        let arguments = [target.dir, target.path, flags as u64];
        let fd = self.execute(call, openat, &arguments).ok()?;
        let path = call.tid.path_of(fd as i32);
        self.execute(call, close, &[fd]).ok().and(Some(path))
    }

    pub(super) fn touch_target(&mut self, call: &Call, target: Target, change: Change) {
        if let Some(file) = self.identify(call, target) {
            self.touch(call, file, change);
        }
    }

    /// Stamps the directory that has gained or lost this entry.
    pub(super) fn touch_parent(&mut self, call: &Call, entry: Target) -> nix::Result<()> {
        self.touch_parent_of(call, entry.dir, &call.tid.read_string(entry.path)?)
    }

    pub(super) fn touch_parent_of(
        &mut self,
        call: &Call,
        dir: u64,
        path: &[u8],
    ) -> nix::Result<()> {
        let name_start = path
            .windows(2)
            .rposition(|pair| pair[0] == b'/' && pair[1] != b'/')
            .map_or(0, |slash| slash + 1);
        call.tid
            .write_all(PATH, &[&path[..name_start], b".\0"].concat())?;
        self.touch_target(
            call,
            Target {
                dir,
                path: PATH,
                flags: 0,
            },
            Change::Contents,
        );
        Ok(())
    }

    pub(super) fn change_entries(&mut self, call: &Call) -> Answer {
        self.has_fifos |= matches!(call.name, mknod | mknodat);
        if call.is_harness {
            return Ok(Outcome::Native);
        }
        let (path, at) = (
            |index| Target::path(call, index),
            |index| Target::at(call, index),
        );
        let mut entries = match call.name {
            mknod | mkdir | rmdir | unlink => vec![path(0)],
            link | symlink => vec![path(1)],
            symlinkat => vec![at(1)],
            linkat => vec![at(2)],
            rename => vec![path(0), path(1)],
            renameat | renameat2 => vec![at(0), at(2)],
            _ => vec![at(0)],
        };
        if matches!(call.name, link | linkat | symlink | symlinkat) {
            self.recorder.data(
                self.now,
                &call
                    .tid
                    .read_string(call.args[usize::from(call.name == linkat)])?,
            );
        }
        for entry in &mut entries {
            entry.flags = AT_SYMLINK_NOFOLLOW;
            let path = call.tid.read_string(entry.path)?;
            // A hidden path may contain the user's name.
            if self.is_hidden(call.node, &String::from_utf8_lossy(&path)) {
                return Err(Errno::EROFS);
            }
            self.recorder.data(self.now, &path);
        }
        let added = match call.name {
            link | linkat => Some(Change::Attributes),
            mknod | mknodat | mkdir | mkdirat | symlink | symlinkat => Some(Change::Creation),
            _ => None,
        };
        let unlinked: Vec<Identity> = entries
            .iter()
            .filter(|_| added.is_none())
            .filter_map(|&it| self.identify(call, it))
            .collect();
        self.execute(call, call.name, &[])?;
        // Renaming a file to one of its own names does nothing.
        if matches!(unlinked[..], [from, to] if from == to) {
            return SUCCESS;
        }
        for file in unlinked {
            self.touch(call, file, Change::Attributes);
        }
        if let Some(change) = added {
            self.touch_target(call, entries[0], change);
        }
        entries
            .into_iter()
            .try_for_each(|entry| self.touch_parent(call, entry))
            .and(SUCCESS)
    }

    /// Binding a Unix socket creates a file, or takes a random abstract name.
    pub(super) fn bind_in_kernel(&mut self, call: &Call) -> Answer {
        let address = call.tid.read_all::<u8>(
            call.args[1],
            (call.args[2] as u32 as usize).min(size_of::<libc::sockaddr_un>()),
        )?;
        match address.strip_prefix(&(libc::AF_UNIX as u16).to_ne_bytes()) {
            Some([]) => loop {
                let name = format!(
                    "\0{:05x}",
                    rand::RngExt::random_range(&mut self.random, 0..1 << 20)
                );
                call.tid
                    .write_all(PATH, &[&address, name.as_bytes()].concat())?;
                match self.execute(
                    call,
                    bind,
                    &[call.args[0], PATH, (address.len() + name.len()) as u64],
                ) {
                    Err(Errno::EADDRINUSE) => {}
                    // A socket that has a name keeps it.
                    Err(Errno::EINVAL) => return SUCCESS,
                    result => return result.map(Outcome::Return),
                }
            },
            Some(path @ [1..=u8::MAX, ..]) => {
                self.execute(call, bind, &[])?;
                call.tid.write_all(PATH, &[path, b"\0"].concat())?;
                let file = Target {
                    path: PATH,
                    ..Target::path(call, 1)
                };
                self.touch_target(call, file, Change::Creation);
                self.touch_parent(call, file).and(SUCCESS)
            }
            _ => Ok(Outcome::Native),
        }
    }

    pub(super) fn change_contents(&mut self, call: &Call) -> Answer {
        if call.is_harness {
            return Ok(Outcome::Native);
        }
        let file = || (self.processes[call.process].descriptors).duplicate(call.int(0));
        if call.name == fallocate && extend_sparsely(&call.args, file) {
            self.touch_target(call, Target::fd(call.args[0]), Change::Contents);
            return SUCCESS;
        }
        let result = match self.execute(call, call.name, &[]) {
            Err(Errno::EOPNOTSUPP) if call.name == fallocate => self.allocate_like_ext4(call)?,
            result => result?,
        };
        let target = match call.name {
            truncate => Target::path(call, 0),
            copy_file_range if result == 0 => return SUCCESS,
            copy_file_range => Target::fd(call.args[2]),
            _ => Target::fd(call.args[0]),
        };
        self.touch_target(call, target, Change::Contents);
        Ok(Outcome::Return(result))
    }

    /// The modes of `fallocate` that tmpfs lacks.
    fn allocate_like_ext4(&mut self, call: &Call) -> nix::Result<u64> {
        use libc::{
            FALLOC_FL_COLLAPSE_RANGE, FALLOC_FL_INSERT_RANGE, FALLOC_FL_KEEP_SIZE,
            FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE,
        };
        match call.int(1) & !FALLOC_FL_KEEP_SIZE {
            FALLOC_FL_ZERO_RANGE => {
                self.execute(
                    call,
                    fallocate,
                    &call.with(1, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE),
                )?;
                self.execute(
                    call,
                    fallocate,
                    &call.with(1, call.int(1) & FALLOC_FL_KEEP_SIZE),
                )
            }
            // A breakable disk lacks them in real time too.
            FALLOC_FL_COLLAPSE_RANGE | FALLOC_FL_INSERT_RANGE
                if self.nodes[call.node].files.disk.is_none() =>
            {
                self.unmodelled(
                    call,
                    "fallocate to collapse or insert a range",
                    Errno::EOPNOTSUPP,
                )
                .and(Ok(0))
            }
            _ => Err(Errno::EOPNOTSUPP),
        }
    }

    pub(super) fn change_attributes(&mut self, call: &Call) -> Answer {
        let target = match call.name {
            _ if call.is_harness => return Ok(Outcome::Native),
            chmod | chown | setxattr | removexattr => Target::path(call, 0),
            lchown | lsetxattr | lremovexattr => Target::path(call, 0).with(AT_SYMLINK_NOFOLLOW),
            fchmodat => Target::at(call, 0),
            fchownat => Target::at(call, 0).with(call.int(4)),
            _ => Target::fd(call.args[0]),
        };
        match self.execute(call, call.name, &[]) {
            Err(errno @ Errno::EOPNOTSUPP) if sets_missing_attribute(call) => {
                return self.unmodelled(call, "user xattrs before Linux 6.6", errno);
            }
            result => result?,
        };
        self.touch_target(call, target, Change::Attributes);
        SUCCESS
    }

    pub(super) fn set_file_times(&mut self, call: &Call) -> Answer {
        // The copy of an image must have no more recorded times than an overlay has.
        if call.is_harness && self.nodes[call.node].files.layer.is_some() {
            return Ok(Outcome::Native);
        }
        let (target, address) = match call.name {
            utime | utimes => (Target::path(call, 0), call.args[1]),
            futimesat => (Target::at(call, 0), call.args[2]),
            _ => (Target::at(call, 0).with(call.int(3)), call.args[2]),
        };
        self.execute(call, call.name, &[])?;
        let [accessed, modified]: [Timestamp; 2] = match call.name {
            _ if address == 0 => [[0, libc::UTIME_NOW]; 2],
            utime => call
                .tid
                .read::<[i64; 2]>(address)?
                .map(|seconds| [seconds, 0]),
            utimensat => call.tid.read(address)?,
            _ => call
                .tid
                .read::<[Timestamp; 2]>(address)?
                .map(|[seconds, micros]| [seconds, micros * 1000]),
        };
        if [accessed[1], modified[1]] != [libc::UTIME_OMIT; 2]
            && let Some(file) = self.identify(call, target)
        {
            let stamps = self.touch(call, file, Change::Attributes);
            for (field, stamp) in [
                (&mut stamps.accessed, accessed),
                (&mut stamps.modified, modified),
                (&mut stamps.truly_modified, modified),
            ] {
                match stamp[1] {
                    libc::UTIME_OMIT => {}
                    libc::UTIME_NOW => *field = stamps.changed,
                    _ => *field = Some(stamp),
                }
            }
        }
        SUCCESS
    }

    pub(super) fn touch_mapping(&mut self, call: &Call) {
        let is_written = |region: &Region| {
            region.permissions == "rw-s" && region.addresses.contains(&call.args[0])
        };
        if let Some(region) = Region::all(call.tid).into_iter().find(is_written) {
            self.touch(call, region.file, Change::Contents);
        }
    }
}
