//! `ps` for the chat: queries its servers' statuses.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use paxosctl_node::wire::{ClusterKey, ServerStatus};

use super::StatusReport;
use super::json::{NodeJson, PaxosJson};
use crate::backend::chat::BALANCER;
use crate::exit::Failure;
use crate::output::columns;
use crate::process::{STDERR_FILE, last_lines};
use crate::state::{RunningCluster, RunningNode};
use crate::status_client::{ObserverError, StatusClient};
use crate::supervisor::ClusterStatus;

const STATUS_TIMEOUT: Duration = Duration::from_millis(1000);

/// Result of probing one node.
#[derive(Debug)]
enum NodeProbe {
    Down,
    Paused,
    /// A running node that is not a server.
    Up,
    Server(Box<ServerStatus>),
    /// The process that `up` started is gone and another responds instead: the server was restarted manually.
    StartedManually(Box<ServerStatus>),
    Unresponsive(ObserverError),
}

pub(super) fn status_report(
    cluster: &RunningCluster,
    status: ClusterStatus,
) -> Result<StatusReport, Failure> {
    let key = cluster.key()?;
    let probe = probe_all(cluster, key);
    let nodes = cluster.nodes.iter().zip(&probe);
    let notes: Vec<String> = nodes
        .filter_map(|(node, probe)| remark(node, probe, key))
        .collect();
    Ok(StatusReport {
        system: None,
        table: table(&cluster.nodes, &probe),
        nodes: (cluster.nodes.iter().zip(&probe))
            .map(|(node, probe)| node_json(node, probe))
            .collect(),
        faults: status.faults,
        hits_header: "MESSAGES AFFECTED",
        hits: hits(&probe),
        notes,
    })
}

/// A remark on a node, to print below the table.
fn remark(node: &RunningNode, probe: &NodeProbe, key: ClusterKey) -> Option<String> {
    let name = &node.name;
    match probe {
        NodeProbe::Unresponsive(error) => Some(format!("{name} does not respond: {error}")),
        NodeProbe::Server(status) | NodeProbe::StartedManually(status) if !status.voting => {
            let mut observer = StatusClient::connect(node.address?, key, STATUS_TIMEOUT).ok()?;
            let reason = observer.standing().ok()??;
            Some(format!("{name} does not vote: {reason}"))
        }
        NodeProbe::Down => {
            let line = last_lines(&node.dir.join(STDERR_FILE), 1).pop()?;
            Some(format!("last output of {name}: {line}"))
        }
        _ => None,
    }
}

/// Probes all nodes concurrently.
fn probe_all(cluster: &RunningCluster, key: ClusterKey) -> Vec<NodeProbe> {
    let alive: Vec<String> = cluster
        .processes()
        .iter()
        .map(|process| process.name().to_owned())
        .collect();
    thread::scope(|scope| {
        let threads: Vec<_> = cluster
            .nodes
            .iter()
            .map(|node| {
                let is_alive = alive.contains(&node.name);
                scope.spawn(move || probe_node(node, is_alive, key))
            })
            .collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or(NodeProbe::Down))
            .collect()
    })
}

fn probe_node(node: &RunningNode, is_alive: bool, key: ClusterKey) -> NodeProbe {
    if is_alive && node.identity.is_stopped() {
        return NodeProbe::Paused;
    }
    let Some(address) = node.address.filter(|_| node.name != BALANCER) else {
        return if is_alive {
            NodeProbe::Up
        } else {
            NodeProbe::Down
        };
    };
    let status = StatusClient::connect(address, key, STATUS_TIMEOUT)
        .and_then(|mut observer| observer.status());
    match (status, is_alive) {
        (Ok(status), true) => NodeProbe::Server(Box::new(status)),
        (Ok(status), false) if status.server.to_string() == node.name => {
            NodeProbe::StartedManually(Box::new(status))
        }
        (Err(error), true) => NodeProbe::Unresponsive(error),
        (_, false) => NodeProbe::Down,
    }
}

fn table(nodes: &[RunningNode], probe: &[NodeProbe]) -> String {
    columns(
        &[
            "NODE", "STATE", "PID", "ADDRESS", "ROLE", "BALLOT", "CHOSEN", "MESSAGES", "CLIENTS",
        ],
        nodes
            .iter()
            .zip(probe)
            .map(|(node, probe)| row(node, probe)),
    )
}

/// Number of messages affected by each link fault, summed over the servers.
fn hits(probe: &[NodeProbe]) -> BTreeMap<String, u64> {
    let statuses = probe.iter().filter_map(|probe| match probe {
        NodeProbe::Server(status) | NodeProbe::StartedManually(status) => Some(status),
        _ => None,
    });
    let mut hits = BTreeMap::new();
    for count in statuses.flat_map(|status| &status.link_counts) {
        *hits.entry(count.rule.clone()).or_default() += count.hits;
    }
    hits
}

fn row(node: &RunningNode, probe: &NodeProbe) -> Vec<String> {
    let (state, pid) = match probe {
        NodeProbe::Down => ("down", "-".to_owned()),
        NodeProbe::Paused => ("paused", node.identity.pid.to_string()),
        NodeProbe::StartedManually(_) => ("up", "unknown".to_owned()),
        _ => ("up", node.identity.pid.to_string()),
    };
    let address = node
        .address
        .map_or_else(|| "-".to_owned(), |address| address.to_string());
    let mut row = vec![node.name.clone(), state.into(), pid, address];
    match probe {
        NodeProbe::Server(status) | NodeProbe::StartedManually(status) => {
            let clients: Vec<&str> = status
                .clients
                .iter()
                .map(|client| client.name.as_str())
                .collect();
            row.extend([
                role(status).to_owned(),
                status.promised.to_string(),
                status.chosen.to_string(),
                status.messages.to_string(),
                match clients.len() {
                    0 => "0".to_owned(),
                    count => format!("{count} ({})", clients.join(", ")),
                },
            ]);
        }
        NodeProbe::Up => row.push(node.name.clone()),
        NodeProbe::Unresponsive(_) => row.push("no response".into()),
        NodeProbe::Down | NodeProbe::Paused => row.push("-".into()),
    }
    row.resize(9, "-".into());
    row
}

fn node_json(node: &RunningNode, probe: &NodeProbe) -> NodeJson {
    let status = match probe {
        NodeProbe::Server(status) | NodeProbe::StartedManually(status) => Some(status),
        _ => None,
    };
    let has_known_pid = !matches!(probe, NodeProbe::Down | NodeProbe::StartedManually(_));
    NodeJson {
        name: node.name.clone(),
        kind: if node.name == BALANCER {
            "balancer"
        } else {
            "server"
        },
        state: match probe {
            NodeProbe::Down => "down",
            NodeProbe::Paused => "paused",
            _ => "up",
        }
        .to_owned(),
        role: status.map(|status| role(status)),
        address: node.address.map(|address| address.to_string()),
        pids: Vec::from_iter(has_known_pid.then_some(node.identity.pid)),
        paxos: status.map(|status| PaxosJson {
            ballot: status.promised.to_string(),
            chosen: status.chosen.0,
            messages: status.messages,
            clients: status.clients.iter().map(|one| one.name.clone()).collect(),
        }),
        ..NodeJson::default()
    }
}

fn role(status: &ServerStatus) -> &'static str {
    if !status.voting {
        return "not voting";
    }
    match status.leader.and_then(|ballot| ballot.owner()) {
        Some(leader) if leader == status.server => "leader",
        Some(_) => "follower",
        None => "no leader",
    }
}

#[cfg(test)]
mod tests {
    use paxosctl_faults::ServerId;
    use paxosctl_node::ids::{Ballot, ClientId, Slot};
    use paxosctl_node::wire::{ClientInfo, LinkCount};

    use super::super::link_fault_table;
    use super::*;
    use crate::process::Identity;
    use crate::supervisor::ManualFault;

    fn node(name: &str) -> RunningNode {
        RunningNode {
            name: name.into(),
            address: "127.0.0.1:7001".parse().ok(),
            dir: "nodes".into(),
            identity: Identity {
                pid: 77,
                start_ticks: 1,
            },
        }
    }

    fn status(server: u16) -> ServerStatus {
        let ballot = Ballot::new(3, ServerId(1));
        ServerStatus {
            server: ServerId(server),
            incarnation: 5,
            voting: true,
            promised: ballot,
            leader: Some(ballot),
            majority: true,
            chosen: Slot(12),
            syncs: 0,
            messages: 9,
            clients: vec![ClientInfo {
                client: ClientId(1),
                name: "ann".into(),
            }],
            links: 0,
            link_counts: Vec::new(),
        }
    }

    #[test]
    fn active_faults_show_hit_counts() {
        let mut fault = ManualFault::default();
        fault.id = "h2".parse().expect("an id");
        fault.description = "drop s1->s2".into();
        let mut probe = Vec::new();
        for (server, hits) in [(1, 3), (2, 4)] {
            let mut status = status(server);
            let count = |rule: &str, hits| LinkCount {
                rule: rule.into(),
                hits,
            };
            status.link_counts = vec![count("h2", hits), count("h1", 50)];
            probe.push(NodeProbe::Server(Box::new(status)));
        }
        assert_eq!(
            link_fault_table(&[&fault], "MESSAGES AFFECTED", &hits(&probe)),
            "NETWORK FAULT  DESCRIPTION  MESSAGES AFFECTED\nh2             drop s1->s2  7\n"
        );
    }

    #[test]
    fn row_shows_node_state() {
        let leads = row(&node("s1"), &NodeProbe::Server(Box::new(status(1))));
        assert_eq!(
            leads,
            [
                "s1",
                "up",
                "77",
                "127.0.0.1:7001",
                "leader",
                "3.s1",
                "12",
                "9",
                "1 (ann)"
            ]
        );
        let mut empty_disk = status(2);
        empty_disk.voting = false;
        empty_disk.clients.clear();
        let row_of = |probe| row(&node("s2"), &probe);
        assert_eq!(
            row_of(NodeProbe::Server(Box::new(empty_disk)))[4],
            "not voting"
        );
        assert_eq!(
            row_of(NodeProbe::Server(Box::new(status(2))))[4],
            "follower"
        );
        assert_eq!(
            row_of(NodeProbe::StartedManually(Box::new(status(2))))[1..5],
            ["up", "unknown", "127.0.0.1:7001", "follower"]
        );
        assert_eq!(
            row_of(NodeProbe::Paused)[1..5],
            ["paused", "77", "127.0.0.1:7001", "-"]
        );
        assert_eq!(row_of(NodeProbe::Down)[1..3], ["down", "-"]);
        assert_eq!(row_of(NodeProbe::Down).len(), 9);
    }
}
