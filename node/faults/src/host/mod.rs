//! Rules for disk and clock faults on a server's host.
//!
//! The types mirror the file in the server's directory, which paxosctl writes and the server loads at startup and on
//! request.

mod disk_faults;
mod file_glob;
mod flip;
mod power;
mod rate;

pub use disk_faults::{ActiveDiskFaults, DiskHooks, FaultHit, ShortWrite};
pub use file_glob::FilePattern;
pub use flip::{Flip, Flipped, LogRegion, flip, written_bytes};
pub use power::{LostData, MAX_WRITEBACK_DELAY, UnsyncedPolicy};
pub use rate::ClockRate;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Maximum delay of a sync. A longer delay is taken as a mistake in the unit.
pub const MAX_SYNC_DELAY: Duration = Duration::from_secs(60);
/// The furthest that a clock may jump: 100 years of 365 days.
pub const FURTHEST_JUMP: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
const MAX_JUMP_US: u64 = FURTHEST_JUMP.as_micros() as u64;

/// The current disk and clock faults of one server. No rules means a healthy host.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HostFaults {
    /// Increases with every table written for the cluster; the server reports the generation in force.
    pub generation: u64,
    /// The rules, all of which apply.
    pub rules: Vec<HostFaultRule>,
}

/// One disk or clock fault on one server.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HostFaultRule {
    /// Id of the fault that the rule belongs to; hits are reported under it.
    pub id: String,
    /// The server.
    pub node: String,
    /// The files that the rule applies to; all files if `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<FilePattern>,
    /// The fault.
    pub what: HostFault,
}

/// A fault that is in force on a server for as long as its rule is. Times are in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the text of each variant names its fields")]
pub enum HostFault {
    /// Delays a fraction `probability` (0 to 1) of the log's syncs by `by_us` ± up to `jitter_us`.
    SlowSync {
        by_us: u64,
        jitter_us: u64,
        probability: f64,
    },
    /// The next sync of the log fails, with an indeterminate effect.
    FailSync,
    /// The disk is full after `after_bytes` more bytes of log, counted anew in each process. The write that does not
    /// fit is a short write.
    Full { after_bytes: u64 },
    /// The next write to the log is torn: part of it is written, and then the process is killed.
    TornAppend,
    /// The clock is off by `jump_us` at once, and runs at `rate`.
    Clock {
        jump_us: i64,
        #[serde(rename = "rate_permille")]
        rate: ClockRate,
    },
    /// Needs the FUSE file system.
    Io(IoFault),
    /// Needs the name server of the virtual network.
    Address(AddressFault),
}

/// A fault of a disk's reads or writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IoFault {
    /// Reads of file data fail with `EIO`.
    ReadError,
    /// Writes fail with `EIO`, and store nothing.
    WriteError {
        /// The affected writes, in millionths.
        probability_ppm: u32,
    },
    /// Writes and syncs block until the rule is removed.
    Hang,
}

/// A fault of a server's address, or of the lookups of its names by other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AddressFault {
    /// The server is killed, and has another address from its next start on.
    Change,
    /// Its names do not exist.
    FailedLookup,
    /// Its names resolve to its previous address.
    StaleLookup,
}

impl HostFault {
    /// Whether a hit may terminate the process.
    pub fn is_fatal(self) -> bool {
        match self {
            HostFault::FailSync | HostFault::Full { .. } | HostFault::TornAppend => true,
            HostFault::SlowSync { .. } | HostFault::Clock { .. } => false,
            HostFault::Io(fault) => fault != IoFault::Hang,
            HostFault::Address(fault) => fault == AddressFault::Change,
        }
    }

    /// Whether the fault ends after its first hit.
    pub fn is_one_shot(self) -> bool {
        matches!(
            self,
            HostFault::FailSync | HostFault::TornAppend | HostFault::Address(AddressFault::Change)
        )
    }

    /// Whether the fault acts on the server's disk.
    pub fn is_disk_fault(self) -> bool {
        !matches!(self, HostFault::Clock { .. } | HostFault::Address(_))
    }
}

/// Reason that disk and clock rules are rejected. `at` is the one-based position of the rule in the file.
#[derive(Debug, Clone, PartialEq, Error)]
#[expect(
    missing_docs,
    reason = "each message says what is wrong, and shows the fields"
)]
pub enum HostFaultsError {
    #[error("rule {at} of the host fault table has no id; give it the id of its fault")]
    NoId { at: usize },
    #[error(
        "rule {at} (`{id}`) of the host fault table has the probability {probability}; it must be from 0 to 1"
    )]
    Probability {
        at: usize,
        id: String,
        probability: f64,
    },
    #[error(
        "rule {at} (`{id}`) of the host fault table slows a sync by up to {longest_us} µs; at most a \
         minute ({} µs) is allowed",
        MAX_SYNC_DELAY.as_micros()
    )]
    TooSlow {
        at: usize,
        id: String,
        longest_us: u64,
    },
    #[error(
        "rule {at} (`{id}`) of the host fault table has a clock jump of {jump_us} µs; at most 100 \
         years ({MAX_JUMP_US} µs) either way is allowed"
    )]
    TooFar { at: usize, id: String, jump_us: i64 },
    #[error(
        "rule {at} (`{id}`) of the host fault table has a clock rate of {rate}; it must be from {} to {}",
        ClockRate::ALLOWED.start(),
        ClockRate::ALLOWED.end()
    )]
    Rate {
        at: usize,
        id: String,
        rate: ClockRate,
    },
}

impl HostFaults {
    /// Validates every rule.
    ///
    /// # Errors
    /// The first invalid rule, with the reason.
    pub fn check(&self) -> Result<(), HostFaultsError> {
        (1..)
            .zip(&self.rules)
            .try_for_each(|(at, rule)| check_rule(at, rule))
    }
}

fn check_rule(at: usize, rule: &HostFaultRule) -> Result<(), HostFaultsError> {
    let id = rule.id.clone();
    if id.is_empty() {
        return Err(HostFaultsError::NoId { at });
    }
    match rule.what {
        HostFault::SlowSync {
            by_us,
            jitter_us,
            probability,
        } => {
            if !(0.0..=1.0).contains(&probability) {
                return Err(HostFaultsError::Probability {
                    at,
                    id,
                    probability,
                });
            }
            let longest_us = by_us.saturating_add(jitter_us);
            if u128::from(longest_us) > MAX_SYNC_DELAY.as_micros() {
                return Err(HostFaultsError::TooSlow { at, id, longest_us });
            }
        }
        HostFault::Clock { jump_us, rate } => {
            if jump_us.unsigned_abs() > MAX_JUMP_US {
                return Err(HostFaultsError::TooFar { at, id, jump_us });
            }
            if !ClockRate::ALLOWED.contains(&rate) {
                return Err(HostFaultsError::Rate { at, id, rate });
            }
        }
        HostFault::FailSync
        | HostFault::Full { .. }
        | HostFault::TornAppend
        | HostFault::Io(_)
        | HostFault::Address(_) => {}
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(fault: HostFault) -> HostFaults {
        HostFaults {
            generation: 3,
            rules: vec![HostFaultRule {
                id: "f1".into(),
                node: "s2".into(),
                files: None,
                what: fault,
            }],
        }
    }

    #[test]
    fn a_table_has_this_form_in_its_file() {
        let table = table(HostFault::Clock {
            jump_us: -30_000_000,
            rate: ClockRate::TRUE,
        });
        let text = r#"{"generation":3,"rules":[{"id":"f1","node":"s2","what":{"clock":{"jump_us":-30000000,"rate_permille":1000}}}]}"#;
        assert_eq!(serde_json::to_string(&table).unwrap(), text);
        assert_eq!(serde_json::from_str::<HostFaults>(text).unwrap(), table);
        assert!(
            serde_json::from_str::<HostFaults>(r#"{"generation":1,"rules":[],"x":1}"#).is_err()
        );
    }

    #[test]
    fn out_of_range_rules_are_rejected() {
        let slow = |by_us, probability| HostFault::SlowSync {
            by_us,
            jitter_us: 1,
            probability,
        };
        let clock = |jump_us, permille: u32| HostFault::Clock {
            jump_us,
            rate: ClockRate::from_millionths(permille * 1000),
        };
        for valid in [
            slow(MAX_SYNC_DELAY.as_micros() as u64 - 1, 1.0),
            HostFault::FailSync,
            HostFault::Full { after_bytes: 0 },
            HostFault::TornAppend,
            clock(-(MAX_JUMP_US as i64), 10),
            clock(MAX_JUMP_US as i64, 100_000),
        ] {
            assert_eq!(table(valid).check(), Ok(()));
        }
        for invalid in [
            slow(MAX_SYNC_DELAY.as_micros() as u64, 1.0),
            slow(u64::MAX, 1.0),
            slow(1, 1.5),
            slow(1, f64::NAN),
            clock(i64::MIN, 1000),
            clock(MAX_JUMP_US as i64 + 1, 1000),
            clock(0, 9),
            clock(0, 100_001),
        ] {
            assert!(table(invalid).check().is_err(), "{invalid:?}");
        }
        let mut nameless = table(HostFault::FailSync);
        nameless.rules[0].id.clear();
        assert_eq!(nameless.check(), Err(HostFaultsError::NoId { at: 1 }));
    }
}
