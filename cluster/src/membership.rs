//! Queries the servers of a running chat.

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_node::io::ServerAddresses;
use paxosctl_node::member_view::{MemberReport, MembershipGoal, MembershipView};
use paxosctl_node::wire::{ClusterKey, ServerStatus};

use crate::process::NodeHosts;
use crate::status_client::{ObserverError, StatusClient};

/// Timeout for each response of a server.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Addresses and credentials for reaching the servers.
#[derive(Debug, Clone)]
pub struct ServerEndpoints {
    pub key: ClusterKey,
    /// Set if the servers run in isolated hosts.
    pub hosts: Option<NodeHosts>,
    pub places: ServerAddresses,
    /// Servers that are skipped because they would not respond.
    pub paused: BTreeSet<ServerId>,
}

impl ServerEndpoints {
    /// Queries all servers concurrently, and requests the change if one is given.
    pub fn query(&self, goal: Option<MembershipGoal>) -> MembershipView {
        let reports = self.query_each(|_, observer| {
            let ask = |request| observer.request(&request, Some).ok();
            Ok(MemberReport::query(goal, ask))
        });
        MembershipView {
            answers: reports
                .into_iter()
                .filter_map(|(_, report)| report)
                .collect(),
        }
    }

    /// The status of each server that responds.
    pub fn statuses(&self) -> Vec<ServerStatus> {
        let responses = self.query_each(|_, observer| observer.status());
        responses.into_iter().map(|(_, status)| status).collect()
    }

    /// Runs a query on all servers concurrently. Returns the successful results in ascending order of server.
    pub fn query_each<T: Send>(
        &self,
        query: impl Fn(ServerId, &mut StatusClient) -> Result<T, ObserverError> + Sync,
    ) -> Vec<(ServerId, T)> {
        let query = |server: ServerId, address| {
            let (hosts, name) = (self.hosts.as_ref(), server.to_string());
            let observer = StatusClient::reach(hosts, &name, address, self.key, RESPONSE_TIMEOUT);
            let response = observer.and_then(|mut observer| query(server, &mut observer));
            response.ok().map(|response| (server, response))
        };
        let query = &query;
        let targets = self.places.iter();
        let targets = targets.filter(|(server, _)| !self.paused.contains(server));
        thread::scope(|scope| {
            let threads: Vec<_> = targets
                .map(|(&server, &address)| scope.spawn(move || query(server, address)))
                .collect();
            let responses = threads.into_iter().filter_map(|thread| thread.join().ok());
            responses.flatten().collect()
        })
    }
}
