//! Runs a description's own commands: the setup, the load and the checks, or an Antithesis test template.
//!
//! Every command is an [`Entry`], and every execution is begun and ended in `execution`. `load` decides what runs during
//! the faults, `stages` what runs before and after them, `checks` runs the final checks, `services` follows what the load's calls
//! reached, and `restarts` decides when a long load runs again. docs/design/commands.md gives the rules.

mod checks;
mod execution;
mod failure_rate;
mod head_start;
mod hosts;
mod load;
mod origins;
mod outcome;
mod overwrites;
mod quiet_requests;
mod restarts;
mod services;
mod stages;
mod templates;
mod test_fault;
mod workspace;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use paxosctl_engine::plan::{Plan, TrafficAction, probe};
use paxosctl_engine::saved::record::{CommandSummary, CommandTally};
use paxosctl_engine::schedule;
use paxosctl_engine::system::{CommandRole, TestCommand};
use paxosctl_engine::under_test::CommandStage;
use paxosctl_engine::workload::ModelExt;
use paxosctl_hosts::internal::observe_payload;

use super::error::StartError;
use super::faults::Faults;
use super::journal::Journal;
use super::node_map::antithesis;
use super::nodes::Nodes;
use super::server::Server;
use crate::backend::common::output_capture::OutputLog;
use crate::backend::common::programs::is_program;
use crate::process::trial;
use checks::Checks;
use execution::Execution;
use failure_rate::FailureRate;
use hosts::Place;
use load::{Answers, PacedLoad};
use quiet_requests::QuietRequests;
use restarts::Restarts;
use services::{FaultTimes, Services};

#[derive(Debug, Default)]
pub(super) struct Commands {
    entries: Vec<Entry>,
    /// The commands' own hosts. The first runs all that have no image, and plans know it as their first load.
    hosts: Vec<Server>,
    /// Whether a fault has killed the first host's processes.
    is_down: bool,
    running: Vec<Execution>,
    loads: Vec<PacedLoad>,
    /// Whether the executions of load commands are the history's operations. Otherwise clients provide those.
    records_operations: bool,
    /// The planned time of the final heal, since the start of the run.
    planned_end: Duration,
    /// The time for which the long loads ran before the plan's time began.
    head_start: Duration,
    /// The stage after the faults, with the monotonic time at which it began.
    stage: Option<(CommandStage, Duration)>,
    /// The monotonic time of the latest injection, heal or readiness of a restarted server.
    last_fault: Duration,
    first_fault: Option<Duration>,
    /// Whether the plan's verdict needs the services of the load.
    has_closing_phase: bool,
    services: Services,
    /// The serial driver that waits for the others to end, and the monotonic time before which no other is chosen.
    next_serial: Option<usize>,
    serial_due: Duration,
    answers: Answers,
    checks: Checks,
    quiet_requests: QuietRequests,
    restarts: Restarts,
    /// The setup commands whose background processes are spared: each one's host, and its PID there.
    setup_programs: Vec<(String, u32)>,
    /// The commands' own hosts in which the setup has left processes.
    hosts_with_background: BTreeSet<String>,
    /// Whether a command did not end by itself, and so may have left its work half done.
    has_cut_command: bool,
    /// The variables of Antithesis's SDKs, by host and by whether they are for its image. All of a host's commands append to one file.
    sdk_env: BTreeMap<(String, bool), Vec<(OsString, OsString)>>,
    log: Option<Arc<OutputLog>>,
    summary: CommandSummary,
}

/// A command that this run executes.
#[derive(Debug)]
struct Entry {
    command: TestCommand,
    place: Place,
    tally: CommandTally,
    /// Used only for a short load command.
    failure_rate: FailureRate,
    /// The monotonic time at which its latest execution ended.
    ended_at: Duration,
    /// Whether it is not to be started again in the current stage.
    is_done: bool,
    /// When its latest execution began, if that succeeded.
    last_success: Option<Duration>,
    /// Whether the plan or a search expects it to fail, so that it need not be retried for long.
    is_expected_to_fail: bool,
}

impl Entry {
    fn role(&self) -> &CommandRole {
        &self.command.role
    }
}

impl Commands {
    /// The indexes of the commands with a role of this kind.
    fn select(&self, is_wanted: impl Fn(&CommandRole) -> bool) -> Vec<usize> {
        let indexes = 0..self.entries.len();
        Vec::from_iter(indexes.filter(|&index| is_wanted(self.entries[index].role())))
    }

    fn is_running(&self, is_wanted: impl Fn(&CommandRole) -> bool) -> bool {
        let mut running = self.running.iter();
        running.any(|execution| is_wanted(self.entries[execution.entry].role()))
    }

    pub fn note_fault(&mut self, now: Duration) {
        self.last_fault = now;
        self.first_fault.get_or_insert(now);
    }

    /// Makes the closing phase narrow the load to each of these servers that has not served it.
    pub fn ask_servers(&mut self, servers: Vec<String>) {
        self.services.ask(servers);
    }

    fn fault_times(&self) -> FaultTimes {
        FaultTimes {
            first: self.first_fault,
            last: self.last_fault,
        }
    }

    /// `None` if the run executed no command but the setup.
    pub fn summary(&self) -> Option<Box<CommandSummary>> {
        let tested = self.select(|role| *role != CommandRole::Setup);
        let tallies = tested
            .iter()
            .map(|&index| self.entries[index].tally.clone());
        (!tested.is_empty()).then(|| {
            Box::new(CommandSummary {
                tallies: tallies.collect(),
                restarts: self.restart_record(),
                ..self.summary.clone()
            })
        })
    }

    /// Chooses the commands of this run, and creates their hosts. Call it before the servers start.
    ///
    /// # Errors
    /// A host cannot be created, or a command cannot start.
    pub fn prepare(&mut self, plan: &Plan, seed: u64, nodes: &mut Nodes) -> Result<(), StartError> {
        let described = nodes.description().commands.clone();
        if described.is_empty() {
            return Ok(());
        }
        self.create_hosts(plan, nodes)?;
        let mut traffic = plan.traffic.iter();
        // Checks may need what the load writes down.
        let is_tested = traffic.any(|entry| matches!(entry.what, TrafficAction::Load { .. }))
            || (!plan.traffic.is_empty() && !described.has_load());
        let named = described.named.into_iter();
        let named = named.filter(|command| is_tested || command.role == CommandRole::Setup);
        let mut placed =
            Vec::from_iter(named.map(|own| (self.place_of(&own.settings, nodes), own)));
        if let Some(templates) = &described.templates {
            antithesis::install(nodes.map())?;
            let of_template = self.choose_template(templates, seed, nodes)?;
            if is_tested {
                placed.extend(of_template);
            }
        }
        for (place, command) in placed {
            self.entries.push(Entry {
                tally: CommandTally {
                    name: command.name.clone(),
                    role: command.role.clone(),
                    successes: 0,
                    failures: 0,
                    has_final_success: false,
                    has_final_attempt: false,
                    last_failure: None,
                },
                is_expected_to_fail: plan.expect.accepts(&command.name)
                    || trial::is_known_failure(&command.name),
                command,
                place,
                failure_rate: FailureRate::default(),
                ended_at: Duration::ZERO,
                is_done: false,
                last_success: None,
            });
        }
        self.records_operations = plan.workload.spec().runs_commands;
        self.planned_end = schedule::timeline(plan).ends_at;
        self.observe_load_hosts(nodes);
        self.has_closing_phase = probe::has_closing_phase(plan);
        let loads = self
            .entries
            .iter()
            .filter(|entry| entry.role().is_load() || entry.role().is_driver());
        self.services = Services::new(
            loads.map(|entry| (&entry.command, &*entry.place.host)),
            nodes,
        );
        if self.select(|role| *role == CommandRole::Setup).is_empty() {
            self.check_programs(nodes)?;
        }
        Ok(())
    }

    /// Refuses a file of this machine that cannot be executed, before the run spends its time. Call it after the setup, which may build it.
    ///
    /// # Errors
    /// Names the first such command.
    pub fn check_programs(&self, nodes: &Nodes) -> Result<(), StartError> {
        for Entry { command, place, .. } in &self.entries {
            let program = command.run.0.first().map_or("", String::as_str);
            let file = (nodes.description()).program(program.trim_start_matches("{here}/"));
            let is_file = program.contains('/') && !file.contains('{') && !place.is_in_image;
            let mut hosts = self.hosts.iter().chain(nodes.all());
            let is_built = hosts
                .any(|host| host.name == place.host && is_program(&workspace::reach(host, &file)));
            if is_file
                && command.role != CommandRole::Setup
                && !is_built
                && !is_program(Path::new(&file))
            {
                let hint = workspace::shared_program_hint(program, nodes.map());
                return Err(StartError::Description(format!(
                    "the command {} cannot start, which is a fault of the test, not of the system: {file} is missing or not executable{hint}",
                    command.name
                )));
            }
        }
        Ok(())
    }

    /// Lets the switch count what the load sends and receives, unless some of it runs inside a node.
    fn observe_load_hosts(&mut self, nodes: &Nodes) {
        let is_template = self.summary.template.is_some();
        let loads = self.select(|role| role.is_load() || is_template);
        let hosts = loads.iter().map(|&index| &self.entries[index].place.host);
        let is_server = |host: &String| nodes.map().is_server(host);
        let is_sidecar = |host: &String| nodes.description().sidecars.contains_key(host);
        if loads.is_empty()
            || hosts
                .clone()
                .any(|host| is_server(host) || is_sidecar(host))
        {
            return;
        }
        observe_payload(nodes.network(), hosts.cloned().collect());
        self.summary.is_traffic_observed = true;
    }

    /// Collects the executions that have ended, and begins those that are due.
    pub fn pump(&mut self, nodes: &mut Nodes, faults: &Faults, journal: &mut Journal) {
        if self.hosts.is_empty() {
            return;
        }
        self.poll_quiet_requests(nodes, journal);
        self.collect_executions(nodes, journal);
        if !self.loads.is_empty() {
            self.advance_load(nodes, journal);
            self.note_disk_faults(faults);
        }
    }
}
