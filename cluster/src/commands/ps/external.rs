//! `ps` for an external system: queries its supervisor.

use paxosctl_engine::under_test::clock_offset;
use paxosctl_text::{message, sanitize};

use super::super::services::ServiceNames;
use super::StatusReport;
use super::json::NodeJson;
use crate::backend::external::{NodeSummary, ServerStatus};
use crate::output::{columns, wide_columns};
use crate::process::last_lines;
use crate::state::{Clusters, SupervisedCluster};
use crate::supervisor::ClusterStatus;

/// Smaller clock skew is not reported.
const MIN_SKEW_US: i64 = 1000;

pub(super) fn status_report(
    clusters: &Clusters,
    cluster: &SupervisedCluster,
    status: ClusterStatus,
) -> StatusReport {
    let (seen, faults) = (status.external, status.faults);
    let mut notes = Vec::new();
    if seen.status.has_leader && seen.status.leader.is_none() {
        notes.push("there is no leader".to_owned());
    }
    for server in &seen.status.servers {
        if server.clock_ahead_us.abs() >= MIN_SKEW_US {
            let off = clock_offset(server.clock_ahead_us / 1000 * 1000);
            notes.push(format!("the clock of {} is skewed by {off}", server.name));
        }
        for process in &server.processes {
            let Some(status) = &process.ended else {
                continue;
            };
            let name = &process.name;
            notes.push(match faults.iter().any(|fault| fault.keeps_down(name)) {
                true => format!("{name} is down after a manual fault ({status})"),
                false => format!("{name} exited unexpectedly: {}", sanitize(status)),
            });
            let file = match name.split_once('/') {
                Some((_, process)) => format!("{process}.log"),
                None => "output.log".to_owned(),
            };
            let lines = last_lines(&cluster.nodes.join(&server.name).join(file), 1);
            let lines = lines.iter().map(|lines| message(lines));
            notes.extend(lines.map(|lines| format!("last output of {name}: {lines}")));
        }
    }
    // The status is still useful if the cluster's record is unreadable.
    let services = ServiceNames::load(clusters, &cluster.name).unwrap_or_default();
    let servers = (seen.status.servers.iter()).map(|server| {
        let group = services.group(&server.name);
        // The system's leader probe says nothing about the servers of other groups.
        let of_system = Some(&seen.status.leader).filter(|leader| {
            seen.status.has_leader && leader.as_ref().is_none_or(|it| services.group(it) == group)
        });
        let of_role = group.and_then(|group| seen.role_leaders.get(&group));
        server_node(server, of_role.or(of_system))
    });
    let nodes = servers.chain(seen.nodes.iter().filter_map(sidecar_node));
    let nodes: Vec<NodeJson> = nodes
        .map(|node| NodeJson {
            service: services.service(&node.name),
            group: services.group(&node.name),
            published: (seen.published.iter())
                .filter(|mapping| mapping.node == node.name)
                .cloned()
                .collect(),
            ..node
        })
        .collect();
    StatusReport {
        system: Some(cluster.system.clone()),
        table: table(&nodes),
        nodes,
        faults,
        hits_header: "PACKETS AFFECTED",
        hits: seen.hits,
        notes,
    }
}

/// One row per node. The columns of groups, services and published ports appear only if a node has one.
fn table(nodes: &[NodeJson]) -> String {
    let has_services = nodes.iter().any(|node| node.service.is_some());
    let mut header = vec![
        "NODE", "STATE", "ROLE", "ADDRESS", "PID", "UPTIME", "RESTARTS",
    ];
    if has_services {
        header.insert(1, "SERVICE");
    }
    let has_groups = nodes.iter().any(|node| node.group.is_some());
    if has_groups {
        header.insert(1, "GROUP");
    }
    let has_ports = nodes.iter().any(|node| !node.published.is_empty());
    if has_ports {
        header.push("PUBLISHED");
    }
    let rows = nodes.iter().map(|node| {
        let mut row = row(node);
        if has_services {
            row.insert(1, sanitize(node.service.as_deref().unwrap_or("-")));
        }
        if has_groups {
            row.insert(1, sanitize(node.group.as_deref().unwrap_or("-")));
        }
        if has_ports {
            let mappings = node.published.iter();
            let mappings = mappings.map(|mapping| format!("{}->{}", mapping.address, mapping.port));
            row.push(mappings.collect::<Vec<_>>().join(", "));
        }
        row
    });
    match has_ports {
        // Addresses are copied, so they must not wrap.
        true => wide_columns(&header, rows),
        false => columns(&header, rows),
    }
}

/// `probed` is the answer of the leader probe that covers the server, if there is such a probe.
fn server_node(server: &ServerStatus, probed: Option<&Option<String>>) -> NodeJson {
    let is_up = server.is_up();
    let running = server.processes.iter().filter(|one| one.ended.is_none());
    NodeJson {
        name: server.name.clone(),
        kind: "server",
        state: server.state().to_owned(),
        role: probed
            .filter(|_| is_up && !server.is_starting)
            .map(|leader| match leader {
                Some(leader) if *leader == server.name => "leader",
                Some(_) => "follower",
                None => "no leader",
            }),
        address: Some(server.address.clone()),
        pids: running.filter_map(|process| process.pid).collect(),
        uptime_ms: is_up.then_some(server.up_ms),
        restarts: Some(server.restarts),
        ..NodeJson::default()
    }
}

/// `None` for a server.
fn sidecar_node(node: &NodeSummary) -> Option<NodeJson> {
    Some(NodeJson {
        name: node.name.clone(),
        kind: "sidecar",
        state: node.sidecar_state.clone()?,
        address: Some(node.address.clone()),
        restarts: Some(node.restarts),
        ..NodeJson::default()
    })
}

fn row(node: &NodeJson) -> Vec<String> {
    let pids: Vec<String> = node.pids.iter().map(u32::to_string).collect();
    let role = node.role.or((node.kind == "sidecar").then_some(node.kind));
    let cells = [
        Some(node.name.clone()),
        Some(node.state.clone()),
        role.map(str::to_owned),
        node.address.clone(),
        (!pids.is_empty()).then(|| pids.join(", ")),
        node.uptime_ms.map(|ms| format_uptime(ms / 1000)),
        node.restarts.map(|count| count.to_string()),
    ];
    let cells = cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned()));
    cells.into()
}

/// Formats a duration: `12 s`, `3 min 5 s`, `2 h 10 min`, `3 d 4 h`.
fn format_uptime(seconds: u64) -> String {
    let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, _) => format!("{minutes} min {} s", seconds % 60),
        (0, _, _) => format!("{hours} h {} min", minutes % 60),
        _ => format!("{days} d {} h", hours % 24),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::external::ProcessStatus;

    fn server(name: &str, ended: &[Option<&str>]) -> ServerStatus {
        let processes = ended.iter().zip(70..).map(|(ended, pid)| ProcessStatus {
            is_paused: false,
            name: format!("{name}/{pid}"),
            pid: Some(pid),
            ended: ended.map(str::to_owned),
        });
        ServerStatus {
            name: name.into(),
            address: "10.77.0.1".into(),
            paused: false,
            is_starting: false,
            is_stopping: false,
            up_ms: 65_900,
            restarts: 2,
            clock_ahead_us: 0,
            processes: processes.collect(),
        }
    }

    #[test]
    fn row_shows_server_state() {
        let leader = Some("s1".to_owned());
        let row_of = |server: &ServerStatus| row(&server_node(server, Some(&leader))).join("|");
        let s1 = server("s1", &[None, None]);
        assert_eq!(row_of(&s1), "s1|up|leader|10.77.0.1|70, 71|1 min 5 s|2");
        let half = server("s2", &[None, Some("exit 1")]);
        assert_eq!(
            row_of(&half),
            "s2|partly up|follower|10.77.0.1|70|1 min 5 s|2"
        );
        let down = server("s3", &[Some("signal 9")]);
        assert_eq!(row_of(&down), "s3|down|-|10.77.0.1|-|-|2");
        let starting = ServerStatus {
            is_starting: true,
            ..s1.clone()
        };
        assert_eq!(
            row_of(&starting),
            "s1|starting|-|10.77.0.1|70, 71|1 min 5 s|2"
        );
        let paused = ServerStatus { paused: true, ..s1 };
        assert!(row_of(&paused).starts_with("s1|paused|leader|"));
    }

    #[test]
    fn uptime_has_two_units() {
        let lengths = [59, 60, 3_600, 90_000].map(format_uptime);
        assert_eq!(lengths, ["59 s", "1 min 0 s", "1 h 0 min", "1 d 1 h"]);
    }
}
