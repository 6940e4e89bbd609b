//! Progress display for runs, on stderr.

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};
use paxosctl_engine::name;
use paxosctl_engine::run::Progress;
use paxosctl_engine::saved::history::{ActionLine, FaultStep, HEAL, Phase};
use paxosctl_engine::under_test::{
    NodeChange, describe_clock_change, describe_unsynced, format_file_list,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cli::ProgressKind;
use crate::output::{Stream, in_ci, note};

/// The progress display shared by all runs.
pub struct ProgressBoard {
    mode: DisplayMode,
    /// Column width for run names.
    name_width: usize,
}

enum DisplayMode {
    /// One bar per run, with events printed above the bars.
    Bars(MultiProgress),
    /// One line per event.
    Plain,
    /// One JSON object per line.
    Json,
    Silent,
}

/// Shows the progress of one run.
pub struct RunProgress<'a> {
    mode: &'a DisplayMode,
    bar: Option<ProgressBar>,
    /// The latest event, shown on the bar.
    last_event: String,
    name: Option<String>,
    /// Line prefix that identifies the run.
    label: String,
    pub(crate) gauge: Option<&'a Gauge>,
    /// Whether events get no lines. A bar still shows the latest.
    pub(crate) hides_events: bool,
}

/// The state of a run, for another thread.
#[derive(Debug, Default)]
pub(crate) struct Gauge {
    /// The real times at which the traffic began, and at which all faults were healed.
    pub began: OnceLock<Instant>,
    pub healed: OnceLock<Instant>,
    /// The requests so far. A simulation does not report them.
    pub requests: AtomicU64,
}

impl Gauge {
    fn enter(&self, phase: Phase) {
        if phase == Phase::Run {
            &self.began
        } else {
            &self.healed
        }
        .get_or_init(Instant::now);
    }
}

impl ProgressBoard {
    /// Uses bars only on a terminal outside CI, since some CI systems provide a terminal that nobody watches. `name_width`
    /// is the length of the longest run name.
    pub fn new(kind: ProgressKind, name_width: usize) -> ProgressBoard {
        let mode = match kind {
            ProgressKind::Auto if Stream::Err.is_terminal() && !in_ci() => {
                DisplayMode::Bars(MultiProgress::with_draw_target(ProgressDrawTarget::stderr()))
            }
            ProgressKind::Auto | ProgressKind::Plain => DisplayMode::Plain,
            ProgressKind::Json => DisplayMode::Json,
            ProgressKind::None => DisplayMode::Silent,
        };
        ProgressBoard { mode, name_width }
    }

    /// Creates the display for one run. `name` is given if other runs are concurrent.
    pub fn run(&self, name: Option<String>) -> RunProgress<'_> {
        let name_width = self.name_width;
        let label = match &name {
            Some(name) => format!("{name:<name_width$} | "),
            None => String::new(),
        };
        let bar = match &self.mode {
            DisplayMode::Bars(bars) => {
                // Insert above the series bar.
                let bar = bars.insert_from_back(1, new_bar());
                bar.set_prefix(format!("{label}starting"));
                Some(bar)
            }
            _ => None,
        };
        RunProgress {
            mode: &self.mode,
            bar,
            last_event: String::new(),
            name,
            label,
            gauge: None,
            hides_events: false,
        }
    }

    /// A bar for the progress of a series, below those of its runs; `None` if bars are not shown.
    pub fn series_bar(&self, length: u64) -> Option<ProgressBar> {
        let DisplayMode::Bars(bars) = &self.mode else {
            return None;
        };
        let style = ProgressStyle::with_template("{bar:30} {msg}")
            .unwrap_or_else(|_| ProgressStyle::default_bar())
            .progress_chars(BAR_CHARS);
        Some(bars.add(ProgressBar::new(length).with_style(style)))
    }

    /// Prints the progress of a series, unless a bar shows it.
    pub fn report_progress(&self, text: &str, object: &Value) {
        match self.mode {
            DisplayMode::Plain => note(text),
            DisplayMode::Json => note(&object.to_string()),
            DisplayMode::Bars(_) | DisplayMode::Silent => {}
        }
    }

    /// Runs `write` with the bars temporarily hidden.
    pub fn suspend<T>(&self, write: impl FnOnce() -> T) -> T {
        match &self.mode {
            DisplayMode::Bars(bars) => bars.suspend(write),
            _ => write(),
        }
    }
}

/// Characters that the bars are drawn with.
const BAR_CHARS: &str = "━╸─";

fn new_bar() -> ProgressBar {
    let template = if Stream::Err.styled() {
        "{bar:30.cyan/blue} {prefix:.bold} {wide_msg}"
    } else {
        "{bar:30} {prefix} {wide_msg}"
    };
    let style = ProgressStyle::with_template(template)
        .unwrap_or_else(|_| ProgressStyle::default_bar())
        .progress_chars(BAR_CHARS);
    ProgressBar::new(1).with_style(style)
}

impl RunProgress<'_> {
    /// Prints a message that is not an event of the run, such as its start or end.
    pub fn message(&mut self, text: &str) {
        match (self.mode, &self.bar) {
            (DisplayMode::Bars(_), Some(bar)) => bar.println(format!("{}{text}", self.label)),
            (DisplayMode::Bars(_), None) | (DisplayMode::Silent, _) => {}
            (DisplayMode::Plain, _) => note(&format!("{}{text}", self.label)),
            (DisplayMode::Json, _) => self.print_json(json!({"type": "note", "text": text})),
        }
    }

    pub fn show(&mut self, progress: Progress) {
        match (self.gauge, progress) {
            (Some(gauge), Progress::Phase { phase, .. }) => gauge.enter(phase),
            (Some(gauge), Progress::Counts { said, .. }) => {
                gauge.requests.store(said, Ordering::Relaxed)
            }
            _ => {}
        }
        if !matches!(self.mode, DisplayMode::Silent) {
            self.show_update(progress.into());
        }
    }

    pub(crate) fn show_update(&mut self, update: Update) {
        if let (Some(gauge), UpdateKind::Phase { phase, .. }) = (self.gauge, &update.kind) {
            gauge.enter(*phase);
        }
        match (self.mode, &update.line) {
            (DisplayMode::Bars(_), _) => self.show_on_bar(update),
            (DisplayMode::Plain, Some(line)) if !self.hides_events => {
                note(&format!("{}{line}", self.label))
            }
            (DisplayMode::Json, _) => self.print_json(update.object),
            (DisplayMode::Plain | DisplayMode::Silent, _) => {}
        }
    }

    /// Clears the bar.
    pub fn finish(&mut self) {
        if let Some(bar) = self.bar.take() {
            bar.finish_and_clear();
        }
    }

    /// Prints a JSON object, adding the run's name if other runs are concurrent.
    fn print_json(&self, mut object: Value) {
        if let Some(name) = &self.name {
            object["run"] = name.as_str().into();
        }
        note(&object.to_string());
    }

    fn show_on_bar(&mut self, update: Update) {
        let Some(bar) = &self.bar else { return };
        match (update.kind, update.line) {
            (
                UpdateKind::Phase {
                    at,
                    phase,
                    label,
                    until,
                },
                _,
            ) => {
                bar.set_prefix(format!("{}{label}", self.label));
                if phase == Phase::Run {
                    bar.set_length(millis(until));
                }
                bar.set_position(millis(at));
            }
            (UpdateKind::Counts { at, text }, _) => {
                bar.set_position(millis(at));
                bar.set_message(format!("{} {text}  {}", seconds(at), self.last_event));
            }
            (kind, Some(line)) => {
                if !self.hides_events {
                    bar.println(format!("{}{line}", self.label));
                }
                if matches!(kind, UpdateKind::Event) {
                    self.last_event = line.trim().to_owned();
                }
            }
            (_, None) => {}
        }
    }
}

/// An event, rendered for every kind of display, so that another process can show it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Update {
    kind: UpdateKind,
    line: Option<String>,
    object: Value,
}

#[derive(Serialize, Deserialize)]
enum UpdateKind {
    Phase {
        at: Duration,
        phase: Phase,
        label: String,
        until: Duration,
    },
    Counts {
        at: Duration,
        text: String,
    },
    Logged,
    Event,
}

impl From<Progress<'_>> for Update {
    fn from(progress: Progress) -> Update {
        let kind = match progress {
            Progress::Phase {
                at,
                phase,
                label,
                until,
            } => UpdateKind::Phase {
                at,
                phase,
                label: label.to_owned(),
                until,
            },
            Progress::Counts {
                at,
                said,
                acked,
                open,
            } => {
                let text = format!("{said} sent, {acked} acknowledged, {open} outstanding");
                UpdateKind::Counts { at, text }
            }
            Progress::Logged { .. } => UpdateKind::Logged,
            _ => UpdateKind::Event,
        };
        Update {
            kind,
            line: line(progress),
            object: object(progress),
        }
    }
}

/// A faster action is shown with its start time only.
const SLOW_ACTION: Duration = Duration::from_secs(1);

/// Formats an event as a line; `None` for counts, which are too frequent.
fn line(progress: Progress) -> Option<String> {
    let (at, text) = match progress {
        Progress::Phase { at, label, .. } => (at, label.to_owned()),
        Progress::Action(action) => {
            let [at, done] = [action.at_us, action.done_us].map(Duration::from_micros);
            let text = describe_action(action);
            match done.saturating_sub(at) < SLOW_ACTION {
                true => (at, text),
                false => (done, format!("{text}, started at {:.1}s", at.as_secs_f64())),
            }
        }
        Progress::Died { at, node, status } => {
            (at, format!("{node} exited unexpectedly ({status})"))
        }
        Progress::Leader { at, node } => (at, format!("{node} is the leader")),
        Progress::Ready { at, node } => (at, format!("{node} is ready again")),
        Progress::Logged { at, line } => (at, line.to_owned()),
        Progress::Counts { .. } => return None,
    };
    Some(format!("{}  {text}", seconds(at)))
}

fn object(progress: Progress) -> Value {
    match progress {
        Progress::Phase {
            at, phase, until, ..
        } => json!({
            "type": "phase", "at_ms": millis(at), "phase": phase, "until_ms": millis(until),
        }),
        Progress::Action(action) => json!({"type": "action", "action": action}),
        Progress::Died { at, node, status } => json!({
            "type": "died", "at_ms": millis(at), "node": node, "status": status,
        }),
        Progress::Leader { at, node } => json!({
            "type": "leader", "at_ms": millis(at), "node": node,
        }),
        Progress::Ready { at, node } => json!({
            "type": "ready", "at_ms": millis(at), "node": node,
        }),
        Progress::Logged { at, line } => json!({
            "type": "logged", "at_ms": millis(at), "line": line,
        }),
        Progress::Counts {
            at,
            said,
            acked,
            open,
        } => json!({
            "type": "counts", "at_ms": millis(at), "said": said, "acked": acked, "open": open,
        }),
    }
}

/// Describes a fault's step and its effect in one line: `kill leader → s2 (signal 9)`.
pub fn describe_action(action: &ActionLine) -> String {
    let label = match action.step {
        FaultStep::Break => action.planned.clone(),
        // The label of the final heal says so itself.
        FaultStep::Heal if action.fault == HEAL => action.planned.clone(),
        FaultStep::Heal => format!("heal {}", action.planned),
    };
    let effect = match &action.error {
        Some(error) => format!("failed: {error}"),
        None => describe_changes(&action.changes),
    };
    format_step(&label, &action.resolved, &effect)
}

/// Describes an action, its targets and its observed effects in one line.
pub fn describe_step(label: &str, resolved: &[String], changes: &[NodeChange]) -> String {
    format_step(label, resolved, &describe_changes(changes))
}

fn format_step(label: &str, resolved: &[String], effect: &str) -> String {
    let resolved = abbreviated_list(&merge_directions(resolved));
    match (resolved.is_empty(), effect.is_empty()) {
        (true, true) => label.to_owned(),
        (true, false) => format!("{label} ({effect})"),
        (false, true) => format!("{label} → {resolved}"),
        (false, false) => format!("{label} → {resolved} ({effect})"),
    }
}

/// Merges `s1->s2` and `s2->s1` into `s1<->s2`. Node names stay as they are.
pub fn merge_directions(targets: &[String]) -> Vec<String> {
    let all: BTreeSet<&String> = targets.iter().collect();
    let mut merged = Vec::new();
    let mut covered = BTreeSet::new();
    for target in targets {
        if covered.contains(target) {
            continue;
        }
        match name::parse_link(target) {
            Some((from, to)) if all.contains(&name::link(&to, &from)) => {
                covered.insert(name::link(&to, &from));
                let (from, to) = (name::quote_if_needed(&from), name::quote_if_needed(&to));
                merged.push(format!("{from}<->{to}"));
            }
            _ => merged.push(target.clone()),
        }
    }
    merged
}

/// Maximum links or nodes named in a line. The history and the report have them all.
const MAX_NAMES: usize = 12;

fn abbreviated_list(names: &[String]) -> String {
    if names.len() <= MAX_NAMES {
        return names.join(", ");
    }
    let (named, more) = names.split_at(MAX_NAMES / 2);
    format!("{} and {} more", named.join(", "), more.len())
}

/// Describes each distinct effect once, naming the nodes if their effects differ.
fn describe_changes(changes: &[NodeChange]) -> String {
    // Each node's effects, in order.
    let mut by_node: Vec<(&str, String)> = Vec::new();
    for change in changes {
        let (node, effect) = match change {
            NodeChange::Exited { node, status } => (node, status.clone()),
            NodeChange::Started { node, .. } => (node, "started".into()),
            NodeChange::Paused { node } => (node, "paused".into()),
            NodeChange::Resumed { node } => (node, "resumed".into()),
            NodeChange::Links { node, .. } | NodeChange::Intercepted { node } => {
                (node, "applied".into())
            }
            NodeChange::LinksLater { node, .. } => (node, "applies once it runs again".into()),
            NodeChange::Machine { node, .. } => (node, "applied".into()),
            NodeChange::MachineLater { node, .. } => (node, "applies once it runs again".into()),
            NodeChange::Clock {
                node,
                before_us,
                after_us,
                rate,
            } => {
                let text = describe_clock_change(after_us - before_us, *rate, None);
                (node, text)
            }
            NodeChange::Flipped {
                node, file, offset, ..
            } => (node, format!("{file} byte {offset} flipped")),
            NodeChange::Wiped { node, bytes } => (node, format!("{bytes} bytes removed")),
            NodeChange::FilesRemoved { node, files } => {
                (node, format!("{} removed", format_file_list(files, 3)))
            }
            NodeChange::FilesRestored { node, files } => {
                (node, format!("{} rolled back", format_file_list(files, 3)))
            }
            NodeChange::RolledBack { node } => (node, "rolled back".into()),
            NodeChange::PowerLost {
                node,
                bytes,
                files,
                old_bytes,
                failed_bytes,
            } => (
                node,
                format!(
                    "{} lost",
                    describe_unsynced(*bytes, files, *old_bytes, *failed_bytes)
                ),
            ),
            NodeChange::Joined { node, from } => (node, format!("votes from slot {from}")),
            NodeChange::Left { node, from } => (node, format!("stops voting at slot {from}")),
            NodeChange::Stepped { node, printed } | NodeChange::ClockGap { node, gap: printed } => {
                (node, printed.clone())
            }
            NodeChange::Nothing { node, reason, .. } => {
                (node, change.explain("no effect: ", reason))
            }
        };
        match by_node.iter_mut().find(|(known, _)| known == node) {
            Some((_, node_effect)) => *node_effect += &format!(", then {effect}"),
            None => by_node.push((node, effect)),
        }
    }
    let mut effects: Vec<(String, Vec<&str>)> = Vec::new();
    for (node, node_effect) in by_node {
        match effects.iter_mut().find(|(known, _)| *known == node_effect) {
            Some((_, nodes)) => nodes.push(node),
            None => effects.push((node_effect, vec![node])),
        }
    }
    match effects.as_slice() {
        [(effect, _)] => effect.clone(),
        several => several
            .iter()
            .map(|(effect, nodes)| format!("{}: {effect}", nodes.join(", ")))
            .collect::<Vec<_>>()
            .join("; "),
    }
}

fn seconds(at: Duration) -> String {
    format!("{:5.1}s", at.as_secs_f64())
}

fn millis(at: Duration) -> u64 {
    u64::try_from(at.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
