//! Dispatches messages and connection events to the process that handles them.

use paxosctl_faults::ServerId;

use super::network::{Packet, Route, RouteStatus};
use super::node::ProcessKind;
use super::queue::{ConnEnd, NodeIndex, ProcessRun, SimEvent};
use super::world::Simulation;
use crate::saved::history::micros;

impl Simulation {
    /// Delivers a message to its destination process.
    pub(super) fn deliver(&mut self, conn: usize, from: ConnEnd, packet: Packet) {
        let connection = &self.conns[conn];
        let (run, route, incarnation) = (
            connection.ends[1 - from],
            connection.route,
            connection.incarnation,
        );
        let sender = connection.ends[from].node;
        if self.running(run).is_none() {
            return;
        }
        match packet {
            Packet::Peer(message) => {
                let from = ServerId(sender as u16);
                self.server_receive_from_peer(run, from, incarnation, message);
            }
            Packet::ToServer(message) => self.server_receive_from_client(run, conn, message),
            Packet::ToBalancer(message) => self.balancer_receive(run, conn, message),
            Packet::ToClient(message) => {
                if let Route::Server(server) = route {
                    self.client_receive(run, server, message);
                }
            }
            Packet::FromBalancer(response) => {
                if self.is_server(run) {
                    self.server_receive_from_balancer(run, &response);
                } else {
                    self.client_receive_from_balancer(run, response);
                }
            }
        }
    }

    fn is_server(&mut self, run: ProcessRun) -> bool {
        let process = self.running(run);
        process.is_some_and(|process| matches!(process.kind, ProcessKind::Server(_)))
    }

    /// Handles a newly accepted connection.
    pub(super) fn on_accepted(&mut self, run: ProcessRun, conn: usize) {
        // Peers only send on the connections that they open.
        if self.is_client(self.conns[conn].ends[0].node) {
            self.server_client_connected(run, conn);
        }
    }

    fn is_client(&self, node: NodeIndex) -> bool {
        node > usize::from(self.all_servers)
    }

    /// Handles the closing of an inbound connection.
    pub(super) fn on_inbound_closed(&mut self, run: ProcessRun, conn: usize) {
        if self.is_server(run) {
            let dialler = self.conns[conn].ends[0].node;
            if self.is_client(dialler) {
                self.server_client_closed(run, conn);
            } else {
                self.server_peer_closed(run, ServerId(dialler as u16));
            }
        } else {
            self.balancer_conn_closed(run, conn);
        }
    }

    /// Handles the establishment of an outbound connection.
    pub(super) fn on_route_open(&mut self, run: ProcessRun, route: Route) {
        if self.is_server(run) {
            self.server_route_open(run, route);
        }
    }

    /// Handles an outbound connection that closed or could not be established. Servers redial.
    pub(super) fn on_route_failed(&mut self, run: ProcessRun, route: Route) {
        let is_server = self.is_server(run);
        let now_us = self.now_us;
        let Some(process) = self.running(run) else {
            return;
        };
        if is_server {
            let state = process.routes.entry(route).or_default();
            state.status = RouteStatus::Down;
            let at = now_us + micros(state.redial.next_delay());
            self.queue.schedule(at, SimEvent::Redial { run, route });
        } else {
            process.routes.remove(&route);
            self.client_route_failed(run, route);
        }
    }
}
