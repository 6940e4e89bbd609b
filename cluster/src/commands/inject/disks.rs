//! Manual disk faults, and their effect on servers.

use std::thread;
use std::time::Duration;

use paxosctl_engine::fault::{DiskDamage, FaultEffect, FaultSpec, FilePattern};
use paxosctl_engine::schedule::ClusterView;
use paxosctl_engine::under_test::{Action, NodeChange};
use paxosctl_tables::internal::{ServerFault, ServerRule};

use super::handle::{ActionTimes, ClusterHandle};
use crate::program::clock::monotonic;
use crate::program::exit::Failure;
use crate::program::interrupt::Interrupt;
use crate::program::output::note;
use crate::program::randomness::default_seed;
use crate::program::state::ActiveHostFault;

/// Time to wait for a disk fault to crash a server. A server that does not write is unaffected.
const CRASH_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The disk faults that a cluster's storage supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DiskSupport {
    /// The chat's servers inject faults into their own WAL.
    ChatWal {
        /// Whether the servers track unsynced data and have a snapshot from when the cluster became ready.
        can_roll_back: bool,
    },
    Plain,
    Breakable {
        /// Whether a snapshot exists from when the cluster became ready.
        has_snapshots: bool,
    },
}

/// # Errors
/// The disks do not support the fault. No server was affected.
pub(super) fn require_disk_support(
    session: &ClusterHandle,
    spec: &FaultSpec,
) -> Result<(), Failure> {
    let damage = match spec.effect() {
        FaultEffect::Damage(damage) => Some(damage),
        effect if effect.is_disk_fault() => None,
        _ => return Ok(()),
    };
    let name = &session.name;
    let reason = match (session.disks(), damage) {
        (
            DiskSupport::ChatWal {
                can_roll_back: false,
            },
            Some(DiskDamage::PowerLoss { .. } | DiskDamage::RollBack),
        ) => format!(
            "the cluster `{name}` does not track earlier disk states; run `paxosctl down {name}`, then \
             `paxosctl up … --disk breakable` (the chat's messages are kept)"
        ),
        (DiskSupport::Plain, _) => format!(
            "the servers of `{name}` use ordinary directories, which do not support disk faults; run \
             `paxosctl down {name}`, then `paxosctl up … --disk breakable` (their data is kept)"
        ),
        (
            DiskSupport::Breakable {
                has_snapshots: false,
            },
            Some(DiskDamage::RollBack),
        ) => format!(
            "the cluster `{name}` has no disk snapshots to roll back to; enable them in its plan: cluster: \
             {{disk: breakable}}"
        ),
        _ => return Ok(()),
    };
    Err(Failure::Usage(reason))
}

/// Activates a host fault rule on these servers.
pub(super) fn add_host_fault(
    session: &mut ClusterHandle,
    (fault, label): (&str, &str),
    host_fault: ServerFault,
    files: Option<FilePattern>,
    nodes: &[String],
) -> Result<(Vec<NodeChange>, ActionTimes), Failure> {
    let rules = nodes.iter().map(|node| ServerRule {
        id: fault.to_owned(),
        node: node.clone(),
        files: files.clone(),
        what: host_fault,
    });
    session.in_force.disks.push(ActiveHostFault {
        fault: fault.to_owned(),
        words: label.to_owned(),
        rules: rules.collect(),
        ended: Vec::new(),
    });
    let rules = session.in_force.disk_rules();
    session.apply([Action::Machine { rules }])
}

/// Kills those of these servers that are running, then damages their disks.
pub(super) fn damage(
    session: &mut ClusterHandle,
    damage: DiskDamage,
    files: Option<FilePattern>,
    view: &ClusterView,
    nodes: &[String],
) -> Result<(Vec<NodeChange>, ActionTimes), Failure> {
    let up = nodes.iter().filter(|node| !view.down.contains(*node));
    let kill = Action::Kill {
        nodes: up.cloned().collect(),
    };
    let damage = Action::damage(nodes.to_vec(), damage, files, default_seed()?);
    let actions = [kill, damage].into_iter();
    session.apply(actions.filter(|action| !action.has_no_nodes()))
}

/// Waits for the fault to crash its servers, and reports those that are still running.
pub(super) fn await_crashes(
    session: &mut ClusterHandle,
    (fault, host_fault): (&str, ServerFault),
    nodes: &[String],
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let deadline = monotonic() + CRASH_TIMEOUT;
    loop {
        // Refreshing the view records the crashes.
        session.view()?;
        let ended = session.in_force.crashed_by(fault);
        let all_crashed = ended.len() == nodes.len();
        if all_crashed || monotonic() >= deadline || interrupt.is_set() {
            if !ended.is_empty() {
                let verb = if host_fault.is_disk_fault() {
                    "crashed"
                } else {
                    "killed"
                };
                note(&format!("the fault {verb} {}", ended.join(", ")));
            }
            let alive = nodes.iter().filter(|node| !ended.contains(node));
            let alive: Vec<&str> = alive.map(String::as_str).collect();
            if !alive.is_empty() {
                let alive = alive.join(", ");
                note(&match host_fault {
                    ServerFault::Io(_) => {
                        format!("{alive} did not exit; the errors last until the heal")
                    }
                    _ => format!(
                        "{alive} did not write to disk yet; the fault takes effect at the next write"
                    ),
                });
            }
            return Ok(());
        }
        thread::sleep(POLL_INTERVAL);
    }
}
