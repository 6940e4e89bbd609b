//! `up` for the chat.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use paxosctl_engine::plan::{DiskKind, Plan};
use paxosctl_engine::under_test::Observation;
use paxosctl_node::ids::format_servers;
use paxosctl_node::io::RealDisk;
use paxosctl_node::wal::{self, Disk};

use super::super::event_format::{count, describe};
use super::{UpRequest, data_conflict, refuse_if_up, report_ready};
use crate::backend::chat::{ChatBackend, ClusterSpec};
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::output::note;
use crate::plans;
use crate::process::{FileWatcher, Runtime, STDERR_FILE, Tail};
use crate::randomness::{default_seed, random_u64};
use crate::state::{Clusters, Formation, RecordHeader};
use crate::supervisor::{Supervised, SupervisedChat, SupervisedSystem, Supervisor, log};

/// Starts the balancer, the servers and their supervisor.
pub(super) fn start(request: &UpRequest, interrupt: &Interrupt) -> Result<Supervisor, Failure> {
    if request.on.is_some() {
        return Err(Failure::Usage(
            "--on applies only to external systems, not to the Paxos chat".into(),
        ));
    }
    if !request.publish.is_empty() {
        note(
            "--publish has no effect on the chat, which already listens on loopback; `paxosctl ps` shows its addresses",
        );
    }
    let name = request.name.as_str();
    let clusters = &request.clusters;
    let _lock = clusters.lock_waiting(name)?;
    refuse_if_up(clusters, name)?;
    let dir = clusters.cluster_dir(name);
    if request.fresh {
        clusters.delete_data(name)?;
    }
    let formation = formation(request)?;
    if request.restored {
        reconcile_logs(&dir, &formation)?;
    }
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
    let balancer = backend.balancer_address();
    let mut supervised = supervised(backend, &request.plan, name, clusters);
    supervised.owner = request.owner;
    let fact = if request.detach {
        format!("balancer at {balancer}")
    } else {
        supervised.on_observation = show;
        "Ctrl-C stops it".to_owned()
    };
    let supervisor = Supervisor::start(supervised)?;
    report_ready(clusters, name, &fact, |on, other| {
        format!("paxosctl chat{on} --name YOU\n  paxosctl ps{other}\n  paxosctl down{other}")
    })?;
    Ok(supervisor)
}

/// Prepares a running chat for its supervisor.
pub(in crate::commands) fn supervised(
    backend: ChatBackend,
    plan: &Plan,
    name: &str,
    clusters: &Clusters,
) -> Supervised {
    let chat = SupervisedChat::new(backend, name, &plans::stable_path(&plan.path));
    let header = RecordHeader::now(chat.state());
    Supervised::new(SupervisedSystem::Chat(Box::new(chat)), header, clusters)
}

/// The cluster's identity and members on disk: from an earlier `up`, or new.
fn formation(request: &UpRequest) -> Result<Formation, Failure> {
    let (name, servers) = (request.name.as_str(), request.plan.cluster.servers);
    if let Some(disks) = request.clusters.disks(name)? {
        return Err(data_conflict(request, &disks.system, None));
    }
    if let Some(earlier) = request.clusters.formation(name)? {
        let members = earlier.members();
        // The membership may have changed since the cluster was started from this plan.
        if [usize::from(earlier.servers), members.len()].contains(&servers.into()) {
            return Ok(earlier);
        }
        let stored = count(members.len(), "server");
        let contents = format!("a Paxos chat with {stored}, not {servers}");
        return Err(data_conflict(request, &contents, Some(members.len())));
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

/// Forwards the nodes' stderr, if the cluster is a chat.
pub(super) fn forward_stderr(
    clusters: &Clusters,
    name: &str,
) -> Result<Option<FileWatcher<String>>, Failure> {
    let Some(cluster) = clusters.read(name)? else {
        return Ok(None);
    };
    let watch = || {
        let mut watcher = FileWatcher::start(|node: &String, tail| {
            let read = tail.read(|line| {
                note(&format!("{node:<9}| {}", String::from_utf8_lossy(line)));
            });
            read.is_ok()
        })?;
        for node in &cluster.nodes {
            let path = node.dir.join(STDERR_FILE);
            watcher.follow(node.name.clone(), Tail::from_end(&path)?, &path)?;
        }
        Ok(Some(watcher))
    };
    watch().map_err(|error: std::io::Error| {
        Failure::Cluster(format!("cannot follow the nodes' output: {error}"))
    })
}

fn show(observation: &Observation) {
    match observation {
        Observation::Node { node, event } => {
            if let Some(text) = describe(&event.event) {
                log(&format!("{node:<9}| {text}"));
            }
        }
        Observation::Died { node, status, .. } | Observation::Fell { node, status, .. } => {
            log(&format!("{node:<9}| exited: {status}"));
        }
        _ => {}
    }
}
