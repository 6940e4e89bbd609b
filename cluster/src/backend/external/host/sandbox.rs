//! A node's host, with its fault state and the exit statuses of its programs.
//!
//! The fault state is kept here and nowhere else. Only this type pauses and resumes the host, so the two cannot
//! disagree, and a new host starts with a new state.
//!
//! A command that times out or is abandoned ends with all its processes.

use std::collections::BTreeMap;
use std::os::fd::BorrowedFd;
use std::sync::{Arc, Weak};
use std::time::Duration;

use nix::sys::signal::Signal;
use nix::unistd::Pid;
use paxosctl_engine::under_test::ExitStatus;
use paxosctl_hosts::{Disk, Host, HostError, Network, Program, RootFs};

use crate::backend::external::calls::MarkedCommands;
use crate::backend::external::error::StartError;
use crate::backend::external::node_map::{CreationLog, NodeMap, assertion_files};
use crate::clients::caller::CALLER_ENV;
use crate::private_fs;
use crate::process::file_limit;

/// The largest cluster that the usual limit of 1024 open files is enough for. Servers inherit a raised limit.
pub const SMALL_CLUSTER: u16 = 9;

/// A node's host, initially without programs.
#[derive(Debug)]
pub struct Sandbox {
    name: String,
    pub host: Host,
    pub address: std::net::Ipv4Addr,
    pub creations: CreationLog,
    exits: BTreeMap<Pid, String>,
    state: FaultState,
    /// The running commands, each with its handle.
    commands: BTreeMap<Pid, Weak<()>>,
    marked_commands: MarkedCommands,
}

/// A program other than a server. Dropping the handle before its exit kills it, with all its processes.
#[derive(Debug)]
pub struct CommandHandle {
    pub pid: Pid,
    _owner: Arc<()>,
}

/// Current effect of a fault on a node's processes. Whether they are alive is observed, not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FaultState {
    Unaffected,
    /// Stopped by SIGSTOP, as is every program that is started meanwhile.
    Paused,
    /// In a graceful shutdown that ends with SIGKILL at this time, on the monotonic clock.
    Stopping {
        kill_at: Duration,
    },
}

impl Sandbox {
    /// Creates the node's directory and its host.
    ///
    /// # Errors
    /// The host cannot be created.
    pub fn start(node: &str, map: &NodeMap, network: &Network) -> Result<Sandbox, StartError> {
        let data = map.data(node);
        private_fs::make_dir(&data).map_err(|error| StartError::File(data, error))?;
        Sandbox::start_on(None, None, node, map, network)
    }

    /// Creates the host for an existing directory, optionally with a simulated disk and an image.
    ///
    /// # Errors
    /// The host cannot be created.
    pub fn start_on(
        disk: Option<&Disk>,
        image: Option<&RootFs>,
        node: &str,
        map: &NodeMap,
        network: &Network,
    ) -> Result<Sandbox, StartError> {
        let spec = map.host_spec(node);
        let mut spec =
            spec.ok_or_else(|| StartError::Description(format!("there is no node {node}")))?;
        spec.disk = disk.cloned();
        let image = assertion_files::mount(map, &mut spec, image)?;
        let image = map.mount_shared_dir(&mut spec, image)?;
        let mut host = Host::start_with(network, &spec, image.as_ref())?;
        assertion_files::protect(&mut host, node, image.is_some(), map);
        if map.servers.len() <= SMALL_CLUSTER.into() {
            file_limit::restore_in(host.init_pid());
        }
        for address in map.description.server_spec(node).options.extra_addresses {
            host.add_address(address)?;
        }
        Ok(Sandbox {
            name: node.to_owned(),
            host,
            address: spec.address,
            creations: map.creations.clone(),
            exits: BTreeMap::new(),
            commands: BTreeMap::new(),
            marked_commands: map.marked_commands.clone(),
            state: FaultState::Unaffected,
        })
    }

    /// Starts a command with one of the host's `run` methods.
    pub fn run(
        &mut self,
        program: Program,
        run: impl FnOnce(&mut Host, Program) -> Result<Pid, HostError>,
    ) -> Result<CommandHandle, HostError> {
        let owner = Arc::new(());
        if program.env.iter().any(|(name, _)| name == CALLER_ENV) {
            (self.marked_commands).add(&self.name, self.host.init_pid(), &owner);
        }
        let pid = self.spawn(|host| run(host, program))?;
        self.commands.insert(pid, Arc::downgrade(&owner));
        Ok(CommandHandle { pid, _owner: owner })
    }

    /// The PIDs of the running commands.
    pub fn command_pids(&self) -> Vec<u32> {
        self.commands
            .keys()
            .map(|pid| pid.as_raw().unsigned_abs())
            .collect()
    }

    /// Kills a running command with all its processes.
    pub fn kill(&mut self, pid: Pid) {
        if self.commands.remove(&pid).is_some() {
            self.host.kill_tree(pid);
        }
    }

    /// Starts a program with one of the host's `run` methods.
    pub fn spawn(
        &mut self,
        run: impl FnOnce(&mut Host) -> Result<Pid, HostError>,
    ) -> Result<Pid, HostError> {
        self.collect_ends();
        let pid = run(&mut self.host)?;
        // An earlier program whose exit status was never collected may have had the same PID.
        self.exits.remove(&pid);
        Ok(pid)
    }

    /// Takes the program's exit status, if it has exited.
    pub fn take_exit(&mut self, pid: Pid) -> Option<ExitStatus> {
        self.collect_ends();
        self.exits.remove(&pid).as_deref().map(ExitStatus::parse)
    }

    /// Drains [`Sandbox::fd`], and kills the commands that were abandoned.
    pub fn collect_ends(&mut self) {
        for (pid, status) in self.host.ended() {
            self.commands.remove(&pid);
            self.exits.insert(pid, status);
        }
        while let Some((&pid, _)) = self
            .commands
            .iter()
            .find(|(_, owner)| owner.strong_count() == 0)
        {
            self.kill(pid);
        }
    }

    /// Readable when a program has exited. None once the host has ended: polling would return at once.
    pub fn fd(&self) -> Option<BorrowedFd<'_>> {
        (!self.host.has_ended()).then(|| self.host.fd())
    }

    pub fn is_paused(&self) -> bool {
        self.state == FaultState::Paused
    }

    pub fn pause(&mut self) {
        self.state = FaultState::Paused;
        self.host.pause();
    }

    /// Ends a pause, if there is one.
    pub fn resume(&mut self) {
        if self.is_paused() {
            self.state = FaultState::Unaffected;
            self.host.resume();
        }
    }

    /// Sends a terminating signal to all processes. That ends a pause: the signal is delivered, and the next program runs.
    pub fn terminate(&mut self, signal: Signal) {
        self.host.signal_all(signal);
        self.resume();
    }

    /// Ends the host. Its processes are killed before its disk fails, so none of them sees an I/O error.
    pub fn power_off(&mut self) {
        self.terminate(Signal::SIGKILL);
        self.host.end();
    }

    /// The deadline of the graceful shutdown that is in progress.
    pub fn kill_at(&self) -> Option<Duration> {
        match self.state {
            FaultState::Stopping { kill_at } => Some(kill_at),
            FaultState::Unaffected | FaultState::Paused => None,
        }
    }

    pub fn is_stopping(&self) -> bool {
        self.kill_at().is_some()
    }

    /// Records that a graceful shutdown goes on in the background.
    pub fn stop_by(&mut self, kill_at: Duration) {
        self.resume();
        self.state = FaultState::Stopping { kill_at };
    }

    /// Records that no process is left, which ends a pause or a shutdown.
    pub fn reset(&mut self) {
        self.resume();
        self.state = FaultState::Unaffected;
    }
}
