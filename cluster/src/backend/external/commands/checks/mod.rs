//! Runs a round of final checks.

use std::time::Duration;

use paxosctl_engine::saved::record::{CommandFailure, Fact};
use paxosctl_engine::system::CommandRole;
use paxosctl_text::sanitize;

use super::Commands;
use super::execution::{Attempt, EndedExecution};
use super::junit::Reports;
use super::load::{FAILURE_DELAY, GRACE};
use super::stages::MAX_PAUSE;
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;

#[derive(Debug, Default)]
pub(super) struct Checks {
    /// The JUnit files from before the current attempt.
    pub reports: Option<Reports>,
}

impl Commands {
    /// Begins a round. A check that is already violated, or cannot start, does not run again.
    pub(super) fn begin_checks(&mut self, nodes: &Nodes) {
        let has_load_worked = self.has_load_worked(nodes);
        for entry in &mut self.entries {
            let is_final = matches!(
                entry.role(),
                CommandRole::Check(_) | CommandRole::Finally | CommandRole::Eventually
            );
            let is_decided = entry
                .tally
                .last_failure
                .as_ref()
                .is_some_and(CommandFailure::is_decisive);
            let is_omitted = *entry.role() == CommandRole::Finally && self.summary.has_cut_driver;
            entry.is_done = !is_final || is_decided || is_omitted || !has_load_worked;
            if is_final && !is_decided {
                (entry.tally.has_final_attempt, entry.tally.has_final_success) = (false, false);
            }
        }
    }

    /// Records the end of a final attempt. `failure` is `None` for a success.
    pub(super) fn end_check(
        &mut self,
        ended: &EndedExecution,
        failure: Option<CommandFailure>,
        _: &Nodes,
        journal: &mut Journal,
    ) {
        let entry = &mut self.entries[ended.entry];
        entry.is_done |=
            ended.attempt.is_last || failure.as_ref().is_none_or(CommandFailure::is_decisive);
        let Some(failure) = failure else {
            entry.tally.successes += 1;
            entry.tally.has_final_success = true;
            return;
        };
        entry.tally.failures += 1;
        entry.tally.last_failure = Some(failure.clone());
        journal.report(Fact::CommandFailure(failure));
    }

    /// Runs one check at a time. Each has its first attempt before any is retried.
    pub(super) fn advance_checks(
        &mut self,
        since: Duration,
        is_late: bool,
        nodes: &mut Nodes,
        journal: &mut Journal,
    ) -> Option<String> {
        let now = monotonic();
        let awaited = |index: usize| {
            let tally = &self.entries[index].tally;
            let failure = tally
                .last_failure
                .as_ref()
                .filter(|_| tally.has_final_attempt);
            let failure = failure.map(|last| format!(", which failed with {}", last.summary()));
            sanitize(&format!(
                "the check {}{}",
                tally.name,
                failure.unwrap_or_default()
            ))
        };
        if let Some(execution) = self.running.first() {
            return Some(awaited(execution.entry));
        }
        let pause = ((now - since) / 4).clamp(2 * FAILURE_DELAY, MAX_PAUSE);
        let open = (0..)
            .zip(&self.entries)
            .filter(|(_, entry)| !entry.is_done && self.is_host_up(&entry.place.host, nodes));
        let (index, entry) =
            open.min_by_key(|(_, entry)| entry.tally.has_final_attempt.then_some(entry.ended_at))?;
        let awaited = awaited(index);
        if !entry.tally.has_final_attempt || is_late || now >= entry.ended_at + pause {
            let is_confirmed = entry.is_expected_to_fail && now >= since + GRACE;
            let is_retried = matches!(entry.role(), CommandRole::Check(_));
            let attempt = Attempt {
                is_last: is_late || is_confirmed || !is_retried,
                is_final: true,
                ..Attempt::default()
            };
            self.entries[index].tally.has_final_attempt = true;
            self.checks.reports = Some(Reports::list(&nodes.map().shared_dir()));
            self.launch(index, attempt, nodes, journal);
        }
        Some(awaited)
    }
}
