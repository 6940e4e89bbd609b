//! The commands that run during the faults: repeated and long loads, drivers, and continuous checks.

use std::time::Duration;

use paxosctl_engine::plan::Load;
use paxosctl_engine::system::CommandRole;
use paxosctl_engine::under_test::{CommandStage, Observation};
use paxosctl_engine::workload::{Call, OpKind, Operation, Outcome};
use paxosctl_hosts::internal::take_payload;
use paxosctl_node::client::{Pace, Pacer};
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::Commands;
use super::execution::{Attempt, NO_TIMEOUT};
use crate::backend::external::journal::{Journal, POLL_INTERVAL};
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;

/// A session's pause after a failure. A command that fails at once would otherwise take the processors from the recovery.
pub(super) const FAILURE_DELAY: Duration = Duration::from_millis(50);
/// Pause before a long load is restarted, and between two executions of a check during the faults.
const REPEAT_DELAY: Duration = Duration::from_millis(500);
/// The time that the parallel drivers get between two serial ones.
const PARALLEL_PERIOD: Duration = Duration::from_secs(2);
/// The time that drivers get to end, if only `eventually_` commands follow, which may kill them.
pub(super) const GRACE: Duration = Duration::from_secs(2);

/// A load of the plan, whose sessions each execute one command at a time.
#[derive(Debug)]
pub(super) struct PacedLoad {
    name: String,
    pace: Pace,
    pacer: Pacer,
    rng: ChaCha8Rng,
    sessions: Vec<Session>,
    is_done: bool,
    /// Whether it has gone on after the recovery. Those executions stay out of the history.
    is_resumed: bool,
}

#[derive(Debug, Clone, Default)]
struct Session {
    is_due: bool,
    is_busy: bool,
    rests_until: Duration,
    /// Its process in the history, until an operation is indeterminate.
    process: Option<u64>,
}

/// A session of one of the loads.
#[derive(Debug, Clone, Copy)]
pub(super) struct Turn {
    pub load: usize,
    pub session: u32,
}

/// The state of the measurement of the load's traffic.
#[derive(Debug, Default)]
pub(super) struct Answers {
    sampled_at: Duration,
    /// The monotonic time of the latest sample in which the load received data.
    pub last: Option<Duration>,
}

impl PacedLoad {
    pub fn session_count(&self) -> u32 {
        self.sessions.len() as u32
    }

    /// Lets the load go on at its own pace after the recovery, or ends it again.
    pub fn set_resumed(&mut self, goes_on: bool, now: Duration) {
        if goes_on && !self.is_resumed {
            let lasts = NO_TIMEOUT;
            self.pacer = Pacer::new(
                Pace {
                    lasts,
                    ..self.pace.clone()
                },
                now,
            );
            self.is_resumed = true;
        }
        self.is_done = !goes_on;
    }

    pub fn end_turn(&mut self, session: u32, outcome: Outcome, now: Duration) {
        self.pacer.on_response(session);
        let session = &mut self.sessions[session as usize];
        session.is_busy = false;
        session.process.take_if(|_| outcome == Outcome::Unknown);
        if outcome != Outcome::Ok {
            session.rests_until = now + FAILURE_DELAY;
        }
    }
}

impl Commands {
    /// The monotonic time at which a session is next due, unless an execution ends first.
    pub fn next_due(&self, now: Duration) -> Option<Duration> {
        let running = self.loads.iter().filter(|load| !load.is_done);
        running.filter_map(|load| load.pacer.next_due(now)).min()
    }

    fn has_load_ended(&self) -> bool {
        self.loads.iter().all(|load| load.is_done)
    }

    /// Begins a load of the plan. Returns whether the commands take the place of its clients.
    pub fn start_load(
        &mut self,
        name: &str,
        load: &Load,
        nodes: &Nodes,
        journal: &Journal,
    ) -> bool {
        if self.select(|role| *role != CommandRole::Setup).is_empty() {
            return false;
        }
        self.save_initial_files(nodes);
        // The traffic of the setup is not the load's.
        self.sample_answers(nodes, journal);
        self.loads.push(PacedLoad {
            name: name.to_owned(),
            pace: load.pace(),
            pacer: Pacer::new(load.pace(), monotonic()),
            is_resumed: false,
            rng: ChaCha8Rng::seed_from_u64(load.seed),
            sessions: vec![Session::default(); load.clients as usize],
            is_done: false,
        });
        self.records_operations
    }

    /// Ends a load at once, and cuts its executions short.
    pub fn end_load(&mut self, name: &str, nodes: &mut Nodes, journal: &mut Journal) {
        let Some(index) = self.loads.iter().position(|load| load.name == name) else {
            return;
        };
        self.loads[index].is_done = true;
        for execution in &mut self.running {
            if execution
                .attempt
                .turn
                .is_some_and(|turn| turn.load == index)
            {
                execution.cut_at = Some(Duration::ZERO);
            }
        }
        self.collect_executions(nodes, journal);
    }

    pub(super) fn advance_load(&mut self, nodes: &mut Nodes, journal: &mut Journal) {
        let now = monotonic();
        if now >= self.answers.sampled_at + POLL_INTERVAL {
            self.sample_answers(nodes, journal);
        }
        (0..self.loads.len()).for_each(|load| self.advance_sessions(load, now, nodes, journal));
        let stage = self.stage.map(|(stage, _)| stage);
        let summary = &self.summary;
        // The traffic of a check would hide the load's first answer.
        let may_check = summary.answered_us.is_some()
            || !summary.is_traffic_observed
            || summary.template.is_some();
        self.end_replayed_instances(nodes);
        let is_due = |role: &CommandRole| match role {
            CommandRole::LongLoad => {
                matches!(
                    stage,
                    None | Some(CommandStage::Recovery | CommandStage::Restart)
                )
            }
            role => role.is_continuous() && stage.is_none() && may_check,
        };
        for index in self.select(is_due) {
            let entry = &self.entries[index];
            let is_first = entry.tally.successes + entry.tally.failures == 0;
            if !(is_first || now >= entry.ended_at + REPEAT_DELAY) || !self.is_idle(index, nodes) {
                continue;
            }
            if *entry.role() != CommandRole::LongLoad {
                if !entry.is_done {
                    self.launch(index, Attempt::default(), nodes, journal);
                }
            } else if self.may_start_long_load(index) {
                self.launch_long_load(index, nodes, journal);
            }
        }
    }

    /// Whether a command is not running, and could.
    pub(super) fn is_idle(&self, index: usize, nodes: &Nodes) -> bool {
        let mut running = self.running.iter();
        running.all(|execution| execution.entry != index)
            && self.is_host_up(&self.entries[index].place.host, nodes)
    }

    fn advance_sessions(
        &mut self,
        index: usize,
        now: Duration,
        nodes: &mut Nodes,
        journal: &mut Journal,
    ) {
        let load = &mut self.loads[index];
        if load.is_done {
            return;
        }
        if load.pacer.is_over(now) {
            return self.finish_load(index, now, journal);
        }
        while let Some(session) = load.pacer.next(now, &mut load.rng) {
            load.sessions[session as usize].is_due = true;
        }
        for session in 0..load.session_count() {
            let state = &self.loads[index].sessions[session as usize];
            if !state.is_due || state.is_busy || now < state.rests_until {
                continue;
            }
            let Some(entry) = self.choose_command(index, now, nodes) else {
                return;
            };
            let narrowed = self.choose_server(index, entry, nodes, journal);
            let load = &mut self.loads[index];
            let state = &mut load.sessions[session as usize];
            (state.is_due, state.is_busy) = (false, true);
            let process = *state
                .process
                .get_or_insert_with(|| journal.ids().next_process());
            let attempt = Attempt {
                turn: Some(Turn {
                    load: index,
                    session,
                }),
                operation: match narrowed {
                    Some(_) => None,
                    None => self.invoke_command(entry, index, process, journal),
                },
                narrowed,
                ..Attempt::default()
            };
            self.launch(entry, attempt, nodes, journal);
        }
    }

    /// The server to which a turn is narrowed, if any.
    fn choose_server(
        &mut self,
        load: usize,
        entry: usize,
        nodes: &Nodes,
        journal: &Journal,
    ) -> Option<usize> {
        if self.loads[load].is_resumed {
            return self.services.next_for_short_load();
        } else if self.first_fault.is_some() || *self.entries[entry].role() != CommandRole::Load {
            return None;
        }
        let short = self
            .entries
            .iter()
            .filter(|own| *own.role() == CommandRole::Load);
        let executions = short.map(|own| own.tally.successes).sum();
        self.services.next_of_roll_call(executions, nodes, journal)
    }

    /// Lets the last load go on after the recovery, or ends it again.
    pub(super) fn resume_load(&mut self, goes_on: bool) {
        let now = monotonic();
        let Some(load) = self.loads.last_mut() else {
            return;
        };
        let ends = !goes_on && !load.is_done;
        load.set_resumed(goes_on, now);
        if ends {
            self.limit_drivers(now);
        }
    }

    fn finish_load(&mut self, index: usize, now: Duration, journal: &mut Journal) {
        self.loads[index].is_done = true;
        if self.records_operations {
            let name = self.loads[index].name.clone();
            journal.push(Observation::LoadDone { name });
        }
        self.limit_drivers(now);
    }

    /// Gives the drivers a short time to end, if no command needs their results.
    fn limit_drivers(&mut self, now: Duration) {
        let has = |role| !self.select(|own| *own == role).is_empty();
        let needs_results = has(CommandRole::Finally) || has(CommandRole::SingletonDriver);
        if self.has_load_ended() && has(CommandRole::Eventually) && !needs_results {
            let running = self.running.iter_mut();
            for driver in running.filter(|execution| execution.attempt.turn.is_some()) {
                driver.cut_at = Some(now + GRACE);
            }
        }
    }

    /// The command for a free session, if one may start now. A serial driver waits until the others have ended.
    fn choose_command(&mut self, load: usize, now: Duration, nodes: &Nodes) -> Option<usize> {
        use CommandRole::{Load, ParallelDriver, SerialDriver, SingletonDriver};
        if self.is_running(|role| matches!(role, SerialDriver | SingletonDriver)) {
            self.serial_due = now + PARALLEL_PERIOD;
            return None;
        }
        let has_parallel = !self.select(|role| *role == ParallelDriver).is_empty();
        let mut candidates = self.select(|role| match role {
            SerialDriver => !has_parallel || now >= self.serial_due,
            role => matches!(role, Load | ParallelDriver | SingletonDriver),
        });
        candidates.retain(|&index| {
            let entry = &self.entries[index];
            let has_run = entry.tally.successes + entry.tally.failures > 0;
            !(*entry.role() == SingletonDriver && has_run)
                && self.is_host_up(&entry.place.host, nodes)
        });
        let chosen = self
            .next_serial
            .take()
            .filter(|serial| candidates.contains(serial));
        let chosen = chosen.or_else(|| candidates.choose(&mut self.loads[load].rng).copied())?;
        if *self.entries[chosen].role() == SerialDriver {
            self.serial_due = now + PARALLEL_PERIOD;
            if self.is_running(CommandRole::is_driver) {
                (self.next_serial, self.serial_due) = (Some(chosen), now);
                return None;
            }
        }
        Some(chosen)
    }

    /// Enters an execution into the history as an operation of a load's process, unless clients provide the operations.
    pub(super) fn invoke_command(
        &mut self,
        entry: usize,
        load: usize,
        process: u64,
        journal: &mut Journal,
    ) -> Option<u64> {
        if !self.records_operations || self.loads[load].is_resumed {
            return None;
        }
        let id = journal.ids().next_id();
        journal.push(Observation::Call(Call {
            at_us: journal.now_us(),
            id,
            client: self.loads[load].name.clone(),
            process,
            operation: Operation {
                function: OpKind::Run,
                key: Some(self.entries[entry].command.name.clone().into()),
                value: None,
            },
        }));
        Some(id)
    }

    /// Takes a sample right before a command starts or ends, if that changes whose traffic it is.
    pub(super) fn sample_answers_around(&mut self, entry: usize, nodes: &Nodes, journal: &Journal) {
        let role = self.entries[entry].role();
        if *role != CommandRole::Load && !role.is_driver() {
            self.sample_answers(nodes, journal);
        }
    }

    /// Credits the traffic since the last sample to the load. Checks share its host, so a period with a check does not count.
    fn sample_answers(&mut self, nodes: &Nodes, journal: &Journal) {
        let (now, at_us) = (monotonic(), journal.now_us());
        if !self.summary.is_traffic_observed {
            return;
        }
        self.answers.sampled_at = now;
        let (has_sent, has_received) = take_payload(nodes.network());
        let is_check = |role: &CommandRole| matches!(role, CommandRole::Check(_));
        if self.loads.is_empty() || self.is_running(is_check) {
            return;
        }
        self.summary.has_reached_system |= has_sent || has_received;
        let is_long = |role: &CommandRole| *role == CommandRole::LongLoad;
        if has_received && (self.is_running(is_long) || self.select(is_long).is_empty()) {
            self.answers.last = Some(now);
            self.summary.answered_us.get_or_insert((at_us, at_us)).1 = at_us;
        }
    }
}
