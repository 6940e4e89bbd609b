//! Step-by-step smoke test of an external system, which pinpoints errors in its description.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use paxosctl_engine::check::spec::CheckId;
use paxosctl_engine::plan::{self, Cluster, Plan};
use paxosctl_engine::saved::record::UnmatchedAnswer;
use paxosctl_engine::system::{Description, System};
use paxosctl_engine::under_test::{Action, Backend, NodeChange, Observation, Op, observe};
use paxosctl_engine::workload::{Model, Operation, Outcome, Return};
use paxosctl_hosts::{DiskSnapshot, Recording, remove_all};
use paxosctl_text::message;

use super::client::CLIENT_TIMEOUT;
use super::error::StartError;
use super::monitors::{LogMarks, unrecorded_file};
use super::node_map::{NodeMap, ProcessShare, READER};
use super::nodes::Policies;
use super::startup_progress::{NotReadyInfo, ProgressReporter};
use super::{ExternalBackend, InitialData};
use crate::clock::monotonic;
use crate::interrupt::Interrupt;
use crate::private_fs;
use crate::process::cpu_wait::CpuLoss;

/// The node that does all operations.
const CLIENT: &str = "ann";

/// A little longer than the kernel caches the names and attributes of a breakable disk.
const CACHED_FOR: Duration = Duration::from_millis(1200);

/// A system under a smoke test. Dropping it kills all its processes.
#[derive(Debug)]
pub struct SmokeCluster {
    system: ExternalBackend,
    /// The node that does all operations.
    client: &'static str,
    next_id: u64,
    /// Unexpected exits since this list was last cleared.
    pub died: Vec<Death>,
}

/// An exit that was not requested.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Death {
    pub node: String,
    pub status: String,
    pub last_lines: Vec<String>,
}

impl SmokeCluster {
    /// Creates three hosts for the servers, without starting anything.
    ///
    /// # Errors
    /// A program is not installed, or hosts cannot be created.
    pub(crate) fn from_description(
        description: &Description,
        dir: &Path,
        interrupt: Interrupt,
    ) -> Result<SmokeCluster, StartError> {
        SmokeCluster::from_plan(&minimal_plan(description), description, dir, interrupt)
    }

    /// Like [`SmokeCluster::from_description`], for the servers of a plan.
    ///
    /// # Errors
    /// A program is not installed, or hosts cannot be created.
    pub(crate) fn from_plan(
        plan: &Plan,
        description: &Description,
        dir: &Path,
        interrupt: Interrupt,
    ) -> Result<SmokeCluster, StartError> {
        let plan = Plan {
            cluster: Cluster {
                clients: vec![CLIENT.to_owned()],
                ..plan.cluster.clone()
            },
            ..plan.clone()
        };
        let mut system = ExternalBackend::create_hosts(&plan, description, dir, 1, interrupt)?;
        // Some servers cannot start before these commands have run.
        if !system.nodes.order().setups().is_empty() {
            system.commands.prepare(&plan, 1, &mut system.nodes)?;
        }
        Ok(SmokeCluster {
            system,
            client: CLIENT,
            next_id: 1,
            died: Vec::new(),
        })
    }

    /// Like [`SmokeCluster::from_plan`], with these snapshots as the servers' data from an earlier run.
    ///
    /// # Errors
    /// Those of [`SmokeCluster::from_plan`], or the files cannot be written.
    pub(crate) fn with_snapshots(
        plan: &Plan,
        description: &Description,
        dir: &Path,
        disks: &[DiskSnapshot],
        interrupt: Interrupt,
    ) -> Result<SmokeCluster, StartError> {
        let map = NodeMap::new(plan, description, dir, 1);
        for (server, files) in map.servers.iter().zip(disks) {
            let data = map.data(&server.name);
            let written = private_fs::make_dir(&data).and_then(|()| files.write(&data));
            written.map_err(|error| StartError::File(data, error))?;
        }
        let mut trial = SmokeCluster::from_plan(plan, description, dir, interrupt)?;
        trial.system.nodes.mark_recovering();
        Ok(trial)
    }

    /// Takes over the hosts of a run that has ended, and kills its servers and clients.
    pub fn after_run(mut system: ExternalBackend) -> SmokeCluster {
        system.clients.clear();
        system.leaders.stop_tracking();
        let mut trial = SmokeCluster {
            system,
            client: READER,
            // Beyond the ids of the run.
            next_id: 1 << 48,
            died: Vec::new(),
        };
        trial.kill_servers();
        trial
    }

    /// Starts recording all changes to the servers' disks.
    ///
    /// # Errors
    /// The servers have no simulated disks.
    pub fn record(&mut self) -> io::Result<()> {
        self.system.record()
    }

    /// Stops recording and returns each server's recording.
    ///
    /// # Errors
    /// A recording is incomplete.
    pub fn recorded(&self) -> io::Result<Vec<Recording>> {
        self.system.recorded()
    }

    /// Kills all servers and replaces their data with these snapshots.
    ///
    /// # Errors
    /// The files cannot be written.
    pub fn restore_disks(&mut self, disks: &[DiskSnapshot]) -> Result<(), StartError> {
        self.kill_servers();
        for (name, files) in self.servers().iter().zip(disks) {
            let data = self.system.nodes.map().data(name);
            let written = clear_dir(&data).and_then(|()| files.write(&data));
            written.map_err(|error| StartError::File(data, error))?;
            // Use a new host, as after a power loss: an empty page cache and a new boot ID.
            if let Some(server) = self.system.nodes.node_mut(name) {
                server.sandbox.host.end();
            }
            self.system.nodes.renew_host(name)?;
        }
        self.system.nodes.mark_recovering();
        Ok(())
    }

    /// Kills all servers, and gives each of them these files without a reboot: hosts keep their boot id and `/tmp`.
    ///
    /// # Errors
    /// The files cannot be written.
    pub fn swap_files(&mut self, disks: &[DiskSnapshot]) -> Result<(), StartError> {
        self.kill_servers();
        for (server, files) in self.system.nodes.servers().iter().zip(disks) {
            let data = self.system.nodes.map().data(&server.name);
            let swapped = replace_contents(&data, files);
            swapped.map_err(|error| StartError::File(data, error))?;
        }
        std::thread::sleep(CACHED_FOR);
        Ok(())
    }

    /// A file that a server wrote outside its disk, and that a reboot would not erase.
    pub(crate) fn unrecorded_file(&self) -> Option<std::path::PathBuf> {
        unrecorded_file(&self.system.nodes)
    }

    /// Begins to observe the failures that the system reports by itself.
    pub(crate) fn begin_self_reports(&mut self) -> LogMarks {
        self.system
            .monitors
            .begin_self_reports(&self.system.nodes, &mut self.system.journal)
    }

    /// A violation since `marks`: the name of its check, and its description.
    pub(crate) fn self_report(
        &mut self,
        plan: &Plan,
        marks: &LogMarks,
    ) -> Option<(CheckId, String)> {
        self.system.lifecycle.collect_exits(
            &mut self.system.nodes,
            &mut self.system.faults,
            &mut self.system.monitors,
            &mut self.system.journal,
        );
        self.system
            .monitors
            .self_report(plan, marks, &self.system.nodes, &self.system.journal)
    }

    /// The time that the system has lost to other work on the machine.
    pub(crate) fn cpu_loss(&mut self) -> CpuLoss {
        self.system.cpu_loss()
    }

    /// Kills all running servers.
    pub fn kill_servers(&mut self) {
        let nodes = self.servers();
        // Ignore the error for a server that was not running.
        let _ = self.apply(&Action::Kill { nodes });
        self.died.clear();
    }

    /// Each server's name and last lines of output.
    pub(crate) fn output_by_server(&self) -> impl Iterator<Item = (&str, Vec<String>)> {
        let servers = self.system.nodes.servers().iter();
        servers.map(|server| {
            (
                server.name.as_str(),
                server.last_output(self.system.nodes.map()),
            )
        })
    }

    /// The servers' last lines of output, sanitized for a terminal.
    pub fn last_output(&self) -> Vec<String> {
        let servers = self.system.nodes.servers().iter();
        let lines = servers.flat_map(|server| server.last_output(self.system.nodes.map()));
        lines.map(|line| message(&line)).collect()
    }

    pub fn servers(&self) -> Vec<String> {
        let servers = self.system.nodes.servers().iter();
        servers.map(|server| server.name.clone()).collect()
    }

    /// The expanded command line of a server's first process.
    pub fn command(&self, server: &str) -> String {
        let map = self.system.nodes.map();
        let found = self
            .system
            .nodes
            .servers()
            .iter()
            .find(|known| known.name == server);
        let argv = found
            .and_then(|found| Some((found, found.spec.start.first()?)))
            .map(|(found, process)| {
                let filled = |arg: &String| {
                    map.fill(arg, server, ProcessShare::WHOLE)
                        .map(OsString::from)
                };
                let argv = match found.argv_in_image(process) {
                    Some(args) => args.iter().map(filled).collect(),
                    None => map.argv(&process.command, server, ProcessShare::WHOLE),
                };
                let args = argv.unwrap_or_default();
                let quoted = |arg: &OsString| match arg.to_string_lossy() {
                    arg if arg.is_empty() || arg.contains([' ', '\'']) => format!("{arg:?}"),
                    arg => arg.into_owned(),
                };
                args.iter().map(quoted).collect::<Vec<_>>().join(" ")
            });
        crate::redact::mask(&argv.unwrap_or_default())
    }

    /// Starts all servers and runs `once_ready`. Reports progress after `report_after`, and then at growing intervals.
    ///
    /// # Errors
    /// A server does not come up.
    pub fn start_servers(
        &mut self,
        report_after: Duration,
        mut report: impl FnMut(&[NotReadyInfo]),
    ) -> Result<(), StartError> {
        let mut report = |_: Duration, late: &[NotReadyInfo]| report(late);
        let mut progress = ProgressReporter::new(report_after, &mut report);
        self.system
            .start_servers(Policies::Apply, InitialData::Empty, &mut progress)?;
        self.system.run_once_ready(&mut progress)?;
        self.system.journal.begin(monotonic());
        Ok(())
    }

    /// Starts all servers on the data of an earlier run.
    ///
    /// # Errors
    /// A server does not come up.
    pub fn start_recovering(&mut self) -> Result<(), StartError> {
        let mut silent = |_: Duration, _: &[NotReadyInfo]| {};
        let mut progress = ProgressReporter::new(Duration::MAX, &mut silent);
        (self.system.nodes.servers_mut().iter_mut()).for_each(|server| server.ready_at = None);
        self.system
            .start_servers(Policies::Ignore, InitialData::Lived, &mut progress)?;
        (self.system.nodes.servers_mut().iter_mut())
            .for_each(|server| server.ready_at = Some(monotonic()));
        self.system.journal.begin(self.system.journal.origin());
        Ok(())
    }

    /// Keeps the existing client process, or starts one.
    ///
    /// # Errors
    /// The client does not report that it is ready.
    pub(crate) fn ensure_client(&mut self, workload: Model) -> Result<(), StartError> {
        match self.system.clients.get_mut(self.client) {
            Some(_) => Ok(()),
            None => self.start_client(workload),
        }
    }

    /// Starts a new client process for this workload.
    ///
    /// # Errors
    /// The client does not report that it is ready.
    pub(crate) fn start_client(&mut self, workload: Model) -> Result<(), StartError> {
        let client = self.client.to_owned();
        self.system.submit(Op::Leave { client });
        self.system.nodes.set_workload(workload);
        self.system
            .clients
            .join(self.client, 1, &self.system.nodes)?;
        let mut silent = |_: Duration, _: &[NotReadyInfo]| {};
        let mut progress = ProgressReporter::new(Duration::MAX, &mut silent);
        self.system.await_clients(CLIENT_TIMEOUT, &mut progress)
    }

    /// Finds the leader, if the description has a leader command.
    ///
    /// # Errors
    /// No server leads.
    pub fn find_leader(&mut self) -> Result<Option<String>, StartError> {
        let mut silent = |_: Duration, _: &[NotReadyInfo]| {};
        let mut progress = ProgressReporter::new(Duration::MAX, &mut silent);
        self.system.find_leader(&mut progress)?;
        let answer = self.system.leaders.answer();
        Ok(answer.and_then(Result::ok).map(str::to_owned))
    }

    /// The leader of each role or shard that has a probe of its own.
    ///
    /// # Errors
    /// One of them has no leader.
    pub fn find_group_leaders(&mut self) -> Result<Vec<(String, String)>, StartError> {
        let mut silent = |_: Duration, _: &[NotReadyInfo]| {};
        let mut progress = ProgressReporter::new(Duration::MAX, &mut silent);
        self.system.find_group_leaders(&mut progress)
    }

    /// Runs an operation and waits for its outcome, which may be indeterminate.
    ///
    /// # Errors
    /// The run was interrupted.
    pub(crate) fn perform(&mut self, operation: Operation) -> Result<Return, StartError> {
        let id = self.next_id;
        self.next_id += 1;
        let client = self.client.to_owned();
        self.system.submit(Op::Do {
            id,
            client,
            operation,
        });
        loop {
            for observation in self.poll_events()? {
                match observation {
                    Observation::Return(response) if response.id == id => return Ok(response),
                    Observation::Refused { id: refused } if refused == id => {
                        return Ok(Return {
                            at_us: 0,
                            id,
                            outcome: Outcome::Fail,
                            value: None,
                            error: Some("the client is down".into()),
                            server: None,
                            session: None,
                            failure: None,
                        });
                    }
                    _ => {}
                }
            }
        }
    }

    /// The tail of the client's stderr, including the entries for malformed responses.
    pub fn client_stderr(&self) -> Vec<String> {
        let client = self.system.clients.get(self.client);
        client.map_or_else(Vec::new, |worker| {
            worker.client.last_lines(self.system.nodes.map())
        })
    }

    /// The `answer` pointer, if it has not matched since the client was started.
    pub(crate) fn unmatched_answer(&self) -> Option<UnmatchedAnswer> {
        self.system.nodes.map().pointer_evidence.unmatched()
    }

    /// The most informative server to kill: the client's own, unless it is the leader.
    pub fn pick_victim(&self, leader: Option<&str>) -> String {
        let own = self
            .system
            .nodes
            .map()
            .own_server(self.client, 0)
            .into_iter();
        let all = own.chain(self.system.nodes.map().servers.iter().rev());
        let mut names = all.map(|node| node.name.clone());
        let fits = |name: &String| leader.is_none_or(|leader| leader != name);
        names.find(fits).unwrap_or_default()
    }

    /// Kills a server with signal 9.
    ///
    /// # Errors
    /// The reason that it was not killed.
    pub fn kill(&mut self, server: &str) -> Result<(), String> {
        let nodes = vec![server.to_owned()];
        self.apply(&Action::Kill { nodes })
    }

    /// Restarts a killed server and waits until all servers are ready, within the description's timeout.
    ///
    /// # Errors
    /// The reason that the server did not come back.
    pub fn restart(&mut self, name: &str) -> Result<(), String> {
        self.died.clear();
        let nodes = vec![name.to_owned()];
        self.apply(&Action::Start { nodes })?;
        let limits = self
            .system
            .nodes
            .servers()
            .iter()
            .map(|server| server.spec.ready_within);
        let timeout = limits.max().unwrap_or_default();
        let deadline = monotonic() + timeout;
        self.system.submit(Op::Settle);
        loop {
            let seen = self.poll_events().map_err(|error| error.to_string())?;
            if seen.contains(&Observation::Settled) {
                return Ok(());
            }
            if let Some(death) = self.died.iter().find(|death| death.node.starts_with(name)) {
                return Err(format!("it exited ({})", death.status));
            }
            if monotonic() > deadline {
                let mut reasons = self.system.nodes.unsettled().map(|(_, reason)| reason);
                let reason = reasons.find(|reason| !reason.is_empty());
                let reason = reason.unwrap_or("no answer");
                return Err(format!("not ready after {} s: {reason}", timeout.as_secs()));
            }
        }
    }

    /// Stops the system and removes its nodes' data. Returns whether any non-empty log is left.
    pub fn remove_data(self) -> bool {
        let map = self.system.nodes.map().clone();
        drop(self);
        let nodes = fs::read_dir(map.root()).into_iter().flatten().flatten();
        let nodes: Vec<String> = nodes
            .filter_map(|node| node.file_name().into_string().ok())
            .collect();
        let mut any = false;
        for node in &nodes {
            // Leftovers are harmless, so ignore errors.
            let _ = [map.data(node), map.layer(node)].map(|dir| remove_all(&dir));
            let files = fs::read_dir(map.dir(node)).into_iter().flatten().flatten();
            let mut lengths = files.map(|file| file.metadata().map_or(0, |file| file.len()));
            any |= lengths.any(|length| length > 0);
        }
        any
    }

    fn apply(&mut self, action: &Action) -> Result<(), String> {
        let changes = self
            .system
            .apply(action)
            .map_err(|error| error.to_string())?;
        match changes.into_iter().next() {
            Some(NodeChange::Nothing { reason, .. }) => Err(reason),
            _ => Ok(()),
        }
    }

    /// Polls for observations for up to 100 ms.
    fn poll_events(&mut self) -> Result<Vec<Observation>, StartError> {
        self.system.check_interrupt()?;
        let until = self.system.journal.now() + Duration::from_millis(100);
        let seen = observe(&mut self.system, until);
        for observation in &seen {
            if let Observation::Died {
                node,
                status,
                last_lines,
            } = observation
            {
                self.died.push(Death {
                    node: node.clone(),
                    status: status.clone(),
                    last_lines: last_lines.clone(),
                });
            }
        }
        Ok(seen)
    }
}

/// Replaces the contents of a directory that a host has mounted.
///
/// The new files are made while the old ones exist, so that none has an inode number whose pages the host has cached.
fn replace_contents(dir: &Path, files: &DiskSnapshot) -> io::Result<()> {
    let staged = tempfile::tempdir_in(dir.parent().unwrap_or(dir))?;
    files.write(staged.path())?;
    move_contents(staged.path(), dir)
}

/// Makes `to` hold what `from` holds. Directories that both have stay in place, because volumes are mounted from them.
fn move_contents(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(to)? {
        let entry = entry?;
        let new = from.join(entry.file_name());
        if !entry.file_type()?.is_dir() {
            fs::remove_file(entry.path())?;
        } else if fs::symlink_metadata(&new).is_ok_and(|new| new.is_dir()) {
            move_contents(&new, &entry.path())?;
            fs::remove_dir(new)?;
        } else {
            remove_all(&entry.path())?;
        }
    }
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        fs::rename(entry.path(), to.join(entry.file_name()))?;
    }
    Ok(())
}

/// Removes a directory's contents.
fn clear_dir(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => remove_all(&entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    Ok(())
}

/// A plan that specifies only the system.
fn minimal_plan(description: &Description) -> Plan {
    let text = format!("version: 1\ncluster: {{servers: 1, clients: [{CLIENT}]}}\n");
    let mut plan = plan::parse(Path::new("try.yaml"), &text).expect("a sound plan");
    plan.cluster.servers = description.default_size();
    Plan {
        system: System::Described(Box::new(description.clone())),
        workload: description.workloads.first().copied().unwrap_or_default(),
        ..plan
    }
}
