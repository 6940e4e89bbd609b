//! The run matrix of a command: plans, execution modes and seeds, in order.

use std::sync::Arc;

use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::Shortfall;
use paxosctl_engine::schedule;
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_text::sanitize;

use crate::cli::Shard;
use crate::state::Execution;

/// One entry of the run matrix.
#[derive(Debug, Clone)]
pub struct PlannedRun {
    /// The plan as written. Its random choices are resolved when the run starts.
    pub written: Arc<Plan>,
    pub seed: u64,
    pub mode: ExecutionMode,
    /// 1-based number among its plan's runs, across all shards.
    pub number: u64,
    /// Label that distinguishes the plan from others of this command, which may have the same name in another
    /// directory.
    pub label: Arc<str>,
    /// The saved run that this one replays. Its plan is already resolved.
    pub original: Option<Arc<Execution>>,
}

impl PlannedRun {
    pub fn name(&self) -> String {
        run_name(&self.written, self.seed)
    }

    /// Title such as `churn run 2`. It does not depend on the seed, so that reports from different days can be
    /// compared.
    pub fn title(&self) -> String {
        match self.number {
            1 => self.label.to_string(),
            number => format!("{} run {number}", self.label),
        }
    }

    /// The plan with its random choices resolved from this run's seed.
    pub fn resolved_plan(&self) -> Plan {
        match self.original {
            Some(_) => Plan::clone(&self.written),
            None => schedule::expand_random(&self.written, self.seed),
        }
    }

    /// This run with its seed and number advanced.
    pub(super) fn with_seed_offset(&self, offset: u64) -> PlannedRun {
        PlannedRun {
            seed: self
                .seed
                .wrapping_add(if self.original.is_some() { 0 } else { offset }),
            number: self.number + offset,
            ..self.clone()
        }
    }
}

/// The mode in which a plan runs if `requested` is asked for.
pub(super) fn mode_for(plan: &Plan, requested: ExecutionMode) -> ExecutionMode {
    match requested {
        // Power loss needs FUSE disks, which only isolated hosts have.
        ExecutionMode::Processes if plan.needs_disks() => ExecutionMode::Isolated,
        ExecutionMode::Simulation if !plan.system.has_simulator() => ExecutionMode::Deterministic,
        mode => mode,
    }
}

/// Plan name and seed: `churn-s42`.
pub fn run_name(plan: &Plan, seed: u64) -> String {
    format!("{}-s{seed}", sanitize(&plan.name))
}

/// Labels each plan by its name, or by its path if another file has the same name.
pub fn plan_labels(plans: &[Arc<Plan>]) -> Vec<Arc<str>> {
    let is_name_shared = |plan: &Plan| {
        let mut others = plans.iter();
        others.any(|other| other.name == plan.name && other.path != plan.path)
    };
    let plan_labels = plans.iter().map(|plan| match is_name_shared(plan) {
        true => plan.path.with_extension("").display().to_string().into(),
        false => plan.name.as_str().into(),
    });
    plan_labels.collect()
}

/// All runs of a command.
#[derive(Debug)]
pub struct RunMatrix {
    /// The first run of each plan and execution mode. The others use the following seeds.
    pub firsts: Vec<PlannedRun>,
    /// Runs per plan, executed plan by plan. `None`: round-robin over the plans without end.
    pub runs_per_plan: Option<u64>,
    /// The shard to execute, if not the whole series.
    pub shard: Option<Shard>,
}

impl RunMatrix {
    /// Whether the runs are reported and saved as a series. A shard is, even with only one run.
    pub fn is_series(&self) -> bool {
        self.count() > 1 || self.shard.is_some()
    }

    /// Present if the run's plan is a regression test that needs more runs than the whole series gives it.
    pub(super) fn shortfall(&self, run: &PlannedRun) -> Option<Shortfall> {
        let needed = run.written.regression?.runs.into();
        let entries = self.firsts.iter().filter(|first| first.label == run.label);
        let runs = entries.count() as u64 * self.runs_per_plan?;
        (runs < needed && run.original.is_none()).then_some(Shortfall { runs, needed })
    }

    /// Number of runs to execute.
    pub fn count(&self) -> usize {
        let Some(runs_per_plan) = self.runs_per_plan else {
            return usize::MAX;
        };
        let (before, of) = self.offset_and_stride();
        let all = self.firsts.len() as u64 * runs_per_plan;
        all.saturating_sub(before).div_ceil(of) as usize
    }

    pub fn get(&self, index: usize) -> PlannedRun {
        let (before, of) = self.offset_and_stride();
        let index = before + index as u64 * of;
        let plans = self.firsts.len() as u64;
        let (plan, offset) = match self.runs_per_plan {
            Some(runs_per_plan) => (index / runs_per_plan, index % runs_per_plan),
            None => (index % plans, index / plans),
        };
        self.firsts[plan as usize].with_seed_offset(offset)
    }

    /// Index of this shard's first run, and the stride between its runs.
    fn offset_and_stride(&self) -> (u64, u64) {
        self.shard.map_or((0, 1), |shard| {
            (u64::from(shard.number) - 1, u64::from(shard.of))
        })
    }

    pub fn iter(&self) -> impl Iterator<Item = PlannedRun> {
        (0..self.count()).map(|index| self.get(index))
    }

    /// The first two runs of each plan: enough to detect conflicts between concurrent runs.
    pub fn first_two_per_plan(&self) -> impl Iterator<Item = PlannedRun> {
        let offsets = 0..self.runs_per_plan.unwrap_or(2).min(2);
        let runs_per_plan = self.firsts.iter();
        runs_per_plan
            .flat_map(move |first| offsets.clone().map(|offset| first.with_seed_offset(offset)))
    }

    /// Numbers of process runs and simulated runs; zeros under a time budget.
    pub fn counts_by_mode(&self) -> (usize, usize) {
        if self.runs_per_plan.is_none() {
            return (0, 0);
        }
        let simulated = self
            .iter()
            .filter(|run| run.mode == ExecutionMode::Simulation);
        let simulated = simulated.count();
        (self.count() - simulated, simulated)
    }

    /// Length of the longest run name, in characters.
    pub fn max_name_len(&self) -> usize {
        let last = self.runs_per_plan.unwrap_or(1) - 1;
        let names = self
            .firsts
            .iter()
            .map(|first| first.with_seed_offset(last).name());
        names.map(|name| name.chars().count()).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use paxosctl_engine::plan;

    use super::*;

    fn plan(path: &str, name: &str) -> Arc<Plan> {
        let text = format!("version: 1\nname: {name}\ncluster: {{servers: 3}}\n");
        Arc::new(plan::parse(Path::new(path), &text).expect("a plan"))
    }

    fn runs(each: Option<u64>, shard: Option<&str>) -> RunMatrix {
        let first = |(name, seed)| PlannedRun {
            written: plan("a.yaml", name),
            seed,
            mode: ExecutionMode::Simulation,
            original: None,
            number: 1,
            label: name.into(),
        };
        RunMatrix {
            firsts: [("a", 5), ("b", 9)].map(first).into(),
            runs_per_plan: each,
            shard: shard.map(|text| text.parse().expect("a part")),
        }
    }

    fn names(runs: &RunMatrix, limit: usize) -> Vec<String> {
        runs.iter().take(limit).map(|run| run.name()).collect()
    }

    #[test]
    fn shards_partition_the_series() {
        let all = names(&runs(Some(5), None), 99);
        assert_eq!(
            (&all[0], &all[4], &all[5], all.len()),
            (&"a-s5".into(), &"a-s9".into(), &"b-s9".into(), 10)
        );
        for of in [1, 3, 10, 16] {
            let part = |number| names(&runs(Some(5), Some(&format!("{number}/{of}"))), 99);
            let mut parts: Vec<String> = (1..=of).flat_map(part).collect();
            parts.sort();
            let mut all = all.clone();
            all.sort();
            assert_eq!(parts, all, "{of} parts");
        }
    }

    #[test]
    fn plans_alternate_under_a_time_budget() {
        assert_eq!(
            names(&runs(None, None), 4),
            ["a-s5", "b-s9", "a-s6", "b-s10"]
        );
    }

    #[test]
    fn titles_omit_the_seed_and_ignore_sharding() {
        let titles = |shard| {
            let runs = runs(Some(2), shard);
            runs.iter().map(|run| run.title()).collect::<Vec<String>>()
        };
        assert_eq!(titles(None), ["a", "a run 2", "b", "b run 2"]);
        assert_eq!(titles(Some("2/2")), ["a run 2", "b run 2"]);
    }

    #[test]
    fn plans_of_one_name_are_told_apart_by_their_files() {
        let plans = [
            ("x/small.yaml", "small"),
            ("y/small.yaml", "small"),
            ("y/big.yaml", "big"),
        ];
        let plan_labels = plan_labels(&plans.map(|(path, name)| plan(path, name)));
        assert_eq!(
            plan_labels
                .iter()
                .map(|name| &**name)
                .collect::<Vec<&str>>(),
            ["x/small", "y/small", "big"]
        );
    }
}
