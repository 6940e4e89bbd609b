//! `down`: stops a cluster and waits until all its processes are gone.

use std::thread;
use std::time::Duration;

use crate::program::clock::monotonic;
use crate::program::exit::{Exit, Failure};
use crate::program::interrupt::Interrupt;
use crate::program::output::note;
use crate::program::process::tear_down;
use crate::program::state::{
    AnyCluster, Clusters, RunningCluster, SupervisedCluster, kill_healers,
};
use crate::program::supervisor::{Connection, Request};

/// Time allowed for the kernel to terminate killed processes.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Stops the named cluster, or every running cluster if `all` is set. Succeeds if nothing is running.
pub fn down(clusters: &Clusters, name: Option<&str>, all: bool) -> Result<Exit, Failure> {
    let picked = if all {
        clusters.all()?
    } else {
        let hint = "`paxosctl down NAME`, or stop all: `paxosctl down --all`";
        clusters.pick(name, hint)?.into_iter().collect()
    };
    if picked.is_empty() {
        note(&clusters.nothing_up(name)?);
    }
    // A failure to stop one cluster does not prevent stopping the others.
    let failures: Vec<String> = (picked.iter())
        .filter_map(|cluster| stop_cluster(clusters, cluster.name()).err())
        .map(|failure| failure.to_string())
        .collect();
    if failures.is_empty() {
        Ok(Exit::Success)
    } else {
        Err(Failure::Cluster(failures.join("\n")))
    }
}

fn stop_cluster(clusters: &Clusters, name: &str) -> Result<(), Failure> {
    let _lock = clusters.lock_waiting(name)?;
    // Look again: another command may have stopped the cluster before we took the lock.
    match clusters.any(name)? {
        None => {
            note(&format!("nothing is running under the name `{name}`"));
            Ok(())
        }
        Some(AnyCluster::Chat(cluster)) => stop_chat(clusters, &cluster),
        Some(AnyCluster::Kept(cluster)) => {
            let was_up = stop_supervised(clusters, &cluster)?;
            note(&match was_up {
                true => format!(
                    "the cluster `{name}` is down; its data is kept in {}",
                    cluster.nodes.display()
                ),
                false => format!(
                    "the supervisor of the cluster `{name}` had been killed, which stopped all its nodes; the \
                     cluster is now marked as down"
                ),
            });
            Ok(())
        }
    }
}

fn stop_chat(clusters: &Clusters, cluster: &RunningCluster) -> Result<(), Failure> {
    let name = &cluster.name;
    clusters.require_visible(cluster)?;
    let mut processes = cluster.processes();
    let count = processes.len();
    tear_down(&mut processes).map_err(|leftovers| {
        let left = Failure::from(leftovers);
        Failure::Cluster(format!(
            "the cluster `{name}` did not stop completely:\n{left}"
        ))
    })?;
    clusters.remove(name)?;
    if count == 0 {
        note(&format!(
            "the processes of the cluster `{name}` had already exited; it is now marked as down"
        ));
    } else {
        note(&format!(
            "the cluster `{name}` is down ({count} processes stopped); its data is kept in {}",
            cluster.nodes_dir().display()
        ));
    }
    Ok(())
}

/// Stops a supervised cluster and waits until its processes are gone. Returns whether it was running.
///
/// # Errors
/// A process is still running.
pub(super) fn stop_supervised(
    clusters: &Clusters,
    cluster: &SupervisedCluster,
) -> Result<bool, Failure> {
    clusters.require_supervised_visible(cluster)?;
    let was_up = cluster.is_up();
    if was_up {
        let interrupt = Interrupt::default();
        let ended = Connection::open(clusters, cluster, &interrupt).and_then(|mut supervisor| {
            let healers = supervisor.status()?.in_force.healers;
            supervisor.request(&Request::End)?;
            Ok(healers)
        });
        match ended {
            Ok(healers) => kill_healers(healers)?,
            // Killing the supervisor also terminates the whole cluster.
            Err(_) => cluster.kill()?,
        }
    }
    let deadline = monotonic() + EXIT_TIMEOUT;
    while !cluster.is_gone() {
        if monotonic() >= deadline {
            return Err(Failure::Cluster(format!(
                "the cluster `{}` did not stop completely: some processes survived SIGKILL; inspect them with `ps {}`",
                cluster.name,
                cluster.live_pids().join(" ")
            )));
        }
        thread::sleep(POLL_INTERVAL);
    }
    clusters.remove_supervised(&cluster.name)?;
    Ok(was_up)
}
