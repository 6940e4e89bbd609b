//! Phrases about a result that several report formats share.

use std::cmp::Reverse;

use paxosctl_judge::OrderBy;

use super::text::{count, sanitize, time, timestamp};
use crate::saved::result::{Latency, MessageCounts, RunResult, Verdict, Violation, WindowRow};
use crate::under_test::ExecutionMode;

/// `quickstart · seed 7 · 3 servers · 22 acknowledged · 4 faults · 12.21 s`, in pieces.
pub(crate) fn facts(result: &RunResult) -> Vec<String> {
    let mut facts = vec![result.plan.clone()];
    // An imported history has neither servers nor a seed.
    if result.servers == 0 && result.verdict != Verdict::CouldNotRun {
        facts.push(format!("{} acknowledged", result.traffic.acked));
        return facts;
    }
    facts.push(format!("seed {}", result.seed));
    match result.world {
        ExecutionMode::Processes => {}
        ExecutionMode::Isolated => facts.push("isolated".to_owned()),
        ExecutionMode::Simulation | ExecutionMode::Deterministic => {
            facts.push("simulated".to_owned())
        }
    }
    facts.extend(
        result
            .system
            .clone()
            .filter(|system| *system != result.plan),
    );
    facts.extend((result.planted.iter()).map(|bug| format!("injected bug {bug}")));
    if result.servers > 0 {
        facts.push(count(result.servers as u64, "server"));
        if !result.traffic.counts_commands {
            facts.push(acknowledged(result));
        } else if result.traffic.sent > 0 {
            facts.push(count(result.traffic.acked, "successful command"));
        } else if let Some(calls) = result.traffic.calls {
            facts.push(count(calls.succeeded, "successful call"));
        }
        facts.push(count(result.faults.len() as u64, "fault"));
        facts.push(time(result.duration_us));
    }
    facts
}

/// `541 acknowledged`. The checks count the probe's writes, so the total includes and names them.
fn acknowledged(result: &RunResult) -> String {
    let (acked, by_probe) = (result.traffic.acked, result.traffic.probe_acked);
    if by_probe == 0 {
        return format!("{acked} acknowledged");
    }
    let total = acked + by_probe;
    format!("{total} acknowledged ({by_probe} of the probe)")
}

/// `after 3.2 ms`. The probe's first writes precede the run, and are recorded at time 0 without their latency.
pub fn response_time(called_us: u64, returned_us: u64) -> String {
    match returned_us {
        0 => "before the run".to_owned(),
        _ => format!("after {}", time(returned_us.saturating_sub(called_us))),
    }
}

/// `the plan overrides reads: serializable`
pub(super) fn overrides(result: &RunResult) -> Option<String> {
    let settings = sanitize(&result.overrides.join(" · "));
    (!settings.is_empty()).then(|| format!("the plan overrides {settings}"))
}

/// Explains a process number in a violation that may exceed the number of its load's clients.
pub(super) fn renumbering(result: &RunResult, violation: &Violation) -> Option<String> {
    let numbered = violation.operations.iter().filter_map(|operation| {
        let (load, number) = operation.client.rsplit_once('/')?;
        let row = result
            .clients
            .iter()
            .find(|row| row.client == load && row.unknown > 0)?;
        let number: u64 = number.parse().ok()?;
        (number > row.sessions.saturating_sub(row.unknown)).then_some((number, &operation.client))
    });
    let (_, name) = numbered.max().filter(|_| violation.operations.len() > 1)?;
    Some(format!(
        "{name}: after an unknown outcome, a client continues under a new number"
    ))
}

/// The details that follow a violation's message: the values held, the first divergence, and the time from its first to
/// its last relevant operation with the faults in between.
pub fn explain_violation(violation: &Violation) -> Vec<String> {
    let mut lines: Vec<String> = violation
        .values
        .iter()
        .map(|held| format!("{} holds {}", held.server, held.value))
        .collect();
    if let Some(first) = violation
        .first_divergence
        .filter(|first| Some(*first) != violation.slot)
    {
        lines.push(format!("the logs diverge at slot {first}"));
    }
    if let Some((from_us, to_us)) = violation.at_us.and(violation.interval_us()) {
        let time = match (timestamp(from_us), timestamp(to_us)) {
            (from, to) if from == to => format!("at {from}"),
            (from, to) => format!("from {from} to {to}"),
        };
        // An empty list does not clear the faults that had ended by then; the check's damage names those.
        lines.push(match &violation.active_faults[..] {
            [] => time,
            faults => format!("{time}; faults: {}", faults.join(", ")),
        });
    }
    lines
}

/// Number of gaps that are listed, which are the longest; the JSON has all.
const MAX_GAPS: usize = 5;

/// Label of the longest gap, which excludes periods in which faults made every acknowledgement impossible.
const LONGEST_GAP: &str = "longest outage";

/// Lists the periods in which requests were pending but none was acknowledged, and whether one was due. The first line
/// is a heading.
pub(crate) fn ack_gaps(windows: &[WindowRow]) -> Vec<String> {
    if windows.is_empty() {
        return Vec::new();
    }
    let mut lines = vec!["periods of 500 ms or more without an acknowledgement:".to_owned()];
    let mut longest = Vec::from_iter(windows);
    longest.order_by(|window| Reverse(window.to_us.saturating_sub(window.from_us)));
    longest.truncate(MAX_GAPS);
    longest.order_by(|window| window.from_us);
    lines.extend(longest.into_iter().map(|window| {
        let due = if window.owed { "an outage" } else { "excused" };
        // The table of faults has their details.
        let faults = window.fault_ids();
        let during = match &faults[..] {
            [] => String::new(),
            faults => format!(", during {}", faults.join(", ")),
        };
        format!(
            "{} to {}{during}: {due}, {}",
            timestamp(window.from_us),
            timestamp(window.to_us),
            window.why,
        )
    }));
    if windows.len() > MAX_GAPS {
        lines.push(format!(
            "and {} more, none longer",
            windows.len() - MAX_GAPS
        ));
    }
    lines
}

/// The delays of a run, if they are notable.
pub(crate) fn machine(result: &RunResult) -> Option<String> {
    let machine = result.machine?;
    let waited = format!(
        "machine: the run waited for a processor for {} of {}",
        time(machine.cpu_wait_us),
        time(result.duration_us)
    );
    Some(match machine.fault_delay_us {
        0 => waited,
        delay_us => format!("{waited}; faults fired up to {} late", time(delay_us)),
    })
}

/// `p50 2.1 ms · p95 …`
fn percentiles(latency: &Latency) -> String {
    format!(
        "p50 {} · p95 {} · p99 {} · max {}",
        time(latency.p50_us),
        time(latency.p95_us),
        time(latency.p99_us),
        time(latency.max_us)
    )
}

/// The message counts, in total and by type, most frequent first.
fn message_counts(messages: &MessageCounts) -> Vec<String> {
    const TYPES: usize = 6;
    let per_op = |count: u64| count as f64 / messages.operations.max(1) as f64;
    let mut types: Vec<(&String, &u64)> = messages.types.iter().collect();
    types.order_by(|(_, count)| Reverse(**count));
    let listed = types.iter().take(TYPES);
    let listed: Vec<String> = listed
        .map(|(kind, count)| format!("{kind} {count}"))
        .collect();
    let more = match types.len().saturating_sub(TYPES) {
        0 => String::new(),
        more => format!(" and {more} more types"),
    };
    vec![
        format!(
            "messages {} · {:.2} per operation · between servers {} · {:.2} per operation",
            messages.all,
            per_op(messages.all),
            messages.between_servers,
            per_op(messages.between_servers)
        ),
        format!("by type: {}{more}", listed.join(", ")),
    ]
}

/// Lines for the traffic counts, the latency and the longest gap.
pub(crate) fn traffic(result: &RunResult) -> Vec<String> {
    let traffic = &result.traffic;
    let refused = match traffic.refused {
        0 => String::new(),
        refused => format!(" ({refused} of them ordinary refusals)"),
    };
    let mut sent = match result.is_chat() {
        true => format!(
            "sent {} · acked {} · unknown {}",
            traffic.sent, traffic.acked, traffic.unknown
        ),
        false if traffic.counts_commands => format!(
            "commands {} · succeeded {} · failed {} · cut short {}",
            traffic.sent, traffic.acked, traffic.failed, traffic.unknown
        ),
        false => format!(
            "writes {} · acked {} · failed {}{refused} · unknown {}",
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
    if traffic.probe_acked > 0 {
        sent.push_str(&format!(" · probe writes acked {}", traffic.probe_acked));
    }
    let mut lines = Vec::from_iter((traffic.calls.is_none() || traffic.sent > 0).then_some(sent));
    if let Some(calls) = traffic.calls {
        lines.push(format!(
            "calls {} · succeeded {} ({:.0}/s) · refused {} · failed {} · unanswered {}",
            calls.succeeded + calls.refused + calls.failed + calls.unanswered,
            calls.succeeded,
            calls.succeeded as f64 * 1e6 / calls.period_us.max(1) as f64,
            calls.refused,
            calls.failed,
            calls.unanswered
        ));
    }
    if let Some(latency) = &traffic.latency {
        lines.push(format!("ack latency {}", percentiles(latency)));
    }
    if let Some(stable) = &traffic.stable {
        lines.push(format!(
            "stable latency {} · {} stale",
            percentiles(&stable.latency),
            stable.stale
        ));
    }
    if let Some(messages) = &traffic.messages {
        lines.extend(message_counts(messages));
    }
    if let Some((length, at)) = traffic.longest_gap_us.zip(traffic.longest_gap_at_us) {
        let mut gap = format!("{LONGEST_GAP}: {} at {}", time(length), timestamp(at));
        if !result.faults.is_empty() {
            gap.push_str(", not counting periods in which faults prevented any acknowledgement");
        }
        lines.push(gap);
    }
    lines.extend(machine(result));
    lines
}
