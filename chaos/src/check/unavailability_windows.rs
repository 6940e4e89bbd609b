//! Unavailability windows: periods with pending requests and no acknowledgement, each classified by whether the faults
//! exceeded what a cluster must survive.

use super::{CheckBase, Gap};
use crate::saved::history::{Injection, IntervalIndex};
use crate::saved::result::WindowRow;

/// Maximum number of windows reported; a run with more has worse problems.
const MAX_WINDOWS: usize = 1_000;

pub(crate) fn windows(base: &CheckBase) -> Vec<WindowRow> {
    let attempted = base
        .injections
        .iter()
        .filter(|injection| injection.was_attempted());
    let injections = IntervalIndex::new(attempted.collect(), |injection| {
        (
            injection.begun_us(),
            injection.healed_us().unwrap_or(u64::MAX),
        )
    });
    let listed = base.gaps.reported.iter().take(MAX_WINDOWS);
    listed
        .map(|&(gap, required)| {
            row(
                base,
                injections.candidates(gap.from_us, gap.to_us),
                gap,
                required,
            )
        })
        .collect()
}

/// The servers that were starting for most of the gap, if the others were no quorum.
fn starting_quorum<'a>(base: &'a CheckBase, gap: Gap) -> Option<Vec<&'a str>> {
    let connectivity = &base.connectivity;
    let (states, at_us) = (&connectivity.lifetimes, gap.from_us + gap.length_us() / 2);
    let serves = |server: &str| {
        !states.was_starting(server, at_us) && !connectivity.processes.maybe_out(server, at_us)
    };
    let has_quorum = match connectivity.layout.is_structured {
        true => connectivity.layout.has_quorums(serves),
        false => connectivity.are_majority(at_us, |index| serves(&connectivity.servers[index])),
    };
    let servers = connectivity.servers.iter().map(String::as_str);
    let starting: Vec<&str> = servers
        .filter(|it| states.was_starting(it, at_us))
        .collect();
    (!has_quorum && !starting.is_empty()).then_some(starting)
}

fn row(base: &CheckBase, injections: &[&Injection], gap: Gap, required: bool) -> WindowRow {
    let spans = &base.gaps.no_quorum;
    let next = spans.get(spans.partition_point(|&(_, to_us)| to_us <= gap.from_us));
    let no_quorum = next.is_some_and(|&(from_us, _)| from_us < gap.to_us);
    let failed = base
        .failed_disks
        .iter()
        .filter(|(_, time)| time.start < gap.to_us && time.end > gap.from_us);
    let mut failed: Vec<&str> = failed.map(|(server, _)| *server).collect();
    failed.sort_unstable();
    failed.dedup();
    let caveat = format!(
        "a quorum was available, if {} still took part: a write failed there, and no restart followed",
        failed.join(" and ")
    );
    let starting = starting_quorum(base, gap).map(|servers| match servers[..] {
        [server] => format!("{server} was starting"),
        _ => format!("{} were starting", servers.join(", ")),
    });
    let mut active = injections
        .iter()
        .filter(|injection| injection.active_at(gap.from_us + gap.length_us() / 2));
    let reason = match (required, no_quorum) {
        (true, _) if starting.is_some() => starting.as_deref().unwrap_or_default(),
        (true, _) if !failed.is_empty() => &caveat,
        (true, _) => "a quorum was available",
        (false, _) if active.any(|injection| injection.withholds_calls()) => {
            "paxosctl held or answered calls"
        }
        (false, true) => "no quorum was available",
        (false, false) => "the waiting clients could reach no server with a quorum",
    };
    let mut seen = std::collections::BTreeSet::new();
    WindowRow {
        from_us: gap.from_us,
        to_us: gap.to_us,
        owed: required,
        why: reason.to_string(),
        faults: (injections.iter())
            .filter(|injection| {
                injection
                    .healed_us()
                    .is_none_or(|healed| healed > gap.from_us)
            })
            .map(|injection| injection.describe())
            .filter(|fault| seen.insert(fault.clone()))
            .collect(),
    }
}
