//! Renders an exploration as a script-free HTML page, in the design of a run's page.

use std::path::{Path, PathBuf};

use super::{Exploration, Finding};
use crate::report::explanation;
use crate::report::html::{escaped, masked_plan, relative_url, static_page, verdict_class};
use crate::report::table::{ReportTable, Tone};
use crate::report::text::{grouped, sanitize, timestamp};
use crate::result::{KeyEvent, RunResult, Verdict};

/// Gives the path of a saved file relative to the page.
type Linker<'a> = &'a dyn Fn(&Path) -> Option<PathBuf>;

impl Exploration {
    /// The report as a page. `link` gives the path of a saved file, relative to the page.
    pub fn html(&self, link: &dyn Fn(&Path) -> Option<PathBuf>) -> String {
        let mut body = String::new();
        for (title, finding) in self.titled_findings() {
            body += &self.finding_section(&title, finding, link);
        }
        let remarks = self.remarks();
        if !remarks.is_empty() {
            body += &section("Notes", &list("doubt", &remarks));
        }
        if self.verdict() != Verdict::CouldNotRun {
            let coverage = self.coverage().into_iter();
            let page = self
                .activity
                .passing_run
                .as_ref()
                .and_then(|run| link(&Path::new(&self.dir).join(run).join("report.html")));
            let passing = page.map(|it| {
                (
                    "a passing run",
                    format!("<a href=\"{}\">report</a>", relative_url(&it)),
                )
            });
            body += &section(
                "Coverage",
                &fields(coverage.map(|(name, it)| (name, text(&it))).chain(passing)),
            );
            body.extend(
                self.tables(usize::MAX)
                    .iter()
                    .filter(|it| !it.rows.is_empty())
                    .map(|it| section(it.title, &table(it))),
            );
        }
        body += &format!(
            "<section>run again: {}</section>",
            code(&self.shard_command())
        );
        body.extend(
            self.simulation_advice()
                .map(|it| format!("<section>{}</section>", prose(it))),
        );
        let title = format!("{}: {}", self.verdict().label(), self.facts().join(" · "));
        static_page(&title, &self.page_header(), &body)
    }

    fn page_header(&self) -> String {
        let verdict = self.verdict();
        let (class, label) = (verdict_class(verdict), verdict.label());
        let (system, facts) = (text(&self.system), text(&self.facts()[1..].join(" · ")));
        let reasons = match verdict {
            Verdict::Pass => "<p>No violation was found.</p>".to_owned(),
            // The finding follows at once.
            Verdict::Violated if self.violations().count() == 1 => String::new(),
            _ => list(class, &self.verdict_lines()),
        };
        let cards = [
            (self.runs.calibration, "runs to calibrate"),
            (self.runs.search, "runs to search"),
            (self.faults().1, "faults took effect"),
            (self.acknowledged, "writes acknowledged"),
            (self.reads, "reads"),
        ];
        let card = |(number, name)| {
            format!(
                "<div class=\"card\"><b>{}</b><span>{name}</span></div>",
                grouped(number)
            )
        };
        format!(
            "<div class=\"line\"><span class=\"verdict {class}\">{label}</span><h1>{system}</h1>\
             <span class=\"faint\">{facts}</span></div>{reasons}<div class=\"cards\">{}</div>",
            cards.map(card).concat()
        )
    }

    fn finding_section(&self, title: &str, finding: &Finding, link: Linker) -> String {
        let dir = Path::new(&self.dir);
        let anchor = |name: &str, file: PathBuf| match link(&file) {
            Some(path) => format!("<a href=\"{}\">{}</a>", relative_url(&path), text(name)),
            None => text(name),
        };
        let mut rows = vec![
            ("seen", text(&finding.frequency())),
            ("minimization", prose(finding.minimization())),
        ];
        rows.extend(
            finding
                .simulation_rows()
                .into_iter()
                .map(|(label, it)| (label, prose(&it))),
        );
        let rate = |[failed, runs]: [u32; 2]| ("failure rate", format!("{failed} of {runs} runs"));
        // The summary of a minimization includes its rate.
        rows.extend(
            finding
                .rate
                .filter(|_| finding.reproduction.is_none())
                .map(rate),
        );
        let minimized = self.minimized_run(finding);
        let runs = minimized.iter().map(|it| &it.0).chain(&finding.runs);
        let runs: Vec<String> = runs
            .map(|run| anchor(run, dir.join(run).join("report.html")))
            .collect();
        rows.extend((!runs.is_empty()).then(|| ("saved runs", runs.join(", "))));
        let commands = self.commands(finding).into_iter();
        rows.extend(commands.map(|(name, command)| (name, code(&command))));
        let mut out = format!(
            "<section class=\"finding\"><div class=\"damage{}\"><h2>{title}: {}</h2><p>{}</p></div>{}",
            if finding.counts() { "" } else { " unclaimed" },
            text(&finding.headline()),
            minimized
                .as_ref()
                .map_or_else(|| text(&finding.example), |it| symptoms(&it.1)),
            minimized
                .as_ref()
                .map_or_else(String::new, |it| diagnosis(&it.1))
                + &fields(rows)
        );
        if let Some((run, plan)) = finding.runs.first().zip(finding.best_plan()) {
            if minimized.is_none() {
                out.extend(
                    RunResult::saved_in(&dir.join(run))
                        .and_then(|it| key_events(&it, "the first saved run")),
                );
            }
            let (state, name) = match finding.plan {
                Some(_) => (" open", "Minimized plan"),
                None => ("", "Plan, not minimized"),
            };
            let source = masked_plan(&dir.join(run), &dir.join(&plan));
            out += &format!(
                "<details{state}><summary>{name}: {}</summary><pre>{}</pre></details>",
                anchor(&plan, dir.join(&plan)),
                text(source.as_deref().unwrap_or("The file cannot be read."))
            );
        }
        out + "</section>\n"
    }
}

fn symptoms(result: &RunResult) -> String {
    let lines = result
        .symptoms()
        .into_iter()
        .map(|(damage, example)| format!("<br><b>{}</b><br>{}", text(&damage), text(example)));
    "A run of the minimized plan:".to_owned() + &String::from_iter(lines)
}

/// The explanation and the key events of a minimized plan's run.
fn diagnosis(result: &RunResult) -> String {
    let mut out = String::new();
    if let Some(found) = &result.explanation {
        let (conclusions, events) = (found.conclusions(), found.table());
        out.extend(
            (!conclusions.is_empty())
                .then(|| format!("<h3>{}</h3>{}", explanation::TITLE, list("", &conclusions))),
        );
        out.extend(
            (!events.rows.is_empty())
                .then(|| format!("<h3>{}</h3>{}", events.title, table(&events))),
        );
    }
    out + &key_events(result, "the minimized plan").unwrap_or_default()
}

/// The major key events of a saved run.
fn key_events(result: &RunResult, name: &str) -> Option<String> {
    let events = || result.key_events.iter().filter(|event| event.major);
    let width = events().map(|event| event.source.len()).max()? + 2;
    let row = |event: &KeyEvent| {
        format!(
            "<div class=\"row is-{}\"><span class=\"when\">{}</span><span class=\"who\">{}</span>{}</div>",
            serde_json::json!(event.kind).as_str().unwrap_or_default(),
            timestamp(event.at_us),
            text(&event.source),
            text(&event.text)
        )
    };
    let rows: String = events().map(row).collect();
    Some(format!(
        "<h3>Key events of {name}</h3><div class=\"rows events\" style=\"--who:{width}ch\">{rows}</div>"
    ))
}

/// Escapes text, and keeps its line breaks.
fn text(text: &str) -> String {
    let lines: Vec<String> = text.lines().map(|line| escaped(&sanitize(line))).collect();
    lines.join("<br>")
}

fn code(command: &str) -> String {
    format!("<code>{}</code>", text(command))
}

/// Like [`text`], with the spans between backticks as code.
fn prose(mut rest: &str) -> String {
    let mut out = String::new();
    while let Some((before, after)) = rest.split_once('`')
        && let Some((span, after)) = after.split_once('`')
    {
        out += &(text(before) + &code(span));
        rest = after;
    }
    out + &text(rest)
}

fn section(title: &str, markup: &str) -> String {
    format!("<section><h2>{title}</h2>{markup}</section>\n")
}

fn list(class: &str, items: &[String]) -> String {
    let items = items.iter().map(|item| format!("<li>{}</li>", prose(item)));
    format!(
        "<ul class=\"remarks {class}\">{}</ul>",
        items.collect::<String>()
    )
}

/// A table of names and markup.
fn fields(rows: impl IntoIterator<Item = (&'static str, String)>) -> String {
    let row = |(name, markup)| format!("<tr><th>{name}</th><td>{markup}</td></tr>");
    let rows: String = rows.into_iter().map(row).collect();
    format!("<table class=\"fields\">{rows}</table>")
}

fn table(table: &ReportTable) -> String {
    let side = |column| {
        if table.right.contains(&column) {
            "right"
        } else {
            ""
        }
    };
    let mut out = "<div class=\"scroll\"><table><tr>".to_owned();
    for (column, name) in table.header.iter().enumerate() {
        out += &format!("<th class=\"{}\">{name}</th>", side(column));
    }
    for row in &table.rows {
        out += "</tr><tr>";
        for (column, cell) in row.iter().enumerate() {
            let class = match cell.tone {
                Tone::Plain => side(column),
                Tone::Good => "good",
                Tone::Doubt => "doubt",
                Tone::Bad => "bad",
                Tone::Faint => "faint",
            };
            out += &format!("<td class=\"{class}\">{}</td>", text(&cell.text));
        }
    }
    out + "</tr></table></div>"
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_finding_has_its_plan_rate_link_and_command_and_no_error_is_green() {
        let dir = tempfile::tempdir().expect("a directory");
        fs::write(dir.path().join("shrunk.yaml"), "faults:\n  - <kill>\n").expect("written");
        let mut exploration = Exploration::new("kv", 1);
        exploration.dir = dir.path().display().to_string();
        exploration.add_note("`kill` failed: Too many open files".to_owned());
        exploration.findings.push(Finding {
            example: "cannot be linearized\nThe state".to_owned(),
            runs: vec!["runs/a b".to_owned()],
            plan: Some("shrunk.yaml".to_owned()),
            rate: Some([7, 10]),
            ..Finding::default()
        });
        let page = exploration.html(&|path| Some(path.strip_prefix(&dir).ok()?.to_owned()));
        for part in [
            "cannot be linearized<br>The state",
            "<pre>faults:<br>  - &lt;kill&gt;</pre>",
            "7 of 10 runs",
            "href=\"./runs/a%20b/report.html\"",
            &format!("<code>paxosctl run {}/shrunk.yaml", exploration.dir),
            "doubt\"><li><code>kill</code> failed",
        ] {
            assert!(page.contains(part), "{part} is missing in {page}");
        }
        assert!(!page.contains("good\""), "{page}");
        exploration.findings[0].reproduction = Some("1 fault, fails in 7 of 10 runs".to_owned());
        assert_eq!(exploration.html(&|_| None).matches("7 of 10").count(), 1);
        assert!(!exploration.markdown().contains("\\n"));
    }
}
