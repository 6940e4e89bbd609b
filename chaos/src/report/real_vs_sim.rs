//! Compares the verdicts of plans that ran both as processes and in simulation.

use std::collections::BTreeMap;

use crate::saved::result::{RunResult, Verdict};
use crate::under_test::ExecutionMode;

/// The verdicts of one plan in both execution modes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModeComparison {
    pub plan: String,
    /// `PASS, 3 of 3`
    pub processes: String,
    pub simulation: String,
    /// Whether every run in both modes had the same verdict.
    pub same: bool,
}

/// The column headings.
pub const COMPARISON_HEADER: [&str; 4] = ["plan", "processes", "simulation", "same verdict"];

/// Compares the plans that have results in both modes, in order of first appearance.
pub fn compare_modes(results: &[RunResult]) -> Vec<ModeComparison> {
    let mut plans: Vec<&str> = Vec::new();
    let mut verdicts: BTreeMap<(&str, ExecutionMode), Vec<Verdict>> = BTreeMap::new();
    for result in results {
        if !plans.contains(&result.plan.as_str()) {
            plans.push(&result.plan);
        }
        let known = verdicts.entry((&result.plan, result.world)).or_default();
        known.push(result.verdict);
    }
    plans
        .into_iter()
        .filter_map(|plan| {
            let process_modes = [ExecutionMode::Processes, ExecutionMode::Isolated];
            let mut processes = process_modes
                .iter()
                .map(|world| verdicts.get(&(plan, *world)));
            let processes = processes.find_map(|verdicts| verdicts)?;
            let simulation = [ExecutionMode::Simulation, ExecutionMode::Deterministic]
                .into_iter()
                .find_map(|world| verdicts.get(&(plan, world)))?;
            let mut all = processes.iter().chain(simulation);
            let first = all.next()?;
            Some(ModeComparison {
                plan: plan.to_owned(),
                processes: summarize(processes),
                simulation: summarize(simulation),
                same: all.all(|verdict| verdict == first),
            })
        })
        .collect()
}

impl ModeComparison {
    /// One cell per column.
    pub fn cells(&self) -> [String; 4] {
        let same = if self.same { "yes" } else { "NO" };
        [
            self.plan.clone(),
            self.processes.clone(),
            self.simulation.clone(),
            same.to_owned(),
        ]
    }
}

/// The worst verdict first: `VIOLATED, 1 of 3; PASS, 2 of 3`.
fn summarize(verdicts: &[Verdict]) -> String {
    let order = [
        Verdict::Violated,
        Verdict::CouldNotRun,
        Verdict::Interrupted,
        Verdict::Inconclusive,
        Verdict::Pass,
    ];
    let all = verdicts.len();
    let parts: Vec<String> = order
        .into_iter()
        .map(|wanted| (wanted, verdicts.iter().filter(|v| **v == wanted).count()))
        .filter(|(_, count)| *count > 0)
        .map(|(verdict, count)| format!("{}, {count} of {all}", verdict.label()))
        .collect();
    parts.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(plan: &str, world: ExecutionMode, verdict: Verdict) -> RunResult {
        let mut result = RunResult::could_not_run(plan, 1, "x", String::new());
        result.world = world;
        result.set_verdict(verdict);
        result
    }

    #[test]
    fn plans_that_ran_in_both_modes_are_compared() {
        let results = [
            result("one", ExecutionMode::Simulation, Verdict::Pass),
            result("one", ExecutionMode::Processes, Verdict::Pass),
            result("two", ExecutionMode::Simulation, Verdict::Pass),
            result("two", ExecutionMode::Simulation, Verdict::Violated),
            result("two", ExecutionMode::Processes, Verdict::Pass),
            result("three", ExecutionMode::Processes, Verdict::Pass),
        ];
        let cells: Vec<[String; 4]> = compare_modes(&results)
            .iter()
            .map(ModeComparison::cells)
            .collect();
        assert_eq!(
            cells,
            [
                ["one", "PASS, 1 of 1", "PASS, 1 of 1", "yes"],
                [
                    "two",
                    "PASS, 1 of 1",
                    "VIOLATED, 1 of 2; PASS, 1 of 2",
                    "NO"
                ],
            ]
        );
    }
}
