//! Encodes the responses of the FUSE protocol.

use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;

use nix::errno::Errno;

use super::{
    Attributes, DirEntry, HEADER_LEN, MAJOR, MAX_WRITE, MINOR, cache_ttl, eviction_notice, init,
};

/// Buffer in which a response is built. It starts with space for the header.
#[derive(Debug, Default)]
pub struct Response {
    bytes: Vec<u8>,
    /// A notification to send to the kernel before the response.
    notice: Option<[u8; 40]>,
    /// A notification that evicts pages, and so may block until the response is sent.
    eviction: Option<[u8; 40]>,
}

impl Response {
    /// Clears the response and keeps its allocation.
    pub fn reset(&mut self) {
        self.bytes.clear();
        self.bytes.resize(HEADER_LEN, 0);
        self.eviction = None;
    }

    /// Fills in the header and returns the serialized response. An error discards the body.
    pub fn finish(&mut self, unique: u64, result: Result<(), Errno>) -> &[u8] {
        let error = match result {
            Ok(()) => 0,
            Err(errno) => {
                self.bytes.truncate(HEADER_LEN);
                -(errno as i32)
            }
        };
        let length = self.bytes.len() as u32;
        self.bytes[..4].copy_from_slice(&length.to_ne_bytes());
        self.bytes[4..8].copy_from_slice(&error.to_ne_bytes());
        self.bytes[8..HEADER_LEN].copy_from_slice(&unique.to_ne_bytes());
        &self.bytes
    }

    /// Notifies the kernel that a file's attributes changed in the backing directory.
    pub fn invalidate_attributes(&mut self, node: u64) {
        let mut bytes = eviction_notice(node);
        // A negative offset invalidates only the attributes, not the page cache.
        bytes[24..32].copy_from_slice(&(-1_i64).to_ne_bytes());
        self.notice = Some(bytes);
    }

    /// Has a range of a file evicted from the page cache before the response.
    pub fn evict(&mut self, node: u64, range: Range<u64>) {
        let mut bytes = eviction_notice(node);
        bytes[24..32].copy_from_slice(&range.start.to_ne_bytes());
        bytes[32..].copy_from_slice(&(range.end - range.start).to_ne_bytes());
        self.eviction = Some(bytes);
    }

    pub fn take_eviction(&mut self) -> Option<[u8; 40]> {
        self.eviction.take()
    }

    pub fn take_notice(&mut self) -> Option<[u8; 40]> {
        self.notice.take()
    }

    fn u16(&mut self, value: u16) -> &mut Response {
        self.bytes(&value.to_ne_bytes())
    }

    fn u32(&mut self, value: u32) -> &mut Response {
        self.bytes(&value.to_ne_bytes())
    }

    pub fn u64(&mut self, value: u64) -> &mut Response {
        self.bytes(&value.to_ne_bytes())
    }

    pub fn bytes(&mut self, bytes: &[u8]) -> &mut Response {
        self.bytes.extend_from_slice(bytes);
        self
    }

    /// Lets `fill` append up to `length` bytes. It returns the number that it used.
    pub fn fill_with<E>(
        &mut self,
        length: usize,
        fill: impl FnOnce(&mut [u8]) -> Result<usize, E>,
    ) -> Result<(), E> {
        let before = self.bytes.len();
        self.bytes.resize(before + length, 0);
        let used = fill(&mut self.bytes[before..])?;
        self.bytes.truncate(before + used);
        Ok(())
    }

    pub fn init(&mut self, minor: u32, read_ahead: u32, flags: u32) {
        let max_pages = (MAX_WRITE / 4096) as u16;
        self.u32(MAJOR).u32(minor.min(MINOR)).u32(read_ahead);
        self.u32(flags & init::WANTED);
        // `max_background`, `congestion_threshold` and `max_write`.
        self.u16(64).u16(48).u32(MAX_WRITE as u32);
        // Timestamp granularity of 1 ns.
        self.u32(1).u16(max_pages).u16(0).bytes(&[0; 32]);
    }

    pub fn attributes(&mut self, attributes: &Attributes) {
        self.u64(cache_ttl()).u64(0);
        self.only_attributes(attributes);
    }

    /// Appends the entry of a file that was looked up or created. `cacheable` lets the kernel cache it.
    pub fn entry(&mut self, generation: u64, attributes: &Attributes, cacheable: bool) {
        let ttl = cache_ttl() * u64::from(cacheable);
        self.u64(attributes.node).u64(generation);
        self.u64(ttl).u64(ttl).u64(0);
        self.only_attributes(attributes);
    }

    fn only_attributes(&mut self, attributes: &Attributes) {
        let Attributes {
            node,
            metadata: found,
            times,
            links: names,
            block_size,
            user,
            group,
        } = attributes;
        self.u64(*node).u64(found.size()).u64(found.blocks());
        for (seconds, _) in times {
            self.u64(*seconds as u64);
        }
        for (_, nanos) in times {
            self.u32(*nanos);
        }
        self.u32(found.mode()).u32(*names).u32(*user).u32(*group);
        self.u32(found.rdev() as u32);
        self.u32(block_size.unwrap_or(found.blksize() as u32))
            .u32(0);
    }

    pub fn opened(&mut self, handle: u64, flags: u32) {
        self.u64(handle).u32(flags).u32(0);
    }

    /// Appends the size of a write or an xattr.
    pub fn count(&mut self, count: u32) {
        self.u32(count).u32(0);
    }

    /// Appends a directory entry, or returns false if it does not fit within `length`. `next` is the offset of the
    /// following entry.
    pub fn dir_entry(&mut self, length: u32, next: u64, entry: &DirEntry) -> bool {
        let name = entry.name.as_bytes();
        let padded = (24 + name.len()).next_multiple_of(8);
        if self.bytes.len() - HEADER_LEN + padded > length as usize {
            return false;
        }
        self.u64(entry.node).u64(next);
        self.u32(name.len() as u32).u32(entry.kind).bytes(name);
        self.bytes(&[0; 8][..padded - 24 - name.len()]);
        true
    }

    pub fn statfs(&mut self, found: &nix::sys::statvfs::Statvfs) {
        self.u64(found.blocks()).u64(found.blocks_free());
        self.u64(found.blocks_available());
        self.u64(found.files()).u64(found.files_free());
        self.u32(found.block_size() as u32);
        self.u32(found.name_max() as u32);
        self.u32(found.fragment_size() as u32).bytes(&[0; 28]);
    }
}
