//! Withdraws the violations that follow from the loss of every member's disk.
//!
//! The servers may then form a new cluster. The checks take the memberships from the final log, so in a run whose members
//! change they cannot tell the slots, ballots and members of the two clusters apart. And a member whose log is corrupt
//! exits if it has no other member to learn from.

use std::collections::BTreeSet;

use crate::chat::history::ChatHistory;
use crate::check::Doubt;
use crate::check::spec::Timing;
use crate::saved::history::Death;
use crate::saved::result::{CheckResult, ReasonCode};
use crate::under_test::{ExitStatus, NodeChange};

/// The exit code of a node after an error that it has reported.
const FATAL_EXIT: ExitStatus = ExitStatus::Code(3);

pub(super) fn doubts(history: &ChatHistory, checks: &[CheckResult]) -> Vec<Doubt> {
    if !has_total_loss(history) {
        return Vec::new();
    }
    let changes_members = (history.actions.iter()).any(|line| line.action.changes_members());
    let are_exits_due = (history.deaths.iter()).all(|death| follows_corruption(history, death));
    let checks = checks.iter().filter(|check| match check.spec().timing {
        Timing::Watchdog => are_exits_due,
        _ => changes_members,
    });
    let withdraw = |check: &CheckResult| {
        let text = "the faults had destroyed the disk of every member".to_owned();
        Doubt::withdrawing(ReasonCode::DisksLost, &check.property, text)
    };
    checks.map(withdraw).collect()
}

fn follows_corruption(history: &ChatHistory, death: &Death) -> bool {
    let earlier = history
        .actions
        .iter()
        .filter(|line| line.at_us <= death.at_us);
    let mut changes = earlier.flat_map(|line| &line.changes);
    ExitStatus::parse(&death.status) == FATAL_EXIT
        && changes
            .any(|change| matches!(change, NodeChange::Flipped { node, .. } if *node == death.node))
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
