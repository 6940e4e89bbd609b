//! Membership commands for a running chat: `members`, `add`, `remove` and `replace`.

mod change;
mod show;

use paxosctl_engine::fault::MembersChange;
use paxosctl_node::member_view::MembershipView;
use paxosctl_node::members::Members;

use super::outcome::Outcome;
use crate::cli::MembersCommand;
use crate::exit::{Exit, Failure};
use crate::membership::ServerEndpoints;
use crate::state::Clusters;

/// Shows or changes the membership.
pub fn members(clusters: &Clusters, args: MembersCommand) -> Result<Exit, Failure> {
    let (wanted, target, options) = match args {
        MembersCommand::Members { json, on } => {
            return show::show(clusters, on.cluster.as_deref(), json);
        }
        MembersCommand::Add { server, options } => {
            (MembersChange::Add, server.to_string(), options)
        }
        MembersCommand::Remove { target, options } => (MembersChange::Remove, target, options),
        MembersCommand::Replace { target, options } => (MembersChange::Replace, target, options),
    };
    Outcome::of(options.json, |outcome| {
        change::change(clusters, &options.on, wanted, &target, outcome)
    })
}

/// Queries all servers for the membership.
///
/// # Errors
/// No server reports the membership.
fn query_membership(endpoints: &ServerEndpoints) -> Result<(MembershipView, Members), Failure> {
    let membership = endpoints.query(None);
    match membership.members().cloned() {
        Some(members) => Ok((membership, members)),
        None => Err(Failure::Cluster(
            "no server reports the membership; `paxosctl ps` shows their state".into(),
        )),
    }
}
