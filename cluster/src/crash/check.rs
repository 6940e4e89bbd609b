//! Checks the state read after a power cut against the history up to the cut.

use std::collections::HashSet;
use std::time::Duration;

use paxosctl_engine::external::crash::{Cut, check_recovery};
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::history::Line;
use paxosctl_engine::saved::result::Outcome as Judged;
use paxosctl_engine::workload::{Operation, Outcome, Return};

use super::RecordedRun;

/// An operation invoked after the cut, and its completion.
pub type CompletedOp = (Operation, Return);

/// A check that the recovered state fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedCheck {
    /// The check's name: `lost`.
    pub property: String,
    pub message: String,
}

/// The writes that had been acknowledged to clients when the power was cut.
#[derive(Debug, Clone, Copy)]
pub struct AckedState<'a> {
    pub recorded: &'a RecordedRun,
    pub plan: &'a Plan,
    /// Writes acknowledged within this time before a cut may be lost.
    pub may_lose: Duration,
}

impl AckedState<'_> {
    /// The time of each write's acknowledgement, since the start of the run.
    pub fn write_acks(&self) -> Vec<Duration> {
        let (mut writes, mut acks) = (HashSet::new(), Vec::new());
        for line in &self.recorded.lines {
            match line {
                Line::Call(call) if !call.operation.only_reads() => {
                    writes.insert(call.id);
                }
                Line::Return(response)
                    if response.outcome == Outcome::Ok && writes.contains(&response.id) =>
                {
                    acks.push(Duration::from_micros(response.at_us));
                }
                _ => {}
            }
        }
        acks
    }

    /// The time, on the recordings' clock, after which a cut must preserve some write. `None` if no cut has to, because
    /// no write was acknowledged or `may_lose` covers them all.
    pub fn first_durable(&self) -> Option<Duration> {
        let due = self.write_acks().first()?.checked_add(self.may_lose)?;
        (due <= Duration::from_micros(self.last_response_us())).then(|| self.recorded.ready + due)
    }

    fn last_response_us(&self) -> u64 {
        let last_us = self
            .recorded
            .lines
            .iter()
            .rev()
            .find_map(|line| match line {
                Line::Return(completion) => Some(completion.at_us),
                _ => None,
            });
        last_us.unwrap_or(0)
    }

    /// Checks the history up to the cut, followed by the operations in `after`, whose reads count as the final reads.
    pub fn check(&self, before: Duration, after: &[CompletedOp]) -> Option<FailedCheck> {
        let lines = &self.recorded.lines;
        let end_us = self.last_response_us() + 1;
        let since = |at: Duration| at.saturating_sub(self.recorded.ready).as_micros();
        let us = |at: Duration| since(at).min(end_us.into()) as u64;
        let at_us = us(before);
        let durable_us = at_us.saturating_sub(self.may_lose.as_micros() as u64);
        let result = check_recovery(lines, self.plan, Cut { at_us, durable_us }, after);
        let mut checks = result.checks.into_iter();
        let violated = checks.find(|check| check.outcome == Judged::Violated)?;
        let first = violated.violations.into_iter().next().unwrap_or_default();
        Some(FailedCheck {
            property: violated.property,
            message: first.message,
        })
    }
}

/// Whether two rounds of reads returned the same values. Arrays are compared as unordered sets.
pub fn same_reads(one: &[CompletedOp], other: &[CompletedOp]) -> bool {
    let normalize = |(_, response): &CompletedOp| match &response.value {
        Some(serde_json::Value::Array(values)) => {
            let mut values: Vec<String> = values.iter().map(ToString::to_string).collect();
            values.sort();
            values
        }
        value => vec![format!("{value:?}")],
    };
    one.iter().map(normalize).eq(other.iter().map(normalize))
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use paxosctl_engine::plan::parse;
    use paxosctl_engine::saved::history::RunHeader;
    use paxosctl_engine::workload::{Call, OpKind};
    use serde_json::{Value, json};

    use super::*;

    fn operation(function: OpKind, value: Option<Value>) -> Operation {
        Operation {
            function,
            key: None,
            value,
        }
    }

    fn ok_return(at_us: u64, id: u64, value: Option<Value>) -> Return {
        Return {
            at_us,
            id,
            outcome: Outcome::Ok,
            value,
            error: None,
            server: None,
            session: None,
            failure: None,
        }
    }

    /// Each element n from 1 to 5 was invoked 100 ms before second n and acknowledged at second n: element 1 from 0.9 s
    /// to 1 s.
    fn with_acked<T>(may_lose_ms: u64, test: impl FnOnce(AckedState) -> T) -> T {
        let text = "version: 1\nsystem: sqlite\ncluster: {servers: 1}\n";
        let plan = parse(Path::new("a.yaml"), text).expect("a sound plan");
        let mut lines = vec![Line::Run(RunHeader {
            version: paxosctl_engine::saved::history::VERSION,
            plan: "a".into(),
            seed: 1,
            servers: vec!["s1".into()],
            formed_with: None,
            clients: Vec::new(),
            command: String::new(),
            world: Default::default(),
            system: Some("sqlite".into()),
            planted: None,
        })];
        for id in 1..=5 {
            lines.push(Line::Call(Call {
                at_us: id * 1_000_000 - 100_000,
                id,
                client: "ann".into(),
                process: 0,
                operation: operation(OpKind::Add, Some(id.into())),
            }));
            lines.push(Line::Return(ok_return(id * 1_000_000, id, None)));
        }
        let recorded = RecordedRun {
            lines,
            disks: Arc::default(),
            ready: Duration::from_secs(100),
        };
        test(AckedState {
            recorded: &recorded,
            plan: &plan,
            may_lose: Duration::from_millis(may_lose_ms),
        })
    }

    /// The check that fails if `read` is returned after a cut at `cut_ms`.
    fn failed_check(cut_ms: u64, may_lose_ms: u64, read: &[u64]) -> Option<String> {
        let read = (
            operation(OpKind::Read, None),
            ok_return(0, 0, Some(json!(read))),
        );
        let violated = with_acked(may_lose_ms, |acked| {
            acked.check(
                acked.recorded.ready + Duration::from_millis(cut_ms),
                &[read],
            )
        });
        violated.map(|violated| violated.property)
    }

    #[test]
    fn a_window_that_covers_every_write_is_noticed() {
        for (may_lose_ms, is_covered) in [(0, false), (4_000, false), (4_001, true)] {
            assert_eq!(
                with_acked(may_lose_ms, |acked| acked.first_durable().is_none()),
                is_covered
            );
            let lost = failed_check(u64::MAX >> 11, may_lose_ms, &[]);
            assert_eq!(lost.is_none(), is_covered);
        }
    }

    #[test]
    fn writes_acknowledged_before_the_cut_must_survive() {
        assert_eq!(failed_check(2_500, 0, &[1, 2]), None);
        assert_eq!(failed_check(2_500, 0, &[1]).as_deref(), Some("lost"));
        assert_eq!(
            failed_check(2_500, 0, &[1, 2, 3]).as_deref(),
            Some("invented")
        );
        // The add of 3 was in flight.
        assert_eq!(failed_check(2_950, 0, &[1, 2]), None);
        assert_eq!(failed_check(2_950, 0, &[1, 2, 3]), None);
        // The last cut comes after the last completion.
        assert_eq!(
            failed_check(u64::MAX >> 11, 0, &[1, 2, 3, 4]).as_deref(),
            Some("lost")
        );
    }

    #[test]
    fn writes_within_may_lose_may_be_missing() {
        assert_eq!(failed_check(2_500, 600, &[1]), None);
        assert_eq!(failed_check(2_500, 600, &[1, 2]), None);
        assert_eq!(failed_check(2_500, 600, &[]).as_deref(), Some("lost"));
        assert_eq!(
            failed_check(2_500, 600, &[1, 4]).as_deref(),
            Some("invented")
        );
        assert_eq!(failed_check(u64::MAX >> 11, 600, &[1, 2, 3, 4]), None);
        assert_eq!(
            failed_check(u64::MAX >> 11, 600, &[1, 2, 3]).as_deref(),
            Some("lost")
        );
    }

    #[test]
    fn a_set_is_the_same_in_any_order() {
        let read =
            |values: Value| vec![(operation(OpKind::Read, None), ok_return(0, 0, Some(values)))];
        assert!(same_reads(&read(json!([1, 2])), &read(json!([2, 1]))));
        assert!(!same_reads(&read(json!([1, 2])), &read(json!([1]))));
        assert!(!same_reads(&read(json!(1)), &read(json!(2))));
    }
}
