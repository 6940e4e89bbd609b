//! Turns what a workload checker found into the extent of its damage, and marks the affected operations for charts.

use std::collections::HashMap;

use paxosctl_judge::workloads::{Impact, NEVER, OpKind, Operation};

use super::context::Context;
use crate::check::Findings;
use crate::check::spec::Tag;
use crate::saved::history::Phase;
use crate::saved::result::{CheckId, OpDamage, Outcome, RunResult};
use crate::workload::{ModelExt, Readback};

impl Context<'_> {
    /// Records all operations that a check's violations affect.
    pub(super) fn record_impact(&self, impact: &Impact, findings: &mut Findings) {
        let operation = |index: u32| self.workload.operation(index);
        let affected = || impact.affected.iter().map(|&index| operation(index));
        let spec = findings.id().spec();
        let is_loss = spec.has(Tag::Loss);
        let is_write = |op: &Operation| !matches!(op.function, OpKind::Read | OpKind::Generate);
        let are_writes = (is_loss || spec.has(Tag::Duplicate)) && affected().all(is_write);
        findings.extent.acknowledged = are_writes && affected().any(Operation::is_ok);
        // A write can be lost only once it is acknowledged.
        let starts_when_acked = |op: &Operation| is_loss && op.is_ok() && is_write(op);
        let start_us = |op: &Operation| match starts_when_acked(op) {
            true => op.returned_us,
            false => op.called_us,
        };
        let end_us = |op: &Operation| match op.returned_us {
            NEVER => op.called_us,
            returned_us => returned_us,
        };
        // The interval of an operation that others show to be wrong extends to those.
        let mut shown_us: HashMap<u32, u64> = HashMap::new();
        for &(one, other) in &impact.related {
            let last_us = shown_us.entry(one).or_default();
            *last_us = end_us(operation(other)).max(*last_us);
        }
        // The search of a register stops at the first response that cannot be linearized. The related operations are only its context.
        let is_search = findings.id() == CheckId::Linearizable
            && self.plan.workload.spec().readback == Readback::Key;
        let final_us = self
            .history
            .course
            .phase(Phase::FinalReads)
            .unwrap_or(self.history.end_us);
        for (index, op) in impact.affected.iter().zip(affected()) {
            let at_us = if are_writes { end_us(op) } else { op.called_us };
            let interval_us = (!shown_us.contains_key(index)).then(|| (start_us(op), end_us(op)));
            findings.extent.add(Some(at_us), interval_us);
            match shown_us.get(index) {
                // If replicas may lag, only the final reads show a loss.
                shown_us if is_loss && !self.workload.is_linearizable() => findings
                    .extent
                    .observe(shown_us.map_or(final_us, |at_us| final_us.max(*at_us))),
                Some(&last_us) if !is_search => findings.extent.observe(end_us(op).max(last_us)),
                // A write does not reveal its own loss.
                None if are_writes => {}
                _ => findings.extent.observe(end_us(op)),
            }
            if let Some(server) = self.history.asked.server(op).filter(|_| op.is_ok()) {
                findings.extent.add_server(server);
            }
        }
        if is_loss
            && self.plan.workload.spec().readback == Readback::Drain
            && self.workload.is_linearizable()
        {
            let acks_us = affected().map(|enqueue| enqueue.returned_us);
            if let Some(at_us) = self.first_empty_dequeue_us(acks_us.collect()) {
                findings.extent.observe(at_us);
            }
        }
        for &(one, other) in &impact.related {
            let (one, other) = (operation(one), operation(other));
            let from_us = start_us(one).min(start_us(other));
            let interval_us = (from_us, end_us(one).max(end_us(other)));
            findings.extent.add(None, Some(interval_us));
        }
        if let Some(origin) = &self.history.asked.origin {
            let lines = |index: u32| {
                let (called, last) = origin.lines[index as usize];
                let is_acked = starts_when_acked(operation(index));
                (
                    u64::from(if is_acked { last } else { called }),
                    u64::from(last),
                )
            };
            let alone = impact
                .affected
                .iter()
                .filter(|one| !shown_us.contains_key(one));
            let pairs = alone.map(|&one| (one, one));
            for (one, other) in pairs.chain(impact.related.iter().copied()) {
                let (one, other) = (lines(one), lines(other));
                findings
                    .extent
                    .add_line_range((one.0.min(other.0), one.1.max(other.1)));
            }
        }
        // Of two final reads that disagree, either may be right.
        if self.history.asked.origin.is_none() && findings.id() != CheckId::Agreement {
            let wrong = match are_writes {
                // A lost or duplicated write shows in the last of its related operations.
                true => Vec::from_iter(
                    impact
                        .related
                        .chunk_by(|one, next| one.0 == next.0)
                        .filter_map(|pairs| {
                            pairs
                                .iter()
                                .map(|it| it.1)
                                .max_by_key(|it| end_us(operation(*it)))
                        }),
                ),
                false => impact.affected.clone(),
            };
            findings.extent.first_wrong_response = wrong
                .into_iter()
                .min_by_key(|it| operation(*it).returned_us)
                .map(|it| self.row(it));
        }
        findings.set_amount(impact.amount.clone());
        let kind = if is_loss && are_writes {
            OpDamage::Lost
        } else if spec.has(Tag::StaleRead) {
            OpDamage::Stale
        } else if spec.has(Tag::Duplicate) {
            OpDamage::Duplicated
        } else {
            OpDamage::Other
        };
        self.mark(&impact.affected, kind);
    }

    /// The first time that a dequeue found the queue empty, although more of the elements with these acknowledgements were in it
    /// than indeterminate dequeues can have taken.
    fn first_empty_dequeue_us(&self, mut acks_us: Vec<u64>) -> Option<u64> {
        acks_us.sort_unstable();
        let dequeues = || {
            self.history
                .asked
                .operations
                .iter()
                .filter(|op| op.function == OpKind::Dequeue)
        };
        let unknown = dequeues().filter(|op| op.outcome == crate::workload::Outcome::Unknown);
        let unknown_us = Vec::from_iter(unknown.map(|op| op.called_us));
        let empty = dequeues().filter(|op| {
            let present = acks_us.partition_point(|at_us| *at_us < op.called_us);
            op.is_ok()
                && op.value.is_null()
                && present > unknown_us.partition_point(|at_us| *at_us <= op.returned_us)
        });
        empty.map(|op| op.returned_us).min()
    }

    /// Marks operations as affected. Of several kinds of damage, an operation keeps the gravest.
    pub(super) fn mark(&self, operations: &[u32], kind: OpDamage) {
        let mut marks = self.marks.lock().expect("no check panics");
        let all = self.history.asked.operations.len();
        let marks = marks.get_or_insert_with(|| vec![OpDamage::None; all]);
        for &index in operations {
            marks[index as usize] = kind.max(marks[index as usize]);
        }
    }

    /// The damage of each operation; `None` if none is affected. For a saved `result`, the checks run again.
    pub(crate) fn damaged_operations(&self, result: &RunResult) -> Option<Vec<OpDamage>> {
        let marks = || self.marks.lock().expect("no check panics").clone();
        let checks = result.checks.iter();
        let mut violated = checks.filter(|check| check.outcome == Outcome::Violated);
        let has_operations = violated.any(|check| {
            let mut violations = check.violations.iter();
            violations.any(|violation| !violation.operations.is_empty())
        });
        if has_operations && marks().is_none() {
            super::judge_context(self);
        }
        marks().filter(|_| has_operations)
    }
}
