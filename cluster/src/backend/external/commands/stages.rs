//! The commands before and after the faults: the setup, the load's recovery and end, and the order of the stages.

use std::time::Duration;

use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{CommandFailure, Fact};
use paxosctl_engine::system::CommandRole;
use paxosctl_engine::under_test::CommandStage;
use paxosctl_text::sanitize;

use super::Commands;
use super::execution::{Attempt, STEADY_TIME};
use super::load::{FAILURE_DELAY, GRACE};
use super::services::Services;
use crate::backend::external::faults::Faults;
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;

/// The longest pause between two attempts, which grows with the time already spent.
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// The time that a long load has to end after SIGINT, and to write its results.
const INTERRUPT_TIMEOUT: Duration = Duration::from_secs(5);
const AWAITED_CALLS: &str = "the calls of the load to succeed";

impl Commands {
    /// The setup commands in their order, each with its index and its name.
    pub fn setup_commands(&self) -> Vec<(usize, String)> {
        let indexes = self.select(|role| *role == CommandRole::Setup).into_iter();
        Vec::from_iter(indexes.map(|index| (index, sanitize(&self.entries[index].command.name))))
    }

    pub fn begin_setup(&mut self, index: usize, nodes: &mut Nodes, journal: &mut Journal) {
        self.launch(index, Attempt::default(), nodes, journal);
    }

    /// The result of a setup command, once it has ended.
    pub fn setup_result(&self, index: usize) -> Option<Result<(), &CommandFailure>> {
        let failure = self.entries[index].tally.last_failure.as_ref();
        self.running.is_empty().then(|| failure.map_or(Ok(()), Err))
    }

    /// Advances a stage, and returns what it waits for. `is_late` says whether its time limit has passed, and
    /// `are_members_able` whether the plan has left every member able to work.
    pub fn advance_stage(
        &mut self,
        stage: CommandStage,
        is_late: bool,
        are_members_able: bool,
        nodes: &mut Nodes,
        faults: &Faults,
        journal: &mut Journal,
    ) -> Option<String> {
        if stage >= CommandStage::Restart && !self.has_deferred_restarts() {
            return None;
        }
        if self.stage.is_none_or(|(current, _)| current != stage) {
            self.stage = Some((stage, monotonic()));
            self.begin_stage(stage, nodes, journal);
        }
        let (_, since) = self.stage?;
        let awaited = match stage {
            CommandStage::Recovery => {
                self.recover_load(since, is_late, are_members_able, nodes, journal)
            }
            CommandStage::Stop | CommandStage::SecondStop => self.stop_load(is_late, nodes),
            CommandStage::Checks | CommandStage::SecondChecks => {
                self.advance_checks(since, is_late, nodes, journal)
            }
            CommandStage::Restart => self.await_restarted_loads(since, is_late, nodes, journal),
        };
        self.note_disk_faults(faults);
        awaited
    }

    fn begin_stage(&mut self, stage: CommandStage, nodes: &Nodes, journal: &Journal) {
        let now = monotonic();
        match stage {
            CommandStage::Recovery => {
                self.expect_injections(false);
                self.services.begin_closing_phase(journal);
                for execution in &mut self.running {
                    if matches!(self.entries[execution.entry].role(), CommandRole::Check(_)) {
                        execution.cut_at = Some(now + GRACE);
                    }
                }
                for index in self.select(|role| *role == CommandRole::Load) {
                    let entry = &mut self.entries[index];
                    entry.tally.has_final_success = entry.last_success >= Some(self.last_fault);
                    entry.is_done = entry.tally.has_final_success;
                    entry.failure_rate.begin_sampling(self.last_fault);
                }
            }
            CommandStage::Stop => self.defer_restarts(nodes),
            CommandStage::Checks => self.begin_first_round(nodes),
            CommandStage::Restart => self.begin_deferred_restarts(nodes),
            CommandStage::SecondStop => {}
            CommandStage::SecondChecks => self.begin_second_round(nodes),
        }
    }

    /// Whether the system is ready and serves the load, so that a failing check shows more than that it does not.
    pub(super) fn has_load_worked(&self, nodes: &Nodes) -> bool {
        !nodes.is_settling()
            && self.entries.iter().all(|entry| match entry.role() {
                CommandRole::Load => entry.tally.has_final_success,
                CommandRole::LongLoad => self.has_been_answered(),
                _ => true,
            })
    }

    /// Repeats each short load command until it succeeds at its earlier rate, and waits until the system answers a long one.
    fn recover_load(
        &mut self,
        since: Duration,
        is_late: bool,
        are_members_able: bool,
        nodes: &mut Nodes,
        journal: &mut Journal,
    ) -> Option<String> {
        let is_able = !nodes.is_settling() && are_members_able;
        let mut awaited = None;
        for index in self.select(CommandRole::is_load) {
            let is_open = if *self.entries[index].role() == CommandRole::Load {
                self.retry_short_load(index, since, is_late, nodes, journal)
            } else {
                self.awaits_answer(index, since)
            };
            if is_open {
                let name = &self.entries[index].command.name;
                awaited = Some(format!("the load command {name} to succeed"));
            }
        }
        let is_short = |role: &CommandRole| *role == CommandRole::Load;
        if awaited.is_some()
            && (!is_late
                || self.is_running(is_short)
                || (is_able && self.has_instances_to_replay()))
        {
            return awaited;
        }
        let mut entries = self.entries.iter();
        let sampled =
            entries.find(|own| own.tally.has_final_success && own.failure_rate.is_sampled());
        let sampled = if is_able && !is_late { sampled } else { None };
        let sampled = sampled.map(|entry| {
            format!(
                "the failures of the load command {} to end",
                entry.tally.name
            )
        });
        let is_examined = is_able && self.has_closing_phase;
        let is_repeated = |role: &CommandRole| {
            matches!(
                role,
                CommandRole::Load | CommandRole::ParallelDriver | CommandRole::SerialDriver
            )
        };
        let can_resume = !self.select(is_repeated).is_empty();
        let is_calling = self.is_running(|role| {
            matches!(role, CommandRole::LongLoad | CommandRole::SingletonDriver)
        });
        let awaits_services = is_examined
            && self.survey(nodes, journal, |services| {
                !is_late
                    && ((can_resume && services.awaits_short_load())
                        || (is_calling && services.awaits_calls()))
            });
        self.resume_load(sampled.is_some() || (awaits_services && can_resume));
        if sampled.is_some() || awaits_services {
            return sampled.or(Some(AWAITED_CALLS.to_owned()));
        }
        if is_examined {
            self.summary.services = Some(self.services.conclude(is_late, journal));
            self.demand_long_loads(self.services.needs_long_load(is_late, journal));
        }
        if is_able {
            let from_us = micros(since.saturating_sub(journal.origin()));
            self.summary.recovery_us = Some((from_us, journal.now_us()));
            // A command that has not succeeded at all is reported from its tally.
            let entries = self.entries.iter_mut();
            let working = entries.filter(|entry| entry.tally.has_final_success);
            let lasting = working.filter_map(|own| own.failure_rate.take_lasting(&own.tally.name));
            for errors in Vec::from_iter(lasting) {
                journal.report(Fact::LastingErrors(errors));
            }
        }
        None
    }

    /// Whether the services are still `awaited`. The answer is no only after a survey of the latest calls.
    fn survey(
        &mut self,
        nodes: &Nodes,
        journal: &Journal,
        awaited: impl Fn(&Services) -> bool,
    ) -> bool {
        let faults = self.fault_times();
        [false, true].into_iter().any(|is_final| {
            self.services.update(faults, is_final, nodes, journal);
            awaited(&self.services)
        })
    }

    fn await_restarted_loads(
        &mut self,
        since: Duration,
        is_late: bool,
        nodes: &mut Nodes,
        journal: &Journal,
    ) -> Option<String> {
        let is_examined = self.summary.services.is_some();
        if is_examined {
            self.services
                .update(self.fault_times(), is_late, nodes, journal);
            self.demand_long_loads(!is_late && self.services.awaits_long_load());
            self.redirect_long_loads(nodes);
        }
        let loads = self.select(|role| *role == CommandRole::LongLoad);
        if let Some(&index) = loads
            .iter()
            .find(|&&index| !is_late && self.awaits_answer(index, since))
        {
            let name = &self.entries[index].command.name;
            return Some(format!("the restarted load command {name} to succeed"));
        }
        let is_calling = self.is_running(|role| *role == CommandRole::LongLoad);
        if is_examined {
            if self.survey(nodes, journal, |services| {
                !is_late && is_calling && services.awaits_long_load()
            }) {
                return Some(AWAITED_CALLS.to_owned());
            }
            self.summary.services = Some(self.services.conclude(is_late, journal));
            self.demand_long_loads(false);
        }
        None
    }

    /// Interrupts the restarted long loads that have had their chance with one server, if another is due.
    fn redirect_long_loads(&mut self, nodes: &mut Nodes) {
        for index in 0..self.running.len() {
            let execution = &self.running[index];
            let (command, narrowed) = (
                &self.entries[execution.entry].command,
                execution.attempt.narrowed,
            );
            if command.role != CommandRole::LongLoad
                || command.is_timed()
                || execution.is_interrupted
                || self.answers.last < Some(execution.began + STEADY_TIME)
            {
                continue;
            }
            if let Some(server) = narrowed {
                self.services.note_execution(server);
            }
            if self.services.awaits_long_load() && self.services.next_for_long_load() != narrowed {
                self.interrupt_command(index, nodes);
            }
        }
    }

    /// Whether a long load has yet to run steadily, or to be answered after the recovery, and still may.
    fn awaits_answer(&self, index: usize, since: Duration) -> bool {
        let now = monotonic();
        let is_observed = self.summary.is_traffic_observed;
        let has_failed = self.entries[index].tally.failures > 0;
        if is_observed && has_failed && self.answers.last.is_none() {
            return false;
        }
        let mut running = self.running.iter();
        match running.find(|execution| execution.entry == index) {
            None => self.may_start_long_load(index),
            Some(execution) if execution.attempt.replayed.is_some() => true,
            Some(execution) => {
                let is_answered = !is_observed || self.answers.last > Some(since);
                now < execution.began + STEADY_TIME || !is_answered
            }
        }
    }

    /// Begins the next execution, if one is due. Returns whether the command has yet to recover.
    fn retry_short_load(
        &mut self,
        index: usize,
        since: Duration,
        is_late: bool,
        nodes: &mut Nodes,
        journal: &mut Journal,
    ) -> bool {
        let (now, entry) = (monotonic(), &self.entries[index]);
        let pause = ((now - since) / 4).clamp(FAILURE_DELAY, MAX_PAUSE);
        let is_open = !entry.is_done;
        let is_due =
            is_open && self.is_idle(index, nodes) && (is_late || now >= entry.ended_at + pause);
        if is_due {
            // A command that has never succeeded gets one more attempt.
            let is_last = is_late || entry.tally.successes == 0;
            let process = journal.ids().next_process();
            let attempt = Attempt {
                operation: self.invoke_command(index, 0, process, journal),
                is_last,
                ..Attempt::default()
            };
            self.launch(index, attempt, nodes, journal);
        }
        is_open
    }

    /// Waits until the commands have ended. A long load that does not end by itself is interrupted once it runs alone.
    fn stop_load(&mut self, is_late: bool, nodes: &mut Nodes) -> Option<String> {
        let is_endless = |index: usize| {
            let command = &self.entries[index].command;
            command.role == CommandRole::LongLoad && !command.is_timed()
        };
        let interrupts = self.running.iter().all(|own| is_endless(own.entry));
        for index in 0..self.running.len() {
            let execution = &mut self.running[index];
            if execution.is_interrupted {
                continue;
            }
            if interrupts {
                self.interrupt_command(index, nodes);
            } else if is_late {
                execution.cut_at = Some(Duration::ZERO);
            }
        }
        if let Some(execution) = self.running.first() {
            let name = &self.entries[execution.entry].command.name;
            return Some(format!("{name} to end"));
        }
        // A template's commands may leave work to their background processes.
        if self.summary.template.is_none() {
            (0..self.hosts.len()).for_each(|index| self.kill_all_but_setup(index));
        }
        None
    }

    /// Sends SIGINT to all processes of a running command, and kills them if they do not end in time.
    pub(super) fn interrupt_command(&mut self, index: usize, nodes: &mut Nodes) {
        let execution = &mut self.running[index];
        execution.is_interrupted = true;
        execution.cut_at = Some(monotonic() + INTERRUPT_TIMEOUT);
        let name = &self.entries[execution.entry].place.host;
        let mut hosts = self.hosts.iter_mut().chain(nodes.all_with_map().0);
        if let Some(host) = hosts.find(|host| host.name == *name) {
            host.sandbox.host.interrupt_tree(execution.exec.pid());
        }
    }
}
