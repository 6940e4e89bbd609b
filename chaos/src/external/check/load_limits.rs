//! Measures the load for `acked`, `error_rate` and the latencies: a short load by its commands, and a long one by its calls.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_judge::workloads::{OpKind, Operation};
use paxosctl_text::{count, sanitize, timestamp};

use super::commands::summary;
use super::context::Context;
use crate::check::outages::join;
use crate::load_calls::{Calls, LoadCalls};
use crate::saved::history::micros;
use crate::saved::record::CallOutcome;
use crate::saved::result::CallTotals;
use crate::system::CommandRole;
use crate::workload::{ModelExt, Outcome};

/// Fewer refusals do not show that a name is only refused.
const MIN_REFUSALS: u64 = 2;

/// Some operations or calls, and their errors.
#[derive(Debug, Clone, Default)]
pub(super) struct Sample {
    pub unit: &'static str,
    pub total: u64,
    pub errors: u64,
    /// The errors that no overload explains.
    pub prompt_errors: u64,
    pub first_error: Option<String>,
}

/// The spans in which the load received errors or refusals promptly.
pub(super) struct PromptErrors(Vec<(u64, u64)>);

impl PromptErrors {
    pub fn new(context: &Context) -> PromptErrors {
        let calls = context.load_calls.iter().flat_map(|load| {
            // A script need not fail for a refusal that it gets all the time.
            load.iter()
                .filter(|calls| load.are_prompt_errors(*calls) && !load.are_usual_refusals(*calls))
        });
        let spans = calls.map(|calls| (calls.batch.first_end_us, calls.batch.last_end_us));
        PromptErrors(join(spans, 0))
    }

    /// Whether this is a command that exited with an error after such a response.
    pub fn explain(&self, run: &Operation) -> bool {
        let next = self
            .0
            .get(self.0.partition_point(|span| span.1 < run.called_us));
        run.function == OpKind::Run
            && run.outcome == Outcome::Fail
            && next.is_some_and(|span| span.0 <= run.returned_us)
    }
}

impl Sample {
    /// Counts operations, each with whether it is an error.
    pub fn of_operations<'a>(
        context: &Context,
        operations: impl Iterator<Item = (&'a Operation, bool)>,
    ) -> Sample {
        let (prompt, mut sample) = (
            PromptErrors::new(context),
            Sample {
                unit: "operation",
                ..Sample::default()
            },
        );
        for (operation, is_error) in operations {
            sample.total += 1;
            if is_error {
                sample.errors += 1;
                sample.prompt_errors += u64::from(prompt.explain(operation));
                (sample.first_error).get_or_insert_with(|| context.workload.describe_op(operation));
            }
        }
        sample
    }

    /// The calls from `from_us` on, if they count: those of a long load do, and lasting refusals do under any load.
    pub fn of_calls(context: &Context, from_us: u64) -> Option<Sample> {
        let load = context.load_calls.as_ref()?;
        let (is_long, refused) = (has_long_load(context), Refusals::find(context, load));
        let mut sample = Sample {
            unit: "call",
            ..Sample::default()
        };
        for calls in load
            .iter()
            .filter(|calls| calls.batch.last_end_us >= from_us)
        {
            let is_error = refused.contains(load, calls) || (is_long && load.are_errors(calls));
            if is_error || calls.is_served() {
                sample.total += calls.count();
            }
            if is_error {
                sample.errors += calls.count();
                sample.prompt_errors += calls.count() * u64::from(load.are_prompt_errors(calls));
                let at = timestamp(calls.batch.first_end_us);
                (sample.first_error)
                    .get_or_insert_with(|| sanitize(&format!("{} at {at}", calls.describe())));
            }
        }
        (is_long || sample.errors > 0).then_some(sample)
    }

    pub fn is_worse_than(&self, other: &Sample) -> bool {
        other.total == 0 || self.rate() > other.rate()
    }

    pub fn rate(&self) -> f64 {
        self.errors as f64 / self.total.max(1) as f64
    }

    pub fn prompt_rate(&self) -> f64 {
        self.prompt_errors as f64 / self.total.max(1) as f64
    }
}

/// The requests that `acked` judges.
pub(super) fn acked_sample(context: &Context) -> Sample {
    let operations = context
        .service_ops()
        .map(|(_, operation)| (operation, !operation.is_ok()));
    let operations = Sample::of_operations(context, operations);
    let calls = Sample::of_calls(context, 0).filter(|calls| calls.is_worse_than(&operations));
    calls.unwrap_or(operations)
}

fn has_long_load(context: &Context) -> bool {
    let mut tallies = summary(context)
        .into_iter()
        .flat_map(|summary| &summary.tallies);
    tallies.any(|tally| {
        matches!(
            tally.role,
            CommandRole::LongLoad | CommandRole::SingletonDriver
        )
    })
}

/// The time from which errors count against `error_rate`. The first half of the traffic after the last heal is left to the recovery, or
/// `recovered_within` if that is longer.
pub(super) fn recovery_end_us(context: &Context, traffic_end_us: u64) -> u64 {
    let heals_us = context
        .injections
        .iter()
        .filter_map(|injection| injection.healed_us());
    let healed_us = heals_us.max().unwrap_or(0);
    let recovery_us = context.plan.expect.recovered_within.map_or(0, micros);
    healed_us + recovery_us.max(traffic_end_us.saturating_sub(healed_us) / 2)
}

/// The same for the load's calls.
pub(super) fn calls_recovery_end_us(context: &Context, load: &LoadCalls) -> u64 {
    let starts_us = load.iter().map(|calls| calls.batch.started_us);
    recovery_end_us(context, starts_us.max().unwrap_or(0))
}

/// The names that were never refused before the first fault, and are only refused in the end.
struct Refusals<'a> {
    from_us: u64,
    names: BTreeSet<&'a str>,
}

impl<'a> Refusals<'a> {
    fn find(context: &Context, load: &LoadCalls<'a>) -> Refusals<'a> {
        let from_us = calls_recovery_end_us(context, load);
        let mut counts = BTreeMap::<&str, (u64, u64)>::new();
        for calls in load
            .iter()
            .filter(|calls| load.are_lasting_refusals(*calls, from_us))
        {
            let (count, last_us) = counts.entry(&calls.kind.name).or_default();
            (*count, *last_us) = (*count + calls.count(), calls.batch.last_end_us);
        }
        counts.retain(|_, (count, last_us)| *count >= MIN_REFUSALS && *last_us >= from_us);
        Refusals {
            from_us,
            names: counts.into_keys().collect(),
        }
    }

    fn contains(&self, load: &LoadCalls, calls: Calls) -> bool {
        load.are_lasting_refusals(calls, self.from_us)
            && self.names.contains(calls.kind.name.as_str())
    }
}

/// The note on names that are only refused in the end, if no limit judges them.
pub(super) fn refusals_note(context: &Context) -> Option<String> {
    let (load, expect) = (context.load_calls.as_ref()?, &context.plan.expect);
    let refusals = Refusals::find(context, load);
    let mut refused = load.iter().filter(|calls| refusals.contains(load, *calls));
    let total = count(refused.clone().map(|calls| calls.count()).sum(), "call");
    let first = refused.next()?;
    (expect.error_rate.is_none() && expect.acked.is_none()).then(|| {
        sanitize(&format!(
            "from {} on, {total} of a name that used to succeed were all refused, such as {}; `expect: {{error_rate: 1%}}` makes that a violation",
            timestamp(first.batch.first_end_us),
            first.describe()
        ))
    })
}

/// The calls of a long load, if no operation measures the traffic.
fn measured_calls<'c, 'a>(context: &'c Context<'a>) -> Option<&'c LoadCalls<'a>> {
    let load = context.load_calls.as_ref()?;
    (has_long_load(context) && context.plan.workload.spec().runs_commands).then_some(load)
}

pub(super) fn totals(context: &Context) -> Option<CallTotals> {
    let (load, mut totals) = (measured_calls(context)?, CallTotals::default());
    for calls in load.iter() {
        *match calls.kind.outcome {
            CallOutcome::Succeeded | CallOutcome::Answered => &mut totals.succeeded,
            CallOutcome::Refused => &mut totals.refused,
            CallOutcome::Failed => &mut totals.failed,
            CallOutcome::Unanswered => &mut totals.unanswered,
        } += calls.count();
    }
    let first_us = load.iter().map(|calls| calls.batch.started_us).min()?;
    totals.period_us = load.iter().map(|calls| calls.batch.last_end_us).max()? - first_us;
    Some(totals)
}

/// The latencies of the successes, ascending, each with its count: those of a long load's calls, or else of the operations.
pub(super) fn latencies(context: &Context) -> Vec<(u64, u64)> {
    let mut tallies = summary(context)
        .into_iter()
        .flat_map(|summary| &summary.tallies);
    let has_short_load = tallies.any(|tally| tally.role == CommandRole::Load);
    let Some(load) = measured_calls(context).filter(|_| !has_short_load) else {
        return Vec::from_iter(
            context
                .latencies()
                .into_iter()
                .map(|latency_us| (latency_us, 1)),
        );
    };
    let successes = load.iter().filter(|calls| calls.kind.outcome.is_success());
    let mut sorted =
        Vec::from_iter(successes.map(|calls| (calls.batch.latency_us(), calls.count())));
    sorted.sort_unstable();
    sorted
}
