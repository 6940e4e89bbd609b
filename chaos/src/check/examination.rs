//! Collects the inputs of a run's verdict: first from its history, and then from its other files.

use paxosctl_text::{count, time};

use super::extent::faults_between;
use super::verdict::{Case, Ending, decide};
use super::{CheckBase, CheckReport, FaultImpact, deviation, simulation, starvation};
use crate::check::spec::Timing;
use crate::plan::Expect;
use crate::saved::history::{HistoryEnding, Phase};
use crate::saved::result::{
    CheckId, CheckResult, Conclusion, ReasonCode, RunResult, Simulation, Verdict,
};

/// A run whose history has been checked, and whose verdict is not yet decided.
pub struct Examination<'a> {
    base: &'a CheckBase<'a>,
    /// The result without its checks and its verdict.
    rows: RunResult,
    pub(crate) case: Case<'a>,
}

/// A result with only the rows that every run has.
pub(crate) fn common_rows(base: &CheckBase) -> RunResult {
    let header = &base.record.header;
    RunResult {
        system: header.system.clone(),
        duration_us: base.record.end_us,
        servers: header.servers.len(),
        windows: super::windows(base),
        calls: super::call_rows::call_rows(base),
        world: header.world,
        planted: header.planted.clone(),
        ..RunResult::could_not_run(&header.plan, header.seed, &header.command, String::new())
    }
}

/// Gives a verdict to a run that left no history to check.
pub fn conclude_unchecked(rows: RunResult, ending: Ending, errors: Vec<String>) -> RunResult {
    let case = Case {
        ending,
        errors,
        ..Case::default()
    };
    decide(&case, &Expect::default()).into_result(rows)
}

impl<'a> Examination<'a> {
    pub(crate) fn new(
        base: &'a CheckBase<'a>,
        rows: RunResult,
        reports: Vec<CheckReport<'a>>,
    ) -> Examination<'a> {
        let case = Case {
            reports,
            ending: ending(base, &rows),
            ..Case::default()
        };
        Examination { base, rows, case }
    }

    /// Adds the disturbances that a run of any system can have. `reads_end_us` is the end of the final reads, if the run went
    /// on after them. `definite` lists the checks whose violations do not depend on any lateness.
    pub(crate) fn add_common_disturbances(
        &mut self,
        impact: &dyn FaultImpact,
        reads_end_us: Option<u64>,
        definite: Vec<CheckId>,
    ) {
        let (base, case) = (self.base, &mut self.case);
        case.lost_time = starvation::lost_time(base, impact);
        let latency = self.rows.traffic.latency;
        let starvation =
            starvation::disturbance(base, case.lost_time, reads_end_us, latency, definite);
        case.disturbances.push(starvation);
        case.disturbances.extend(deviation::disturbance(base));
    }

    /// Adds a check of what the run left behind, such as its disks, which any of its faults may have damaged.
    pub fn add(&mut self, mut check: CheckResult) {
        if let Some(damage) = &mut check.damage
            && damage.faults.is_empty()
        {
            damage.faults = faults_between(&self.base.injections, (0, u64::MAX));
        }
        self.case.reports.push(check.into());
    }

    /// States that the history differs from the one that the run saved.
    pub fn add_modification(&mut self) {
        let evidence =
            "history.jsonl was modified after the run: the other results may be due to that";
        let conclusion = Conclusion::Inconclusive(ReasonCode::HistoryModified);
        let check = CheckResult::new(CheckId::History, conclusion, evidence.to_owned());
        self.case
            .reports
            .insert(0, check.with_comparisons(1).into());
    }

    /// States the error that kept the end of the history from being saved.
    pub fn add_truncation(&mut self, error: String) {
        self.case.errors.push(error);
        if self.case.ending == Ending::Complete {
            self.case.ending = Ending::CutShort;
        }
    }

    /// Adds the findings of the deterministic supervisor.
    pub fn add_simulation(&mut self, simulation: Simulation) {
        // Computation takes no virtual time.
        self.rows.traffic.latency = None;
        for report in &mut self.case.reports {
            if matches!(
                report.spec().timing,
                Timing::AckLatency | Timing::StableLatency
            ) {
                (report.result).skip("a simulation does not measure latency".to_owned());
            }
        }
        let case = &mut self.case;
        (case.disturbances).extend(simulation::disturbance(self.base, &simulation));
        (case.reports).extend(simulation::replay_check(&simulation).map(CheckReport::from));
        self.rows.simulation = Some(simulation);
    }

    /// The verdict if nothing more is added.
    pub fn verdict(&self) -> Verdict {
        decide(&self.case, &self.base.plan.expect).verdict
    }

    pub fn conclude(self) -> RunResult {
        let judgement = decide(&self.case, &self.base.plan.expect);
        RunResult {
            machine: self.case.lost_time.delays(&judgement.checks),
            ..judgement.into_result(self.rows)
        }
    }
}

fn ending(base: &CheckBase, rows: &RunResult) -> Ending {
    match base.record.ending {
        HistoryEnding::Interrupted if !base.circumstances.failed_fast => {
            let acked = count(rows.traffic.acked, base.request_noun);
            let progress = format!(
                "after {}, with {acked} acknowledged",
                time(rows.duration_us)
            );
            Ending::Interrupted {
                progress: Some(progress),
            }
        }
        HistoryEnding::CutShort => Ending::CutShort,
        _ if base.record.phase(Phase::Run).is_none() => Ending::NotRun,
        _ => Ending::Complete,
    }
}
