//! Imports a history and applies the checks of a run to it.
//!
//! The operations of an exported run get the same checks as in the original run, because the export records the run's
//! end and the times of its faults.

use std::io::BufRead;
use std::path::Path;
use std::time::Instant;

use paxosctl_judge::linearizability::ImportError;
use paxosctl_judge::workloads::{self, Imported, NEVER};

use super::check::{Context, judge_operations};
use super::failure::classify_history;
use super::{OpHistory, timeline};
use crate::plan::{Plan, parse};
use crate::report::Timeline;
use crate::saved::history::{HistoryEnding, Phase, RunHeader, RunRecord, VERSION};
use crate::saved::result::{RunResult, Verdict};
use crate::system::Claim;
use crate::under_test::ExecutionMode;
use crate::workload::{JepsenWorkload, Model, Workload};

/// Options for [`check`].
#[derive(Debug, Clone)]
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

/// The result of [`check`].
#[derive(Debug)]
pub struct CheckedHistory {
    pub result: RunResult,
    /// `None` unless requested.
    pub timeline: Option<Timeline>,
    pub operations: usize,
    /// Whether the file is an exported run, and so was checked exactly as that run.
    pub is_export: bool,
    pub has_final_reads: bool,
}

/// Imports a history and applies the checks of a run.
///
/// # Errors
/// The input is not a valid history for this workload.
pub fn check(input: &mut dyn BufRead, request: &Request) -> Result<CheckedHistory, ImportError> {
    let (keys_in_values, memory_limit) = (request.keys_in_values, request.memory_limit);
    let (imported, export) =
        workloads::import_with_end(input, &request.workload, keys_in_values, memory_limit)?;
    let history = to_op_history(imported, (&request.file, &request.command));
    let run_checks = |workload: &Workload| {
        let plan = plan("history".as_ref(), workload, request.claim);
        let mut context = Context::new(&history, &plan);
        if let Some(export) = &export {
            context.workload.set_exported_end(export.end);
            context.exported_faults_us = export.faults_us.clone();
        }
        if let Some(deadline) = request.deadline {
            context.workload.set_deadline(deadline);
        }
        let result = judge_operations(&context, workload);
        let operations = &history.asked.operations;
        CheckedHistory {
            timeline: request.wants_timeline.then(|| timeline(&context, &result)),
            result,
            operations: operations.len(),
            is_export: export.is_some(),
            has_final_reads: operations.iter().any(|op| context.workload.is_final(op)),
        }
    };
    let Some((model, is_stricter)) = export.as_ref().and(planned_model(&request.workload)) else {
        return Ok(run_checks(&request.workload));
    };
    let strict = is_stricter.then(|| run_checks(&request.workload));
    let violated = strict.filter(|checked| checked.result.verdict == Verdict::Violated);
    Ok(violated.unwrap_or_else(|| run_checks(&Workload::Planned(model))))
}

/// The plan workload with the same name as a Jepsen checker, and whether that checker's options are stricter than a
/// run. A run knows more than the checker: the initial balances, and which reads are final.
fn planned_model(workload: &Workload) -> Option<(Model, bool)> {
    match workload {
        Workload::Foreign(JepsenWorkload::Bank {
            total,
            allows_negative,
        }) => Some((Model::Bank, !allows_negative || total.unwrap_or(0) != 0)),
        Workload::Foreign(JepsenWorkload::LongFork { group }) => {
            Some((Model::LongFork, group.is_some()))
        }
        _ => None,
    }
}

/// Imports a history as [`workloads::import`] does. `file` is its name, and `command` repeats the check.
///
/// # Errors
/// The input is not a valid history for this workload.
pub fn import(
    input: impl BufRead,
    workload: &Workload,
    keys_in_values: Option<bool>,
    memory_limit: usize,
    (file, command): (&str, &str),
) -> Result<OpHistory, ImportError> {
    let imported = workloads::import(input, workload, keys_in_values, memory_limit)?;
    Ok(to_op_history(imported, (file, command)))
}

fn to_op_history(imported: Imported, (file, command): (&str, &str)) -> OpHistory {
    let Imported {
        mut history,
        last_reads_us,
        end_us,
    } = imported;
    classify_history(&mut history);
    let mut record = RunRecord::new(RunHeader {
        version: VERSION,
        plan: file.to_owned(),
        seed: 0,
        servers: Vec::new(),
        formed_with: None,
        clients: Vec::new(),
        command: command.to_owned(),
        world: ExecutionMode::default(),
        system: None,
        planted: None,
    });
    record.ending = HistoryEnding::Complete;
    record.end_us = end_us;
    record.phases.push((0, Phase::Run));
    if last_reads_us != NEVER {
        record.phases.push((last_reads_us, Phase::FinalReads));
    }
    OpHistory {
        asked: history,
        ..OpHistory::new(record)
    }
}

/// A minimal plan against which an imported history is checked.
pub fn plan(file: &Path, workload: &Workload, claims: Claim) -> Plan {
    let plan = parse(file, "version: 1\ncluster: {servers: 1}\n");
    Plan {
        workload: workload.model(),
        claims: Some(claims),
        ..plan.expect("it is sound")
    }
}
