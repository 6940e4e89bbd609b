//! The steps of the start-up that wait for the system.

use std::time::Duration;

use paxosctl_engine::check::spec::CheckId;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::system::Group;
use paxosctl_engine::under_test::CommandId;

use super::InitialData;
use crate::backend::external::ExternalBackend;
use crate::backend::external::client::Worker;
use crate::backend::external::error::StartError;
use crate::backend::external::node_map::refused_probe;
use crate::backend::external::nodes::{Policies, Startup};
use crate::backend::external::server::{MAX_PROBE_INTERVAL, Server, probe_interval, retry_pause};
use crate::backend::external::startup_progress::{NotReadyInfo, ProgressReporter};
use crate::clients::login::is_refusal;
use crate::clock::monotonic;
use crate::process::wait::{FAST_POLL_INTERVAL, ProcessMonitor};

/// Pause before a group's leader is looked for again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Time allowed for finding the first leader once all servers are ready.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);

impl ExternalBackend {
    pub(in crate::backend::external) fn check_interrupt(&self) -> Result<(), StartError> {
        match self.interrupt.signal() {
            Some(signal) => Err(StartError::Interrupted { signal }),
            None => Ok(()),
        }
    }

    /// Starts all nodes and waits until they are ready. Returns notes for the user, such as on restarts.
    pub(in crate::backend::external) fn start_servers(
        &mut self,
        policies: Policies,
        data: InitialData,
        progress: &mut ProgressReporter,
    ) -> Result<Vec<String>, StartError> {
        let begun = monotonic();
        let setups = match data {
            InitialData::Empty => self.nodes.order().setups().to_vec(),
            InitialData::Lived => Vec::new(),
        };
        let mut startup = Startup::new(policies, setups, &self.nodes);
        let mut lost = self.cpu_loss().lost;
        loop {
            self.check_interrupt()?;
            let before = std::mem::replace(&mut lost, self.cpu_loss().lost);
            startup.extend_timeout(lost - before);
            let advanced = startup.advance(&mut self.nodes);
            if advanced.map_err(|error| self.with_setup_help(error, data))? {
                return Ok(startup.take_notes(&mut self.nodes));
            }
            self.advance_early_setup(&mut startup)?;
            progress.report_if_due(|| startup.not_ready(&self.nodes));
            std::thread::sleep(probe_interval(monotonic() - begun));
        }
    }

    /// Lets the clients advance for a moment before the run.
    pub(in crate::backend::external) fn wait_while_starting(&mut self) -> Result<(), StartError> {
        self.wait(MAX_PROBE_INTERVAL);
        self.check_interrupt()
    }

    /// Retries the `once_ready` command until it succeeds.
    pub(in crate::backend::external) fn run_once_ready(
        &mut self,
        progress: &mut ProgressReporter,
    ) -> Result<(), StartError> {
        let Some(command) = self.nodes.description().once_ready.clone() else {
            return Ok(());
        };
        let serves_clients = |server: &Server| self.nodes.map().layout.serves_clients(&server.name);
        let first = self
            .nodes
            .servers()
            .iter()
            .position(serves_clients)
            .unwrap_or(0);
        let timeout = self.nodes.server(first).spec.ready_within;
        let deadline = monotonic() + timeout;
        let mut last = String::new();
        progress.reset();
        loop {
            let started = monotonic();
            let (server, map) = self.nodes.with_map(first);
            let mut exec = server.exec(&command, map, timeout)?;
            let done = loop {
                progress
                    .report_if_due(|| vec![NotReadyInfo::new("`once_ready` to succeed", &last)]);
                self.check_interrupt()?;
                self.nodes.check_alive()?;
                if let Some(done) = exec.try_wait(&mut self.nodes.server_mut(first).sandbox) {
                    break done;
                }
                std::thread::sleep(MAX_PROBE_INTERVAL);
            };
            let Err(reason) = done.outcome() else {
                return Ok(());
            };
            if monotonic() > deadline {
                return Err(done.step_error(&self.nodes.server(first).name, "once_ready"));
            }
            last = reason;
            std::thread::sleep(
                retry_pause(Duration::ZERO, monotonic() - started).max(MAX_PROBE_INTERVAL * 5),
            );
        }
    }

    /// # Errors
    /// A client's program does not report that it is ready.
    pub(in crate::backend::external) fn await_clients(
        &mut self,
        timeout: Duration,
        progress: &mut ProgressReporter,
    ) -> Result<(), StartError> {
        progress.reset();
        let deadline = monotonic() + timeout;
        loop {
            let silent = self.clients.iter().find(|worker| !worker.client.is_ready());
            let Some(Worker { client, .. }) = silent else {
                return Ok(());
            };
            if monotonic() > deadline || client.gave_up() {
                return Err(client.not_ready_error(self.nodes.map(), timeout));
            }
            progress.report_if_due(|| {
                vec![NotReadyInfo {
                    last_lines: client.last_lines(self.nodes.map()),
                    ..NotReadyInfo::new(
                        &client.name,
                        "its program has not reported that it is ready",
                    )
                }]
            });
            self.check_interrupt()?;
            self.wait(MAX_PROBE_INTERVAL);
        }
    }

    pub(in crate::backend::external) fn find_leader(
        &mut self,
        progress: &mut ProgressReporter,
    ) -> Result<(), StartError> {
        let Some(leader) = self.nodes.description().leader.clone() else {
            return Ok(());
        };
        self.leaders.track(&leader.run, &self.nodes)?;
        progress.reset();
        let deadline = monotonic() + LEADER_TIMEOUT;
        loop {
            self.check_interrupt()?;
            self.wait(MAX_PROBE_INTERVAL);
            let Some(Err(last)) = self.leaders.answer() else {
                return Ok(());
            };
            if is_refusal(last) {
                return Err(refused_probe("the leader query", last));
            }
            progress.report_if_due(|| vec![NotReadyInfo::new("a leader", last)]);
            if monotonic() > deadline {
                return Err(StartError::NotReady {
                    what: "no leader was found".into(),
                    why: last.to_owned(),
                    within: LEADER_TIMEOUT,
                    last_lines: Vec::new(),
                });
            }
        }
    }

    /// Waits until every group whose role has a leader probe has a leader. Returns the groups with their leaders.
    ///
    /// # Errors
    /// Some group has no leader in time.
    pub(in crate::backend::external) fn find_group_leaders(
        &mut self,
        progress: &mut ProgressReporter,
    ) -> Result<Vec<(String, String)>, StartError> {
        let mut groups = self.nodes.map().layout.groups.clone();
        let has_probe = |role: &str| self.nodes.description().role(role)?.leader;
        groups.retain(|group| has_probe(&group.role).is_some());
        let mut leaders = Vec::new();
        for group in groups {
            progress.reset();
            let deadline = monotonic() + LEADER_TIMEOUT;
            let leader = loop {
                self.check_interrupt()?;
                let why = match self.group_leader(&group) {
                    Ok(leader) => break leader,
                    Err(why) => why,
                };
                let what = format!("a leader of {}", group.name);
                progress.report_if_due(|| vec![NotReadyInfo::new(&what, &why)]);
                if monotonic() > deadline {
                    return Err(StartError::NotReady {
                        what: format!("no leader of {} was found", group.name),
                        why,
                        within: LEADER_TIMEOUT,
                        last_lines: Vec::new(),
                    });
                }
                let retry_at = monotonic() + RETRY_PAUSE;
                while monotonic() < retry_at {
                    self.wait(RETRY_PAUSE);
                }
            };
            leaders.push((group.name, leader));
        }
        Ok(leaders)
    }

    fn group_leader(&mut self, group: &Group) -> Result<String, String> {
        let probe = self.leaders.start_group_probe(group, &self.nodes);
        while !self.interrupt.is_set() {
            if let Some(found) = self
                .leaders
                .poll_probe(probe, &mut self.nodes, &mut self.journal)
            {
                return found;
            }
            self.wait(FAST_POLL_INTERVAL);
        }
        self.leaders
            .end_probe(probe, &self.nodes, &mut self.journal);
        Err("the leader query was interrupted".to_owned())
    }

    /// Learns which servers hold a replica, and the state that a server outside the cluster would keep. The command may disturb them, so it ends before the traffic begins.
    pub(super) fn read_initial_digests(&mut self, plan: &Plan) -> Result<(), StartError> {
        let probe = self.nodes.description().operator.digest.as_ref();
        if probe.is_none_or(|probe| probe.is_built_in() && plan.newcomers().is_empty())
            || plan.traffic.is_empty()
            || plan.expect.omits(CheckId::Converged)
        {
            return Ok(());
        }
        let mut servers = plan.servers();
        servers
            .retain(|it| self.nodes.map().layout.serves_clients(it) && !self.nodes.is_absent(it));
        let commands: Vec<CommandId> = servers
            .iter()
            .map(|it| self.operator.start_digest(it, &mut self.nodes))
            .collect();
        while !self.operator.is_idle() {
            self.check_interrupt()?;
            self.wait(FAST_POLL_INTERVAL);
        }
        for (server, command) in servers.into_iter().zip(commands) {
            self.operator.keep_initial_digest(server, command);
        }
        Ok(())
    }
}
