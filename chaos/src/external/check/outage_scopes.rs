//! Turns the operations of an external system into evidence of outages: for the whole system, for the plan's clients, for each key
//! of a sharded system, and for each lock, queue and replaced client process.

use std::collections::BTreeMap;

use paxosctl_judge::workloads::{FailureClass, NO_SERVER, OpKind, Operation, steps};
use paxosctl_text::sanitize;

use super::context::{Context, is_failed_cas};
use super::error_rate::{self, MAX_CHARS};
use super::routes::{Routes, required_until_us, sessions};
use super::write_stall::is_write;
use super::{idle_keys, load_outages, services};
use crate::check::Gap;
use crate::check::outages::{Evidence, Limit, Sampling, Scope, Wait, join};
use crate::plan::TrafficAction;
use crate::saved::history::Phase;
use crate::workload::interner::ValueId;
use crate::workload::{ModelExt, SessionState};

struct Collector<'a> {
    context: &'a Context<'a>,
    routes: Routes<'a>,
    limit: Limit,
    /// The operations before the final reads, in the order of their invocations.
    operations: Vec<&'a Operation>,
    /// The observed period.
    period: Gap,
    has_writes: bool,
    /// The time from which a refusal is an answer, even that of a write.
    refusable_from_us: u64,
}

/// `exempt` holds further spans in which no server is required, sorted by their start.
pub(super) fn evidence(context: &Context, limit: Limit, exempt: &[(u64, u64)]) -> Evidence {
    let history = context.history;
    let operations = history
        .asked
        .operations
        .iter()
        .filter(|it| !context.workload.is_final(it));
    // The roll call before the run has the time zero.
    let operations =
        Vec::from_iter(operations.filter(|it| !context.is_probe(it) || it.returned_us > 0));
    let last_us = history.end_us.min(context.workload.end.last_reads_us);
    let ends_us = operations.iter().map(|it| it.returned_us.min(last_us));
    let collector = Collector {
        context,
        routes: Routes::new(context),
        limit,
        period: Gap {
            from_us: operations.first().map_or(0, |it| it.called_us),
            to_us: ends_us.chain(history.phase(Phase::Heal)).max().unwrap_or(0),
        },
        has_writes: operations.iter().any(|it| stores(context, it)),
        refusable_from_us: refusable_from_us(context, limit, &operations).unwrap_or(u64::MAX),
        operations,
    };
    let runs_commands = context.plan.workload.spec().runs_commands;
    let mut scopes = if runs_commands {
        Vec::new()
    } else {
        collector.scopes()
    };
    let load = first_load(context).filter(|_| runs_commands || context.load_calls.is_some());
    if runs_commands || load.is_some() {
        let exemptions = collector.routes.of_client(load.unwrap_or_default(), None);
        scopes.extend(load_outages::scopes(context, limit, &exemptions));
    }
    let mut is_observer = vec![false; history.asked.clients.len()];
    let is_probed = scopes[0].sampling == Sampling::Continuous;
    for operation in collector
        .operations
        .iter()
        .filter(|it| context.is_probe(it) == is_probed)
    {
        is_observer[history.asked.client_index(operation) as usize] = true;
    }
    let observers = history
        .asked
        .clients
        .iter()
        .zip(is_observer)
        .filter(|it| it.1);
    let observers = observers.map(|(client, _)| client.as_str());
    let windows = observers
        .chain(load.filter(|_| runs_commands))
        .flat_map(|client| Gap::ALWAYS.without(&collector.routes.outside_windows(client)));
    let mut windows = Vec::from_iter(windows.map(|it| (it.from_us, it.to_us)));
    windows.sort_unstable();
    let exempt = join(exempt.iter().copied(), 0);
    let windows = join(windows, 0).into_iter();
    let windows = windows.flat_map(|(from_us, to_us)| Gap { from_us, to_us }.without(&exempt));
    Evidence {
        windows: windows.map(|it| (it.from_us, it.to_us)).collect(),
        scopes,
    }
}

/// The name by which faults know the sandbox of the commands.
fn first_load<'a>(context: &'a Context) -> Option<&'a str> {
    context
        .plan
        .traffic
        .iter()
        .find_map(|entry| match &entry.what {
            TrafficAction::Load { name, .. } => Some(name.as_str()),
            _ => None,
        })
}

/// A lock may stay taken for good, so the refusals after the last recovery are no failure to recover.
fn refusable_from_us(context: &Context, limit: Limit, operations: &[&Operation]) -> Option<u64> {
    let acked_us = operations.iter().rfind(|it| it.is_ok())?.called_us;
    let has_recovered = context
        .injections
        .iter()
        .all(|it| it.healed_us() < Some(acked_us));
    (limit.is_for_recoveries
        && context.plan.workload.spec().session == SessionState::Lock
        && has_recovered)
        .then_some(acked_us)
}

/// Whether an operation stores something if it succeeds. A server may answer all others although it cannot store anything.
pub(super) fn stores(context: &Context, operation: &Operation) -> bool {
    let is_conditional = matches!(
        operation.function,
        OpKind::Cas | OpKind::Acquire | OpKind::Release
    );
    is_conditional || is_write(context, operation)
}

impl Collector<'_> {
    fn scopes(&self) -> Vec<Scope> {
        let mut scopes = vec![self.system()];
        scopes.extend(self.clients());
        if self.context.is_sharded() {
            scopes.extend(self.keys());
        }
        if !self.context.plan.expect.omits(self.limit.check()) {
            scopes.extend(self.idle_keys());
        }
        if self.limit.is_for_recoveries {
            scopes.extend(self.stuck_clients());
        }
        scopes
    }

    fn is_measured(&self, operation: &Operation) -> bool {
        !self.has_writes || stores(self.context, operation)
    }

    fn end_us(&self, operation: &Operation) -> u64 {
        operation.returned_us.min(self.period.to_us)
    }

    /// Whether an operation failed or waited. A refusal is an answer, except that of a write: a system that aborts them all is not serving.
    fn is_symptom(&self, operation: &Operation) -> bool {
        let is_slow = self.end_us(operation) > operation.called_us + self.limit.resolution_us;
        match operation.function {
            // A healthy system may hold these until something arrives.
            OpKind::Dequeue | OpKind::Poll if operation.is_ok() => false,
            _ if is_slow || operation.is_ok() => is_slow,
            _ if error_rate::found_nothing(self.context, operation) => false,
            OpKind::Cas => operation.failure != Some(FailureClass::Refused),
            _ if self.is_measured(operation) && operation.called_us < self.refusable_from_us => {
                true
            }
            _ => error_rate::is_error(operation),
        }
    }

    /// The wait of a symptom. A failed `cas` proves nothing, since not every client declares its mismatches.
    fn wait(&self, operation: &Operation, is_measured: bool) -> Wait {
        let exemptions = self.routes.exemptions(operation);
        let (called_us, ended_us) = (operation.called_us, self.end_us(operation));
        let wait = Gap {
            from_us: called_us,
            to_us: ended_us + 1,
        };
        Wait {
            called_us,
            ended_us,
            server: operation.server,
            is_served: operation.is_ok(),
            may_be_due: !wait.without(&exemptions.certain).is_empty(),
            proves_until_us: required_until_us(wait, &exemptions.possible)
                .filter(|_| is_measured && !is_failed_cas(operation)),
        }
    }

    /// A symptom's wait as a mere instant, if its server was required. One operation may be stuck while the system serves all others.
    fn instant(&self, operation: &Operation) -> Option<Wait> {
        let at_us = operation.called_us;
        let call = Gap {
            from_us: at_us,
            to_us: at_us + 1,
        };
        required_until_us(call, &self.routes.exemptions(operation).certain)?;
        let is_error = !is_failed_cas(operation) || error_rate::is_error(operation);
        is_error.then(|| Wait {
            called_us: at_us,
            ended_us: at_us,
            server: NO_SERVER,
            is_served: false,
            may_be_due: true,
            proves_until_us: (!is_failed_cas(operation)).then_some(at_us),
        })
    }

    fn scope<'b>(
        &self,
        subject: String,
        sampling: Sampling,
        measured: impl Iterator<Item = &'b Operation>,
        mut waits: Vec<Wait>,
    ) -> Scope {
        let mut acks = Vec::from_iter(
            measured
                .filter(|it| it.is_ok())
                .map(|it| (it.returned_us, it.called_us, it.server)),
        );
        acks.sort_unstable();
        waits.sort_by_key(|it| it.called_us);
        Scope {
            subject,
            sampling,
            period: self.period,
            acks,
            waits,
            is_definite: false,
        }
    }

    fn system(&self) -> Scope {
        let (context, operations) = (self.context, || self.operations.iter().copied());
        let symptoms = operations().filter(|it| self.is_symptom(it));
        let mut waits = Vec::from_iter(symptoms.map(|it| self.wait(it, self.is_measured(it))));
        waits.extend(
            context
                .circumstances
                .client_outages
                .iter()
                .map(|exit| Wait {
                    called_us: exit.from_us,
                    ended_us: exit.to_us,
                    server: NO_SERVER,
                    is_served: false,
                    may_be_due: true,
                    proves_until_us: None,
                }),
        );
        let subject = format!(
            "no {} was acknowledged",
            if self.has_writes {
                "write"
            } else {
                "operation"
            }
        );
        let measured = operations().filter(|it| self.is_measured(it));
        let mut scope = self.scope(subject, Sampling::Intermittent, measured, waits);
        if let Some(to_us) = operations()
            .filter(|it| context.is_probe(it))
            .map(|it| self.end_us(it))
            .max()
        {
            (scope.sampling, scope.period.to_us) = (Sampling::Continuous, to_us);
        }
        scope
    }

    /// The plan's clients have an outage while they all wait, or while their writes keep failing.
    fn clients(&self) -> [Scope; 2] {
        let own = || {
            self.operations
                .iter()
                .copied()
                .filter(|it| !self.context.is_probe(it))
        };
        let has_writes = own().any(|it| stores(self.context, it));
        let measured = || own().filter(|it| !has_writes || stores(self.context, it));
        let symptoms = measured().filter(|it| self.is_symptom(it));
        let failures = symptoms.filter_map(|it| self.instant(it)).collect();
        let subject = || "the plan's clients were not served".to_owned();
        [
            self.scope(subject(), Sampling::Partial, own(), self.total_waits(own())),
            self.scope(subject(), Sampling::Partial, measured(), failures),
        ]
    }

    /// The periods in which every session of the active clients waited for a required server. A load is active from its first
    /// invocation to its last completion, and a single session only during its operations.
    fn total_waits<'b>(&self, own: impl Iterator<Item = &'b Operation>) -> Vec<Wait> {
        let history = &self.context.history.asked;
        let mut activity = BTreeMap::new();
        // Changes of the number of sessions that are active, and of those that wait.
        let mut changes: Vec<(u64, isize, isize)> = Vec::new();
        for operation in own {
            let (from_us, to_us) = (operation.called_us, self.end_us(operation));
            let client = history.client_index(operation);
            let count = || {
                (
                    sessions(self.context, &history.clients[client as usize]) as isize,
                    from_us,
                    to_us,
                )
            };
            match activity.entry(client).or_insert_with(count) {
                (1, ..) => changes.extend([(from_us, 1, 0), (to_us, -1, 0)]),
                (_, _, until_us) => *until_us = to_us.max(*until_us),
            }
            let is_unserved = match operation.is_ok() {
                true => to_us > from_us + self.limit.length_us,
                false => error_rate::is_error(operation),
            };
            if is_unserved
                && self.is_symptom(operation)
                && let Some(until_us) = required_until_us(
                    Gap { from_us, to_us },
                    &self.routes.exemptions(operation).certain,
                )
            {
                changes.extend([(from_us, 0, 1), (until_us, 0, -1)]);
            }
        }
        for (sessions, from_us, to_us) in activity.into_values().filter(|it| it.0 > 1) {
            changes.extend([(from_us, sessions, 0), (to_us, -sessions, 0)]);
        }
        changes.sort_unstable();
        let (mut active, mut waiting, mut waits) = (0, 0, Vec::new());
        for (&(called_us, joined, began), &(ended_us, ..)) in
            changes.iter().zip(changes.iter().skip(1))
        {
            (active, waiting) = (active + joined, waiting + began);
            if waiting >= active.max(1) && called_us < ended_us {
                waits.push(Wait {
                    called_us,
                    ended_us,
                    server: NO_SERVER,
                    is_served: false,
                    may_be_due: true,
                    proves_until_us: Some(ended_us),
                });
            }
        }
        waits
    }

    /// In a sharded system, the acknowledgements of one shard hide the outage of another. Each key is a scope for its writes, and another
    /// for its reads if the probe reads it.
    fn keys(&self) -> Vec<Scope> {
        let (context, values) = (self.context, &self.context.history.asked.values);
        let mut by_key: BTreeMap<(ValueId, bool), Vec<&Operation>> = BTreeMap::new();
        for &operation in &self.operations {
            let is_write = stores(context, operation);
            let written = steps(&context.workload, operation)
                .filter(|(name, ..)| !values.is(*name, &"r".into()));
            let keys = match operation.function {
                OpKind::Txn => written.map(|(_, key, _)| key).collect(),
                _ => Vec::from_iter((!operation.key.is_null()).then_some(operation.key)),
            };
            for key in keys {
                by_key.entry((key, is_write)).or_default().push(operation);
            }
        }
        let scopes = by_key
            .into_iter()
            .filter_map(|((key, is_write), operations)| {
                // A transaction may have been aborted because of another key.
                let symptoms = operations.iter().filter(|it| {
                    self.is_symptom(it) && (it.function != OpKind::Txn || error_rate::is_error(it))
                });
                let last_probe = operations
                    .iter()
                    .rfind(|it| context.is_probe(it) && it.function != OpKind::Txn);
                let (sampling, waits) = match last_probe {
                    Some(_) => (
                        Sampling::Intermittent,
                        Vec::from_iter(symptoms.map(|it| self.wait(it, true))),
                    ),
                    None if is_write => (
                        Sampling::Partial,
                        symptoms.filter_map(|it| self.instant(it)).collect(),
                    ),
                    None => return None,
                };
                let key = sanitize(&values.display_plain(key, MAX_CHARS));
                let subject = if is_write {
                    format!("no write to the key {key} was acknowledged")
                } else {
                    format!("no read of the key {key} was acknowledged")
                };
                let mut scope = self.scope(subject, sampling, operations.iter().copied(), waits);
                scope.period.to_us = last_probe.map_or(scope.period.to_us, |it| self.end_us(it));
                (!scope.waits.is_empty()).then_some(scope)
            });
        scopes.collect()
    }

    /// Each lock that was refused while it was free, and each queue or log that delivered nothing while an element waited.
    fn idle_keys(&self) -> Vec<Scope> {
        let (context, values) = (self.context, &self.context.history.asked.values);
        let scopes = idle_keys::find(context).into_iter().map(|idle| {
            let key = sanitize(&values.display_plain(idle.key, MAX_CHARS));
            let subject = match context.plan.workload.spec().session {
                SessionState::Lock => format!("the free lock {key} was not granted"),
                SessionState::Consumer => "no waiting record was delivered".to_owned(),
                _ if idle.key.is_null() => "no waiting element was delivered".to_owned(),
                _ => format!("no waiting element of {key} was delivered"),
            };
            let waits = idle.unserved.iter().filter_map(|it| self.instant(it));
            let held = idle.held.iter().filter_map(|&(request, called_us)| {
                let rest = Operation {
                    called_us,
                    ..*request
                };
                let is_slow = request.returned_us > called_us + self.limit.resolution_us;
                is_slow.then(|| self.wait(&rest, true))
            });
            self.scope(
                subject,
                Sampling::Partial,
                idle.served.iter().copied(),
                waits.chain(held).collect(),
            )
        });
        scopes.collect()
    }

    /// A replaced process waits from the last recovery on. One that got stuck later and then answered has only met a slow server.
    fn stuck_clients(&self) -> Vec<Scope> {
        let recovered_us = services::recovered_us(self.context);
        let stuck = services::stuck_clients(self.context)
            .filter(|it| it.is_silent || it.from_us < recovered_us);
        let scopes = stuck.filter(|it| it.to_us > recovered_us).map(|stuck| {
            let wait = Wait {
                called_us: stuck.from_us.max(recovered_us),
                ended_us: stuck.to_us,
                server: NO_SERVER,
                is_served: false,
                may_be_due: true,
                proves_until_us: Some(stuck.to_us),
            };
            let subject = format!(
                "{} gave no answer",
                services::describe_process(&stuck.client, &stuck.server)
            );
            let mut scope = self.scope(subject, Sampling::Partial, std::iter::empty(), vec![wait]);
            scope.period.to_us = scope.period.to_us.max(stuck.to_us);
            scope
        });
        scopes.collect()
    }
}
