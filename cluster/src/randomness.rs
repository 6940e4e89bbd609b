//! Randomness from the kernel, for values that must differ each time: cluster IDs, ports and default seeds.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use crate::exit::Failure;

const SOURCE: &str = "/dev/urandom";

/// Environment variable with which the end-to-end tests fix [`default_seed`]. Only debug builds read it.
const TEST_SEED_VAR: &str = "PAXOSCTL_TEST_SEED";

/// The seed of a run, search or fault for which the user gave none.
///
/// # Errors
/// `/dev/urandom` cannot be read.
pub fn default_seed() -> Result<u64, Failure> {
    let fixed = cfg!(debug_assertions).then(|| std::env::var(TEST_SEED_VAR).ok()?.parse().ok());
    fixed.flatten().map_or_else(random_u64, Ok)
}

/// A number from the kernel's random generator.
///
/// # Errors
/// `/dev/urandom` cannot be read.
pub fn random_u64() -> Result<u64, Failure> {
    let bytes = random_bytes().map_err(|error| Failure::file("read", Path::new(SOURCE), error))?;
    Ok(u64::from_le_bytes(bytes))
}

/// Bytes from the kernel's random generator.
///
/// # Errors
/// `/dev/urandom` cannot be read.
pub fn random_bytes<const COUNT: usize>() -> io::Result<[u8; COUNT]> {
    let mut bytes = [0; COUNT];
    File::open(SOURCE)?.read_exact(&mut bytes)?;
    Ok(bytes)
}
