//! Starts the servers and sidecars in dependency order.

use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::system::{ServerSpec, StartCondition};

use super::client_access::refused_probe;
use super::readiness::Prober;
use super::restart_policy::Restarts;
use super::role_startup::GroupSetup;
use super::server::{Server, UnexpectedExit};
use super::start::{LAST_LINES, StartError, probe_interval};
use super::startup_progress::ProgressReporter;
use super::{ExternalBackend, container};
use crate::backend::common::output_capture::last_lines;
use crate::clock::monotonic;

/// Docker takes a moment to start each container, and Compose files with a plain `depends_on` rely on that.
const HEAD_START: Duration = Duration::from_secs(1);

/// Time lost to other work on the machine extends the readiness timeout, by at most this many times its length.
const MAX_EXTENSIONS: u32 = 2;

const SIDECAR_HELP: &str =
    "if the cluster does not need this service, skip it with `--without SERVICE`";

/// State of the servers during startup.
#[derive(Debug)]
pub struct Startup {
    /// Start of the readiness timeout. It is reset while any node runs `prepare`: others may need that node to be
    /// ready.
    begun: Duration,
    /// Each server's readiness probe, once its programs were started.
    pub probes: Vec<Option<Prober>>,
    pub ready: Vec<bool>,
    restarts: Vec<Restarts>,
    /// For each server that exited, the time at which its restart policy starts it again.
    restart_at: Vec<Option<Duration>>,
    /// The groups whose `once_ready` has not succeeded yet.
    pub setups: Vec<GroupSetup>,
}

/// Whether a server that exits during startup is started again by its restart policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Policies {
    Apply,
    /// For crash recovery, where a restart would hide the failure that is being looked for.
    Ignore,
}

impl ExternalBackend {
    /// Makes all nodes start as after a restart, from their stored data.
    pub(super) fn mark_recovering(&mut self) {
        self.servers.iter_mut().for_each(Server::mark_recovering);
        for service in &mut self.sidecars {
            service.mark_recovering(&self.map);
        }
    }

    /// Starts all nodes and waits until they are ready. Returns notes for the user, such as on restarts.
    pub(super) fn start_servers(
        &mut self,
        policies: Policies,
        progress: &mut ProgressReporter,
    ) -> Result<Vec<String>, StartError> {
        let begun = monotonic();
        let policy = |server: &Server| {
            let policy = server.spec.options.restart_policy;
            Restarts::new(policy.filter(|_| policies == Policies::Apply))
        };
        let mut startup = Startup {
            begun,
            probes: self.servers.iter().map(|_| None).collect(),
            ready: Vec::from_iter(
                self.servers
                    .iter()
                    .map(|it| self.map.newcomers.contains(&it.name)),
            ),
            restarts: self.servers.iter().map(policy).collect(),
            restart_at: vec![None; self.servers.len()],
            setups: GroupSetup::all(&self.map),
        };
        let longest = self.nodes().map(|node| node.spec.ready_within).max();
        let mut spare = longest.unwrap_or_default().saturating_mul(MAX_EXTENSIONS);
        let mut lost = self.cpu_loss().lost;
        loop {
            self.check_interrupt()?;
            let before = std::mem::replace(&mut lost, self.cpu_loss().lost);
            let extension = (lost - before).min(spare);
            spare -= extension;
            startup.begun += extension;
            self.schedule_restarts(&mut startup)?;
            if self.nodes().any(|node| node.preparing().is_some()) {
                startup.begun = monotonic();
            }
            self.advance_servers(&mut startup)?;
            let are_sidecars_ready = self.advance_sidecars(&startup)?;
            self.nodes().try_for_each(check_hooks)?;
            self.advance_setups(&mut startup)?;
            if are_sidecars_ready && !startup.ready.contains(&false) && startup.setups.is_empty() {
                return Ok(self.take_notes(&startup));
            }
            progress.report_if_due(|| self.not_ready(&startup));
            std::thread::sleep(probe_interval(monotonic() - begun));
        }
    }

    fn take_notes(&mut self, startup: &Startup) -> Vec<String> {
        let all = self.servers.iter().zip(&startup.restarts);
        let restarted = all.filter(|(_, restarts)| restarts.count > 0);
        let note = |(server, restarts): (&Server, &Restarts)| {
            format!(
                "{} exited during startup ({}) and was restarted by its restart policy (restarts: {})",
                server.name, restarts.last_status, restarts.count
            )
        };
        let mut notes: Vec<String> = restarted.map(note).collect();
        let sidecars = self.sidecars.iter_mut().map(|sidecar| &mut sidecar.server);
        for node in self.servers.iter_mut().chain(sidecars) {
            notes.append(&mut node.notes);
        }
        notes
    }

    /// The servers and the sidecars.
    pub(super) fn nodes(&self) -> impl Iterator<Item = &Server> {
        let services = self.sidecars.iter().map(|service| &service.server);
        self.servers.iter().chain(services)
    }

    /// Whether all of a node's dependencies are met. A dependency that is not in the plan is ignored.
    fn may_start(&self, spec: &ServerSpec, startup: &Startup) -> bool {
        spec.dependencies()
            .all(|(node, until)| match self.map.layout.find(node) {
                Some(role) => {
                    let is_set_up = until == StartCondition::Started
                        || startup.setups.iter().all(|setup| setup.role() != node);
                    is_set_up
                        && role
                            .servers
                            .iter()
                            .all(|server| self.has_reached(server, until, startup))
                }
                None => self.has_reached(node, until, startup),
            })
    }

    /// Runs the `once_ready` commands of the roles whose servers are all ready.
    fn advance_setups(&mut self, startup: &mut Startup) -> Result<(), StartError> {
        for mut setup in std::mem::take(&mut startup.setups) {
            let servers = self
                .map
                .layout
                .find(setup.role())
                .into_iter()
                .flat_map(|role| &role.servers);
            let is_due = servers
                .into_iter()
                .all(|server| self.has_reached(server, StartCondition::Ready, startup));
            if is_due {
                // The command has its own time limit, and the roles that wait for it have not begun.
                startup.begun = monotonic();
            }
            if !is_due || !setup.advance(&mut self.servers, &self.map)? {
                startup.setups.push(setup);
            }
        }
        Ok(())
    }

    fn has_reached(&self, node: &str, until: StartCondition, startup: &Startup) -> bool {
        let service = self
            .sidecars
            .iter()
            .find(|service| service.server.name == node);
        match (self.server_index(node).ok(), service, until) {
            (Some(index), _, StartCondition::Started) => {
                startup.probes[index].is_some()
                    && has_head_start(&self.servers[index], startup.ready[index])
            }
            (Some(index), _, StartCondition::Ready) => startup.ready[index],
            (None, Some(service), StartCondition::Started) => {
                service.is_started() && has_head_start(&service.server, service.is_ready())
            }
            (None, Some(service), StartCondition::Ready) => service.is_ready(),
            (None, None, _) => true,
        }
    }

    /// Whether some node is starting and has never exited. A node in a crash loop may be waiting for it.
    fn has_progress(&self, startup: &Startup) -> bool {
        let is_starting = |index: usize| {
            startup.probes[index].is_some()
                && !startup.ready[index]
                && startup.restarts[index].count == 0
        };
        (0..self.servers.len()).any(is_starting)
            || self
                .sidecars
                .iter()
                .any(|sidecar| sidecar.is_on_first_start())
            || self.nodes().any(|node| node.preparing().is_some())
    }

    /// Collects the servers' exits, and schedules the restarts that their policies allow.
    ///
    /// # Errors
    /// A server exited and is not restarted.
    fn schedule_restarts(&mut self, startup: &mut Startup) -> Result<(), StartError> {
        for index in 0..self.servers.len() {
            let Some(ended) = self.servers[index].pump(&self.map).into_iter().next() else {
                continue;
            };
            let (now, has_progress) = (monotonic(), self.has_progress(startup));
            let server = &mut self.servers[index];
            let at = startup.restarts[index].after_exit(&ended.status, now, has_progress);
            let Some(at) = at.filter(|at| *at < startup.begun + server.spec.ready_within) else {
                return Err(early_exit_error(ended, server));
            };
            // A container's other processes end with its main process.
            server.signal(None, Signal::SIGKILL);
            startup.restart_at[index] = Some(at);
            startup.ready[index] = false;
        }
        Ok(())
    }

    /// Advances the startup of all servers concurrently. Each is prepared and started as soon as its dependencies
    /// allow.
    ///
    /// # Errors
    /// A server does not come up.
    fn advance_servers(&mut self, startup: &mut Startup) -> Result<(), StartError> {
        for index in 0..self.servers.len() {
            let is_held = startup.probes[index].is_none()
                && !self.may_start(&self.servers[index].spec, startup);
            if startup.ready[index] || is_held {
                continue;
            }
            let server = &mut self.servers[index];
            let is_due = match (&mut startup.probes[index], startup.restart_at[index]) {
                (None, _) => server.prepare(&self.map)?,
                (Some(_), Some(at)) => {
                    check_deadline(server, "it is being restarted", startup.begun, &self.map)?;
                    monotonic() >= at && server.exit_status(None).is_some()
                }
                (Some(probe), None) => {
                    startup.ready[index] = probe.poll(server, &self.map);
                    if !startup.ready[index] {
                        // A sidecar that is still running may be creating the account.
                        let mut sidecars = self.sidecars.iter();
                        if probe.is_refused()
                            && sidecars.all(|it| it.is_ready() || !it.is_started())
                        {
                            let what = format!("the readiness probe of {}", server.name);
                            return Err(refused_probe(&what, &probe.last));
                        }
                        check_deadline(server, &probe.last, startup.begun, &self.map)?;
                    }
                    false
                }
            };
            if is_due {
                if startup.restart_at[index].take().is_some() {
                    server.clear_image_tmpfs();
                } else if server
                    .spec
                    .dependencies()
                    .any(|(node, _)| self.map.layout.find(node).is_some())
                {
                    // A role's time limit does not include the start of the roles before it.
                    startup.begun = monotonic();
                }
                startup.probes[index] = Some(Prober::at_startup(server, &self.map));
                server.launch(&self.map, None)?;
            }
        }
        Ok(())
    }

    /// Advances the startup of the sidecars. Returns whether all are ready.
    fn advance_sidecars(&mut self, startup: &Startup) -> Result<bool, StartError> {
        // A sidecar that bootstraps the cluster may fail while other nodes are still starting.
        let mut servers = startup.probes.iter().zip(&startup.ready);
        let are_servers_up = servers.all(|(probe, is_ready)| probe.is_none() || *is_ready);
        for index in 0..self.sidecars.len() {
            let service = &self.sidecars[index];
            if !service.is_started() && !self.may_start(&service.server.spec, startup) {
                continue;
            }
            let others_progress = !are_servers_up || self.has_progress(startup);
            let service = &mut self.sidecars[index];
            if let Some(ended) = service.advance_startup(&self.map, others_progress)? {
                let mut error = early_exit_error(ended, &service.server);
                if let StartError::Ended {
                    help: help @ None, ..
                } = &mut error
                {
                    *help = service
                        .server
                        .spec
                        .options
                        .service
                        .as_ref()
                        .and(Some(SIDECAR_HELP));
                }
                return Err(error);
            }
            if let Some(reason) = service.not_ready_reason() {
                check_deadline(&service.server, reason, startup.begun, &self.map)?;
            }
        }
        Ok(self.sidecars.iter().all(|service| service.is_ready()))
    }

    /// # Errors
    /// A server exited.
    pub(super) fn check_alive(&mut self) -> Result<(), StartError> {
        for server in &mut self.servers {
            if let Some(ended) = server.pump(&self.map).into_iter().next() {
                return Err(early_exit_error(ended, server));
            }
        }
        Ok(())
    }
}

/// Whether the nodes that wait only for this node's start may follow it.
fn has_head_start(node: &Server, is_ready: bool) -> bool {
    let is_far_enough = is_ready
        || monotonic() >= node.started_at + HEAD_START
        || node.spec.options.service.is_none();
    is_far_enough && node.hooks.are_done()
}

/// A hook need not be idempotent, so it may fail on data that it has already seen.
///
/// # Errors
/// A `post_start` hook failed at the first start on the node's data.
fn check_hooks(node: &Server) -> Result<(), StartError> {
    match &node.hooks.failure {
        Some(result) if node.starts == 1 => Err(StartError::Step {
            node: node.name.clone(),
            step: "post_start",
            done: result.clone(),
        }),
        _ => Ok(()),
    }
}

/// # Errors
/// The node's readiness timeout has expired.
fn check_deadline(
    server: &Server,
    reason: &str,
    begun: Duration,
    map: &super::NodeMap,
) -> Result<(), StartError> {
    let timeout = server.spec.ready_within;
    if monotonic() <= begun + timeout {
        return Ok(());
    }
    Err(StartError::NotReady {
        what: format!("{} is not ready", server.name),
        why: reason.to_owned(),
        within: timeout,
        last_lines: server.last_output(map),
    })
}

fn early_exit_error(ended: UnexpectedExit, server: &Server) -> StartError {
    let last_lines = last_lines(&ended.log, LAST_LINES);
    StartError::Ended {
        node: ended.node,
        status: ended.status.to_string(),
        help: container::help(server.rootfs.as_ref(), &last_lines),
        last_lines,
    }
}
