//! Controlled experiments: runs of the minimized plan with one change each, which show what the failure needs.

use std::time::Duration;

use super::Experimenter;
use super::fisher::p_value;
use crate::shrink::FailureRate;
use crate::shrink::flaky::{Crash, fault_dependency, reseeded, whole_millis, with_faults};
use paxosctl_engine::fault::{NodeSelector, Partition, PartitionShape, Selector};
use paxosctl_engine::plan::{self, Fault, Plan, emit};
use paxosctl_engine::saved::result::Experiment;

/// Bounds on the runs of a variant.
const MIN_RUNS: u32 = 4;
const MAX_RUNS: u32 = 10;
/// A need is claimed only if a variant's passes are this unlikely to be luck.
const MAX_P_VALUE: f64 = 0.05;
/// Single faults are varied in plans up to this size.
const MAX_FAULTS: usize = 3;
/// A fault of at least this length is also tried with a tenth of it.
const LONG: Duration = Duration::from_millis(300);

const KILL_SUFFICES: &str = "a kill is enough";
const POWER_LOSS_SUFFICES: &str = "needs no partial write";

struct Variant {
    plan: Plan,
    /// The index of the fault that was changed or removed.
    fault: Option<usize>,
    change: String,
    /// The conclusions if it never fails, and if it does.
    if_passing: String,
    if_failing: String,
}

fn describe(fault: &Fault) -> String {
    let trigger = fault
        .when
        .as_ref()
        .map_or_else(String::new, |it| format!(" when {it}"));
    format!("{} ({}{trigger})", fault.id, fault.spec)
}

fn variants(plan: &Plan) -> Vec<Variant> {
    let mut all = Vec::new();
    let mut add =
        |varied: Plan, fault: Option<usize>, change: &str, if_passing: &str, if_failing: &str| {
            all.extend(
                plan::parse(&plan.path, &emit::yaml(&varied)).map(|plan| Variant {
                    plan,
                    fault,
                    change: change.to_owned(),
                    if_passing: if_passing.to_owned(),
                    if_failing: if_failing.to_owned(),
                }),
            );
        };
    match Crash::harshest(plan) {
        Some(Crash::PartialWrite) => add(
            Crash::PowerLoss.limit(plan),
            None,
            "with a power loss that keeps no unsynced data",
            "needs a partial write",
            POWER_LOSS_SUFFICES,
        ),
        Some(Crash::PowerLoss) => add(
            Crash::Kill.limit(plan),
            None,
            "with a kill instead",
            "needs the loss of unsynced data",
            KILL_SUFFICES,
        ),
        Some(Crash::Kill) | None => {}
    }
    let faults = || {
        plan.faults
            .iter()
            .enumerate()
            .filter(|_| plan.faults.len() <= MAX_FAULTS)
    };
    for (index, fault) in faults() {
        let name = describe(fault);
        if let Some(lasts) = fault.lasts.filter(|it| *it >= LONG) {
            let (mut brief, tenth) = (plan.clone(), whole_millis(lasts / 10));
            brief.faults[index].lasts = Some(tenth);
            add(
                brief,
                Some(index),
                &format!(
                    "with {} ms instead of {} ms",
                    tenth.as_millis(),
                    lasts.as_millis()
                ),
                &format!("{name} must last"),
                &format!("{name} may be brief"),
            );
        }
        let mut swapped = plan.clone();
        if let Selector::Nodes(on)
        | Selector::Partition(Partition::Shape(PartitionShape::Isolate(on))) =
            &mut swapped.faults[index].spec.on
            && *on == NodeSelector::Leader
            && fault.lasts.is_some()
        {
            *on = NodeSelector::Follower;
            add(
                swapped,
                Some(index),
                "on a follower",
                &format!("{name} must hit the leader"),
                &format!("{name} need not hit the leader"),
            );
        }
    }
    for (index, fault) in faults() {
        let name = describe(fault);
        let others = plan
            .faults
            .iter()
            .filter(|it| it.id != fault.id)
            .cloned()
            .collect();
        add(
            with_faults(plan, others),
            Some(index),
            "without it",
            &format!("needs {name}"),
            &format!("does not need {name}"),
        );
    }
    all
}

impl Experimenter<'_, '_> {
    /// The experiments that allow a conclusion.
    pub(super) fn try_variants(
        &mut self,
        original: &Plan,
        plan: &Plan,
        rate: FailureRate,
        deadline: Duration,
    ) -> Vec<Experiment> {
        if fault_dependency(plan).is_some() {
            return Vec::new();
        }
        let rate = [rate.failed, rate.runs];
        let softened =
            Crash::harshest(plan).filter(|it| Some(*it) < Crash::harshest(original) && rate[0] > 0);
        let mut experiments = Vec::from_iter(softened.map(|crash| {
            Experiment {
                conclusion: if crash == Crash::Kill {
                    KILL_SUFFICES
                } else {
                    POWER_LOSS_SUFFICES
                }
                .to_owned(),
                change: "as minimized".to_owned(),
                rate,
            }
        }));
        let Some(needed) =
            (MIN_RUNS..=MAX_RUNS).find(|runs| p_value(rate, [0, *runs]) <= MAX_P_VALUE)
        else {
            return experiments;
        };
        let variants = variants(plan);
        if !variants.is_empty() {
            (self.progress)("varying the plan to see what the failure needs");
        }
        // The second round replaces undecided runs.
        for first_offset in [1, 1 + MAX_RUNS] {
            let plans = Vec::from_iter(variants.iter().flat_map(|variant| {
                let [failed, runs] = self.rate_of(&variant.plan);
                (runs..needed)
                    .filter(move |_| failed == 0)
                    .map(move |offset| reseeded(&variant.plan, first_offset + offset))
            }));
            if !self.run_all(&plans, deadline) {
                break;
            }
        }
        let is_removal = |it: &Variant| it.plan.faults.len() < plan.faults.len();
        let needless = Vec::from_iter(
            variants
                .iter()
                .filter(|it| is_removal(it) && self.rate_of(&it.plan)[0] > 0)
                .map(|it| it.fault),
        );
        // A needless fault has no necessary duration or target.
        for variant in variants
            .into_iter()
            .filter(|it| is_removal(it) || !needless.contains(&it.fault))
        {
            let rate = self.rate_of(&variant.plan);
            let conclusion = match rate {
                [failed, _] if failed > 0 => variant.if_failing,
                [0, runs] if runs >= needed => variant.if_passing,
                _ => continue,
            };
            experiments.push(Experiment {
                conclusion,
                change: variant.change,
                rate,
            });
        }
        experiments
    }

    /// The failures and the decided runs of a plan. A pass counts only if every fault took effect, and a failure only within the
    /// system's claim.
    fn rate_of(&self, plan: &Plan) -> [u32; 2] {
        let (samples, text) = (self.samples.borrow(), emit::unseeded(plan));
        let valid = samples.iter().filter(|it| {
            it.text == text
                && it
                    .trace()
                    .map_or(it.effective_faults == plan.faults.len(), |trace| {
                        self.runner.admits(&it.plan, trace)
                    })
        });
        valid
            .filter_map(|it| it.has_failed())
            .fold([0, 0], |[failed, runs], has_failed| {
                [failed + u32::from(has_failed), runs + 1]
            })
    }
}
