//! The outcome and the events of one run.

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::explore::FileOperationCount;
use crate::shrink::flaky::Trace;
use paxosctl_engine::fnv::fnv1a;
use paxosctl_engine::plan::{Plan, emit};
use paxosctl_engine::report::logs::{Logs, Severity};
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::history::output_index::literal_text;
use paxosctl_engine::saved::result::{CodeOrigin, Outcome, ProgramRun, RunResult, SourceLocation};
use paxosctl_engine::system::EventSource;

/// Events count until this long after the traffic and the last restart. A failing run then waits longer than a passing one, so any
/// periodic event would set it apart.
const TAIL_US: u64 = 1_000_000;
/// Lines within this time after a stack frame belong to its trace.
const TRACE_US: i64 = 10_000;

/// The first call of a function after the cluster was ready.
#[derive(Debug, Serialize, Deserialize)]
pub struct FunctionCall {
    definition: SourceLocation,
    /// As a plan gives it.
    name: String,
    is_own: bool,
    at_us: u64,
}

impl FunctionCall {
    /// The calls of a run, without those of the standard library.
    pub fn all(runs: &[ProgramRun]) -> Vec<FunctionCall> {
        let hits = runs.iter().flat_map(|run| {
            run.hits
                .iter()
                .filter_map(|hit| Some((run.program.functions.get(hit.function)?, hit.at_us?)))
        });
        hits.filter(|(function, _)| function.origin != CodeOrigin::Standard)
            .map(|(function, at_us)| FunctionCall {
                definition: function.definition.clone(),
                name: function.name_in_plans().clone(),
                is_own: function.origin == CodeOrigin::Own,
                at_us,
            })
            .collect()
    }
}

/// A run with the contents of its directory.
pub struct SavedRun<'a> {
    pub dir: &'a Path,
    pub plan: &'a Plan,
    pub result: &'a RunResult,
    pub files: Vec<FileOperationCount>,
    pub calls: Vec<FunctionCall>,
}

/// An occurrence of an event.
pub(super) struct Occurrence {
    /// Identifies the event across runs.
    pub key: u64,
    pub source: EventSource,
    pub text: String,
    /// The text by which a plan can require the event. A line has none if a corrected system may lack it, if every start has it, or if
    /// it is not about data: any fault causes lines about connections and elections.
    pub pattern: Option<String>,
    pub at_us: u64,
    pub server: Option<String>,
    /// Decides between events with equal counts.
    pub interest: f64,
    /// Whether it is a line about the loss, repair or replacement of data.
    pub concerns_data: bool,
}

impl SavedRun<'_> {
    pub(super) fn occurrences(&self) -> Vec<Occurrence> {
        let files = self.files.iter().flat_map(|row| {
            row.times_us.iter().map(|at_us| Occurrence {
                key: fnv1a(row.event.bytes().chain(row.file.bytes())),
                source: EventSource::from_key(&row.event),
                text: row.file.clone(),
                pattern: None,
                at_us: *at_us,
                server: None,
                interest: 0.0,
                concerns_data: false,
            })
        });
        let calls = self.calls.iter().map(|call| Occurrence {
            key: fnv1a(call.name.bytes()),
            source: EventSource::Function,
            text: call.definition.describe(),
            pattern: call.is_own.then(|| call.name.clone()),
            at_us: call.at_us,
            server: None,
            interest: if call.is_own { 3.0 } else { -3.0 },
            concerns_data: false,
        });
        let restarts_us = self
            .result
            .faults
            .iter()
            .filter_map(|it| Some(it.healed_at_us? + it.ready_us.unwrap_or(0)));
        let end_us = restarts_us.fold(micros(self.plan.traffic_end()), u64::max) + TAIL_US;
        self.lines()
            .into_iter()
            .chain(files)
            .chain(calls)
            .filter(|it| it.at_us <= end_us)
            .collect()
    }

    fn lines(&self) -> Vec<Occurrence> {
        let (logs, servers) = (
            Logs::read(self.dir, self.result).unwrap_or_default(),
            self.plan.servers(),
        );
        let startup = BTreeSet::from_iter(
            logs.lines
                .iter()
                .filter(|it| it.at_us < 0)
                .map(|it| it.message.template),
        );
        // Go's `log.Panic` prints the message of a panic as an ordinary line first.
        let is_fatal = |text: &str| self.result.violations().any(|it| it.message.contains(text));
        let mut trace_ends_us = vec![i64::MIN; logs.sources.len()];
        let lines = logs.lines.iter().filter_map(|line| {
            let (source, message) = (&logs.sources[line.source], &line.message);
            // A stack trace is a symptom, and each of its lines would count as an event.
            if message.is_in_stack_trace() {
                trace_ends_us[line.source] = line.at_us + TRACE_US;
            }
            let is_trace = line.at_us <= trace_ends_us[line.source];
            (servers.contains(&source.node) && line.at_us >= 0 && !is_trace)
                .then(|| line.interest())
                .map(|(interest, concerns_data)| Occurrence {
                    key: message.template,
                    source: EventSource::Output,
                    text: message.text.clone(),
                    pattern: literal_text(message.headline())
                        .filter(|it| message.severity < Severity::Error && !is_fatal(it))
                        .filter(|_| !startup.contains(&message.template) && line.concerns_state())
                        .map(str::to_owned),
                    at_us: line.at_us as u64,
                    server: Some(source.label.clone()),
                    interest,
                    concerns_data,
                })
        });
        lines.collect()
    }
}

/// A run, reduced to its outcome and the keys of its events.
pub struct Sample {
    pub(super) plan: Plan,
    /// The plan's text without its seed.
    pub(super) text: String,
    pub(super) ending: Ending,
    /// The number of the plan's faults that took effect.
    pub(super) effective_faults: usize,
    pub(super) events: BTreeSet<u64>,
    /// Only a breakable disk reports file operations.
    pub(super) has_files: bool,
}

pub(super) enum Ending {
    Failed(Trace),
    /// The check held, and no other was violated.
    Held,
    OtherViolation,
    Undecided,
}

impl Sample {
    /// `trace` is present if the run shows the violation of `check` that is being minimized.
    pub fn new(run: &SavedRun, check: &str, trace: Option<Trace>) -> Sample {
        let ending = match trace {
            Some(trace) => Ending::Failed(trace),
            None if run.result.violated().next().is_some() => Ending::OtherViolation,
            None if run
                .result
                .check(check)
                .is_some_and(|it| it.outcome == Outcome::Holds) =>
            {
                Ending::Held
            }
            None => Ending::Undecided,
        };
        Sample {
            plan: run.plan.clone(),
            text: emit::unseeded(run.plan),
            ending,
            effective_faults: run
                .plan
                .faults
                .iter()
                .filter(|fault| {
                    run.result
                        .faults
                        .iter()
                        .any(|it| it.bit && it.fault == fault.id)
                })
                .count(),
            events: run.occurrences().iter().map(|it| it.key).collect(),
            has_files: !run.files.is_empty(),
        }
    }

    pub(super) fn trace(&self) -> Option<&Trace> {
        match &self.ending {
            Ending::Failed(trace) => Some(trace),
            _ => None,
        }
    }

    /// `None` if the run neither failed nor passed.
    pub(super) fn has_failed(&self) -> Option<bool> {
        self.is_violated()
            .filter(|_| !matches!(self.ending, Ending::OtherViolation))
    }

    /// Like [`Sample::has_failed`], but any violation counts: the same damage may show in another check.
    pub(super) fn is_violated(&self) -> Option<bool> {
        match self.ending {
            Ending::Failed(_) | Ending::OtherViolation => Some(true),
            Ending::Held => Some(false),
            Ending::Undecided => None,
        }
    }
}
