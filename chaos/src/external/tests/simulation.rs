//! Tests of the results that the limits of the deterministic supervisor withdraw, and of those that stand.

use std::time::Duration;

use super::{SyntheticRun, outcome, synthetic_run};
use crate::external::check::{Context, examine};
use crate::saved::result::{
    CheckResult, InconclusiveCause, Outcome, Replay, RunResult, Simulation, SimulationGap,
    Throttling, Verdict,
};
use crate::system::Claim;
use crate::workload::Model;

/// A run of 2 s that passes, with a `settle` of 10 s.
fn passing(claim: Claim) -> SyntheticRun {
    let script = "ann 10..20 add 1\nbob 1010..1020 read [1]\nbob 1030..1040 read [1]";
    synthetic_run(Model::Set, claim, script)
}

/// Checks the run, marks this check as violated, and adds the supervisor's findings.
fn simulated(run: &SyntheticRun, violated: Option<&str>, simulation: Simulation) -> RunResult {
    let history = run.parsed_history();
    let context = Context::new(&history, &run.plan);
    let mut examination = examine(&context);
    if let Some(name) = violated {
        (examination.case.reports).retain(|report| report.property != name);
        examination.add(CheckResult::stored(name, Outcome::Violated, String::new()));
    }
    examination.add_simulation(simulation);
    examination.conclude()
}

fn throttled(delay_us: u64) -> Simulation {
    let node = "s1".to_owned();
    Simulation {
        throttling: Some(Throttling { node, delay_us }),
        ..Simulation::default()
    }
}

#[test]
fn an_unmodelled_call_withdraws_a_violation_and_a_preemption_does_not() {
    for (call, violated, verdict) in [
        (Some("io_setup"), Some("invented"), Verdict::Inconclusive),
        (Some("io_setup"), None, Verdict::Pass),
        (None, Some("invented"), Verdict::Violated),
    ] {
        let mut simulation = Simulation::default();
        simulation.gaps.push(SimulationGap {
            node: "s1".to_owned(),
            program: "kv".to_owned(),
            call: call.map(str::to_owned),
            first_us: 0,
            times: 1,
        });
        let result = simulated(&passing(Claim::Durable), violated, simulation);
        assert_eq!(result.verdict, verdict, "{call:?}: {:?}", result.reasons);
        let cause = (verdict == Verdict::Inconclusive).then_some(InconclusiveCause::Unmodelled);
        assert_eq!(result.check("invented").expect("a check").cause, cause);
    }
}

#[test]
fn a_diverged_replay_cannot_pass_but_keeps_its_violations() {
    for (diverged_after_us, violated, replay, verdict) in [
        (None, None, Outcome::Holds, Verdict::Pass),
        (Some(0), None, Outcome::Inconclusive, Verdict::Inconclusive),
        (
            Some(0),
            Some("lost"),
            Outcome::Inconclusive,
            Verdict::Violated,
        ),
    ] {
        let simulation = Simulation {
            calls: 100,
            replay: Some(Replay {
                diverged_after_us,
                ..Replay::default()
            }),
            ..Simulation::default()
        };
        let result = simulated(&passing(Claim::Durable), violated, simulation);
        assert_eq!(outcome(&result, "replay"), Some(replay));
        assert_eq!(result.verdict, verdict, "{:?}", result.reasons);
    }
}

#[test]
fn throttling_excuses_a_check_from_a_tenth_of_its_time_limit() {
    let mut run = passing(Claim::Durable);
    run.plan.expect.recovered_within = Some(Duration::from_secs(3));
    run.plan.expect.unavailable_max = Some(Duration::from_secs(4));
    for (name, tenth_us) in [
        ("settled", 1_000_000),
        ("converged", 1_000_000),
        ("lost", 1_000_000),
        ("nodes-alive", 100_000),
        ("recovered", 300_000),
        ("unavailable", 400_000),
        ("acked", 200_000),
        ("sees", 200_000),
    ] {
        let after = |delay_us| outcome(&simulated(&run, Some(name), throttled(delay_us)), name);
        assert_eq!(after(tenth_us - 1), Some(Outcome::Violated), "{name}");
        assert_eq!(after(tenth_us), Some(Outcome::Inconclusive), "{name}");
    }
}

#[test]
fn throttling_excuses_neither_a_safety_violation_nor_an_expected_violation() {
    let mut expects_loss = passing(Claim::Durable);
    expects_loss.plan.expect.violated = vec!["lost".to_owned()];
    for (run, name) in [
        (passing(Claim::Linearizable), "lost"),
        (passing(Claim::Linearizable), "sees"),
        (passing(Claim::Durable), "invented"),
        (expects_loss, "lost"),
    ] {
        let result = simulated(&run, Some(name), throttled(60_000_000));
        assert_eq!(outcome(&result, name), Some(Outcome::Violated), "{name}");
    }
}

#[test]
fn a_simulation_skips_latency_limits() {
    let (run, name) = (passing(Claim::Durable), "stable-latency-p99");
    let result = simulated(&run, Some(name), Simulation::default());
    assert_eq!(outcome(&result, name), Some(Outcome::NotJudged));
    assert_eq!(result.verdict, Verdict::Pass);
}
