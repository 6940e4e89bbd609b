//! Turns the switch's segments into a log of calls. Its times are microseconds of the monotonic clock.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nix::sys::eventfd::EventFd;
use paxosctl_calls::{Call, End, HoldId, Interceptor, Segment, Tag};
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{CallBatch, CallLevel, CallLog, CallOrigin};
use paxosctl_hosts::internal::{Effects, SegmentObserver, TcpSegment};

use super::batches::Batches;
use super::kinds::{Callee, Kinds, Route};
use super::marked::MarkedCommands;
use super::owners::find_caller;
use super::writes::WriteCalls;
use crate::backend::external::node_map::NodeMap;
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

/// A call that has fired a matcher, and that waits for an action.
#[derive(Debug, Clone)]
pub struct HeldCall {
    pub hold: HoldId,
    /// The id of the matcher.
    pub matcher: String,
    pub caller: String,
    pub callee: String,
    /// The name as in the log of calls.
    pub name: String,
}

/// What is decided at a connection's first SYN.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectionTag {
    pub route: Route,
    /// The id of the write whose command has opened it.
    write: Option<u64>,
    /// Whether a check or a probe has opened it. No fault hits its calls.
    is_spared: bool,
}

impl Tag for ConnectionTag {
    fn hosts(&self) -> Option<[usize; 2]> {
        match self.route.callee {
            Callee::Host(callee) if !self.is_spared => Some([self.route.caller, callee]),
            _ => None,
        }
    }

    fn port(&self) -> u16 {
        self.route.port
    }
}

#[derive(Debug)]
pub(super) struct Recorder {
    /// The name of the probe's host.
    probe: String,
    /// The names of the hosts, by their numbers in the switch.
    hosts: Vec<String>,
    /// The origins other than [`CallOrigin::Node`], by host, each with the PID of the host's init if marked processes are looked up.
    pub origins: BTreeMap<String, (CallOrigin, Option<u32>)>,
    marked_commands: MarkedCommands,
    /// The writes in progress, by host and id.
    writes: BTreeMap<(usize, u64), WriteCalls>,
    pub interceptor: Interceptor<ConnectionTag>,
    kinds: Kinds,
    batches: Batches,
    pub load_totals: LoadTotals,
    pub time_zero_us: u64,
    /// Whether [`Observer::wakeup`] is readable.
    pub is_signaled: bool,
}

impl Recorder {
    pub fn new(map: &NodeMap, seed: u64) -> Recorder {
        Recorder {
            probe: map.probe.clone(),
            hosts: Vec::new(),
            origins: BTreeMap::new(),
            marked_commands: map.marked_commands.clone(),
            writes: BTreeMap::new(),
            interceptor: Interceptor::new(seed),
            kinds: Kinds::default(),
            batches: Batches::default(),
            load_totals: LoadTotals::default(),
            time_zero_us: 0,
            is_signaled: false,
        }
    }

    fn sent(&mut self, at_us: u64, caller: usize, callee: Option<usize>, segment: &Segment) {
        self.interceptor.sent(at_us, segment, || {
            let origin = self.origins.get(&self.hosts[caller]).copied();
            let (mut origin, init_pid) = origin.unwrap_or((CallOrigin::Node, None));
            let mut write = None;
            let mut init_pids = BTreeSet::from_iter(init_pid);
            if origin == CallOrigin::Node {
                init_pids.extend(self.marked_commands.init_pids(&self.hosts[caller]));
            }
            let find = |pid| find_caller(pid, segment.from.port(), segment.to);
            match init_pids.into_iter().find_map(find) {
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
            let is_spared = origin == CallOrigin::Check || self.hosts[caller] == self.probe;
            ConnectionTag {
                route,
                write,
                is_spared,
            }
        });
    }

    fn record_ended(&mut self) {
        for (tag, call) in self.interceptor.tracker.take_ended() {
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
        for (tag, call) in self.interceptor.tracker.waiting(micros(monotonic())) {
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

    /// The calls that were held since the last time.
    pub fn take_held(&mut self) -> Vec<HeldCall> {
        let holds = self.interceptor.take_holds().into_iter();
        let held = holds.map(|hold| {
            let route = hold.tag.route;
            HeldCall {
                hold: hold.id,
                matcher: hold.matcher,
                caller: self.hosts[route.caller].clone(),
                callee: route.callee.name(&self.hosts),
                name: self.kinds.name_of(hold.name, route.port),
            }
        });
        held.collect()
    }

    /// Forgets the calls that have ended.
    pub fn clear_log(&mut self) {
        (self.kinds, self.batches) = Default::default();
    }

    /// The log in the plan's time, as of `now_us` in that time. Its batches are not sorted.
    pub fn snapshot(&mut self, now_us: u64) -> CallLog {
        let mut waiting = Batches::default();
        for (tag, call) in self.interceptor.tracker.waiting(self.time_zero_us + now_us) {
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
pub(super) struct Observer {
    pub recorder: Arc<Mutex<Recorder>>,
    /// Signaled when a call is held.
    pub wakeup: Arc<EventFd>,
}

impl Observer {
    fn step(&self, step: impl FnOnce(&mut Recorder)) {
        let mut recorder = lock(&self.recorder);
        step(&mut recorder);
        recorder.record_ended();
    }

    /// A step in which calls can be intercepted.
    fn intercept<R>(&self, effects: &mut Effects, step: impl FnOnce(&mut Recorder) -> R) -> R {
        let mut recorder = lock(&self.recorder);
        let result = step(&mut recorder);
        recorder.record_ended();
        let interceptor = &mut recorder.interceptor;
        interceptor.take_forged(|segment| effects.frames.push(encode(segment)));
        interceptor.take_resent(|segment| effects.resent.push(encode(segment)));
        effects.wake_at = interceptor.next_due_us().map(Duration::from_micros);
        if interceptor.has_holds() && !std::mem::replace(&mut recorder.is_signaled, true) {
            let _ = self.wakeup.write(1);
        }
        result
    }
}

impl SegmentObserver for Observer {
    fn host_joined(&mut self, host: usize, name: &str) {
        let recorder = &mut *lock(&self.recorder);
        let hosts = &mut recorder.hosts;
        hosts.resize(hosts.len().max(host + 1), String::new());
        hosts[host] = name.to_owned();
        recorder.interceptor.name_host(host, name);
    }

    fn host_left(&mut self, at: Duration, host: usize) {
        let has_left = |tag: &ConnectionTag| tag.route.caller == host;
        self.step(|recorder| {
            recorder
                .interceptor
                .tracker
                .remove_callers(micros(at), has_left)
        });
    }

    fn sent(
        &mut self,
        at: Duration,
        from: usize,
        to: Option<usize>,
        segment: &TcpSegment,
        effects: &mut Effects,
    ) {
        self.intercept(effects, |recorder| {
            recorder.sent(micros(at), from, to, &convert(segment))
        });
    }

    fn arrive(&mut self, at: Duration, segment: &TcpSegment, effects: &mut Effects) -> bool {
        self.intercept(effects, |recorder| {
            recorder.interceptor.arrive(micros(at), &convert(segment))
        })
    }

    fn bypassed(&mut self, at: Duration, segment: &TcpSegment) {
        self.step(|recorder| recorder.interceptor.passed(micros(at), &convert(segment)));
    }

    fn intercepts(&self, from: usize, to: usize) -> bool {
        lock(&self.recorder).interceptor.intercepts(from, to)
    }

    fn wake(&mut self, at: Duration, effects: &mut Effects) {
        self.intercept(effects, |recorder| recorder.interceptor.expire(micros(at)));
    }

    fn unreachable(&mut self, at: Duration, segment: &TcpSegment) {
        self.step(|recorder| {
            recorder
                .interceptor
                .tracker
                .unreachable(micros(at), &convert(segment))
        });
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
        window: segment.window,
        window_shift: segment.window_shift,
        payload: segment.payload,
    }
}

fn encode(segment: &Segment) -> Vec<u8> {
    let fields = TcpSegment {
        from: segment.from,
        to: segment.to,
        sequence: segment.sequence,
        acknowledged: segment.acknowledged,
        flags: segment.flags,
        window: segment.window,
        window_shift: segment.window_shift,
        payload: segment.payload,
    };
    fields.to_frame()
}
