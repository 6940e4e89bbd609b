//! Client counts per server, for least-connections routing.
//!
//! The servers' own reports are authoritative, except that a recently routed client counts only at the server that it
//! was routed to. So a burst of clients spreads evenly before any of them appears in a report. These entries expire, so
//! the counts cannot drift.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::ids::{ClientId, ServerId};

#[derive(Debug, Default)]
pub(super) struct Occupancy {
    /// The clients in each server's last report.
    reported: BTreeMap<ServerId, BTreeSet<ClientId>>,
    /// The server that each client was recently routed to.
    routed: BTreeMap<ClientId, RecentRoute>,
    /// Expiry times of `routed`, oldest first. An entry is stale if its client has been routed again since.
    expiries: VecDeque<(Duration, ClientId)>,
    /// Number of clients at each server. Maintained incrementally, because recounting for every request would make a
    /// burst of n clients cost O(n²).
    counts: BTreeMap<ServerId, usize>,
}

#[derive(Debug, Clone, Copy)]
struct RecentRoute {
    server: ServerId,
    until: Duration,
}

impl Occupancy {
    /// Number of clients at `server`, excluding `requester`.
    pub(super) fn count(&self, server: ServerId, requester: ClientId) -> usize {
        let all = self.counts.get(&server).copied().unwrap_or(0);
        all - usize::from(self.counts_at(requester, server))
    }

    /// Records the clients that `server` reported.
    pub(super) fn report(&mut self, server: ServerId, clients: BTreeSet<ClientId>) {
        self.reported.insert(server, clients);
        let count = self.recount(server);
        self.counts.insert(server, count);
    }

    /// Records that `client` was routed to `server`, where it counts until `until`. Returns false if it was already
    /// routed there.
    pub(super) fn route(&mut self, client: ClientId, server: ServerId, until: Duration) -> bool {
        let before = self.routed.get(&client).map(|routed| routed.server);
        self.set_route(client, Some(RecentRoute { server, until }));
        self.expiries.push_back((until, client));
        before != Some(server)
    }

    /// Removes expired routes.
    pub(super) fn expire(&mut self, now: Duration) {
        while let Some(&(until, client)) = self.expiries.front() {
            if until > now {
                return;
            }
            self.expiries.pop_front();
            if self.routed.get(&client).is_some_and(|at| at.until == until) {
                self.set_route(client, None);
            }
        }
    }

    /// Replaces the route of `client` and updates the counts.
    fn set_route(&mut self, client: ClientId, routed: Option<RecentRoute>) {
        for server in self.counted_at(client) {
            let count = self.counts.entry(server).or_default();
            assert!(*count > 0, "{client} counts at {server}, whose count is 0");
            *count -= 1;
        }
        match routed {
            Some(routed) => self.routed.insert(client, routed),
            None => self.routed.remove(&client),
        };
        for server in self.counted_at(client) {
            *self.counts.entry(server).or_default() += 1;
        }
    }

    /// The servers at which `client` counts: its recent route, or else every server that reports it.
    fn counted_at(&self, client: ClientId) -> Vec<ServerId> {
        match self.routed.get(&client) {
            Some(routed) => vec![routed.server],
            None => (self.reported.iter())
                .filter(|(_, clients)| clients.contains(&client))
                .map(|(&server, _)| server)
                .collect(),
        }
    }

    fn counts_at(&self, client: ClientId, server: ServerId) -> bool {
        match self.routed.get(&client) {
            Some(routed) => routed.server == server,
            None => (self.reported.get(&server)).is_some_and(|clients| clients.contains(&client)),
        }
    }

    fn recount(&self, server: ServerId) -> usize {
        let routed_here = self.routed.values().filter(|at| at.server == server);
        let stay = (self.reported.get(&server).into_iter().flatten())
            .filter(|client| !self.routed.contains_key(client));
        routed_here.count() + stay.count()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Debug, Clone)]
    enum OccupancyOp {
        Report(u16, BTreeSet<u64>),
        Route(u64, u16),
        Wait(u64),
    }

    fn any_step() -> impl Strategy<Value = OccupancyOp> {
        prop_oneof![
            (1..4u16, prop::collection::btree_set(0..6u64, 0..6))
                .prop_map(|(server, clients)| OccupancyOp::Report(server, clients)),
            (0..6u64, 1..4u16).prop_map(|(client, server)| OccupancyOp::Route(client, server)),
            (1..1500u64).prop_map(OccupancyOp::Wait),
        ]
    }

    proptest! {
        #![proptest_config(test_settings::seeded(256))]

        /// Compares with a reference implementation that records every step and counts from scratch.
        #[test]
        fn counts_match_the_reference_implementation(steps in prop::collection::vec(any_step(), 0..80)) {
            let ttl = Duration::from_millis(2000);
            let mut occupancy = Occupancy::default();
            let mut now = Duration::ZERO;
            let mut reports: BTreeMap<u16, BTreeSet<u64>> = BTreeMap::new();
            let mut routes: Vec<(Duration, u64, u16)> = Vec::new();
            for step in steps {
                match step {
                    OccupancyOp::Report(server, clients) => {
                        let named = clients.iter().map(|&client| ClientId(client)).collect();
                        occupancy.report(ServerId(server), named);
                        reports.insert(server, clients);
                    }
                    OccupancyOp::Route(client, server) => {
                        occupancy.route(ClientId(client), ServerId(server), now + ttl);
                        routes.push((now, client, server));
                    }
                    OccupancyOp::Wait(milliseconds) => {
                        now += Duration::from_millis(milliseconds);
                        occupancy.expire(now);
                    }
                }
                let routed_to = |client: u64| routes.iter().rev()
                    .find(|&&(_, of, _)| of == client)
                    .filter(|&&(at, _, _)| at + ttl > now)
                    .map(|&(_, _, server)| server);
                for server in 1..4u16 {
                    let counted = |client: u64| match routed_to(client) {
                        Some(to) => to == server,
                        None => reports.get(&server).is_some_and(|listed| listed.contains(&client)),
                    };
                    for requester in 0..6u64 {
                        let others = (0..6u64).filter(|&client| client != requester && counted(client));
                        prop_assert_eq!(
                            occupancy.count(ServerId(server), ClientId(requester)),
                            others.count()
                        );
                    }
                }
            }
        }
    }
}
