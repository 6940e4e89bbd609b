//! The calibration matrix of searches. The plans are those of `explore` and `shrink`, and the result of each is that of
//! the real checks on a reference store's history.
//!
//! - A bug that shows without faults, or under one claimed fault kind, is a finding.
//! - A correct store passes, and is never violated if the machine is overloaded or the search is terminated.
//! - A minimized plan has the original's failure on the buggy store, and none on the correct store.

use std::path::Path;
use std::task::Poll;
use std::time::Duration;

use super::bugs::bugs;
use super::simulation::{Network, simulate};
use super::store::StoreKind;
use super::watch;
use crate::external::{check, read};
use crate::saved::history::{HistoryWriter, Line, micros};
use crate::workload::Model;
use paxosctl_engine::plan::{self, Plan};
use paxosctl_engine::saved::result::{
    CheckResult, FaultRow, InconclusiveCause, Outcome, ReasonCode, RunResult, Verdict,
};
use paxosctl_engine::schedule::{self, ClusterView, injection_rng};
use paxosctl_search::explore::summary::{Ending, Exploration};
use paxosctl_search::explore::{Explorer, Scheduler, Subject};
use paxosctl_search::shrink::flaky::{self, ClaimGuard, Limits, Runner, Signature};

const KINDS: [&str; 4] = ["kill", "pause", "partition", "power_off"];
const SEARCH_RUNS: u64 = 6;

/// A result as a search gets it: from its file, and in the library's type.
fn saved(result: &crate::saved::result::RunResult) -> RunResult {
    RunResult::from_json(&result.json()).expect("a result")
}

/// The workloads that a description can name.
fn models() -> Vec<Model> {
    Model::describable().collect()
}

fn plan_text(model: Model, survives: &str, rest: &str) -> Plan {
    let text = format!(
        "version: 1\ncluster: {{servers: 3}}\nsystem: {{servers: {{start: kv, ready: {{tcp: 1}}}}, clients: {{run: client}}, \
         workloads: [{}], survives: {survives}}}\n{rest}",
        model.as_str()
    );
    plan::parse(Path::new("plan.yaml"), &text).unwrap_or_else(|errors| panic!("{errors}"))
}

/// The first correct store of a workload, under the first claim that it satisfies.
fn correct(model: Model) -> RunResult {
    if model == Model::Watch {
        return saved(&watch::simulate(None, 1).check());
    }
    let kind = StoreKind::offering(model).next().expect("a store");
    let mut run = simulate(kind, model, Network::Reliable, &[], 1);
    run.plan.claims = Some(kind.satisfied(model)[0]);
    saved(&run.check())
}

/// The result of each bug in that store, under a claim that the bug breaks.
fn buggy(model: Model) -> Box<dyn Iterator<Item = (&'static str, RunResult)>> {
    if model == Model::Watch {
        // A search sees only the violated check, so a sample suffices.
        let bugs = (0..).zip(watch::BUGS).step_by(3);
        return Box::new(bugs.map(|(seed, (bug, check, _))| {
            (check, saved(&watch::simulate(Some(bug), seed).check()))
        }));
    }
    let kind = StoreKind::offering(model).next().expect("a store");
    Box::new(bugs(model).into_iter().filter_map(move |bug| {
        let mut run = simulate(kind, model, Network::Reliable, &bug.script, 1);
        let mut claims = kind.satisfied(model).into_iter();
        run.plan.claims = Some(claims.find(|claim| bug.breaks(model, *claim))?);
        Some((bug.name, saved(&run.check())))
    }))
}

/// The result with the plan's faults, each of which took effect and was recovered from.
fn under_faults(result: &RunResult, plan: &Plan) -> RunResult {
    let view = ClusterView {
        leader: Some("s1".to_owned()),
        ..ClusterView::from_plan(plan)
    };
    let rows = plan.faults.iter().map(|fault| {
        let target = schedule::resolve(&fault.spec, &view, &mut injection_rng(1, &fault.id, 1));
        FaultRow {
            fault: fault.id.clone(),
            firing: 1,
            firings: 1,
            planned: String::new(),
            fired_at_us: micros(fault.at),
            resolved: target.map_or(Vec::new(), |target| target.names()),
            effect: String::new(),
            healed_at_us: Some(micros(fault.at + fault.lasts.unwrap_or_default())),
            recovery_us: Some(1000),
            ready_us: None,
            never_ready: Vec::new(),
            level_us: None,
            call: None,
            bit: true,
            problem: None,
            links: Vec::new(),
        }
    });
    RunResult {
        faults: rows.collect(),
        ..result.clone()
    }
}

fn has_kind(plan: &Plan, kind: &str) -> bool {
    plan.faults.iter().any(|fault| fault.spec.kind.name == kind)
}

/// Explores as the command does with one job, on an overloaded machine if a run cannot start. `run` gets each plan, and
/// whether it has the machine to itself. The search is terminated after a run that was interrupted.
fn explore(model: Model, mut run: impl FnMut(&Plan, bool) -> RunResult) -> Exploration {
    let base = plan_text(model, &format!("[{}]", KINDS.join(", ")), "");
    let mut explorer = Explorer::new(Subject::plan(base), 1, Some(Duration::from_millis(300)));
    // The time suffices to try `kill` alone. Screenings try the other kinds.
    let mut scheduler = Scheduler::new(&mut explorer, Duration::from_secs(50), 1..=SEARCH_RUNS);
    explorer.report_mut().ending = Ending::Complete;
    while let Poll::Ready(Some(trial)) = scheduler.next(&mut explorer, Duration::ZERO, 1, &|_| true)
    {
        let plan = explorer
            .plan(&trial, Path::new("plan.yaml"))
            .expect("a plan");
        let result = under_faults(&run(&plan, explorer.runs_alone(&trial)), &plan);
        let is_overloaded = result.verdict == Verdict::CouldNotRun;
        let recorded = explorer.record(&trial, &plan, &result, trial.length(), is_overloaded);
        scheduler.note_end(&mut explorer, &trial, trial.length(), recorded.retry);
        if result.verdict == Verdict::Interrupted {
            explorer.report_mut().ending = Ending::Unfinished;
            break;
        }
    }
    // Shards are merged from their files.
    Exploration::from_json(&explorer.report().json()).expect("a report")
}

#[test]
#[ignore = "slow: full tier"]
fn costly_a_search_passes_each_correct_store_and_finds_each_bug() {
    for model in models() {
        let correct = correct(model);
        let report = explore(model, |_, _| correct.clone());
        assert_eq!(report.reasons(), [""; 0], "{model:?}");
        let causes = [None].into_iter().chain(KINDS.map(Some)).cycle();
        for ((name, buggy), cause) in buggy(model).zip(causes) {
            let report = explore(model, |plan, _| {
                match cause.is_none_or(|it| has_kind(plan, it)) {
                    true => buggy.clone(),
                    false => correct.clone(),
                }
            });
            assert_eq!(
                report.verdict(),
                Verdict::Violated,
                "{model:?}, {name}, {cause:?}"
            );
        }
    }
}

#[test]
fn a_check_that_one_fault_kind_leaves_undecided_prevents_a_pass() {
    for (model, kind) in models().into_iter().zip(KINDS.into_iter().cycle()) {
        let correct = correct(model);
        let mut undecided = correct.clone();
        let first = undecided
            .checks
            .iter_mut()
            .find(|it| it.outcome == Outcome::Holds);
        (first.expect("a check"))
            .make_inconclusive(ReasonCode::NothingCompared, "no answer".to_owned());
        let report = explore(model, |plan, _| match has_kind(plan, kind) {
            true => undecided.clone(),
            false => correct.clone(),
        });
        assert_eq!(report.verdict(), Verdict::Inconclusive, "{model:?}, {kind}");
    }
}

#[test]
fn a_terminated_search_never_accuses_a_store_that_lags() {
    for model in models() {
        let run_store = |(seed, kind): (u64, StoreKind)| {
            let mut run = simulate(kind, model, Network::Unreliable, &[], seed);
            run.plan.claims = Some(*kind.satisfied(model).first()?);
            Some((Some(kind), run))
        };
        let runs = match model {
            Model::Watch => vec![(None, watch::simulate(None, 0))],
            _ => (0..)
                .zip(StoreKind::offering(model))
                .filter_map(run_store)
                .collect(),
        };
        for (kind, run) in runs {
            let lines = run.all_lines();
            // The last lines are the final reads.
            for kept in [lines.len() / 2, lines.len() - 4, lines.len() - 2] {
                let end = Line::End {
                    at_us: 0,
                    interrupted: true,
                    circumstances: Default::default(),
                };
                let mut writer = HistoryWriter::new(Vec::new());
                (lines[..kept].iter().chain([&end]))
                    .for_each(|it| writer.write(it).expect("memory"));
                let history = read(&writer.finish().expect("memory")[..]).expect("a history");
                let report = explore(model, |_, _| saved(&check::judge(&history, &run.plan)));
                assert_eq!(
                    report.verdict(),
                    Verdict::Inconclusive,
                    "{model:?}, {kind:?}, {kept}"
                );
            }
        }
    }
}

#[test]
fn an_overloaded_machine_removes_nothing_from_a_search_and_accuses_nobody() {
    let correct = correct(Model::Set);
    let mut starved = correct.clone();
    starved.checks.push(CheckResult {
        cause: Some(InconclusiveCause::Starved),
        ..CheckResult::stored("recovered", Outcome::Inconclusive, String::new())
    });
    let unstarted = RunResult::could_not_run("plan", 1, "", "not ready".to_owned());
    for failure in [&starved, &unstarted] {
        let mut is_first = true;
        let once = explore(Model::Set, |plan, _| {
            match has_kind(plan, "kill") && std::mem::take(&mut is_first) {
                true => failure.clone(),
                false => correct.clone(),
            }
        });
        assert_eq!(once.reasons(), [""; 0]);
        let always = explore(Model::Set, |plan, _| match has_kind(plan, "kill") {
            true => failure.clone(),
            false => correct.clone(),
        });
        let reasons = always.reasons().join("\n");
        assert_eq!(always.verdict(), Verdict::Inconclusive);
        assert!(
            reasons.contains("overloaded") && !reasons.contains("survives"),
            "{reasons}"
        );
    }
    let (_, hang) = buggy(Model::Set).next().expect("a bug");
    let report = explore(Model::Set, |plan, is_alone| match has_kind(plan, "kill") {
        true if is_alone => hang.clone(),
        true => starved.clone(),
        false => correct.clone(),
    });
    assert_eq!(report.verdict(), Verdict::Violated);
}

/// A store in memory whose bug needs a kill. Without a spared majority, the correct store would fail in the same way.
struct InMemory<'a> {
    signature: &'a Signature,
    buggy: &'a RunResult,
    ended: Vec<(usize, flaky::Trial)>,
}

impl Runner for InMemory<'_> {
    fn start(&mut self, id: usize, plan: &Plan) {
        let trace = self.signature.trace(&under_faults(self.buggy, plan));
        let trace = trace.filter(|_| has_kind(plan, "kill"));
        (self.ended).push((id, trace.map_or(flaky::Trial::Passed, flaky::Trial::Failed)));
    }

    fn wait(&mut self, _deadline: Duration) -> Option<(usize, flaky::Trial)> {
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
fn a_minimized_plan_keeps_the_failure_and_stays_within_the_claim() {
    let rest = "seed: 1\ntraffic: [{at: 0s, for: 2s, load: {clients: 2}}]\n\
        faults: [{at: 0s, kill: s1, restart_after: 100ms}, {at: 1s, for: 100ms, pause: s2}]\n";
    for model in models() {
        let plan = plan_text(model, "{faults: [kill, pause], spare: majority}", rest);
        let (name, buggy) = buggy(model).next().expect("a bug");
        let signature = Signature::new(&buggy, None).expect("a violation");
        let trace = signature
            .trace(&under_faults(&buggy, &plan))
            .expect("a trace");
        let mut runner = InMemory {
            signature: &signature,
            buggy: &buggy,
            ended: Vec::new(),
        };
        let mut guard = ClaimGuard::new(&plan, 1, &trace, &mut runner);
        let limits = Limits::new(Duration::from_secs(600), 1);
        let found = flaky::minimize(&plan, 1, &trace, &limits, &mut guard, &mut |_| {});
        let found = flaky::reduce_reliable(found, &limits, &mut guard, &mut |_| {});
        let small = found.plan.expect("a plan");
        let case = format!("{model:?}, {name}:\n{}", small.source);
        assert!(
            small.faults.len() == 1 && has_kind(&small, "kill"),
            "{case}"
        );
        assert_eq!(small.cluster.servers, 3, "{case}");
    }
}
