//! One server of an external system: its host, its directory and its processes.

mod children;
mod clock;
pub(super) mod container;
pub(super) mod diagnose;
mod disk_recovery;
mod exits;
mod health;
mod hooks;
mod http_probe;
mod readiness;
mod restart_policy;
mod shutdown;
mod sidecar;
mod signals;
mod upgrade;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ffi::OsString;
use std::fs;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nix::unistd::Pid;
use paxosctl_engine::system::{
    Command, Deployment, FileTemplate, Process, ReadinessProbe, ServerSpec,
};
use paxosctl_engine::under_test::{ExitStatus, ExpectedExit};
use paxosctl_hosts::internal::{line_buffered_channel, probe_half_open};
use paxosctl_hosts::{Disk, Network, Program, RootFs};

use super::error::{LAST_LINES, StartError};
use super::host::{Exec, Sandbox};
use super::node_map::{NodeMap, ProcessShare, assertion_files, secret_files};
use super::simulation;
use crate::backend::common::output_capture::{OutputCapture, OutputLog, last_lines};
use crate::clients::caller::as_check;
use crate::clock::monotonic;
use crate::private_fs;
use children::ChildEvidence;
use clock::ServerClock;
use disk_recovery::DiskRecovery;
use hooks::Hooks;
use http_probe::HttpRequests;
use shutdown::StopTurn;

pub use diagnose::{FLUSH_HINT, ListenAddrs};
pub use exits::{FATAL_PANIC_DELAY, ProcessStatus, UnexpectedExit};
pub use readiness::{MAX_PROBE_INTERVAL, Prober, probe_interval, retry_pause};
pub use restart_policy::Restarts;
pub use sidecar::{Sidecar, partition_warning};

/// Time limit of each `prepare` command, unless `within` is longer.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(120);

/// A server, whether up or down.
#[derive(Debug)]
pub struct Server {
    pub name: String,
    pub sandbox: Sandbox,
    /// The simulated disk under the server's directory, if it has one.
    pub disk: Option<Disk>,
    /// Hit count of each disk fault rule.
    pub fault_hits: BTreeMap<String, u64>,
    pub(super) disk_recovery: DiskRecovery,
    pub clock: ServerClock,
    pub spec: ServerSpec,
    /// The server's image, if it has one.
    pub rootfs: Option<RootFs>,
    pub hooks: Hooks,
    /// The processes that crashed after they were asked to stop, and have not been reported yet.
    pub shutdown_crashes: Vec<UnexpectedExit>,
    /// The log of each process that exited by itself or after a disk error, with the monotonic times at which a panic may have been fatal.
    pub(super) unexpected_exits: Vec<(PathBuf, std::ops::RangeInclusive<Duration>)>,
    /// The monotonic time of the first fault since its start that may end it.
    pub(super) faulty_since: Option<Duration>,
    /// By process name.
    child_evidence: BTreeMap<String, ChildEvidence>,
    /// The fatal signal of an orphan, until it is recorded.
    orphan_crash: Option<i32>,
    /// The exit code of an orphan that failed, until it is recorded.
    orphan_failure: Option<i32>,
    /// Remarks on its startup that have not been reported yet.
    pub notes: Vec<String>,
    /// In start order.
    programs: Vec<ServerProcess>,
    /// Number of completed `prepare` commands, and the one that is running.
    prepared: usize,
    preparing: Option<Exec>,
    /// Whether an operator action or a copy of prepared data may have filled the empty directory.
    may_be_restored: bool,
    /// Number of starts on the current data.
    pub starts: u64,
    pub(super) http_requests: HttpRequests,
    /// Whether its directory holds the data of an earlier run.
    pub has_earlier_data: bool,
    /// Whether it was seen with a TCP or UDP socket since its last start.
    pub has_used_network: bool,
    /// Whether it has counted as ready after a restart only because it kept running.
    pub is_assumed_ready: bool,
    /// Monotonic time of the last start.
    pub started_at: Duration,
    /// Monotonic time at which it became ready. `None` while it is starting.
    pub(super) ready_at: Option<Duration>,
    /// Number of restarts by this paxosctl process.
    pub restarts: u64,
    /// Monotonic time of the last SIGKILL.
    pub(super) killed_at: Option<Duration>,
    /// The upgrades that `spec` and `rootfs` include.
    deployment: Deployment,
    /// Further arguments of the first process, since the server was removed and added again.
    pub(super) join_args: Vec<String>,
    /// Whether its directory is emptied at its next start, because it rejoins.
    pub is_wipe_due: bool,
    /// Output logs, by process name.
    output_logs: BTreeMap<String, Arc<OutputLog>>,
}

/// One of a server's processes.
#[derive(Debug)]
struct ServerProcess {
    name: String,
    pid: Pid,
    /// Its PID inside the host.
    inner_pid: i32,
    output: OutputCapture,
    log: PathBuf,
    /// The offset in its log of the output that may explain its exit.
    log_offset: u64,
    /// Whether it is paused on its own.
    is_paused: bool,
    ending: ExpectedExit,
    stop_turn: Option<StopTurn>,
    ended: Option<ExitStatus>,
    /// Whether the command exited with 0 and left other processes, which then stand for it.
    is_daemon: bool,
    /// Those of its processes that still run after the stop signal, each with whether it had a handler then.
    signalled: BTreeMap<Pid, bool>,
    /// Monotonic time at which `signalled` was last updated.
    scanned_at: Duration,
}

impl ServerProcess {
    /// Whether the process has this name. `None` matches any.
    fn matches(&self, process: Option<&str>) -> bool {
        process.is_none_or(|process| process == self.name)
    }
}

impl Server {
    /// Creates the server's directory and host, without starting anything.
    pub fn new(name: &str, map: &NodeMap, network: &Network) -> Result<Server, StartError> {
        Server::with_spec(name, map.deployed_spec(name)?, map, network)
    }

    /// Like [`Server::new`], for a host that the description does not list.
    pub(super) fn with_spec(
        name: &str,
        mut spec: ServerSpec,
        map: &NodeMap,
        network: &Network,
    ) -> Result<Server, StartError> {
        let data = map.data(name);
        let file = |error| StartError::File(data.clone(), error);
        private_fs::make_dir(&data).map_err(file)?;
        let disk = match map.has_disks && map.is_server(name) {
            true => Some(Disk::new(&data, &map.disk_scratch(name)).map_err(file)?),
            false => None,
        };
        if let Some(disk) = &disk {
            disk.block_torn_writes();
        }
        let rootfs = container::rootfs(name, &spec, map.layer(name), map)?;
        container::apply_defaults(&mut spec, rootfs.as_ref());
        let mut sandbox = Sandbox::start_on(disk.as_ref(), rootfs.as_ref(), name, map, network)?;
        let clock = ServerClock::new(name, map);
        clock.apply_to(&mut sandbox.host)?;
        Ok(Server {
            name: name.to_owned(),
            sandbox,
            clock,
            disk,
            fault_hits: BTreeMap::new(),
            disk_recovery: DiskRecovery::default(),
            may_be_restored: spec.is_reusable,
            spec,
            rootfs,
            hooks: Hooks::default(),
            shutdown_crashes: Vec::new(),
            unexpected_exits: Vec::new(),
            child_evidence: BTreeMap::new(),
            faulty_since: None,
            orphan_crash: None,
            orphan_failure: None,
            notes: Vec::new(),
            programs: Vec::new(),
            prepared: 0,
            preparing: None,
            starts: 0,
            http_requests: HttpRequests::default(),
            has_earlier_data: false,
            has_used_network: false,
            is_assumed_ready: false,
            started_at: Duration::ZERO,
            ready_at: None,
            restarts: 0,
            killed_at: None,
            deployment: map.deployment(name),
            join_args: Vec::new(),
            is_wipe_due: false,
            output_logs: BTreeMap::new(),
        })
    }

    /// Advances the `prepare` commands. Returns whether all are done.
    ///
    /// # Errors
    /// A step failed.
    pub fn prepare(&mut self, map: &NodeMap) -> Result<bool, StartError> {
        if std::mem::take(&mut self.may_be_restored)
            && fs::read_dir(map.data(&self.name)).is_ok_and(|mut files| files.next().is_some())
        {
            self.prepared = self.spec.prepare.len();
        }
        if let Some(exec) = &mut self.preparing {
            let Some(done) = exec.try_wait(&mut self.sandbox) else {
                return Ok(false);
            };
            self.preparing = None;
            if !done.is_well() {
                return Err(done.step_error(&self.name, "prepare"));
            }
            self.prepared += 1;
        }
        let Some(command) = self.spec.prepare.get(self.prepared).cloned() else {
            return Ok(true);
        };
        let timeout = PREPARE_TIMEOUT.max(self.spec.ready_within);
        self.preparing = Some(self.exec(&command, map, timeout)?);
        Ok(false)
    }

    /// The `prepare` command that is running.
    pub fn preparing(&self) -> Option<&Exec> {
        self.preparing.as_ref()
    }

    /// Records that the directory was wiped, so that the server is prepared again before it starts.
    pub fn mark_wiped(&mut self) {
        self.prepared = 0;
        self.starts = 0;
        self.may_be_restored = false;
    }

    /// Records that an operator action runs on the server. If it fills a wiped directory, `prepare` is skipped.
    pub fn mark_acted_on(&mut self) {
        self.may_be_restored = self.starts == 0 && !self.started_at.is_zero();
    }

    /// Records that the directory has an earlier run's data, so that the server starts as after a restart.
    pub fn mark_recovering(&mut self) {
        self.prepared = self.spec.prepare.len();
        self.starts = 1;
        self.has_earlier_data = true;
    }

    /// Starts a command of the description in this server's host.
    pub fn exec(
        &mut self,
        command: &Command,
        map: &NodeMap,
        timeout: Duration,
    ) -> Result<Exec, StartError> {
        let program = self.program(command, command.in_image(), map)?;
        self.start_exec(command, timeout, program)
    }

    /// Like [`Server::exec`], for a command that only observes the server. No fault hits its calls.
    pub fn probe(
        &mut self,
        command: &Command,
        map: &NodeMap,
        timeout: Duration,
    ) -> Result<Exec, StartError> {
        let program = as_check(self.program(command, command.in_image(), map)?);
        self.start_exec(command, timeout, program)
    }

    fn start_exec(
        &mut self,
        command: &Command,
        timeout: Duration,
        program: impl FnOnce(OwnedFd, OwnedFd) -> Program,
    ) -> Result<Exec, StartError> {
        let is_of_image = command.in_image().is_some();
        Exec::start(&mut self.sandbox, timeout, is_of_image, program).map_err(StartError::from)
    }

    /// Builds the program for a command. `of_image` is its argument list if it runs in the image.
    pub(super) fn program(
        &self,
        command: &Command,
        of_image: Option<&[String]>,
        map: &NodeMap,
    ) -> Result<Box<dyn FnOnce(OwnedFd, OwnedFd) -> Program>, StartError> {
        let name = &self.name;
        let Some(args) = of_image else {
            return Ok(Box::new(
                map.program(command, name)
                    .map_err(StartError::Description)?,
            ));
        };
        let lacks = |missing| StartError::Description(format!("{name} has no {missing}"));
        let rootfs = self
            .rootfs
            .as_ref()
            .ok_or_else(|| lacks("image for `exec`"))?;
        args.first()
            .ok_or_else(|| lacks("command: its image defines none, so set `start`"))?;
        let argv = args
            .iter()
            .map(|arg| map.fill(arg, name, ProcessShare::WHOLE).map(OsString::from));
        let argv = argv
            .collect::<Result<_, _>>()
            .map_err(StartError::Description)?;
        let (dir, env) = container::workdir_and_env(name, &self.spec, rootfs, map)?;
        Ok(Box::new(|stdout, stderr| Program {
            argv,
            env,
            dir,
            stdin: None,
            stdout,
            stderr,
        }))
    }

    /// The command line of one of the server's processes in its image. `None` without an image.
    pub fn argv_in_image(&self, process: &Process) -> Option<Vec<String>> {
        Some(container::start_argv(
            &process.command,
            &self.spec,
            self.rootfs.as_ref()?,
        ))
    }

    /// Makes the disk's contents durable, and copies them for `roll_back` if the plan needs that.
    ///
    /// # Errors
    /// The disk cannot be copied.
    pub fn sync_disk(&self, map: &NodeMap) -> Result<(), StartError> {
        let Some(disk) = &self.disk else {
            return Ok(());
        };
        disk.settle();
        match map.rolls_back {
            true => {
                (disk.remember()).map_err(|error| StartError::File(map.data(&self.name), error))
            }
            false => Ok(()),
        }
    }

    /// Applies the server's upgrades. Replaces the host if its init process was killed, or the server has a new address or image.
    ///
    /// # Errors
    /// The host cannot be created.
    pub fn renew_host(&mut self, map: &NodeMap, network: &Network) -> Result<(), StartError> {
        let has_new_image = self.apply_upgrades(map)?;
        if has_new_image
            || self.sandbox.host.is_lost()
            || Some(self.sandbox.address) != map.address(&self.name)
        {
            self.sandbox.host.end();
            let (disk, rootfs) = (self.disk.as_ref(), self.rootfs.as_ref());
            self.sandbox = Sandbox::start_on(disk, rootfs, &self.name, map, network)?;
            self.clock.set_address(self.sandbox.address);
            self.clock.apply_to(&mut self.sandbox.host)?;
            // The system must find its dead connections by itself. A client's would only waste an operation, or its timeout.
            let servers = map.servers.iter().map(|server| &server.name);
            probe_half_open(
                network,
                &self.name,
                servers
                    .chain(map.description.sidecars.keys())
                    .cloned()
                    .collect(),
            );
        }
        Ok(())
    }

    /// Writes the server's files and starts all its processes, or only the named one.
    pub fn launch(&mut self, map: &NodeMap, only: Option<&str>) -> Result<Vec<Pid>, StartError> {
        self.http_requests.cancel();
        if self.starts == 0 {
            self.write_files(&self.spec.files_once, map)?;
        } else if self.started_at.is_zero() {
            secret_files::restore(&self.spec.files_once, &self.name, map)?;
        }
        self.write_files(&self.spec.files, map)?;
        // Setup stands for an installation, which no power loss undoes. Later starts must not sync the server's own writes.
        if let Some(disk) = self.disk.as_ref().filter(|_| self.starts == 0) {
            disk.settle();
        }
        let mut processes = match &self.spec.restart {
            Some(restart) if self.starts > 0 => restart.clone(),
            _ => self.spec.start.clone(),
        };
        if let Some(first) = processes.first_mut() {
            first.command.0.extend_from_slice(&self.join_args);
        }
        self.starts += 1;
        self.restarts += u64::from(!self.started_at.is_zero());
        self.started_at = monotonic();
        self.has_used_network = false;
        let mut pids = Vec::new();
        for process in processes {
            if only.is_some_and(|only| only != process.name) {
                continue;
            }
            self.programs.retain(|running| running.name != process.name);
            pids.push(self.run(process, map)?);
        }
        if only.is_none() {
            self.hooks = Hooks::new(self.spec.options.post_start.clone());
        }
        Ok(pids)
    }

    fn run(&mut self, process: Process, map: &NodeMap) -> Result<Pid, StartError> {
        let evidence = self.child_evidence.entry(process.name.clone());
        evidence.or_default().note_start();
        let path = self.output_log(&process.name, map);
        let wanted = self.spec.ready.iter().filter_map(|ready| match ready {
            ReadinessProbe::Prints(text) => Some(text.clone()),
            _ => None,
        });
        // Whoever a trigger names: a role can be any server, and a hint can name the server that did print the text.
        let awaited = map.awaited.iter().map(|(_, text)| text.clone());
        let wanted = wanted.chain(awaited).collect();
        let log_offset = fs::metadata(&path).map_or(0, |it| it.len());
        let open = || -> std::io::Result<(OutputCapture, OwnedFd, OwnedFd)> {
            let words = match self.output_logs.entry(process.name.clone()) {
                Entry::Occupied(words) => words.get().clone(),
                Entry::Vacant(none) => none.insert(OutputLog::open(&path)?).clone(),
            };
            let (output, end) = match map.flushes_lines {
                true => OutputCapture::start_on(line_buffered_channel()?, words, wanted)?,
                false => OutputCapture::start(words, wanted)?,
            };
            Ok((output, end.try_clone()?, end))
        };
        let (output, stdout, stderr) =
            open().map_err(|error| StartError::File(path.clone(), error))?;
        let words = self.argv_in_image(&process);
        let program = self.program(&process.command, words.as_deref(), map)?;
        let mut program = program(stdout, stderr);
        assertion_files::assign_file(&mut program.env, &self.name, words.is_some(), map);
        let pid = simulation::launch(&self.name, self.deployment.release, || {
            self.sandbox.spawn(|host| match words {
                Some(_) => host.run_entrypoint(program),
                None => host.run(program),
            })
        })?;
        self.programs.push(ServerProcess {
            name: process.name,
            pid,
            inner_pid: self
                .sandbox
                .host
                .pid_inside(pid)
                .map_or(0, |pid| pid as i32),
            output,
            log: path,
            log_offset,
            is_paused: false,
            ending: ExpectedExit::Unasked,
            stop_turn: None,
            ended: None,
            is_daemon: false,
            signalled: BTreeMap::new(),
            scanned_at: Duration::ZERO,
        });
        Ok(pid)
    }

    fn write_files(&self, files: &[FileTemplate], map: &NodeMap) -> Result<(), StartError> {
        for file in files {
            let path = map.data(&self.name).join(&file.path);
            let text = map
                .fill(&file.text, &self.name, ProcessShare::WHOLE)
                .map_err(StartError::Description)?;
            let write = || {
                if let Some(dir) = path.parent() {
                    private_fs::make_dir(dir)?;
                }
                fs::write(&path, text)
            };
            write().map_err(|error| StartError::File(path.clone(), error))?;
        }
        Ok(())
    }

    /// Path of a process's stdout and stderr log.
    pub fn output_log(&self, process: &str, map: &NodeMap) -> PathBuf {
        let name = match process {
            "" => "output.log".to_owned(),
            process => format!("{process}.log"),
        };
        map.dir(&self.name).join(name)
    }

    /// See [`OutputLog::unmasked`].
    pub fn unmasked_log(&self, process: &str) -> Option<PathBuf> {
        self.output_logs.get(process)?.unmasked()
    }

    /// Time at which a process last printed this text since its last start. A readiness probe or a fault must watch for
    /// the text.
    pub fn printed_at(&self, text: &str) -> Option<Duration> {
        let programs = self.programs.iter();
        programs
            .filter_map(|running| running.output.last_seen(text))
            .max()
    }

    /// For each process that printed this text since the last call: when it last did, and how often.
    pub fn take_printed(&self, text: &str) -> impl Iterator<Item = (Duration, u64)> {
        let programs = self.programs.iter();
        programs.filter_map(move |running| running.output.take_matches(text))
    }

    /// Log paths of all processes.
    pub fn log_paths(&self, map: &NodeMap) -> Vec<PathBuf> {
        let processes = self.spec.start.iter();
        processes
            .map(|process| self.output_log(&process.name, map))
            .collect()
    }

    /// The last lines of all processes' logs.
    pub fn last_output(&self, map: &NodeMap) -> Vec<String> {
        let files = self.log_paths(map).into_iter();
        files
            .flat_map(|path| last_lines(&path, LAST_LINES))
            .collect()
    }

    /// Whether any process is running, or the named one.
    pub fn is_up(&self, process: Option<&str>) -> bool {
        let mut programs = self.programs.iter();
        programs.any(|running| running.ended.is_none() && running.matches(process))
    }

    /// Whether all processes are running, and none was asked to exit.
    pub(super) fn is_fully_up(&self) -> bool {
        let is_running = |process: &ServerProcess| {
            process.ended.is_none() && process.ending == ExpectedExit::Unasked
        };
        !self.programs.is_empty() && self.programs.iter().all(is_running)
    }

    /// Returns when everything printed so far is in the logs.
    pub(super) fn drain_output(&self) {
        self.programs
            .iter()
            .for_each(|process| process.output.drain());
    }
}
