//! Turns the switch's segments into a log of calls. Its times are microseconds of the monotonic clock.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use paxosctl_calls::{Call, End, Segment, Tracker};
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{CallBatch, CallLevel, CallLog, CallOrigin};
use paxosctl_hosts::internal::{SegmentObserver, TcpSegment};

use super::batches::Batches;
use super::kinds::{Callee, Kinds, Route};
use super::owners::find_caller;
use super::writes::WriteCalls;
use crate::clients::caller::Caller;
use crate::clock::monotonic;
use crate::sync_util::lock;

/// Running counts for the origin [`CallOrigin::Load`], since the network started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LoadTotals {
    /// The attempts to connect.
    pub connections: u64,
    /// The requests and turns that got any response.
    pub answered: u64,
    pub succeeded: u64,
}

/// What is decided at a connection's first SYN.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectionTag {
    pub route: Route,
    /// The id of the write whose command has opened it.
    write: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Recorder {
    /// The names of the hosts, by their numbers in the switch.
    hosts: Vec<String>,
    /// The origins other than [`CallOrigin::Node`], by host, each with the PID of the host's init if marked processes are looked up.
    pub origins: BTreeMap<String, (CallOrigin, Option<u32>)>,
    /// The writes in progress, by host and id.
    writes: BTreeMap<(usize, u64), WriteCalls>,
    tracker: Tracker<ConnectionTag>,
    kinds: Kinds,
    batches: Batches,
    pub load_totals: LoadTotals,
    pub time_zero_us: u64,
}

impl Recorder {
    fn sent(&mut self, at_us: u64, caller: usize, callee: Option<usize>, segment: &Segment) {
        self.tracker.sent(at_us, segment, || {
            let origin = self.origins.get(&self.hosts[caller]).copied();
            let (mut origin, init_pid) = origin.unwrap_or((CallOrigin::Node, None));
            let mut write = None;
            match init_pid.and_then(|pid| find_caller(pid, segment.from.port(), segment.to)) {
                Some(Caller::Check) => origin = CallOrigin::Check,
                Some(Caller::Load) => origin = CallOrigin::Load,
                Some(Caller::Write(id)) => {
                    self.writes.entry((caller, id)).or_default();
                    write = Some(id);
                }
                None => {}
            }
            self.load_totals.connections += u64::from(origin == CallOrigin::Load);
            let route = Route {
                origin,
                caller,
                callee: callee.map_or(Callee::Address(*segment.to.ip()), Callee::Host),
                port: segment.to.port(),
            };
            ConnectionTag { route, write }
        });
    }

    fn record_ended(&mut self) {
        for (tag, call) in self.tracker.take_ended() {
            let (has_response, times) = (matches!(call.end, End::Response(..)), times(&call));
            let kind = self.kinds.classify(tag.route, call);
            if let Some(write) = tag
                .write
                .and_then(|id| self.writes.get_mut(&(tag.route.caller, id)))
            {
                write.add(
                    kind.level,
                    kind.is_write,
                    kind.outcome,
                    (times.started_us, times.first_end_us),
                );
            }
            if tag.route.origin == CallOrigin::Load && kind.level != CallLevel::Connection {
                self.load_totals.answered += u64::from(has_response);
                self.load_totals.succeeded += u64::from(kind.outcome.is_success());
            }
            let batch = CallBatch {
                kind: self.kinds.index_of(kind),
                ..times
            };
            self.batches.add(batch, |kind| self.kinds.role(kind));
        }
    }

    /// The calls of a write, with those that still wait as unanswered.
    pub fn take_write(&mut self, client: &str, id: u64) -> Option<WriteCalls> {
        let host = self.hosts.iter().position(|host| host == client)?;
        let mut write = self.writes.remove(&(host, id))?;
        for (tag, call) in self.tracker.waiting(micros(monotonic())) {
            if (tag.route.caller, tag.write) == (host, Some(id)) {
                let (started_us, ended_us) = (call.started_us, call.ended_us);
                let kind = self.kinds.classify(tag.route, call);
                write.add(
                    kind.level,
                    kind.is_write,
                    kind.outcome,
                    (started_us, ended_us),
                );
            }
        }
        Some(write)
    }

    /// Forgets the calls that have ended.
    pub fn clear_log(&mut self) {
        (self.kinds, self.batches) = Default::default();
    }

    /// The log in the plan's time, as of `now_us` in that time. Its batches are not sorted.
    pub fn snapshot(&mut self, now_us: u64) -> CallLog {
        let mut waiting = Batches::default();
        for (tag, call) in self.tracker.waiting(self.time_zero_us + now_us) {
            let times = times(&call);
            let kind = self.kinds.classify(tag.route, call);
            let batch = CallBatch {
                kind: self.kinds.index_of(kind),
                ..times
            };
            waiting.add(batch, |kind| self.kinds.role(kind));
        }
        // The kinds of calls that waited during an earlier snapshot may have no batch.
        let mut indices = vec![None; self.kinds.count()];
        let mut kinds = Vec::new();
        let in_plan_time = |at_us: u64| at_us.saturating_sub(self.time_zero_us);
        let batches = (self.batches.all().iter().chain(waiting.all())).map(|batch| CallBatch {
            kind: *indices[batch.kind as usize].get_or_insert_with(|| {
                kinds.push(self.kinds.describe(batch.kind, &self.hosts));
                kinds.len() as u32 - 1
            }),
            count: batch.count,
            started_us: in_plan_time(batch.started_us),
            first_end_us: in_plan_time(batch.first_end_us),
            last_end_us: in_plan_time(batch.last_end_us),
        });
        let batches = batches.collect();
        CallLog { kinds, batches }
    }
}

/// A batch of one call, whose kind is yet to be set.
fn times(call: &Call) -> CallBatch {
    CallBatch {
        kind: 0,
        count: 1,
        started_us: call.started_us,
        first_end_us: call.ended_us,
        last_end_us: call.ended_us,
    }
}

/// The switch's handle to the recorder.
#[derive(Debug)]
pub(super) struct Observer(pub Arc<Mutex<Recorder>>);

impl Observer {
    fn step(&self, step: impl FnOnce(&mut Recorder)) {
        let mut recorder = lock(&self.0);
        step(&mut recorder);
        recorder.record_ended();
    }
}

impl SegmentObserver for Observer {
    fn host_joined(&mut self, host: usize, name: &str) {
        let hosts = &mut lock(&self.0).hosts;
        hosts.resize(hosts.len().max(host + 1), String::new());
        hosts[host] = name.to_owned();
    }

    fn host_left(&mut self, at: Duration, host: usize) {
        let has_left = |tag: &ConnectionTag| tag.route.caller == host;
        self.step(|recorder| recorder.tracker.remove_callers(micros(at), has_left));
    }

    fn sent(&mut self, at: Duration, from: usize, to: Option<usize>, segment: &TcpSegment) {
        self.step(|recorder| recorder.sent(micros(at), from, to, &convert(segment)));
    }

    fn delivered(&mut self, at: Duration, segment: &TcpSegment) {
        self.step(|recorder| recorder.tracker.delivered(micros(at), &convert(segment)));
    }

    fn unreachable(&mut self, at: Duration, segment: &TcpSegment) {
        self.step(|recorder| recorder.tracker.unreachable(micros(at), &convert(segment)));
    }
}

/// The hosts are a public library, which does not depend on the decoders.
fn convert<'a>(segment: &TcpSegment<'a>) -> Segment<'a> {
    Segment {
        from: segment.from,
        to: segment.to,
        sequence: segment.sequence,
        acknowledged: segment.acknowledged,
        flags: segment.flags,
        payload: segment.payload,
    }
}
