//! Operator actions, membership changes and digests on a scripted system, in virtual time.

mod digests;
mod growth;
mod starts;

use serde_json::json;

use super::*;
use crate::external;
use crate::saved::history::HistoryWriter;
use crate::saved::record::CpuWait;
use crate::saved::result::{Outcome as Judged, Verdict};
use crate::system::Rejoin;
use crate::under_test::{CommandId, CommandResult, Delivery, OperatorBackend, Readiness};
use crate::workload::{Call, OpKind, Operation, Outcome, Return};

const SYSTEM: &str = "{servers: {start: kv, ready: {tcp: 1}}, clients: {run: client}, workloads: [set], \
    digest: {run: digest}, do: {promote: promote, \
    move: {run: move, retry: true}, defrag: {run: defrag, safe: any, server_args: -a}, \
    remove: {run: remove, membership: remove}, add: {run: add, membership: add, wipe: true, args: '-j {join}'}}}";

/// The result of a command, given the second of the run and the server.
type Script = fn(u64, &str) -> CommandResult;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Bug {
    Crashes,
    RejectsWrites,
    NeverReady,
}

/// A set whose actions take one second. A server exits at the first attempt to remove it.
#[derive(Default)]
struct Store {
    now: Duration,
    action: Option<Script>,
    digest: Option<Script>,
    /// The server whose final read lacks the first element.
    diverged: &'static str,
    /// The number of starts after which the server exits at once.
    failing_starts: u32,
    is_starved: bool,
    never_settles: bool,
    /// The status of every exit, instead of `exit 1`.
    status: Option<&'static str>,
    /// A bug that shows after the next start, or after an action that changes no membership.
    bug: Option<Bug>,
    has_struck: bool,
    waits: Vec<CpuWait>,
    elements: Vec<serde_json::Value>,
    down: BTreeSet<String>,
    absent: BTreeSet<String>,
    commands: Vec<(Duration, CommandResult)>,
    /// `3 kill s2`: the second and the request.
    log: Vec<String>,
    inbox: Vec<Observation>,
}

impl Store {
    fn log(&mut self, what: &str, node: &str) {
        self.log
            .push(format!("{} {what} {node}", self.now.as_secs()));
    }

    fn exit(&mut self, node: &str) {
        if self.down.insert(node.into()) {
            self.inbox.push(Observation::Died {
                node: node.into(),
                status: self.status.unwrap_or("exit 1").into(),
                last_lines: Vec::new(),
            });
        }
    }

    fn strike(&mut self, node: &str) {
        self.has_struck = true;
        if self.bug == Some(Bug::Crashes) {
            self.status = Some("signal 11");
            self.exit(node);
        }
    }

    fn shows(&self, bug: Bug) -> bool {
        self.has_struck && self.bug == Some(bug)
    }

    fn respond(&mut self, id: u64, client: &str, server: &str, operation: Operation) {
        let held = self
            .elements
            .iter()
            .skip(usize::from(server == self.diverged));
        let value = operation.only_reads().then(|| json!(Vec::from_iter(held)));
        let fails = value.is_none() && self.shows(Bug::RejectsWrites);
        self.elements
            .extend(operation.value.clone().filter(|_| !fails));
        self.inbox.push(Observation::Call(Call {
            at_us: micros(self.now),
            id,
            client: client.into(),
            process: id,
            operation,
        }));
        self.now += Duration::from_millis(1);
        self.inbox.push(Observation::Return(Return {
            at_us: micros(self.now),
            id,
            outcome: if fails { Outcome::Fail } else { Outcome::Ok },
            value,
            error: None,
            server: Some(server.into()),
            session: None,
            failure: None,
        }));
    }

    fn start(&mut self, script: Option<Script>, node: &str, takes_ms: u64) -> CommandId {
        let result = script.map_or(Ok("ok".into()), |it| it(self.now.as_secs(), node));
        self.commands
            .push((self.now + Duration::from_millis(takes_ms), result));
        self.commands.len() as u64 - 1
    }

    fn run(&mut self, system: &str, rest: &str) -> RunResult {
        self.run_plan(&parse(system, rest).unwrap_or_else(|errors| panic!("{errors}")))
    }

    fn run_plan(&mut self, plan: &Plan) -> RunResult {
        let mut writer = HistoryWriter::new(Vec::new());
        let mut sink = |line: Line| writer.write(&line).expect("into memory");
        run(
            plan,
            1,
            checker::state_tracker(plan),
            self,
            &mut sink,
            &mut |_| {},
            &|| false,
        );
        let bytes = writer.finish().expect("into memory");
        external::check::judge(&external::read(&bytes[..]).expect("a history"), plan)
    }
}

impl Backend for Store {
    fn now(&self) -> Duration {
        self.now
    }

    fn apply(&mut self, action: &Action) -> Result<Vec<NodeChange>, BackendError> {
        let node = action.nodes().expect("no rules")[0].clone();
        Ok(vec![match action {
            Action::Kill { .. } | Action::Stop { .. } if !self.down.insert(node.clone()) => {
                NodeChange::noop(&node, "it is down")
            }
            Action::Kill { .. } | Action::Stop { .. } => {
                self.log("kill", &node);
                NodeChange::Exited {
                    node,
                    status: "signal 9".into(),
                }
            }
            Action::Damage { .. } => NodeChange::Wiped { node, bytes: 1 },
            Action::Start { .. } | Action::Upgrade { .. } => {
                self.log("start", &node);
                self.down.remove(&node);
                self.strike(&node);
                let is_ready = self.failing_starts == 0 && !self.shows(Bug::NeverReady);
                self.inbox.push(Observation::Readiness(Readiness {
                    at_us: micros(self.now),
                    server: node.clone(),
                    is_ready,
                }));
                if self.failing_starts > 0 {
                    self.failing_starts -= 1;
                    self.exit(&node);
                }
                NodeChange::Started { node, pid: 1 }
            }
            _ => {
                self.strike(&node);
                NodeChange::Stepped {
                    node,
                    printed: String::new(),
                }
            }
        }])
    }

    fn submit(&mut self, op: Op) {
        match op {
            Op::Do { id, operation, .. } => self.respond(id, "ann", "s1", operation),
            Op::Settle if self.never_settles => {}
            Op::Settle if self.shows(Bug::NeverReady) && self.absent.is_empty() => {}
            Op::Settle => self.inbox.push(Observation::Settled),
            Op::ReadLogs => {
                for (id, server) in (1 << 32..).zip(["s1", "s2", "s3"]) {
                    if !self.absent.contains(server) {
                        self.respond(
                            id,
                            "reader",
                            server,
                            Operation {
                                function: OpKind::Read,
                                key: None,
                                value: None,
                            },
                        );
                    }
                }
                self.inbox.push(Observation::AllRead);
            }
            _ => {}
        }
    }

    fn poll(&mut self, until: Duration, _: Delivery, observed: &mut Vec<Observation>) {
        if self.inbox.is_empty() {
            self.now = self.now.max(until);
        }
        if self.is_starved {
            let to_us = micros(self.now);
            self.waits = vec![CpuWait {
                from_us: 0,
                to_us,
                waited_us: to_us / 10 * 9,
                is_saturating: false,
            }];
        }
        std::mem::swap(observed, &mut self.inbox);
    }

    fn cpu_waits(&self) -> &[CpuWait] {
        &self.waits
    }

    fn circumstances(&mut self) -> Circumstances {
        Circumstances {
            cpu_waits: self.waits.clone(),
            ..Circumstances::default()
        }
    }

    fn operator(&mut self) -> Option<&mut dyn OperatorBackend> {
        Some(self)
    }
}

impl OperatorBackend for Store {
    fn start_action(&mut self, node: &str, action: &str) -> CommandId {
        self.log(action, node);
        match action {
            "remove" => self.exit(node),
            "add" => {}
            _ => self.strike(node),
        }
        self.start(self.action, node, 1000)
    }

    fn start_digest(&mut self, server: &str) -> CommandId {
        self.start(self.digest, server, 1)
    }

    fn initial_digests(&self) -> Vec<(String, CommandResult)> {
        let servers = ["s1", "s2", "s3"].into_iter();
        servers
            .filter_map(|it| Some((it.to_owned(), self.digest?(0, it))))
            .collect()
    }

    fn take_result(&mut self, command: CommandId) -> Option<CommandResult> {
        let (due, result) = &self.commands[command as usize];
        (self.now >= *due).then(|| result.clone())
    }

    fn cancel(&mut self, _: CommandId) {}

    fn set_member(&mut self, server: &str, is_member: bool) {
        self.absent.remove(server);
        self.absent.extend((!is_member).then(|| server.to_owned()));
    }

    fn prepare_rejoin(&mut self, server: &str, _: &Rejoin) {
        assert!(self.down.contains(server));
        self.log("wipe", server);
    }
}

/// A plan with one write and one read in each of its ten seconds.
fn parse(system: &str, rest: &str) -> Result<Plan, plan::PlanErrors> {
    let traffic = Vec::from_iter(
        (0..=10).map(|n| format!("{{at: {n}s, as: ann, add: {n}}}, {{as: ann, read: all}}")),
    )
    .join(", ");
    let text = format!(
        "version: 1\nsystem: {system}\nworkload: set\ncluster: {{servers: 3}}\ntraffic: [{traffic}]\nsettle: 20s\n{rest}\n"
    );
    plan::parse(Path::new("a.yaml"), &text)
}

#[track_caller]
fn expect(store: &mut Store, faults: &str, verdict: Verdict) -> RunResult {
    let result = store.run(SYSTEM, &format!("faults: [{faults}]"));
    assert_eq!(
        result.verdict, verdict,
        "{:?} {:?}",
        result.reasons, store.log
    );
    result
}

fn with_actions(script: Script) -> Store {
    Store {
        action: Some(script),
        ..Store::default()
    }
}

fn with_digests(script: Script) -> Store {
    Store {
        digest: Some(script),
        ..Store::default()
    }
}

const FAILS: Script = |_, _| Err("exit 1".into());
const DIVERGED: Script = |_, server| Ok((server == "s2").to_string());
const REMOVAL: &str = "{at: 1s, do: {remove: s2}, for: 2s}";

#[test]
fn an_action_ends_with_its_command_and_needs_no_traffic_afterwards() {
    let faults = "{at: 2s, do: {promote: s2}}, {at: 9500ms, do: {defrag: s2}}";
    let rows = expect(&mut Store::default(), faults, Verdict::Pass).faults;
    let ends = rows
        .iter()
        .map(|row| (row.healed_at_us.map(|us| us / 100_000), &*row.effect));
    assert_eq!(
        Vec::from_iter(ends),
        [(Some(20), "s2: done"), (Some(105), "s2: ok")]
    );
}

#[test]
fn a_failed_action_counts_only_if_a_fault_interrupted_it() {
    let with_kill =
        |at: &str| format!("{{at: 1s, do: {{defrag: s2}}}}, {{{at}, kill: s2, restart_after: 2s}}");
    let result = expect(
        &mut with_actions(FAILS),
        &with_kill("at: 1500ms"),
        Verdict::Pass,
    );
    assert_eq!(result.faults[0].effect, "s2: interrupted by f2");
    let mut store = with_actions(FAILS);
    expect(
        &mut store,
        &with_kill("when: {after: f1}"),
        Verdict::Inconclusive,
    );
    assert_eq!(store.log, ["1 defrag s2", "2 kill s2", "4 start s2"]);
}

#[test]
fn a_retried_action_runs_for_one_server_at_a_time() {
    let mut store = Store::default();
    expect(&mut store, "{at: 1s, do: {move: [s1, s2]}}", Verdict::Pass);
    assert_eq!(store.log, ["1 move s1", "2 move s2"]);
}

#[test]
fn a_removed_server_may_exit_and_is_not_compared() {
    let mut store = with_digests(DIVERGED);
    store.diverged = "s2";
    let result = expect(&mut store, "{at: 1s, do: {remove: s2}}", Verdict::Pass);
    assert_eq!(result.replicas[1].state, "removed");
}

#[test]
fn a_server_is_wiped_once_and_only_after_its_removal_has_succeeded() {
    let mut store = with_actions(|second, _| {
        if second < 4 {
            Err("timeout".into())
        } else {
            Ok(String::new())
        }
    });
    store.failing_starts = 1;
    expect(&mut store, REMOVAL, Verdict::Pass);
    let steps =
        "1 remove s2, 2 remove s2, 4 remove s2, 5 add s2, 6 wipe s2, 6 start s2, 6 start s2";
    assert_eq!(store.log.join(", "), steps);
    assert!(store.absent.is_empty());
}

#[test]
fn a_change_that_never_completes_is_inconclusive() {
    let mut store = with_actions(FAILS);
    expect(&mut store, REMOVAL, Verdict::Inconclusive);
    assert!(store.log.iter().all(|step| step.ends_with("remove s2")));
    let mut store = Store {
        failing_starts: u32::MAX,
        ..Store::default()
    };
    expect(&mut store, REMOVAL, Verdict::Inconclusive);
}

#[test]
fn only_its_addition_starts_a_removed_server_and_no_sooner_than_other_faults_allow() {
    for (restart, second) in [
        (", restart_after: 1s", 4),
        (", restart_after: 7s", 7),
        ("", 10),
    ] {
        let mut store = Store::default();
        expect(
            &mut store,
            &format!("{{at: 500ms, kill: s2{restart}}}, {REMOVAL}"),
            Verdict::Pass,
        );
        let steps =
            format!("0 kill s2, 1 remove s2, 3 add s2, {second} wipe s2, {second} start s2");
        assert_eq!(store.log.join(", "), steps);
    }
}

#[test]
fn removals_take_turns_and_leave_a_quorum() {
    let second = "{at: 2s, do: {remove: s3}}";
    // The longer wait moves the removal past the write at 3 s.
    for (at, verdict) in [("2s", Verdict::Inconclusive), ("4001ms", Verdict::Pass)] {
        let mut store = Store::default();
        expect(
            &mut store,
            &format!("{REMOVAL}, {{at: {at}, do: {{remove: s3}}}}"),
            verdict,
        );
        assert_eq!(store.log[3..], ["4 start s2", "4 remove s3"]);
    }
    let mut store = Store::default();
    expect(
        &mut store,
        &format!("{{at: 1s, do: {{remove: s2}}}}, {second}"),
        Verdict::Inconclusive,
    );
    assert_eq!(store.log, ["1 remove s2"]);
}

#[test]
fn only_a_lasting_difference_violates_converged() {
    use Judged::{Holds, Inconclusive, NotJudged, Violated};
    let cases: [(Script, Judged, Judged); 8] = [
        (DIVERGED, Violated, Violated),
        (
            |second, server| Ok((server == "s2" && second < 29).to_string()),
            Holds,
            Holds,
        ),
        (|second, _| Ok(second.to_string()), Holds, Holds),
        (
            |_, server| Ok(if server == "s2" { "-" } else { "7" }.into()),
            Holds,
            Holds,
        ),
        (
            |second, server| Ok(format!("{second}{server}")),
            Inconclusive,
            Inconclusive,
        ),
        (|_, _| Ok(String::new()), Inconclusive, NotJudged),
        (
            |second, _| Ok("7".repeat(usize::from(second == 0))),
            Inconclusive,
            Inconclusive,
        ),
        (FAILS, Inconclusive, NotJudged),
    ];
    for (index, (script, own, inherited)) in cases.into_iter().enumerate() {
        for (system, outcome) in [(SYSTEM, own), ("etcd", inherited)] {
            let result = with_digests(script).run(system, "");
            assert_eq!(
                result.check("converged").map(|it| it.outcome),
                Some(outcome),
                "{index} {system}"
            );
        }
    }
}

#[test]
fn a_starved_replica_is_not_accused() {
    let mut store = with_digests(DIVERGED);
    store.is_starved = true;
    expect(&mut store, "", Verdict::Inconclusive);
}

#[test]
fn a_stale_read_of_a_diverged_replica_says_so_and_keeps_an_expected_verdict() {
    for (expect, code, note) in [
        ("", 1, "the replicas differ permanently"),
        (
            "expect: {violated: [stale]}",
            0,
            "the replicas differ: their final reads",
        ),
    ] {
        let mut store = with_digests(DIVERGED);
        store.diverged = "s2";
        let result = store.run(SYSTEM, expect);
        assert_eq!(result.exit_code, code, "{:?}", result.reasons);
        let message = &result.check("stale").expect("it is checked").violations[0].message;
        assert!(message.contains(note), "{message}");
    }
}

#[test]
fn actions_survive_emission_and_storage() {
    let plan = parse(SYSTEM, &format!("faults: [{REMOVAL}]")).expect("it is valid");
    let emitted = plan::parse(Path::new("a.yaml"), &plan::emit::yaml(&plan)).expect("it is valid");
    let stored: Plan = serde_json::from_value(json!(plan)).expect("it was just stored");
    for copy in [emitted, stored] {
        assert_eq!(copy.system, plan.system);
        assert_eq!(copy.faults[0].lasts, plan.faults[0].lasts);
    }
}

#[test]
fn contradictory_actions_are_rejected() {
    for (from, to, error) in [
        ("safe: any", "safe: true", "not a value of `safe`"),
        ("safe: any", "safe: leader", "no leader query"),
        ("safe: any", "role: data", "unknown role"),
        ("safe: any", "wipe: true", "needs `membership: add`"),
        ("safe: any", "membership: add", "second action"),
        ("wipe: true", "safe: leader", "neither leader nor follower"),
        (
            "membership: add",
            "membership: learner",
            "no action promotes it",
        ),
        ("run: defrag, ", "", "has no command"),
    ] {
        let errors = parse(&SYSTEM.replace(from, to), "")
            .expect_err(error)
            .to_string();
        assert!(errors.contains(error), "{errors}");
    }
    assert!(parse(SYSTEM, "faults: [{at: 1s, do: {defrag: s1}, for: 1s}]").is_err());
}

#[test]
fn a_witness_beside_replicas_that_began_empty_may_restart() {
    let mut store = with_digests(|second, server| {
        Ok(match (second, server) {
            (_, "s3") => "-",
            (0, _) => "",
            _ => "7",
        }
        .to_owned())
    });
    expect(&mut store, "{at: 1s, restart: s3}", Verdict::Pass);
}
