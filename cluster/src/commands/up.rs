//! `up`: starts a long-lived cluster.

pub(super) mod external;
pub(super) mod source;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use paxosctl_engine::name::runs_dir_name;
use paxosctl_engine::plan::{DiskKind, Plan};
use paxosctl_engine::under_test::{Backend, Observation};
use paxosctl_node::ids::format_servers;
use paxosctl_node::io::RealDisk;
use paxosctl_node::wal::{self, Disk};
use paxosctl_tables::ServerId;

use super::event_format::{count, describe};
use super::{down, watch};
use crate::program::backend::chat::{ChatBackend, ClusterSpec};
use crate::program::backend::external::PublishRequest;
use crate::program::cli::{DiskArg, UpArgs, WatchArgs};
use crate::program::exit::{Exit, Failure};
use crate::program::interrupt::Interrupt;
use crate::program::output::note;
use crate::program::plans;
use crate::program::process::{FileWatcher, Identity, Runtime, STDERR_FILE, Tail};
use crate::program::randomness::{default_seed, random_u64};
use crate::program::state::{
    AnyCluster, Clusters, Formation, RecordHeader, RunningCluster, RunningNode, SECRET_FILE,
    SupervisedCluster,
};

/// Polling interval of the foreground loop when no event arrives.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Validated arguments of `up`.
#[derive(Debug)]
pub struct UpRequest {
    pub plan: Plan,
    /// The cluster's name.
    pub name: String,
    /// Whether the cluster outlives this command.
    pub detach: bool,
    /// If set, show the dashboard until Ctrl-C, then keep or stop the cluster.
    pub watch: Option<AfterWatch>,
    /// Delete the data of an earlier cluster of this name.
    pub fresh: bool,
    /// Initial data: a directory with one subdirectory per server.
    pub on: Option<PathBuf>,
    /// Reconcile the servers' logs before starting.
    pub restored: bool,
    publish: Vec<PublishRequest>,
    pub clusters: Clusters,
}

/// The cluster's fate when its dashboard closes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AfterWatch {
    Keep,
    Stop,
}

impl UpRequest {
    pub(super) fn new(args: UpArgs, clusters: Clusters) -> Result<UpRequest, Failure> {
        let mut plan = source::from_args(&args)?;
        if plan.system.maelstrom().is_some() {
            return Err(Failure::Usage(format!(
                "`up` does not support Maelstrom nodes, which exist only during a run; use `paxosctl run {}`",
                args.plan.display()
            )));
        }
        let server_dirs = args.on.as_deref().map(count_server_dirs).transpose()?;
        if let Some(servers) = args.servers.or(server_dirs) {
            source::check_size(&plan, servers)?;
            plan.cluster.servers = servers;
            let is_there = |leader: &ServerId| leader.0 <= servers;
            plan.cluster.first_leader = plan.cluster.first_leader.filter(is_there);
        }
        if let Some(disk) = args.disk {
            plan.cluster.disk = Some(match disk {
                DiskArg::Plain => DiskKind::Plain,
                DiskArg::Breakable => DiskKind::Breakable,
            });
        }
        if args.watch && plan.system.description().is_none() {
            // Lets the dashboard inject power loss.
            plan.cluster.disk.get_or_insert(DiskKind::Breakable);
        }
        let name = args.name.unwrap_or_else(|| runs_dir_name(&plan.name));
        check_name(&name)?;
        Ok(UpRequest {
            plan,
            name,
            // The dashboard needs a detached cluster: chat nodes in the foreground cannot be restarted.
            detach: args.detach || args.watch,
            watch: args.watch.then_some(match args.detach {
                true => AfterWatch::Keep,
                false => AfterWatch::Stop,
            }),
            fresh: args.fresh,
            on: args.on,
            restored: args.restored,
            publish: args.publish,
            clusters,
        })
    }
}

/// Counts the server directories `s1`, `s2`, … in `dir`.
fn count_server_dirs(dir: &Path) -> Result<u16, Failure> {
    match (1..)
        .take_while(|server| dir.join(format!("s{server}")).is_dir())
        .last()
    {
        Some(servers) => Ok(servers),
        None => Err(Failure::Usage(format!(
            "{} has no directory s1",
            dir.display()
        ))),
    }
}

/// Validates a cluster name, which is used as a directory name and as a command-line argument.
fn check_name(name: &str) -> Result<(), Failure> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if !name.is_empty()
        && name.len() <= 64
        && name.chars().all(is_allowed)
        && !name.starts_with(['.', '-'])
    {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "invalid cluster name `{name}`: use up to 64 letters, digits, `-`, `_` and `.`, starting with a letter or a digit"
    )))
}

/// Starts a cluster, and opens the dashboard if requested.
pub fn up(request: &UpRequest) -> Result<Exit, Failure> {
    let started = start(request)?;
    let Some(after_watch) = request.watch else {
        return Ok(started);
    };
    let (clusters, name) = (&request.clusters, request.name.as_str());
    let watched = watch::cluster(clusters, name, &WatchArgs::default());
    // If the dashboard ended without a signal or failure, another command already stopped the cluster.
    if after_watch == AfterWatch::Stop && watched.is_err() {
        down::down(clusters, Some(name), false)?;
    }
    watched
}

/// Starts the balancer and the servers. In the foreground, prints their events until Ctrl-C or `down`; detached,
/// returns once they are ready.
fn start(request: &UpRequest) -> Result<Exit, Failure> {
    if let Some(description) = request.plan.system.description() {
        return external::up(request, description);
    }
    if !request.publish.is_empty() {
        note(
            "--publish has no effect on the chat, which already listens on loopback; `paxosctl ps` shows its addresses",
        );
    }
    let name = request.name.as_str();
    let clusters = &request.clusters;
    let lock = clusters.lock_waiting(name)?;
    refuse_if_up(clusters, name)?;
    let dir = clusters.cluster_dir(name);
    if request.fresh {
        clear_cluster_dir(&dir)?;
    }
    let formation = formation(request)?;
    if request.restored {
        reconcile_logs(&dir, &formation)?;
    }
    let interrupt = Interrupt::install()?;
    let seed = request.plan.seed.map_or_else(default_seed, Ok)?;
    let mut spec = ClusterSpec::from_plan(&request.plan.cluster, dir, formation.id(), seed);
    let is_breakable = request.plan.cluster.disk == Some(DiskKind::Breakable);
    (spec.keeps_copies, spec.notes_unsynced) = (is_breakable, is_breakable);
    // The plan's scripted clients are for runs; here the clients are people.
    spec.clients.clear();
    spec.servers = formation.servers;
    spec.members = formation.members();
    spec.first_leader = spec
        .first_leader
        .filter(|leader| spec.members.contains(leader));
    let runtime = Runtime::local()?;
    note(&format!(
        "starting the cluster `{name}`: a balancer and {}",
        count(spec.members.len(), "server")
    ));
    let backend = ChatBackend::start(spec, runtime, interrupt.clone())?;
    let owner = if request.detach {
        None
    } else {
        Identity::from_pid(std::process::id())
    };
    let id = formation.id();
    let running = register(clusters, &backend, name, &request.plan.path, id, owner)?;

    if request.detach {
        let balancer = backend.balancer_address();
        release(clusters, backend, name)?;
        report_chat_ready(clusters, name, &format!("balancer at {balancer}"))?;
        return Ok(Exit::Success);
    }
    drop(lock);
    report_chat_ready(clusters, name, "Ctrl-C stops it")?;
    let result = run_foreground(backend, &interrupt, name);
    // Another `down` may have removed the state, and a new cluster may have taken the name since.
    if clusters.read(name)?.as_ref() == Some(&running) {
        clusters.remove(name)?;
    }
    result
}

/// Registers a cluster so that other commands can find it. `backend` holds its processes, and it exits with `owner`, if
/// given. The caller holds the cluster's lock.
///
/// # Errors
/// The state files cannot be written.
pub(super) fn register(
    clusters: &Clusters,
    backend: &ChatBackend,
    name: &str,
    plan: &Path,
    cluster: u64,
    owner: Option<Identity>,
) -> Result<RunningCluster, Failure> {
    let nodes = backend
        .processes()
        .filter(|(spec, _, _)| !spec.takes_commands)
        .map(|(spec, address, process)| RunningNode::from_process(spec, address, process))
        .collect();
    let mut running = RunningCluster::new(
        name,
        &plans::stable_path(plan),
        cluster,
        backend.balancer_address(),
        owner,
        nodes,
    );
    running.formed_with = Some(backend.formed_with());
    clusters.begin_fault_records(&RecordHeader::now(&running))?;
    clusters.write(&running)?;
    Ok(running)
}

/// Detaches the processes of a registered cluster, so that they outlive this command.
///
/// # Errors
/// Detaching failed, and the processes were terminated.
pub(super) fn release(
    clusters: &Clusters,
    backend: ChatBackend,
    name: &str,
) -> Result<(), Failure> {
    backend.release().map_err(|error| {
        let _ = clusters.remove(name);
        error.into()
    })
}

/// # Errors
/// The cluster is already running, fully or in part. The remains of a dead cluster are cleaned up instead.
pub(super) fn refuse_if_up(clusters: &Clusters, name: &str) -> Result<(), Failure> {
    match clusters.any(name)? {
        None => Ok(()),
        Some(AnyCluster::Chat(running)) => refuse_if_running(clusters, &running),
        Some(AnyCluster::Kept(supervised)) => refuse_if_supervised(clusters, &supervised),
    }
}

fn refuse_if_running(clusters: &Clusters, running: &RunningCluster) -> Result<(), Failure> {
    let name = &running.name;
    clusters.require_visible(running)?;
    let alive = running.processes();
    if alive.is_empty() {
        note(&format!(
            "the processes of an earlier cluster `{name}` are gone; starting it again"
        ));
        return clusters.remove(name);
    }
    let pids: Vec<String> = alive
        .iter()
        .map(|process| format!("{} {}", process.name(), process.pid()))
        .collect();
    Err(Failure::Cluster(format!(
        "the cluster `{name}` is already running, with {} of {} processes ({}); `paxosctl chat --cluster \
         {name}` joins it, `paxosctl down {name}` stops it, `--name` starts another one",
        alive.len(),
        running.nodes.len(),
        pids.join(", ")
    )))
}

fn refuse_if_supervised(clusters: &Clusters, cluster: &SupervisedCluster) -> Result<(), Failure> {
    let name = &cluster.name;
    clusters.require_supervised_visible(cluster)?;
    if cluster.is_up() {
        return Err(Failure::Cluster(format!(
            "the cluster `{name}` is already running ({}, supervisor pid {}); `paxosctl ps {name}` shows it, \
             `paxosctl down {name}` stops it, `--name` starts another one",
            cluster.system, cluster.keeper.pid
        )));
    }
    note(&format!(
        "the supervisor of an earlier cluster `{name}` was killed, which stopped all its nodes; starting it \
         again"
    ));
    down::stop_supervised(clusters, cluster).map(drop)
}

/// The cluster's identity and members on disk: from an earlier `up`, or new.
fn formation(request: &UpRequest) -> Result<Formation, Failure> {
    let (name, servers) = (request.name.as_str(), request.plan.cluster.servers);
    if let Some(disks) = request.clusters.disks(name)? {
        return Err(Failure::Usage(format!(
            "{} contains data of {}; `--fresh` deletes it, `--name` starts another \
             cluster",
            request.clusters.cluster_dir(name).display(),
            disks.system
        )));
    }
    if let Some(earlier) = request.clusters.formation(name)? {
        let members = earlier.members();
        // The membership may have changed since the cluster was started from this plan.
        if [usize::from(earlier.servers), members.len()].contains(&servers.into()) {
            return Ok(earlier);
        }
        return Err(Failure::Usage(format!(
            "{} contains data of a Paxos chat with {} servers, but the plan has {servers}; `--fresh` deletes \
             it, `--name` starts another cluster",
            request.clusters.cluster_dir(name).display(),
            members.len()
        )));
    }
    let formation = Formation::new(random_u64()?, servers);
    request.clusters.write_formation(name, &formation)?;
    Ok(formation)
}

/// Brings every server's log up to the union of all their contents.
fn reconcile_logs(dir: &Path, formation: &Formation) -> Result<(), Failure> {
    let members = formation.members();
    let failed = |error: String| {
        Failure::Cluster(format!(
            "cannot reconcile the servers' logs: {error}; this needs the logs of all of {} in {}",
            format_servers(&members),
            dir.display()
        ))
    };
    let disks = members.iter().map(|&server| {
        let log = dir.join(server.to_string()).join("log");
        let disk = RealDisk::open(&log).map_err(|error| failed(error.to_string()))?;
        Ok((server, Arc::new(disk) as Arc<dyn Disk>))
    });
    let disks = disks.collect::<Result<BTreeMap<_, _>, Failure>>()?;
    wal::reconcile_logs(formation.id(), formation.servers, &disks)
        .map_err(|error| failed(error.to_string()))?;
    note("reconciled the logs: each now contains the union of all");
    Ok(())
}

/// Removes all files of a cluster except its lock.
fn clear_cluster_dir(dir: &Path) -> Result<(), Failure> {
    let entries = fs::read_dir(dir).map_err(|error| Failure::file("read", dir, error))?;
    for entry in entries.flatten() {
        let path = entry.path();
        if path.is_dir() {
            paxosctl_hosts::remove_all(&path)
                .map_err(|error| Failure::file("remove", &path, error))?;
        } else if path.extension().is_some_and(|kind| kind == "json") || path.ends_with(SECRET_FILE)
        {
            fs::remove_file(&path).map_err(|error| Failure::file("remove", &path, error))?;
        }
    }
    Ok(())
}

/// Reports that a cluster is ready, with useful commands. `commands` receives the cluster's name in option form and in
/// positional form.
fn report_ready(
    clusters: &Clusters,
    name: &str,
    facts: &str,
    commands: impl Fn(&str, &str) -> String,
) -> Result<(), Failure> {
    // With only one cluster, commands do not need its name.
    let commands = match clusters.all()?.len() {
        1 => commands("", ""),
        _ => commands(&format!(" --cluster {name}"), &format!(" {name}")),
    };
    let facts = match facts {
        "" => String::new(),
        facts => format!(" ({facts})"),
    };
    note(&format!(
        "the cluster `{name}` is ready{facts}\n  {commands}"
    ));
    Ok(())
}

fn report_chat_ready(clusters: &Clusters, name: &str, fact: &str) -> Result<(), Failure> {
    report_ready(clusters, name, fact, |on, other| {
        format!("paxosctl chat{on} --name YOU\n  paxosctl ps{other}\n  paxosctl down{other}")
    })
}

/// Prints the nodes' events until Ctrl-C, or until all nodes have exited.
fn run_foreground(
    mut backend: ChatBackend,
    interrupt: &Interrupt,
    name: &str,
) -> Result<Exit, Failure> {
    let _stderr = forward_stderr(&backend)?;
    loop {
        for observation in backend.poll(backend.now() + POLL_INTERVAL) {
            show(&observation);
        }
        if interrupt.is_set() {
            break;
        }
        if !backend.any_running() {
            note(&format!(
                "the cluster `{name}` is down: every process exited"
            ));
            return Ok(Exit::Success);
        }
    }
    note(&format!("stopping the cluster `{name}`"));
    backend.tear_down()?;
    note(&format!("the cluster `{name}` is down"));
    // Ctrl-C is the normal way to stop a foreground cluster, but scripts still need the exit code.
    interrupt.check()?;
    Ok(Exit::Success)
}

/// Forwards the nodes' stderr.
fn forward_stderr(backend: &ChatBackend) -> Result<FileWatcher<String>, Failure> {
    let watch = || {
        let mut watcher = FileWatcher::start(|node: &String, tail| {
            let read = tail.read(|line| {
                note(&format!("{node:<9}| {}", String::from_utf8_lossy(line)));
            });
            read.is_ok()
        })?;
        for (spec, _, _) in backend.processes() {
            let path = spec.dir.join(STDERR_FILE);
            watcher.follow(spec.name.clone(), Tail::from_end(&path)?, &path)?;
        }
        Ok(watcher)
    };
    watch().map_err(|error: std::io::Error| {
        Failure::Cluster(format!("cannot follow the nodes' output: {error}"))
    })
}

fn show(observation: &Observation) {
    match observation {
        Observation::Node { node, event } => {
            if let Some(text) = describe(&event.event) {
                note(&format!("{node:<9}| {text}"));
            }
        }
        Observation::Died { node, status, .. } | Observation::Fell { node, status, .. } => {
            note(&format!("{node:<9}| exited: {status}"));
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_make_no_good_directories_are_refused() {
        for name in ["chat", "a.b_c-1", "7"] {
            check_name(name).expect("fine");
        }
        for name in ["", ".", "..", ".hidden", "-x", "a/b", "a b", "ä"] {
            assert_eq!(check_name(name).expect_err(name).code(), 2);
        }
    }
}
