//! Recognizes compressed, archived and encrypted data, in which a search cannot find a secret.
//!
//! Only the content counts: a backup may have any name.

use std::sync::LazyLock;

use memchr::memmem::Finder;

/// Signatures that are long enough to be trusted at any offset, as in a recording of a server's writes.
const SIGNATURES: [&[u8]; 15] = [
    b"\x1f\x8b\x08\x00",   // gzip
    b"\x1f\x8b\x08\x08",   // gzip, with a file name
    b"\x28\xb5\x2f\xfd",   // Zstandard
    b"\xfd7zXZ\x00",       // xz
    b"1AY&SY",             // a block of bzip2
    b"\x04\x22\x4d\x18",   // LZ4
    b"\x00\x00sNaPpY",     // Snappy
    b"\x82SNAPPY\x00",     // snappy-java
    b"PK\x03\x04",         // zip
    b"7z\xbc\xaf\x27\x1c", // 7-Zip
    b"Rar!\x1a\x07",       // RAR
    b"ustar\x0000",        // POSIX tar
    b"ustar  \x00",        // GNU tar
    b"PGDMP\x01",          // pg_dump's custom format
    b"TABLE sqlar(",       // an SQLite archive
];

/// Signatures that count only at the start of a file.
const HEADERS: [&[u8]; 16] = [
    b"\x1f\x8b", // gzip
    b"\x1f\x9d", // compress
    b"\x78\x01", // zlib, by compression level
    b"\x78\x5e",
    b"\x78\x9c",
    b"\x78\xda",
    b"\x5d\x00\x00\x80\x00", // LZMA
    b"\x02\x21\x4c\x18",     // legacy LZ4
    b"\x89LZO",
    b"070701", // cpio
    b"070707",
    b"!<arch>\n",
    b"PAR1",    // Parquet
    b"Obj\x01", // Avro
    b"REDIS00", // RDB, which compresses each long string
    b"VALKEY0", // RDB
];

/// Bounds on the sample that is tested for randomness. In a smaller one, any bytes may be distinct.
const MIN_SAMPLE_BYTES: usize = 32;
const MAX_SAMPLE_BYTES: usize = 1024;
/// The share of the distinct byte values that random data is expected to have, from which a sample counts as random.
const MIN_DISTINCT_SHARE: f64 = 0.8;

/// Whether a chunk of a file holds packed data. `is_first` says that the file begins with it.
pub(super) fn is_packed(chunk: &[u8], is_first: bool) -> bool {
    static FINDERS: LazyLock<[Finder; SIGNATURES.len()]> =
        LazyLock::new(|| SIGNATURES.map(Finder::new));
    let has_header = || HEADERS.iter().any(|header| chunk.starts_with(header));
    (is_first && (has_header() || looks_random(chunk)))
        || FINDERS.iter().any(|finder| finder.find(chunk).is_some())
}

/// Brotli, raw Deflate and most ciphers have no signature, but their output uses nearly as many byte values as random
/// data does.
fn looks_random(data: &[u8]) -> bool {
    let sample = &data[..data.len().min(MAX_SAMPLE_BYTES)];
    let mut is_used = [false; 256];
    for byte in sample {
        is_used[usize::from(*byte)] = true;
    }
    let distinct = is_used.into_iter().filter(|is_used| *is_used).count();
    let expected = 256.0 * (1.0 - (255.0_f64 / 256.0).powi(sample.len() as i32));
    // A short text, or one in several scripts, also has many byte values.
    let is_text =
        std::str::from_utf8(sample).map_or_else(|error| error.error_len().is_none(), |_| true);
    sample.len() >= MIN_SAMPLE_BYTES && !is_text && distinct as f64 >= MIN_DISTINCT_SHARE * expected
}
