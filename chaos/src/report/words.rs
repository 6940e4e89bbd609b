//! Sentences about a result that several renderings share.

use std::cmp::Reverse;

use paxosctl_judge::OrderBy;

use super::model::{Latency, MessageCounts, RunResult, Verdict, Violation, WindowRow};
use super::text::{count, moment, time};
use crate::under_test::World;

/// `quickstart · seed 7 · 3 servers · 22 acknowledged · 4 faults · 12.21 s`, in pieces.
pub(crate) fn facts(result: &RunResult) -> Vec<String> {
    let mut facts = vec![result.plan.clone()];
    // A history from elsewhere has neither.
    if result.servers == 0 && result.verdict != Verdict::CouldNotRun {
        facts.push(format!("{} acknowledged", result.traffic.acked));
        return facts;
    }
    facts.push(format!("seed {}", result.seed));
    match result.world {
        World::Processes => {}
        World::Isolated => facts.push("isolated".to_owned()),
        World::Simulation => facts.push("simulated".to_owned()),
    }
    facts.extend(
        result
            .system
            .clone()
            .filter(|system| *system != result.plan),
    );
    if result.servers > 0 {
        facts.push(count(result.servers as u64, "server"));
        facts.push(format!("{} acknowledged", result.traffic.acked));
        facts.push(count(result.faults.len() as u64, "fault"));
        facts.push(time(result.duration_us));
    }
    facts
}

/// A violation in full after its message: what is held, from where on, when, and what was broken.
pub fn explained(violation: &Violation) -> Vec<String> {
    let mut lines: Vec<String> = violation
        .values
        .iter()
        .map(|held| format!("{} holds {}", held.server, held.value))
        .collect();
    if let Some(first) = violation
        .first_divergence
        .filter(|first| Some(*first) != violation.slot)
    {
        lines.push(format!("the logs differ from slot {first} on"));
    }
    if let Some(at_us) = violation.at_us {
        let faults = if violation.active_faults.is_empty() {
            "no fault was active".to_string()
        } else {
            format!("active: {}", violation.active_faults.join(", "))
        };
        lines.push(format!("at {}; {faults}", moment(at_us)));
    }
    lines
}

/// How the reason begins why an operation is unknown that was answered in another form than its protocol has. What is
/// wrong follows, and the answer. The end of a report on a terminal shows it.
pub const MALFORMED: &str = "malformed answer of ";

/// The same of an operation that was never answered, where the node told of an error in itself.
pub const RAISED: &str = "no answer, but an error of ";

/// Gaps that are told; the JSON has all.
const GAPS: usize = 5;

/// What the longest gap is the longest of. Faults may make every acknowledgement impossible, and such
/// times are no part of it.
const LONGEST_GAP: &str = "longest gap while an ack was due";

/// When nothing was acknowledged though messages were open, and whether that was due. The first line
/// says what the others list.
pub(crate) fn silences(windows: &[WindowRow]) -> Vec<String> {
    if windows.is_empty() {
        return Vec::new();
    }
    let mut lines = vec!["all gaps of 500 ms or more, due or not:".to_owned()];
    lines.extend(windows.iter().take(GAPS).map(|window| {
        let due = if window.owed { "one" } else { "none" };
        // The table of faults says what they were.
        let faults = window.faults.iter();
        let faults: Vec<&str> = faults
            .filter_map(|fault| fault.split(" (").next())
            .collect();
        let during = match &faults[..] {
            [] => String::new(),
            faults => format!(", during {}", faults.join(", ")),
        };
        format!(
            "no ack from {} to {}{during}: {due} was due, {}",
            moment(window.from_us),
            moment(window.to_us),
            window.why,
        )
    }));
    if windows.len() > GAPS {
        lines.push(format!("and {} more", windows.len() - GAPS));
    }
    lines
}

/// `p50 2.1 ms · p95 …`
fn ranks(latency: &Latency) -> String {
    format!(
        "p50 {} · p95 {} · p99 {} · max {}",
        time(latency.p50_us),
        time(latency.p95_us),
        time(latency.p99_us),
        time(latency.max_us)
    )
}

/// How many messages it took, and of which types they were, the most frequent first.
fn message_counts(messages: &MessageCounts) -> Vec<String> {
    const TYPES: usize = 6;
    let each = |count: u64| count as f64 / messages.operations.max(1) as f64;
    let mut types: Vec<(&String, &u64)> = messages.types.iter().collect();
    types.order_by(|(_, count)| Reverse(**count));
    let told = types.iter().take(TYPES);
    let told: Vec<String> = told
        .map(|(kind, count)| format!("{kind} {count}"))
        .collect();
    let more = match types.len().saturating_sub(TYPES) {
        0 => String::new(),
        more => format!(" and {more} more types"),
    };
    vec![
        format!(
            "messages {} · {:.2} an operation · between servers {} · {:.2} an operation",
            messages.all,
            each(messages.all),
            messages.between_servers,
            each(messages.between_servers)
        ),
        format!("of these {}{more}", told.join(", ")),
    ]
}

/// What was sent, how fast it was answered, and the longest silence: a line each.
pub(crate) fn traffic(result: &RunResult) -> Vec<String> {
    let traffic = &result.traffic;
    let mut sent = match result.system {
        None => format!(
            "sent {} · acked {} · unknown {}",
            traffic.sent, traffic.acked, traffic.unknown
        ),
        Some(_) => format!(
            "changes {} · acked {} · failed {} · unknown {}",
            traffic.sent, traffic.acked, traffic.failed, traffic.unknown
        ),
    };
    let was_log_read = result.replicas.iter().any(|row| row.digest.is_some());
    if traffic.unknown > 0 && was_log_read {
        sent.push_str(&format!(" ({} of them in the log)", traffic.unknown_in_log));
    }
    if traffic.reads > 0 {
        sent.push_str(&format!(" · reads {}", traffic.reads));
    }
    let mut lines = vec![sent];
    if let Some(latency) = &traffic.latency {
        lines.push(format!("ack latency {}", ranks(latency)));
    }
    if let Some(stable) = &traffic.stable {
        lines.push(format!(
            "seen by every read after {} · {} missed by a later read",
            ranks(&stable.latency),
            stable.stale
        ));
    }
    if let Some(messages) = &traffic.messages {
        lines.extend(message_counts(messages));
    }
    if let Some((length, at)) = traffic.longest_gap_us.zip(traffic.longest_gap_at_us) {
        let mut gap = format!("{LONGEST_GAP}: {} at {}", time(length), moment(at));
        if !result.faults.is_empty() {
            gap.push_str("; times in which faults ruled an ack out are left out");
        }
        lines.push(gap);
    }
    lines
}
