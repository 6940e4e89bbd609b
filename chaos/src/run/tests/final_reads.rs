//! Rounds of final reads against replicas that lag, in virtual time.

use serde_json::{Value, json};

use super::*;
use crate::external;
use crate::saved::history::HistoryWriter;
use crate::saved::result::Outcome as Judged;
use crate::under_test::StageStatus;
use crate::under_test::{ClientBackend, Delivery, Readiness};
use crate::workload::{Call, OpKind, Operation, Outcome, Return};

const SERVERS: [&str; 3] = ["s1", "s2", "s3"];

/// A store that acknowledges the first operation at once, times out on the second, and whose final reads are scripted.
struct ScriptedStore<F> {
    now: Duration,
    /// Returns the response to a final read, given the second of the run and the server.
    read: F,
    final_read: Operation,
    startup: Duration,
    /// Time at which the current round gets its responses.
    round_at: Option<Duration>,
    rounds: u32,
    next_id: u64,
    /// The observations that answer `Op::Settle`.
    settling: Vec<Observation>,
    inbox: Vec<Observation>,
}

impl<F> ScriptedStore<F> {
    fn respond(&mut self, id: u64, who: [&str; 2], operation: Operation, value: Option<Value>) {
        self.now += Duration::from_millis(1);
        self.inbox.push(Observation::Call(Call {
            at_us: micros(self.now),
            id,
            client: who[0].into(),
            process: id,
            operation,
        }));
        self.now += Duration::from_millis(1);
        self.inbox.push(Observation::Return(Return {
            at_us: micros(self.now),
            id,
            outcome: if who[0] == "bob" {
                Outcome::Unknown
            } else {
                Outcome::Ok
            },
            value,
            error: None,
            server: Some(who[1].into()),
            session: None,
            failure: None,
        }));
    }
}

impl<F: FnMut(u64, &str) -> Value> Backend for ScriptedStore<F> {
    fn now(&self) -> Duration {
        self.now
    }

    fn apply(&mut self, _: &Action) -> Result<Vec<NodeChange>, BackendError> {
        Ok(Vec::new())
    }

    fn submit(&mut self, op: Op) {
        match op {
            Op::Do { id, operation, .. } => {
                self.respond(id, [["ann", "bob"][id as usize], "s1"], operation, None)
            }
            Op::Settle => self.inbox.append(&mut self.settling),
            Op::ReadLogs => self.round_at = Some(self.now + self.startup * 3),
            _ => {}
        }
    }

    fn poll(&mut self, until: Duration, _: Delivery, observed: &mut Vec<Observation>) {
        if self.round_at.take_if(|at| *at <= self.now).is_some() {
            self.rounds += 1;
            for server in SERVERS {
                self.next_id += 1;
                let value = Some((self.read)(self.now.as_secs(), server));
                self.respond(
                    self.next_id,
                    ["reader", server],
                    self.final_read.clone(),
                    value,
                );
            }
            self.inbox.push(Observation::AllRead);
        }
        if self.inbox.is_empty() {
            self.now = self.now.max(until);
        }
        std::mem::swap(observed, &mut self.inbox);
    }

    fn clients(&mut self) -> Option<&mut dyn ClientBackend> {
        Some(self)
    }
}

impl<F> ClientBackend for ScriptedStore<F> {
    fn client_awaited_since(&self, _: u64) -> Option<Duration> {
        None
    }

    fn poll_closing(&mut self, _: ClosingStage, _: bool) -> StageStatus {
        StageStatus::Over { at: Duration::ZERO }
    }

    fn watches_exits(&self, _: Duration, _: Duration) -> bool {
        false
    }

    fn client_startup(&self) -> Duration {
        self.startup
    }
}

#[derive(Debug)]
struct RunSummary {
    violated: Vec<String>,
    seconds: u64,
    rounds: u32,
    /// Number of final reads in the history.
    reads: usize,
}

/// Runs one write of the value 1, with a `settle` of 20 s.
fn run_with(
    workload: &str,
    more: &str,
    startup: Duration,
    read: impl FnMut(u64, &str) -> Value,
) -> RunSummary {
    run_settling(workload, more, startup, vec![Observation::Settled], read)
}

fn run_settling(
    workload: &str,
    more: &str,
    startup: Duration,
    settling: Vec<Observation>,
    read: impl FnMut(u64, &str) -> Value,
) -> RunSummary {
    run_until(workload, more, startup, settling, &|| false, read)
}

fn run_until(
    workload: &str,
    more: &str,
    startup: Duration,
    settling: Vec<Observation>,
    stop: &dyn Fn() -> bool,
    read: impl FnMut(u64, &str) -> Value,
) -> RunSummary {
    let (write, function, key, value) = match workload {
        "register" => ("write: {x: 1}", OpKind::Read, Some(json!("x")), None),
        "set" | "counter" => ("add: 1", OpKind::Read, None, None),
        "set, with a timeout" => (
            "add: 1}, {at: 1s, as: bob, add: 2",
            OpKind::Read,
            None,
            None,
        ),
        "log" => ("append: 1", OpKind::Read, None, None),
        "bank" => (
            "transfer: {from: 0, to: 1, amount: 1}",
            OpKind::Read,
            None,
            None,
        ),
        "queue" => ("enqueue: 1", OpKind::Dequeue, None, None),
        _ => (
            "txn: [[append, x, 1]]",
            OpKind::Txn,
            None,
            Some(json!([["r", "x", null]])),
        ),
    };
    let workload = workload.trim_end_matches(", with a timeout");
    let text = format!(
        "version: 1\nsystem: postgres\nworkload: {workload}\ncluster: {{servers: 3}}\n\
         traffic: [{{at: 0s, as: ann, {write}}}]\nsettle: 20s\n{more}\n"
    );
    let plan = plan::parse(Path::new("a.yaml"), &text).unwrap_or_else(|errors| panic!("{errors}"));
    let mut store = ScriptedStore {
        now: Duration::ZERO,
        read,
        final_read: Operation {
            function,
            key,
            value,
        },
        startup,
        round_at: None,
        rounds: 0,
        next_id: 1 << 32,
        settling,
        inbox: Vec::new(),
    };
    let mut writer = HistoryWriter::new(Vec::new());
    let mut sink = |line: Line| writer.write(&line).expect("into memory");
    run(
        &plan,
        1,
        checker::state_tracker(&plan),
        &mut store,
        &mut sink,
        &mut |_| {},
        stop,
    );
    let bytes = writer.finish().expect("into memory");
    let history = external::read(&bytes[..]).expect("a history");
    let checks = external::check::judge(&history, &plan).checks.into_iter();
    let violated = checks.filter(|check| check.outcome == Judged::Violated);
    RunSummary {
        violated: violated.map(|check| check.property).collect(),
        seconds: store.now.as_secs(),
        rounds: store.rounds,
        reads: history.asked.operations.len() - 1,
    }
}

/// A set whose element reaches the lagging servers at this second.
fn run_set(more: &str, lagging: &[&str], arrives: u64) -> RunSummary {
    run_with("set", more, Duration::ZERO, |second, server| {
        match second < arrives && lagging.contains(&server) {
            true => json!([]),
            false => json!([1]),
        }
    })
}

#[test]
fn replicas_that_catch_up_within_settle_pass() {
    for (workload, claim, stale, fresh) in [
        ("register", "durable", json!(null), json!(1)),
        ("register", "session", json!(null), json!(1)),
        ("set", "durable", json!([]), json!([1])),
        ("log", "sequential", json!([]), json!([1])),
        ("counter", "durable", json!(0), json!(1)),
        (
            "bank",
            "linearizable",
            json!({"0": 0, "1": 0}),
            json!({"0": -1, "1": 1}),
        ),
        (
            "list-append",
            "serializable",
            json!([["r", "x", []]]),
            json!([["r", "x", [1]]]),
        ),
    ] {
        for lagging in [&SERVERS[..], &SERVERS[2..]] {
            let claims = format!("claims: {claim}");
            let summary = run_with(workload, &claims, Duration::ZERO, |second, server| {
                let is_stale = second < 12 && lagging.contains(&server);
                if is_stale { &stale } else { &fresh }.clone()
            });
            let case = format!("{workload}, {claim}, {lagging:?}: {summary:?}");
            assert!(
                summary.violated.is_empty() && summary.seconds <= 14,
                "{case}"
            );
            assert_eq!(summary.reads, 3, "only the last round is kept: {case}");
        }
    }
}

#[test]
fn an_element_that_a_queue_delivers_late_is_not_lost() {
    let mut queue = Some(1);
    let summary = run_with("queue", "", Duration::ZERO, |second, _| {
        json!(queue.take_if(|_| second >= 12))
    });
    assert!(
        summary.violated.is_empty() && summary.seconds <= 14,
        "{summary:?}"
    );
}

#[test]
fn converged_replicas_are_read_once() {
    let summary = run_set("", &[], 0);
    assert_eq!((summary.violated.len(), summary.rounds), (0, 1));
}

#[test]
fn the_last_round_begins_when_settle_is_over() {
    assert_eq!(run_set("", &SERVERS, 20).violated, [""; 0]);
    for (lagging, check) in [(&SERVERS[..], "lost"), (&SERVERS[2..], "agreement")] {
        let summary = run_set("", lagging, 21);
        assert_eq!(
            (summary.violated, summary.seconds),
            (vec![check.to_owned()], 20)
        );
    }
}

#[test]
fn converged_within_limits_the_lag() {
    let expect = "expect: {converged_within: 5s}";
    assert_eq!(run_set(expect, &["s3"], 4).violated, [""; 0]);
    let late = run_set(expect, &["s3"], 6);
    assert_eq!(late.violated, ["agreement"], "{late:?}");
}

#[test]
fn a_stale_final_read_stays_evidence_against_linearizability() {
    let summary = run_set("claims: linearizable", &["s3"], 1);
    assert!(
        summary.violated.contains(&"stale".to_owned()),
        "{summary:?}"
    );
    assert_eq!(summary.rounds, 1);
}

#[test]
fn round_with_an_unexpected_value_is_never_discarded() {
    let summary = run_with("set", "", Duration::ZERO, |second, _| match second {
        0 => json!([7]),
        _ => json!([1]),
    });
    assert!(
        summary.violated.contains(&"invented".to_owned()),
        "{summary:?}"
    );
}

#[test]
fn an_expected_loss_is_accepted_once_the_reads_are_stable() {
    let expect = "expect: {violated: [lost]}";
    let summary = run_set(expect, &SERVERS, u64::MAX);
    assert_eq!(
        (summary.violated, summary.seconds),
        (vec!["lost".to_owned()], 2)
    );
    assert_eq!(run_set(expect, &SERVERS, 1).violated, [""; 0]);
    // Another violation than the expected one gets the whole of `settle`.
    assert_eq!(run_set(expect, &["s3"], 12).violated, [""; 0]);
}

#[test]
fn the_startup_of_clients_does_not_count_against_a_round() {
    let summary = run_with("set", "", Duration::from_secs(15), |_, _| json!([1]));
    assert_eq!((summary.reads, summary.seconds), (3, 45));
}

#[test]
fn replicas_must_agree_on_an_indeterminate_write_within_settle() {
    for lagging in SERVERS {
        for (arrives, expected) in [(12, &[][..]), (u64::MAX, &["agreement"])] {
            let summary = run_with(
                "set, with a timeout",
                "claims: durable",
                Duration::ZERO,
                |second, server| match second < arrives && server == lagging {
                    true => json!([1]),
                    false => json!([1, 2]),
                },
            );
            assert_eq!(summary.violated, expected, "{lagging}: {summary:?}");
        }
    }
}

#[test]
fn a_crashed_server_is_not_awaited_but_a_starting_survivor_is() {
    let crash = |server: &str| Observation::Died {
        node: server.into(),
        status: "exit 1".into(),
        last_lines: Vec::new(),
    };
    let start = |server: &str| {
        Observation::Readiness(Readiness {
            at_us: 0,
            server: server.into(),
            is_ready: false,
        })
    };
    let expected = "expect: {violated: [nodes-alive, settled]}";
    for (more, settling, seconds) in [
        ("", vec![start("s1"), crash("s1")], 2),
        ("", vec![crash("s1"), start("s2")], 20),
        ("", vec![crash("s1"), crash("s3"), start("s2")], 2),
        (expected, vec![crash("s1")], 20),
    ] {
        let run = run_settling("set", more, Duration::ZERO, settling, |_, _| json!([1]));
        assert_eq!(run.seconds, seconds, "{run:?}");
        let violates = |check: &str| run.violated.iter().any(|name| name == check);
        assert!(violates("nodes-alive") && violates("settled"), "{run:?}");
    }
    let silent = run_settling("set", "", Duration::ZERO, Vec::new(), |_, _| json!([1]));
    assert_eq!(
        (silent.seconds, silent.violated),
        (20, vec!["settled".into()])
    );
}

/// The violated checks of a run that is interrupted in its first round of final reads, in which the `lagging` servers
/// return `stale`.
fn interrupt_reads(
    (workload, claim): (&str, &str),
    lagging: &[&str],
    [stale, fresh]: [&Value; 2],
) -> Vec<String> {
    let has_read = std::cell::Cell::new(false);
    let read = |_, server: &str| {
        has_read.set(true);
        if lagging.contains(&server) {
            stale
        } else {
            fresh
        }
        .clone()
    };
    let (claims, settling) = (format!("claims: {claim}"), vec![Observation::Settled]);
    let stop = || has_read.get();
    run_until(workload, &claims, Duration::ZERO, settling, &stop, read).violated
}

#[test]
fn an_interruption_does_not_turn_lag_into_a_violation() {
    let txn = |list: Value| json!([["r", "x", list]]);
    for (subject, stale, fresh) in [
        (("register", "durable"), json!(null), json!(1)),
        (("register", "session"), json!(null), json!(1)),
        (("set", "durable"), json!([]), json!([1])),
        (("log", "sequential"), json!([]), json!([1])),
        (("counter", "durable"), json!(0), json!(1)),
        (("queue", "at-least-once"), json!(null), json!(1)),
        (
            ("bank", "linearizable"),
            json!({"0": 0, "1": 0}),
            json!({"0": -1, "1": 1}),
        ),
        (
            ("list-append", "serializable"),
            txn(json!([])),
            txn(json!([1])),
        ),
    ] {
        for lagging in [&SERVERS[..], &SERVERS[2..]] {
            let violated = interrupt_reads(subject, lagging, [&stale, &fresh]);
            assert!(violated.is_empty(), "{subject:?} {lagging:?}: {violated:?}");
        }
    }
}

#[test]
fn an_interrupted_run_keeps_violations_that_waiting_cannot_undo() {
    for (claim, wrong, check) in [
        ("durable", json!([1, 7]), "invented"),
        ("linearizable", json!([]), "stale"),
    ] {
        let violated = interrupt_reads(("set", claim), &["s3"], [&wrong, &json!([1])]);
        assert_eq!(violated, [check]);
    }
}
