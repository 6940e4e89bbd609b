//! Selects the key events of a violated run: the faults, changes of leader and log lines around its gravest violation.

mod earlier_response;
#[cfg(test)]
pub(super) mod tests;
mod trail;

use std::collections::HashSet;
use std::ops::Range;
use std::path::Path;

use super::document::terminal::wrap;
use super::document::{Blocks, html};
use super::logs::rank::{self, Course};
use super::logs::{LogLine, Logs, Source};
use super::table::Tone;
use super::table::{injection_label, targets};
use super::text::{count, fit, grouped, sanitize, time, timestamp};
use super::timeline::{Lane, Timeline};
use crate::name::server_of;
use crate::saved::record::CallOutcome;
use crate::saved::result::{
    CheckId, CheckResult, Damage, FaultRow, KeyEvent, KeyEventKind, RunResult,
};
use trail::{Clue, FailedCall};

/// The numbers of log lines, and of injections, leaders and exits each: in full, and in the short form.
const LOG_LINES: (usize, usize) = (12, 6);
const OTHERS: (usize, usize) = (6, 4);
/// The rows that a log line and any other event may take in the short form.
const LOG_ROWS: usize = 2;
const EVENT_ROWS: usize = 5;
/// The number of different effects that are shown for one injection.
const MAX_EFFECTS: usize = 3;
/// A server keeps printing start-up lines for this long after it is ready.
const STARTUP_TAIL_US: u64 = 500_000;
/// A system may notice a fault only after a client has seen the violation.
const FOCUS_TAIL_US: u64 = 2_000_000;

impl RunResult {
    /// Fills in the key events of a violated run from the logs in its directory. Does nothing for other runs, or without logs.
    pub fn find_key_events(&mut self, run_dir: &Path, timeline: &Timeline) {
        self.select_key_events(run_dir, &timeline.lanes, &timeline.failed_calls);
    }

    fn select_key_events(&mut self, run_dir: &Path, lanes: &[Lane], calls: &[FailedCall]) {
        let Some(&(check, damage)) = self.damages().first() else {
            return;
        };
        let Some(mut logs) = Logs::read(run_dir, self) else {
            return;
        };
        let is_command = check.id() == CheckId::Command;
        let subjects = subjects(check);
        if is_command {
            // The report shows the command's output already.
            logs.lines.retain(|line| !trail::is_quoted(line, &subjects));
        }
        let fired: Vec<&FaultRow> = self.faults.iter().filter(|it| !it.never_fired()).collect();
        let span_us = check.violations.first().and_then(|it| it.interval_us());
        let span_us = span_us.unwrap_or((0, self.duration_us));
        // Concurrent operations may return long after the wrong response.
        let wrong_us = damage
            .first_wrong_response
            .as_ref()
            .and_then(|it| it.returned_us)
            .filter(|it| *it >= span_us.0);
        let span_us = (
            span_us.0,
            wrong_us.map_or(span_us.1, |it| it.min(span_us.1)),
        );
        let clues = trail::follow(&subjects, &logs, calls, &fired);
        // The time of a command's failure says little about its cause, so the clues replace the events near that time.
        let explained = Vec::from_iter(clues.iter().filter(|clue| is_command && clue.is_explained));
        let clue_period_us = period(&explained);
        let mut episodes: [Vec<Vec<KeyEvent>>; 3] = [
            fired.iter().map(|row| injection(row)).collect(),
            lanes
                .iter()
                .flat_map(elections)
                .map(|it| vec![it])
                .collect(),
            lanes.iter().flat_map(exits).map(|it| vec![it]).collect(),
        ];
        let moments = episodes.iter().flatten().flatten();
        let mut moments_us: Vec<i64> = moments.map(|event| event.at_us as i64).collect();
        moments_us.sort_unstable();
        let faults_us = || fired.iter().map(|row| row.fired_at_us);
        let first_fault_us = faults_us().min().filter(|at_us| *at_us <= span_us.1);
        let cause_us = faults_us().filter(|at_us| *at_us <= span_us.0).max();
        let is_involved =
            |it: &Source| damage.servers.iter().any(|node| server_of(node) == it.node);
        let course = Course {
            period_us: signed(first_fault_us.unwrap_or(0), self.duration_us),
            focus_us: clue_period_us.clone().unwrap_or(signed(
                if is_command { first_fault_us } else { cause_us }.unwrap_or(0),
                span_us.1.saturating_add(FOCUS_TAIL_US),
            )),
            damage_us: span_us.0 as i64,
            moments_us,
            restarts_us: (logs.sources.iter())
                .map(|it| restarts(it, lanes, &fired))
                .collect(),
            is_involved: logs.sources.iter().map(is_involved).collect(),
        };
        if clue_period_us.is_some() {
            episodes[0].clear();
        }
        let nearest = episodes.into_iter().flat_map(|all| nearest(all, span_us));
        let mut events: Vec<KeyEvent> = nearest.collect();
        events.extend(
            self.stacks()
                .first()
                .map(|it| event(it.at_us, KeyEventKind::Fault, &it.fault, &it.summary())),
        );
        events.extend(log_events(&logs, &course, &clues, clue_period_us));
        for new in clues.iter().flat_map(|clue| self.clue_events(clue, &logs)) {
            replace(&mut events, new);
        }
        if !events.is_empty() {
            // Damage to acknowledged writes has its own events.
            let example = check.violations.first().filter(|_| !damage.acknowledged);
            for new in example
                .into_iter()
                .flat_map(|it| earlier_response::events(it, &logs))
            {
                replace(&mut events, new);
            }
            let wrong = self.first_wrong_response();
            // Without acknowledged writes, the first violation mostly names the same response.
            if damage.acknowledged || wrong.is_none_or(|it| it.1 != check.property) {
                events.extend(violation(check, damage));
            }
            events.extend(wrong.map(|(at_us, check, row)| {
                let server = row
                    .server
                    .as_ref()
                    .map_or_else(String::new, |it| format!(", from {it}"));
                event(
                    at_us,
                    KeyEventKind::Violation,
                    check,
                    &format!("first wrong response{server}: {}", row.what),
                )
            }));
            events.extend(self.point_of_no_return_us().map(|at_us| {
                event(
                    at_us,
                    KeyEventKind::Violation,
                    &check.property,
                    "point of no return",
                )
            }));
        }
        if self.explanation.is_some() {
            // A minimized plan repeats its faults, and the later rounds add nothing.
            let end_us = self.first_symptom_us().saturating_add(FOCUS_TAIL_US);
            events
                .iter_mut()
                .filter(|it| {
                    it.at_us > end_us
                        && !matches!(it.kind, KeyEventKind::Violation | KeyEventKind::Exit)
                })
                .for_each(|it| it.major = false);
        }
        events.sort_by_key(|event| event.at_us);
        let is_suspect = |row: &&&FaultRow| explained.iter().any(|clue| clue.faults.contains(row));
        let suspects = fired.iter().filter(is_suspect).map(|row| {
            sanitize(&format!(
                "{} ({})",
                injection_label(row),
                injection(row)[0].text
            ))
        });
        let (suspects, property) = (Vec::from_iter(suspects), check.property.clone());
        let check = self
            .checks
            .iter_mut()
            .find(|check| check.property == property);
        if let Some(damage) = check.and_then(|check| check.damage.as_mut())
            && self.explanation.is_none()
        {
            damage.suspected_faults = suspects;
        }
        self.key_events = events;
    }

    /// A clue's faults, its failed call and its line.
    fn clue_events(&self, clue: &Clue, logs: &Logs) -> Vec<KeyEvent> {
        let call = clue.call.map(|(kind, batch)| {
            let outcome = match kind.outcome {
                CallOutcome::Unanswered => "ended without a response",
                CallOutcome::Refused => "was refused",
                _ => "failed",
            };
            let text = format!(
                "the call `{}` to {} {outcome}{} after {}",
                kind.name,
                self.with_role(&kind.callee),
                String::from_iter(kind.code.iter().map(|code| format!(" ({code})"))),
                time(batch.latency_us())
            );
            event(batch.first_end_us, KeyEventKind::Call, &kind.caller, &text)
        });
        let faults = clue.faults.iter().flat_map(|row| injection(row));
        faults
            .chain(call)
            .chain([log_event(logs, clue.line)])
            .collect()
    }

    /// `s2 (app)`, or the bare name of a node without a role.
    fn with_role(&self, node: &str) -> String {
        let mut groups = self.groups.iter();
        match groups.find(|group| group.servers.iter().any(|server| server == server_of(node))) {
            Some(group) => format!("{node} ({})", sanitize(&group.name)),
            None => node.to_owned(),
        }
    }

    /// The key events as they are shown: each source has its role, and so has a fault's first mention of each server.
    pub(super) fn shown_key_events(&self) -> Vec<KeyEvent> {
        let mut events = self.key_events.clone();
        for event in &mut events {
            event.source = self.with_role(&event.source);
            if event.kind == KeyEventKind::Fault {
                let mut named = HashSet::new();
                let words = event.text.split_inclusive([' ', ',', ':']).map(|word| {
                    let name = word.trim_end_matches([' ', ',', ':']);
                    if named.insert(name) {
                        self.with_role(name) + &word[name.len()..]
                    } else {
                        word.to_owned()
                    }
                });
                event.text = words.collect();
            }
        }
        events
    }
}

/// The lines of the first violation that may name an affected record. A command's headline quotes its last line, which comes first.
fn subjects(check: &CheckResult) -> Vec<&str> {
    let lines = (check.violations.iter().take(1)).flat_map(|first| first.message.lines());
    if check.id() == CheckId::Command {
        Vec::from_iter(lines.skip(1)).into_iter().rev().collect()
    } else {
        lines.take(1).collect()
    }
}

/// The time from the first of the clues' calls to the last of their lines.
fn period(clues: &[&Clue]) -> Option<Range<i64>> {
    let calls = clues.iter().filter_map(|clue| clue.call);
    let from_us = calls.map(|(_, batch)| batch.started_us).min()?;
    let to_us = clues.iter().map(|clue| clue.line.at_us).max()?;
    Some(from_us as i64..to_us + 1)
}

/// Adds an event in place of any earlier copy.
fn replace(events: &mut Vec<KeyEvent>, new: KeyEvent) {
    events.retain(|old| (old.at_us, &old.source, &old.text) != (new.at_us, &new.source, &new.text));
    events.push(new);
}

fn signed(from_us: u64, to_us: u64) -> Range<i64> {
    from_us as i64..i64::try_from(to_us).unwrap_or(i64::MAX)
}

fn event(at_us: u64, kind: KeyEventKind, source: &str, text: &str) -> KeyEvent {
    KeyEvent {
        at_us,
        kind,
        source: sanitize(source),
        text: sanitize(text),
        similar: 0,
        major: true,
    }
}

fn log_event(logs: &Logs, line: &LogLine) -> KeyEvent {
    KeyEvent {
        at_us: line.at_us as u64,
        kind: KeyEventKind::Log,
        source: logs.sources[line.source].label.clone(),
        text: line.message.text.clone(),
        similar: 0,
        major: true,
    }
}

/// The most unusual lines, within `period_us` if there is one. A line like a clue's is left out: it is about another record.
fn log_events(
    logs: &Logs,
    course: &Course,
    clues: &[Clue],
    period_us: Option<Range<i64>>,
) -> Vec<KeyEvent> {
    let mut picks = rank::best(logs, course, LOG_LINES.0);
    picks.retain(|pick| {
        let is_alike = |clue: &Clue| clue.line.message.template == pick.line.message.template;
        !clues.iter().any(is_alike)
            && period_us
                .as_ref()
                .is_none_or(|us| us.contains(&pick.line.at_us))
    });
    let mut picks: Vec<_> = picks.into_iter().enumerate().collect();
    // Lines that share a timestamp keep their order in the log.
    picks.sort_by_key(|(_, pick)| std::ptr::from_ref(pick.line));
    let events = picks.into_iter().map(|(rank, pick)| KeyEvent {
        similar: pick.similar,
        major: rank < LOG_LINES.1,
        ..log_event(logs, pick.line)
    });
    events.collect()
}

/// An injection, and its heal.
fn injection(row: &FaultRow) -> Vec<KeyEvent> {
    let (label, planned) = (injection_label(row), &row.planned);
    let mut texts = match row.links.is_empty() {
        true => effects(&row.effect, &row.resolved),
        false => vec![targets(&row.resolved)],
    };
    texts[0].insert_str(0, &format!("{planned}: "));
    let fault = |text: &String| event(row.fired_at_us, KeyEventKind::Fault, &label, text);
    let mut events: Vec<KeyEvent> = texts.iter().map(fault).collect();
    let heal = |at_us| {
        event(
            at_us,
            KeyEventKind::Heal,
            &label,
            &format!("healed: {planned}"),
        )
    };
    events.extend(row.healed_at_us.map(heal));
    events
}

/// The lines of an effect, at least one. Lines that differ only in their server are merged.
fn effects(effect: &str, servers: &[String]) -> Vec<String> {
    let mut groups: Vec<(&str, String, Vec<&str>)> = Vec::new();
    for line in effect.split('\n') {
        let parts = line
            .split_once(' ')
            .filter(|(first, _)| servers.iter().any(|it| it == first));
        let Some((server, rest)) = parts else {
            groups.push((line, line.to_owned(), Vec::new()));
            continue;
        };
        let shared = rest.replace(&format!(", {server} "), ", ");
        match groups.iter_mut().find(|(_, known, _)| *known == shared) {
            Some((.., members)) => members.push(server),
            None => groups.push((line, shared, vec![server])),
        }
    }
    let omitted = groups.split_off(groups.len().min(MAX_EFFECTS));
    let omitted = Vec::from_iter(omitted.into_iter().flat_map(|(.., members)| members));
    let texts = groups
        .iter()
        .map(|(line, shared, members)| match members.len() {
            0 | 1 => (*line).to_owned(),
            _ => format!("each of {} {shared}", members.join(", ")),
        });
    let more =
        (!omitted.is_empty()).then(|| format!("for {}, see Effects by server", omitted.join(", ")));
    texts.chain(more).collect()
}

fn elections(lane: &Lane) -> impl Iterator<Item = KeyEvent> {
    let text = "is seen as the leader";
    let terms = lane.leads.iter();
    terms.map(move |term| event(term.from_us, KeyEventKind::Leader, &lane.node, text))
}

fn exits(lane: &Lane) -> impl Iterator<Item = KeyEvent> {
    lane.deaths.iter().map(|(at_us, status)| {
        let text = format!("exited unexpectedly: {status}");
        event(*at_us, KeyEventKind::Exit, &lane.node, &text)
    })
}

/// The events of the episodes nearest to the violation. What began after it cannot have caused it, and comes last. The last
/// episode before its end comes first: a write may be lost long after it was acknowledged.
fn nearest(mut episodes: Vec<Vec<KeyEvent>>, (from_us, to_us): (u64, u64)) -> Vec<KeyEvent> {
    let last_us = episodes
        .iter()
        .map(|it| it[0].at_us)
        .filter(|it| *it <= to_us)
        .max();
    episodes.sort_by_key(|events| {
        let (start_us, end_us) = (events[0].at_us, events[events.len() - 1].at_us);
        let distance_us = (start_us.saturating_sub(from_us)).max(from_us.saturating_sub(end_us));
        (start_us > to_us, Some(start_us) != last_us, distance_us)
    });
    episodes.truncate(OTHERS.0);
    for (rank, events) in episodes.iter_mut().enumerate() {
        let is_major = rank < OTHERS.1 && events[0].at_us <= to_us;
        events.iter_mut().for_each(|event| event.major = is_major);
    }
    episodes.concat()
}

/// The damage in at most two events, however many operations it affects.
fn violation(check: &CheckResult, damage: &Damage) -> Vec<KeyEvent> {
    let at = |at_us, text: &str| event(at_us, KeyEventKind::Violation, &check.property, text);
    let survivors = check
        .loss
        .as_ref()
        .map(|it| (it.survivors_before, it.survivors_between));
    let before = match survivors {
        None | Some((0, _)) => String::new(),
        Some((before, _)) => format!("; {} survived", count(before, "earlier write")),
    };
    let between = match survivors {
        None => String::new(),
        Some((0, 0)) => "; every write up to here is lost".to_owned(),
        Some((_, 0)) => "; every write in between is lost".to_owned(),
        Some((_, between)) => format!("; {} in between survived", count(between, "write")),
    };
    match (damage.from_us, damage.to_us, check.violations.first()) {
        (Some(from_us), Some(to_us), _) if damage.acknowledged && from_us < to_us => vec![
            at(
                from_us,
                &format!("the first affected write is acknowledged{before}"),
            ),
            at(
                to_us,
                &format!("the last affected write is acknowledged{between}"),
            ),
        ],
        (Some(at_us), _, _) if damage.acknowledged => {
            vec![at(at_us, "the affected writes are acknowledged")]
        }
        // The exit is an event already.
        _ if check.id() == CheckId::NodesAlive => Vec::new(),
        (_, _, Some(first)) => {
            let text = first.message.lines().next().unwrap_or_default();
            Vec::from_iter(first.at_us.map(|at_us| at(at_us, text)))
        }
        _ => Vec::new(),
    }
}

/// The periods from the end of a source's process until its successor has started up.
fn restarts(source: &Source, lanes: &[Lane], faults: &[&FaultRow]) -> Vec<Range<i64>> {
    let mut periods = Vec::new();
    if let Some(lane) = lanes.iter().find(|lane| lane.node == source.node) {
        periods.extend(lane.up.windows(2).map(|lives| (lives[0].1, lives[1].0)));
        periods.extend(&lane.starting);
    }
    // Sidecars and single processes have no lanes.
    for row in faults
        .iter()
        .filter(|row| row.resolved.contains(&source.label))
    {
        let restart = row.healed_at_us.zip(row.ready_us);
        periods.extend(restart.map(|(at_us, took_us)| (at_us, at_us.saturating_add(took_us))));
    }
    periods.sort_unstable();
    let mut merged: Vec<Range<i64>> = Vec::new();
    for (from_us, to_us) in periods {
        let period = signed(from_us, to_us.saturating_add(STARTUP_TAIL_US));
        match merged.last_mut().filter(|last| last.end >= period.start) {
            Some(last) => last.end = last.end.max(period.end),
            None => merged.push(period),
        }
    }
    merged
}

/// The title of the short form, which says whether that omits faults.
pub(super) fn title(result: &RunResult) -> String {
    let fired = || result.faults.iter().filter(|it| !it.never_fired());
    let is_shown = |row: &&FaultRow| {
        let label = sanitize(&injection_label(row));
        result
            .key_events
            .iter()
            .any(|it| it.major && it.kind == KeyEventKind::Fault && it.source == label)
    };
    match (fired().filter(is_shown).count(), fired().count()) {
        (shown, all) if shown < all => format!(
            "Key events, with {shown} of {}",
            count(all as u64, "injected fault")
        ),
        _ => "Key events".to_owned(),
    }
}

/// Adds the major events.
pub fn add_to(out: &mut Blocks, result: &RunResult) {
    let mut events = result.shown_key_events();
    events.retain(|event| event.major);
    if !events.is_empty() {
        out.heading(&title(result));
        out.drawing(0, Some(figure(&events)), move |columns| {
            short_form(&events, columns)
        });
    }
}

/// The events in the design of a run's page.
fn figure(events: &[KeyEvent]) -> String {
    let width = events
        .iter()
        .map(|event| event.source.len())
        .max()
        .unwrap_or(0)
        + 2;
    let rows = events.iter().map(|event| {
        format!(
            "<div class=\"row is-{}\"><span class=\"when\">{}</span><span class=\"who\">{}</span>{}</div>",
            serde_json::json!(event.kind).as_str().unwrap_or_default(),
            timestamp(event.at_us),
            html::text(&event.source),
            html::text(&event.text)
        )
    });
    format!(
        "<div class=\"rows events\" style=\"--who:{width}ch\">{}</div>",
        String::from_iter(rows)
    )
}

/// The events as aligned lines. A bar marks the output of a node.
fn short_form(events: &[KeyEvent], columns: usize) -> Vec<(Tone, String)> {
    let events = || events.iter();
    let width = events()
        .map(|it| it.source.chars().count())
        .max()
        .unwrap_or(0);
    let line = |event: &KeyEvent| {
        let (bar, max_rows) = match event.kind {
            KeyEventKind::Log => ("│ ", LOG_ROWS),
            _ => ("", EVENT_ROWS),
        };
        let similar = match event.similar {
            0 => String::new(),
            similar => format!(" (+{} similar)", grouped(similar)),
        };
        let (time, source, text) = (timestamp(event.at_us), &event.source, &event.text);
        let start = format!("{time:>9}  {source:width$}  {bar}");
        let indent = start.chars().count();
        let room = columns.saturating_sub(indent).max(1);
        let mut parts = wrap(&format!("{text}{similar}"), room);
        if parts.len() > max_rows {
            parts.truncate(max_rows);
            parts[max_rows - 1] += " …";
        }
        let starts = std::iter::once(start).chain(std::iter::repeat(" ".repeat(indent)));
        let tone = match event.kind {
            KeyEventKind::Log => Tone::Plain,
            KeyEventKind::Fault | KeyEventKind::Heal | KeyEventKind::Call => Tone::Doubt,
            KeyEventKind::Leader => Tone::Accent,
            KeyEventKind::Exit | KeyEventKind::Violation => Tone::Bad,
        };
        starts
            .zip(parts)
            .map(move |(start, part)| (tone, fit(&(start + &part), columns)))
    };
    events().flat_map(line).collect()
}
