//! Renders results as Markdown for a CI job summary: failures first, details collapsed.

use std::fmt::Write;

use paxosctl_judge::OrderBy;

use super::DelayedPasses;
use super::ascii_timeline::render_timeline;
use super::code_coverage::FEW_UNITS;
use super::group_failures::{FailureGroups, describe_repeats};
use super::key_events::{self, short_form};
use super::notes::{changed_timing, notes, shrink_command};
use super::phrases;
use super::real_vs_sim::{COMPARISON_HEADER, compare_modes};
use super::table::{self, ReportTable, TableCell, Tone};
use super::terminal::{PLAIN, TerminalWriter};
use super::text::{count, sanitize};
use crate::result::{Outcome, Reason, RunResult, Verdict};

/// Width of a code block on most repository hosts, in columns.
pub(super) const WIDTH: usize = 100;

impl RunResult {
    /// Renders one result: the verdict, its reasons and the explained violations. Replicas, faults and clients are
    /// collapsed, and so are the passed checks of a run that did not pass.
    pub fn markdown(&self) -> String {
        bounded_markdown(self, usize::MAX)
    }

    /// Renders several results: a row for each, and the failures in full as far as `max_bytes` allows, since GitHub drops
    /// an oversized summary entirely. Of runs that failed in the same way, only the first is shown in full.
    pub fn markdown_of_all(results: &[RunResult], max_bytes: usize) -> String {
        series_markdown(results, max_bytes)
    }
}

/// Like [`RunResult::markdown`], as a well-formed document within a size limit. The least important parts are omitted,
/// with a notice. Empty if not even the verdict fits.
fn bounded_markdown(result: &RunResult, max_bytes: usize) -> String {
    let rerun = code_block("sh", &sanitize(&result.command));
    let mut page = BoundedMarkdown::new(max_bytes.saturating_sub(rerun.len()));
    if !page.add(&heading(result)) {
        return String::new();
    }
    let damages = result.damages();
    for (check, _) in &damages {
        let mut text = result.brief_damage(&check.property);
        let example = check.violations.first();
        let example = example.and_then(|violation| violation.message.lines().next());
        text.extend(example.map(|line| format!("example: {line}")));
        let items: Vec<String> = text.lines().map(escaped).collect();
        page.add(&format!("- {}\n", items.join("\n  - ")));
    }
    for reason in result.reasons_without_damage() {
        page.add(&format!("- {}\n", escaped(&reason.first_line())));
    }
    let notes = Vec::from_iter(
        phrases::overrides(result)
            .into_iter()
            .chain(notes(result, &[])),
    );
    for note in &notes {
        page.add(&format!("- {}\n", escaped(note)));
    }
    if !result.reasons.is_empty() || !notes.is_empty() {
        page.add("\n");
    }
    if let Some(explanation) = &result.explanation {
        let mut out = TerminalWriter::new(PLAIN);
        explanation.write(&mut out);
        page.add(&code_block("text", out.finish().trim_end()));
    }
    if !result.key_events.is_empty() {
        // A code block scrolls sideways.
        let lines = short_form(result, 2 * WIDTH)
            .into_iter()
            .map(|(_, line)| line);
        let block = code_block("text", &Vec::from_iter(lines).join("\n"));
        page.add(&format!("**{}**\n\n{block}", key_events::title(result)));
    }
    let (fine, notable): (Vec<_>, Vec<_>) = result
        .checks
        .iter()
        .partition(|check| matches!(check.outcome, Outcome::Holds | Outcome::NotJudged));
    let mut notable = notable;
    notable.order_by(|check| check.outcome != Outcome::Violated);
    page.table(&table::checks(result, notable), None);
    violations(&mut page, result);
    if result.traffic.sent > 0 {
        let lines = phrases::traffic(result);
        page.add(&format!("{}\n\n", escaped(&lines.join(" · "))));
    }
    if let [heading, gaps @ ..] = &phrases::ack_gaps(&result.windows)[..] {
        let gaps: String = gaps
            .iter()
            .map(|gap| format!("- {}\n", escaped(gap)))
            .collect();
        page.add(&format!("{}\n\n{gaps}\n", escaped(heading)));
    }
    let fine = table::checks(result, fine);
    let title = count(fine.rows.len() as u64, "check");
    let title = format!("{title} without findings");
    page.table(&fine, (result.verdict != Verdict::Pass).then_some(&title));
    for section in [
        super::stacks::table(result, false),
        result.code_table(FEW_UNITS),
        table::faults(&result.faults),
        table::effects(&result.faults),
        table::links(&result.faults),
        table::replicas(result),
        table::clients(result),
        table::errors(&result.errors),
    ] {
        page.table(&section, Some(section.title));
    }
    if let Some(command) = shrink_command(result) {
        page.add(&format!("Minimize it with: {}\n\n", escaped(&command)));
    }
    page.finish() + &rerun
}

/// Maximum number of passed runs that get a row when the size is limited.
const MAX_PASS_ROWS: usize = 100;

fn series_markdown(results: &[RunResult], max_bytes: usize) -> String {
    if let [result] = results {
        return bounded_markdown(result, max_bytes);
    }
    let passed = results.iter().filter(|result| result.passed()).count();
    let mut page = BoundedMarkdown::new(max_bytes);
    let runs = count(results.len() as u64, "run");
    if !page.add(&format!("## {passed} of {runs} passed\n\n")) {
        return String::new();
    }
    // The table's header would push the gravest damage out of the first lines.
    let unexpected = results.iter().filter(|result| !result.passed());
    let damaged = unexpected
        .chain(results)
        .find_map(|result| Some((result, result.headlines().into_iter().next()?)));
    if let Some((result, headline)) = damaged {
        let line = format!("{}, seed {}: {headline}", result.plan, result.seed);
        page.add(&format!("{}\n\n", escaped(&line)));
    }
    let replaced: usize = results.iter().map(|it| it.replaced_runs.len()).sum();
    if replaced > 0 {
        let runs = count(replaced as u64, "run");
        page.add(&format!(
            "Other seeds replaced {runs} in which a fault had no effect.\n\n"
        ));
    }
    let mut delayed = DelayedPasses::default();
    results.iter().for_each(|it| delayed.add(it));
    for note in RunResult::shortfall_warnings(results)
        .into_iter()
        .chain(delayed.note())
    {
        page.add(&format!("{}\n\n", escaped(&note)));
    }
    let mut groups = FailureGroups::default();
    let rows = results
        .iter()
        .map(|result| (result, groups.earlier_seed(result)));
    let mut rows: Vec<(&RunResult, Option<u64>)> = rows.collect();
    rows.order_by(|(result, _)| result.passed());
    let failed = results.len() - passed;
    let max_rows = match max_bytes {
        usize::MAX => rows.len(),
        _ => failed + MAX_PASS_ROWS,
    };
    // Leave half of the space for the full reports.
    page.rows(
        "| | plan | seed | verdict | why |\n|---|---|---:|---|---|\n",
        rows.iter()
            .take(max_rows)
            .map(|(result, earlier)| row(result, *earlier)),
        max_bytes / 2,
    );
    if rows.len() > max_rows {
        let more = count((rows.len() - max_rows) as u64, "more run");
        page.add(&format!("{more} passed.\n\n"));
    }
    let has_both_modes = results
        .iter()
        .any(|result| result.world != results[0].world);
    let plain = results.iter().filter(|_| has_both_modes);
    let plain: Vec<RunResult> = plain.map(RunResult::clone).collect();
    page.rows(
        &format!("| {} |\n|---|---|---|---|\n", COMPARISON_HEADER.join(" | ")),
        compare_modes(&plain).iter().map(|row| {
            let cells = row.cells().map(|cell| escaped(&cell));
            format!("| {} |\n", cells.join(" | "))
        }),
        max_bytes,
    );
    let failed = &rows[..failed];
    for (result, _) in failed.iter().filter(|(_, earlier)| earlier.is_none()) {
        // One long report must not crowd out the others.
        let whole = bounded_markdown(result, page.remaining() / 2);
        if whole.is_empty() {
            page.omitted += 1;
        } else {
            page.add(&whole);
        }
        let others = failed.iter().filter(|(other, earlier)| {
            *earlier == Some(result.seed)
                && (&other.plan, other.world) == (&result.plan, result.world)
        });
        let others: Vec<u64> = others.map(|(other, _)| other.seed).collect();
        if !others.is_empty() {
            let plan = escaped(&result.plan);
            let others = describe_repeats(&others);
            page.add(&format!("{plan}, seed {}: {others}\n\n", result.seed));
        }
    }
    page.finish()
}

/// `earlier` is the seed of an earlier run with the same failure.
fn row(result: &RunResult, earlier: Option<u64>) -> String {
    // A result without details still has its damage in its reasons.
    let damage = result.reasons.iter().find_map(|reason| match reason {
        Reason::Violated {
            signature,
            damage,
            example: Some(_),
        } => Some((signature.check(), damage)),
        _ => None,
    });
    let reason = match (earlier, damage) {
        (Some(seed), Some((check, damage))) => format!("as seed {seed}: {check}: {damage}"),
        (Some(seed), None) => format!("as seed {seed}"),
        (None, _) if result.reasons.is_empty() => changed_timing(result).unwrap_or_default(),
        (None, _) => result.first_reason(),
    };
    format!(
        "| {} | {} | {} | {} | {} |\n",
        mark(result.effective_verdict()),
        escaped(&result.plan),
        result.seed,
        result.verdict_label(),
        escaped(reason.lines().next().unwrap_or_default()),
    )
}

/// Size-limited Markdown, built from parts that are included whole or not at all.
struct BoundedMarkdown {
    text: String,
    /// Budget for the parts, excluding the omission notice.
    max_bytes: usize,
    omitted: usize,
}

/// Bytes reserved for the omission notice.
const NOTICE_BYTES: usize = 120;

impl BoundedMarkdown {
    fn new(max_bytes: usize) -> BoundedMarkdown {
        BoundedMarkdown {
            text: String::new(),
            max_bytes: max_bytes.saturating_sub(NOTICE_BYTES),
            omitted: 0,
        }
    }

    fn remaining(&self) -> usize {
        self.max_bytes.saturating_sub(self.text.len())
    }

    /// Adds a part if it fits, and returns whether it did.
    fn add(&mut self, part: &str) -> bool {
        let fits = part.len() <= self.remaining();
        if fits {
            self.text.push_str(part);
        } else {
            self.omitted += 1;
        }
        fits
    }

    /// Adds a table's rows until the text has `until` bytes or the budget is used up.
    fn rows(&mut self, header: &str, rows: impl IntoIterator<Item = String>, until: usize) {
        let mut rows = rows.into_iter().peekable();
        if rows.peek().is_none() || !self.add(header) {
            return;
        }
        let until = until.min(self.max_bytes.saturating_sub(1));
        for row in rows {
            if self.text.len() + row.len() <= until {
                self.text.push_str(&row);
            } else {
                self.omitted += 1;
            }
        }
        self.text.push('\n');
    }

    /// Adds a table, collapsed under `title` if there is one.
    fn table(&mut self, sheet: &ReportTable, title: Option<&str>) {
        if sheet.rows.is_empty() {
            return;
        }
        let (start, end) = match title {
            Some(title) => (
                format!("<details><summary>{title}</summary>\n\n"),
                "</details>\n\n",
            ),
            None => (String::new(), ""),
        };
        let header = format!("{start}{}", header(sheet));
        let until = self.max_bytes.saturating_sub(end.len() + 1);
        if self.text.len() + header.len() > until {
            self.omitted += sheet.rows.len();
            return;
        }
        self.rows(&header, sheet.rows.iter().map(|row| cells(row)), until);
        self.text.push_str(end);
    }

    fn finish(mut self) -> String {
        if self.omitted > 0 {
            let parts = count(self.omitted as u64, "part");
            let _ = writeln!(
                self.text,
                "Omitted for size: {parts}. Each run's report.html has everything.\n"
            );
        }
        self.text
    }
}

pub(super) fn mark(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Pass => "✅",
        Verdict::Violated | Verdict::CouldNotRun => "❌",
        Verdict::Inconclusive | Verdict::Interrupted => "⚠️",
    }
}

fn heading(result: &RunResult) -> String {
    format!(
        "### {} {} · {}\n\n",
        mark(result.effective_verdict()),
        result.verdict_label(),
        escaped(&phrases::facts(result).join(" · "))
    )
}

fn violations(page: &mut BoundedMarkdown, result: &RunResult) {
    for (check, _) in result.damages() {
        for violation in &check.violations {
            let mut explained = phrases::explain_violation(violation);
            explained.extend(phrases::renumbering(result, violation));
            let explained: String = explained
                .iter()
                .map(|line| format!("- {}\n", lines(line)))
                .collect();
            page.add(&format!(
                "**{}**: {}\n\n{explained}\n",
                escaped(&violation.property),
                lines(&violation.message)
            ));
            let rendered = render_timeline(violation, WIDTH);
            if !rendered.is_empty() {
                page.add(&code_block("text", &rendered.join("\n")));
            }
        }
        if check.more_violations > 0 {
            let more = count(check.more_violations, "more violation");
            page.add(&format!(
                "{}: {more} of this kind\n\n",
                escaped(&check.property)
            ));
        }
    }
}

fn header(sheet: &ReportTable) -> String {
    let mut header = format!("| {} |\n", sheet.header.join(" | "));
    for column in 0..sheet.header.len() {
        header.push_str(if sheet.right.contains(&column) {
            "|---:"
        } else {
            "|---"
        });
    }
    header + "|\n"
}

fn cells(row: &[TableCell]) -> String {
    let cells = row.iter().map(|entry| {
        let text = escaped(&entry.text);
        match entry.tone {
            Tone::Bad => format!("| ❌ {text} "),
            Tone::Doubt => format!("| ⚠️ {text} "),
            Tone::Plain | Tone::Good | Tone::Faint => format!("| {text} "),
        }
    });
    cells.collect::<String>() + "|\n"
}

/// A code block whose fence is longer than any run of backticks in the text.
pub(super) fn code_block(language: &str, text: &str) -> String {
    let longest = text
        .split(|c| c != '`')
        .map(str::len)
        .max()
        .unwrap_or_default();
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}{language}\n{text}\n{fence}\n\n")
}

/// Escapes multi-line text as one paragraph.
pub(super) fn lines(text: &str) -> String {
    let lines: Vec<String> = text.lines().map(escaped).collect();
    lines.join("<br>")
}

/// Escapes text so that nothing in it is markup or ends a table cell.
pub(super) fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in sanitize(text).chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '~' | '#' | '!' | '$' => {
                out.push('\\');
                out.push(c);
            }
            _ => out.push(c),
        }
    }
    out
}
