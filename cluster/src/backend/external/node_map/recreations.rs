//! Notices when a built-in client creates a stream, table or queue that the system has lost.
//!
//! Clients create what is missing, so that the final reads can count the lost writes. No single process knows whether
//! the object existed before, so the announcements of all clients and probes are compared.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::Recreation;

use crate::clients::creation::Creation;

/// The announcements of one run. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct CreationLog(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    creations: BTreeSet<Creation>,
    client_logs: BTreeSet<PathBuf>,
    /// The monotonic time of each action of a fault.
    faults: Vec<Duration>,
}

impl CreationLog {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder panics")
    }

    /// Moves the announcements out of a program's output. An earlier call has seen the first `scanned` bytes.
    pub fn extract(&self, output: &mut Vec<u8>, scanned: usize) {
        let is_newline = |byte: &u8| *byte == b'\n';
        let (old, new) = output.split_at(scanned);
        if !new.iter().any(is_newline) {
            return;
        }
        let line_start = old.iter().rposition(is_newline).map_or(0, |end| end + 1);
        for line in output.split_off(line_start).split_inclusive(is_newline) {
            match Creation::parse(line) {
                Some(creation) => self.state().creations.extend([creation]),
                None => output.extend(line),
            }
        }
    }

    pub fn add_client_log(&self, path: PathBuf) {
        self.state().client_logs.insert(path);
    }

    pub fn note_fault(&self, at: Duration) {
        self.state().faults.push(at);
    }

    /// The repeated creations in a run that began at `start`. Without a fault between them, two clients merely raced.
    pub fn recreations(&self, start: Duration) -> Vec<Recreation> {
        let logs = self.state().client_logs.clone();
        for path in logs {
            self.extract(&mut fs::read(path).unwrap_or_default(), 0);
        }
        let (state, mut previous) = (self.state(), BTreeMap::new());
        let repeated = state.creations.iter().filter(|creation| {
            let before = previous.insert(&creation.object, creation.at);
            before.is_some_and(|before| {
                state
                    .faults
                    .iter()
                    .any(|at| (before..creation.at).contains(at))
            })
        });
        let recreations = repeated.map(|creation| Recreation {
            at_us: micros(creation.at.saturating_sub(start)),
            object: creation.object.clone(),
        });
        recreations.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_creation_that_repeats_after_a_fault_counts() {
        let log = CreationLog::default();
        let lines =
            ["10 a", "11 a", "30 b", "40 a", "41 a"].map(|it| format!("paxosctl.created {it}\n"));
        let mut output = format!("s1\n{}s2", lines.concat()).into_bytes();
        log.extract(&mut output, 0);
        assert_eq!(output, b"s1\ns2");
        log.note_fault(Duration::from_micros(20));
        let (at_us, object) = (25, "a".to_owned());
        assert_eq!(
            log.recreations(Duration::from_micros(15)),
            [Recreation { at_us, object }]
        );
    }

    #[test]
    fn only_lines_that_end_in_new_bytes_are_scanned() {
        let (old, new) = ("paxosctl.created 1 a\n", "paxosctl.created 2 b\n");
        for split in 0..new.len() {
            let mut output = format!("{old}{new}s1").into_bytes();
            CreationLog::default().extract(&mut output, old.len() + split);
            assert_eq!(output, format!("{old}s1").as_bytes());
        }
    }
}
