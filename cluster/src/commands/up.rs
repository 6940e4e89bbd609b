//! `up`: starts a long-lived cluster.

pub(super) mod chat;
pub(super) mod external;
pub(super) mod source;

use std::path::{Path, PathBuf};
use std::sync::mpsc::channel;
use std::thread::Builder;

use paxosctl_engine::name::runs_dir_name;
use paxosctl_engine::plan::{DiskKind, Plan, add_arguments, shell_path};
use paxosctl_faults::ServerId;

use super::{down, ps, watch};
use crate::backend::external::PublishRequest;
use crate::cli::{DiskArg, UpArgs};
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::note;
use crate::process::Identity;
use crate::state::{AnyCluster, Clusters};
use crate::stderr_queue;
use crate::supervisor::run_detached;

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
    no_open: bool,
    /// Delete the data of an earlier cluster of this name.
    pub fresh: bool,
    /// Initial data: a directory with one subdirectory per server.
    pub on: Option<PathBuf>,
    /// Reconcile the servers' logs before starting.
    pub restored: bool,
    publish: Vec<PublishRequest>,
    /// The process with which the cluster ends.
    owner: Option<Identity>,
    json: bool,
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
                shell_path(&args.plan)
            )));
        }
        let name = args.name.unwrap_or_else(|| runs_dir_name(&plan.name));
        check_name(&name)?;
        let server_dirs = args.on.as_deref().map(count_server_dirs).transpose()?;
        let mut servers = args.servers.or(server_dirs);
        // A plan requests its size, whereas that of a system is only a default.
        if servers.is_none() && !args.fresh && !source::is_plan(&args.plan) {
            servers = stored_size(&clusters, &name, &plan);
        }
        if let Some(servers) = servers {
            source::check_size(&plan, servers)?;
            plan.cluster.servers = servers;
            let is_there = |leader: &ServerId| leader.0 <= servers;
            plan.cluster.first_leader = plan.cluster.first_leader.filter(is_there);
        }
        if let Some(arguments) = &args.arguments {
            let refusal = || Failure::Usage("the built-in chat takes no --arguments".into());
            let description = plan.system.description_mut().ok_or_else(refusal)?;
            add_arguments(description, plan.cluster.servers, arguments)
                .map_err(Failure::invalid_plan)?;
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
        let watcher = (args.watch && !args.detach).then(std::process::id);
        let owner = args.owner.or(watcher).map(|pid| {
            let unknown = || Failure::Usage(format!("--owner: there is no process {pid}"));
            Identity::from_pid(pid).ok_or_else(unknown)
        });
        Ok(UpRequest {
            plan,
            name,
            // This process serves the dashboard.
            detach: args.detach || args.watch,
            watch: args.watch.then_some(match args.detach {
                true => AfterWatch::Keep,
                false => AfterWatch::Stop,
            }),
            no_open: args.no_open,
            fresh: args.fresh,
            on: args.on,
            restored: args.restored,
            publish: args.publish,
            owner: owner.transpose()?,
            json: args.json,
            clusters,
        })
    }
}

/// The number of servers with which the plan's system can resume the cluster's data. A file that cannot be read is
/// reported later, under the cluster's lock.
fn stored_size(clusters: &Clusters, name: &str, plan: &Plan) -> Option<u16> {
    let Some(description) = plan.system.description() else {
        return Some(clusters.formation(name).ok()??.servers);
    };
    let stored = clusters.disks(name).ok()??;
    let fits = stored.system == description.name && description.check_size(stored.servers).is_ok();
    fits.then_some(stored.servers)
}

/// The error for stored data that the request does not fit. The remedies that keep the data come first, beginning with
/// `--servers` if the data can be resumed with `size` servers.
fn data_conflict(request: &UpRequest, contents: &str, size: Option<usize>) -> Failure {
    let resume = match size {
        Some(_) if request.on.is_some() => "`up` without `--on` resumes it, ".to_owned(),
        Some(size) => format!("`--servers {size}` resumes it, "),
        None => String::new(),
    };
    Failure::Usage(format!(
        "{} contains data of {contents}; {resume}`--name` starts another cluster, `--fresh` deletes it",
        request.clusters.cluster_dir(&request.name).display()
    ))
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
    stderr_queue::enable();
    let watched = watch::cluster(clusters, name, None, request.no_open);
    // If the dashboard ended without a signal or failure, another command already stopped the cluster.
    if after_watch == AfterWatch::Stop && watched.is_err() {
        down::down(clusters, Some(name), false)?;
    }
    watched
}

/// Starts the cluster and its supervisor. In the foreground, prints the nodes' events until Ctrl-C or `down`; detached,
/// returns once they are ready.
fn start(request: &UpRequest) -> Result<Exit, Failure> {
    let (clusters, name) = (&request.clusters, request.name.as_str());
    let start = |interrupt: &Interrupt| {
        stderr_queue::enable();
        match request.plan.system.description() {
            Some(description) => external::start(request, description, interrupt),
            None => chat::start(request, interrupt),
        }
    };
    if request.detach {
        run_detached(|handoff| {
            handoff.set(start(&Interrupt::install()?)?);
            Ok(Exit::Success)
        })?;
        if request.json {
            ps::show(clusters, Some(name), true)?;
        }
        return Ok(Exit::Success);
    }
    let interrupt = Interrupt::install()?;
    let supervisor = start(&interrupt)?;
    let _stderr = chat::forward_stderr(clusters, name)?;
    let (failures, status_failure) = channel();
    if request.json {
        // A full stdout blocks the thread that prints, which must not be the thread that stops the cluster.
        let (clusters, name, interrupt) = (clusters.clone(), name.to_owned(), interrupt.clone());
        let print_status = move || {
            if let Err(failure) = ps::show(&clusters, Some(&name), true) {
                let _ = failures.send(failure);
                interrupt.cancel();
            }
        };
        let spawned = Builder::new().name("status".into()).spawn(print_status);
        spawned.map_err(|error| Failure::Cluster(format!("cannot start a thread: {error}")))?;
    }
    supervisor.wait(&interrupt)?;
    if let Ok(failure) = status_failure.try_recv() {
        return Err(failure);
    }
    note(&format!("the cluster `{name}` is down"));
    // Ctrl-C is the normal way to stop a foreground cluster, but scripts still need the exit code.
    interrupt.check()?;
    Ok(Exit::Success)
}

/// # Errors
/// The cluster is already running, fully or in part. The remains of a dead cluster are cleaned up instead.
pub(super) fn refuse_if_up(clusters: &Clusters, name: &str) -> Result<(), Failure> {
    let Some(cluster) = clusters.any(name)? else {
        return Ok(());
    };
    clusters.require_visible(&cluster)?;
    if !cluster.is_up() {
        let data = cluster.data_dir();
        note(&format!(
            "the processes of an earlier cluster `{name}` are gone; its data is in {}",
            data.display()
        ));
        return down::stop(clusters, &cluster);
    }
    let usage = match cluster {
        _ if !cluster.is_current() => "an earlier release of paxosctl runs it".to_owned(),
        AnyCluster::Chat(_) => format!("`paxosctl chat --cluster {name}` joins it"),
        AnyCluster::Kept(_) => format!("`paxosctl ps {name}` shows it"),
    };
    Err(Failure::Cluster(format!(
        "the cluster `{name}` is already running; {usage}, `paxosctl down {name}` stops it, `--name` starts \
         another one"
    )))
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
