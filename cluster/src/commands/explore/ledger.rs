//! Saves and reads the ledgers from which later searches continue.

use std::fs;
use std::path::Path;

use paxosctl_engine::explore::Ledger;

use super::report::{read_below, replace};
use crate::program::exit::Failure;

pub(super) const FILE: &str = "ledger.json";

/// # Errors
/// It cannot be written.
pub(super) fn save(ledger: &Ledger, dir: &Path) -> Result<(), Failure> {
    replace(dir, FILE, ledger.json())
}

/// The ledger in `dir`, or else the union of those of the shards below it.
///
/// # Errors
/// The reason that there is none.
pub(super) fn read(dir: &Path) -> Result<Ledger, String> {
    let ledgers = read_below(dir, 2, &|dir| {
        let path = dir.join(FILE);
        let text = path
            .is_file()
            .then(|| fs::read_to_string(&path).map_err(|error| error.to_string()));
        let ledger = text.map(|text| Ledger::from_json(&text?)).transpose();
        ledger.map_err(|reason| format!("{} cannot be read: {reason}", path.display()))
    })?;
    Ledger::union(ledgers).ok_or_else(|| format!("{} has no {FILE}", dir.display()))
}
