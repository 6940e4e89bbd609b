//! Tests of the verdicts of runs that deviate from their plan.

use std::ops::Range;
use std::time::Duration;

use super::SyntheticRun;
use super::faults::{add_action, fault};
use crate::fault::tests::parse_spec;
use crate::history::{FaultStep, Line};
use crate::plan::Fault;
use crate::under_test::{Action, NodeChange};

/// Adds a pause of s1 that was planned for `due_ms` and this duration, and was in force during `actual_ms`.
pub(super) fn pause(
    run: &mut SyntheticRun,
    due_ms: u64,
    lasts_ms: u64,
    actual_ms: Range<u64>,
) -> &mut Fault {
    let id = format!("f{}", run.plan.faults.len() + 1);
    let (node, nodes) = (|| "s1".to_owned(), || vec!["s1".to_owned()]);
    let paused = vec![NodeChange::Paused { node: node() }];
    let resumed = vec![NodeChange::Resumed { node: node() }];
    let first = run.lines.len();
    add_action(
        run,
        FaultStep::Break,
        actual_ms.start,
        Action::Pause { nodes: nodes() },
        paused,
    );
    add_action(
        run,
        FaultStep::Heal,
        actual_ms.end,
        Action::Resume { nodes: nodes() },
        resumed,
    );
    for line in &mut run.lines[first..] {
        if let Line::Action(action) = line {
            action.fault.clone_from(&id);
        }
    }
    run.plan.faults.push(Fault {
        id,
        at: Duration::from_millis(due_ms),
        lasts: Some(Duration::from_millis(lasts_ms)),
        ..fault(parse_spec("pause: s1"))
    });
    run.plan.faults.last_mut().unwrap()
}
