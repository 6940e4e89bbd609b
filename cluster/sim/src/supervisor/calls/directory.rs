//! Directory listings. As on ext4, entries come in the order of a salted hash of their names, and the file position is such a hash.
//!
//! An unchanged directory therefore keeps its order, and a listing that takes several calls survives changes.

use std::ffi::CStr;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::statfs::{PROC_SUPER_MAGIC, fstatfs};
use nix::unistd::{Whence, lseek};

use super::file_times::{Identity, Timestamp};
use super::{Answer, Call, Outcome, SUCCESS};
use crate::summary::Listing;
use crate::supervisor::descriptors::Descriptor;
use crate::supervisor::machine::{Machine, ProcessId};
use crate::supervisor::project::inode_of;
use crate::supervisor::recorder::scramble;

/// The offset of the name in `struct linux_dirent64`.
const HEADER: usize = 19;
/// The position after the last entry. Every file system can seek this far.
const END: i64 = 1 << 40;

struct Entry {
    position: i64,
    inode: u64,
    kind: u8,
    name: Vec<u8>,
}

pub struct Directories {
    seed: u64,
    /// The last listing, with its reader, directory and change time.
    version: Option<(ProcessId, Identity, Option<Timestamp>)>,
    entries: Vec<Entry>,
}

impl Directories {
    pub fn new(seed: u64) -> Directories {
        Directories {
            seed,
            version: None,
            entries: Vec::new(),
        }
    }
}

fn read_entries(dir: &OwnedFd) -> nix::Result<Vec<Entry>> {
    let (mut entries, mut buffer) = (Vec::new(), vec![0_u8; 32 << 10]);
    lseek(dir, 0, Whence::SeekSet)?;
    loop {
        // SAFETY: the buffer is valid for its length.
        let read = unsafe {
            libc::syscall(
                libc::SYS_getdents64,
                dir.as_raw_fd(),
                buffer.as_mut_ptr(),
                buffer.len(),
            )
        };
        let mut rest = match Errno::result(read) {
            Ok(0) => return Ok(entries),
            Err(Errno::EINTR) => continue,
            length => &buffer[..length? as usize],
        };
        while let Some(&inode) = rest.first_chunk() {
            let name = CStr::from_bytes_until_nul(&rest[HEADER..])
                .unwrap_or_default()
                .to_bytes()
                .to_vec();
            entries.push(Entry {
                position: 0,
                inode: u64::from_ne_bytes(inode),
                kind: rest[18],
                name,
            });
            rest = &rest[u16::from_ne_bytes([rest[16], rest[17]]).into()..];
        }
    }
}

impl Machine {
    pub(super) fn list_directory(&mut self, call: &Call) -> Answer {
        if call.is_harness {
            return Ok(Outcome::Native);
        }
        let Descriptor::Plain(identity) = self.descriptor(call, call.args[0])? else {
            return Ok(Outcome::Native);
        };
        let dir = self.processes[call.process]
            .descriptors
            .duplicate(call.int(0))?;
        if fstatfs(&dir).is_ok_and(|it| it.filesystem_type() == PROC_SUPER_MAGIC) {
            return Ok(Outcome::Native);
        }
        let mut position = lseek(&dir, 0, Whence::SeekCur)?;
        if position >= END {
            return SUCCESS;
        }
        let version = Some((
            call.process,
            identity,
            self.times_of(call, identity).and_then(|it| it.changed),
        ));
        if position == 0 || self.directories.version != version {
            self.directories.entries = self.ordered(call, identity, read_entries(&dir)?);
            self.directories.version = version;
        }
        let (entries, mut bytes) = (&self.directories.entries, Vec::new());
        let rest = &entries[entries.partition_point(|it| it.position < position)..];
        for (index, entry) in rest.iter().enumerate() {
            let length = (HEADER + entry.name.len() + 1).next_multiple_of(8);
            let end = bytes.len() + length;
            if end > call.args[2] as u32 as usize {
                break;
            }
            position = rest.get(index + 1).map_or(END, |next| next.position);
            bytes.extend(
                [
                    &entry.inode.to_ne_bytes()[..],
                    &position.to_ne_bytes(),
                    &(length as u16).to_ne_bytes(),
                    &[entry.kind],
                    &entry.name,
                ]
                .concat(),
            );
            bytes.resize(end, 0);
        }
        lseek(&dir, position, Whence::SeekSet)?;
        if bytes.is_empty() && !rest.is_empty() {
            return Err(Errno::EINVAL);
        }
        call.tid
            .write_all(call.args[1], &bytes)
            .map(|()| Outcome::Return(bytes.len() as u64))
    }

    /// The path and the recorded entries of the directory that the call lists, if it belongs to the project.
    fn project_listing(
        &mut self,
        call: &Call,
        dir: Identity,
        entries: &[Entry],
    ) -> Option<(String, Listing)> {
        let project = self.project.as_ref()?;
        if !project.devices.contains(&dir[0]) {
            return self.overlaid_listing(call, dir);
        }
        let path = call.tid.path_of(call.int(0));
        if !project.contains(&path) || self.times_of(call, dir).is_some() {
            return None;
        }
        let read = || {
            entries
                .iter()
                .map(|entry| {
                    (
                        String::from_utf8_lossy(&entry.name).into_owned(),
                        entry.kind,
                    )
                })
                .collect()
        };
        let listing = self.recorder.listing(path.clone(), read).clone();
        Some((path, listing))
    }

    fn ordered(&mut self, call: &Call, dir: Identity, mut entries: Vec<Entry>) -> Vec<Entry> {
        if let Some((path, listing)) = self.project_listing(call, dir, &entries) {
            let shown = listing
                .into_iter()
                .filter(|(name, _)| name != "__pycache__");
            entries = shown
                .map(|(name, kind)| Entry {
                    position: 0,
                    inode: inode_of(&format!("{path}/{name}")),
                    kind,
                    name: name.into_bytes(),
                })
                .collect();
        }
        let hash = |salt, bytes: &[u8]| {
            scramble(
                bytes
                    .iter()
                    .fold(salt, |sum, &byte| scramble(sum ^ u64::from(byte))),
            )
        };
        let salt = hash(self.directories.seed, self.nodes[call.node].name.as_bytes());
        entries
            .iter_mut()
            .for_each(|it| it.position = 1 + (hash(salt, &it.name) % (END as u64 - 1)) as i64);
        entries.sort_unstable_by(|a, b| (a.position, &a.name).cmp(&(b.position, &b.name)));
        entries
    }
}
