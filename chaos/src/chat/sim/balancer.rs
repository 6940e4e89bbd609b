//! The simulated balancer process.

use std::time::Duration;

use paxosctl_node::balancer::{Balancer, Config, Effects, Timing};
use paxosctl_node::event::Event;
use paxosctl_node::ids::ConnId;
use paxosctl_node::wire::BalancerMessage;

use super::network::Packet;
use super::node::ProcessKind;
use super::queue::ProcessRun;
use super::world::Simulation;
use crate::saved::history::micros;

pub(super) struct BalancerProcess {
    balancer: Balancer,
}

/// Converts a connection index to the id that nodes use.
pub(super) fn conn_id(conn: usize) -> ConnId {
    ConnId(conn as u64 + 1)
}

/// Inverse of [`conn_id`].
pub(super) fn conn_index(id: ConnId) -> Option<usize> {
    usize::try_from(id.0.checked_sub(1)?).ok()
}

impl BalancerProcess {
    pub fn new(servers: u16) -> BalancerProcess {
        BalancerProcess {
            balancer: Balancer::new(Config {
                servers,
                timing: Timing::default(),
            }),
        }
    }
}

impl Simulation {
    pub(super) fn with_balancer(
        &mut self,
        run: ProcessRun,
        call: impl FnOnce(&mut Balancer, Duration) -> Effects,
    ) {
        let now_us = self.now_us;
        let Some(process) = self.running(run) else {
            return;
        };
        let now = Duration::from_micros(now_us - process.started_us);
        let ProcessKind::Balancer(running) = &mut process.kind else {
            return;
        };
        let effects = call(&mut running.balancer, now);
        let next = running.balancer.next_tick();
        let started_us = process.started_us;
        if !effects.events.is_empty() {
            if !self.permit_effect(run) {
                return;
            }
            self.report_all(run.node, effects.events);
        }
        for (id, response) in effects.answers {
            if !self.permit_effect(run) {
                return;
            }
            if let Some(conn) = conn_index(id)
                && self.conns.get(conn).is_some_and(|conn| conn.ends[1] == run)
            {
                self.send(conn, 1, Packet::FromBalancer(response));
            }
        }
        if let Some(next) = next {
            self.wake_at(run, started_us + micros(next));
        }
    }

    pub(super) fn start_balancer(&mut self, run: ProcessRun) {
        let address = "balancer".into();
        self.report(run.node, Event::Ready { address });
        self.wake_balancer(run);
    }

    pub(super) fn wake_balancer(&mut self, run: ProcessRun) {
        self.with_balancer(run, Balancer::tick);
    }

    pub(super) fn balancer_receive(
        &mut self,
        run: ProcessRun,
        conn: usize,
        message: BalancerMessage,
    ) {
        // Ignore a delayed message that arrives after its connection closed.
        if self.conns[conn].open[1] {
            self.with_balancer(run, |balancer, now| {
                balancer.handle(now, conn_id(conn), message)
            });
        }
    }

    pub(super) fn balancer_conn_closed(&mut self, run: ProcessRun, conn: usize) {
        self.with_balancer(run, |balancer, now| balancer.closed(now, conn_id(conn)));
    }
}
