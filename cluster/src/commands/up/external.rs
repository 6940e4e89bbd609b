//! `up` for an external system.

use std::path::Path;

use paxosctl_engine::plan::{DiskKind, Plan};
use paxosctl_engine::system::Description;
use paxosctl_engine::under_test::{Observation, Readiness};
use paxosctl_text::sanitize;

use super::super::event_format::count;
use super::{UpRequest, data_conflict, refuse_if_up, report_ready, stored_size};
use crate::backend::external::{
    ExternalBackend, InitialData, StartError, missing_programs, restore_data,
};
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::output::note;
use crate::plans;
use crate::randomness::default_seed;
use crate::state::{self, Clusters, RecordHeader, SupervisedCluster};
use crate::supervisor::{
    Publisher, Supervised, SupervisedExternal, SupervisedSystem, Supervisor, log,
};

/// Starts the servers and their supervisor.
pub(super) fn start(
    request: &UpRequest,
    description: &Description,
    interrupt: &Interrupt,
) -> Result<Supervisor, Failure> {
    if request.restored {
        return Err(Failure::Usage(format!(
            "--restored applies only to the Paxos chat, not to {}",
            sanitize(&description.name)
        )));
    }
    let missing = missing_programs(description);
    if !missing.is_empty() {
        return Err(StartError::Missing(missing).into());
    }
    let (name, clusters) = (request.name.as_str(), &request.clusters);
    if request.plan.cluster.members.is_some() {
        return Err(Failure::Usage("`cluster.members` needs `paxosctl run`, because only a plan changes the members of an external system".into()));
    }
    let _lock = clusters.lock_waiting(name)?;
    refuse_if_up(clusters, name)?;
    let dir = clusters.cluster_dir(name);
    let disks = disks(request, description)?;
    // The plan's traffic and clients are for runs; here the user drives the cluster.
    let mut plan = request.plan.clone();
    plan.traffic.clear();
    plan.cluster.clients.clear();
    plan.cluster.own_servers.clear();
    if plan.needs_disks() {
        // Any manual disk fault may follow.
        plan.cluster.disk = Some(DiskKind::Breakable);
    }
    plan.cluster.clocks.get_or_insert_default();
    // `respond` may follow, and a connection can be decoded only from its first byte.
    plan.requests_calls = true;
    let seed = plan.seed.map_or_else(default_seed, Ok)?;
    let servers = plan.cluster.servers;
    note(&format!(
        "starting the cluster `{name}`: {} of {}",
        count(servers.into(), "server"),
        sanitize(&description.name)
    ));
    let started = ExternalBackend::start_cluster(
        &plan,
        description,
        &dir,
        disks,
        seed,
        interrupt.clone(),
        &mut note,
    );
    let mut cluster = started.map_err(|error| match disks {
        InitialData::Lived
            if request.on.is_none() && !matches!(error, StartError::Interrupted { .. }) =>
        {
            Failure::Cluster(format!(
                "{error}\nthe servers were started on the data of an earlier `up`; `--name` starts another \
                 cluster, `--fresh` deletes the data"
            ))
        }
        _ => error.into(),
    })?;
    cluster.set_interactive();
    clusters.write_disks(name, &state::StoredSystem::new(&description.name, servers))?;
    let leader = cluster.status().leader;
    let publisher = Publisher::start(&cluster, &request.publish)?;
    for mapping in publisher.iter().flat_map(|publisher| &publisher.mappings) {
        note(&format!(
            "{}: port {} is published at {}",
            mapping.node, mapping.port, mapping.address
        ));
    }
    let mut supervised = supervised(cluster, publisher, &plan, name, clusters);
    supervised.owner = request.owner;
    if !request.detach {
        supervised.on_observation = show;
    }
    let supervisor = Supervisor::start(supervised)?;
    let leads = leader.map(|leader| format!("{leader} is the leader"));
    let stops = (!request.detach).then(|| "Ctrl-C stops it".to_owned());
    let facts: Vec<String> = leads.into_iter().chain(stops).collect();
    report_ready(clusters, name, &facts.join("; "), |on, other| {
        format!(
            "paxosctl ps{other}\n  paxosctl exec{on} s1 -- sh\n  paxosctl kill{on} s1\n  \
             paxosctl down{other}"
        )
    })?;
    Ok(supervisor)
}

/// Prepares a running system for its supervisor.
pub(in crate::commands) fn supervised(
    backend: ExternalBackend,
    publisher: Option<Publisher>,
    plan: &Plan,
    name: &str,
    clusters: &Clusters,
) -> Supervised {
    let state = SupervisedCluster::here(
        name,
        plan.system.name(),
        plans::stable_path(&plan.path),
        backend.dir().to_owned(),
        backend.nodes().init_processes(),
    );
    let header = RecordHeader::for_external(&state, plan);
    let external = SupervisedExternal::new(backend, publisher, state);
    Supervised::new(
        SupervisedSystem::External(Box::new(external)),
        header,
        clusters,
    )
}

/// Prepares the data directories, and returns whether the servers resume from existing data.
fn disks(request: &UpRequest, description: &Description) -> Result<InitialData, Failure> {
    let (name, clusters) = (request.name.as_str(), &request.clusters);
    let dir = clusters.cluster_dir(name);
    let servers = request.plan.cluster.servers;
    if let Some(from) = &request.on {
        let resolve =
            |path: &Path| (path.canonicalize()).map_err(|error| Failure::file("read", path, error));
        let cluster_dir = resolve(&dir)?;
        let mut sources = vec![from.clone()];
        sources.extend((1..=servers).map(|server| from.join(format!("s{server}"))));
        sources.retain(|source| source.exists());
        for source in sources {
            if resolve(&source)?.starts_with(&cluster_dir) {
                return Err(Failure::Usage(format!(
                    "{} is inside the cluster's own directory; `--name` starts another cluster on it",
                    source.display()
                )));
            }
        }
    }
    let start_anew = || {
        clusters.delete_data(name)?;
        let Some(from) = &request.on else {
            return Ok(InitialData::Empty);
        };
        let copied = restore_data(&request.plan, &dir, from);
        copied.map_err(|error| Failure::file("copy", from, error))?;
        Ok(InitialData::Lived)
    };
    if request.fresh {
        return start_anew();
    }
    if let Some(chat) = clusters.formation(name)? {
        let contents = format!(
            "a Paxos chat with {}",
            count(chat.members().len(), "server")
        );
        return Err(data_conflict(request, &contents, None));
    }
    match clusters.disks(name)? {
        Some(disks)
            if request.on.is_none()
                && disks == state::StoredSystem::new(&description.name, servers) =>
        {
            Ok(InitialData::Lived)
        }
        Some(disks) => {
            let stored = count(disks.servers.into(), "server");
            let contents = format!("{stored} of {}", sanitize(&disks.system));
            let size = stored_size(clusters, name, &request.plan);
            Err(data_conflict(request, &contents, size.map(usize::from)))
        }
        // Any leftover data is from servers that never became ready.
        None => start_anew(),
    }
}

/// Prints leader changes, readiness and process exits.
fn show(observation: &Observation) {
    match observation {
        Observation::Leader {
            server: Some(server),
            ..
        } => log(&format!("{server:<9}| is the leader")),
        Observation::Leader { server: None, .. } => log("         | no leader"),
        Observation::Readiness(Readiness {
            server,
            is_ready: true,
            ..
        }) => log(&format!("{server:<9}| is ready again")),
        Observation::Died {
            node,
            status,
            last_lines,
        } => {
            log(&format!("{node:<9}| exited: {status}"));
            for line in last_lines.iter().rev().take(3).rev() {
                log(&format!("{node:<9}| {}", paxosctl_text::message(line)));
            }
        }
        _ => {}
    }
}

/// A plan for a system that has none: three servers, without traffic or faults.
///
/// # Errors
/// The built-in plan text is invalid, which a test rules out.
pub(super) fn default_plan(description: Description, path: &Path) -> Result<Plan, Failure> {
    const TEXT: &str = "version: 1\nname: system\ncluster: {servers: 3}\n";
    let mut plan = paxosctl_engine::plan::parse(path, TEXT).map_err(Failure::invalid_plan)?;
    plan.name.clone_from(&description.name);
    plan.cluster.servers = description.default_size();
    plan.workload = description.workloads.first().copied().unwrap_or_default();
    plan.system = paxosctl_engine::system::System::Described(Box::new(description));
    Ok(plan)
}
