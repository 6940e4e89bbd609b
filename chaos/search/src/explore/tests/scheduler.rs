//! Tests of whole explorations in simulated time.

use std::collections::BTreeSet;
use std::task::Poll;

use super::*;
use crate::explore::Facility;
use crate::explore::Scheduler;
use crate::explore::corpus::event::Event;
use crate::explore::summary::evidence::ModeStatus;
use crate::explore::summary::obligations::Need;
use paxosctl_engine::saved::result::InconclusiveCause;
use paxosctl_engine::workload::Model;

const LIMIT: Duration = Duration::from_secs(600);

/// Explores for ten minutes. A failover and the start of a cluster take these numbers of seconds. Returns the report,
/// and each trial with the time of its start.
pub(super) fn explore(
    subject: Subject,
    times: [u64; 2],
    jobs: usize,
    run: impl Fn(&Plan) -> RunResult,
) -> (Exploration, Vec<(Duration, Trial)>) {
    let mut explorer = Explorer::new(subject, 1, None);
    let started = explore_with(&mut explorer, times, jobs, run, |_, _, _| {
        Vocabulary::default()
    });
    (explorer.report, started)
}

/// Like [`explore`], with the events that `observe` gives each run.
pub(super) fn explore_with(
    explorer: &mut Explorer,
    [failover, start]: [u64; 2],
    jobs: usize,
    run: impl Fn(&Plan) -> RunResult,
    observe: impl Fn(&Trial, &Plan, &RunResult) -> Vocabulary,
) -> Vec<(Duration, Trial)> {
    let [failover, start] = [failover, start].map(Duration::from_secs);
    let (mut scheduler, mut now) = (Scheduler::new(explorer, LIMIT, 1..), Duration::ZERO);
    let (mut running, mut started) = (Vec::new(), Vec::new());
    loop {
        while running.len() < jobs
            && let Poll::Ready(Some(trial)) =
                scheduler.next(explorer, now, jobs, &|time| now + time <= LIMIT)
        {
            started.push((now, trial.clone()));
            running.push((now + trial.length() + start, trial));
        }
        running.sort_by_key(|(end, _)| std::cmp::Reverse(*end));
        let Some((end, trial)) = running.pop() else {
            explorer.report.ending = Ending::Complete;
            return started;
        };
        now = end;
        let plan = plan_of(explorer, &trial);
        let result = run(&plan);
        let recorded = explorer.record(&trial, &plan, &result, trial.length() + start, false);
        explorer.record_failover(&trial, &[failover; 3]);
        explorer.learn(&trial, observe(&trial, &plan, &result));
        let cost = Duration::from_secs_f64(trial.candidate.effort() / 1000.0);
        scheduler.note_end(explorer, &trial, cost, recorded.retry);
    }
}

/// A scheduler whose baseline has run.
fn after_baseline(explorer: &mut Explorer, runs: u64) -> Scheduler {
    let mut scheduler = Scheduler::new(explorer, LIMIT, 1..=runs);
    let baseline = next(&mut scheduler, explorer, 1).expect("the baseline");
    scheduler.note_end(explorer, &baseline, Duration::ZERO, None);
    scheduler
}

fn next(scheduler: &mut Scheduler, explorer: &mut Explorer, jobs: usize) -> Option<Trial> {
    match scheduler.next(explorer, Duration::ZERO, jobs, &|_| true) {
        Poll::Ready(trial) => trial,
        Poll::Pending => None,
    }
}

#[test]
fn calibration_keeps_its_share_and_slow_systems_still_pass() {
    for (name, times, jobs) in [
        ("etcd", [1, 3], 4),
        ("zookeeper", [3, 10], 2),
        ("galera", [6, 20], 3),
        ("patroni", [10, 20], 3),
        ("kafka", [7, 25], 1),
    ] {
        let size = if matches!(name, "patroni" | "kafka") {
            ""
        } else {
            "cluster: {servers: 3}"
        };
        let subject = Subject::system(parse(&format!("version: 1\nsystem: {name}\n{size}")), None);
        let (report, started) = explore(subject, times, jobs, holds);
        assert_eq!(report.reasons(), [""; 0], "{name}");
        // Trials after the last run of the search take no time from it.
        let is_calibration =
            |trial: &Trial| !trial.is_search() && trial.purpose != Purpose::Screening;
        let last = started
            .iter()
            .rev()
            .take_while(|(_, it)| is_calibration(it));
        let free: Duration = last
            .map(|(_, it)| it.length() + Duration::from_secs(times[1]))
            .sum();
        let spent = Duration::from_micros(report.reach.calibration_us) - free;
        assert!(spent <= LIMIT * jobs as u32 / 5, "{name}: {spent:?}");
    }
}

#[test]
fn a_measurement_that_exceeds_its_share_or_has_no_time_names_the_option() {
    for (start, expected) in [
        (3, None),
        (60, Some("took more than a fifth")),
        (200, Some("no time was left")),
    ] {
        let (report, started) = explore(described(3, ""), [1, start], 1, holds);
        let note = report.notes.iter().find(|note| note.contains("--failover"));
        assert_eq!(note.is_some(), expected.is_some(), "{start}: {note:?}");
        assert!(
            note.zip(expected)
                .is_none_or(|(note, text)| note.contains(text)),
            "{note:?}"
        );
        let first = started
            .iter()
            .find(|(_, trial)| trial.purpose == Purpose::Screening || trial.is_search());
        assert!(first.is_some_and(|(at, _)| *at <= LIMIT / 2), "{start}");
    }
}

#[test]
fn a_system_whose_runs_take_minutes_gets_a_verdict() {
    let subject = Subject::system(parse("version: 1\nsystem: kafka\n"), None);
    let (report, _) = explore(subject, [7, 70], 2, |plan| {
        let mut result = holds(plan);
        (result.faults.iter_mut()).for_each(|row| row.ready_us = Some(25_000_000));
        result
    });
    assert_eq!(report.reasons(), [""; 0]);
}

#[test]
fn a_calibration_that_overruns_leaves_its_other_trials_to_screenings() {
    let mut explorer = calibrated(described(3, ""), 1);
    explorer.profile.has_disks = Some(false);
    let mut scheduler = after_baseline(&mut explorer, 9);
    let first = next(&mut scheduler, &mut explorer, 1).expect("a trial");
    scheduler.note_end(&mut explorer, &first, Duration::ZERO, None);
    explorer.report.reach.calibration_us = paxosctl_engine::saved::history::micros(LIMIT / 5);
    assert_eq!(
        next(&mut scheduler, &mut explorer, 1)
            .expect("a trial")
            .purpose,
        Purpose::Screening
    );
}

#[test]
fn a_screening_that_seemed_too_long_runs_once_it_fits() {
    let mut explorer = calibrated(described(3, "survives: [stop]"), 1);
    let mut scheduler = after_baseline(&mut explorer, 9);
    assert!(matches!(
        scheduler.next(&mut explorer, Duration::ZERO, 1, &|_| false),
        Poll::Ready(None)
    ));
    let trial = next(&mut scheduler, &mut explorer, 1).expect("a trial");
    assert_eq!(trial.purpose, Purpose::Alone(kind_named("stop")));
}

#[test]
fn a_violated_screening_is_traced_to_its_kind() {
    let (report, _) = explore(built_in("etcd"), [1, 3], 1, |plan| {
        match kinds_of(plan).contains(&"refuse") {
            true => result(plan, Outcome::Violated),
            false => holds(plan),
        }
    });
    assert!(report.findings[0].runs[1].starts_with("runs/screening"));
    assert_eq!(report.kinds["refuse"].status, KindStatus::LeftOut);
    assert!(report.untried_workloads.is_empty());
}

#[test]
fn the_kinds_that_a_slow_restart_cut_off_share_another_screening() {
    let (report, started) = explore(described(3, ""), [1, 30], 1, |plan| {
        let mut result = holds(plan);
        if plan.name.starts_with("screening") && kinds_of(plan).contains(&"stop") {
            for row in &mut result.faults[1..] {
                (row.bit, row.resolved) = (false, Vec::new());
            }
        }
        result
    });
    assert!(report.evidence.untried_kinds.is_empty());
    let alone = Vec::from_iter(started.iter().filter_map(|(_, trial)| trial.single_kind()));
    let is_essential =
        |kind: &&paxosctl_engine::fault::FaultKind| kind.search.is_some_and(|it| it.is_essential);
    assert!(alone.iter().all(is_essential), "{alone:?}");
}

#[test]
fn plans_allow_for_the_restarts_of_recent_runs_at_the_same_pace() {
    let mut explorer = calibrated(described(3, "survives: [kill]"), 1);
    let mut lengths = Vec::new();
    for ready_us in [100_000, 9_000_000, 9_000_000] {
        let trial = alone(&explorer, "kill");
        lengths.push(trial.length().as_secs());
        record(&mut explorer, &trial, |plan| {
            let mut result = holds(plan);
            result.faults[0].ready_us = Some(ready_us);
            result
        });
    }
    assert!(lengths[1] < 9 && lengths[2] > 18, "{lengths:?}");
    assert_eq!(explorer.profile.timing.pace(), (0.4, 0.4));
}

#[test]
fn a_screening_without_evidence_clears_no_kind() {
    let (report, _) = explore(built_in("etcd"), [1, 3], 1, |plan| {
        match kinds_of(plan).contains(&"stop") {
            true => result(plan, Outcome::Inconclusive),
            false => holds(plan),
        }
    });
    assert!(
        report
            .reasons()
            .concat()
            .contains("with `stop` decided `lost`")
    );
}

#[test]
fn a_violation_in_a_smaller_cluster_prevents_a_pass() {
    let (report, _) = explore(built_in("etcd"), [1, 3], 4, |plan| {
        match plan.cluster.servers {
            1 => result(plan, Outcome::Violated),
            _ => holds(plan),
        }
    });
    assert_eq!(report.verdict(), Verdict::Inconclusive);
    assert_eq!(report.findings[0].servers, 1);
    assert!(report.cluster_sizes.contains_key("5") && !report.cluster_sizes.contains_key("1"));
}

#[test]
#[ignore = "slow: full tier"]
fn costly_saturating_runs_keep_their_share_of_the_cost_and_do_not_overlap() {
    let (_, mut started) = explore(built_in("etcd"), [1, 3], 12, holds);
    let cost =
        |trials: &[(Duration, Trial)]| trials.iter().map(|it| it.1.candidate.effort()).sum::<f64>();
    let all = cost(&started);
    started.retain(|(_, trial)| trial.candidate.is_saturating);
    assert!((0.1..0.3).contains(&(cost(&started) / all)));
    for pair in started.windows(2) {
        assert!(pair[1].0 >= pair[0].0 + pair[0].1.length());
    }
}

#[test]
fn without_a_failover_the_pace_ignores_the_restart_time_until_one_is_seen() {
    for restart_ms in [0, 235, 15_000] {
        let mut explorer = Explorer::new(built_in("etcd"), 1, None);
        explorer.profile.timing.restart = Duration::from_millis(restart_ms);
        explorer.finish_measurement();
        assert_eq!(explorer.report.pace_us, [500_000, 4_000_000]);
        let longer = explorer.longer_failover_trial().expect("a measurement");
        explorer.record_failover(&longer, &[Duration::from_secs(20)]);
        assert_eq!(explorer.report.pace_us, [20_000_000; 2]);
    }
}

#[test]
#[ignore = "slow: full tier"]
fn costly_only_a_simulated_search_stalls_threads_and_tries_monotonic_clocks() {
    for is_simulated in [false, true] {
        let mut subject = built_in("etcd");
        subject.is_simulated = is_simulated;
        let (report, started) = explore(subject, [1, 3], 4, holds);
        let searches = |text| {
            started
                .iter()
                .any(|(_, trial)| trial.is_search() && trial.body().contains(text))
        };
        assert_eq!(searches("\nstalls: "), is_simulated);
        assert_eq!(searches("reads_clock"), is_simulated);
        assert_eq!(report.kinds.contains_key("monotonic_clock"), is_simulated);
        assert!(!searches("monotonic_clock"), "it is not claimed");
    }
}

#[test]
fn io_faults_are_explored_only_if_claimed() {
    let subject = described(3, "survives: [process, fail_write, hang_disk]");
    let (report, _) = explore(subject, [1, 3], 4, holds);
    for kind in ["fail_write", "hang_disk"] {
        assert!(report.kinds[kind].injected > 0, "{kind}");
    }
    assert!(!report.kinds.contains_key("fail_read"));
}

#[test]
fn a_claimed_read_error_meets_a_restart_and_must_take_effect() {
    let subject = || described(3, "survives: [kill, fail_read]");
    let (report, _) = explore(subject(), [1, 3], 30, |plan| {
        for fault in plan
            .faults
            .iter()
            .filter(|it| it.spec.kind.name == "fail_read")
        {
            let mut kills = plan.faults.iter().filter(|it| it.spec.kind.name == "kill");
            assert!(
                kills.any(|kill| kill.spec.on == fault.spec.on),
                "{}",
                plan.source
            );
        }
        let mut result = holds(plan);
        for row in &mut result.faults {
            row.bit &= !(plan.faults.iter())
                .any(|it| it.id == row.fault && it.spec.kind.name == "fail_read");
        }
        result
    });
    assert_eq!(report.verdict(), Verdict::Inconclusive);
    assert!(
        report.reasons().concat().contains("fail_read"),
        "{:?}",
        report.reasons()
    );
}

#[test]
fn a_claimed_kind_that_needs_simulation_prevents_a_pass_in_real_time() {
    for (is_simulated, verdict) in [(false, Verdict::Inconclusive), (true, Verdict::Pass)] {
        let mut subject = described(3, "survives: [process, monotonic_clock]");
        subject.is_simulated = is_simulated;
        let (report, _) = explore(subject, [1, 3], 4, holds);
        assert_eq!(report.verdict(), verdict, "{:?}", report.reasons());
    }
}

#[test]
fn watches_request_progress_only_late_in_the_search() {
    let (_, started) = explore(built_in("etcd"), [1, 3], 4, holds);
    let mut started = started.into_iter();
    let first = started.find(|(_, trial)| trial.body().contains("progress: true"));
    assert!(first.expect("a run requests progress").0 >= LIMIT / 4 * 3);
}

#[test]
fn a_search_with_few_runs_tries_progress_and_reports_a_client_without_it() {
    for (outcome, status) in [
        (Outcome::Holds, ModeStatus::Used),
        (Outcome::NotJudged, ModeStatus::LeftOut),
    ] {
        let mut explorer = calibrated(built_in("etcd"), 1);
        let mut scheduler = after_baseline(&mut explorer, 2);
        while let Some(trial) = next(&mut scheduler, &mut explorer, 1) {
            let plan = plan_of(&explorer, &trial);
            let mut result = holds(&plan);
            if trial.body().contains("progress: true") {
                let mut check = result.checks[0].clone();
                (check.property, check.outcome) = ("watch-progress".to_owned(), outcome);
                result.checks.push(check);
            }
            let recorded = explorer.record(&trial, &plan, &result, trial.length(), false);
            scheduler.note_end(&mut explorer, &trial, Duration::ZERO, recorded.retry);
        }
        assert_eq!(
            explorer.report.evidence.modes["watch with progress"],
            status
        );
    }
}

#[test]
fn infrequent_notifications_are_checked_under_faults() {
    let mut explorer = calibrated(built_in("etcd"), 1);
    let mut scheduler = after_baseline(&mut explorer, 2);
    while let Some(trial) = next(&mut scheduler, &mut explorer, 1) {
        let plan = plan_of(&explorer, &trial);
        let mut result = holds(&plan);
        if trial.body().contains("progress: true") {
            let outcome = match trial.purpose {
                Purpose::Screening => Outcome::NotJudged,
                _ => Outcome::Holds,
            };
            (result.checks).push(CheckResult::stored(
                "watch-progress",
                outcome,
                String::new(),
            ));
        }
        let recorded = explorer.record(&trial, &plan, &result, trial.length(), false);
        scheduler.note_end(&mut explorer, &trial, Duration::ZERO, recorded.retry);
    }
    let mut decisions = explorer.report.evidence.decisions.iter();
    assert!(decisions.any(|it| it.check == "watch-progress" && !it.is_open()));
}

#[test]
#[ignore = "slow: full tier"]
fn costly_a_search_combines_the_values_of_its_dimensions() {
    let (_, started) = explore(built_in("etcd"), [1, 3], 8, holds);
    let pairs = |dimensions: [&str; 2]| {
        let values = started.iter().map(|(_, trial)| {
            Vec::from_iter(trial.choices.iter().filter(|it| dimensions.contains(&it.0)))
        });
        BTreeSet::from_iter(values.filter(|it| it.len() == 2)).len()
    };
    // Of 8 × 4, 4 × 5 and 7 × 8, not counting saturating loads.
    assert!(
        pairs(["strategy", "epilogue"]) >= 28
            && pairs(["volume", "action"]) >= 19
            && pairs(["workload", "strategy"]) >= 40
    );
}

#[test]
fn an_obligation_has_one_run_at_a_time_and_a_few_in_all() {
    let (report, started) = explore(built_in("etcd"), [1, 3], 8, |plan| {
        match plan.workload == Model::Mutex && !plan.faults.is_empty() {
            true => result(plan, Outcome::Inconclusive),
            false => holds(plan),
        }
    });
    assert!(report.reasons()[0].starts_with("no run of mutex with faults"));
    let is_proposed = |trial: &Trial| {
        trial.candidate.workload == Model::Mutex
            && matches!(trial.need, Some(Need::Check { kind: None, .. }))
    };
    let proposed = Vec::from_iter(started.iter().filter(|it| is_proposed(&it.1)));
    assert_eq!(proposed.len(), 4);
    assert!(
        proposed
            .windows(2)
            .all(|pair| pair[1].0 > pair[0].0 + pair[0].1.length())
    );
}

#[test]
fn a_waiting_run_holds_up_nothing_but_its_fault_kind() {
    let mut explorer = calibrated(described(3, "survives: [kill, pause]"), 1);
    let mut scheduler = after_baseline(&mut explorer, 20);
    let screening = next(&mut scheduler, &mut explorer, 8).expect("a trial");
    explorer.reject_screening(&screening);
    while next(&mut scheduler, &mut explorer, 8)
        .expect("a trial")
        .name
        != "only-kill"
    {}
    scheduler.note_waiting(&alone(&explorer, "kill"));
    let search = Vec::from_iter(
        std::iter::from_fn(|| next(&mut scheduler, &mut explorer, 8)).filter(Trial::is_search),
    );
    assert_eq!(search.len(), 20);
    assert!(
        search
            .iter()
            .all(|it| it.candidate.kinds() == [kind_named("pause")].into())
    );
}

#[test]
fn only_a_run_that_decides_the_verdict_outlasts_the_time_limit() {
    let mut explorer = calibrated(described(3, "survives: [kill]"), 1);
    record_search(&mut explorer, 8, holds);
    let trial = explorer.search(9).expect("a trial");
    assert!(
        explorer.awaits(&trial, true)
            && !explorer.awaits(&trial, false)
            && !explorer.awaits(&alone(&explorer, "pause"), true)
    );
    assert_eq!(explorer.report.verdict(), Verdict::Pass);
    explorer.record_unrecovered(&trial);
    assert_eq!(explorer.report.verdict(), Verdict::Inconclusive);
    record_search(&mut explorer, 1, |plan| result(plan, Outcome::Violated));
    assert!(!explorer.awaits(&trial, true));
}

#[test]
#[ignore = "slow: full tier"]
fn costly_a_known_finding_takes_few_runs() {
    let is_hit =
        |kinds: &BTreeSet<&str>| kinds.contains("power_off") && kinds.contains("partition");
    let [unknown, known] = [Outcome::Holds, Outcome::Violated].map(|outcome| {
        let (_, started) = explore(described(3, ""), [1, 3], 8, |plan| {
            result(
                plan,
                if is_hit(&kinds_of(plan).into_iter().collect()) {
                    outcome
                } else {
                    Outcome::Holds
                },
            )
        });
        started
            .iter()
            .filter(|it| {
                is_hit(
                    &it.1
                        .candidate
                        .kinds()
                        .iter()
                        .map(|kind| kind.name)
                        .collect(),
                )
            })
            .count()
    });
    assert!(known * 3 < unknown, "{known} of {unknown}");
}

#[test]
fn a_machine_without_breakable_disks_searches_the_other_kinds() {
    let mut explorer = calibrated(described(3, ""), 1);
    let note = explorer
        .do_without(Facility::BreakableDisks, "no /dev/fuse")
        .expect("a note");
    assert!(note.contains("`power_off`") && note.ends_with("no /dev/fuse"));
    // No run on this machine could have observed a file operation.
    let events = &mut explorer.corpus.ledger.events;
    events.retain(|event, _| !matches!(event, Event::File(..)));
    let mut scheduler = after_baseline(&mut explorer, 20);
    while let Some(trial) = next(&mut scheduler, &mut explorer, 1) {
        assert!(
            !plan_of(&explorer, &trial).needs_disks(),
            "{}",
            trial.body()
        );
        record(&mut explorer, &trial, holds);
        scheduler.note_end(&mut explorer, &trial, Duration::ZERO, None);
    }
    let reasons = explorer.report.reasons();
    assert!(
        reasons.len() == 3
            && reasons
                .iter()
                .all(|it| it.contains("could not be injected")),
        "{reasons:?}"
    );
}

#[test]
#[ignore = "slow: full tier"]
fn costly_long_runs_leave_time_for_the_trial_of_progress() {
    for failover in 1..=12 {
        let mut subject = built_in("etcd");
        subject.workloads = vec![Model::Watch];
        let (report, _) = explore(subject, [failover, 1], 1, holds);
        let status = report.evidence.modes["watch with progress"];
        assert_eq!(status, ModeStatus::Used, "failover in {failover} s");
    }
}

#[test]
fn one_violation_that_the_simulation_withdrew_prevents_a_pass() {
    for (cause, verdict) in [
        (None, Verdict::Pass),
        (Some(InconclusiveCause::Unmodelled), Verdict::Inconclusive),
    ] {
        let mut subject = described(3, "");
        subject.is_simulated = true;
        let (report, _) = explore(subject, [1, 3], 4, |plan| {
            let mut result = holds(plan);
            if plan.name == "run-7" {
                (result.checks[0].outcome, result.checks[0].cause) = (Outcome::Inconclusive, cause);
            }
            result
        });
        assert_eq!(report.verdict(), verdict, "{:?}", report.reasons());
    }
}

#[test]
fn a_cancelled_simulation_is_reported_if_it_seemed_stuck() {
    for (factor, is_stuck) in [(1, false), (10, true)] {
        let mut subject = described(3, "");
        subject.is_simulated = true;
        let mut explorer = calibrated(subject, 1);
        let trial = alone(&explorer, "kill");
        record(&mut explorer, &trial, holds);
        let plan = plan_of(&explorer, &trial);
        let mut result = holds(&plan);
        result.set_verdict(Verdict::Interrupted);
        let recorded = explorer.record(&trial, &plan, &result, trial.length() * factor, false);
        assert_eq!(recorded.keeps_run, is_stuck);
        assert_eq!(
            explorer.report.reasons().concat().contains("livelocked"),
            is_stuck
        );
    }
}
