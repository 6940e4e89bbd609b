//! A simulated client process: scripted, or generating load.

use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_node::client::{
    ChatLoad, ClientRequest, EventRecorder, LEAVE_LINGER, PoolConfig, PoolEffect, RecorderOutput,
    SessionPool,
};
use paxosctl_node::value::Command;
use paxosctl_node::wire::{BalancerResponse, ServerMessage};

use super::network::{Packet, Route, RouteStatus};
use super::node::ProcessKind;
use super::queue::{ProcessRun, SimEvent};
use super::step::SimStep;
use super::world::Simulation;
use crate::saved::history::micros;

/// Wall-clock time at which a simulation starts, in Unix milliseconds: 2026-01-01.
const START_UNIX_MS: u64 = 1_767_225_600_000;

pub(super) struct ClientProcess {
    host: SessionPool,
    recorder: EventRecorder,
    leaving: bool,
}

impl ClientProcess {
    pub fn new(name: &str, load: Option<ChatLoad>, seed: u64) -> ClientProcess {
        let config = PoolConfig {
            name: name.to_owned(),
            client: None,
            load,
            seed,
        };
        ClientProcess {
            host: SessionPool::new(config, Duration::ZERO),
            recorder: EventRecorder::new(name.to_owned()),
            leaving: false,
        }
    }
}

impl Simulation {
    fn with_host(&mut self, run: ProcessRun, call: impl FnOnce(&mut SessionPool, Duration, u64)) {
        let now_us = self.now_us;
        let Some(process) = self.running(run) else {
            return;
        };
        let now = Duration::from_micros(now_us - process.started_us);
        let ProcessKind::Client(running) = &mut process.kind else {
            return;
        };
        if running.leaving {
            return;
        }
        call(&mut running.host, now, START_UNIX_MS + now_us / 1000);
        self.schedule_flush(run);
    }

    pub(super) fn wake_client(&mut self, run: ProcessRun) {
        self.flush_client(run);
    }

    /// Ticks the client and executes its effects, as the I/O layer does after each batch of inputs.
    pub(super) fn flush_client(&mut self, run: ProcessRun) {
        let now_us = self.now_us;
        let Some(process) = self.running(run) else {
            return;
        };
        let started_us = process.started_us;
        let now = Duration::from_micros(now_us - started_us);
        let ProcessKind::Client(running) = &mut process.kind else {
            return;
        };
        if running.leaving {
            return;
        }
        running.host.tick(now, START_UNIX_MS + now_us / 1000);
        let leaves = running.host.may_leave(now);
        if leaves {
            running.leaving = true;
            running.host.leave(now);
        }
        let effects = running.host.take_effects();
        let next = running.host.next_tick(now);
        for effect in effects {
            if !self.permit_effect(run) {
                return;
            }
            self.execute_client_effect(run, effect);
        }
        if leaves {
            let at = now_us + micros(LEAVE_LINGER);
            self.queue.schedule(at, SimEvent::Farewell(run));
        } else {
            self.wake_at(run, started_us.saturating_add(micros(next)));
        }
    }

    fn execute_client_effect(&mut self, run: ProcessRun, effect: PoolEffect) {
        match effect {
            PoolEffect::ToBalancer(message) => {
                self.dial_and_send(run, Route::Balancer, Packet::ToBalancer(message));
            }
            PoolEffect::ToServer {
                server, message, ..
            } => self.dial_and_send(run, Route::Server(server), Packet::ToServer(message)),
            PoolEffect::ForgetServer(server) => self.close_route(run, Route::Server(server)),
            PoolEffect::News(news) => {
                self.record_step(|| SimStep::Told(news.clone()));
                let Some(process) = self.running(run) else {
                    return;
                };
                let ProcessKind::Client(running) = &mut process.kind else {
                    return;
                };
                for output in running.recorder.record(news) {
                    match output {
                        RecorderOutput::Events(events) => self.report_all(run.node, events),
                        RecorderOutput::Say(text) => self.log(run.node, text),
                    }
                }
            }
        }
    }

    /// Sends, connecting first if necessary.
    fn dial_and_send(&mut self, run: ProcessRun, route: Route, packet: Packet) {
        let Some(process) = self.running(run) else {
            return;
        };
        let status = process.routes.get(&route).map(|state| state.status);
        if matches!(status, None | Some(RouteStatus::Down)) {
            self.dial(run, route);
        }
        if let Some(process) = self.running(run)
            && let Some(state) = process.routes.get_mut(&route)
        {
            state.close_when_sent = false;
        }
        self.send_on_route(run, route, packet);
    }

    pub(super) fn client_receive(
        &mut self,
        run: ProcessRun,
        server: ServerId,
        message: ServerMessage,
    ) {
        self.with_host(run, |host, now, _| host.from_server(now, server, message));
    }

    pub(super) fn client_receive_from_balancer(
        &mut self,
        run: ProcessRun,
        response: BalancerResponse,
    ) {
        self.with_host(run, |host, now, _| host.from_balancer(now, response));
    }

    pub(super) fn client_route_failed(&mut self, run: ProcessRun, route: Route) {
        self.with_host(run, |host, now, _| match route {
            Route::Balancer => host.balancer_gone(now),
            Route::Server(server) => host.server_gone(now, server),
        });
    }

    /// Passes a user request to the client.
    pub(super) fn submit_request(&mut self, run: ProcessRun, request: ClientRequest) {
        if let ClientRequest::Say(text) = &request
            && text.len() > Command::MAX_TEXT_BYTES
        {
            return self.log(run.node, "not sent: the text is too long");
        }
        self.with_host(run, |host, now, at_ms| host.ask(now, at_ms, request));
    }
}
