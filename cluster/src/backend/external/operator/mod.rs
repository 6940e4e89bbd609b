//! Runs a description's operator actions and its digest command, and prepares removed servers to rejoin.

mod digest_output;

use std::collections::BTreeMap;

use paxosctl_engine::system::{JOIN_PLACEHOLDER, Rejoin};
use paxosctl_engine::under_test::{ACTION_TIMEOUT, CommandId, CommandResult, NodeChange};
use paxosctl_hosts::Program;

use super::error::StartError;
use super::host::{Exec, Sandbox};
use super::node_map::OPERATOR;
use super::nodes::Nodes;
use crate::clients::caller::as_check;
use crate::private_fs;

#[derive(Debug, Default)]
pub(super) struct Operator {
    last_id: CommandId,
    running: BTreeMap<CommandId, RunningCommand>,
    results: BTreeMap<CommandId, CommandResult>,
    /// The host of the actions that are retried, once one has run.
    host: Option<Sandbox>,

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

impl Operator {
    /// Starts an action in the foreground. The error is the no-op that gives the reason.
    pub fn begin_step(
        &mut self,
        node: &str,
        action: &str,
        nodes: &mut Nodes,
    ) -> Result<CommandId, NodeChange> {
        if !nodes.description().steps.contains_key(action) {
            return Err(NodeChange::noop(
                node,
                &format!("there is no operator action `{action}`"),
            ));
        }
        if nodes.description().operator.membership(action).is_some() {
            return Err(NodeChange::noop(
                node,
                "a membership change runs only in a plan",
            ));
        }
        if nodes
            .node_mut(node)
            .is_some_and(|it| it.sandbox.is_paused())
        {
            // The command would be paused too, and hold up every injection.
            return Err(NodeChange::noop(node, "it is paused"));
        }
        Ok(self.start_action(node, action, nodes))
    }

    /// Collects the output and the results of the running commands.
    pub fn poll(&mut self, nodes: &mut Nodes) {
        for (id, mut command) in std::mem::take(&mut self.running) {
            let result = match self
                .host_of(&command, nodes)
                .map(|host| command.exec.try_wait(host))
            {
                None => Err("its host was powered off".to_owned()),
                Some(Some(done)) if command.is_digest => {
                    self.digest_outputs.insert(
                        command.node,
                        command.exec.whole_output().unwrap_or_default().to_vec(),
                    );
                    digest_output::short_form(&command.exec, &done)
                }
                Some(Some(done)) => done.outcome(),
                Some(None) => {
                    self.running.insert(id, command);
                    continue;
                }
            };
            self.results.insert(id, result);
        }
    }

    fn host_of<'a>(
        &'a mut self,
        command: &RunningCommand,
        nodes: &'a mut Nodes,
    ) -> Option<&'a mut Sandbox> {
        let sandbox = match command.node.as_str() {
            OPERATOR => self.host.as_mut()?,
            node => &mut nodes.node_mut(node)?.sandbox,
        };
        (!sandbox.host.has_ended() && sandbox.host.init_pid() == command.init_pid)
            .then_some(sandbox)
    }

    fn spawn_action(
        &mut self,
        node: &str,
        action: &str,
        nodes: &mut Nodes,
    ) -> Result<RunningCommand, StartError> {
        let (map, description) = (nodes.map(), nodes.description());
        let command = &description.steps[action];
        let retries = description
            .operator
            .actions
            .get(action)
            .is_some_and(|it| it.retry);
        if retries && command.in_image().is_none() {
            let host = match &mut self.host {
                Some(host) => host,
                none => none.insert(Sandbox::start(OPERATOR, map, nodes.network())?),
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
        let command = command.clone();
        let missing = || StartError::Description(format!("no server {node}"));
        let server = nodes.node_mut(node).ok_or_else(missing)?;
        // Damage to a disk ends the host, and a restore must be able to follow it.
        if retries || server.sandbox.host.is_lost() {
            nodes.renew_host(node)?;
        }
        let (mut servers, map) = nodes.all_with_map();
        let server = servers
            .find(|server| server.name == node)
            .ok_or_else(missing)?;
        server.mark_acted_on();
        let exec = server.exec(&command, map, ACTION_TIMEOUT)?;
        Ok(RunningCommand::new(exec, node, &server.sandbox, false))
    }

    fn register(&mut self, spawned: Result<RunningCommand, StartError>) -> CommandId {
        self.last_id += 1;
        let id = self.last_id;
        match spawned {
            Ok(command) => drop(self.running.insert(id, command)),
            Err(error) => drop(self.results.insert(id, Err(error.to_string()))),
        }
        id
    }

    pub fn start_action(&mut self, node: &str, action: &str, nodes: &mut Nodes) -> CommandId {
        let spawned = self.spawn_action(node, action, nodes);
        self.register(spawned)
    }

    pub fn start_digest(&mut self, server: &str, nodes: &mut Nodes) -> CommandId {
        let spawned = spawn_digest(server, nodes);
        self.register(spawned)
    }

    pub fn digest_difference(&self, servers: [&str; 2], nodes: &Nodes) -> Option<String> {
        let outputs = BTreeMap::from_iter(
            self.digest_outputs
                .iter()
                .map(|(server, it)| (server.as_str(), digest_output::readable(it))),
        );
        for (server, output) in &outputs {
            // No verdict depends on the file.
            let _ = private_fs::write(
                &nodes.map().dir(server).join(digest_output::FILE),
                format!("{output}\n"),
            );
        }
        digest_output::first_difference(
            servers.map(|it| (it, outputs.get(it).map_or("", String::as_str))),
        )
    }

    pub fn initial_digests(&self) -> Vec<(String, CommandResult)> {
        self.initial_digests.clone()
    }

    pub fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    /// Keeps the result of a digest command that ran before the traffic.
    pub fn keep_initial_digest(&mut self, server: String, command: CommandId) {
        let result = self.results.remove(&command);
        self.initial_digests
            .extend(result.map(|result| (server, result)));
    }

    pub fn take_result(&mut self, command: CommandId) -> Option<CommandResult> {
        self.results.remove(&command)
    }

    pub fn cancel(&mut self, command: CommandId, nodes: &mut Nodes) {
        self.results.remove(&command);
        if let Some(command) = self.running.remove(&command)
            && let Some(host) = self.host_of(&command, nodes)
        {
            command.exec.kill(host);
        }
    }

    pub fn prepare_rejoin(&mut self, name: &str, rejoin: &Rejoin, nodes: &mut Nodes) {
        self.joins += 1;
        nodes.admit(name);
        let number = self.joins.to_string();
        let args = rejoin
            .args
            .iter()
            .map(|arg| arg.replace(JOIN_PLACEHOLDER, &number));
        if let Some(server) = nodes.node_mut(name) {
            server.join_args = args.collect();
            server.is_wipe_due |= rejoin.wipe;
        }
    }
}

fn spawn_digest(name: &str, nodes: &mut Nodes) -> Result<RunningCommand, StartError> {
    let index = nodes.server_index(name)?;
    let (server, map) = nodes.with_map(index);
    let probe = map.description.operator.digest.as_ref();
    let command = &probe
        .ok_or_else(|| StartError::Description("there is no digest".into()))?
        .run;
    let program = as_check(server.program(command, command.in_image(), map)?);
    let mut exec = Exec::start_with_own_stderr(
        &mut server.sandbox,
        ACTION_TIMEOUT,
        command.in_image().is_some(),
        program,
    )?;
    exec.tail_bytes = digest_output::MAX_BYTES;
    Ok(RunningCommand::new(exec, name, &server.sandbox, true))
}
