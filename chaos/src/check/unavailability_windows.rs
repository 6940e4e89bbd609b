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

/// The reason that no server was required to serve in some period.
pub(super) struct Excuse {
    pub text: String,
    /// The change to the description that would require service; `None` if the servers were not the reason.
    pub advice: Option<String>,
}

/// Explains a gap that required no acknowledgement. `injections` include all that were active in it.
pub(super) fn excuse(base: &CheckBase, injections: &[&Injection], gap: Gap) -> Excuse {
    let without_advice = |text: &str| Excuse {
        text: text.to_owned(),
        advice: None,
    };
    let middle_us = |gap: Gap| gap.from_us + gap.length_us() / 2;
    let withholds_calls =
        |injection: &&Injection| injection.active_at(middle_us(gap)) && injection.withholds_calls();
    if injections.iter().any(withholds_calls) {
        return without_advice("paxosctl held or answered calls");
    }
    let (connectivity, spans) = (&base.connectivity, gap.within(&base.gaps.no_quorum));
    let (layout, processes) = (&connectivity.layout, &connectivity.processes);
    let Some(at_us) = spans.max_by_key(|span| span.length_us()).map(middle_us) else {
        return without_advice(if layout.is_quorum_system() {
            "the waiting clients could reach no server with a quorum"
        } else {
            "the waiting clients could not reach the system"
        });
    };
    let failed = layout.quorums().find_map(|group| {
        let servers = group.servers.iter().map(String::as_str);
        let down = Vec::from_iter(servers.filter(|server| processes.maybe_out(server, at_us)));
        (down.len() > group.tolerates).then_some((group, down))
    });
    let role =
        (failed.as_ref()).and_then(|(group, down)| layout.label(down[0]).and(Some(&group.role)));
    let of_role = role.map_or_else(String::new, |role| format!(" of the role {role}"));
    let text = match &failed {
        _ if layout.is_quorum_system() => format!("no quorum{of_role} was available"),
        Some((_, down)) if down.len() == 1 => format!("{}{of_role} was not running", down[0]),
        Some((_, down)) => format!("{}{of_role} were not running", down.join(", ")),
        None => "a server or sidecar was cut off or out of service".to_owned(),
    };
    let advice =
        format!("raise `tolerates`{of_role}, the number of servers that may be down or isolated");
    Excuse {
        text,
        advice: (connectivity.servers.len() > 1).then_some(advice),
    }
}

fn row(base: &CheckBase, injections: &[&Injection], gap: Gap, required: bool) -> WindowRow {
    let failed = base
        .failed_disks
        .iter()
        .filter(|(_, time)| time.start < gap.to_us && time.end > gap.from_us);
    let mut failed: Vec<&str> = failed.map(|(server, _)| *server).collect();
    failed.sort_unstable();
    failed.dedup();
    let obligation = if base.connectivity.layout.is_quorum_system() {
        "a quorum was available"
    } else {
        "no fault excuses it"
    };
    let starting = starting_quorum(base, gap).map(|servers| match servers[..] {
        [server] => format!("{server} was starting"),
        _ => format!("{} were starting", servers.join(", ")),
    });
    let why = match starting {
        _ if !required => excuse(base, injections, gap).text,
        Some(starting) => starting,
        None if failed.is_empty() => obligation.to_owned(),
        None => format!(
            "{obligation}, if {} still took part: a write failed there, and no restart followed",
            failed.join(" and ")
        ),
    };
    let mut seen = std::collections::BTreeSet::new();
    WindowRow {
        from_us: gap.from_us,
        to_us: gap.to_us,
        owed: required,
        why,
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
