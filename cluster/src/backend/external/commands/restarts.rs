//! The restarts of long loads: when they happen, and which failures they may have caused. docs/design/load-restarts.md gives the rules.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::time::Duration;

use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{
    CommandFailure, ControlResult, FailureKind, LoadEnding, LoadInstance, LoadRestarts,
};
use paxosctl_engine::system::CommandRole;
use paxosctl_hosts::internal::ROOTFS;
use paxosctl_hosts::{LinkFault, LinkRules, Rule};
use paxosctl_text::message;

use super::execution::{Attempt, EndedExecution, Ending, STEADY_TIME};
use super::overwrites::{FileId, Overwrites, list_files};
use super::workspace::{StateDir, reach};
use super::{Commands, Entry};
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;

/// A replayed instance runs for up to this much longer than the original, so that it gets at least as far.
const REPLAY_MARGIN: Duration = Duration::from_secs(1);
/// A replayed instance that outlasts the loss of its connections by this time, plus its original's duration, is interrupted.
const DISCONNECT_TIME: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Restarts {
    record: LoadRestarts,
    /// Whether the plan's last fault has begun, or it has none.
    is_past_last_injection: bool,
    /// The time of the first restart in the history, or the start of a check that was running then.
    first_us: Option<u64>,
    /// The long loads that are restarted between the two rounds of checks.
    deferred: Vec<usize>,
    /// Whether the services need more calls of the long loads, even of those that have run to their end.
    is_demanded: bool,
    /// The files before that restart, and whether it has added any.
    earlier_files: BTreeSet<FileId>,
    has_added_files: bool,
    overwrites: Overwrites,
    /// In a control, the instances that are yet to be replayed, by their entries.
    replay: Option<BTreeMap<usize, VecDeque<LoadInstance>>>,
    /// In a control, the hosts whose connections are reset and refused.
    disconnected: BTreeSet<String>,
    /// Whether a replayed instance had to be interrupted, although its original exited by itself.
    has_deviated: bool,
}

impl Commands {
    /// Notes whether the plan has faults that are yet to begin.
    pub fn expect_injections(&mut self, are_pending: bool) {
        self.restarts.is_past_last_injection = !are_pending;
    }

    /// Makes this run the control of another: its long loads end and restart as they did there.
    pub fn replay_restarts(&mut self, original: &LoadRestarts) {
        let mut replay = BTreeMap::new();
        for index in self.select(|role| *role == CommandRole::LongLoad) {
            let name = &self.entries[index].command.name;
            let own = original.instances.iter().filter(|own| own.name == *name);
            // The head start has begun the first instance, and may have seen its end.
            let mut queue =
                VecDeque::from_iter(own.skip(self.instances_of(index).count()).cloned());
            if let Some(first) = self.running.iter_mut().find(|own| own.entry == index) {
                first.attempt.replayed = queue.pop_front();
            }
            replay.insert(index, queue);
            if original.deferred.contains(name) && original.needs_second_round() {
                self.restarts.deferred.push(index);
            }
        }
        self.restarts.replay = Some(replay);
    }

    pub fn has_deviated_from_original(&self) -> bool {
        self.restarts.has_deviated
    }

    /// Whether the load may have changed the system.
    pub(super) fn has_been_answered(&self) -> bool {
        self.summary.answered_us.is_some() || !self.summary.is_traffic_observed
    }

    fn instances_of(&self, index: usize) -> impl Iterator<Item = &LoadInstance> {
        let instances = self.restarts.record.instances.iter();
        instances.filter(move |own| own.name == self.entries[index].command.name)
    }

    fn has_run_steadily(&self, index: usize) -> bool {
        let mut instances = self.instances_of(index);
        instances.any(|own| own.lasted_us >= micros(STEADY_TIME))
    }

    fn has_served(&self, index: usize) -> bool {
        self.entries[index].tally.has_final_success
            && (self.answers.last > Some(self.last_fault) || !self.summary.is_traffic_observed)
    }

    /// Whether a long load has yet to show that the system serves it after the faults.
    fn is_unfinished(&self, index: usize) -> bool {
        let entry = &self.entries[index];
        let has_served = self.has_served(index);
        let is_early = !self.restarts.is_past_last_injection && self.may_end_early(index);
        (!entry.is_done && (is_early || !has_served)) || self.is_demanded(index)
    }

    pub(super) fn demand_long_loads(&mut self, is_demanded: bool) {
        self.restarts.is_demanded = is_demanded;
    }

    fn is_demanded(&self, index: usize) -> bool {
        let failure = self.entries[index].tally.last_failure.as_ref();
        self.restarts.is_demanded && !failure.is_some_and(CommandFailure::is_decisive)
    }

    /// Whether a long load that is not running is to start in the current stage. One that has only failed at its start has left nothing
    /// for the checks to see.
    pub(super) fn may_start_long_load(&self, index: usize) -> bool {
        if !self.restarts.record.deferred.is_empty() {
            return self.restarts.deferred.contains(&index) && self.is_unfinished(index);
        } else if let Some(replay) = &self.restarts.replay {
            return !replay[&index].is_empty();
        }
        let has_worked = self.has_been_answered()
            && self.instances_of(index).next().is_some()
            && (!self.last_fault.is_zero() || self.has_run_steadily(index));
        self.is_unfinished(index) && !(self.restarts.is_past_last_injection && has_worked)
    }

    /// Whether a control has yet to begin or end an instance as the original did.
    pub(super) fn has_instances_to_replay(&self) -> bool {
        let mut queues = self.restarts.replay.iter().flat_map(BTreeMap::values);
        let mut running = self.running.iter();
        queues.any(|queue| !queue.is_empty()) || running.any(|own| own.attempt.replayed.is_some())
    }

    pub(super) fn launch_long_load(
        &mut self,
        index: usize,
        nodes: &mut Nodes,
        journal: &mut Journal,
    ) {
        if self.instances_of(index).next().is_some() {
            let running = self.running.iter();
            let of_checks = running.filter(|own| self.entries[own.entry].role().is_judged());
            let first = of_checks
                .map(|own| own.began)
                .min()
                .unwrap_or_else(monotonic);
            (self.restarts.first_us).get_or_insert(micros(first.saturating_sub(journal.origin())));
            self.restarts.record.count += 1;
            let now_us = journal.now_us();
            self.restarts.record.times_us.push(now_us);
            let ended_at = Some(self.entries[index].ended_at);
            let mut checks = self.select(|role| matches!(role, CommandRole::Check(_)));
            checks.retain(|&check| self.entries[check].last_success < ended_at);
            if !checks.is_empty() && self.restarts.record.deferred.is_empty() {
                for &check in &checks {
                    let name = self.entries[check].command.name.clone();
                    let unseen_us = &mut self.restarts.record.unseen_us;
                    unseen_us.entry(name).or_default().push(now_us);
                }
                let dirs = self.load_dirs(nodes);
                (self.restarts.overwrites).guard(&dirs, checks.into_iter().collect());
            }
        }
        let replay = self.restarts.replay.as_mut();
        let replayed = replay.and_then(|replay| replay.get_mut(&index)?.pop_front());
        let is_deferred = !self.restarts.record.deferred.is_empty();
        let attempt = Attempt {
            seconds: replayed.as_ref().map(|instance| instance.seconds),
            replayed,
            narrowed: if is_deferred && self.has_served(index) {
                self.services.next_for_long_load()
            } else {
                None
            },
            ..Attempt::default()
        };
        self.launch(index, attempt, nodes, journal);
    }

    /// Ends the replayed instances whose time is over. One whose original exited with an error loses its connections, so that it takes
    /// the same path: a signal would skip its exit handlers and drop its buffered output.
    pub(super) fn end_replayed_instances(&mut self, nodes: &mut Nodes) {
        let (now, mut disconnected) = (monotonic(), BTreeSet::new());
        for index in 0..self.running.len() {
            let execution = &mut self.running[index];
            let Some(original) = &execution.attempt.replayed else {
                continue;
            };
            let lasted = Duration::from_micros(original.lasted_us);
            let due = execution.began + lasted + lasted.min(REPLAY_MARGIN);
            if execution.is_interrupted || now < due {
                continue;
            }
            let host = &self.entries[execution.entry].place.host;
            let is_own_host = self.hosts.iter().any(|own| own.name == *host);
            match original.ending {
                LoadEnding::Killed => execution.cut_at = Some(Duration::ZERO),
                // The original cannot have retried for longer than it ran.
                LoadEnding::Failed if is_own_host && now < due + lasted + DISCONNECT_TIME => {
                    disconnected.insert(host.clone());
                }
                ending => {
                    self.restarts.has_deviated |= is_own_host && ending == LoadEnding::Failed;
                    self.interrupt_command(index, nodes);
                }
            }
        }
        if disconnected != self.restarts.disconnected {
            let rules = disconnected.iter().flat_map(|host| {
                [("reset", LinkFault::Reset), ("refuse", LinkFault::Refuse)]
                    .map(|(id, fault)| Rule::new(&format!("{id} {host}"), host, "*", fault))
            });
            let table = LinkRules {
                rules: rules.collect(),
                ..LinkRules::default()
            };
            // A control has no other rules.
            nodes
                .network()
                .set_links(table)
                .expect("the rules are valid");
            self.restarts.disconnected = disconnected;
        }
    }

    /// Call it right before an execution begins.
    pub(super) fn watch_reads(&mut self, index: usize, attempt: &Attempt, nodes: &Nodes) {
        if attempt.is_final && self.restarts.overwrites.has_losses() {
            let dirs = self.load_dirs(nodes);
            self.restarts.overwrites.watch_check(index, &dirs);
        }
    }

    /// Records the end of a long load's instance, or the overwritten file that a check has read.
    pub(super) fn note_end_for_restarts(&mut self, ended: &EndedExecution) {
        let (entry, has_been_answered) = (&self.entries[ended.entry], self.has_been_answered());
        let (name, record) = (&entry.command.name, &mut self.restarts.record);
        if let Some(file) = self.restarts.overwrites.take_read_file() {
            let file = message(&crate::redact::mask(&file.to_string_lossy()));
            record.overwritten.insert(name.clone(), file);
        }
        if *entry.role() == CommandRole::LongLoad && has_been_answered && record.deferred.is_empty()
        {
            record.instances.push(LoadInstance {
                name: name.clone(),
                seconds: ended.attempt.seconds.unwrap_or_default(),
                lasted_us: micros(monotonic() - ended.began),
                ending: match &ended.ending {
                    Ending::Cut(_) => LoadEnding::Killed,
                    Ending::Exited(status) if !status.is_success() => LoadEnding::Failed,
                    _ => LoadEnding::Stopped,
                },
            });
        }
    }

    /// The directories in which a load may leave files for the checks.
    fn load_dirs(&self, nodes: &Nodes) -> Vec<StateDir> {
        let mut dirs = self.state_dirs(nodes);
        for host in &self.hosts {
            dirs.extend(host.rootfs.iter().map(|rootfs| StateDir {
                view: reach(host, Path::new(ROOTFS)),
                ..StateDir::plain(rootfs.changes().0)
            }));
        }
        dirs
    }

    /// Chooses the long loads that are restarted after the first round of checks. Call it when the recovery is over.
    pub(super) fn defer_restarts(&mut self, nodes: &Nodes) {
        if self.restarts.replay.is_none() {
            let mut loads = self.select(|role| *role == CommandRole::LongLoad);
            loads.retain(|&index| {
                self.is_demanded(index)
                    || (self.is_idle(index, nodes)
                        && self.is_unfinished(index)
                        && !self.may_start_long_load(index))
            });
            self.restarts.deferred = loads;
        }
    }

    pub(super) fn begin_first_round(&mut self, nodes: &Nodes) {
        if self.restarts.first_us.is_some() {
            let dirs = self.load_dirs(nodes);
            self.restarts.overwrites.compare(&dirs);
        }
        if !self.restarts.deferred.is_empty() {
            // No load has shown yet that the system serves again, and such a check cannot tell an outage from a violation.
            for entry in &mut self.entries {
                if let CommandRole::Check(rules) = &mut entry.command.role {
                    rules.retries |= rules.violating_codes.is_empty();
                }
            }
        }
        self.begin_checks(nodes);
    }

    pub(super) fn begin_deferred_restarts(&mut self, nodes: &Nodes) {
        if self.restarts.deferred.is_empty() {
            return;
        }
        let files = list_files(&self.load_dirs(nodes)).into_iter();
        self.restarts.earlier_files = files
            .filter_map(|(file, length)| (length > 0).then_some(file))
            .collect();
        // A load that is restarted only for the services keeps its result. A control must run the load again.
        let mut unfinished = self.restarts.deferred.clone();
        unfinished.retain(|&index| self.restarts.replay.is_some() || !self.has_served(index));
        for index in unfinished {
            let entry = &mut self.entries[index];
            (entry.is_done, entry.tally.has_final_success) = (false, false);
        }
        let record = &mut self.restarts.record;
        for (index, entry) in self.entries.iter_mut().enumerate() {
            entry.command.role.clone_from(&entry.tally.role);
            if self.restarts.deferred.contains(&index) {
                record.deferred.push(entry.tally.name.clone());
            } else if entry.role().is_judged() && entry.tally.has_final_success {
                record.passed_first_round.push(entry.tally.name.clone());
            }
        }
    }

    /// Repeats the checks that have passed the first round. The others keep their results, which the restart could only hide.
    pub(super) fn begin_second_round(&mut self, nodes: &Nodes) {
        let mut files = list_files(&self.load_dirs(nodes)).into_iter();
        self.restarts.has_added_files =
            files.any(|(file, length)| length > 0 && !self.restarts.earlier_files.contains(&file));
        self.begin_checks(nodes);
    }

    pub(super) fn has_deferred_restarts(&self) -> bool {
        !self.restarts.deferred.is_empty()
    }

    /// Whether a restart, or the early end that led to it, may explain why a command has not succeeded.
    fn is_in_doubt(&self, index: usize, entry: &Entry) -> bool {
        let (restarts, tally) = (&self.restarts, &entry.tally);
        if *entry.role() == CommandRole::LongLoad
            && let Some(violation) = tally.violation()
        {
            return restarts.first_us.is_some_and(|us| violation.began_us >= us);
        } else if tally.has_final_success {
            return false;
        } else if *entry.role() == CommandRole::LongLoad {
            // The load has accompanied all faults, and only its restart fails.
            return restarts.record.deferred.contains(&tally.name)
                && self.instances_of(index).count() == 1
                && self.has_run_steadily(index);
        }
        if restarts.record.passed_first_round.contains(&tally.name) {
            return tally.has_final_attempt;
        }
        // A load that writes its results only at its end has left none for the first round.
        let lacks_results = restarts.has_added_files && tally.has_final_attempt;
        tally.last_failure.as_ref().is_some_and(|last| {
            let follows_restart = restarts.first_us.is_some_and(|us| last.began_us >= us);
            last.kind == FailureKind::Violation && (follows_restart || lacks_results)
        })
    }

    /// `None` if no load was restarted.
    pub(super) fn restart_record(&self) -> Option<LoadRestarts> {
        let first_us = self.restarts.first_us?;
        // A run without faults is its own control.
        let result = if self.last_fault.is_zero() {
            ControlResult::Failed
        } else {
            ControlResult::Undecided
        };
        let entries = self.entries.iter().enumerate();
        let doubted = entries.filter(|(index, entry)| self.is_in_doubt(*index, entry));
        let lost = self
            .summary
            .services
            .iter()
            .flat_map(|services| &services.lost);
        let unconfirmed = lost.filter(|lost| lost.first_error_us >= first_us);
        Some(LoadRestarts {
            services: unconfirmed.map(|lost| (lost.subject(), result)).collect(),
            controls: doubted
                .map(|(_, entry)| (entry.tally.name.clone(), result))
                .collect(),
            ..self.restarts.record.clone()
        })
    }
}
