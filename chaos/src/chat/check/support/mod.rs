//! Builder of synthetic chat histories: it describes a correct run, which a test then corrupts in one place.

mod expect;
mod plan;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_faults::link::{LinkFault, Rule, Side};
use paxosctl_node::event::{Acceptance, Event};
use paxosctl_node::ids::{Ballot, ClientId, Slot};
use paxosctl_node::value::{Command, Value};
use paxosctl_node::wire::LinkCount;

use crate::fault::{FaultKind, FaultSpec, NodeSelector, Selector};
use crate::plan::{Fault, Load, Plan, Traffic, TrafficAction};
use crate::saved::history::{self, ActionLine, FaultStep, Line, Phase, RunHeader};
use crate::saved::result::RunResult;
use crate::under_test::{Action, LogSource, NodeChange};

pub(crate) use expect::*;

/// A history under construction. Every message takes 10 ms from sending to delivery everywhere.
#[derive(Clone)]
pub(crate) struct TestHistory {
    pub lines: Vec<Line>,
    pub plan: Plan,
    pub now_us: u64,
    pub ballot: Ballot,
    /// Final log of each server.
    pub logs: Vec<Vec<Value>>,
    clients: Vec<String>,
    seqs: Vec<u64>,
    index: u64,
    generation: u64,
}

/// Send and acknowledgement times of a message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MessageTimes {
    pub sent_us: u64,
    pub acked_us: u64,
}

pub(crate) fn client(number: u64) -> ClientId {
    ClientId(number)
}

pub(crate) fn command(client: u64, seq: u64, name: &str, text: &str) -> Command {
    Command {
        client: ClientId(client),
        seq,
        name: name.to_string(),
        at_ms: 0,
        text: text.to_string(),
    }
}

pub(crate) fn node(at_us: u64, name: &str, event: Event) -> Line {
    Line::Node {
        at_us,
        node: name.to_string(),
        what: event,
    }
}

impl TestHistory {
    /// Servers s1 … sN, led by s1, with the clients ann (1) and bob (2).
    pub fn new(servers: u16) -> TestHistory {
        TestHistory::with_clients(servers, &["ann", "bob"])
    }

    /// Clients get the ids 1, 2, … in their order.
    pub fn with_clients(servers: u16, clients: &[&str]) -> TestHistory {
        let names: Vec<String> = clients.iter().map(|name| name.to_string()).collect();
        let ballot = Ballot::new(1, ServerId(1));
        let mut story = TestHistory {
            lines: vec![Line::Run(RunHeader {
                version: history::VERSION,
                plan: "story".to_string(),
                seed: 7,
                servers: (1..=servers).map(|number| format!("s{number}")).collect(),
                formed_with: None,
                clients: names.clone(),
                command: "paxosctl run plans/story.yaml --seed 7".to_string(),
                world: Default::default(),
                system: None,
                planted: None,
            })],
            plan: plan::without_traffic(servers, names.clone()),
            now_us: 0,
            ballot,
            logs: vec![Vec::new(); usize::from(servers)],
            seqs: vec![0; names.len()],
            clients: names,
            index: 0,
            generation: 0,
        };
        for number in 1..=servers {
            let name = format!("s{number}");
            story.lines.push(node(
                0,
                &name,
                Event::Started {
                    pid: 100 + u32::from(number),
                    links: 0,
                },
            ));
            story.lines.push(node(
                0,
                &name,
                Event::Recovered {
                    promised: Ballot::ZERO,
                    accepted: Vec::new(),
                    chosen: Slot(0),
                    incarnation: u64::from(number),
                    formed: false,
                    cut_bytes: 0,
                },
            ));
            story.lines.push(node(0, &name, Event::Formed));
            story.lines.push(node(0, &name, Event::Promised { ballot }));
        }
        let leading = Event::Leading {
            ballot,
            promised_by: (1..=servers).map(ServerId).collect(),
            after: Slot(0),
        };
        story.lines.push(node(0, "s1", leading));
        for (index, name) in story.clients.clone().iter().enumerate() {
            let joined = Event::Joined {
                client: ClientId(index as u64 + 1),
                name: name.clone(),
                server: ServerId(1 + index as u16 % servers),
            };
            story.lines.push(node(0, name, joined));
        }
        story.lines.push(Line::Phase {
            at_us: 0,
            phase: Phase::Run,
        });
        story
    }

    /// Adds a message 100 ms later, which all servers store and all clients receive.
    pub fn say(&mut self, name: &str, text: &str) -> MessageTimes {
        let servers: Vec<usize> = (0..self.logs.len()).collect();
        self.say_to(name, text, &servers)
    }

    /// Like `say`, but only these servers (zero-based) store the message.
    pub fn say_to(&mut self, name: &str, text: &str, servers: &[usize]) -> MessageTimes {
        self.now_us += 100_000;
        let sent_us = self.now_us;
        let (id, seq) = self.record_say(name, text, sent_us);
        let slot = Slot(self.logs[servers[0]].len() as u64 + 1);
        self.index += 1;
        let value = Value::batch(vec![command(id.0, seq, name, text)]);
        for &server in servers {
            let event = Event::Accepted(Acceptance {
                ballot: self.ballot,
                slot,
                digest: value.digest(),
            });
            self.lines.push(node(
                sent_us + 1_000 + server as u64,
                &format!("s{}", server + 1),
                event,
            ));
            self.logs[server].push(value.clone());
        }
        let acked_us = sent_us + 4_000;
        for &server in servers {
            let at_us = sent_us + 2_000 + 1_000 * server as u64;
            self.lines.push(node(
                at_us,
                &format!("s{}", server + 1),
                Event::Chosen { upto: slot },
            ));
            self.lines.push(node(
                at_us + 500,
                &format!("s{}", server + 1),
                Event::ChosenOnDisk { upto: slot },
            ));
        }
        let acked = Event::Acked {
            client: id,
            seq,
            index: self.index,
            slot,
            server: ServerId(servers[0] as u16 + 1),
        };
        self.lines.push(node(acked_us, name, acked));
        for (index, viewer) in self.clients.clone().iter().enumerate() {
            let event = Event::Delivered {
                client: ClientId(index as u64 + 1),
                index: self.index,
                from: id,
                seq,
                digest: crc32c::crc32c(text.as_bytes()),
            };
            self.lines.push(node(sent_us + 10_000, viewer, event));
        }
        MessageTimes { sent_us, acked_us }
    }

    /// The value that holds one message of a client.
    pub fn value(client: u64, seq: u64, name: &str, text: &str) -> Value {
        Value::batch(vec![command(client, seq, name, text)])
    }

    /// Adds a message that is sent but never stored or acknowledged.
    pub fn say_unacked(&mut self, name: &str, text: &str) -> u64 {
        self.now_us += 100_000;
        self.record_say(name, text, self.now_us);
        self.now_us
    }

    fn record_say(&mut self, name: &str, text: &str, at_us: u64) -> (ClientId, u64) {
        let index = self
            .clients
            .iter()
            .position(|client| client == name)
            .expect("a client of the story");
        self.seqs[index] += 1;
        let id = ClientId(index as u64 + 1);
        let seq = self.seqs[index];
        self.lines.push(node(
            at_us,
            name,
            Event::Say {
                client: id,
                name: name.to_string(),
                seq,
                at_ms: 0,
                text: text.to_string(),
            },
        ));
        self.plan.traffic.push(Traffic {
            at: Duration::from_micros(at_us),
            line: self.plan.traffic.len() + 1,
            what: TrafficAction::Say {
                client: name.to_string(),
                text: text.to_string(),
                seen_by: Vec::new(),
                within: None,
                learned: Vec::new(),
            },
        });
        (id, seq)
    }

    /// Declares this client to be a load.
    pub fn plan_load(&mut self, name: &str) {
        self.plan.traffic.push(Traffic {
            at: Duration::ZERO,
            line: 1,
            what: TrafficAction::Load {
                name: name.to_string(),
                load: Load {
                    clients: 1,
                    rate: None,
                    arrivals: Default::default(),
                    burst: None,
                    mix: Default::default(),
                    kafka: Default::default(),
                    watch: Default::default(),
                    work: None,
                    bytes: (1, 2),
                    lasts: Duration::from_secs(1),
                    seed: 0,
                },
            },
        });
    }

    /// Plans a fault that is injected once, and returns its id.
    pub fn plan_fault(&mut self, spec: FaultSpec) -> String {
        let id = format!("f{}", self.plan.faults.len() + 1);
        self.plan.faults.push(Fault {
            id: id.clone(),
            line: 1,
            at: Duration::from_micros(self.now_us),
            when: None,
            every: None,
            times: 1,
            lasts: None,
            spec,
            drawn_by: None,
            restores: None,
        });
        id
    }

    /// Adds a fault action with the given changes, 100 ms later and lasting 5 ms.
    pub fn act(
        &mut self,
        fault: &str,
        step: FaultStep,
        planned: &str,
        resolved: &[&str],
        action: Action,
        changes: Vec<NodeChange>,
    ) {
        self.now_us += 100_000;
        self.lines.push(Line::Action(ActionLine {
            call: None,
            at_us: self.now_us,
            done_us: self.now_us + 5_000,
            fault: fault.to_string(),
            firing: 1,
            step,
            planned: planned.to_string(),
            resolved: resolved.iter().map(|name| name.to_string()).collect(),
            action,
            changes,
            error: None,
        }));
    }

    /// Kills nodes, as planned.
    pub fn kill(&mut self, nodes: &[&str]) -> String {
        let names: Vec<String> = nodes.iter().map(|name| name.to_string()).collect();
        let id = self.plan_fault(FaultSpec::new(
            FaultKind::by_name("kill").expect("a kind"),
            Selector::Nodes(NodeSelector::Named(names.clone())),
        ));
        let changes = names
            .iter()
            .map(|node| NodeChange::Exited {
                node: node.clone(),
                status: "signal 9".to_string(),
            })
            .collect();
        let planned = format!("kill {}", nodes.join(","));
        self.act(
            &id,
            FaultStep::Break,
            &planned,
            nodes,
            Action::Kill { nodes: names },
            changes,
        );
        id
    }

    /// Restarts the nodes, with their earlier promise.
    pub fn start(&mut self, fault: &str, nodes: &[&str]) {
        let names: Vec<String> = nodes.iter().map(|name| name.to_string()).collect();
        let changes = names
            .iter()
            .map(|node| NodeChange::Started {
                node: node.clone(),
                pid: 200,
            })
            .collect();
        let planned = format!("kill {}", nodes.join(","));
        self.act(
            fault,
            FaultStep::Heal,
            &planned,
            nodes,
            Action::Start { nodes: names },
            changes,
        );
        for name in nodes {
            let server: usize = name[1..].parse().expect("a server");
            let at_us = self.now_us + 2_000;
            self.lines
                .push(node(at_us, name, Event::Started { pid: 200, links: 0 }));
            let chosen = Slot(self.logs[server - 1].len() as u64);
            self.lines.push(node(
                at_us,
                name,
                Event::Recovered {
                    promised: self.ballot,
                    accepted: Vec::new(),
                    chosen,
                    incarnation: server as u64,
                    formed: true,
                    cut_bytes: 0,
                },
            ));
        }
    }

    /// Partitions the two sides in both directions. An empty side heals the partition.
    pub fn partition(&mut self, fault: &str, left: &[&str], right: &[&str]) {
        self.generation += 1;
        let mut rules = Vec::new();
        for (from, to) in left
            .iter()
            .flat_map(|l| right.iter().flat_map(move |r| [(*l, *r), (*r, *l)]))
        {
            rules.push(Rule {
                id: fault.to_string(),
                from: from.to_string(),
                to: to.to_string(),
                kinds: Vec::new(),
                types: Vec::new(),
                ports: Vec::new(),
                on: Side::Send,
                probability: 1.0,
                what: LinkFault::Drop,
            });
        }
        let step = if rules.is_empty() {
            FaultStep::Heal
        } else {
            FaultStep::Break
        };
        let generation = self.generation;
        let names: Vec<String> = (1..=self.logs.len())
            .map(|number| format!("s{number}"))
            .chain(self.clients.iter().cloned())
            .chain(["balancer".to_string()])
            .collect();
        let changes = names
            .iter()
            .map(|node| NodeChange::Links {
                node: node.clone(),
                generation,
            })
            .collect();
        let resolved: Vec<String> = rules
            .iter()
            .map(|rule| format!("{}->{}", rule.from, rule.to))
            .collect();
        let resolved: Vec<&str> = resolved.iter().map(String::as_str).collect();
        self.act(
            fault,
            step,
            "partition",
            &resolved,
            Action::Links { rules },
            changes,
        );
    }

    /// Makes s1 report a hit count for the fault's current rules.
    pub fn hits(&mut self, fault: &str, hits: u64) {
        let counts = vec![LinkCount {
            rule: fault.to_string(),
            hits,
        }];
        let generation = self.generation;
        self.lines.push(node(
            self.now_us,
            "s1",
            Event::LinkCounts { generation, counts },
        ));
    }

    /// Heals, settles within 20 ms, reads the logs of all servers, ends.
    pub fn finish(mut self) -> TestHistory {
        let at_us = self.now_us + 1_000_000;
        for (after, phase) in [
            Phase::Heal,
            Phase::Drain,
            Phase::Settle,
            Phase::Converged,
            Phase::FinalReads,
        ]
        .into_iter()
        .enumerate()
        {
            self.lines.push(Line::Phase {
                at_us: at_us + after as u64 * 5_000,
                phase,
            });
        }
        for (server, log) in self.logs.iter().enumerate() {
            let server = ServerId(server as u16 + 1);
            self.lines.push(Line::Log {
                server,
                source: LogSource::Served,
                chosen: Slot(log.len() as u64),
            });
            for (index, value) in log.iter().enumerate() {
                self.lines.push(Line::Slot {
                    server,
                    slot: Slot(index as u64 + 1),
                    value: value.clone(),
                });
            }
        }
        self.lines.push(Line::End {
            at_us: at_us + 30_000,
            interrupted: false,
            circumstances: Default::default(),
        });
        self
    }

    /// Changes events of nodes in place.
    pub fn edit(&mut self, mut change: impl FnMut(&str, &mut u64, &mut Event)) {
        for line in &mut self.lines {
            if let Line::Node { at_us, node, what } = line {
                change(node, at_us, what);
            }
        }
    }

    /// Removes the lines for which this holds; there must be at least one.
    pub fn remove(&mut self, mut predicate: impl FnMut(&Line) -> bool) {
        let before = self.lines.len();
        self.lines.retain(|line| !predicate(line));
        assert!(self.lines.len() < before, "nothing was removed");
    }

    /// Inserts a line before the end.
    pub fn insert(&mut self, line: Line) {
        let last = self.lines.len() - 1;
        self.lines.insert(last, line);
    }

    /// Serializes the history.
    pub fn bytes(&self) -> Vec<u8> {
        let mut writer = history::HistoryWriter::new(Vec::new());
        for line in &self.lines {
            writer.write(line).expect("memory");
        }
        writer.finish().expect("memory")
    }

    /// Checks the history after making every server's acceptances match s1's log, so that only errors in the logs
    /// themselves are found.
    pub fn check_logs_only(&self) -> RunResult {
        let mut story = self.clone();
        let log: BTreeMap<Slot, u32> = self
            .lines
            .iter()
            .filter_map(|line| match line {
                Line::Slot {
                    server: ServerId(1),
                    slot,
                    value,
                } => Some((*slot, value.digest())),
                _ => None,
            })
            .collect();
        let mut accepted = BTreeSet::new();
        story.edit(|_, _, event| {
            if let Event::Accepted(acceptance) = event {
                accepted.insert(acceptance.slot);
                if let Some(&digest) = log.get(&acceptance.slot) {
                    acceptance.digest = digest;
                }
            }
        });
        for (&slot, &digest) in log.iter().filter(|(slot, _)| !accepted.contains(slot)) {
            for server in 1..=self.logs.len() {
                let acceptance = Acceptance {
                    ballot: self.ballot,
                    slot,
                    digest,
                };
                let event = Event::Accepted(acceptance);
                story.insert(node(self.now_us, &format!("s{server}"), event));
            }
        }
        story.check()
    }

    /// Serializes the history, reads it back and checks it.
    pub fn check(&self) -> RunResult {
        let parsed = crate::chat::history::read(&self.bytes()[..]).expect("a readable history");
        crate::chat::check::check_run(&parsed, &self.plan)
    }
}
