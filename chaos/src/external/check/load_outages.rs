//! Turns the load's calls, and the failures of its short commands, into evidence of outages. A script's duration is no evidence.

use std::collections::BTreeMap;

use paxosctl_judge::workloads::{NO_SERVER, OpKind, Operation};
use paxosctl_text::sanitize;

use super::commands::summary;
use super::context::Context;
use super::error_rate::MAX_CHARS;
use super::load_limits::PromptErrors;
use super::routes::{Exemptions, required_until_us};
use crate::check::Gap;
use crate::check::outages::{Limit, Sampling, Scope, Wait};
use crate::load_calls::{Calls, LoadCalls};
use crate::saved::history::Phase;
use crate::saved::record::CallOutcome;
use crate::workload::{ModelExt, Outcome};

/// The successes and failures of some calls or commands.
#[derive(Default, Clone)]
struct Series {
    /// The end and the start of each success.
    acks: Vec<(u64, u64, u16)>,
    symptoms: Vec<Symptom>,
}

/// A failure, or a wait.
#[derive(Clone, Copy)]
struct Symptom {
    span: Gap,
    is_served: bool,
    is_prompt: bool,
}

struct Collector<'a> {
    limit: Limit,
    exemptions: &'a Exemptions,
    period: Gap,
}

/// The first scope covers the whole load.
pub(super) fn scopes(context: &Context, limit: Limit, exemptions: &Exemptions) -> Vec<Scope> {
    let runs = Vec::from_iter(context.own_ops().filter(|run| run.function == OpKind::Run));
    let calls = context.load_calls.iter().flat_map(LoadCalls::iter);
    let spans = calls.map(|calls| (calls.batch.started_us, calls.batch.last_end_us));
    let spans = spans.chain(runs.iter().map(|run| (run.called_us, end_us(context, run))));
    let ends_us = spans.clone().map(|(_, to_us)| to_us);
    let collector = Collector {
        limit,
        exemptions,
        period: Gap {
            from_us: spans.map(|(from_us, _)| from_us).min().unwrap_or(0),
            to_us: ends_us
                .chain(context.history.phase(Phase::Heal))
                .max()
                .unwrap_or(0),
        },
    };
    let mut scopes = Vec::new();
    if let Some(load) = &context.load_calls {
        collector.add_calls(load, &mut scopes);
    }
    collector.add_commands(context, &runs, &mut scopes);
    scopes
}

fn end_us(context: &Context, run: &Operation) -> u64 {
    run.returned_us.min(context.history.end_us)
}

impl Series {
    fn add_served(&mut self, calls: Calls) {
        let batch = calls.batch;
        self.acks
            .push((batch.first_end_us, batch.started_us, NO_SERVER));
        if batch.last_end_us > batch.first_end_us {
            let started_us = batch.last_end_us - batch.latency_us();
            self.acks.push((batch.last_end_us, started_us, NO_SERVER));
        }
    }
}

impl Collector<'_> {
    /// A wait counts only while no call of the load succeeds, and a failure also while only other names succeed.
    fn add_calls(&self, load: &LoadCalls, scopes: &mut Vec<Scope>) {
        let mut whole = Series::default();
        let mut names: BTreeMap<&str, Series> = BTreeMap::new();
        for calls in load.iter() {
            let (batch, has_failed) = (calls.batch, calls.kind.outcome == CallOutcome::Failed);
            let name = names.entry(&calls.kind.name).or_default();
            let waits = batch.latency_us() > self.limit.resolution_us
                && load.is_usually_answered(calls, self.limit.length_us);
            let symptom = |from_us| Symptom {
                span: Gap {
                    from_us,
                    to_us: batch.last_end_us,
                },
                is_served: calls.is_served(),
                is_prompt: load.are_prompt_errors(calls),
            };
            if calls.is_served() {
                whole.add_served(calls);
                name.add_served(calls);
            } else if has_failed && load.has_succeeded(calls) {
                name.symptoms.push(symptom(batch.first_end_us));
            }
            if waits {
                whole.symptoms.push(symptom(batch.started_us));
            } else if has_failed && (load.has_succeeded(calls) || calls.are_connections()) {
                whole.symptoms.push(symptom(batch.first_end_us));
            }
        }
        scopes.push(self.scope(
            "no call of the load succeeded",
            Sampling::Intermittent,
            whole,
        ));
        for (name, series) in names {
            let subject = format!("no call `{}` succeeded", sanitize(name));
            self.add_partial(&subject, series, scopes);
        }
    }

    /// If the calls are seen, they show the waits, and a command's failure is an instant.
    fn add_commands(&self, context: &Context, runs: &[&Operation], scopes: &mut Vec<Scope>) {
        // A load inside a node may also call that node.
        let are_calls_seen = context.load_calls.is_some()
            && summary(context).is_some_and(|summary| summary.is_traffic_observed);
        let prompt = PromptErrors::new(context);
        let (mut whole, mut commands) = (Series::default(), BTreeMap::<_, Series>::new());
        for run in runs {
            let (command, to_us) = (commands.entry(run.key).or_default(), end_us(context, run));
            if run.is_ok() {
                command.acks.push((to_us, run.called_us, NO_SERVER));
                whole.acks.push((to_us, run.called_us, NO_SERVER));
                continue;
            }
            let symptom = |from_us| Symptom {
                span: Gap { from_us, to_us },
                is_served: false,
                is_prompt: prompt.explain(run),
            };
            whole.symptoms.push(symptom(run.called_us));
            if run.outcome == Outcome::Fail || !are_calls_seen {
                command.symptoms.push(symptom(to_us));
            }
        }
        if !are_calls_seen && context.plan.workload.spec().runs_commands {
            scopes.push(self.scope("no load command succeeded", Sampling::Intermittent, whole));
        }
        for (key, series) in commands {
            let name = sanitize(&context.history.asked.values.display_plain(key, MAX_CHARS));
            self.add_partial(
                &format!("the load command {name} did not succeed"),
                series,
                scopes,
            );
        }
    }

    /// Adds a scope for all failures, and one for the prompt errors, which no overload excuses.
    fn add_partial(&self, subject: &str, series: Series, scopes: &mut Vec<Scope>) {
        let mut prompt = series.clone();
        prompt.symptoms.retain(|symptom| symptom.is_prompt);
        for (series, is_definite) in [(series, false), (prompt, true)] {
            if !series.symptoms.is_empty() {
                scopes.push(Scope {
                    is_definite,
                    ..self.scope(subject, Sampling::Partial, series)
                });
            }
        }
    }

    fn scope(&self, subject: &str, sampling: Sampling, series: Series) -> Scope {
        let Series {
            mut acks,
            mut symptoms,
        } = series;
        acks.sort_unstable();
        symptoms.sort_by_key(|symptom| symptom.span.from_us);
        let acks_until = |at_us: u64| acks.partition_point(|ack| ack.0 <= at_us);
        let (mut waits, mut idle_ends) = (Vec::new(), Vec::new());
        let mut busy_until_us = None;
        for (index, symptom) in symptoms.iter().enumerate() {
            let mut span = symptom.span;
            // A call that began at about the same time has not overtaken this one.
            let concurrent_us = span
                .to_us
                .saturating_sub(1)
                .min(span.from_us + self.limit.resolution_us / 2);
            if let Some(ack) = acks[..acks_until(concurrent_us)].last() {
                span.from_us = span.from_us.max(ack.0 + 1).min(span.to_us);
            }
            // A script may think between two attempts.
            if let Some(next) = symptoms.get(index + 1).map(|next| next.span.from_us)
                && (span.to_us..=span.to_us + self.limit.length_us / 2).contains(&next)
                && acks_until(next) == acks_until(span.to_us.saturating_sub(1))
                && self.limit.resolution_us < next - span.to_us
            {
                span.to_us = next;
            }
            // The time in which the load was idle before a failure is no outage.
            let last_ack_us = acks[..acks_until(span.from_us)].last().map(|ack| ack.0);
            if busy_until_us <= last_ack_us && span.from_us > self.period.from_us {
                idle_ends.push((span.from_us - 1, 0, NO_SERVER));
            }
            busy_until_us = busy_until_us.max(Some(span.to_us));
            let lasting = Gap {
                to_us: span.to_us + 1,
                ..span
            };
            waits.push(Wait {
                called_us: span.from_us,
                ended_us: span.to_us,
                server: NO_SERVER,
                is_served: symptom.is_served,
                may_be_due: !lasting.without(&self.exemptions.certain).is_empty(),
                proves_until_us: required_until_us(lasting, &self.exemptions.possible),
            });
        }
        waits.sort_by_key(|wait| wait.called_us);
        acks.extend(idle_ends);
        acks.sort_unstable();
        Scope {
            subject: subject.to_owned(),
            sampling,
            period: self.period,
            acks,
            waits,
            is_definite: false,
        }
    }
}
