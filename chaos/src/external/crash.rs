//! Checks the data that a system has after a simulated power loss against the history up to that moment.

use std::collections::HashSet;

use super::{check, read};
use crate::plan::Plan;
use crate::saved::history::{HistoryWriter, Line, Phase};
use crate::saved::result::RunResult;
use crate::workload::{Call, OpKind, Operation, Return, Workload};

/// First process of the operations whose responses are withheld.
const FIRST_OPEN_PROCESS: u64 = 1 << 47;
/// First ID of the operations after the power loss.
const FIRST_POST_CRASH_ID: u64 = 1 << 48;

/// The moment of a power loss in a recorded history.
#[derive(Debug, Clone, Copy)]
pub struct Cut {
    pub at_us: u64,
    /// Writes that were acknowledged before this time must survive.
    pub durable_us: u64,
}

/// Checks the history up to the cut, followed by `after`: some writes, and then the final reads.
pub fn check_recovery(
    lines: &[Line],
    plan: &Plan,
    cut: Cut,
    after: &[(Operation, Return)],
) -> RunResult {
    let mut writer = HistoryWriter::new(Vec::new());
    let mut put = |line: &Line| writer.write(line).expect("into memory");
    let at_risk = lines.iter().filter_map(|line| match line {
        Line::Return(completion) if completion.at_us >= cut.durable_us => Some(completion.id),
        _ => None,
    });
    let at_risk: HashSet<u64> = at_risk.collect();
    for line in lines {
        match line {
            Line::Run(_) => put(line),
            // A read that may have seen a losable write proves nothing.
            Line::Call(call) if at_risk.contains(&call.id) && call.operation.only_reads() => {}
            Line::Call(call) if call.at_us >= cut.at_us => {}
            // The operation stays open, so it cannot share a process with the next.
            Line::Call(call) if at_risk.contains(&call.id) => put(&Line::Call(Call {
                process: FIRST_OPEN_PROCESS + call.id,
                ..call.clone()
            })),
            Line::Call(_) => put(line),
            Line::Return(completion) if completion.at_us < cut.durable_us => put(line),
            _ => {}
        }
    }
    let mut at_us = cut.at_us;
    let first_read =
        (after.iter()).position(|(it, _)| it.only_reads() || it.function == OpKind::Dequeue);
    for (number, (operation, completion)) in after.iter().enumerate() {
        if Some(number) == first_read {
            let phase = Phase::FinalReads;
            put(&Line::Phase { at_us, phase });
        }
        let id = FIRST_POST_CRASH_ID + number as u64;
        put(&Line::Call(Call {
            at_us,
            id,
            client: "reader".to_owned(),
            process: id,
            operation: operation.clone(),
        }));
        put(&Line::Return(Return {
            at_us: at_us + 1,
            id,
            ..completion.clone()
        }));
        at_us += 2;
    }
    put(&Line::End {
        at_us,
        interrupted: false,
        circumstances: Default::default(),
    });
    let bytes = writer.finish().expect("into memory");
    let history = read(&bytes[..]).expect("a history that was written here");
    let context = check::Context::new(&history, plan);
    check::judge_operations(&context, &Workload::Planned(plan.workload))
}
