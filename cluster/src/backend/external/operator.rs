//! Runs a description's operator actions and its digest command, and prepares removed servers to rejoin.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::{fs, io};

use paxosctl_engine::plan::Plan;
use paxosctl_engine::system::{JOIN_PLACEHOLDER, Rejoin};
use paxosctl_engine::under_test::{
    ACTION_TIMEOUT, CommandId, CommandResult, NodeChange, OperatorBackend,
};
use paxosctl_hosts::{Program, remove_all};

use super::exec::Exec;
use super::node_map::OPERATOR;
use super::sandbox::Sandbox;
use super::{ExternalBackend, StartError, digest_output};
use crate::private_fs;
use crate::process::wait::{FAST_POLL_INTERVAL, ProcessMonitor};

#[derive(Debug, Default)]
pub(super) struct Operations {
    last_id: CommandId,
    running: BTreeMap<CommandId, RunningCommand>,
    results: BTreeMap<CommandId, CommandResult>,
    /// The host of the actions that are retried, once one has run.
    host: Option<Sandbox>,
    /// The servers whose directory is emptied at their next start.
    to_wipe: BTreeSet<String>,
    joins: u64,
    /// The last output of the digest command, by server.
    digest_outputs: BTreeMap<String, Vec<u8>>,
    initial_digests: Vec<(String, CommandResult)>,
}

#[derive(Debug)]
struct RunningCommand {
    exec: Exec,
    /// The node in whose host it runs.
    node: String,
    /// Identifies that host, which a power loss replaces.
    init_pid: u32,
    is_digest: bool,
}

impl RunningCommand {
    fn new(exec: Exec, node: &str, sandbox: &Sandbox, is_digest: bool) -> RunningCommand {
        RunningCommand {
            exec,
            node: node.to_owned(),
            init_pid: sandbox.host.init_pid(),
            is_digest,
        }
    }
}

impl ExternalBackend {
    /// Starts an action in the foreground. The error is the no-op that gives the reason.
    pub(super) fn begin_step(&mut self, node: &str, action: &str) -> Result<CommandId, NodeChange> {
        if !self.map.description.steps.contains_key(action) {
            return Err(NodeChange::noop(
                node,
                &format!("there is no operator action `{action}`"),
            ));
        }
        if self.map.description.operator.membership(action).is_some() {
            return Err(NodeChange::noop(
                node,
                "a membership change runs only in a plan",
            ));
        }
        if self.server(node).is_some_and(|it| it.sandbox.is_paused()) {
            // The command would be paused too, and hold up every injection.
            return Err(NodeChange::noop(node, "it is paused"));
        }
        Ok(self.start_action(node, action))
    }

    /// If the server is to rejoin with an empty directory, ends its host and returns the work of emptying that.
    pub(super) fn take_wipe(
        &mut self,
        index: usize,
    ) -> Option<impl FnOnce() -> io::Result<()> + use<>> {
        let server = &mut self.servers[index];
        self.operations.to_wipe.take(&server.name)?;
        server.sandbox.power_off();
        server.mark_wiped();
        let (disk, data) = (server.disk.clone(), self.map.data(&server.name));
        Some(move || match disk {
            Some(disk) => disk.wipe().map(drop),
            None => clear(data),
        })
    }

    /// Learns which servers hold a replica, and the state that a server outside the cluster would keep. The command may disturb them, so it ends before the traffic begins.
    pub(super) fn read_initial_digests(&mut self, plan: &Plan) -> Result<(), StartError> {
        let probe = self.map.description.operator.digest.as_ref();
        if probe.is_none_or(|probe| probe.is_built_in() && plan.newcomers().is_empty())
            || plan.traffic.is_empty()
            || plan.expect.omits("converged")
        {
            return Ok(());
        }
        let mut servers = plan.servers();
        servers.retain(|it| self.map.layout.serves_clients(it) && !self.map.absent.contains(it));
        let commands: Vec<CommandId> = servers.iter().map(|it| self.start_digest(it)).collect();
        while !self.operations.running.is_empty() {
            self.check_interrupt()?;
            self.wait(FAST_POLL_INTERVAL);
        }
        self.operations.initial_digests = servers
            .into_iter()
            .zip(commands)
            .filter_map(|(server, it)| Some((server, self.take_result(it)?)))
            .collect();
        Ok(())
    }

    /// Collects the output and the results of the running commands.
    pub(super) fn poll_commands(&mut self) {
        for (id, mut command) in std::mem::take(&mut self.operations.running) {
            let result = match self
                .host_of(&command)
                .map(|host| command.exec.try_wait(host))
            {
                None => Err("its host was powered off".to_owned()),
                Some(Some(done)) if command.is_digest => {
                    self.operations.digest_outputs.insert(
                        command.node,
                        command.exec.whole_output().unwrap_or_default().to_vec(),
                    );
                    digest_output::short_form(&command.exec, &done)
                }
                Some(Some(done)) => done.outcome(),
                Some(None) => {
                    self.operations.running.insert(id, command);
                    continue;
                }
            };
            self.operations.results.insert(id, result);
        }
    }

    fn host_of(&mut self, command: &RunningCommand) -> Option<&mut Sandbox> {
        let sandbox = match command.node.as_str() {
            OPERATOR => self.operations.host.as_mut()?,
            node => &mut self.server(node)?.sandbox,
        };
        (!sandbox.host.has_ended() && sandbox.host.init_pid() == command.init_pid)
            .then_some(sandbox)
    }

    fn spawn_action(&mut self, node: &str, action: &str) -> Result<RunningCommand, StartError> {
        let (map, description) = (&self.map, &self.map.description);
        let command = &description.steps[action];
        let retries = description
            .operator
            .actions
            .get(action)
            .is_some_and(|it| it.retry);
        if retries && command.in_image().is_none() {
            let host = match &mut self.operations.host {
                Some(host) => host,
                none => none.insert(Sandbox::start(OPERATOR, map, &self.network)?),
            };
            let program = map
                .program(command, node)
                .map_err(StartError::Description)?;
            let program = |stdout, stderr| Program {
                dir: map.data(OPERATOR),
                ..program(stdout, stderr)
            };
            let exec = Exec::start(host, ACTION_TIMEOUT, false, program)?;
            return Ok(RunningCommand::new(exec, OPERATOR, host, false));
        }
        let sidecars = self.sidecars.iter_mut().map(|it| &mut it.server);
        let server = self
            .servers
            .iter_mut()
            .chain(sidecars)
            .find(|it| it.name == node);
        let server = server.ok_or_else(|| StartError::Description(format!("no server {node}")))?;
        // Damage to a disk ends the host, and a restore must be able to follow it.
        if retries || server.sandbox.host.is_lost() {
            server.renew_host(map, &self.network)?;
        }
        server.mark_acted_on();
        let exec = server.exec(command, map, ACTION_TIMEOUT)?;
        Ok(RunningCommand::new(exec, node, &server.sandbox, false))
    }

    fn spawn_digest(&mut self, name: &str) -> Result<RunningCommand, StartError> {
        let index = self.server_index(name)?;
        let probe = self.map.description.operator.digest.as_ref();
        let command = &probe
            .ok_or_else(|| StartError::Description("there is no digest".into()))?
            .run;
        let server = &mut self.servers[index];
        let program = server.program(command, command.in_image(), &self.map)?;
        let mut exec = Exec::start_with_own_stderr(
            &mut server.sandbox,
            ACTION_TIMEOUT,
            command.in_image().is_some(),
            program,
        )?;
        exec.tail_bytes = digest_output::MAX_BYTES;
        Ok(RunningCommand::new(exec, name, &server.sandbox, true))
    }

    fn register(&mut self, spawned: Result<RunningCommand, StartError>) -> CommandId {
        self.operations.last_id += 1;
        let id = self.operations.last_id;
        match spawned {
            Ok(command) => drop(self.operations.running.insert(id, command)),
            Err(error) => drop(self.operations.results.insert(id, Err(error.to_string()))),
        }
        id
    }
}

impl OperatorBackend for ExternalBackend {
    fn start_action(&mut self, node: &str, action: &str) -> CommandId {
        self.note_fault();
        let spawned = self.spawn_action(node, action);
        self.register(spawned)
    }

    fn start_digest(&mut self, server: &str) -> CommandId {
        let spawned = self.spawn_digest(server);
        self.register(spawned)
    }

    fn digest_difference(&self, servers: [&str; 2]) -> Option<String> {
        let outputs = BTreeMap::from_iter(
            self.operations
                .digest_outputs
                .iter()
                .map(|(server, it)| (server.as_str(), digest_output::readable(it))),
        );
        for (server, output) in &outputs {
            // No verdict depends on the file.
            let _ = private_fs::write(
                &self.map.dir(server).join(digest_output::FILE),
                format!("{output}\n"),
            );
        }
        digest_output::first_difference(
            servers.map(|it| (it, outputs.get(it).map_or("", String::as_str))),
        )
    }

    fn initial_digests(&self) -> Vec<(String, CommandResult)> {
        self.operations.initial_digests.clone()
    }

    fn take_result(&mut self, command: CommandId) -> Option<CommandResult> {
        self.operations.results.remove(&command)
    }

    fn cancel(&mut self, command: CommandId) {
        self.operations.results.remove(&command);
        if let Some(command) = self.operations.running.remove(&command)
            && let Some(host) = self.host_of(&command)
        {
            command.exec.kill(host);
        }
    }

    fn set_member(&mut self, server: &str, is_member: bool) {
        self.map.absent.retain(|it| it != server);
        self.map
            .absent
            .extend((!is_member).then(|| server.to_owned()));
    }

    fn prepare_rejoin(&mut self, name: &str, rejoin: &Rejoin) {
        self.operations.joins += 1;
        self.map.newcomers.retain(|it| it != name);
        let number = self.operations.joins.to_string();
        let args = rejoin
            .args
            .iter()
            .map(|arg| arg.replace(JOIN_PLACEHOLDER, &number));
        if let Some(server) = self.server(name) {
            server.join_args = args.collect();
        }
        self.operations
            .to_wipe
            .extend(rejoin.wipe.then(|| name.to_owned()));
    }
}

/// Empties a directory, which other hosts have mounted.
fn clear(dir: PathBuf) -> io::Result<()> {
    fs::read_dir(dir)?.try_for_each(|entry| {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => remove_all(&entry.path()),
            false => fs::remove_file(entry.path()),
        }
    })
}
