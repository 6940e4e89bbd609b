//! Withdraws the violations of a run whose members change and, at some time, have all lost their disks.
//!
//! The servers then rightly form a new cluster. The checks take the memberships from the final log, so they cannot tell
//! the slots, ballots and members of the two clusters apart.

use std::collections::BTreeSet;

use crate::chat::history::ChatHistory;
use crate::check::Doubt;
use crate::check::spec::Timing;
use crate::saved::result::{CheckResult, ReasonCode};
use crate::under_test::NodeChange;

pub(super) fn doubts(history: &ChatHistory, checks: &[CheckResult]) -> Vec<Doubt> {
    let changes_members = (history.actions.iter()).any(|line| line.action.changes_members());
    if !changes_members || !has_total_loss(history) {
        return Vec::new();
    }
    let text = "every member had lost its disk, so the servers may have formed a new cluster";
    // An exit is a bug in either cluster.
    let checks = checks
        .iter()
        .filter(|check| check.spec().timing != Timing::Watchdog);
    let withdraw = |check: &CheckResult| {
        Doubt::withdrawing(ReasonCode::DisksLost, &check.property, text.to_owned())
    };
    checks.map(withdraw).collect()
}

fn has_total_loss(history: &ChatHistory) -> bool {
    let mut intact = BTreeSet::from_iter(&history.header.servers[..history.formed_with()]);
    let mut changes = history.actions.iter().flat_map(|line| &line.changes);
    changes.any(|change| {
        match change {
            NodeChange::Joined { node, .. } => intact.insert(node),
            NodeChange::Left { node, .. }
            | NodeChange::Wiped { node, .. }
            | NodeChange::Flipped { node, .. }
            | NodeChange::RolledBack { node } => intact.remove(node),
            _ => false,
        };
        intact.is_empty()
    })
}
