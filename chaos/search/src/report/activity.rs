//! Describes what the servers did during a search.

use std::time::Duration;

use paxosctl_judge::OrderBy;

use super::Exploration;
use crate::explore::summary::activity::EventCoverage;
use crate::explore::{SCREENING, mentions_protocol};
use paxosctl_engine::report::table::{ReportTable, Tone};
use paxosctl_engine::report::text::{count, grouped};
use paxosctl_engine::saved::result::{CheckId, Verdict};

use super::coverage::row;

fn rough_time(time: Duration) -> String {
    match time.as_secs().div_ceil(60) {
        minutes @ ..=90 => count(minutes.max(1), "minute"),
        minutes @ ..=2880 => count((minutes + 30) / 60, "hour"),
        minutes => count((minutes + 720) / 1440, "day"),
    }
}

impl Exploration {
    fn fault_events(&self) -> Vec<(&String, &EventCoverage)> {
        self.activity
            .events
            .iter()
            .filter(|(_, it)| !it.without_faults)
            .collect()
    }

    /// How far the search got, and what the rest would take.
    pub(super) fn depth(&self) -> Option<String> {
        if self.strategies.keys().eq([SCREENING]) {
            return Some("only screenings ran: no faults overlapped, and none was aimed at an event; allow more time with --for".to_owned());
        }
        let pairs = self.pairs?;
        let rest = match pairs.time_left(Duration::from_micros(self.duration_us)) {
            _ if pairs.tried >= pairs.known => String::new(),
            Some(left) => format!(
                "; the rest would take about {}, with --for or --continue",
                rough_time(left)
            ),
            None => "; this search reached no new pair".to_owned(),
        };
        Some(format!(
            "tried {} of {} known pairs of event and fault{rest}",
            grouped(pairs.tried),
            grouped(pairs.known)
        ))
    }

    /// The measures with their names.
    pub(super) fn activity_lines(&self) -> Vec<(&'static str, String)> {
        let (activity, mut lines) = (&self.activity, Vec::new());
        if self.verdict() != Verdict::Pass {
            lines.extend(self.call_depth().map(|depth| ("calls", depth)));
            lines.extend(self.depth().map(|depth| ("depth", depth)));
        }
        if activity.is_empty() {
            return lines;
        }
        for (label, runs) in [
            ("a rolling upgrade alone", self.evidence.upgrades),
            ("a rollback alone", self.evidence.rollbacks),
        ] {
            lines.extend(runs.map(|runs| {
                (
                    label,
                    if runs > 0 { "passed" } else { "never passed" }.to_owned(),
                )
            }));
        }
        // An application, which its own commands check, need have neither a leader nor replicas.
        let mut checks = self.checks.keys();
        let is_application = checks.any(|name| CheckId::named(name) == CheckId::Command);
        let unless_application = |text: &str| (!is_application).then(|| text.to_owned());
        let changes = activity.leader_changes.map(grouped);
        let changes = changes.or_else(|| unless_application("unknown without a `leader` query"));
        lines.extend(changes.map(|changes| ("leader changes", changes)));
        let comparison = [CheckId::Converged, CheckId::Convergence]
            .iter()
            .find_map(|check| self.checks.get(check.name()));
        let states = comparison
            .map(|check| format!("compared in {}", count(check.runs, "run")))
            .or_else(|| {
                unless_application("not compared; that takes a `digest`, and a run that settles")
            });
        lines.extend(states.map(|states| ("replicas' states", states)));
        let named = activity.named.iter().map(|(name, it)| match it.runs {
            0 if it.needs_simulation => format!("{name} (needs --sim)"),
            0 => format!("{name} (never)"),
            runs => format!("{name} ({})", count(runs, "run")),
        });
        lines.extend(
            (!activity.named.is_empty())
                .then(|| ("named events", Vec::from_iter(named).join(", "))),
        );
        lines.extend(activity.panics.summary().map(|summary| ("panics", summary)));
        if activity.runs > 0 {
            let (all, after) = (activity.events.len(), self.fault_events());
            let met = after.iter().filter(|(_, it)| !it.faults.is_empty()).count();
            lines.push(("events", format!("{all} distinct; {} only in runs with faults, of which {met} met a further fault", after.len())));
            lines.push((
                "new events",
                match activity.late_events() {
                    0 => "none in the last quarter of the runs".to_owned(),
                    late => format!("still appearing, {late} in the last quarter of the runs"),
                },
            ));
        }
        lines
    }

    /// The measures of failpoints and code coverage.
    pub(super) fn code_lines(&self) -> Vec<(&'static str, String)> {
        let fired = (self.activity.failpoints > 0).then(|| {
            (
                "failpoints",
                format!("{} fired", grouped(self.activity.failpoints)),
            )
        });
        fired
            .into_iter()
            .chain(self.code_coverage.as_ref().and_then(|it| it.gaps()))
            .collect()
    }

    pub(super) fn simulation_advice(&self) -> Option<&'static str> {
        (self.could_simulate && self.activity.runs > 0).then_some("With `--sim`, the search would also stall single threads at failpoints to find races, report the functions that a compiled server never reached, and replay each finding exactly.")
    }

    /// At most `limit` of the events that only runs with faults had. Recurring steps of a protocol come first, the rarest at the top.
    pub(super) fn event_table(&self, limit: usize) -> ReportTable {
        let mut events = self.fault_events();
        // The pattern of a named event often begins a line that has its own row.
        for named in self.activity.named.values().map(|it| &it.definition) {
            if events
                .iter()
                .any(|(event, _)| *event != named && event.starts_with(named.trim_end_matches('`')))
            {
                events.retain(|(event, _)| *event != named);
            }
        }
        events.order_by(|(event, it)| (it.runs == 1, !mentions_protocol(event), it.runs));
        let rows = events.iter().take(limit).map(|(event, it)| {
            let (tone, faults) = match it.faults.is_empty() {
                true => (Tone::Faint, "none".to_owned()),
                false => (
                    Tone::Plain,
                    Vec::from_iter(it.faults.iter().cloned()).join(", "),
                ),
            };
            row(tone, [(*event).clone(), faults, grouped(it.runs)])
        });
        let rest = (events.len() > limit).then(|| {
            row(
                Tone::Faint,
                [
                    format!("{} more in the HTML and JSON reports", events.len() - limit),
                    String::new(),
                    String::new(),
                ],
            )
        });
        ReportTable {
            title: "Events only in runs with faults",
            header: vec!["event", "further faults", "runs"],
            right: vec![2],
            wraps: vec![0, 1],
            rows: rows.chain(rest).collect(),
        }
    }
}
