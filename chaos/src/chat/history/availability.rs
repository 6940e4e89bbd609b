//! Availability per client: the servers that could serve it, and so the periods in which its messages need no response.

use paxosctl_faults::ServerId;
use paxosctl_judge::OrderBy;

use super::Session;
use crate::saved::history::{Connectivity, push_span};

/// Guaranteed service level of one client over time, as start times ascending from 0.
pub(crate) struct Availability(Vec<(u64, ServiceLevel)>);

#[derive(PartialEq, Eq)]
enum ServiceLevel {
    /// The balancer could route a session to a serving server.
    Anywhere,
    /// The balancer may have been unable to route: only a session already at one of these servers was served.
    Only(Vec<ServerId>),
}

impl Connectivity {
    /// Computes the periods and servers for which this chat client was guaranteed service.
    pub(crate) fn availability(&self, client: &str) -> Availability {
        let mut availability: Vec<(u64, ServiceLevel)> = Vec::new();
        for &at_us in &self.change_times {
            let service_level = self.service_level(client, at_us);
            if availability
                .last()
                .is_none_or(|(_, last)| *last != service_level)
            {
                availability.push((at_us, service_level));
            }
        }
        Availability(availability)
    }

    fn service_level(&self, client: &str, at_us: u64) -> ServiceLevel {
        // Whichever server leads, a server connected to it must be reachable.
        let serving = self.serving(at_us).into_iter();
        let reachable: Vec<Vec<ServerId>> = serving
            .map(|servers| {
                let reachable = servers.into_iter();
                let reachable =
                    reachable.filter(|server| self.surely_connected(client, server, at_us));
                reachable.filter_map(|server| server.parse().ok()).collect()
            })
            .collect();
        let is_reachable =
            !reachable.is_empty() && reachable.iter().all(|servers| !servers.is_empty());
        // The balancer routes no client unless it is in contact with a quorum.
        let reaches_balancer = |server: usize| {
            let server = &self.servers[server];
            self.surely_connected("balancer", server, at_us)
        };
        let balancer_has_quorum = self.are_majority(at_us, reaches_balancer);
        if is_reachable && balancer_has_quorum && self.surely_connected(client, "balancer", at_us) {
            return ServiceLevel::Anywhere;
        }
        let always = reachable.into_iter().reduce(|mut always, servers| {
            always.retain(|server| servers.contains(server));
            always
        });
        ServiceLevel::Only(always.unwrap_or_default())
    }
}

impl Availability {
    /// Sorted, disjoint spans in which this session may have been unable to reach a serving server. None of its
    /// messages needs a response during them.
    pub fn unavailable_spans(&self, session: &Session) -> Vec<(u64, u64)> {
        let server_timeline = server_timeline(session);
        let mut spans = Vec::new();
        for (index, (from_us, service)) in self.0.iter().enumerate() {
            let to_us = self.0.get(index + 1).map_or(u64::MAX, |next| next.0);
            let ServiceLevel::Only(servers) = service else {
                continue;
            };
            let first = server_timeline.partition_point(|(since_us, _)| since_us <= from_us) - 1;
            let stays = (first..).zip(&server_timeline[first..]);
            for (stay, (since_us, server)) in stays.take_while(|(_, stay)| stay.0 < to_us) {
                let until_us = server_timeline
                    .get(stay + 1)
                    .map_or(u64::MAX, |next| next.0);
                let (from_us, to_us) = (*since_us.max(from_us), until_us.min(to_us));
                if from_us < to_us && !server.is_some_and(|server| servers.contains(&server)) {
                    push_span(&mut spans, from_us, to_us);
                }
            }
        }
        spans
    }
}

/// The session's server over time. A session retries a lost server until the balancer names another.
fn server_timeline(session: &Session) -> Vec<(u64, Option<ServerId>)> {
    let lost = session.reroutes.iter().map(|lost| (lost.at_us, lost.from));
    let joined = session.joins.iter();
    let joined = joined.map(|joined| (joined.at_us, Some(joined.server)));
    let mut server_timeline: Vec<_> = [(0, None)].into_iter().chain(lost).chain(joined).collect();
    server_timeline.order_by(|&(at_us, _)| at_us);
    server_timeline
}
