//! What damage does to a disk, whatever the servers' disks are.

use paxosctl_node::text::plain;
use paxosctl_tables::machine::{Flipped, Keep, Lost, Place};

use super::Change;
use crate::verb::Damage;

/// Whoever has the servers' disks. Each is changed while its server is down; an error says why it was not.
pub trait ServerDisks {
    /// Changes one byte of what is written.
    fn flip(&mut self, node: &str, place: Place, seed: u64) -> Result<Flipped, Change>;

    /// Removes everything, and returns how many bytes were written.
    fn wipe(&mut self, node: &str) -> Result<u64, Change>;

    /// Leaves what the disk has when its machine has lost its power.
    fn lose_power(&mut self, node: &str, keep: Keep, seed: u64) -> Result<Lost, Change>;

    /// Puts back what was there when the run began.
    fn roll_back(&mut self, node: &str) -> Result<(), Change>;

    /// Damages one disk.
    fn damage(&mut self, name: &str, damage: Damage, seed: u64) -> Change {
        let node = name.to_owned();
        let changed = match damage {
            Damage::FlipByte { place } => {
                (self.flip(name, place, seed)).map(|byte| Change::flipped(node, byte))
            }
            Damage::Wipe => self.wipe(name).map(|bytes| Change::Wiped { node, bytes }),
            Damage::PowerLoss { keep } => {
                (self.lose_power(name, keep, seed)).map(|lost| Change::PowerLost {
                    node,
                    bytes: lost.bytes,
                    files: lost.files,
                    old_bytes: lost.old_bytes,
                    failed_bytes: lost.failed_bytes,
                })
            }
            Damage::RollBack => self.roll_back(name).map(|()| Change::RolledBack { node }),
        };
        changed.unwrap_or_else(|nothing| nothing)
    }

    /// Damages the disks of these servers, each in another place.
    fn damage_all(&mut self, names: &[String], damage: Damage, seed: u64) -> Vec<Change> {
        let each = names.iter().zip(0..);
        each.map(|(name, number)| self.damage(name, damage, seed.wrapping_add(number)))
            .collect()
    }
}

impl Change {
    /// This byte of a node's disk was changed.
    pub fn flipped(node: String, byte: Flipped) -> Change {
        Change::Flipped {
            node,
            file: byte.file,
            offset: byte.offset,
            from: byte.from,
            to: byte.to,
        }
    }
}

/// Paths in a sentence, harmless to a terminal: `a, b, c and 7 more`.
pub fn some_files(files: &[String], most: usize) -> String {
    let (shown, others) = files.split_at(files.len().min(most));
    let shown = plain(&shown.join(", "));
    match others.len() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Why a copy of a log is not put in its place, if so. Both are given as files with how much of each is written.
pub fn hinders_roll_back<F: PartialEq>(copy: Option<&F>, log: &F) -> Option<&'static str> {
    match copy {
        None => Some("no copy of its log was made"),
        Some(copy) => (copy == log).then_some("it has written nothing since the copy was made"),
    }
}
