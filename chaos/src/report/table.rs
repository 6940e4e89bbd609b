//! Format-independent tables of a result: terminal, Markdown and HTML show the same cells.

use serde::Serialize;

use super::document::Verbosity;
use super::text::{count, sanitize, time, timestamp};
use crate::saved::result::{
    CheckResult, ClientRow, ErrorRow, FaultRow, MemberRow, Outcome, ReplicaRow, RunResult, titled,
};

/// One table.
#[derive(Debug, Serialize)]
pub struct ReportTable {
    pub title: &'static str,
    pub header: Vec<&'static str>,
    /// Indexes of the numeric, right-aligned columns.
    pub right: Vec<usize>,
    /// Indexes of the columns of long texts, which may be wrapped.
    pub wraps: Vec<usize>,
    pub rows: Vec<Vec<TableCell>>,
}

/// One cell. The text has no control characters.
#[derive(Debug, Serialize)]
pub struct TableCell {
    pub text: String,
    pub tone: Tone,
}

/// The semantic colour of a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Tone {
    Plain,
    Good,
    Doubt,
    Bad,
    Faint,
    Accent,
}

impl ReportTable {
    /// A table without a title or colours. `right` are its numeric columns.
    pub(super) fn plain<const N: usize>(
        header: [&'static str; N],
        right: &[usize],
        rows: impl Iterator<Item = [String; N]>,
    ) -> ReportTable {
        ReportTable {
            title: "",
            header: header.to_vec(),
            right: right.to_vec(),
            wraps: (0..N).filter(|column| !right.contains(column)).collect(),
            rows: rows
                .map(|row| row.iter().map(|text| cell(text)).collect())
                .collect(),
        }
    }
}

/// All tables that have rows, in the order in which they are shown.
pub(crate) fn all_tables(result: &RunResult) -> Vec<ReportTable> {
    [
        checks(result, &result.checks),
        super::stacks::table(&result.stacks(), Verbosity::Page),
        replicas(result),
        faults(&result.faults),
        effects(&result.faults),
        links(&result.faults),
        super::calls::table(result),
        clients(result),
        errors(&result.errors),
        result.code_table(usize::MAX),
    ]
    .into_iter()
    .filter(|table| !table.rows.is_empty())
    .collect()
}

/// The table of these checks of `result`. A violated check shows its damage before what it examined.
fn checks<'a>(
    result: &RunResult,
    checks: impl IntoIterator<Item = &'a CheckResult>,
) -> ReportTable {
    let rows = checks.into_iter().map(|check| {
        let (label, tone) = match check.outcome {
            Outcome::Holds => ("holds", Tone::Good),
            Outcome::Violated => ("VIOLATED", Tone::Bad),
            Outcome::Inconclusive => ("inconclusive", Tone::Doubt),
            Outcome::NotJudged => ("–", Tone::Faint),
        };
        let details = match result.damage(&check.property) {
            None => check.evidence.clone(),
            // Repeating the total adds nothing.
            Some(damage) if damage.counts().replace(',', "").ends_with(&check.evidence) => {
                damage.sentence()
            }
            Some(damage) => format!("{} (checked: {})", damage.sentence(), check.evidence),
        };
        vec![
            cell(&titled(&check.property)),
            toned_cell(label, tone),
            cell(&details),
        ]
    });
    ReportTable {
        title: "Checks",
        header: vec!["check", "result", "details"],
        right: vec![],
        wraps: vec![0, 2],
        rows: rows.collect(),
    }
}

/// These checks with their numbers of comparisons. A result of a release that did not count has no such column.
pub(crate) fn checks_with_comparisons(result: &RunResult, listed: &[&CheckResult]) -> ReportTable {
    let mut table = checks(result, listed.iter().copied());
    let counts = listed.iter();
    let counts = counts.map(|check| result.comparisons(&check.property));
    if counts.clone().any(|comparisons| comparisons.is_some()) {
        table.right.push(table.header.len());
        table.header.push("comparisons");
        for (row, comparisons) in table.rows.iter_mut().zip(counts) {
            let text = comparisons.map_or_else(String::new, |number| number.to_string());
            row.push(cell(&text));
        }
    }
    table
}

/// The servers at the end of the run.
pub(crate) fn replicas(result: &RunResult) -> ReportTable {
    match result.is_chat() {
        true => chat_replicas(&result.replicas),
        false => with_roles(servers(result), result),
    }
}

/// Adds a column with each server's role or shard, if the system has any.
fn with_roles(mut table: ReportTable, result: &RunResult) -> ReportTable {
    if result.groups.is_empty() {
        return table;
    }
    table.header.insert(1, "role");
    table.right.iter_mut().for_each(|column| *column += 1);
    for (cells, row) in table.rows.iter_mut().zip(&result.replicas) {
        let group = result
            .groups
            .iter()
            .find(|it| it.servers.contains(&row.server));
        cells.insert(1, cell(group.map_or("", |group| &group.name)));
    }
    table
}

/// The table of an external system's servers.
fn servers(result: &RunResult) -> ReportTable {
    let (rows, faults) = (&result.replicas, &result.faults);
    let is_starting =
        |row: &ReplicaRow| (faults.iter()).any(|fault| fault.never_ready.contains(&row.server));
    let has_leader = rows.iter().any(|row| row.led_us.is_some());
    // A command does not say which server answered it.
    let has_responses = !result.traffic.counts_commands;
    let cells = |row: &ReplicaRow| {
        let mut cells = vec![
            cell(&row.server),
            match row.is_up() && is_starting(row) {
                true => toned_cell("starting", Tone::Doubt),
                false => state(row),
            },
            cell(&row.restarts.to_string()),
        ];
        cells.extend(has_responses.then(|| cell(&row.answered.unwrap_or_default().to_string())));
        cells.extend(has_leader.then(|| cell(&time_as_leader(row, result))));
        cells
    };
    let mut header = vec!["server", "state", "restarts"];
    header.extend(has_responses.then_some("responses"));
    header.extend(has_leader.then_some("time as leader"));
    ReportTable {
        title: "Servers",
        header,
        right: vec![2, 3, 4],
        wraps: vec![],
        rows: rows.iter().map(cells).collect(),
    }
}

/// A dash for a role or shard in which no leader was seen: the probe may not cover it.
fn time_as_leader(row: &ReplicaRow, result: &RunResult) -> String {
    let led = time(row.led_us.unwrap_or_default());
    let Some(group) = (result.groups.iter()).find(|it| it.servers.contains(&row.server)) else {
        return led;
    };
    let mut leaders = result.replicas.iter().filter(|it| it.led_us > Some(0));
    match result.leader_keys.get(&group.name) {
        _ if !leaders.any(|it| group.servers.contains(&it.server)) => "–".to_owned(),
        Some(key) => format!("{led} for key {key}"),
        None => led,
    }
}

fn state(row: &ReplicaRow) -> TableCell {
    let tone = match row.is_up() {
        true => Tone::Good,
        false => Tone::Doubt,
    };
    toned_cell(&row.state, tone)
}

fn chat_replicas(rows: &[ReplicaRow]) -> ReportTable {
    let first = rows.iter().find_map(|row| row.digest.as_ref());
    let has_changed = rows.iter().any(|row| !row.member.is_empty());
    let cells = |row: &ReplicaRow| {
        let same = if row.digest.as_ref() == first {
            Tone::Good
        } else {
            Tone::Bad
        };
        let lag = match row.worst_lag_slots {
            0 => "0".to_string(),
            slots => count(slots, "slot"),
        };
        // An unread log has no counts.
        let count_cell = |number: u64| match row.digest {
            Some(_) => cell(&number.to_string()),
            None => cell("–"),
        };
        let mut cells = vec![
            cell(&row.server),
            state(row),
            count_cell(row.slots),
            count_cell(row.messages),
            toned_cell(row.digest.as_deref().unwrap_or("–"), same),
            cell(&row.restarts.to_string()),
            cell(&lag),
        ];
        cells.extend(has_changed.then(|| cell(&membership(&row.member))));
        cells
    };
    let mut header = vec![
        "server",
        "state",
        "slots",
        "messages",
        "log digest",
        "restarts",
        "max lag",
    ];
    header.extend(has_changed.then_some("member"));
    ReportTable {
        title: "Replicas",
        header,
        right: vec![2, 3, 5, 6],
        wraps: has_changed.then_some(7).into_iter().collect(),
        rows: rows.iter().map(cells).collect(),
    }
}

/// Formats membership periods: `from 2.3 s to 8 s`. Each period after the first has a new disk.
fn membership(rows: &[MemberRow]) -> String {
    let (Some(first), Some(last)) = (rows.first(), rows.last()) else {
        return "never".to_owned();
    };
    let mut parts = Vec::new();
    if first.from_us > 0 {
        parts.push(format!("from {}", timestamp(first.from_us)));
    }
    let again = rows[1..].iter();
    parts.extend(again.map(|row| format!("new disk {}", timestamp(row.from_us))));
    parts.extend(last.to_us.map(|to_us| format!("to {}", timestamp(to_us))));
    match parts.is_empty() {
        true => "always".to_owned(),
        false => parts.join(", "),
    }
}

pub(crate) fn faults(rows: &[FaultRow]) -> ReportTable {
    let rows = rows.iter().map(|row| {
        let observed = match row.effect.contains('\n') {
            true => "see below",
            false => &row.effect,
        };
        let effect = match &row.problem {
            Some(problem) if row.never_fired() => format!("NO EFFECT: {problem}"),
            Some(problem) => format!("{observed} — NO EFFECT: {problem}"),
            None => observed.to_owned(),
        };
        let tone = if row.bit { Tone::Plain } else { Tone::Doubt };
        vec![
            cell(&injection_label(row)),
            cell(&row.planned),
            match row.never_fired() {
                true => toned_cell("never", Tone::Doubt),
                false => cell(&timestamp(row.fired_at_us)),
            },
            cell(&targets(&row.resolved)),
            toned_cell(&effect, tone),
            match row.healed_at_us {
                _ if row.never_fired() => cell("–"),
                Some(healed_us) => cell(&timestamp(healed_us)),
                None => cell("never"),
            },
            recovery_cell(row),
        ]
    });
    ReportTable {
        title: "Faults",
        header: vec![
            "fault",
            "planned",
            "fired at",
            "target",
            "effect",
            "healed at",
            "recovery time",
        ],
        right: vec![2, 5, 6],
        wraps: vec![1, 3, 4],
        rows: rows.collect(),
    }
}

/// The effects of several lines, which would not fit into the table of faults.
pub(crate) fn effects(rows: &[FaultRow]) -> ReportTable {
    let rows = rows.iter().filter(|row| row.effect.contains('\n'));
    let rows = rows.flat_map(|row| {
        (row.effect.lines()).map(|line| vec![cell(&injection_label(row)), cell(line)])
    });
    ReportTable {
        title: "Effects by server",
        header: vec!["fault", "effect"],
        right: vec![],
        wraps: vec![1],
        rows: rows.collect(),
    }
}

/// Recovery time after a fault: until its servers are ready again and something was acknowledged.
fn recovery_cell(row: &FaultRow) -> TableCell {
    match row.recovery_us.max(row.ready_us) {
        _ if row.never_fired() => cell("–"),
        _ if !row.never_ready.is_empty() => toned_cell("never ready", Tone::Doubt),
        Some(took_us) if row.recovery_us.is_none() => cell(&format!("ready in {}", time(took_us))),
        Some(took_us) => cell(&time(took_us)),
        None => cell("–"),
    }
}

/// The first few targets; a partition of many nodes has dozens of links.
pub(super) fn targets(resolved: &[String]) -> String {
    const MAX_LISTED: usize = 4;
    let mut text = resolved[..resolved.len().min(MAX_LISTED)].join(", ");
    if resolved.len() > MAX_LISTED {
        text = crate::name::links_of_one_node(resolved)
            .unwrap_or_else(|| format!("{text} and {} more", resolved.len() - MAX_LISTED));
    }
    text
}

/// The packets that link faults affected on each link, where they were counted.
pub(crate) fn links(rows: &[FaultRow]) -> ReportTable {
    let rows = rows.iter().filter(|row| !row.links.is_empty()).map(|row| {
        let links = row.links.iter();
        let links: Vec<String> = links
            .map(|link| format!("{} {}", link.link, link.packets))
            .collect();
        let all = row.links.iter().map(|link| link.packets).sum::<u64>();
        vec![
            cell(&injection_label(row)),
            cell(&all.to_string()),
            cell(&links.join(", ")),
        ]
    });
    ReportTable {
        title: "Affected packets",
        header: vec!["fault", "packets", "by link"],
        right: vec![1],
        wraps: vec![2],
        rows: rows.collect(),
    }
}

/// `f1`, or `f1 2/3` for a fault with several injections.
pub(super) fn injection_label(row: &FaultRow) -> String {
    match row.firings {
        0 | 1 => row.fault.clone(),
        firings => format!("{} {}/{firings}", row.fault, row.firing),
    }
}

/// Maximum number of client rows for an imported history, in which each process is a client.
const MAX_CLIENT_ROWS: usize = 100;

/// The clients of a run.
pub(crate) fn clients(result: &RunResult) -> ReportTable {
    let mut rows = result.clients.clone();
    if result.servers == 0 && rows.len() > MAX_CLIENT_ROWS {
        let others = rows.split_off(MAX_CLIENT_ROWS);
        let sum = |field: fn(&ClientRow) -> u64| others.iter().map(field).sum();
        rows.push(ClientRow {
            client: format!("{} more", others.len()),
            sent: sum(|row| row.sent),
            acked: sum(|row| row.acked),
            failed: sum(|row| row.failed),
            unknown: sum(|row| row.unknown),
            ..ClientRow::default()
        });
    }
    match result.is_chat() {
        true => chat_clients(&rows),
        false => external_clients(&rows),
    }
}

/// The table of an external system's clients.
fn external_clients(rows: &[ClientRow]) -> ReportTable {
    // Imported histories and some clients do not name servers.
    let has_servers = rows.iter().any(|row| !row.journey.is_empty());
    let rows = rows.iter().map(|row| {
        let mut cells = vec![
            cell(&row.client),
            cell(&row.sent.to_string()),
            cell(&row.acked.to_string()),
            cell(&row.failed.to_string()),
            cell(&row.unknown.to_string()),
        ];
        cells.extend(has_servers.then(|| match row.sessions {
            0 | 1 => cell(&journey(row, "server change")),
            _ => cell(&row.journey.join(", ")),
        }));
        cells
    });
    let mut header = vec!["client", "invoked", "ok", "failed", "unknown"];
    header.extend(has_servers.then_some("servers used"));
    ReportTable {
        title: "Clients",
        header,
        right: vec![1, 2, 3, 4],
        wraps: has_servers.then_some(5).into_iter().collect(),
        rows: rows.collect(),
    }
}

/// The table of reasons why operations did not succeed.
pub(crate) fn errors(rows: &[ErrorRow]) -> ReportTable {
    let rows = rows.iter().map(|row| {
        vec![
            cell(&row.client),
            cell(&row.times.to_string()),
            cell(&row.error),
        ]
    });
    ReportTable {
        title: "Errors",
        header: vec!["client", "count", "error"],
        right: vec![1],
        wraps: vec![2],
        rows: rows.collect(),
    }
}

/// Lists the servers that a client was connected to, in order. `more` is the noun for the moves that are only counted.
fn journey(row: &ClientRow, more: &str) -> String {
    let mut journey = if row.sessions > 1 && row.journey.is_empty() {
        count(row.sessions, "session")
    } else {
        row.journey.join(" → ")
    };
    if row.reroutes > 0 {
        if !journey.is_empty() {
            journey.push_str(", ");
        }
        journey.push_str(&count(row.reroutes, more));
    }
    journey
}

fn chat_clients(rows: &[ClientRow]) -> ReportTable {
    let rows = rows.iter().map(|row| {
        vec![
            cell(&row.client),
            cell(&row.sent.to_string()),
            cell(&row.acked.to_string()),
            cell(&row.unknown.to_string()),
            cell(&row.delivered.to_string()),
            cell(&journey(row, "reroute")),
        ]
    });
    ReportTable {
        title: "Clients",
        header: vec![
            "client",
            "sent",
            "acked",
            "unknown",
            "delivered",
            "servers used",
        ],
        right: vec![1, 2, 3, 4],
        wraps: vec![5],
        rows: rows.collect(),
    }
}

fn cell(text: &str) -> TableCell {
    toned_cell(text, Tone::Plain)
}

pub(super) fn toned_cell(text: &str, tone: Tone) -> TableCell {
    TableCell {
        text: sanitize(text),
        tone,
    }
}
