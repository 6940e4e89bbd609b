//! The table of histories and the bounds of their outages, under limits of 2 s.

use std::time::Duration;

use paxosctl_faults::link::{LinkFault, Rule, Side};
use serde_json::json;

use super::faults::add_action;
use super::{SyntheticRun, synthetic_run};
use crate::fault::CallFault;
use crate::saved::history::{FaultStep, Line};
use crate::saved::record::{ClientOutage, ErrorCount, Fact, LastingErrors, Record, SidecarState};
use crate::saved::result::{Outcome, RunResult};
use crate::system::Claim;
use crate::under_test::{Action, NodeChange};
use crate::workload::{self, Model, OpKind, Operation};

/// Each row has a history, and the results of `unavailable` and `recovered`: the outcome, then the proven and the possible length of the
/// longest outage. Times are milliseconds, and the traffic ends at 12,000.
///
/// A history consists of:
/// - operations, as `CLIENT[@SERVER] FROM[..TO/STEP][+LATENCY] OPERATION [KEY]`. `!` after the operation marks an error, `?` an unknown
///   outcome, and `~` a refusal. `load1` has three sessions, and s1 is the server of `ann`;
/// - `kill SERVERS FROM..TO`, `refuse FROM..TO`, `sidecar FROM..TO` and `exit FROM..TO`, for a sidecar or a client that is down;
/// - `hold CALLER->CALLEE FROM..TO`, for a held call, and `lose CALLER->CALLEE AT` for a lost one;
/// - `sharded`, `failover` for a client that knows all servers, and `fixed` for one that knows only s1.
#[rustfmt::skip]
const TABLE: &[(&str, &str, &str)] = &[
    // With a probe, every period without an acknowledgement is an outage.
    ("probe@s2 100..12100/100 write", "holds 0 100", "skipped"),
    ("probe@s2 100..1100/100 write; probe@s2 1100..2900/100 write!; probe@s2 2900..12100/100 write", "holds 1701 1900", "skipped"),
    ("probe@s2 100..1100/100 write; probe@s2 1100..3000/100 write!; probe@s2 3000..12100/100 write", "holds 1801 2000", "skipped"),
    ("probe@s2 100..1100/100 write; probe@s2 1100..3100/100 write!; probe@s2 3100..12100/100 write", "inconclusive 1901 2100", "skipped"),
    ("probe@s2 100..1100/100 write; probe@s2 1100..3200/100 write!; probe@s2 3200..12100/100 write", "violated 2001 2200", "skipped"),
    ("probe@s2 1000 write; probe@s2 1100+2000 write; probe@s2 3200..12100/100 write", "inconclusive 2000 2099", "skipped"),
    ("probe@s2 1000 write; probe@s2 1100+2001 write; probe@s2 3200..12100/100 write", "violated 2001 2100", "skipped"),
    ("probe@s2 1000 write; probe@s2 5000..12100/100 write", "inconclusive 0 4000", "skipped"),
    // Failures prove an outage across pauses of up to a quarter of the limit.
    ("ann@s1 1000 write; ann@s1 1100..4200/501 write!; ann@s1 5000 write", "violated 3007 4000", "skipped"),
    ("ann@s1 1000 write; ann@s1 1100..4200/502 write!; ann@s1 5000 write", "inconclusive 1 4000", "skipped"),
    // Without a probe, idle time counts only around a failure or a wait.
    ("ann@s1 1000 write; ann@s1 8000 write", "holds", "skipped"),
    ("ann@s1 1000 write; ann@s1 8000+500 write", "holds", "skipped"),
    ("ann@s1 1000 write; ann@s1 8000+501 write", "inconclusive 501 7500", "skipped"),
    ("ann@s1 1000 write; ann@s1 2000 write!; ann@s1 7000 write!; ann@s1 8000 write", "inconclusive 1 7000", "skipped"),
    ("ann@s1 1000 write; exit 1100..4000; ann@s1 4000 write", "inconclusive 0 3000", "skipped"),
    // Reads end no outage of writes, and may hide one.
    ("ann@s1 1000 write; ann@s1 1100..4000/100 write!; bob@s2 1100..4000/100 read; ann@s1 4000 write", "violated 2801 3000", "skipped"),
    ("load1@s1 1000 write; load1@s1 1100+3000 read; load1@s1 4200 write", "inconclusive 0 3200", "skipped"),
    ("ann@s1 1000 read; ann@s1 1100..4000/100 read!; ann@s1 4000 read", "violated 2801 3000", "skipped"),
    // A failed cas proves nothing, and is an answer if it declares a mismatch.
    ("ann@s1 1000 write; load1@s1 1100..4000/100 cas~; ann@s1 4000 write", "holds", "skipped"),
    ("ann@s1 1000 write; load1@s1 1100..4000/100 cas!; ann@s1 4000 write", "inconclusive 0 3000", "skipped"),
    // A write that later ones overtake was dropped.
    ("load1@s1 1000+4500 write?; load1@s2 1100 write; load1@s2 9000 write", "holds 0 101", "skipped"),
    ("probe@s2 1000 write; probe@s2 1100..1500/100+4500 write?; probe@s2 3500..12100/100 write", "inconclusive 300 2500", "skipped"),
    ("probe@s2 1000 write; probe@s2 1100..4400/800+4500 write?; probe@s2 5000..12100/100 write", "violated 3200 4000", "skipped"),
    ("probe@s1 1000 write; probe@s1 1100+5000 write?; probe@s2 1200..3900/100 write!; probe@s1 3900..12100/100 write", "inconclusive 0 2900", "skipped"),
    // Only a required server proves an outage.
    ("kill s1 1000..4000; ann@s1 900 write; ann@s1 1100..4000/100 write!; ann@s1 4100 write", "inconclusive 0 2801", "holds"),
    ("kill s1 1000..4000; ann 900 write; ann 1100..4000/100 write!; ann 4100 write", "inconclusive 0 2801", "holds"),
    ("kill s1 1000..4000; ann@s1 1100..4000/100 write!; probe@s2 100..12100/100 write", "holds 0 100", "holds 0 100"),
    ("kill s1 1000..4000; ann@s1 900 write; ann@s1 1100 write!; ann@s1 4100 write", "holds 0 1", "holds"),
    ("kill s1 1000..4000; bob@s2 900 write; bob@s2 1100..4000/100 write!; bob@s2 4100 write", "violated 2801 3200", "holds 0 101"),
    ("failover; kill s1 1000..4000; ann@s1 900 write; ann@s1 1100..4000/100 write!; ann@s1 4100 write", "violated 2801 3200", "holds 0 101"),
    ("fixed; kill s1 1000..4000; probe 900 write; probe 1100..4000/100 write!; probe 4100..12100/100 write", "holds 0 101", "holds 0 101"),
    // An older history does not name the server of a failure, but a load uses all of its servers in turn.
    ("kill s1 1000..4000; load1 900 write; load1 1100..4000/100 write!; load1 4100 write", "violated 2800 2800", "holds 0 101"),
    ("kill s1 1000..4000; load1 900 write; load1 1100+2800 write?; load1 4100 write", "inconclusive 0 3200", "holds 0 101"),
    // A loss of the quorum restarts the clock.
    ("kill s1,s2 1000..6000; probe@s3 900 write; probe@s3 1000..7000/100 write!; probe@s3 7000..12100/100 write", "holds 801 1001", "holds 801 1001"),
    ("kill s1,s2 4000..6000; probe@s3 900 write; probe@s3 1000..7000/100 write!; probe@s3 7000..12100/100 write", "violated 2901 3099", "holds 801 1001"),
    // A refusal of connections or a sidecar's exit neither proves an outage nor excuses it.
    ("refuse 1500..3500; probe@s2 1000 write; probe@s2 1100..4000/100 write!; probe@s2 4000..12100/100 write", "inconclusive 401 3000", "holds 401 501"),
    ("sidecar 1000..3900; probe@s2 1000 write; probe@s2 1100..4000/100 write!; probe@s2 4000..12100/100 write", "inconclusive 2801 3000", "skipped"),
    ("sidecar 1000..1200; probe@s2 1000 write; probe@s2 1100..4000/100 write!; probe@s2 4000..12100/100 write", "violated 2801 3000", "skipped"),
    // A held call may cut its own link, and leaves the quorum.
    ("hold probe->s1 1000..4000; fixed; probe 900 write; probe 1100..4000/100 write!; probe 4100..12100/100 write", "holds 0 101", "holds 0 101"),
    ("hold s1->s3 1000..4000; bob@s2 900 write; bob@s2 1100..4000/100 write!; bob@s2 4100 write", "violated 2801 3200", "holds 0 101"),
    // A lost call restarts the clock.
    ("fixed; lose probe->s1 1000; lose probe->s1 2500; probe 900 write; probe 1100..4000/100 write!; probe 4100..12100/100 write", "holds 1401 1601", "holds 1401 1601"),
    ("fixed; lose probe->s1 1000; probe 900 write; probe 1100..4000/100 write!; probe 4100..12100/100 write", "violated 2801 3101", "violated 2801 3101"),
    // A recovery runs from the heal until a write succeeds that was invoked since the fault began.
    ("kill s1 1000..1500; probe@s2 900 write; probe@s2 1000..7500/100 write!; probe@s2 7500..12100/100 write", "violated 6401 6600", "violated 5901 6001"),
    ("kill s1 1000..4000; probe@s2 900 write; probe@s2 1000..5000/100 write!; probe@s2 5000..12100/100 write", "violated 3901 4100", "holds 901 1001"),
    ("kill s1 1000..1500; probe@s2 900+700 write; probe@s2 1000..5000/100 write!; probe@s2 5000..12100/100 write", "violated 3301 3401", "violated 3301 3401"),
    ("kill s1 1000..1500; probe@s2 1600 write; probe@s2 1700..5000/100 write!; probe@s2 5000..12100/100 write", "violated 3201 3400", "holds 0 100"),
    ("kill s1 1000..1500; ann@s1 900 write; ann@s1 8000 write", "holds", "holds"),
    ("kill s1 1000..1500; ann@s1 900 write; ann@s1 8000 read", "holds", "inconclusive"),
    ("kill s1 1000..1500; kill s3 4000..8000; bob@s2 900 write; bob@s2 4100..7000/100 write!; bob@s2 7000 write; bob@s2 9000 write", "violated 2801 6100", "inconclusive 0 5501"),
    // So does an outage that ends the run.
    ("kill s1 1000..1500; probe@s2 100..9000/100 write; probe@s2 9000..15500/100 write!", "violated 6401 6500", "violated 6401 6500"),
    ("kill s1 1000..1500; probe@s2 100..11000/100 write; probe@s2 11000..12500/100 write!; probe@s2 12500 write", "holds 1401 1600", "holds 1401 1600"),
    // A limit covers the plan's clients, if they all wait or their writes keep failing.
    ("probe@s2 100..12100/100 write; ann@s1 1000+3000 read", "violated 3000 3000", "skipped"),
    ("probe@s2 100..12100/100 write; load1@s1 1000..1300/100+3000 write", "violated 2800 2800", "skipped"),
    ("probe@s2 100..12100/100 write; load1@s1 1000..1200/100+3000 write", "holds 0 100", "skipped"),
    ("probe@s2 100..12100/100 write; ann@s1 1000+3000 write; bob@s2 500..5000/1000 read", "holds 999 999", "skipped"),
    ("probe@s2 100..12100/100 write; load1@s1 1000..1300/100+3000 write; bob@s2 500..9000/8000 read", "violated 2800 2800", "skipped"),
    ("probe@s2 100..12100/100 write; kill s1 2000..4000; ann@s1 1000+3000 write?", "holds 1000 1000", "holds 0 100"),
    ("probe@s2 100..12100/100 write; ann@s1 1000..4000/100 write!", "violated 2901 2901", "violated 2901 2901"),
    ("probe@s2 100..12100/100 write; ann@s1 1000..6000/1000 write!; ann@s1 6000 write", "inconclusive 1 4001", "skipped"),
    ("probe@s2 100..12100/100 write; ann@s1 1000..4000/600+599 read", "holds 0 100", "skipped"),
    // In a sharded system, it covers each key.
    ("bob@s2 100..12000/100 write k0; load1@s1 1000..4000/100 write! k1; load1@s1 4000 write k1", "holds 1 100", "skipped"),
    ("sharded; bob@s2 100..12000/100 write k0; load1@s1 1000..4000/100 write! k1; load1@s1 4000 write k1", "violated 2900 2900", "skipped"),
    ("sharded; bob@s2 100..12000/100 write k0; load1@s1 1000..5000/1000 write! k1; load1@s1 5000 write k1", "inconclusive 0 3000", "skipped"),
    ("sharded; bob@s2 100..12000/100 write k0; load1@s1 1000+4500 write? k1; load1@s1 9000 write k1", "holds 0 100", "skipped"),
    ("sharded; probe@s2 100..12100/100 write; probe@s1 500 read k1; probe@s1 1000..4000/100 read! k1; probe@s1 4000 read k1", "violated 2901 3500", "skipped"),
];

fn span(text: &str) -> (u64, u64) {
    let (from, to) = text.split_once("..").expect("two times");
    (number(from), number(to))
}

fn number(text: &str) -> u64 {
    text.parse()
        .unwrap_or_else(|_| panic!("{text} is no number"))
}

fn add_operations(run: &mut SyntheticRun, source: &str, times: &str, operation: &str, key: &str) {
    let (client, server) = source
        .split_once('@')
        .map_or((source, None), |it| (it.0, Some(it.1)));
    let (times, latency) = times.split_once('+').unwrap_or((times, "1"));
    let calls = match times.split_once('/') {
        Some((times, step)) => {
            Vec::from_iter((span(times).0..span(times).1).step_by(number(step) as usize))
        }
        None => vec![number(times)],
    };
    let name = operation.trim_end_matches(['!', '?', '~']);
    let (outcome, error) = match &operation[name.len()..] {
        "" => (workload::Outcome::Ok, None),
        "?" => (workload::Outcome::Unknown, Some("timed out")),
        "~" => (workload::Outcome::Fail, Some("cas mismatch")),
        _ => (workload::Outcome::Fail, Some("no leader")),
    };
    for at in calls {
        let (id, function) = (
            run.lines.len() as u64,
            OpKind::from_name(name).expect("an operation"),
        );
        let value = match function {
            OpKind::Read => None,
            OpKind::Cas => Some(json!([0, id])),
            _ => Some(json!(id)),
        };
        let request = Operation {
            function,
            key: Some(json!(key)),
            value,
        };
        run.add(
            (id, client),
            at * 1_000,
            Some((at + number(latency)) * 1_000),
            outcome,
            request,
        );
        if let Some(Line::Return(response)) = run.lines.last_mut() {
            (response.server, response.error) =
                (server.map(str::to_owned), error.map(str::to_owned));
        }
    }
}

/// Adds a fault, whose actions take no time.
fn add_fault(
    run: &mut SyntheticRun,
    (from, to): (u64, u64),
    steps: [(Action, Vec<NodeChange>); 2],
) {
    let fault = format!("f{from}");
    for ((step, at_ms), (action, changes)) in [(FaultStep::Break, from), (FaultStep::Heal, to)]
        .into_iter()
        .zip(steps)
    {
        add_action(run, step, at_ms, action, changes);
        if let Some(Line::Action(line)) = run.lines.last_mut() {
            (line.fault, line.done_us) = (fault.clone(), line.at_us + 1);
        }
    }
}

fn kill(run: &mut SyntheticRun, servers: &str, during: (u64, u64)) {
    let nodes = Vec::from_iter(servers.split(',').map(str::to_owned));
    let each = |change: fn(String) -> NodeChange| nodes.iter().cloned().map(change).collect();
    let exits = each(|node| NodeChange::Exited {
        node,
        status: "signal 9".to_owned(),
    });
    let starts = each(|node| NodeChange::Started { node, pid: 7 });
    add_fault(
        run,
        during,
        [
            (
                Action::Kill {
                    nodes: nodes.clone(),
                },
                exits,
            ),
            (Action::Start { nodes }, starts),
        ],
    );
}

fn hold(run: &mut SyntheticRun, link: &str, during: (u64, u64)) {
    let steps =
        [Some(CallFault::Hold), None].map(|fault| (Action::Call { trigger: 0, fault }, Vec::new()));
    add_fault(run, during, steps);
    if let [.., Line::Action(injection), _] = &mut run.lines[..] {
        injection.resolved = vec![link.to_owned()];
    }
}

fn lose(run: &mut SyntheticRun, link: &str, at_ms: u64) {
    hold(run, link, (at_ms, at_ms));
    run.lines.pop();
    if let Some(Line::Action(injection)) = run.lines.last_mut() {
        let fault = Some(CallFault::Lose);
        injection.action = Action::Call { trigger: 0, fault };
    }
}

fn refuse(run: &mut SyntheticRun, during: (u64, u64)) {
    let [id, from, to] = [&format!("f{}", during.0), "*", "*"].map(str::to_owned);
    let (kinds, types) = Default::default();
    let rule = Rule {
        id,
        from,
        to,
        kinds,
        types,
        ports: Vec::new(),
        on: Side::Send,
        probability: 1.0,
        what: LinkFault::Refuse,
    };
    add_fault(
        run,
        during,
        [vec![rule], Vec::new()].map(|rules| (Action::Links { rules }, Vec::new())),
    );
}

pub(super) fn run_of(history: &str) -> SyntheticRun {
    let mut run = synthetic_run(Model::Register, Claim::Linearizable, "final 20000");
    let (mut addresses, mut leader) = ("{server:1}", "");
    for item in history.split("; ") {
        match Vec::from_iter(item.split(' '))[..] {
            ["sharded"] => leader = ", leader: {run: 'leader {key}'}",
            ["failover"] => addresses = "{servers:1}",
            ["fixed"] => addresses = "{s1.ip}",
            ["kill", servers, during] => kill(&mut run, servers, span(during)),
            ["refuse", during] => refuse(&mut run, span(during)),
            ["hold", link, during] => hold(&mut run, link, span(during)),
            ["lose", link, at] => lose(&mut run, link, at.parse().expect("a time")),
            ["sidecar", during] => {
                let state = |at_ms: u64, is_up| SidecarState {
                    at_us: at_ms * 1_000,
                    sidecar: "zk".to_owned(),
                    is_up,
                };
                run.circumstances.sidecar_states =
                    vec![state(span(during).0, false), state(span(during).1, true)];
            }
            ["exit", during] => run.circumstances.client_outages.push(ClientOutage {
                client: "ann".to_owned(),
                from_us: span(during).0 * 1_000,
                to_us: span(during).1 * 1_000,
            }),
            [source, times, operation] => add_operations(&mut run, source, times, operation, "x"),
            [source, times, operation, key] => {
                add_operations(&mut run, source, times, operation, key)
            }
            _ => panic!("{item} is malformed"),
        }
    }
    let text = format!(
        "version: 1\nsystem: {{servers: {{start: kv, ready: {{tcp: 1}}}}, clients: {{run: 'client {addresses}'}}{leader}}}\n\
         cluster: {{servers: 3, clients: {{ann: s1, bob: s2}}}}\ntraffic: [{{at: 0s, for: 12s, load: {{clients: 3}}}}]"
    );
    run.plan =
        crate::plan::parse("test.yaml".as_ref(), &text).unwrap_or_else(|errors| panic!("{errors}"));
    run.heal_ms = Some(12_000);
    run
}

pub(super) fn summary(result: &RunResult, name: &str) -> String {
    let check = result.check(name).expect("a check");
    let outcome = match check.outcome {
        Outcome::Holds => "holds",
        Outcome::Violated => "violated",
        Outcome::Inconclusive => "inconclusive",
        Outcome::NotJudged => "skipped",
    };
    let millis = |us: u64| (us + 500) / 1_000;
    let bounds = check
        .outage
        .map(|it| format!(" {} {}", millis(it.proven_us), millis(it.possible_us)));
    format!("{outcome}{}", bounds.unwrap_or_default())
}

#[test]
fn outages_have_these_bounds() {
    let mut wrong = String::new();
    for &(history, unavailable, recovered) in TABLE {
        let mut run = run_of(history);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(2));
        run.plan.expect.recovered_within = Some(Duration::from_secs(2));
        let result = run.check();
        let found = ["unavailable", "recovered"].map(|name| summary(&result, name));
        if found != [unavailable, recovered] {
            wrong += &format!(
                "{history}\n  gives {found:?}, not {:?}\n",
                [unavailable, recovered]
            );
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn the_probe_times_a_recovery_and_satisfies_no_requirement_on_traffic() {
    let mut run = run_of(
        "kill s1 1000..1500; ann@s1 900 write; probe@s2 100..1000/100 write; probe@s2 7500..12100/100 write",
    );
    run.plan.expect.recovered_within = Some(Duration::from_secs(9));
    run.plan.expect.acked = Some(1.0);
    let result = run.check();
    assert_eq!(
        result.faults[0].recovery_us.map(|it| it / 1_000),
        Some(6_000)
    );
    assert_eq!((result.traffic.sent, result.traffic.acked), (1, 1));
    assert_eq!(summary(&result, "traffic"), "inconclusive");
    assert!(result.notes.is_empty(), "{:?}", result.notes);
}

#[test]
fn the_error_rate_after_the_last_heal_can_be_limited() {
    // The heal is at 2 s, so the rate counts from 7 s on.
    for (errors, limit, expected) in [
        ("2000..12000/200", 0.3, "violated"),
        ("2000..12000/200", 0.34, "holds"),
        ("2000..6900/200", 0.0, "holds"),
        ("2000..9000/200", 0.1, "violated"),
        ("0..12000/200", 0.3, "violated"),
    ] {
        let mut run = run_of(&format!(
            "kill s3 1000..2000; bob@s2 0..12000/100 write; ann@s1 {errors} write!"
        ));
        run.plan.expect.error_rate = Some(limit);
        assert_eq!(
            summary(&run.check(), "error-rate"),
            expected,
            "{errors}, {limit}"
        );
    }
}

#[test]
fn a_lasting_rise_of_the_error_rate_must_be_significant() {
    let count = |errors, operations| ErrorCount { operations, errors };
    for (earlier, expected) in [(count(0, 40), "violated"), (count(0, 4), "inconclusive")] {
        let mut run = run_of("bob@s2 0..2000/100 write");
        let fact = Fact::LastingErrors(LastingErrors {
            may_be_misdirected: false,
            client: "bob".to_owned(),
            earlier,
            latest: count(200, 600),
            error: None,
        });
        let at_us = 2_000_000;
        run.lines.push(Line::Record(Record { at_us, fact }));
        let result = run.check();
        assert!(
            summary(&result, "settled").starts_with(expected),
            "{result:?}"
        );
    }
}
