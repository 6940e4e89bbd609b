//! Generates the YAML of an exported plan.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::path::PathBuf;
use std::time::Duration;

use paxosctl_engine::plan::emit::{self, PlanComments};
use paxosctl_engine::plan::{
    self, Arrivals, Cluster, Expect, Fault, Load, Mix, Plan, PlanErrors, Traffic, TrafficAction,
};
use paxosctl_engine::system::System;
use paxosctl_engine::workload::{Model, OpMix};

use super::chat::ChatMessage;
use super::faults::ExportedFault;
use super::names::ServerRenames;
use crate::state::{ExternalSystem, FaultRecord, RecordHeader};

/// Duration of traffic before the first fault and after the last one ends.
const MARGIN_US: u64 = 3_000_000;
/// Times are rounded to tenths of a second.
const TENTH_US: u64 = 100_000;

/// The time that a plan covers: from shortly before the first fault until shortly after the last.
#[derive(Debug, Clone, Copy)]
pub(super) struct PlanSpan {
    first_us: u64,
    last_us: u64,
}

impl PlanSpan {
    pub fn new(first_us: u64, last_us: u64) -> PlanSpan {
        PlanSpan { first_us, last_us }
    }

    pub fn from_faults(faults: &[ExportedFault]) -> PlanSpan {
        let begins = faults.iter().map(|fault| fault.at_us);
        let ends = faults
            .iter()
            .map(|fault| fault.ends_us.unwrap_or(fault.at_us));
        PlanSpan::new(begins.min().unwrap_or(0), ends.max().unwrap_or(0))
    }

    /// Tenths of a second since the start of the plan. Signed, because a chat message may be older.
    fn tenths(self, at_us: u64) -> i64 {
        let since = at_us as i64 - self.first_us as i64 + MARGIN_US as i64;
        (since + TENTH_US as i64 / 2).div_euclid(TENTH_US as i64)
    }

    fn end_tenths(self) -> i64 {
        self.tenths(self.last_us + MARGIN_US)
    }

    pub fn contains(self, at_us: u64) -> bool {
        (0..=self.end_tenths()).contains(&self.tenths(at_us))
    }
}

/// The plan's YAML, with the user's commands as comments. Its time starts shortly before the first fault.
///
/// # Errors
/// A recorded fault is not valid in a plan.
pub(super) fn plan(
    beginning: &RecordHeader,
    records: &[FaultRecord],
    faults: &[ExportedFault],
    names: &ServerRenames,
    messages: &[ChatMessage],
) -> Result<String, PlanErrors> {
    let span = PlanSpan::from_faults(faults);
    let tenths = |at_us: u64| span.tenths(at_us);
    let messages = messages
        .iter()
        .filter(|messages| span.contains(messages.at_us));
    let messages: Vec<(i64, &ChatMessage)> = messages
        .map(|messages| (tenths(messages.at_us), messages))
        .collect();
    let senders = messages.iter().map(|(_, messages)| &messages.name);
    let clients: BTreeSet<&String> = senders
        .chain(faults.iter().flat_map(|fault| &fault.clients))
        .collect();
    let layout = beginning.system().layout(beginning.servers);
    let clients = clients.into_iter().filter(|name| !layout.is_sidecar(name));
    let clients: Vec<String> = clients.cloned().collect();

    let mut notes = PlanComments {
        head: head(beginning, names),
        ..PlanComments::default()
    };
    let (system, workload) = match &beginning.subject {
        None => (System::Chat, Model::default()),
        Some(subject) => (subject.system.clone(), subject.workload),
    };
    let mut plan_faults = Vec::new();
    let initial_names = ServerRenames::initial(beginning);
    // Includes the servers added so far.
    let mut servers = initial_names.count();
    for (index, done) in faults.iter().enumerate() {
        let at = tenths(done.at_us);
        let item = format!("{{at: 0s, {}}}", done.item);
        let fault = Fault {
            id: format!("f{}", index + 1),
            at: from_tenths(at),
            lasts: done.ends_us.map(|us| from_tenths((tenths(us) - at).max(1))),
            ..plan::parse_fault(&item, &system, servers, &clients)?
        };
        servers += u16::from(fault.added_server().is_some());
        let never = match done.ends_us {
            None if !done.is_instant => "; never healed",
            _ => "",
        };
        let note = format!("{}{never}", done.label);
        notes.faults.insert(fault.id.clone(), note);
        plan_faults.push(fault);
    }
    let work = beginning.subject.as_ref();
    let work_clocks = work.map(|subject| subject.clocks.clone());
    let work = work
        .map(|subject| original_workload(beginning).unwrap_or_else(|| default_workload(subject)));
    let plan = Plan {
        path: PathBuf::new(),
        source: String::new(),
        name: format!("{}-by-hand", plan_name(&beginning.name)),
        seed: None,
        workload,
        claims: None,
        cluster: Cluster {
            servers: initial_names.count(),
            // The leader at the time of the first fault.
            first_leader: first_leader(records)
                .filter(|_| system.has_first_leader())
                .and_then(|leader| initial_names.node(leader).parse().ok()),
            clients,
            own_servers: BTreeMap::new(),
            clocks: work_clocks.filter(|clocks| !clocks.is_empty()),
            disk: None,
            balancer_port: None,
            server_port: None,
            is_dynamic: false,
            takes_shortcuts: false,
            members: None,
        },
        traffic: if system.lacks_traffic() {
            Vec::new()
        } else {
            traffic(from_tenths(span.end_tenths()), work, &messages)
        },
        system,
        faults: plan_faults,
        random: Vec::new(),
        stalls: None,
        prepare_for: Vec::new(),
        regression: None,
        requests_calls: false,
        faults_until: None,
        events: Default::default(),
        release: Default::default(),
        fail_fast: false,
        probe: None,
        settle: Duration::from_secs(20),
        expect: Expect::default(),
        time_scale: 1.0,
    };
    Ok(emit::yaml_with(&plan, &notes))
}

fn head(beginning: &RecordHeader, names: &ServerRenames) -> Vec<String> {
    let mut head = vec![
        format!(
            "The manual faults of the cluster `{}`, which was started from",
            beginning.name
        ),
        format!(
            "{}. Written by `paxosctl plan export`. The comment after each fault is",
            beginning.plan.display()
        ),
        "the original command. The checks need traffic, which gives them a history to examine."
            .to_owned(),
    ];
    if !names.changed.is_empty() {
        head.push("A plan numbers servers without gaps, and uses each name once:".to_owned());
        head.extend(names.changed.iter().cloned());
    }
    head
}

/// A load for the whole duration, plus the chat messages.
fn traffic(lasts: Duration, work: Option<OpMix>, messages: &[(i64, &ChatMessage)]) -> Vec<Traffic> {
    let load = TrafficAction::Load {
        name: "load1".to_owned(),
        load: Load {
            clients: 4,
            rate: Some(40.0),
            arrivals: Arrivals::Steady,
            burst: None,
            mix: Mix::default(),
            kafka: Default::default(),
            watch: Default::default(),
            work,
            bytes: (32, 128),
            lasts,
            seed: 0,
        },
    };
    let messages = messages.iter().map(|(at, messages)| {
        let say = TrafficAction::Say {
            client: messages.name.clone(),
            text: messages.text.clone(),
            seen_by: Vec::new(),
            within: None,
            learned: Vec::new(),
        };
        (*at, say)
    });
    let all = iter::once((0, load)).chain(messages);
    all.map(|(at, action)| Traffic {
        at: from_tenths(at),
        line: 0,
        what: action,
    })
    .collect()
}

/// The operations of the first load in the plan that the cluster was started from.
fn original_workload(beginning: &RecordHeader) -> Option<OpMix> {
    let plan = plan::load(&beginning.plan).ok()?;
    let workload = beginning.subject.as_ref()?.workload;
    let loads = plan.traffic.into_iter().filter_map(|item| match item.what {
        TrafficAction::Load { load, .. } => load.work,
        _ => None,
    });
    loads.take(usize::from(plan.workload == workload)).next()
}

/// An equal mix of all operations that an external system's client supports.
fn default_workload(
    ExternalSystem {
        system, workload, ..
    }: &ExternalSystem,
) -> OpMix {
    const KEYS: u32 = 10;
    let client = system.description().map(|description| &description.client);
    let functions = workload.functions().iter();
    let functions = functions
        .filter(|function| client.is_none_or(|client| client.supports_op(function.recorded_as())));
    OpMix {
        keys: if workload.has_keys() { KEYS } else { 1 },
        zipf: None,
        is_pinned: false,
        mix: functions.map(|function| (*function, 1)).collect(),
    }
}

fn first_leader(records: &[FaultRecord]) -> Option<&str> {
    records.iter().find_map(|record| match record {
        FaultRecord::Break { leader, .. } => leader.as_deref(),
        _ => None,
    })
}

/// A cluster's name may have dots; a plan's may not.
fn plan_name(cluster: &str) -> String {
    const MAX_CHARS: usize = 50;
    let fit = |c: char| if c == '.' { '-' } else { c };
    cluster.chars().take(MAX_CHARS).map(fit).collect()
}

fn from_tenths(tenths: i64) -> Duration {
    Duration::from_micros(tenths.unsigned_abs() * TENTH_US)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use paxosctl_engine::plan::{self as plans, Plan};
    use paxosctl_engine::schedule::timeline;
    use paxosctl_engine::under_test::NodeChange;
    use paxosctl_node::ids::Slot;

    use super::super::faults;
    use super::*;
    use crate::state::RawFault;

    fn beginning() -> RecordHeader {
        RecordHeader {
            version: 1,
            name: "my.chat".into(),
            plan: "plans/quickstart.yaml".into(),
            servers: 3,
            absent: BTreeSet::new(),
            nodes: "nodes".into(),
            ready_us: 5,
            ready_ms: 6,
            subject: None,
        }
    }

    fn exited(node: &str) -> NodeChange {
        NodeChange::Exited {
            node: node.into(),
            status: "gone".into(),
        }
    }

    fn started(node: &str) -> NodeChange {
        NodeChange::Started {
            node: node.into(),
            pid: 1,
        }
    }

    fn links() -> NodeChange {
        NodeChange::Links {
            node: "s1".into(),
            generation: 1,
        }
    }

    fn names(names: &str) -> Vec<String> {
        names.split(' ').map(str::to_owned).collect()
    }

    fn break_record(
        at_ms: u64,
        kind: &str,
        on: &str,
        resolved: &str,
        changes: Vec<NodeChange>,
    ) -> FaultRecord {
        FaultRecord::Break {
            at_us: at_ms * 1000,
            done_us: at_ms * 1000 + 5,
            fault: format!("h{at_ms}"),
            typed: RawFault {
                verb: kind.into(),
                on: on.into(),
                options: (kind == "drop").then(|| vec![("probability".into(), "50%".into())]),
            },
            words: format!("{kind} {on}"),
            resolved: names(resolved),
            leader: Some("s2".into()),
            changes,
        }
    }

    fn heal_record(at_ms: u64, links: &str, changes: Vec<NodeChange>) -> FaultRecord {
        FaultRecord::Heal {
            at_us: at_ms * 1000,
            done_us: at_ms * 1000 + 5,
            words: "heal all".into(),
            links: names(links),
            changes,
        }
    }

    #[test]
    fn server_that_never_joined_is_left_out() {
        let records = [
            break_record(100, "add", "s4", "s4", Vec::new()),
            break_record(
                200,
                "kill",
                "s1,s4",
                "s1 s4",
                vec![exited("s1"), exited("s4")],
            ),
            break_record(300, "drop", "s2->s4", "s2->s4", vec![links()]),
            break_record(
                400,
                "partition",
                "s2,s4 | s3",
                "s2->s3 s3->s2 s4->s3 s3->s4",
                vec![links()],
            ),
        ];
        let (_, plan) = exported(&records, &[]);
        assert_eq!(plan.faults.len(), 2);
    }

    fn exported(records: &[FaultRecord], messages: &[ChatMessage]) -> (Vec<String>, Plan) {
        let mut names = ServerRenames::initial(&beginning());
        let faults =
            faults::from_records(&paxosctl_engine::system::System::Chat, records, &mut names);
        let text = plan(&beginning(), records, &faults, &names, messages)
            .unwrap_or_else(|errors| panic!("{errors}"));
        let parsed = plans::parse(Path::new("exported.yaml"), &text)
            .unwrap_or_else(|errors| panic!("{errors}\n{text}"));
        let lines = text.lines().skip_while(|line| *line != "faults:").skip(1);
        let lines = lines.take_while(|line| line.starts_with("  - "));
        (lines.map(|line| line.trim().to_owned()).collect(), parsed)
    }

    #[test]
    fn node_faults_use_resolved_nodes_and_recorded_times() {
        let records = [
            break_record(
                60_040,
                "kill",
                "random(2)",
                "s1 s3",
                vec![exited("s1"), exited("s3")],
            ),
            // Had no effect, so it is not exported.
            break_record(
                61_000,
                "kill",
                "s1",
                "s1",
                vec![NodeChange::noop("s1", "it is already down")],
            ),
            break_record(62_060, "restart", "s1", "s1", vec![started("s1")]),
            break_record(
                63_000,
                "restart",
                "s2",
                "s2",
                vec![exited("s2"), started("s2")],
            ),
            break_record(
                64_000,
                "pause",
                "leader",
                "s2",
                vec![NodeChange::Paused { node: "s2".into() }],
            ),
            heal_record(64_020, "", vec![NodeChange::Resumed { node: "s2".into() }]),
        ];
        let (lines, plan) = exported(&records, &[]);
        assert_eq!(
            lines,
            [
                "- {at: 3s, kill: s1, restart_after: 2s}   # kill random(2)",
                "- {at: 3s, kill: s3}   # kill random(2); never healed",
                "- {at: 6s, restart: s2}   # restart s2",
                "- {at: 7s, for: 100ms, pause: s2}   # pause leader",
            ]
        );
        assert_eq!(plan.name, "my-chat-by-hand");
        assert_eq!(plan.cluster.first_leader.map(|leader| leader.0), Some(2));
        // Three seconds of traffic follow the last fault.
        assert_eq!(timeline(&plan).ends_at.as_millis(), 10_000);
    }

    #[test]
    fn link_faults_use_resolved_links_and_last_until_healed() {
        let records = [
            break_record(
                1_000,
                "drop",
                "leader -> followers",
                "s2->s1 s2->s3",
                vec![links()],
            ),
            break_record(
                2_000,
                "partition",
                "s1 | rest",
                "s1->s2 s1->s3 s2->s1 s3->s1",
                vec![links()],
            ),
            break_record(
                3_000,
                "partition",
                "leader | ann",
                "s2->ann ann->s2",
                vec![links()],
            ),
            heal_record(5_000, "h3000", vec![links()]),
            heal_record(6_500, "h1000 h2000", vec![links()]),
        ];
        let (lines, plan) = exported(&records, &[]);
        assert_eq!(
            lines,
            [
                "- {at: 3s, for: 5.5s, drop: {link: [\"s2->s1\", \"s2->s3\"], probability: 50%}}   \
                 # drop leader -> followers",
                "- {at: 4s, for: 4.5s, partition: \"s1 | rest\"}   # partition s1 | rest",
                "- {at: 5s, for: 2s, drop: {link: \"s2<->ann\"}}   # partition leader | ann",
            ]
        );
        assert_eq!(plan.cluster.clients, ["ann"]);
    }

    #[test]
    fn re_added_server_gets_a_new_name() {
        let joined = |node: &str| NodeChange::Joined {
            node: node.into(),
            from: Slot(1),
        };
        let left = NodeChange::Left {
            node: "s2".into(),
            from: Slot(1),
        };
        let records = [
            break_record(1_000, "remove", "leader", "s2", vec![left]),
            break_record(2_000, "add", "s2", "s2", vec![joined("s2")]),
            break_record(3_000, "kill", "s2", "s2", vec![exited("s2")]),
            break_record(
                4_000,
                "partition",
                "s2 | s3",
                "s2->s3 s3->s2",
                vec![links()],
            ),
            break_record(5_000, "add", "s4", "s4", vec![joined("s4")]),
        ];
        let (lines, plan) = exported(&records, &[]);
        assert_eq!(
            lines,
            [
                "- {at: 3s, remove: s2}   # remove leader",
                "- {at: 4s, add: s4}   # add s2",
                "- {at: 5s, kill: s4}   # kill s2; never healed",
                "- {at: 6s, drop: {link: \"s4<->s3\"}}   # partition s2 | s3; never healed",
                "- {at: 7s, add: s5}   # add s4",
            ]
        );
        assert_eq!(plan.cluster.servers, 3);
        assert!(
            plan.source
                .contains("# s4 in this plan was s2\n# s5 in this plan was s4\n")
        );
    }

    #[test]
    fn any_message_text_round_trips() {
        let records = [break_record(60_000, "kill", "s1", "s1", vec![exited("s1")])];
        let odd = "\u{0}\u{7}\u{7f}\u{85}\u{9f}\u{2028}\u{feff}\u{ffff}\u{1f600}\\ \"': #~ {[%@`";
        let message = ChatMessage {
            at_us: 60_000_000,
            name: "ann".into(),
            text: odd.into(),
        };
        let (_, plan) = exported(&records, &[message]);
        let is_exported = plan
            .traffic
            .iter()
            .any(|traffic| matches!(&traffic.what, plans::TrafficAction::Say { text, .. } if text == odd));
        assert!(is_exported, "{:?}", plan.traffic);
    }

    #[test]
    fn messages_within_the_span_are_exported() {
        let records = [break_record(60_000, "kill", "s1", "s1", vec![exited("s1")])];
        let message = |at_ms: u64, text: &str| ChatMessage {
            at_us: at_ms * 1000,
            name: "ann".into(),
            text: text.into(),
        };
        let all = [
            message(1_000, "long ago"),
            message(61_200, "is \"it\" down: #1?"),
            message(90_000, "late"),
        ];
        let (_, plan) = exported(&records, &all);
        let sent: Vec<String> = plan
            .traffic
            .iter()
            .map(|traffic| format!("{:?} {:?}", traffic.at, traffic.what))
            .filter(|line| line.contains("ann"))
            .collect();
        assert_eq!(sent.len(), 1, "{sent:?}");
        assert!(sent[0].starts_with("4.2s "), "{sent:?}");
        assert_eq!(plan.cluster.clients, ["ann"]);
    }
}
