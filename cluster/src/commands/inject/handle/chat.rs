//! The part of a chat's state that only its servers know.

use paxosctl_engine::name;
use paxosctl_engine::schedule::ClusterView;
use paxosctl_node::wire::ServerStatus;

/// Adds the leader and the clients to a view.
pub(super) fn complete_view(view: &mut ClusterView, statuses: &[ServerStatus]) {
    view.leader = statuses
        .iter()
        .filter_map(|status| status.leader.filter(|b| b.owner() == Some(status.server)))
        .max()
        .and_then(|ballot| ballot.owner())
        .map(|leader| leader.to_string());
    for status in statuses {
        for client in &status.clients {
            // A name that is invalid in a plan cannot be a selector either.
            let is_selectable = name::parse_client_name(&client.name).is_ok();
            if is_selectable && !view.clients.contains(&client.name) {
                view.clients.push(client.name.clone());
                let server = status.server.to_string();
                view.server_of.insert(client.name.clone(), server);
            }
        }
    }
    view.clients.sort();
}
