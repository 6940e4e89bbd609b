//! The time that a run lost to other work on the machine, and the missed deadlines that this explains.
//!
//! A period is *starved* if the run lost a notable share of it, and less than the limit remained. A system that had the whole
//! limit in spite of the machine is accused, and so is one whose plan expects the violation.

use paxosctl_text::time;

use crate::check::{CheckReport, Deadline};
use crate::plan::Expect;
use crate::saved::record::CpuWait;
use crate::saved::result::{CheckResult, MachineDelays, Reason, ReasonCode, describe_wait};

/// The share of a period that must be lost to excuse a missed limit. Reports show the delay from this share on.
pub(crate) const STARVED_SHARE: f64 = 0.1;
/// The same for a check that does not tell by how much its limit was missed, and for a lack of evidence.
pub(crate) const SEVERELY_STARVED_SHARE: f64 = 0.25;

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct LostTime<'a> {
    pub waits: &'a [CpuWait],
    /// The duration of the run.
    pub run_us: u64,
    /// The longest time by which the machine delayed a fault, if that is notable.
    pub fault_delay_us: Option<u64>,
    /// Whether the run was starved severely, and had no fault that would have missed on an idle machine too.
    pub is_overloaded: bool,
}

impl LostTime<'_> {
    pub fn whole_run(&self) -> CpuWait {
        CpuWait::total(self.waits, 0, self.run_us)
    }

    /// The loss within the deadline's period, if that was starved.
    pub fn before(&self, deadline: Deadline) -> Option<CpuWait> {
        let (from_us, to_us) = deadline.period_us;
        let lost = CpuWait::total(self.waits, from_us, to_us);
        (lost.share() >= STARVED_SHARE && lost.usable_us() < deadline.needed_us).then_some(lost)
    }

    /// The result of a check without the violations whose periods were starved. With any of those, it cannot pass.
    pub fn excuse_deadlines(&self, report: &CheckReport, expect: &Expect) -> CheckResult {
        report.without(|deadline| {
            if expect.accepts(&report.property) {
                return None;
            }
            let (lost, limit) = (self.before(deadline)?, time(deadline.limit_us));
            let text = format!(
                "the limit of {limit} was missed, but {}",
                describe_overload(&lost)
            );
            Some((ReasonCode::Starved, text))
        })
    }

    /// The reason that names the machine, if the run was starved severely enough to lack evidence.
    pub(super) fn overload(&self) -> Option<Reason> {
        self.is_overloaded.then(|| Reason::Overloaded {
            waited_us: self.whole_run().waited_us,
            duration_us: self.run_us,
        })
    }

    /// The run's delays, if they are notable or made one of the `checks` inconclusive.
    pub fn delays(&self, checks: &[CheckResult]) -> Option<MachineDelays> {
        let lost = self.whole_run();
        let is_starved = |check: &CheckResult| check.reason() == Some(ReasonCode::Starved);
        let is_notable = lost.share() >= STARVED_SHARE
            || self.fault_delay_us.is_some()
            || (lost.waited_us > 0 && checks.iter().any(is_starved));
        is_notable.then(|| MachineDelays {
            cpu_wait_us: lost.waited_us,
            fault_delay_us: self.fault_delay_us.unwrap_or(0),
        })
    }
}

pub(crate) fn describe_overload(lost: &CpuWait) -> String {
    let wait = describe_wait(lost.waited_us, lost.to_us - lost.from_us);
    format!("the machine was overloaded: {wait}")
}
