//! `down`: stops a cluster and waits until all its processes are gone.

use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::clock::monotonic;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::note;
use crate::process::tear_down;
use crate::state::{AnyCluster, Clusters};
use crate::supervisor::{Connection, Request};

/// Time allowed for the kernel to terminate killed processes.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Stops the named cluster, or every running cluster if `all` is set. Succeeds if nothing is running.
pub fn down(clusters: &Clusters, name: Option<&str>, all: bool) -> Result<Exit, Failure> {
    crate::stderr_queue::enable();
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
    let Some(cluster) = clusters.any(name)? else {
        note(&format!("nothing is running under the name `{name}`"));
        return Ok(());
    };
    let data = cluster.data_dir();
    clusters.require_visible(&cluster)?;
    let was_up = cluster.is_up();
    stop(clusters, &cluster)?;
    note(&if was_up {
        let data = data.display();
        format!("the cluster `{name}` is down; its data is kept in {data}")
    } else {
        format!(
            "the processes of the cluster `{name}` had already exited; it is now marked as down"
        )
    });
    Ok(())
}

/// Stops a cluster of this or an earlier release, or what is left of it, and waits until its processes are gone. The
/// caller holds the cluster's lock.
///
/// # Errors
/// A process is still running.
pub(super) fn stop(clusters: &Clusters, cluster: &AnyCluster) -> Result<(), Failure> {
    let name = cluster.name();
    let failed = |reason: String| {
        Failure::Cluster(format!(
            "the cluster `{name}` did not stop completely:\n{reason}"
        ))
    };
    let supervisor = cluster.supervisor();
    // A chat of control version 1 has no supervisor to ask. Its foreground `up` exits with the nodes.
    let serves = cluster.is_supervised() || matches!(cluster, AnyCluster::Kept(_));
    if serves && let Some(supervisor) = supervisor {
        let stopped = Connection::open(clusters, cluster, &Interrupt::default())
            .and_then(|mut connection| connection.request(&Request::Stop));
        // A supervisor that closed the connection is stopping for another reason.
        if stopped.is_err() && clusters.any(name)?.is_some() && supervisor.is_alive() {
            // The nodes die with it. If the signal fails, the wait below says so.
            let _ = kill(Pid::from_raw(supervisor.pid as i32), Signal::SIGKILL);
        }
    }
    let mut exiting = match cluster {
        AnyCluster::Chat(chat) => {
            for mut healer in clusters.healers(chat)? {
                healer.kill()?;
            }
            let stopped = tear_down(&mut chat.processes());
            stopped.map_err(|leftovers| failed(Failure::from(leftovers).to_string()))?;
            Vec::from_iter(supervisor)
        }
        AnyCluster::Kept(external) => external.processes(),
    };
    let deadline = monotonic() + EXIT_TIMEOUT;
    loop {
        exiting.retain(|process| process.is_alive());
        if exiting.is_empty() {
            return clusters.remove(name);
        }
        if monotonic() >= deadline {
            let pids = Vec::from_iter(exiting.iter().map(|process| process.pid.to_string()));
            let pids = pids.join(" ");
            return Err(failed(format!(
                "some processes are still running; inspect them with `ps {pids}`"
            )));
        }
        thread::sleep(POLL_INTERVAL);
    }
}
