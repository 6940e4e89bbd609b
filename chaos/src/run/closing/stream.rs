//! The probe's stream: light writes to each server in turn, from the start of the run until a write succeeds after the final heal.

use std::collections::BTreeMap;
use std::time::Duration;

use super::context::Context;
use super::interface::{Completion, OP_TIMEOUT, Recipient};
use super::probe::Probe;
use crate::plan::Plan;
use crate::plan::probe::{self, Target};
use crate::workload::Outcome;

#[derive(Debug)]
pub(super) struct Stream {
    targets: Vec<Target>,
    interval: Duration,
    patience: Duration,
    retry_delay: Duration,
    due: Duration,
    next_lane: usize,
    last_target: usize,
    /// The target that failed first and has not been served since. It gets every other operation, which times the outage of its shard.
    failed: Option<usize>,
    is_retry_turn: bool,
    /// The time until which no operation piles up, because a slow server is working through its queue.
    queue_until: Duration,
    /// The id and the latency of the latest operation that succeeded, in the order of invocation.
    last_served: (u64, Duration),
    /// The operations in flight, by id.
    open: BTreeMap<u64, Sent>,
    /// For each lane, the id of its latest operation.
    latest: BTreeMap<usize, u64>,
    /// The time of the final heal, and the targets that have not been served since.
    released: Option<(Duration, Vec<Target>)>,
}

#[derive(Debug)]
struct Sent {
    at: Duration,
    target: usize,
}

impl Stream {
    pub fn new(plan: &Plan, probe: &Probe) -> Stream {
        let targets = probe.ops.targets();
        Stream {
            interval: probe::interval(plan, targets.len()),
            targets,
            patience: probe::patience(plan),
            retry_delay: probe::retry_delay(plan),
            due: Duration::ZERO,
            next_lane: 0,
            last_target: 0,
            failed: None,
            is_retry_turn: false,
            queue_until: Duration::ZERO,
            last_served: (0, Duration::ZERO),
            open: BTreeMap::new(),
            latest: BTreeMap::new(),
            released: None,
        }
    }

    pub fn due(&self) -> Duration {
        self.due
    }

    /// Sends the next operation, if it is due and some server can take it.
    pub fn send_due(&mut self, probe: &mut Probe, context: &mut Context) {
        let now = context.now;
        if now < self.due {
            return;
        }
        // A late operation does not shift the later ones, and none is made up for.
        let interval = self.interval / (1 + u32::from(self.failed.is_some()));
        self.due = (self.due + interval).max(now + interval / 2);
        let Some((lane, process)) = self.choose_process(probe, context) else {
            return;
        };
        let target = self.choose_target();
        if let Some(operation) = probe.ops.generate(self.targets[target], false) {
            let id = context.send(&probe.name, Recipient::Process(process), operation);
            self.open.insert(id, Sent { at: now, target });
            self.latest.insert(lane, id);
            self.next_lane = lane + 1;
        }
    }

    /// The next lane that may get an operation, with a free process.
    ///
    /// Writes that hang could occupy every session until they time out, and hide a recovery. So a server whose latest operation is
    /// outstanding gets further ones only as fast as the sessions last.
    fn choose_process(&self, probe: &Probe, context: &Context) -> Option<(usize, usize)> {
        let (now, lanes, client) = (context.now, probe.lanes.len(), context.probe?);
        if self.is_backed_up(now) || !client.has_idle_session {
            return None;
        }
        let capacity: u32 = client
            .processes
            .iter()
            .map(|process| process.concurrency)
            .sum();
        let spacing = (OP_TIMEOUT * lanes as u32 / capacity.max(1)).max(self.retry_delay);
        // The servers' turns are spread over that time.
        let newest = self
            .open
            .values()
            .next_back()
            .map_or(Duration::ZERO, |sent| sent.at);
        let may_pile_up = now >= self.queue_until.max(newest + spacing / lanes as u32);
        let may_send = |lane: &usize| {
            let latest = self.latest.get(lane).and_then(|id| self.open.get(id));
            latest.is_none_or(|sent| may_pile_up && now >= sent.at + spacing)
        };
        let turns = (0..lanes).map(|after| (self.next_lane + after) % lanes);
        turns
            .filter(may_send)
            .find_map(|lane| Some((lane, probe.free_process(lane, context)?)))
    }

    /// Whether the system may only be slow. All servers may feed one queue, in which further writes would delay the plan's clients.
    fn is_backed_up(&self, now: Duration) -> bool {
        let (served, latency) = self.last_served;
        let ages = || self.open.range(served..).map(|(_, sent)| now - sent.at);
        ages()
            .min()
            .is_some_and(|age| age < latency.max(self.retry_delay / 2))
            && ages().all(|age| age < (2 * latency).max(self.retry_delay * 3 / 2))
    }

    fn choose_target(&mut self) -> usize {
        self.is_retry_turn = !self.is_retry_turn;
        if self.is_retry_turn
            && let Some(failed) = self.failed
        {
            return failed;
        }
        self.last_target = (self.last_target + 1) % self.targets.len();
        self.last_target
    }

    pub fn complete(&mut self, now: Duration, done: &Completion) {
        let Some(sent) = self.open.remove(&done.id) else {
            return;
        };
        if done.outcome != Outcome::Ok {
            if self.targets.len() > 1 {
                self.failed.get_or_insert(sent.target);
            }
            return;
        }
        let latency = now - sent.at;
        self.queue_until = now + (2 * latency).min(OP_TIMEOUT);
        self.last_served = self.last_served.max((done.id, latency));
        self.failed.take_if(|failed| *failed == sent.target);
        if let Some((healed_at, unserved)) = &mut self.released
            && sent.at >= *healed_at
        {
            unserved.retain(|target| *target != self.targets[sent.target]);
        }
    }

    /// Lets the stream end once each target has been served again.
    pub fn release(&mut self, now: Duration) {
        self.released = Some((now, self.targets.clone()));
        self.due = Duration::ZERO;
    }

    pub fn is_over(&self, now: Duration) -> bool {
        let mut released = self.released.iter();
        released.any(|(at, unserved)| unserved.is_empty() || now >= *at + self.patience)
    }
}
