//! Imports a history and applies the checks of a run to it.

use std::io::BufRead;
use std::path::Path;
use std::time::Instant;

use paxosctl_engine as engine;
use paxosctl_judge::linearizability::ImportError;

use crate::external::OpHistory;
use crate::internal::{Convert, released};
use crate::plan::Plan;
use crate::report::{CountedResult, Timeline};
use crate::system::Claim;
use crate::workload::Workload;

/// Options for `check`.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Request {
    pub workload: Workload,
    pub claim: Claim,
    /// Whether every value is `[key value]`; `None` infers it.
    pub keys_in_values: Option<bool>,
    /// Memory limit for the import, in bytes.
    pub memory_limit: usize,
    /// Deadline for searches; `None` uses the limits of a run.
    pub deadline: Option<Instant>,
    /// The file name and the command that repeats the check, for the result.
    pub file: String,
    pub command: String,
    pub wants_timeline: bool,
}

impl Request {
    /// A request without limits, names or timeline.
    pub fn new(workload: Workload, claim: Claim) -> Request {
        Request {
            workload,
            claim,
            keys_in_values: None,
            memory_limit: usize::MAX,
            deadline: None,
            file: String::new(),
            command: String::new(),
            wants_timeline: false,
        }
    }
}

/// The result of `check`.
#[derive(Debug)]
#[non_exhaustive]
pub struct CheckedHistory {
    pub result: CountedResult,
    /// `None` unless requested.
    pub timeline: Option<Timeline>,
    pub operations: usize,
    /// Whether the file is an exported run, and so was checked exactly as that run.
    pub is_export: bool,
    pub has_final_reads: bool,
}

/// Imports a history and applies the checks of a run.
pub fn check(input: &mut dyn BufRead, request: &Request) -> Result<CheckedHistory, ImportError> {
    let mut converted = engine::external::import::Request::new(
        request.workload.clone().into(),
        request.claim.into_engine(),
    );
    converted.keys_in_values = request.keys_in_values;
    converted.memory_limit = request.memory_limit;
    converted.deadline = request.deadline;
    converted.file = request.file.clone();
    converted.command = request.command.clone();
    converted.wants_timeline = request.wants_timeline;
    let checked = engine::external::import::check(input, &converted)?;
    Ok(CheckedHistory {
        result: released(checked.result),
        timeline: checked.timeline,
        operations: checked.operations,
        is_export: checked.is_export,
        has_final_reads: checked.has_final_reads,
    })
}

/// Imports a history as `workloads::import` does. `file` is its name, and `command` repeats the check.
pub fn import(
    input: impl BufRead,
    workload: &Workload,
    keys_in_values: Option<bool>,
    memory_limit: usize,
    (file, command): (&str, &str),
) -> Result<OpHistory, ImportError> {
    engine::external::import::import(
        input,
        &workload.clone().into(),
        keys_in_values,
        memory_limit,
        (file, command),
    )
    .map(released)
}

/// A minimal plan against which an imported history is checked.
pub fn plan(file: &Path, workload: &Workload, claims: Claim) -> Plan {
    released(engine::external::import::plan(
        file,
        &workload.clone().into(),
        claims.into_engine(),
    ))
}
