//! `chat`: selects a running cluster and starts the chat client.

use nix::unistd::{User, getuid};
use paxosctl_engine::name;
use paxosctl_engine::plan::shell_quote;

use crate::chat_ui::{self, ChatError, ChatOptions};
use crate::cli::ChatArgs;
use crate::exit::{Exit, Failure};
use crate::state::{Clusters, RunningCluster};

/// Joins the chat of a running cluster.
pub fn chat(args: ChatArgs, clusters: Clusters) -> Result<Exit, Failure> {
    let name = match args.name {
        Some(name) => name,
        None => std::env::var("USER")
            .ok()
            .filter(|user| !user.is_empty())
            .or_else(|| Some(User::from_uid(getuid()).ok()??.name))
            .ok_or_else(|| {
                Failure::Usage(
                    "cannot determine your user name; use `paxosctl chat --name NAME`".into(),
                )
            })?,
    };
    let name = name::parse_client_name(&name)
        .map_err(|error| Failure::Usage(format!("{error}; choose another: `--name NAME`")))?;
    let hint = "`paxosctl chat --cluster NAME`";
    let cluster = clusters.open(args.cluster.as_deref(), hint)?;
    let cluster = cluster
        .map(|cluster| {
            cluster.chat("is not the Paxos chat; `paxosctl exec s1 -- COMMAND` runs that system's own client")
        })
        .transpose()?;
    let Some(cluster) = cluster.filter(RunningCluster::is_up) else {
        return Err(Failure::Cluster(match args.cluster {
            None => {
                "no cluster is running in this directory; start one: `paxosctl up PLAN -d`".into()
            }
            Some(name) => format!(
                "no cluster `{name}` is running in this directory; `paxosctl ps` shows what is running, `paxosctl up \
                 PLAN -d --name {name}` starts it",
                name = shell_quote(&name)
            ),
        }));
    };
    chat_ui::run(ChatOptions {
        name,
        cluster: cluster.key()?,
        balancer: cluster.balancer,
        cluster_name: cluster.name,
        clusters,
    })
    .map_err(|error| match error {
        ChatError::Interrupted => Failure::Interrupted {
            signal: nix::libc::SIGINT,
        },
        other => Failure::Cluster(other.to_string()),
    })?;
    Ok(Exit::Success)
}
