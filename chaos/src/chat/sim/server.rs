//! A simulated server process: replaces the I/O layer around the server's state machines.

mod log;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_faults::host::FaultHit;
use paxosctl_node::host_faults::LocalHost;
use paxosctl_node::ids::{ConnId, Slot};
use paxosctl_node::server::{Output, Registration, Server};
use paxosctl_node::value::Value;
use paxosctl_node::wal::{Checkpoint, LocatedValue, LogError, LogWriter, Record};
use paxosctl_node::wire::{BalancerResponse, ClientMessage, PeerMessage, ServerMessage};

use super::balancer::{conn_id, conn_index};
use super::disk::{DiskFaultLog, Power, SimDisk};
use super::network::{Packet, Route};
use super::node::ProcessKind;
use super::queue::ProcessRun;
use super::step::{SimStep, server_at};
use super::world::Simulation;
use crate::saved::history::micros;
use crate::under_test::ReplicaLog;

/// Connection id of an observer that reads a server's log from outside the simulated network.
pub(super) const OBSERVER: ConnId = ConnId(u64::MAX);

/// Exit status after a fatal error.
const FATAL_STATUS: &str = "exit 3";

type WriteResult = Result<Vec<LocatedValue>, LogError>;

pub(super) struct ServerProcess {
    server: Server,
    machine: LocalHost,
    /// Drift of this host's clock, in parts per million.
    drift_ppm: i64,
    pub incarnation: u64,
    registration: Registration,
    writer: LogWriter,
    disk: SimDisk,
    fault_log: Arc<DiskFaultLog>,
    /// Writes that wait for the disk.
    writes: VecDeque<(u64, Vec<Record>, Option<Box<Checkpoint>>)>,
    /// The write in flight, and its eventual result.
    writing: Option<(u64, WriteResult)>,
    /// Deadline of the next tick by the server's clock, as of its last flush.
    due: Duration,
    /// Open client connections.
    clients: BTreeSet<usize>,
    draining: bool,
    /// Values returned to the observer.
    observed: Vec<Value>,
}

impl ServerProcess {
    /// Uptime as measured by the host's drifting clock, before clock faults.
    fn host_time(&self, uptime_us: u64) -> Duration {
        let skew_us = uptime_us.cast_signed().saturating_mul(self.drift_ppm) / 1_000_000;
        Duration::from_micros(uptime_us.saturating_add_signed(skew_us))
    }

    fn now(&self, uptime_us: u64) -> Duration {
        self.machine.now(self.host_time(uptime_us))
    }

    /// Handles a request from [`OBSERVER`] and returns the server's output.
    pub(super) fn query(
        &mut self,
        uptime_us: u64,
        request: ClientMessage,
    ) -> Result<Output, LogError> {
        let now = self.now(uptime_us);
        self.server.on_client_message(now, OBSERVER, request)?;
        self.server.take_output(now)
    }

    /// Upper bound on the time until the server's next tick.
    fn wait_us(&mut self, uptime_us: u64) -> u64 {
        self.due = self.server.next_tick();
        let wait = self.machine.real_wait(self.host_time(uptime_us), self.due);
        // A slow clock takes longer to reach the deadline.
        let wait_us = micros(wait);
        wait_us.saturating_add(wait_us.saturating_mul(self.drift_ppm.unsigned_abs()) / 1_000_000)
    }
}

impl Simulation {
    pub(super) fn server(&mut self, run: ProcessRun) -> Option<(&mut ServerProcess, u64)> {
        let now_us = self.now_us;
        let process = self.running(run)?;
        let uptime_us = now_us - process.started_us;
        match &mut process.kind {
            ProcessKind::Server(server) => Some((server, uptime_us)),
            ProcessKind::Balancer(_) | ProcessKind::Client(_) => None,
        }
    }

    /// Disk incarnation of a running server; 0 for any other process.
    pub(super) fn incarnation_of(&mut self, run: ProcessRun) -> u64 {
        self.server(run).map_or(0, |(server, _)| server.incarnation)
    }

    /// Logs a fatal error and exits the process.
    fn fail(&mut self, run: ProcessRun, reason: String) {
        self.log(run.node, reason);
        self.die(run, FATAL_STATUS, Power::Stays);
    }

    /// Reports disk fault hits. Returns true if one of them killed the process.
    fn report_fault_hits(&mut self, run: ProcessRun, hits: Vec<FaultHit>) -> bool {
        let kills = hits.iter().any(|hit| hit.kills);
        for hit in hits {
            self.report(run.node, hit.into());
        }
        if kills {
            self.die(run, "signal 9", Power::Stays);
        }
        kills
    }

    pub(super) fn reload_host_faults(&mut self, run: ProcessRun) {
        let name = self.nodes[run.node].name.clone();
        let Some(table) = self.host_faults.table(&name).cloned() else {
            return;
        };
        if let Some((server, uptime_us)) = self.server(run) {
            let truth = server.host_time(uptime_us);
            let events = server.machine.set(truth, &table);
            self.report_all(run.node, events);
            // The server's clock may have changed.
            self.schedule_flush(run);
        }
    }

    pub(super) fn reload_server_list(&mut self, run: ProcessRun) {
        let list = self.server_list();
        if let Some((process, _)) = self.server(run) {
            process.server.set_servers(list);
        }
    }

    /// A running server's response to a request from [`OBSERVER`].
    pub(super) fn ask_server(
        &mut self,
        run: ProcessRun,
        request: ClientMessage,
    ) -> Option<ServerMessage> {
        let (process, uptime_us) = self.server(run)?;
        let queried = process.query(uptime_us, request);
        let mut output = queried
            .map_err(|error| self.fail(run, error.to_string()))
            .ok()?;
        let responses = output.to_clients.extract_if(.., |(id, _)| *id == OBSERVER);
        let (_, response) = responses.last()?;
        self.execute(run, &mut output).then(|| {
            self.schedule_flush(run);
            response
        })
    }

    pub(super) fn drain_server(&mut self, run: ProcessRun) {
        if let Some((process, uptime_us)) = self.server(run) {
            process.draining = true;
            process.server.drain(process.now(uptime_us));
            self.schedule_flush(run);
        }
    }

    pub(super) fn server_receive_from_peer(
        &mut self,
        run: ProcessRun,
        from: ServerId,
        incarnation: u64,
        mut message: PeerMessage,
    ) {
        if let Some(tamper) = self.tamper() {
            tamper.alter_received(&mut message);
        }
        if let Some((process, uptime_us)) = self.server(run) {
            let now = process.now(uptime_us);
            if process
                .server
                .on_peer_message(now, from, incarnation, message)
            {
                self.schedule_flush(run);
            }
        }
    }

    pub(super) fn server_receive_from_client(
        &mut self,
        run: ProcessRun,
        conn: usize,
        message: ClientMessage,
    ) {
        if let Some((process, uptime_us)) = self.server(run) {
            // Ignore a delayed message that arrives after its connection closed.
            if !process.clients.contains(&conn) {
                return;
            }
            let now = process.now(uptime_us);
            match process
                .server
                .on_client_message(now, conn_id(conn), message)
            {
                Ok(()) => self.schedule_flush(run),
                Err(error) => self.fail(run, error.to_string()),
            }
        }
    }

    pub(super) fn server_receive_from_balancer(
        &mut self,
        run: ProcessRun,
        response: &BalancerResponse,
    ) {
        if let Some((process, uptime_us)) = self.server(run) {
            match process
                .registration
                .record(process.host_time(uptime_us), response)
            {
                Ok(events) => {
                    let follows = process.server.on_balancer_response(response);
                    self.report_all(run.node, events);
                    if follows {
                        self.schedule_flush(run);
                    }
                }
                Err(reason) => self.fail(run, format!("refused by the balancer: {reason}")),
            }
        }
    }

    pub(super) fn server_client_connected(&mut self, run: ProcessRun, conn: usize) {
        if let Some((process, _)) = self.server(run) {
            process.clients.insert(conn);
        }
    }

    pub(super) fn server_client_closed(&mut self, run: ProcessRun, conn: usize) {
        if let Some((process, _)) = self.server(run)
            && process.clients.remove(&conn)
        {
            process.server.on_client_closed(conn_id(conn));
            self.schedule_flush(run);
        }
    }

    /// Handles the closing of a peer's inbound connection.
    pub(super) fn server_peer_closed(&mut self, run: ProcessRun, peer: ServerId) {
        if let Some((process, uptime_us)) = self.server(run) {
            let now = process.now(uptime_us);
            process.server.disconnected(now, peer);
            self.schedule_flush(run);
        }
    }

    pub(super) fn server_route_open(&mut self, run: ProcessRun, route: Route) {
        if let Some((process, uptime_us)) = self.server(run) {
            match route {
                Route::Server(peer) => process.server.connected(process.now(uptime_us), peer),
                Route::Balancer => process.server.balancer_connected(process.now(uptime_us)),
            }
            self.schedule_flush(run);
        }
    }

    /// Handles the server's timer, whose deadline may have moved since it was set.
    pub(super) fn wake_server(&mut self, run: ProcessRun) {
        let Some((process, uptime_us)) = self.server(run) else {
            return;
        };
        process.due = process.server.next_tick();
        if process.now(uptime_us) >= process.due {
            self.flush_server(run);
        } else {
            let wait_us = process.wait_us(uptime_us);
            self.wake_at(run, self.now_us.saturating_add(wait_us));
        }
    }

    pub(super) fn flush_server(&mut self, run: ProcessRun) {
        let empty = self.spare_output.take().unwrap_or_default();
        let Some((process, uptime_us)) = self.server(run) else {
            return;
        };
        let now = process.now(uptime_us);
        // A deadline that has moved earlier since the last flush gets its tick after this one.
        if now >= process.due {
            process.server.tick(now);
        }
        let mut output = match process.server.exchange_output(now, empty) {
            Ok(output) => output,
            Err(error) => return self.fail(run, error.to_string()),
        };
        if !self.execute(run, &mut output) {
            return;
        }
        self.spare_output = Some(output);
        let Some((process, uptime_us)) = self.server(run) else {
            return;
        };
        if process.draining && process.server.drained(process.now(uptime_us)) {
            let events = process.machine.hit_events();
            self.report_all(run.node, events);
            return self.exit_gracefully(run);
        }
        let wait_us = process.wait_us(uptime_us);
        self.wake_at(run, self.now_us.saturating_add(wait_us));
    }

    /// Executes a server's output. Returns false if the process has exited.
    pub(super) fn execute(&mut self, run: ProcessRun, output: &mut Output) -> bool {
        if self.steps.is_none() {
            return self.execute_one(run, output);
        }
        let extra_outputs = self.record_chosen(run, output);
        self.execute_one(run, output)
            && (extra_outputs.into_iter()).all(|mut output| self.execute(run, &mut output))
    }

    /// Drains an output: events first, then the network, then the disk. Returns false if the process has exited.
    fn execute_one(&mut self, run: ProcessRun, output: &mut Output) -> bool {
        // Most outputs have only one or two kinds of effect.
        (output.events.is_empty() || self.report_events(run, output))
            && (output.to_peers.is_empty() || self.send_to_peers(run, output))
            && (output.to_clients.is_empty() || self.respond_to_clients(run, output))
            && (output.to_balancer.is_empty() || self.report_to_balancer(run, output))
            && (output.persist.is_empty() && output.checkpoint.is_none()
                || self.persist(run, output))
    }

    fn report_events(&mut self, run: ProcessRun, output: &mut Output) -> bool {
        if !self.permit_effect(run) {
            return false;
        }
        if self.steps.is_some() {
            for event in &output.events {
                self.record_step(|| SimStep::Reported {
                    server: server_at(run.node),
                    event: event.clone(),
                });
            }
        }
        self.report_all(run.node, output.events.drain(..));
        true
    }

    fn send_to_peers(&mut self, run: ProcessRun, output: &mut Output) -> bool {
        for (to, message) in output.to_peers.drain(..) {
            if !self.permit_effect(run) {
                return false;
            }
            self.record_sent(run, to, &message);
            let forged = self
                .tamper()
                .and_then(|tamper| tamper.forge_response(&message));
            self.send_on_route(run, Route::Server(to), Packet::Peer(message));
            if let Some(forged) = forged {
                let incarnation = self.incarnation_of(self.nodes[usize::from(to.0)].current_run());
                self.server_receive_from_peer(run, to, incarnation, forged);
            }
        }
        true
    }

    fn respond_to_clients(&mut self, run: ProcessRun, output: &mut Output) -> bool {
        for (id, message) in output.to_clients.drain(..) {
            if id == OBSERVER {
                self.record_observed(run, message);
                continue;
            }
            if !self.permit_effect(run) {
                return false;
            }
            self.record_step(|| SimStep::Answered {
                server: server_at(run.node),
                message: message.clone(),
            });
            if let Some(conn) = conn_index(id) {
                self.send(conn, 1, Packet::ToClient(message));
            }
        }
        true
    }

    fn report_to_balancer(&mut self, run: ProcessRun, output: &mut Output) -> bool {
        for message in output.to_balancer.drain(..) {
            if !self.permit_effect(run) {
                return false;
            }
            self.send_on_route(run, Route::Balancer, Packet::ToBalancer(message));
        }
        true
    }

    fn persist(&mut self, run: ProcessRun, output: &mut Output) -> bool {
        if !self.permit_effect(run) {
            return false;
        }
        let Some((process, _)) = self.server(run) else {
            return false;
        };
        // The records are kept until the end of the run, so allocate exactly.
        let records = std::mem::take(&mut output.persist);
        let write = (output.write, records, output.checkpoint.take());
        process.writes.push_back(write);
        process.writing.is_some() || self.begin_write(run)
    }

    fn record_observed(&mut self, run: ProcessRun, message: ServerMessage) {
        if let ServerMessage::Slots { values, .. } = message
            && let Some((process, _)) = self.server(run)
        {
            process.observed.extend(values);
        }
    }

    /// Reads the whole log from a running server.
    pub(super) fn read_served_log(&mut self, run: ProcessRun) -> Result<ReplicaLog, String> {
        let mut values: Vec<Value> = Vec::new();
        loop {
            let (process, uptime_us) = self.server(run).ok_or("it exited in the meantime")?;
            let from = Slot(values.len() as u64 + 1);
            process
                .query(uptime_us, ClientMessage::Slots { from })
                .map_err(|error| error.to_string())
                .map(|mut output| self.execute(run, &mut output))?;
            let (process, _) = self.server(run).ok_or("it exited in the meantime")?;
            let more = std::mem::take(&mut process.observed);
            if more.is_empty() {
                return Ok(ReplicaLog {
                    chosen: Slot(values.len() as u64),
                    source: crate::under_test::LogSource::Served,
                    values,
                });
            }
            values.extend(more);
        }
    }
}
