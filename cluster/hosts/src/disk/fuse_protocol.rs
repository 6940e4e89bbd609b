//! The FUSE wire protocol: the needed subset of version 7 in `linux/fuse.h`.
//!
//! Numbers are in native byte order, and every structure is parsed field by field.
//!
//! The existing FUSE crates either own the request loop, so that its thread cannot spin for the next request, or have
//! dozens of dependencies.

mod response;

use std::ffi::OsStr;
use std::fs::Metadata;
use std::os::unix::ffi::OsStrExt;

use nix::libc;
use paxosctl_sim::guest::is_simulated;

use super::global_sync::GlobalSync;
use super::sync_writes::SyncMode;
pub use response::Response;

pub const MAJOR: u32 = 7;
/// The newest minor version whose structures are written here.
const MINOR: u32 = 38;
/// Node ID of the root directory.
pub const ROOT: u64 = 1;
/// Maximum number of bytes per write request.
pub const MAX_WRITE: usize = 1 << 20;
/// Buffer size for the longest request.
pub const MAX_REQUEST: usize = MAX_WRITE + 4096;
/// Size of a response header in bytes.
pub const HEADER_LEN: usize = 16;

/// Seconds for which the kernel caches entries and attributes. Only this process changes the backing directory directly,
/// as when it writes a configuration before a program starts. In a simulation, nothing may expire in real time.
fn cache_ttl() -> u64 {
    if is_simulated() { u32::MAX.into() } else { 1 }
}

/// `FUSE_INIT` flags negotiated with the kernel.
mod init {
    pub const ASYNC_READ: u32 = 1 << 0;
    pub const BIG_WRITES: u32 = 1 << 5;
    pub const ASYNC_DIO: u32 = 1 << 15;
    pub const PARALLEL_DIROPS: u32 = 1 << 18;
    pub const MAX_PAGES: u32 = 1 << 22;
    pub const CACHE_SYMLINKS: u32 = 1 << 23;
    /// Without this flag, the kernel requests an xattr before each write.
    pub const HANDLE_KILLPRIV_V2: u32 = 1 << 28;
    pub const WANTED: u32 = ASYNC_READ
        | BIG_WRITES
        | ASYNC_DIO
        | PARALLEL_DIROPS
        | MAX_PAGES
        | CACHE_SYMLINKS
        | HANDLE_KILLPRIV_V2;
}

/// `FOPEN_KEEP_CACHE`: the kernel's page cache of the file is still valid.
pub const KEEP_CACHE: u32 = 1 << 1;

/// A FUSE request: the common header and the operation.
#[derive(Debug)]
pub struct Request<'a> {
    /// Request ID, echoed in the response.
    pub unique: u64,
    /// The calling thread's ID, or 0 if it is not visible here.
    pub thread: u32,
    /// Node ID of the file or directory that the request targets.
    pub node: u64,
    pub call: FuseOp<'a>,
}

#[derive(Debug, PartialEq)]
pub enum FuseOp<'a> {
    Init {
        minor: u32,
        read_ahead: u32,
        flags: u32,
    },
    Lookup {
        name: &'a OsStr,
    },
    /// Node IDs, each with the number of lookups to forget. Gets no response.
    Forget(Vec<(u64, u64)>),
    GetAttributes,
    SetAttributes(AttrChanges),
    ReadLink,
    Symlink {
        name: &'a OsStr,
        target: &'a OsStr,
    },
    MakeNode {
        name: &'a OsStr,
        mode: u32,
    },
    MakeDir {
        name: &'a OsStr,
        mode: u32,
    },
    Unlink {
        name: &'a OsStr,
    },
    RemoveDir {
        name: &'a OsStr,
    },
    Rename {
        name: &'a OsStr,
        to: u64,
        to_name: &'a OsStr,
        flags: u32,
    },
    /// Creates a hard link in the request's directory.
    Link {
        file: u64,
        name: &'a OsStr,
    },
    Open,
    Create {
        name: &'a OsStr,
        mode: u32,
        exclusive: bool,
    },
    /// Creates an unnamed file (`O_TMPFILE`).
    TmpFile {
        mode: u32,
    },
    Read {
        offset: u64,
        length: u32,
    },
    Write {
        offset: u64,
        bytes: &'a [u8],
        /// Whether the setuid and setgid bits must be cleared.
        strip_setuid: bool,
        sync_mode: SyncMode,
    },
    Release,
    Sync {
        data_only: bool,
    },
    SyncDir,
    /// `sync` or `syncfs`, which arrives as a request for a reserved attribute.
    SyncAll(GlobalSync),
    Allocate {
        offset: u64,
        length: u64,
        mode: i32,
    },
    Seek {
        offset: u64,
        whence: i32,
    },
    OpenDir,
    ReadDir {
        handle: u64,
        offset: u64,
        length: u32,
    },
    ReleaseDir {
        handle: u64,
    },
    SetXattr {
        name: &'a OsStr,
        value: &'a [u8],
        flags: i32,
    },
    /// A `length` of 0 requests only the size.
    GetXattr {
        name: &'a OsStr,
        length: u32,
    },
    ListXattr {
        length: u32,
    },
    RemoveXattr {
        name: &'a OsStr,
    },
    StatFs,
    /// A request was interrupted. That request still gets its response.
    Interrupt,
    /// The file system is unmounted.
    Destroy,
    Ioctl {
        /// Whether it is one of the requests by which C libraries recognize a terminal.
        is_terminal_query: bool,
    },
    /// An unsupported operation, for which the kernel uses its fallback.
    Other,
}

/// Attributes to change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AttrChanges {
    pub mode: Option<u32>,
    pub size: Option<u64>,
    pub accessed: Option<TimeUpdate>,
    pub modified: Option<TimeUpdate>,
    pub strip_setuid: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeUpdate {
    Now,
    At { seconds: i64, nanoseconds: u32 },
}

/// The unparsed rest of a request. Reading past its end returns `None`.
struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    fn bytes(&mut self, length: usize) -> Option<&'a [u8]> {
        let (bytes, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(bytes)
    }

    fn u32(&mut self) -> Option<u32> {
        Some(u32::from_ne_bytes(self.bytes(4)?.try_into().ok()?))
    }

    fn u64(&mut self) -> Option<u64> {
        Some(u64::from_ne_bytes(self.bytes(8)?.try_into().ok()?))
    }

    fn name(&mut self) -> Option<&'a OsStr> {
        let end = self.0.iter().position(|byte| *byte == 0)?;
        let name = self.bytes(end)?;
        self.bytes(1)?;
        Some(OsStr::from_bytes(name))
    }
}

/// Parses a request read from `/dev/fuse`. `None` if it is truncated.
pub fn parse_request(bytes: &[u8]) -> Option<Request<'_>> {
    let mut rest = Cursor(bytes);
    let length = rest.u32()? as usize;
    let operation = rest.u32()?;
    let unique = rest.u64()?;
    let node = rest.u64()?;
    // Skip the UID and GID: the kernel has checked permissions.
    rest.bytes(8)?;
    let thread = rest.u32()?;
    rest.u32()?;
    if length != bytes.len() {
        return None;
    }
    let call = parse_op(operation, node, rest)?;
    Some(Request {
        unique,
        thread,
        node,
        call,
    })
}

/// A notification that invalidates a file's attributes, and evicts its pages from the page cache.
pub fn eviction_notice(node: u64) -> [u8; 40] {
    let mut bytes = [0; 40];
    bytes[..4].copy_from_slice(&40_u32.to_ne_bytes());
    // The notification code (`FUSE_NOTIFY_INVAL_INODE`) goes in the error field.
    bytes[4..8].copy_from_slice(&2_u32.to_ne_bytes());
    bytes[16..24].copy_from_slice(&node.to_ne_bytes());
    bytes
}

fn parse_op(operation: u32, node: u64, mut rest: Cursor<'_>) -> Option<FuseOp<'_>> {
    let rest = &mut rest;
    Some(match operation {
        1 => FuseOp::Lookup { name: rest.name()? },
        2 => FuseOp::Forget(vec![(node, rest.u64()?)]),
        3 => FuseOp::GetAttributes,
        4 => FuseOp::SetAttributes(parse_setattr(rest)?),
        5 => FuseOp::ReadLink,
        6 => FuseOp::Symlink {
            name: rest.name()?,
            target: rest.name()?,
        },
        8 => {
            let mode = rest.u32()?;
            rest.bytes(12)?;
            let name = rest.name()?;
            FuseOp::MakeNode { name, mode }
        }
        9 => {
            let mode = rest.u32()?;
            rest.u32()?;
            let name = rest.name()?;
            FuseOp::MakeDir { name, mode }
        }
        10 => FuseOp::Unlink { name: rest.name()? },
        11 => FuseOp::RemoveDir { name: rest.name()? },
        12 | 45 => {
            let to = rest.u64()?;
            let flags = if operation == 45 { rest.u32()? } else { 0 };
            rest.bytes(if operation == 45 { 4 } else { 0 })?;
            FuseOp::Rename {
                name: rest.name()?,
                to,
                to_name: rest.name()?,
                flags,
            }
        }
        13 => FuseOp::Link {
            file: rest.u64()?,
            name: rest.name()?,
        },
        14 => FuseOp::Open,
        15 | 28 => {
            let handle = rest.u64()?;
            let offset = rest.u64()?;
            let length = rest.u32()?;
            match operation {
                15 => FuseOp::Read { offset, length },
                _ => FuseOp::ReadDir {
                    handle,
                    offset,
                    length,
                },
            }
        }
        16 => {
            rest.u64()?;
            let offset = rest.u64()?;
            let length = rest.u32()? as usize;
            let write_flags = rest.u32()?;
            rest.u64()?;
            let flags = rest.u32()? as i32;
            rest.u32()?;
            let bytes = rest.bytes(length)?;
            FuseOp::Write {
                offset,
                bytes,
                strip_setuid: write_flags & 1 << 2 != 0,
                sync_mode: SyncMode::from_flags(flags, write_flags & 1 != 0),
            }
        }
        17 => FuseOp::StatFs,
        18 => FuseOp::Release,
        20 => {
            rest.u64()?;
            let data_only = rest.u32()? & 1 != 0;
            FuseOp::Sync { data_only }
        }
        21 => {
            let length = rest.u32()? as usize;
            let flags = rest.u32()? as i32;
            let name = rest.name()?;
            let value = rest.bytes(length)?;
            FuseOp::SetXattr { name, value, flags }
        }
        22 => {
            let length = rest.u32()?;
            rest.u32()?;
            let name = rest.name()?;
            GlobalSync::parse(name).map_or(FuseOp::GetXattr { name, length }, FuseOp::SyncAll)
        }
        23 => FuseOp::ListXattr {
            length: rest.u32()?,
        },
        24 => FuseOp::RemoveXattr { name: rest.name()? },
        26 => {
            let major = rest.u32()?;
            let minor = if major == MAJOR { rest.u32()? } else { 0 };
            FuseOp::Init {
                minor,
                read_ahead: rest.u32()?,
                flags: rest.u32()?,
            }
        }
        27 => FuseOp::OpenDir,
        29 => FuseOp::ReleaseDir {
            handle: rest.u64()?,
        },
        30 => FuseOp::SyncDir,
        35 => {
            let flags = rest.u32()? as i32;
            let mode = rest.u32()?;
            rest.u64()?;
            FuseOp::Create {
                name: rest.name()?,
                mode,
                exclusive: flags & libc::O_EXCL != 0,
            }
        }
        36 => FuseOp::Interrupt,
        38 => FuseOp::Destroy,
        42 => {
            let count = rest.u32()?;
            rest.u32()?;
            let each = (0..count).map(|_| Some((rest.u64()?, rest.u64()?)));
            FuseOp::Forget(each.collect::<Option<_>>()?)
        }
        43 => {
            rest.u64()?;
            FuseOp::Allocate {
                offset: rest.u64()?,
                length: rest.u64()?,
                mode: rest.u32()? as i32,
            }
        }
        46 => {
            rest.u64()?;
            FuseOp::Seek {
                offset: rest.u64()?,
                whence: rest.u32()? as i32,
            }
        }
        51 => {
            rest.u32()?;
            FuseOp::TmpFile { mode: rest.u32()? }
        }
        39 => {
            rest.bytes(12)?;
            let request = rest.u32()?;
            let queries = [libc::TCGETS, libc::TCGETS2, libc::TIOCGWINSZ];
            FuseOp::Ioctl {
                is_terminal_query: queries.iter().any(|query| *query as u32 == request),
            }
        }
        _ => FuseOp::Other,
    })
}

fn parse_setattr(rest: &mut Cursor) -> Option<AttrChanges> {
    let valid = rest.u32()?;
    let has = |bit: u32| valid & 1 << bit != 0;
    rest.bytes(12)?;
    let size = rest.u64()?;
    rest.u64()?;
    let (accessed, modified, _) = (rest.u64()?, rest.u64()?, rest.u64()?);
    let (accessed_ns, modified_ns, _) = (rest.u32()?, rest.u32()?, rest.u32()?);
    let mode = rest.u32()?;
    let when = |is_set: u32, is_now: u32, seconds: u64, nanoseconds| match has(is_now) {
        true => Some(TimeUpdate::Now),
        false => has(is_set).then_some(TimeUpdate::At {
            seconds: seconds as i64,
            nanoseconds,
        }),
    };
    Some(AttrChanges {
        mode: has(0).then_some(mode),
        size: has(3).then_some(size),
        accessed: when(4, 7, accessed, accessed_ns),
        modified: when(5, 8, modified, modified_ns),
        strip_setuid: has(11),
    })
}

/// A file's attributes as programs see them.
#[derive(Debug)]
pub struct Attributes {
    pub node: u64,
    pub metadata: Metadata,
    pub times: [super::inodes::Timestamp; 3],
    /// Link count.
    pub links: u32,
    /// Replaces the block size of `metadata`.
    pub block_size: Option<u32>,
    /// The owner's IDs inside the host.
    pub user: u32,
    pub group: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DirEntry {
    pub node: u64,
    /// As in `d_type`.
    pub kind: u32,
    pub name: std::ffi::OsString,
}
