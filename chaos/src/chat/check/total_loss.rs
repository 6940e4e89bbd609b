//! Explains the violations that follow from the loss of every member's disk.
//!
//! If the servers then form a new cluster in a run whose members change, the checks cannot tell the slots, ballots and
//! members of the two clusters apart, because they take the memberships from the final log. Otherwise earlier violations
//! stand. A member whose log is corrupt exits if it has no other member to learn from.

use std::collections::BTreeSet;

use crate::chat::history::{ChatHistory, ServerEventKind};
use crate::check::Disturbance;
use crate::check::spec::Timing;
use crate::saved::history::Death;
use crate::saved::result::{CheckResult, ReasonCode};
use crate::under_test::{ExitStatus, NodeChange};

/// The exit code of a node after an error that it has reported.
const FATAL_EXIT: ExitStatus = ExitStatus::Code(3);

pub(super) fn disturbance(history: &ChatHistory) -> Option<Disturbance<'static>> {
    let lost_us = total_loss_us(history)?;
    let mut events = history.servers.iter().flat_map(|server| &server.events);
    let has_new_cluster =
        events.any(|event| event.what == ServerEventKind::Formed && event.at_us >= lost_us);
    let changes_members = (history.actions.iter()).any(|line| line.action.changes_members());
    let are_exits_due = (history.deaths.iter()).all(|death| follows_corruption(history, death));
    let explain = move |check: &CheckResult| {
        let is_due = match check.spec().timing {
            _ if !check.is_of_history() => false,
            Timing::Watchdog => are_exits_due,
            _ => changes_members && (has_new_cluster || check.observed_us() >= lost_us),
        };
        is_due.then(|| "the faults had destroyed the disk of every member".to_owned())
    };
    Some(Disturbance::new(ReasonCode::DisksLost, explain))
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

/// The start of the action after which no member had its disk.
fn total_loss_us(history: &ChatHistory) -> Option<u64> {
    let mut intact = BTreeSet::from_iter(&history.header.servers[..history.formed_with()]);
    for line in &history.actions {
        for change in &line.changes {
            match change {
                NodeChange::Joined { node, .. } => intact.insert(node),
                NodeChange::Left { node, .. }
                | NodeChange::Wiped { node, .. }
                | NodeChange::Flipped { node, .. }
                | NodeChange::RolledBack { node } => intact.remove(node),
                _ => false,
            };
        }
        if intact.is_empty() {
            return Some(line.at_us);
        }
    }
    None
}
