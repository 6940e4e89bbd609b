//! Tests of the explanations, on a model of a store that loses unsynced data.

use std::fs;
use std::path::Path;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::no_return::bisect;
use super::*;
use crate::explore::FileOperationCount;
use crate::shrink::flaky::{Crash, Trace, Trial, reseeded};
use paxosctl_engine::saved::history::output_index::start_time_path;
use paxosctl_engine::saved::result::{CheckResult, FaultRow, Outcome, RunResult, Violation};

fn plan(fault: &str) -> Plan {
    let text = format!(
        "version: 1\nseed: 1\nsystem: etcd\ncluster: {{servers: 3}}\ntraffic: [{{at: 0s, for: 5s, load: {{clients: 3}}}}]\nfaults: [{{at: 1s, {fault}: s1, restart_after: 1s}}]"
    );
    paxosctl_engine::plan::parse(Path::new("plan.yaml"), &text).unwrap()
}

fn result(outcome: Outcome) -> RunResult {
    RunResult {
        checks: vec![CheckResult::stored("lost", outcome, String::new())],
        faults: vec![FaultRow {
            fault: "f1".to_owned(),
            bit: true,
            ..FaultRow::default()
        }],
        ..RunResult::could_not_run("plan", 1, "", String::new())
    }
}

fn saved<'a>(plan: &'a Plan, result: &'a RunResult, renamed: &[&str]) -> SavedRun<'a> {
    let files = renamed.iter().map(|file| FileOperationCount {
        event: "renames".to_owned(),
        file: (*file).to_owned(),
        count: 1,
        times_us: vec![0],
    });
    SavedRun {
        dir: Path::new("missing"),
        plan,
        result,
        files: files.collect(),
        calls: Vec::new(),
    }
}

fn sample(plan: &Plan, outcome: Outcome, renamed: &[&str]) -> Sample {
    Sample::new(
        &saved(plan, &result(outcome), renamed),
        "lost",
        (outcome == Outcome::Violated).then(Trace::default),
    )
}

/// Fails under a power loss, and has `after_kill` as the outcome of a kill.
struct Store<'a> {
    samples: &'a RefCell<Vec<Sample>>,
    after_kill: Outcome,
}

impl Runner for Store<'_> {
    fn start(&mut self, _id: usize, plan: &Plan) {
        let outcome = if Crash::harshest(plan) == Some(Crash::Kill) {
            self.after_kill
        } else {
            Outcome::Violated
        };
        self.samples.borrow_mut().push(sample(plan, outcome, &[]));
    }

    fn wait(&mut self, _deadline: Duration) -> Option<(usize, Trial)> {
        Some((0, Trial::Void))
    }

    fn cancel(&mut self) {}

    fn now(&self) -> Duration {
        Duration::ZERO
    }
}

#[test]
fn a_need_takes_enough_decided_passes() {
    for (after_kill, failed, expected) in [
        (
            Outcome::Holds,
            10,
            Some(("needs the loss of unsynced data", [0, 4])),
        ),
        (
            Outcome::Holds,
            5,
            Some(("needs the loss of unsynced data", [0, 7])),
        ),
        (Outcome::Holds, 2, None),
        (Outcome::Inconclusive, 10, None),
        (Outcome::Violated, 10, Some(("a kill is enough", [4, 4]))),
    ] {
        let (samples, plan) = (&RefCell::default(), plan("power_off"));
        let mut store = Store {
            samples,
            after_kill,
        };
        let mut experimenter = Experimenter {
            runner: &mut ClaimGuard::new(&plan, 1, &Trace::default(), &mut store),
            samples,
            limits: &Limits::new(Duration::from_secs(1), 2),
            progress: &mut |_| {},
        };
        let experiments = experimenter.try_variants(
            &plan,
            &plan,
            FailureRate { failed, runs: 10 },
            Duration::MAX,
        );
        let kill = experiments
            .iter()
            .find(|it| it.change == "with a kill instead");
        assert_eq!(kill.map(|it| (&*it.conclusion, it.rate)), expected);
        // The model also fails without its fault, so nothing else may be said about that fault.
        for it in experiments.iter().filter(|it| it.conclusion.contains("f1")) {
            assert_eq!(it.conclusion, "does not need f1 (power_off s1)");
        }
    }
}

#[test]
fn an_event_is_distinctive_only_against_enough_runs_that_could_see_it() {
    let (plan, both) = (plan("kill"), ["wal", "snapshot"]);
    for (passes, outcome, renamed, expected) in [
        (
            4,
            Outcome::Holds,
            &both[..1],
            vec![("snapshot", [9, 9], [0, 4])],
        ),
        (3, Outcome::Holds, &both[..1], vec![]),
        (9, Outcome::Inconclusive, &both[..1], vec![]),
        (9, Outcome::Holds, &[], vec![]),
    ] {
        let mut samples = Vec::from_iter((0..9).map(|_| sample(&plan, Outcome::Violated, &both)));
        samples.extend((0..passes).map(|_| sample(&plan, outcome, renamed)));
        let groups = Groups::new(&plan, &Vec::from_iter(&samples), false);
        let result = result(Outcome::Violated);
        let run = saved(&plan, &result, &both);
        let events = groups.explain(&run, groups.leads(&run), &groups).events;
        assert_eq!(
            Vec::from_iter(events.iter().map(|it| (&*it.text, it.failing, it.passing))),
            expected
        );
    }
}

/// Fails with half of the seeds, and then renames `cause`. The seed also decides each of 50 unrelated renames.
struct NoisyStore<'a> {
    samples: &'a RefCell<Vec<Sample>>,
}

impl NoisyStore<'_> {
    fn run(plan: &Plan) -> (Outcome, Vec<String>) {
        let mut rng = ChaCha8Rng::seed_from_u64(plan.seed.unwrap());
        let has_failed: bool = rng.random();
        let noise = (0..50)
            .filter(|_| rng.random())
            .map(|number| format!("noise {number}"));
        let renamed = noise
            .chain(has_failed.then(|| "cause".to_owned()))
            .collect();
        (
            if has_failed {
                Outcome::Violated
            } else {
                Outcome::Holds
            },
            renamed,
        )
    }
}

impl Runner for NoisyStore<'_> {
    fn start(&mut self, _id: usize, plan: &Plan) {
        let (outcome, renamed) = NoisyStore::run(plan);
        let renamed = Vec::from_iter(renamed.iter().map(String::as_str));
        self.samples
            .borrow_mut()
            .push(sample(plan, outcome, &renamed));
    }

    fn wait(&mut self, _deadline: Duration) -> Option<(usize, Trial)> {
        Some((0, Trial::Void))
    }

    fn cancel(&mut self) {}

    fn now(&self) -> Duration {
        Duration::ZERO
    }
}

#[test]
fn a_cause_is_named_and_noise_seldom_is() {
    let (first, mut with_noise) = (plan("kill"), 0);
    let plans = (0..).map(|trial| reseeded(&first, trial * 10_000));
    for plan in plans
        .filter(|plan| NoisyStore::run(plan).0 == Outcome::Violated)
        .take(40)
    {
        let samples = &RefCell::default();
        let mut store = NoisyStore { samples };
        // A minimization mostly repeats one seed.
        for offset in [0; 15].into_iter().chain(1..=10) {
            store.start(0, &reseeded(&plan, offset));
        }
        let mut limits = Limits::new(Duration::from_secs(1), 2);
        limits.is_deterministic = true;
        let mut experimenter = Experimenter {
            runner: &mut ClaimGuard::new(&plan, 1, &Trace::default(), &mut store),
            samples,
            limits: &limits,
            progress: &mut |_| {},
        };
        let (result, renamed) = (result(Outcome::Violated), NoisyStore::run(&plan).1);
        let run = saved(
            &plan,
            &result,
            &Vec::from_iter(renamed.iter().map(String::as_str)),
        );
        let events = experimenter
            .compare(
                &run,
                FailureRate {
                    failed: 5,
                    runs: 10,
                },
            )
            .events;
        assert!(
            events.iter().any(|event| event.text == "cause"),
            "{events:?}"
        );
        with_noise += usize::from(events.len() > 1);
    }
    assert!(with_noise <= 2, "{with_noise} of 40");
}

#[test]
fn a_point_of_no_return_needs_a_single_change_of_the_outcome() {
    let search = |fails: fn(u64) -> bool| {
        bisect(0, 4_000_000, &[1_000_000], |times| {
            Some(times.iter().map(|us| fails(us / 1_000)).collect())
        })
        .unwrap()
    };
    assert!(matches!(
        search(|ms| ms >= 1_500).single_us(),
        Some(1_500_000..1_510_000)
    ));
    assert_eq!(search(|ms| (1_500..3_000).contains(&ms)).single_us(), None);
    assert_eq!(search(|_| true).prevented_us, None);
    assert_eq!(bisect(0, 4_000_000, &[1_000_000], |_| None), None);
}

#[test]
fn only_a_line_about_data_that_a_corrected_system_prints_can_be_required() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = dir.path().join("nodes");
    fs::create_dir_all(nodes.join("s1")).unwrap();
    fs::write(start_time_path(&nodes), "1000000").unwrap();
    let log = "0.5 loading the store\n2.1 loading the store\n2.2 aborting pipeline replication\n\
        2.3 restored from snapshot\n2.4 snapshot is out of date\n";
    fs::write(nodes.join("s1/stderr.log"), log).unwrap();
    let (plan, mut result) = (plan("kill"), result(Outcome::Violated));
    result.checks[0].violations.push(Violation {
        message: "panic: snapshot is out of date".to_owned(),
        ..Violation::default()
    });
    let run = SavedRun {
        dir: dir.path(),
        ..saved(&plan, &result, &[])
    };
    let patterns = run.occurrences().into_iter().filter_map(|it| it.pattern);
    assert_eq!(Vec::from_iter(patterns), ["restored from snapshot"]);
}
