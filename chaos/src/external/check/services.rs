//! The part of `settled` that covers the services other than servers: each that the closing phase retried must have come back.

use std::collections::BTreeMap;

use paxosctl_judge::workloads::{OpKind, Operation};
use paxosctl_text::{count, percent, sanitize, time, truncate};
use serde_json::Value as Json;

use super::context::Context;
use super::error_rate::{MAX_CHARS, is_error};
use super::outage_scopes::stores;
use crate::check::TimedFindings;
use crate::saved::history::micros;
use crate::saved::record::{ErrorCount, Fact, LastingErrors, Retries, Service, StuckClient};
use crate::saved::result::{ReasonCode, Violation};
use crate::workload::ModelExt;

/// The retries of the closing phase, each with the time at which they ended.
pub(super) fn retries<'a>(context: &Context<'a>) -> impl Iterator<Item = (u64, &'a Retries)> {
    (context.history.records.iter()).filter_map(|record| match &record.fact {
        Fact::Retries(retries) => Some((record.at_us, retries)),
        _ => None,
    })
}

pub(super) fn stuck_clients<'a>(context: &Context<'a>) -> impl Iterator<Item = &'a StuckClient> {
    (context.history.records.iter()).filter_map(|record| match &record.fact {
        Fact::StuckClient(stuck) => Some(stuck),
        _ => None,
    })
}

/// The time from which all faults were healed, and all servers ready.
pub(super) fn recovered_us(context: &Context) -> u64 {
    let heals_us = (context.injections.iter()).filter_map(|injection| injection.healed_us());
    let starts = context.connectivity.lifetimes.starting.values().flatten();
    let ends_us = heals_us.chain(starts.map(|span| span.to_us));
    ends_us.max().unwrap_or(0)
}

/// A service that failed for a whole period.
struct Failure {
    message: String,
    server: Option<String>,
    period_us: (u64, u64),
    limit_us: u64,
}

/// `healed_us` is the time from which `settle` ran.
pub(super) fn check(context: &Context, healed_us: u64, findings: &mut TimedFindings) {
    let mut failures = Vec::new();
    for record in &context.history.records {
        let waited = describe_wait(context, record.at_us.saturating_sub(healed_us));
        let (message, error, server) = match &record.fact {
            Fact::Retries(retries) if !retries.has_recovered => {
                let Some((subject, server)) = describe(context, &retries.service) else {
                    continue;
                };
                let attempts = count(retries.attempts, "attempt");
                (
                    format!("{subject} in the {waited}, in {attempts}"),
                    &retries.error,
                    server,
                )
            }
            Fact::LastingErrors(errors) if errors.may_be_misdirected => {
                let text = format!(
                    "{}; to rule out the removed server, let the client name its `server` in each response",
                    describe_errors(errors)
                );
                findings
                    .untimed()
                    .undecided(ReasonCode::TooManyErrors, text);
                continue;
            }
            Fact::LastingErrors(errors) if errors.latest.differs_significantly(errors.earlier) => (
                format!("{waited}, {}", describe_errors(errors)),
                &errors.error,
                None,
            ),
            Fact::LastingErrors(errors) => {
                findings.untimed().undecided(
                    ReasonCode::NoTrafficAtFault,
                    format!("{}, which are too few to compare", describe_errors(errors)),
                );
                continue;
            }
            _ => continue,
        };
        let error = error.as_ref().map(|error| {
            format!(
                "; the last error: {}",
                truncate(&sanitize(error), MAX_CHARS)
            )
        });
        let limit_us = match record.fact {
            // More time does not make up for the errors of an overloaded machine.
            Fact::LastingErrors(_) => record.at_us.saturating_sub(healed_us) / 4 * 3,
            _ => 0,
        };
        failures.push(Failure {
            message: message + &error.unwrap_or_default(),
            server,
            period_us: (healed_us, record.at_us),
            limit_us: limit_us.max(micros(context.plan.settle)),
        });
    }
    if failures.is_empty() {
        failures = stranded_in_traffic(context);
    }
    let is_first = !findings.is_violated();
    for Failure {
        message,
        server,
        period_us,
        limit_us,
    } in failures
    {
        let section = findings.missed(period_us, limit_us);
        section.violate_during((period_us.1, server.as_deref()), period_us, || Violation {
            message,
            servers: Vec::from_iter(server.clone()),
            at_us: Some(period_us.1),
            ..Violation::default()
        });
        if is_first {
            section.count_as(None, "service", "did not come back");
        }
    }
}

/// `7.00 s after healing`
pub(super) fn describe_wait(context: &Context, length_us: u64) -> String {
    let event = if context.injections.is_empty() {
        "the traffic"
    } else {
        "healing"
    };
    format!("{} after {event}", time(length_us))
}

/// What a service did not do, and its server. `None` if that is no violation.
fn describe(context: &Context, service: &Service) -> Option<(String, Option<String>)> {
    let name = |noun: &str, key: &Json| match key {
        Json::Null => format!("the {noun}"),
        Json::String(key) => format!("the {noun} {}", sanitize(key)),
        key => format!("the {noun} {}", sanitize(&key.to_string())),
    };
    let subject = match service {
        Service::Key {
            key: Json::Object(sides),
            ..
        } if context.plan.workload.spec().has(OpKind::Transfer) => {
            let (side, account) = sides.iter().next()?;
            sanitize(&format!(
                "no transfer {side} account {account} was answered"
            ))
        }
        Service::Key { key, is_write } => {
            let noun = if key.is_null() { "system" } else { "key" };
            let kind = if *is_write { "write" } else { "read" };
            format!("{} answered no {kind}", name(noun, key))
        }
        Service::Deletion { function } => format!("no `{}` was answered", function.as_str()),
        Service::Lock { key } => format!("{} was free, but was not granted", name("lock", key)),
        Service::Delivery { key } if was_last_send_acked(context, key) => {
            format!(
                "{} accepted records, but no consumer got one",
                name("partition", key)
            )
        }
        // Otherwise the elements are lost, which another check reports.
        Service::Delivery { key } if was_drained(context, key) => {
            format!(
                "{} had waiting elements, but no consumer got one",
                name("queue", key)
            )
        }
        Service::Client {
            client,
            server,
            function,
            ..
        } => {
            let (process, function) = (describe_process(client, server), function.as_str());
            let subject = format!(
                "{process} was served earlier, and a new process is, but it completed no `{function}`"
            );
            return Some((subject, server.as_deref().map(sanitize)));
        }
        Service::Delivery { .. } | Service::Takeover => return None,
    };
    Some((subject, None))
}

/// Whether the last send to this partition, which is a retry of the closing phase, was acknowledged.
fn was_last_send_acked(context: &Context, key: &Json) -> bool {
    let history = &context.history.asked;
    let is_send =
        |send: &&Operation| send.function == OpKind::Send && history.values.json(send.key) == *key;
    history
        .operations
        .iter()
        .rfind(is_send)
        .is_some_and(Operation::is_ok)
}

/// Whether the final reads took an element from this queue.
fn was_drained(context: &Context, key: &Json) -> bool {
    let history = &context.history.asked;
    let last = (history.operations.iter().rev()).take_while(|it| context.workload.is_final(it));
    let mut deliveries =
        last.filter(|it| it.function == OpKind::Dequeue && it.is_ok() && !it.value.is_null());
    deliveries.any(|dequeue| history.values.json(dequeue.key) == *key)
}

pub(super) fn describe_process(client: &str, server: &Option<String>) -> String {
    let server = server.as_ref().map(|server| format!(" on {server}"));
    sanitize(&format!(
        "a process of {client}{}",
        server.unwrap_or_default()
    ))
}

fn describe_errors(errors: &LastingErrors) -> String {
    let ErrorCount {
        operations,
        errors: failed,
    } = errors.latest;
    format!(
        "{failed} of the last {} of {} ({}) ended in errors, against {} of {} earlier",
        count(operations, "operation"),
        sanitize(&errors.client),
        percent(failed, operations),
        errors.earlier.errors,
        errors.earlier.operations
    )
}

/// The clients that missed their moved server for longer than the plan allows for a recovery, while the traffic lasted. The roll call is
/// the control: the server answers it the same kind of operation.
fn stranded_in_traffic(context: &Context) -> Vec<Failure> {
    let (history, circumstances) = (&context.history.asked, context.circumstances);
    let mut servers = Vec::from_iter(circumstances.roll_call.iter().flat_map(|it| &it.servers));
    servers.retain(|it| {
        (circumstances.new_addresses.iter()).any(|moved| it.server.as_ref() == Some(&moved.server))
    });
    let mut routes: BTreeMap<(&str, &str), Vec<&Operation>> = BTreeMap::new();
    for operation in context.own_ops().filter(|_| !servers.is_empty()) {
        let control = servers
            .iter()
            .find(|it| it.server.as_deref() == history.server(operation));
        let answers = control.map(|it| {
            if stores(context, operation) {
                &it.write
            } else {
                &it.read
            }
        });
        if let Some(server) = history
            .server(operation)
            .filter(|_| answers.is_some_and(|it| it.after))
        {
            routes
                .entry((history.client(operation), server))
                .or_default()
                .push(operation);
        }
    }
    let (plan, recovered_us) = (context.plan, recovered_us(context));
    let limit_us = micros(plan.expect.recovered_within.unwrap_or(plan.settle));
    let failures = routes.into_iter().filter_map(|((client, server), operations)| {
        let (earlier, later) = operations.split_at(operations.partition_point(|it| it.called_us < recovered_us));
        let period_us = (later.first()?.called_us, later.last()?.returned_us.min(context.history.end_us));
        let length_us = period_us.1.saturating_sub(period_us.0);
        let is_stranded = earlier.iter().any(|it| it.is_ok()) && later.iter().all(|it| is_error(it));
        (is_stranded && length_us > limit_us).then(|| Failure {
            message: sanitize(&format!(
                "{client} did not reach {server} at its new address in the {} after its recovery, although a new client process did; the limit is {}",
                time(length_us),
                time(limit_us)
            )),
            server: Some(sanitize(server)),
            period_us,
            limit_us,
        })
    });
    failures.collect()
}

/// Names the client processes that were replaced. Only `recovered_within` makes their silence a violation, since TCP may be waiting.
pub(super) fn stuck_clients_note(context: &Context) -> Option<String> {
    let stuck = Vec::from_iter(stuck_clients(context));
    let silent = stuck.iter().filter(|stuck| stuck.is_silent);
    let example = silent.clone().next().or(stuck.first())?;
    let mut note = format!(
        "paxosctl replaced {} that gave no answer within 5 s, such as {}",
        count(stuck.len() as u64, "client process"),
        describe_process(&example.client, &example.server)
    );
    if example.is_silent {
        note += &format!("; {} of them never answered", silent.count());
        if context.plan.expect.recovered_within.is_none() {
            note += ", which `expect: {recovered_within: 10s}` makes a violation";
        }
    }
    Some(note)
}
