//! Saves and reads the ledgers from which later searches continue.

use std::convert::Infallible;
use std::fs;
use std::path::Path;

use paxosctl_search::explore::Ledger;
use paxosctl_text::decode;

use super::super::report::read_below;
use super::report::replace;
use crate::exit::Failure;

pub(super) const FILE: &str = "ledger.json";

/// # Errors
/// It cannot be written.
pub(super) fn save(ledger: &Ledger, dir: &Path) -> Result<(), Failure> {
    replace(dir, FILE, ledger.json())
}

/// The ledger at or in `path`, or else those of the shards below it; and the reasons that any cannot be read.
pub(super) fn read(path: &Path) -> (Vec<Ledger>, Vec<String>) {
    let read_file = |file: &Path| {
        paxosctl_engine::input_files::record(file);
        let bytes = fs::read(file).map_err(|error| error.to_string())?;
        Ledger::from_json(&decode(bytes).map_err(|error| error.reason)?)
    };
    let Ok(found) = read_below(path, 2, &|below| {
        let file = if below == path && path.is_file() {
            path.to_owned()
        } else {
            below.join(FILE)
        };
        let explain = |reason| format!("{} cannot be read: {reason}", file.display());
        Ok::<_, Infallible>(file.is_file().then(|| read_file(&file).map_err(explain)))
    });
    let (mut ledgers, mut problems) = (Vec::new(), Vec::new());
    for ledger in found {
        match ledger {
            Ok(ledger) => ledgers.push(ledger),
            Err(problem) => problems.push(problem),
        }
    }
    if ledgers.is_empty() && problems.is_empty() {
        problems.push(format!("{} has no {FILE}", path.display()));
    }
    (ledgers, problems)
}
