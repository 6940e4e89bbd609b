//! The probe of an external system: a light stream of writes to each server in turn, from the start of the run until a write succeeds
//! after the final heal.

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_engine::plan::probe::{ProbeOps, Target};
use paxosctl_engine::plan::{Plan, probe};
use paxosctl_engine::under_test::Observation;
use paxosctl_engine::workload::{Operation, Outcome};

use super::ExternalBackend;
use super::client::{ClientKind, OP_TIMEOUT};
use super::error::StartError;
use super::roll_call::{Asker, EarlyAnswers, LastCall};
use super::worker::{IdCounters, Worker};
use crate::clock::monotonic;

/// The state of paxosctl's own client.
#[derive(Debug)]
pub(super) struct Probe {
    pub name: String,
    pub ops: ProbeOps,
    pub may_write: bool,
    /// Whether no server accepted the write of the first roll call.
    pub is_write_refused: bool,
    /// Where the first roll call gave no evidence: a read and a write that succeeded for the plan's clients, which the last repeats.
    pub served_ops: [Option<Operation>; 2],
    pub last_call: LastCall,
    /// The client of the stream or of a roll call, while one runs. No fault selects it.
    pub worker: Option<Worker>,
    pub asker: Option<Asker>,
    /// `None` from the first fault on.
    pub early: Option<EarlyAnswers>,
    stream: Option<Stream>,
    /// The time of the run at which the stream ended.
    ended: Duration,
}

/// The schedule of the stream. Times are monotonic.
#[derive(Debug)]
struct Stream {
    targets: Vec<Target>,
    interval: Duration,
    patience: Duration,
    due: Duration,
    next_lane: usize,
    next_target: usize,
    /// The target that failed first and has not been served since. It gets every other operation, which times the outage of its shard.
    failed: Option<usize>,
    is_retry_turn: bool,
    retry_delay: Duration,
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
    session: u32,
    target: usize,
}

impl Probe {
    pub fn new(plan: &Plan) -> Probe {
        Probe {
            name: probe::client_name(plan),
            ops: ProbeOps::new(plan),
            may_write: probe::obstacle(plan).is_none(),
            is_write_refused: false,
            served_ops: [None, None],
            last_call: LastCall::Skipped,
            worker: None,
            asker: None,
            early: Some(EarlyAnswers::default()),
            stream: None,
            ended: Duration::ZERO,
        }
    }

    /// The operation of the plan that a roll call repeats for this target, if any.
    pub fn served_op(&self, target: Target) -> Option<&Operation> {
        self.served_ops[usize::from(matches!(target, Target::Write(_)))].as_ref()
    }

    /// The next operation of a roll call, if the workload has one for this target.
    pub fn roll_call_op(&mut self, target: Target) -> Option<Operation> {
        match self.served_op(target).cloned() {
            Some(served) => Some(self.ops.renew(served)),
            None => self.ops.generate(target, true),
        }
    }

    /// The monotonic time at which the stream sends its next operation.
    pub fn next_due(&self) -> Option<Duration> {
        self.stream.as_ref().map(|stream| stream.due)
    }
}

impl Stream {
    /// Whether the system may only be slow. All servers may feed one queue, in which further writes would delay the plan's clients.
    fn is_backed_up(&self, now: Duration) -> bool {
        let (served, latency) = self.last_served;
        let ages = || self.open.range(served..).map(|(_, sent)| now - sent.at);
        ages()
            .min()
            .is_some_and(|age| age < latency.max(self.retry_delay / 2))
            && ages().all(|age| age < (2 * latency).max(self.retry_delay * 3 / 2))
    }

    /// Sends the next operation, if some server can take one.
    ///
    /// Writes that hang could occupy every session until they time out, and hide a recovery. So a server whose latest operation is
    /// outstanding gets further ones only as fast as the sessions last.
    fn send(
        &mut self,
        worker: &mut Worker,
        ops: &mut ProbeOps,
        since: Duration,
        ids: &mut IdCounters,
    ) -> Option<Observation> {
        let (now, lanes) = (monotonic(), worker.client.lanes());
        if self.is_backed_up(now) {
            return None;
        }
        let spacing =
            (OP_TIMEOUT * lanes as u32 / worker.client.capacity().max(1)).max(self.retry_delay);
        // The servers' turns are spread over that time.
        let newest = self
            .open
            .values()
            .next_back()
            .map_or(Duration::ZERO, |it| it.at);
        let may_pile_up = now >= self.queue_until.max(newest + spacing / lanes as u32);
        let must_wait = |lane: usize| {
            let latest = self.latest.get(&lane).and_then(|id| self.open.get(id));
            latest.is_some_and(|it| !may_pile_up || now < it.at + spacing)
        };
        let is_busy = |session| self.open.values().any(|it| it.session == session);
        let mut turns = (0..lanes).map(|after| (self.next_lane + after) % lanes);
        let (lane, session) = turns.find_map(|lane| match must_wait(lane) {
            true => None,
            false => Some((lane, worker.client.aim_at(lane, is_busy)?)),
        })?;
        self.is_retry_turn ^= true;
        let target = self
            .failed
            .filter(|_| self.is_retry_turn)
            .unwrap_or_else(|| {
                self.next_target = (self.next_target + 1) % self.targets.len();
                self.next_target
            });
        let operation = ops.generate(self.targets[target], false)?;
        let id = ids.next_id();
        let call = worker.call((id, session), &operation, now.saturating_sub(since), ids);
        worker.client.submit(id, session, operation);
        worker.client.flush();
        self.open.insert(
            id,
            Sent {
                at: now,
                session,
                target,
            },
        );
        self.latest.insert(lane, id);
        self.next_lane = lane + 1;
        Some(call)
    }

    fn complete(&mut self, id: u64, outcome: Outcome) {
        let Some(sent) = self.open.remove(&id) else {
            return;
        };
        if outcome != Outcome::Ok {
            self.failed = self
                .failed
                .or((self.targets.len() > 1).then_some(sent.target));
            return;
        }
        let now = monotonic();
        self.queue_until = now + (2 * (now - sent.at)).min(OP_TIMEOUT);
        self.last_served = self.last_served.max((id, now - sent.at));
        self.failed.take_if(|it| *it == sent.target);
        if let Some((_, unserved)) = self.released.as_mut().filter(|it| sent.at >= it.0) {
            unserved.retain(|it| *it != self.targets[sent.target]);
        }
    }

    fn is_over(&self) -> bool {
        let mut released = self.released.iter();
        released.any(|(at, unserved)| unserved.is_empty() || monotonic() >= *at + self.patience)
    }
}

impl ExternalBackend {
    /// Starts the client of the stream, which begins with the run.
    ///
    /// # Errors
    /// The client cannot be started.
    pub(super) fn prepare_probe(&mut self, plan: &Plan) -> Result<(), StartError> {
        if !probe::is_active(plan) || !self.probe.may_write {
            return Ok(());
        }
        let worker = Worker::start(
            &self.probe.name,
            ClientKind::Probe,
            Default::default(),
            self.nodes.map(),
            self.nodes.network(),
        )?;
        self.probe.worker = Some(worker);
        while self
            .probe
            .worker
            .as_ref()
            .is_some_and(|it| !it.client.has_started())
        {
            self.wait_while_starting()?;
        }
        let targets = self.probe.ops.targets();
        self.probe.stream = Some(Stream {
            interval: probe::interval(plan, targets.len()),
            targets,
            patience: probe::patience(plan),
            due: Duration::ZERO,
            next_lane: 0,
            next_target: 0,
            failed: None,
            is_retry_turn: false,
            retry_delay: probe::retry_delay(plan),
            queue_until: Duration::ZERO,
            last_served: (0, Duration::ZERO),
            open: BTreeMap::new(),
            latest: BTreeMap::new(),
            released: None,
        });
        Ok(())
    }

    /// Collects the responses of the probe's client, and sends what is due.
    pub(super) fn pump_probe(&mut self) {
        let Some(worker) = &mut self.probe.worker else {
            return;
        };
        let (since, mut observed) = (self.journal.origin(), Vec::new());
        worker.pump(since, self.nodes.map(), self.journal.ids(), &mut observed);
        if self.probe.asker.is_some() {
            return self.advance_roll_call(observed);
        }
        let Some(stream) = self
            .probe
            .stream
            .as_mut()
            .filter(|_| self.journal.began_at().is_some())
        else {
            return;
        };
        for observation in &observed {
            if let Observation::Return(response) = observation {
                stream.complete(response.id, response.outcome);
            }
        }
        self.journal.extend(observed);
        if stream.is_over() {
            return self.stop_probe();
        }
        let now = monotonic();
        if now >= stream.due {
            // A late operation does not shift the later ones, and none is made up for.
            let interval = stream.interval / (1 + u32::from(stream.failed.is_some()));
            stream.due = (stream.due + interval).max(now + interval / 2);
            let call = stream.send(worker, &mut self.probe.ops, since, self.journal.ids());
            if let Some(Observation::Call(call)) = &call {
                self.reads.record_op(&call.operation);
            }
            self.journal.extend(call);
        }
    }

    /// Lets the stream end. Returns the time at which it did.
    pub(super) fn release_stream(&mut self) -> Option<Duration> {
        let Some(stream) = &mut self.probe.stream else {
            return Some(self.probe.ended);
        };
        if stream.released.is_none() {
            (stream.released, stream.due) =
                (Some((monotonic(), stream.targets.clone())), Duration::ZERO);
        }
        None
    }

    /// Ends the stream. Its operations in flight become indeterminate.
    fn stop_probe(&mut self) {
        if self.probe.stream.take().is_some()
            && let Some(mut worker) = self.probe.worker.take()
        {
            worker.stop(self.journal.origin(), self.journal.inbox_mut());
            self.probe.ended = monotonic().saturating_sub(self.journal.origin());
        }
    }
}
