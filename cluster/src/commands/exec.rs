//! `exec`: runs a command in a node's network, mount and PID namespaces. A node with an image shows the image's files.

use std::collections::BTreeMap;
use std::env::vars_os;
use std::ffi::{OsStr, OsString};

use paxosctl_hosts::{enter, enter_image};

use super::services::ServiceNames;
use crate::cli::ExecArgs;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::state::{AnyCluster, Clusters};
use crate::supervisor::{Connection, Request, Response};

/// Runs the command to completion and exits with its exit code.
pub fn exec(clusters: &Clusters, args: ExecArgs) -> Result<Exit, Failure> {
    let name = args.cluster.as_deref();
    let hint = "`paxosctl exec --cluster NAME`";
    let cluster = match clusters.open(name, hint)? {
        Some(cluster @ AnyCluster::Kept(_)) => cluster,
        Some(AnyCluster::Chat(cluster)) => {
            return Err(Failure::Usage(format!(
                "the nodes of the Paxos chat `{}` are ordinary local processes, so run the command directly",
                cluster.name
            )));
        }
        None => {
            let nothing = clusters.nothing_up(name)?;
            let start = "`paxosctl up etcd -d` starts a cluster";
            return Err(Failure::Cluster(format!("{nothing}; {start}")));
        }
    };
    let mut supervisor = Connection::open(clusters, &cluster, &Interrupt::default())?;
    let services = ServiceNames::load(clusters, cluster.name()).unwrap_or_default();
    // A service with replicas means the first of them, as in `docker compose exec`.
    let node = services.nodes(&args.node).swap_remove(0);
    let Response::Entry(entry) = supervisor.request(&Request::Enter { node })? else {
        return Err(supervisor.unexpected_response());
    };
    drop(supervisor);
    let status = match entry.image.filter(|_| !args.host) {
        Some((dir, env)) => {
            let terminal = vars_os().filter(|(name, _)| name == "TERM");
            enter_image(
                entry.init_pid,
                &dir,
                &args.command,
                terminal.chain(env).collect(),
            )
        }
        None => enter(
            entry.init_pid,
            &entry.dir,
            &args.command,
            environment(vars_os(), entry.env),
        ),
    };
    match status {
        Ok(0) => Ok(Exit::Success),
        // The command has printed its own error.
        Ok(code) => Err(Failure::Told {
            code: u8::try_from(code).unwrap_or(u8::MAX),
        }),
        Err(error) => Err(error.into()),
    }
}

/// The caller's environment, overridden by the node's. The two `PATH` values are joined.
fn environment(
    ours: impl Iterator<Item = (OsString, OsString)>,
    nodes: Vec<(OsString, OsString)>,
) -> Vec<(OsString, OsString)> {
    let mut env: BTreeMap<OsString, OsString> =
        ours.filter(|(name, _)| is_inherited(name)).collect();
    for (name, mut value) in nodes {
        if name == "PATH"
            && let Some(own) = env.get(&name).filter(|own| **own != value)
        {
            value = [own, &value].map(OsString::as_os_str).join(OsStr::new(":"));
        }
        env.insert(name, value);
    }
    env.into_iter().collect()
}

/// Whether a command inherits a variable. Variables that name unreachable locations are dropped: the node has its own
/// home directory and no route to a proxy.
fn is_inherited(name: &OsStr) -> bool {
    let name = name.to_string_lossy().to_lowercase();
    let is_path = ["home", "tmpdir", "pwd", "oldpwd"].contains(&name.as_str());
    !is_path && !name.starts_with("xdg_") && !name.ends_with("_proxy")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_variables_override_and_paths_are_joined() {
        let variables = |text: &str| -> Vec<(OsString, OsString)> {
            let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
            pairs
                .map(|(name, value)| (name.into(), value.into()))
                .collect()
        };
        let ours = variables("PATH=/usr/bin TERM=xterm A=1 HOME=/root");
        let env = environment(ours.into_iter(), variables("PATH=/usr/sbin A=2"));
        assert_eq!(env, variables("A=2 PATH=/usr/bin:/usr/sbin TERM=xterm"));
    }

    #[test]
    fn host_paths_and_proxies_are_not_inherited() {
        for (name, inherited) in [
            ("PATH", true),
            ("TERM", true),
            ("ETCDCTL_API", true),
            ("HOME", false),
            ("XDG_RUNTIME_DIR", false),
            ("https_proxy", false),
            ("NO_PROXY", false),
        ] {
            assert_eq!(is_inherited(OsStr::new(name)), inherited, "{name}");
        }
    }
}
