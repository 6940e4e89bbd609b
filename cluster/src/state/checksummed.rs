//! A file wrapper that tracks the byte count and CRC32C of everything read or written.

use std::fs::File;
use std::io::{self, Read, Write};

#[derive(Debug)]
pub struct ChecksummedFile {
    file: File,
    bytes: u64,
    crc: u32,
}

impl ChecksummedFile {
    pub fn new(file: File) -> ChecksummedFile {
        ChecksummedFile {
            file,
            bytes: 0,
            crc: 0,
        }
    }

    /// # Errors
    /// `fsync` failed, so the data may not be durable.
    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_all()
    }

    /// Size and checksum as text: `4711 bytes, CRC32C 0badcafe`.
    pub fn summary(&self) -> String {
        format!("{} bytes, CRC32C {:08x}", self.bytes, self.crc)
    }

    fn add(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        self.crc = crc32c::crc32c_append(self.crc, bytes);
    }
}

impl Read for ChecksummedFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read(buffer)?;
        self.add(&buffer[..read]);
        Ok(read)
    }
}

impl Write for ChecksummedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.add(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
