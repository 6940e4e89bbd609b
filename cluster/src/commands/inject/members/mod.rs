//! Membership commands for a running chat: `members`, `add`, `remove` and `replace`.

mod change;
mod show;

use paxosctl_engine::fault::MembersChange;
use paxosctl_node::ids::format_servers;
use paxosctl_node::members::Members;

use crate::program::cli::MembersCommand;
use crate::program::exit::{Exit, Failure};
use crate::program::membership::{MembershipView, ServerEndpoints};
use crate::program::state::Clusters;

/// Shows or changes the membership.
pub fn members(clusters: &Clusters, args: MembersCommand) -> Result<Exit, Failure> {
    let (wanted, target, on) = match args {
        MembersCommand::Members { json, on } => {
            return show::show(clusters, on.cluster.as_deref(), json);
        }
        MembersCommand::Add { server, on } => (MembersChange::Add, server.to_string(), on),
        MembersCommand::Remove { target, on } => (MembersChange::Remove, target, on),
        MembersCommand::Replace { target, on } => (MembersChange::Replace, target, on),
    };
    change::change(clusters, on.cluster.as_deref(), wanted, &target)
}

/// Queries all servers for the membership.
///
/// # Errors
/// A server runs an older version, or no server reports the membership.
fn query_membership(endpoints: &ServerEndpoints) -> Result<(MembershipView, Members), Failure> {
    let membership = endpoints.query(None);
    if !membership.of_earlier_version.is_empty() {
        let servers = membership.of_earlier_version.iter().copied().collect();
        return Err(Failure::Cluster(format!(
            "an earlier version of paxosctl runs as {}, and does not support membership changes; restart all \
             servers: paxosctl restart all",
            format_servers(&servers)
        )));
    }
    match membership.members().cloned() {
        Some(members) => Ok((membership, members)),
        None => Err(Failure::Cluster(
            "no server reports the membership; `paxosctl ps` shows their state".into(),
        )),
    }
}
