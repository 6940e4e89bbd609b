//! Tests the minimization of faults at calls, against a model of an application.

use super::*;
use crate::shrink::flaky::calls::{plan_of, suspects};
use crate::shrink::nodes::without_clients;
use paxosctl_engine::fault::CallStage;
use paxosctl_engine::plan::{Arming, emit};
use paxosctl_engine::saved::record::{CallKind, CallLevel, CallOrigin, CallOutcome, HeldCall};

const TABLES: usize = 33;
/// The model makes each call this often in a second.
const RATE: u32 = 10;

fn application(faults: &str) -> Plan {
    parsed(&format!(
        "version: 1\nseed: 1\nsystem: {{name: shop, load: ./order, checks: ./check, roles: {{\
         db: {{count: 1, start: ./db, ready: {{tcp: 1}}}}, app: {{count: 2, start: ./app, ready: {{tcp: 2}}}}}}}}\n\
         traffic: [{{at: 0s, for: 30s, load: {{clients: 4}}}}]\nfaults: [{faults}]"
    ))
}

/// Every third table is written.
fn name(table: usize) -> String {
    let verb = ["INSERT", "SELECT", "SELECT"][table % 3];
    format!("{verb} t{table}")
}

/// Three faults at each call, each armed for a moment.
fn sweep() -> Plan {
    let faults = (0..TABLES * 3).map(|index| {
        let (stage, fault) = [
            ("response", "lose: call()"),
            ("request", "lose: call()"),
            ("response", "hold: call(), for: 2s"),
        ][index % 3];
        let (name, from) = (name(index / 3), 1000 + index * 250);
        let until = from + 250;
        format!(
            "{{when: {{{stage}: {{from: app, to: db, name: {name}}}, from: {from}ms, until: {until}ms}}, {fault}}}"
        )
    });
    application(&Vec::from_iter(faults).join(", "))
}

/// A run in which every fault fires. A timed fault interrupts every call.
fn trace(plan: &Plan) -> Trace {
    let firings = plan.faults.iter().map(|fault| Firing {
        fault: fault.id.clone(),
        at: (fault.when.as_ref()).map_or(fault.at, Trigger::earliest_arming),
        call: fault.awaited_call().map(|call| HeldCall {
            stage: call.stage,
            caller: "s2".to_owned(),
            callee: "s1".to_owned(),
            from: "app".to_owned(),
            to: "db".to_owned(),
            name: call.pattern.name.clone().unwrap(),
        }),
        took_effect: true,
        ..Firing::default()
    });
    let is_timed = plan.faults.iter().any(|fault| fault.when.is_none());
    let kind = |table| CallKind {
        origin: CallOrigin::Node,
        caller: "s2".to_owned(),
        callee: "s1".to_owned(),
        port: 1,
        level: CallLevel::Request,
        name: name(table),
        is_write: table % 3 == 0,
        may_block: false,
        outcome: [CallOutcome::Succeeded, CallOutcome::Unanswered][usize::from(is_timed)],
        code: None,
    };
    let count = RATE * plan.traffic_end().as_secs() as u32;
    Trace {
        firings: firings.collect(),
        calls: (0..TABLES).map(|table| (kind(table), count)).collect(),
        ..Trace::default()
    }
}

/// Fails if the responses to all these tables' calls are lost.
struct Application {
    needs: Vec<usize>,
    /// The number of runs without faults that fail nonetheless.
    accidents: u32,
    now: Duration,
    running: BTreeMap<(Duration, usize), Trial>,
}

impl Runner for Application {
    fn start(&mut self, id: usize, plan: &Plan) {
        let loses = |fault: &Fault, table: usize| {
            fault.awaited_call().is_none_or(|call| {
                (fault.spec.kind.name, call.stage) == ("lose", CallStage::Response)
                    && call.pattern.name == Some(name(table))
            })
        };
        let is_lost = |table: &usize| plan.faults.iter().any(|fault| loses(fault, *table));
        let is_accident = plan.faults.is_empty() && self.accidents > 0;
        self.accidents -= u32::from(is_accident);
        let trial = if is_accident || self.needs.iter().all(is_lost) {
            Trial::Failed(trace(plan))
        } else {
            Trial::Passed
        };
        let end = self.now + plan.traffic_end() + Duration::from_secs(3);
        self.running.insert((end, id), trial);
    }

    fn wait(&mut self, _deadline: Duration) -> Option<(usize, Trial)> {
        let ((end, id), trial) = self.running.pop_first()?;
        self.now = end;
        Some((id, trial))
    }

    fn cancel(&mut self) {
        self.running.clear();
    }

    fn now(&self) -> Duration {
        self.now
    }
}

/// The minimized plan, and the time that the search took.
fn minimized(plan: &Plan, needs: &[usize], accidents: u32) -> (Plan, Duration) {
    minimized_within(&Limits::new(TEN_MINUTES, 4), plan, needs, accidents)
}

fn minimized_within(
    limits: &Limits,
    plan: &Plan,
    needs: &[usize],
    accidents: u32,
) -> (Plan, Duration) {
    let mut runner = Application {
        needs: needs.to_vec(),
        accidents,
        now: Duration::ZERO,
        running: BTreeMap::new(),
    };
    let found = minimize(plan, 1, &trace(plan), limits, &mut runner, &mut |_| {});
    (found.plan.unwrap(), runner.now)
}

fn assert_loses_only(plan: &Plan, table: usize) {
    let expected = application(&format!(
        "{{when: {{response: {{from: app, to: db, name: {}}}, nth: 5}}, times: 3, lose: call()}}",
        name(table)
    ));
    let faults = |plan: &Plan| {
        let faults = plan.faults.iter().cloned();
        Vec::from_iter(faults.map(|fault| Fault { line: 0, ..fault }))
    };
    assert_eq!(faults(plan), faults(&expected));
}

#[test]
fn a_hundred_faults_shrink_to_one_without_times_in_about_a_minute() {
    // The last is a read, which is tried after the writes.
    for (table, seconds) in [(0, 60), (15, 60), (30, 60), (31, 70)] {
        let (plan, time) = minimized(&sweep(), &[table], 0);
        assert_loses_only(&plan, table);
        assert!(time < Duration::from_secs(seconds), "{table}: {time:?}");
    }
}

#[test]
fn a_bisection_may_take_the_time_of_the_measurement_and_the_explanation() {
    let limits = Limits {
        reserve: Duration::from_secs(15),
        ..Limits::new(Duration::from_secs(30), 4)
    };
    assert_loses_only(&minimized_within(&limits, &sweep(), &[30], 0).0, 30);
}

#[test]
fn a_rare_failure_without_faults_does_not_displace_the_call() {
    assert_loses_only(&minimized(&sweep(), &[3], 1).0, 3);
}

#[test]
fn a_timed_fault_shrinks_to_the_call_that_it_hit() {
    let plan = application("{at: 1s, for: 1s, partition: \"db -> app\"}");
    assert_loses_only(&minimized(&plan, &[9], 0).0, 9);
}

#[test]
fn no_call_is_blamed_for_a_failure_that_needs_two_faults_or_none() {
    assert_eq!(minimized(&sweep(), &[0, 3], 0).0.faults.len(), 2);
    assert_eq!(minimized(&sweep(), &[], 0).0.faults.len(), 0);
}

#[test]
fn a_kept_test_has_no_times_and_no_digests() {
    let plan = application(
        "{when: {response: {name: EVAL 1a2b3c4d}, from: 2s, until: 3s}, lose: call()}, \
         {when: {request: {name: GET}, from: 4s}, lose: call()}",
    );
    let general = without_call_details(&plan).unwrap();
    let general = parsed(&emit::yaml(&general));
    let summary = Vec::from_iter(general.faults.iter().map(|fault| {
        let (when, call) = (fault.when.clone().unwrap(), fault.awaited_call().unwrap());
        (call.pattern.name.as_deref().unwrap(), when.from, when.until)
    }));
    let after_first = Some(Arming::Fault("f1".to_owned()));
    assert_eq!(
        summary,
        [("EVAL *", None, None), ("GET", after_first, None)]
    );
    assert!(without_call_details(&general).is_none());
}

fn with_spared_majority(faults: &str) -> Plan {
    parsed(&format!(
        "version: 1\nsystem: {{name: kv, load: ./order, checks: ./check, servers: {{start: ./kv, ready: {{tcp: 1}}}}, \
         survives: {{spare: majority}}}}\ncluster: {{servers: 3}}\n\
         traffic: [{{at: 0s, for: 3s, load: {{clients: 4}}}}]\nfaults: [{faults}]"
    ))
}

#[test]
fn only_a_single_firing_leaves_the_victim_if_a_majority_is_spared() {
    let plan = with_spared_majority(
        "{when: {response: {from: s2, name: A}}, kill: caller(), restart_after: 1s}, \
         {when: {response: {from: s2, name: B}}, hold: call(), for: 1s}",
    );
    let suspects = suspects(&plan, &trace(&plan));
    for (count, effort, caller) in [(2, 1, "s2"), (1, 3, "s2"), (1, 1, "app")] {
        for fault in plan_of(&plan, &suspects[..count], effort).faults {
            let pattern = &fault.awaited_call().unwrap().pattern;
            assert_eq!(pattern.from.as_deref(), Some(caller));
        }
    }
}

#[test]
fn a_kept_test_spares_the_majority() {
    let plan = with_spared_majority;
    for (from, fault, may_repeat, may_overlap) in [
        ("servers", "kill: caller(), restart_after: 1s", false, false),
        ("s2", "kill: caller(), restart_after: 1s", true, true),
        ("s2", "kill: callee(), restart_after: 1s", false, false),
        ("servers", "hold: call(), for: 1s", true, false),
        ("servers", "lose: call()", true, true),
    ] {
        let fault = format!("{{when: {{response: {{from: {from}}}, from: 1s}}, {fault}}}");
        let repeated = with_more_firings(&plan(&fault), &Trace::default());
        assert_eq!(repeated.is_some(), may_repeat, "{fault}");
        let chained = without_call_details(&plan(&format!("{fault}, {fault}")));
        assert_eq!(chained.is_some(), may_overlap, "{fault}");
    }
}

#[test]
fn a_fault_goes_with_the_node_whose_calls_it_awaits() {
    let plan = application(
        "{when: {request: {from: s3}}, lose: call()}, {when: {request: {from: app}}, lose: call()}, \
         {at: 1s, for: 1s, respond: {to: s3}}",
    );
    let left = without_clients(&plan, &|name| name == "s3");
    assert!(left.faults.iter().map(|fault| &fault.id).eq(["f2"]));
}
