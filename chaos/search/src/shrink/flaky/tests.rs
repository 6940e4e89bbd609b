//! Tests the search against a seeded model of a replicated system with a flaky bug, in virtual time.

mod calls;
mod usable_plans;

use std::collections::BTreeMap;
use std::path::Path;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::trace::Firing;
use super::*;
use paxosctl_engine::fault::{FaultEffect, NodeSelector};
use paxosctl_engine::plan::{self, Fault, Trigger};
use paxosctl_engine::schedule::{
    ClusterView, ResolvedTarget, expand_random, injection_rng, resolve,
};

const DENSE: &str = "
version: 1
system: etcd
cluster: {servers: 3}
traffic: [{at: 0s, for: 7s, load: {clients: 4, rate: 50/s}}]
faults:
  - at: 500ms
    for: 6s
    random: {pick: [kill, pause, isolate, power_off, delay], every: 100ms..600ms, lasts: 50ms..1s, spare: none}
";
const TEN_MINUTES: Duration = Duration::from_secs(600);

/// A sequence of faults, each by its kind and whether it must hit the leader, that fails with some chance.
#[derive(Debug, Clone, Copy)]
struct Bug {
    steps: &'static [(&'static str, bool)],
    /// The longest time between two steps.
    within: Duration,
    chance: f64,
    /// Whether the history tells when the violation happened.
    has_time: bool,
}

const BUGS: [Bug; 5] = {
    const fn bug(steps: &'static [(&str, bool)], ms: u64, chance: f64, has_time: bool) -> Bug {
        let within = Duration::from_millis(ms);
        Bug {
            steps,
            within,
            chance,
            has_time,
        }
    }
    [
        bug(&[("power_off", false)], 0, 0.1, true),
        bug(&[("power_off", true)], 0, 0.3, false),
        bug(&[("isolate", true), ("kill", false)], 1000, 0.5, true),
        bug(&[("pause", false), ("power_off", true)], 1000, 0.5, false),
        bug(
            &[("kill", true), ("isolate", false), ("power_off", false)],
            1000,
            0.7,
            true,
        ),
    ]
};

/// One run of the model. Elections are random, so a fault by name hits the leader only sometimes.
fn simulate(plan: &Plan, bug: &Bug, rng: &mut ChaCha8Rng) -> Option<Trace> {
    let mut due: Vec<(Duration, u32, &Fault)> = Vec::new();
    for fault in &plan.faults {
        // The model has no events but heals.
        let base = match &fault.when {
            None => Duration::ZERO,
            Some(Trigger {
                event: plan::TriggerEvent::After(id),
                ..
            }) => match due.iter().rfind(|(.., it)| it.id == *id) {
                Some((at, _, earlier)) => *at + earlier.lasts.unwrap_or_default(),
                None => continue,
            },
            Some(_) => continue,
        };
        due.extend((1..=fault.times).map(|n| (base + fault.injection_time(n), n, fault)));
    }
    due.sort_by_key(|(at, ..)| *at);
    let mut view = ClusterView::from_plan(plan);
    let mut trace = Trace::default();
    let elect = |at, trace: &mut Trace, rng: &mut ChaCha8Rng| {
        let old = trace.leader_at(at).map(str::to_owned);
        let others = plan.servers().into_iter();
        let others: Vec<String> = others.filter(|it| Some(it) != old.as_ref()).collect();
        trace.record_leader(at, Some(others[rng.random_range(0..others.len())].clone()));
    };
    elect(Duration::ZERO, &mut trace, rng);
    // The last time at which each prefix of the steps was complete.
    let mut reached: Vec<Option<Duration>> = vec![None; bug.steps.len()];
    let mut failed_at = None;
    for (at, number, fault) in due {
        let leader = trace.leader_at(at).expect("elected").to_owned();
        view.leader = Some(leader.clone());
        let mut draws = injection_rng(plan.seed.expect("seeded"), &fault.id, number);
        let Ok(target) = resolve(&fault.spec, &view, &mut draws) else {
            continue;
        };
        let hits_leader = match &target {
            ResolvedTarget::Links(links) => {
                (links.iter()).all(|(a, b)| *a == leader || *b == leader)
            }
            other => other.names().contains(&leader),
        };
        for (step, (kind, needs_leader)) in bug.steps.iter().enumerate().rev() {
            let follows =
                step == 0 || reached[step - 1].is_some_and(|last| at <= last + bug.within);
            if follows && fault.spec.kind.name == *kind && (hits_leader || !needs_leader) {
                reached[step] = Some(at);
                if step + 1 == bug.steps.len() && rng.random_bool(bug.chance) {
                    failed_at.get_or_insert(at);
                }
            }
        }
        trace.firings.push(Firing {
            fault: fault.id.clone(),
            at,
            resolved: target.names(),
            took_effect: true,
            healed: fault.lasts.map(|lasts| at + lasts),
            ..Firing::default()
        });
        if hits_leader && fault.spec.kind.name != "delay" {
            elect(at + Duration::from_micros(1), &mut trace, rng);
        }
    }
    let shown = failed_at? + Duration::from_millis(rng.random_range(0..600));
    trace.began = bug.has_time.then_some(shown);
    trace.complete = trace.began;
    Some(trace)
}

struct Model {
    bug: Bug,
    rng: ChaCha8Rng,
    now: Duration,
    running: BTreeMap<(Duration, usize), Trial>,
    most_concurrent: usize,
    started: Vec<Plan>,
}

impl Model {
    fn new(bug: Bug, seed: u64) -> Model {
        Model {
            bug,
            rng: ChaCha8Rng::seed_from_u64(seed),
            now: Duration::ZERO,
            running: BTreeMap::new(),
            most_concurrent: 0,
            started: Vec::new(),
        }
    }

    /// Runs the plan with new seeds until it fails, and returns that seed and run.
    fn find(&mut self, plan: &Plan) -> (u64, Trace) {
        loop {
            let seed = self.rng.random_range(0..1_000_000);
            let drawn = Plan {
                seed: Some(seed),
                ..expand_random(plan, seed)
            };
            if let Some(trace) = simulate(&drawn, &self.bug, &mut self.rng) {
                return (seed, trace);
            }
        }
    }

    fn true_rate(&mut self, plan: &Plan) -> f64 {
        let runs = (0..100).filter(|_| simulate(plan, &self.bug, &mut self.rng).is_some());
        runs.count() as f64 / 100.0
    }
}

impl Runner for Model {
    fn start(&mut self, id: usize, plan: &Plan) {
        // A run that loses data waits for `settle`.
        let (trial, extra) = match simulate(plan, &self.bug, &mut self.rng) {
            Some(trace) => (Trial::Failed(trace), 5),
            None => (Trial::Passed, 2),
        };
        let end = self.now + plan.traffic_end() + Duration::from_secs(extra);
        self.running.insert((end, id), trial);
        self.most_concurrent = self.most_concurrent.max(self.running.len());
        self.started.push(plan.clone());
    }

    fn wait(&mut self, deadline: Duration) -> Option<(usize, Trial)> {
        let (end, _) = *self.running.keys().next().expect("a run is in progress");
        self.now = self.now.max(end.min(deadline));
        let ((_, id), trial) = (end <= deadline).then(|| self.running.pop_first())??;
        Some((id, trial))
    }

    fn cancel(&mut self) {
        self.running.clear();
    }

    fn now(&self) -> Duration {
        self.now
    }
}

fn parsed(text: &str) -> Plan {
    plan::parse(Path::new("test.yaml"), text).unwrap_or_else(|errors| panic!("{errors}"))
}

fn minimized(plan: &Plan, model: &mut Model, limits: &Limits) -> Minimization {
    let (seed, trace) = model.find(plan);
    minimize(plan, seed, &trace, limits, model, &mut |_| {})
}

/// For each bug, the number of searches that end with at most four faults which fail in half of their runs.
fn successes(seeds: u64) -> Vec<u64> {
    let plan = parsed(DENSE);
    let of_bug = |bug: Bug| {
        let (mut good, mut faults, mut runs, mut bias) = (0, 0, 0, 0.0);
        for seed in 0..seeds {
            let mut model = Model::new(bug, seed);
            let result = minimized(&plan, &mut model, &Limits::new(TEN_MINUTES, 4));
            assert!(
                model.now < TEN_MINUTES + Duration::from_secs(40),
                "{:?}",
                model.now
            );
            assert_eq!(model.most_concurrent, 4);
            runs += result.runs;
            let Some(small) = result.plan else {
                continue;
            };
            let fresh = &model.started[model.started.len() - result.rate.runs as usize..];
            assert!(
                (1..)
                    .zip(fresh)
                    .all(|(offset, run)| *run == super::reseeded(&small, offset))
                    && !fresh.is_empty()
            );
            let rate = model.true_rate(&small);
            good += u64::from(small.faults.len() <= 4 && rate >= 0.5);
            faults += small.faults.len();
            bias += f64::from(result.rate.failed) / f64::from(result.rate.runs) - rate;
        }
        let mean = |sum: f64| sum / seeds as f64;
        let (faults, runs) = (mean(faults as f64), mean(runs.into()));
        println!(
            "{good} of {seeds}: {faults:.1} faults, {runs:.0} runs, bias {:+.2}: {bug:?}",
            mean(bias)
        );
        good
    };
    BUGS.into_iter().map(of_bug).collect()
}

#[test]
#[ignore = "slow: full tier"]
fn costly_dense_plans_become_small_plans_that_usually_fail() {
    let good = successes(1);
    assert!(good.iter().sum::<u64>() >= 4, "{good:?}");
}

#[test]
#[ignore = "prints a benchmark"]
fn manual_success_rates_on_the_model() {
    let good = successes(10);
    assert!(good.iter().all(|good| *good >= 7), "{good:?}");
}

#[test]
fn a_failure_that_never_repeats_yields_no_plan() {
    let plan = parsed(DENSE);
    let mut model = Model::new(BUGS[0], 1);
    let (seed, trace) = model.find(&plan);
    model.bug.chance = 0.0;
    let mut limits = Limits::new(TEN_MINUTES, 2);
    limits.runs = Some(30);
    let result = minimize(&plan, seed, &trace, &limits, &mut model, &mut |_| {});
    assert_eq!(
        (result.plan, result.ending),
        (None, StopReason::NotReproduced)
    );
    assert_eq!(
        result.rate,
        FailureRate {
            failed: 0,
            runs: 30
        }
    );
}

#[test]
fn the_soft_time_limit_applies_only_to_a_reliable_plan() {
    let plan = parsed(
        "version: 1\nsystem: etcd\ncluster: {servers: 3}\n\
         traffic: [{at: 0s, for: 3s, load: {clients: 1}}]\n\
         faults: [{at: 1s, power_off: s2, restart_after: 500ms}]\n",
    );
    let duration = |chance, soft_time| {
        let mut model = Model::new(Bug { chance, ..BUGS[0] }, 1);
        let mut limits = Limits::new(TEN_MINUTES, 2);
        limits.soft_time = soft_time;
        assert!(minimized(&plan, &mut model, &limits).plan.is_some());
        model.now
    };
    let soft_time = Some(Duration::from_secs(10));
    assert!(duration(0.6, soft_time) < duration(0.6, None));
    assert_eq!(duration(0.02, soft_time), duration(0.02, None));
}

#[test]
fn a_plan_that_fails_in_no_fresh_run_is_replaced() {
    /// The model, in which nothing fails during the first measurement.
    struct Unlucky<'a>(Model, &'a std::cell::Cell<u32>);
    impl Runner for Unlucky<'_> {
        fn start(&mut self, id: usize, plan: &Plan) {
            self.0.bug.chance = if self.1.get() == 1 { 0.0 } else { 0.5 };
            self.0.start(id, plan);
        }
        fn wait(&mut self, deadline: Duration) -> Option<(usize, Trial)> {
            self.0.wait(deadline)
        }
        fn cancel(&mut self) {
            self.0.cancel();
        }
        fn now(&self) -> Duration {
            self.0.now()
        }
    }
    let (plan, measurements) = (parsed(DENSE), std::cell::Cell::new(0));
    let mut runner = Unlucky(Model::new(BUGS[0], 1), &measurements);
    let (seed, trace) = runner.0.find(&plan);
    let mut limits = Limits::new(TEN_MINUTES, 4);
    limits.runs = Some(30);
    let mut progress = |text: &str| {
        measurements.set(measurements.get() + u32::from(text.contains("measuring")));
    };
    let result = minimize(&plan, seed, &trace, &limits, &mut runner, &mut progress);
    assert_eq!(measurements.get(), 2);
    assert!(result.rate.failed > 0, "{:?}", result.rate);
}

#[test]
fn idle_and_late_faults_go_before_the_first_run() {
    let plan = parsed(
        "version: 1\nsystem: etcd\ncluster: {servers: 3}\n\
         traffic: [{at: 0s, for: 30s, load: {clients: 1}}]\nfaults:\n\
         - {when: {acked: 999999}, kill: s1}\n\
         - {at: 1s, every: 2s, times: 9, power_off: s2, restart_after: 500ms}\n\
         - {at: 20s, for: 1s, pause: s3}\n",
    );
    let mut model = Model::new(
        Bug {
            chance: 1.0,
            ..BUGS[0]
        },
        1,
    );
    let result = minimized(&plan, &mut model, &Limits::new(TEN_MINUTES, 1));
    let first = &model.started[0];
    let faults = first.faults.iter().map(|it| (it.id.as_str(), it.times));
    assert_eq!(faults.collect::<Vec<_>>(), [("f2", 1)]);
    assert!(first.traffic_end() < Duration::from_secs(3));
    assert_eq!(result.ending, StopReason::Minimal);
    assert_eq!(
        result.rate,
        FailureRate {
            failed: 10,
            runs: 10
        }
    );
}

#[test]
fn neither_data_loss_nor_a_violated_expectation_is_amplified() {
    let wipe = DENSE.replace("power_off", "wipe");
    let destroys = Bug {
        steps: &[("wipe", false)],
        ..BUGS[0]
    };
    for (text, bug, is_expectation) in [(&*wipe, destroys, false), (DENSE, BUGS[0], true)] {
        let plan = parsed(text);
        let (seed, mut trace) = Model::new(bug, 1).find(&plan);
        trace.is_expectation = is_expectation;
        let plan = Plan {
            seed: Some(seed),
            ..expand_random(&plan, seed)
        };
        let found = candidates::candidates(&plan, &trace, TEN_MINUTES);
        let faults = || found.iter().flat_map(|it| &it.plan.faults);
        let is_damage = |fault: &&Fault| matches!(fault.spec.effect(), FaultEffect::Damage(_));
        assert!(faults().filter(is_damage).map(|fault| fault.times).max() == Some(1));
        assert_eq!(faults().any(|fault| fault.times > 1), !is_expectation);
    }
}

#[test]
fn faults_are_rewritten_by_role_and_event() {
    let plan = parsed(
        "version: 1\nsystem: etcd\ncluster: {servers: 3}\n\
         traffic: [{at: 0s, for: 9s, load: {clients: 1}}]\nfaults:\n\
         - {at: 1s, for: 2s, partition: halves}\n\
         - {at: 2s, kill: s2, restart_after: 2s}\n\
         - {at: 5s, for: 1s, pause: random(1)}\n",
    );
    let ms = Duration::from_millis;
    let firing = |fault: &str, at, healed, resolved: &str| Firing {
        fault: fault.to_owned(),
        at: ms(at),
        resolved: resolved.split(' ').map(str::to_owned).collect(),
        healed: Some(ms(healed)),
        ready: ms(300),
        ..Firing::default()
    };
    let trace = Trace {
        firings: vec![
            firing("f1", 1000, 3000, "s2->s1 s1->s2 s3->s1 s1->s3"),
            firing("f2", 2000, 4000, "s2"),
            firing("f3", 5000, 6000, "s1"),
        ],
        leaders: vec![(ms(0), Some("s1".into())), (ms(1960), Some("s2".into()))],
        ..Trace::default()
    };
    let roles = rewrite::retargeted(&plan, &trace, rewrite::Naming::Role);
    let text = plan::emit::yaml(&rewrite::by_events(&roles, &trace));
    let faults = text.split_once("faults:\n").expect("faults").1.lines();
    assert_eq!(
        faults.take(3).map(str::trim).collect::<Vec<_>>(),
        [
            "- {at: 1s, for: 2s, partition: \"leader | followers\"}",
            "- {when: {leader_changed: 1, from: f1, and: 40ms}, kill: leader, restart_after: 2s}",
            "- {when: {after: f2, and: 700ms}, for: 1s, pause: follower}",
        ]
    );
    let names = rewrite::retargeted(&parsed(&plan.source), &trace, rewrite::Naming::Name);
    assert_eq!(names.faults[0].spec.to_string(), "partition s1 | s2,s3");
    assert_eq!(
        names.faults[2].spec.nodes(),
        Some(&NodeSelector::Named(vec!["s1".into()]))
    );
}

#[test]
fn a_fault_is_pruned_if_its_lack_of_effect_would_prevent_a_pass() {
    let text = "version: 1\nsystem: etcd\ncluster: {servers: 3}\nfaults:
  - {at: 1s, for: 100ms, pause: s1}
  - {at: 2s, for: 100ms, pause: s2, every: 1s, times: 2}
traffic: [{at: 0s, for: 5s, load: {clients: 1, rate: 5/s}}]";
    let plan = plan::parse(Path::new("a.yaml"), text).expect("a plan");
    let firings = [("f1", false), ("f2", false), ("f2", true)].map(|(id, took_effect)| Firing {
        fault: id.to_owned(),
        took_effect,
        ..Firing::default()
    });
    let kept = |has_idle_fault| -> Vec<String> {
        let trace = Trace {
            firings: firings.to_vec(),
            has_idle_fault,
            ..Trace::default()
        };
        let faults = rewrite::pruned(&plan, &trace).faults;
        faults.into_iter().map(|fault| fault.id).collect()
    };
    assert_eq!(kept(true), ["f2"]);
    assert_eq!(kept(false), ["f1", "f2"]);
}

/// A simulation that fails only with seed 4 and a kill.
#[derive(Default)]
struct OneSeed {
    started: Vec<Plan>,
    ended: Vec<(usize, Trial)>,
}

impl OneSeed {
    fn trace(plan: &Plan) -> Option<Trace> {
        let bug = Bug {
            steps: &[("kill", false)],
            chance: 1.0,
            ..BUGS[1]
        };
        simulate(plan, &bug, &mut ChaCha8Rng::seed_from_u64(1)).filter(|_| plan.seed == Some(4))
    }
}

impl Runner for OneSeed {
    fn start(&mut self, id: usize, plan: &Plan) {
        assert!(!self.started.contains(plan), "{}", plan.source);
        self.started.push(plan.clone());
        self.ended.push((
            id,
            OneSeed::trace(plan).map_or(Trial::Passed, Trial::Failed),
        ));
    }

    fn wait(&mut self, _: Duration) -> Option<(usize, Trial)> {
        self.ended.pop()
    }

    fn cancel(&mut self) {
        self.ended.clear();
    }

    fn now(&self) -> Duration {
        Duration::ZERO
    }
}

#[test]
fn a_simulated_plan_runs_once_per_seed_and_its_rate_is_that_of_other_seeds() {
    let plan = plan::parse(Path::new("a.yaml"), &format!("{DENSE}seed: 4")).expect("a plan");
    let trace = OneSeed::trace(&expand_random(&plan, 4)).expect("a failure");
    let limits = Limits {
        is_deterministic: true,
        tries: Some(1),
        ..Limits::new(TEN_MINUTES, 2)
    };
    let found = minimize(
        &plan,
        4,
        &trace,
        &limits,
        &mut OneSeed::default(),
        &mut |_| {},
    );
    assert!(found.fails_with_own_seed);
    assert_eq!(
        found.rate,
        FailureRate {
            failed: 0,
            runs: 10
        }
    );
    assert_eq!(
        found.plan.map(|it| (it.seed, it.faults.len())),
        Some((Some(4), 1))
    );
}

#[test]
fn the_mildest_sufficient_crash_is_kept() {
    let plan = parsed(
        "version: 1\nsystem: etcd\ncluster: {servers: 5}\ntraffic: [{at: 0s, for: 3s, load: {clients: 40}}]\nfaults: [{at: 1s, power_off: {node: s2, keep: any}, restart_after: 500ms}]",
    );
    let mut model = Model::new(
        Bug {
            chance: 1.0,
            ..BUGS[0]
        },
        1,
    );
    let small = minimized(&plan, &mut model, &Limits::new(TEN_MINUTES, 4))
        .plan
        .expect("a plan");
    assert_eq!(
        (Crash::harshest(&small), small.cluster.servers),
        (Some(Crash::PowerLoss), 3)
    );
    assert!(
        small.source.contains("clients: 3") && !small.source.contains("keys: 1,"),
        "{}",
        small.source
    );
    assert!(
        model
            .started
            .iter()
            .any(|it| Crash::harshest(it) == Some(Crash::Kill))
    );
}
