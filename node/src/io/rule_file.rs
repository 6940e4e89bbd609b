//! Reads the JSON rule files in a node's directory, which paxosctl writes and the node loads at startup and on request.

use std::io::ErrorKind;
use std::path::Path;

use serde::de::DeserializeOwned;

/// Parses the file. Returns `None` if it does not exist.
///
/// # Errors
/// The reason that the file is unreadable or invalid, with its path.
pub fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, String> {
    let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let bytes = match std::fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(failed(&error)),
    };
    let table = serde_json::from_slice(&bytes).map_err(|error| failed(&error))?;
    Ok(Some(table))
}
