//! Renders a result as one self-contained HTML page.
//!
//! The data is untrusted text from clients and processes. The page embeds it as JSON, and its script displays it only
//! as text nodes and on canvases, never as markup. In addition, a content security policy forbids any other script.

mod attachments;
mod cause;
mod index;
mod merged_log;
mod tables;

use std::path::{Path, PathBuf};

use serde::Serialize;

use super::ascii_timeline::render_timeline;
use super::calls::{self, CallEdge};
use super::logs::Logs;
use super::notes::notes;
use super::phrases;
use super::table::{ReportTable, all_tables};
use super::text::{grouped, sanitize};
use super::timeline::Timeline;
use crate::fnv::fnv1a;
use crate::saved::result::{
    CheckId, CheckResult, KeyEvent, Loss, RunResult, TrafficSummary, Verdict, titled,
};
use merged_log::MergedLog;

pub use attachments::masked_plan;
pub use cause::UNKNOWN_CAUSE;
pub use index::html_index;
pub use tables::{HtmlCell, HtmlTables};
pub(super) use tables::{relative_url, static_page, table_markup};

/// The script that draws charts over one time axis, for any page. It shares a scope with the page's own script, which
/// defines `timeline`, `chosen` and `servers` before it, as `page/data.js` does.
pub const DRAWING: &str = concat!(
    include_str!("page/numbers.js"),
    include_str!("page/shell.js"),
    include_str!("page/view.js"),
    include_str!("page/frame.js"),
    include_str!("page/faults.js"),
    include_str!("page/nodes.js"),
    include_str!("page/throughput.js"),
    include_str!("page/chosen.js"),
);

/// The pieces of the script, in one scope, in this order.
const SCRIPT: [&str; 9] = [
    include_str!("page/data.js"),
    DRAWING,
    include_str!("page/operations.js"),
    include_str!("page/latency.js"),
    include_str!("page/resources.js"),
    include_str!("page/text.js"),
    include_str!("page/log.js"),
    include_str!("page/calls.js"),
    include_str!("page/main.js"),
];
/// Width of ASCII timelines, in columns.
const WIDTH: usize = 140;

/// The style sheet, with the colours that [`DRAWING`] reads.
pub const STYLE: &str = include_str!("page/page.css");
const PAGE: &str = include_str!("page/page.html");

/// The page from which a run's page is reached: that of its series, its search, or the run that it minimizes.
#[derive(Debug)]
pub struct ParentPage {
    pub title: String,
    pub path: PathBuf,
}

impl RunResult {
    /// Renders the page of one run. A run that never began has no timeline and gets no charts. `sequence` is markup to
    /// put below the violations: the sequence diagram of a traced run.
    pub fn html(&self, timeline: Option<&Timeline>, sequence: Option<&str>) -> String {
        self.page(&PageData::new(self, timeline), sequence)
    }

    /// Like [`RunResult::html`], with a link back to `parent`, whose path is relative to this page. A page in the run's
    /// directory also links to the log files beside it.
    pub fn html_with_links(
        &self,
        timeline: Option<&Timeline>,
        sequence: Option<&str>,
        parent: Option<&ParentPage>,
        is_in_run_dir: bool,
    ) -> String {
        let mut data = PageData::new(self, timeline);
        data.is_in_run_dir = is_in_run_dir;
        data.parent = parent.map(|parent| (sanitize(&parent.title), relative_url(&parent.path)));
        self.page(&data, sequence)
    }

    fn page(&self, data: &PageData, sequence: Option<&str>) -> String {
        let cause = self.cause_markup(data.is_in_run_dir);
        let data = serde_json::to_string(data)
            .expect("the data has string keys only, and no maps or floats")
            // Inside a script element only `<` can start markup.
            .replace('<', "\\u003c");
        let script = SCRIPT.concat();
        // Authors of the embedded texts cannot predict the hash of the whole data.
        let nonce = format!("{:016x}", fnv1a(data.bytes()));
        let mut page = String::with_capacity(data.len() + script.len() + STYLE.len() + PAGE.len());
        let title = format!(
            "{} {}",
            self.verdict_label(),
            phrases::facts(self).join(" · ")
        );
        fill(
            &mut page,
            PAGE,
            &[
                ("nonce", &nonce),
                ("title", &escaped(&sanitize(&title))),
                ("style", STYLE),
                ("cause", &cause),
                ("data", &data),
                ("script", &script),
                ("sequence", sequence.unwrap_or_default()),
            ],
        );
        page
    }
}

/// Substitutes values for `{{name}}` in a template. Substituted text is not scanned again.
pub(super) fn fill(out: &mut String, template: &str, values: &[(&str, &str)]) {
    let mut rest = template;
    while let Some((before, after)) = rest.split_once("{{") {
        let (name, after) = after.split_once("}}").expect("a template of this crate");
        let value = values.iter().find(|(known, _)| *known == name);
        out.push_str(before);
        out.push_str(value.expect("a name of this template").1);
        rest = after;
    }
    out.push_str(rest);
}

/// Escapes text for HTML elements and quoted attributes.
pub(crate) fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\'' => out.push_str("&#39;"),
            _ => out.push(c),
        }
    }
    out
}

/// The data that the page's script reads.
#[derive(Serialize)]
struct PageData<'a> {
    plan: String,
    verdict: Verdict,
    word: &'static str,
    /// The run's facts, without the plan's name.
    facts: Vec<String>,
    overrides: Option<String>,
    /// The violated checks, the gravest first.
    damage: Vec<DamageView>,
    /// The reasons for the verdict that `damage` does not cover, and remarks on the verdict.
    reasons: Vec<String>,
    /// What clients send, in the plural.
    writes: &'static str,
    traffic: &'a TrafficSummary,
    /// The delays of the run, if they are notable.
    #[serde(skip_serializing_if = "Option::is_none")]
    machine: Option<String>,
    /// The gaps without acknowledgements, after a heading line.
    gaps: Vec<String>,
    /// Start and end of each of those gaps.
    outages: Vec<(u64, u64)>,
    violations: Vec<ViolationView>,
    sheets: Vec<ReportTable>,
    call_edges: Vec<CallEdge>,
    command: String,
    run_dir: Option<String>,
    timeline: Option<&'a Timeline>,
    plan_lines: Vec<String>,
    key_events: Vec<KeyEvent>,
    /// The conclusions of the experiments, and the events that set failing runs apart.
    explanation: Option<(Vec<String>, ReportTable)>,
    /// Labelled times for the timeline.
    milestones: Vec<(u64, &'static str)>,
    log: Option<MergedLog>,
    is_in_run_dir: bool,
    /// The title and URL of the [`ParentPage`].
    parent: Option<(String, String)>,
}

/// A violated check.
#[derive(Serialize)]
struct DamageView {
    /// The counts, the faults, and the time span with the servers.
    lines: Vec<String>,
    /// The first violation, with the line that diagnoses it.
    example: Option<String>,
    /// The check's name and title.
    heading: String,
    /// Indices of its listed violations among all of the result.
    violations: Vec<usize>,
    /// A note on the violations that are not listed.
    more: Option<String>,
}

/// A violation, explained.
#[derive(Serialize)]
struct ViolationView {
    property: String,
    message: Vec<String>,
    lines: Vec<String>,
    /// ASCII timeline of the operations involved.
    drawn: Vec<String>,
    at_us: Option<u64>,
}

impl<'a> PageData<'a> {
    fn new(result: &'a RunResult, timeline: Option<&'a Timeline>) -> PageData<'a> {
        let lines = |text: &str| text.lines().map(sanitize).collect();
        let traffic = &result.traffic;
        let dir = result.run_dir.as_deref().map(Path::new);
        let plan = dir.and_then(|dir| masked_plan(dir, &dir.join("plan.yaml")));
        let logs = dir.and_then(|dir| Logs::read(dir, result));
        let logs = logs.filter(|logs| !logs.lines.is_empty());
        PageData {
            plan: sanitize(&result.plan),
            verdict: result.effective_verdict(),
            word: result.verdict_label(),
            facts: phrases::facts(result)[1..]
                .iter()
                .map(|f| sanitize(f))
                .collect(),
            reasons: result
                .reasons_without_damage()
                .map(|reason| sanitize(&reason.first_line()))
                .chain(notes(result, &[]))
                .collect(),
            overrides: phrases::overrides(result),
            damage: damage_views(result),
            writes: match result.system.is_none() && result.servers > 0 {
                true => "messages",
                false if traffic.counts_commands => "commands",
                false => "writes",
            },
            traffic,
            machine: phrases::machine(result),
            gaps: phrases::ack_gaps(&result.windows)
                .iter()
                .map(|line| sanitize(line))
                .collect(),
            outages: (result.windows.iter())
                .map(|gap| (gap.from_us, gap.to_us))
                .collect(),
            violations: result
                .violations()
                .map(|violation| ViolationView {
                    property: sanitize(&violation.property),
                    message: lines(&violation.message),
                    lines: phrases::explain_violation(violation)
                        .iter()
                        .chain(&phrases::renumbering(result, violation))
                        .map(|line| sanitize(line))
                        .collect(),
                    drawn: render_timeline(violation, WIDTH),
                    at_us: result.shown_us(violation),
                })
                .collect(),
            sheets: all_tables(result),
            call_edges: calls::edges(result),
            command: sanitize(&result.command),
            run_dir: result.run_dir.as_deref().map(sanitize),
            timeline,
            plan_lines: lines(&plan.unwrap_or_default()),
            key_events: result.shown_key_events(),
            explanation: result
                .explanation
                .as_ref()
                .map(|it| (it.conclusions(), it.table())),
            milestones: [
                (result.point_of_no_return_us(), "point of no return"),
                (
                    result.first_wrong_response().map(|it| it.0),
                    "first wrong response",
                ),
            ]
            .into_iter()
            .filter_map(|(at_us, name)| Some((at_us?, name)))
            .collect(),
            log: logs.map(|logs| MergedLog::new(logs, &result.key_events)),
            is_in_run_dir: false,
            parent: None,
        }
    }
}

fn damage_views(result: &RunResult) -> Vec<DamageView> {
    let view = |check: &CheckResult| {
        let earlier = result
            .checks
            .iter()
            .take_while(|other| other.property != check.property);
        let first: usize = earlier.map(|other| other.violations.len()).sum();
        let example = check.violations.first();
        let example = example.map(|violation| {
            // Any quoted line of a process may give the cause.
            let quotes_output = matches!(check.id(), CheckId::Converged | CheckId::Command)
                || matches!(
                    violation.kind,
                    crate::saved::result::ViolationKind::Exit { .. }
                );
            let lines = violation.message.lines();
            lines
                .take(if quotes_output { usize::MAX } else { 2 })
                .map(sanitize)
        });
        DamageView {
            lines: (result.damage_lines(&check.property).into_iter())
                .chain(check.loss.as_ref().and_then(Loss::elements_line))
                .collect(),
            example: example.map(|lines| Vec::from_iter(lines).join("\n")),
            heading: sanitize(&titled(&check.property)),
            violations: (first..first + check.violations.len()).collect(),
            more: (check.more_violations > 0)
                .then(|| format!("and {} more", grouped(check.more_violations))),
        }
    };
    let damages = result.damages();
    damages.into_iter().map(|(check, _)| view(check)).collect()
}
