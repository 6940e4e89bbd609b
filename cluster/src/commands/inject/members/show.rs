//! `members`: lists voters, learners and their disk incarnations.

use std::collections::BTreeSet;

use paxosctl_faults::ServerId;
use paxosctl_node::member_view::MembershipView;
use serde::Serialize;

use super::query_membership;
use crate::exit::{Exit, Failure};
use crate::membership::ServerEndpoints;
use crate::output::{columns, note, print};
use crate::state::Clusters;

/// One server in the listing.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct MemberRow {
    server: String,
    /// `votes`, `learns`, `down`, `removed`.
    state: &'static str,
    /// The membership version in which the server joined; 0 for an initial member.
    #[serde(skip_serializing_if = "Option::is_none")]
    since: Option<u64>,
    /// Disk incarnation, as recorded in the membership.
    #[serde(skip_serializing_if = "Option::is_none")]
    disk: Option<String>,
    /// Number of chosen slots that the server has not learned yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    behind: Option<u64>,
}

/// Output of `--json`.
#[derive(Debug, Serialize)]
struct MembersReport {
    /// Number of membership changes so far.
    version: u64,
    changing: bool,
    servers: Vec<MemberRow>,
}

pub(super) fn show(clusters: &Clusters, name: Option<&str>, json: bool) -> Result<Exit, Failure> {
    let Some(cluster) = clusters.open(name, "`--cluster NAME`")? else {
        note(&clusters.nothing_up(name)?);
        return Ok(Exit::Success);
    };
    let cluster =
        cluster.chat("does not support membership changes; `paxosctl ps` shows its servers")?;
    let endpoints = ServerEndpoints {
        key: cluster.key()?,
        hosts: None,
        places: cluster.server_addresses(),
        paused: BTreeSet::new(),
    };
    let (membership, members) = query_membership(&endpoints)?;
    let removed = cluster.removed();
    let removed = removed.into_iter().map(|(server, _)| server);
    let report = MembersReport {
        version: members.version,
        changing: membership.is_changing(),
        servers: rows(&membership, endpoints.places.keys().copied(), removed),
    };
    if json {
        let mut text = serde_json::to_string(&report).expect("plain text and numbers are JSON");
        text.push('\n');
        return print(&text).map(|()| Exit::Success);
    }
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".into());
    let rows = report.servers.into_iter().map(|row| {
        let number = |number: Option<u64>| or_dash(number.map(|number| number.to_string()));
        vec![
            row.server,
            row.state.to_owned(),
            number(row.since),
            or_dash(row.disk),
            number(row.behind),
        ]
    });
    let header = ["SERVER", "STATE", "SINCE CHANGE", "DISK", "SLOTS BEHIND"];
    print(&columns(&header, rows))?;
    if report.changing {
        note("a membership change is in progress: the previous members still vote");
    }
    Ok(Exit::Success)
}

/// Rows for all members, running servers and removed servers, in ascending order.
fn rows(
    membership: &MembershipView,
    running: impl Iterator<Item = ServerId>,
    removed: impl Iterator<Item = ServerId>,
) -> Vec<MemberRow> {
    let members = membership.members();
    let seat = |server| members.and_then(|members| members.voter(server));
    let present: BTreeSet<ServerId> = members
        .into_iter()
        .flat_map(|members| members.servers())
        .chain(running)
        .collect();
    let gone: BTreeSet<ServerId> = removed.collect();
    let all = present.union(&gone);
    let row = |&server: &ServerId| MemberRow {
        server: server.to_string(),
        state: match membership.report_from(server) {
            _ if !present.contains(&server) => "removed",
            None => "down",
            Some(_) if membership.votes(server) => "votes",
            Some(_) => "learns",
        },
        since: seat(server).map(|seat| seat.since),
        disk: seat(server).map(|seat| format!("{:016x}", seat.incarnation)),
        behind: membership
            .report_from(server)
            .map(|response| membership.chosen().0 - response.status.chosen.0),
    };
    all.map(row).collect()
}
