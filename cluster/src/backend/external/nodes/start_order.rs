//! Starts the servers and sidecars in dependency order.

use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::system::{Dependency, EarlySetup, StartCondition};

use super::Nodes;
use super::group_setup::GroupSetup;
use crate::backend::common::output_capture::last_lines;
use crate::backend::external::error::{LAST_LINES, StartError};
use crate::backend::external::node_map::{NodeMap, refused_probe};
use crate::backend::external::server::{
    ListenAddrs, Prober, Restarts, Server, UnexpectedExit, container, diagnose,
};
use crate::backend::external::startup_progress::NotReadyInfo;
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
    /// Start of the readiness timeout. It is reset while `prepare` or a setup command runs: a node may need its
    /// result to become ready.
    begun: Duration,
    /// The time by which the timeout may still be extended.
    spare: Duration,
    /// Each server's readiness probe, once its programs were started.
    probes: Vec<Option<Prober>>,
    ready: Vec<bool>,
    restarts: Vec<Restarts>,
    /// For each server that exited, the time at which its restart policy starts it again.
    restart_at: Vec<Option<Duration>>,
    /// The groups whose `once_ready` has not succeeded yet.
    setups: Vec<GroupSetup>,
    /// The setup commands between roles that have not succeeded yet, and the name of the one that is running.
    setup_commands: Vec<EarlySetup>,
    running_command: Option<String>,
}

/// Whether a server that exits during startup is started again by its restart policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Policies {
    Apply,
    /// For crash recovery, where a restart would hide the failure that is being looked for.
    Ignore,
}

impl Startup {
    pub fn new(policies: Policies, setup_commands: Vec<EarlySetup>, nodes: &Nodes) -> Startup {
        let policy = |server: &Server| {
            let policy = server.spec.options.restart_policy;
            Restarts::new(policy.filter(|_| policies == Policies::Apply))
        };
        let longest = nodes.all().map(|node| node.spec.ready_within).max();
        Startup {
            begun: monotonic(),
            spare: longest.unwrap_or_default().saturating_mul(MAX_EXTENSIONS),
            probes: nodes.servers.iter().map(|_| None).collect(),
            ready: Vec::from_iter(
                nodes
                    .servers
                    .iter()
                    .map(|it| nodes.map.newcomers.contains(&it.name)),
            ),
            restarts: nodes.servers.iter().map(policy).collect(),
            restart_at: vec![None; nodes.servers.len()],
            setups: GroupSetup::all(&nodes.map),
            setup_commands,
            running_command: None,
        }
    }

    /// Extends the readiness timeout by time that was lost to other work on the machine.
    pub fn extend_timeout(&mut self, lost: Duration) {
        let extension = lost.min(self.spare);
        self.spare -= extension;
        self.begun += extension;
    }

    /// Starts the nodes that are due, and returns whether all are ready.
    ///
    /// # Errors
    /// A node does not come up.
    pub fn advance(&mut self, nodes: &mut Nodes) -> Result<bool, StartError> {
        self.schedule_restarts(nodes)?;
        if self.is_preparing(nodes) {
            self.begun = monotonic();
        }
        self.advance_servers(nodes)?;
        let are_sidecars_ready = self.advance_sidecars(nodes)?;
        nodes.all().try_for_each(check_hooks)?;
        self.advance_setups(nodes)?;
        let is_set_up = self.setups.is_empty() && self.setup_commands.is_empty();
        Ok(are_sidecars_ready && !self.ready.contains(&false) && is_set_up)
    }

    pub fn take_notes(&self, nodes: &mut Nodes) -> Vec<String> {
        let all = nodes.servers.iter().zip(&self.restarts);
        let restarted = all.filter(|(_, restarts)| restarts.count > 0);
        let note = |(server, restarts): (&Server, &Restarts)| {
            format!(
                "{} exited during startup ({}) and was restarted by its restart policy (restarts: {})",
                server.name, restarts.last_status, restarts.count
            )
        };
        let mut notes: Vec<String> = restarted.map(note).collect();
        for node in nodes.all_with_map().0 {
            notes.append(&mut node.notes);
        }
        notes
    }

    /// Whether all of a node's dependencies are met, and the setup commands before it have succeeded.
    fn may_start(&self, node: &str, nodes: &Nodes) -> bool {
        let mut commands = self.setup_commands.iter();
        self.are_met(nodes.order.dependencies(node), nodes)
            && commands.all(|setup| !setup.before.contains(node))
    }

    /// A dependency that is not in the plan is ignored.
    fn are_met(&self, dependencies: &[Dependency], nodes: &Nodes) -> bool {
        dependencies.iter().all(|dependency| {
            let is_set_up = dependency.until == StartCondition::Started
                || (self.setups.iter()).all(|setup| setup.role() != dependency.name);
            let mut awaited = dependency.nodes.iter();
            is_set_up && awaited.all(|node| self.has_reached(node, dependency.until, nodes))
        })
    }

    /// The setup command that the caller must run now, if there is one. It then calls [`Startup::end_setup_command`].
    pub fn begin_setup_command(&mut self, nodes: &Nodes) -> Option<&str> {
        if self.running_command.is_some() {
            return None;
        }
        let mut commands = self.setup_commands.iter();
        let due = commands.find(|setup| self.are_met(&setup.after, nodes))?;
        self.running_command = Some(due.command.clone());
        self.running_setup_command()
    }

    pub fn running_setup_command(&self) -> Option<&str> {
        self.running_command.as_deref()
    }

    /// Records that the running setup command has succeeded.
    pub fn end_setup_command(&mut self) {
        let ended = self.running_command.take();
        (self.setup_commands).retain(|setup| Some(&setup.command) != ended.as_ref());
    }

    /// Runs the `once_ready` commands of the roles whose servers are all ready.
    fn advance_setups(&mut self, nodes: &mut Nodes) -> Result<(), StartError> {
        for mut setup in std::mem::take(&mut self.setups) {
            let servers = nodes
                .map
                .layout
                .find(setup.role())
                .into_iter()
                .flat_map(|role| &role.servers);
            let is_due = servers
                .into_iter()
                .all(|server| self.has_reached(server, StartCondition::Ready, nodes));
            if is_due {
                // The command has its own time limit, and the roles that wait for it have not begun.
                self.begun = monotonic();
            }
            if !is_due || !setup.advance(&mut nodes.servers, &nodes.map)? {
                self.setups.push(setup);
            }
        }
        Ok(())
    }

    fn has_reached(&self, node: &str, until: StartCondition, nodes: &Nodes) -> bool {
        let service = nodes
            .sidecars
            .iter()
            .find(|service| service.server.name == node);
        match (nodes.server_index(node).ok(), service, until) {
            (Some(index), _, StartCondition::Started) => {
                self.probes[index].is_some()
                    && has_head_start(&nodes.servers[index], self.ready[index])
            }
            (Some(index), _, StartCondition::Ready) => self.ready[index],
            (None, Some(service), StartCondition::Started) => {
                service.is_started() && has_head_start(&service.server, service.is_ready())
            }
            (None, Some(service), StartCondition::Ready) => service.is_ready(),
            (None, None, _) => true,
        }
    }

    /// Whether some node is starting and has never exited. A node in a crash loop may be waiting for it.
    fn has_progress(&self, nodes: &Nodes) -> bool {
        let is_starting = |index: usize| {
            self.probes[index].is_some() && !self.ready[index] && self.restarts[index].count == 0
        };
        (0..nodes.servers.len()).any(is_starting)
            || nodes
                .sidecars
                .iter()
                .any(|sidecar| sidecar.is_on_first_start())
            || self.is_preparing(nodes)
    }

    /// Whether a `prepare` or setup command is running. Each has its own time limit.
    fn is_preparing(&self, nodes: &Nodes) -> bool {
        self.running_command.is_some() || nodes.all().any(|node| node.preparing().is_some())
    }

    /// Collects the servers' exits, and schedules the restarts that their policies allow.
    ///
    /// # Errors
    /// A server exited and is not restarted.
    fn schedule_restarts(&mut self, nodes: &mut Nodes) -> Result<(), StartError> {
        for index in 0..nodes.servers.len() {
            let Some(ended) = nodes.servers[index].pump(&nodes.map).into_iter().next() else {
                continue;
            };
            let (now, has_progress) = (monotonic(), self.has_progress(nodes));
            let server = &mut nodes.servers[index];
            let at = self.restarts[index].after_exit(&ended.status, now, has_progress);
            let Some(at) = at.filter(|at| *at < self.begun + server.spec.ready_within) else {
                return Err(early_exit_error(ended, server));
            };
            // A container's other processes end with its main process.
            server.signal(None, Signal::SIGKILL);
            self.restart_at[index] = Some(at);
            self.ready[index] = false;
        }
        Ok(())
    }

    /// Advances the startup of all servers concurrently. Each is prepared and started as soon as its dependencies
    /// allow.
    ///
    /// # Errors
    /// A server does not come up.
    fn advance_servers(&mut self, nodes: &mut Nodes) -> Result<(), StartError> {
        for index in 0..nodes.servers.len() {
            let is_held =
                self.probes[index].is_none() && !self.may_start(&nodes.servers[index].name, nodes);
            if self.ready[index] || is_held {
                continue;
            }
            let server = &mut nodes.servers[index];
            let is_due = match (&mut self.probes[index], self.restart_at[index]) {
                (None, _) => server.prepare(&nodes.map)?,
                (Some(_), Some(at)) => {
                    check_deadline(server, "it is being restarted", self.begun, &nodes.map)?;
                    monotonic() >= at && server.exit_status(None).is_some()
                }
                (Some(probe), None) => {
                    self.ready[index] = probe.poll(server, &nodes.map);
                    if !self.ready[index] {
                        // A sidecar that is still running may be creating the account.
                        let mut sidecars = nodes.sidecars.iter();
                        if probe.is_refused()
                            && sidecars.all(|it| it.is_ready() || !it.is_started())
                        {
                            let what = format!("the readiness request of {}", server.name);
                            return Err(refused_probe(&what, &probe.last));
                        }
                        check_deadline(server, &probe.last, self.begun, &nodes.map)?;
                    }
                    false
                }
            };
            if is_due {
                if self.restart_at[index].take().is_some() {
                    server.clear_image_tmpfs();
                } else if server
                    .spec
                    .dependencies()
                    .any(|(node, _)| nodes.map.layout.find(node).is_some())
                {
                    // A role's time limit does not include the start of the roles before it.
                    self.begun = monotonic();
                }
                self.probes[index] = Some(Prober::at_startup(server, &nodes.map));
                server.launch(&nodes.map, None)?;
            }
        }
        Ok(())
    }

    /// Advances the startup of the sidecars. Returns whether all are ready.
    fn advance_sidecars(&self, nodes: &mut Nodes) -> Result<bool, StartError> {
        // A sidecar that bootstraps the cluster may fail while other nodes are still starting.
        let mut servers = self.probes.iter().zip(&self.ready);
        let are_servers_up = servers.all(|(probe, is_ready)| probe.is_none() || *is_ready);
        for index in 0..nodes.sidecars.len() {
            let service = &nodes.sidecars[index];
            if !service.is_started() && !self.may_start(&service.server.name, nodes) {
                continue;
            }
            let others_progress = !are_servers_up || self.has_progress(nodes);
            let service = &mut nodes.sidecars[index];
            if let Some(ended) = service.advance_startup(&nodes.map, others_progress)? {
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
                check_deadline(&service.server, reason, self.begun, &nodes.map)?;
            }
        }
        Ok(nodes.sidecars.iter().all(|service| service.is_ready()))
    }

    /// The nodes that the startup is still waiting for.
    pub fn not_ready(&self, nodes: &Nodes) -> Vec<NotReadyInfo> {
        let probes = self.probes.iter().zip(&self.ready).enumerate();
        let open = probes.filter(|(_, (_, is_ready))| !**is_ready);
        let servers = open.filter_map(|(index, (probes, _))| {
            Some(describe_not_ready(index, &probes.as_ref()?.last, nodes))
        });
        let services = nodes.sidecars.iter().filter_map(|service| {
            Some(NotReadyInfo {
                last_lines: service.server.last_output(&nodes.map),
                ..NotReadyInfo::new(&service.server.name, service.not_ready_reason()?)
            })
        });
        let preparing = nodes.all().filter_map(|node| {
            let output = node.preparing()?.output();
            Some(NotReadyInfo {
                last_lines: output[output.len().saturating_sub(LAST_LINES)..].to_vec(),
                ..NotReadyInfo::new(&node.name, "`prepare` is running")
            })
        });
        let setups = self.setups.iter().filter_map(|setup| setup.waiting());
        let command = self
            .running_command
            .iter()
            .map(|name| NotReadyInfo::new(&format!("the setup command {name}"), "it is running"));
        preparing
            .chain(servers)
            .chain(services)
            .chain(setups)
            .chain(command)
            .collect()
    }
}

/// Whether the nodes that wait only for this node's start may follow it.
pub(super) fn has_head_start(node: &Server, is_ready: bool) -> bool {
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
        Some(result) if node.starts == 1 => Err(result.step_error(&node.name, "post_start")),
        _ => Ok(()),
    }
}

/// # Errors
/// The node's readiness timeout has expired.
fn check_deadline(
    server: &Server,
    reason: &str,
    begun: Duration,
    map: &NodeMap,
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

pub(super) fn early_exit_error(ended: UnexpectedExit, server: &Server) -> StartError {
    let last_lines = last_lines(&ended.log, LAST_LINES);
    StartError::Ended {
        node: ended.node,
        status: ended.status.to_string(),
        help: container::help(server.rootfs.as_ref(), &last_lines),
        last_lines,
    }
}

fn describe_not_ready(index: usize, reason: &str, nodes: &Nodes) -> NotReadyInfo {
    let server = nodes.server(index);
    let logs = server.log_paths(nodes.map());
    let is_silent = (logs.iter()).all(|path| path.metadata().is_ok_and(|file| file.len() == 0));
    let ip = nodes.map().node(&server.name);
    let ip = ip.and_then(|node| node.ip.parse().ok());
    let listens = ListenAddrs::from_pid(server.sandbox.host.init_pid());
    NotReadyInfo {
        last_lines: server.last_output(nodes.map()),
        help: ip.and_then(|ip| diagnose::help(&server.spec.ready, &listens, ip, is_silent)),
        ..NotReadyInfo::new(&server.name, reason)
    }
}
