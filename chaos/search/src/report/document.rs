//! The document of an exploration, and its JUnit report.

use std::path::{Path, PathBuf};

use super::Exploration;
use super::evidence::Suspicion;
use paxosctl_engine::report::document::terminal::TerminalStyle;
use paxosctl_engine::report::document::{Blocks, Document, Headline, Value, Verbosity};
use paxosctl_engine::report::junit::{Suite, document};
use paxosctl_engine::report::table::Tone;
use paxosctl_engine::report::text::{count, sanitize};
use paxosctl_engine::saved::result::Verdict;

/// Events and packages that are listed, except on the page, and the calls of a brief report.
const MAX_ROWS: usize = 12;

impl Exploration {
    /// The full report for a terminal: findings, coverage, and last the verdict.
    pub fn text(&self, style: TerminalStyle) -> String {
        self.document(Verbosity::Full).terminal(style)
    }

    /// Like [`Exploration::text`], with only what the user must act on.
    pub fn brief_text(&self, style: TerminalStyle) -> String {
        self.document(Verbosity::Brief).terminal(style)
    }

    pub fn markdown(&self) -> String {
        self.document(Verbosity::Full).markdown(usize::MAX)
    }

    /// The report as a page. `link` gives the path of a saved file, relative to the page.
    pub fn html(&self, link: &dyn Fn(&Path) -> Option<PathBuf>) -> String {
        self.document(Verbosity::Page).html(link)
    }

    fn document(&self, verbosity: Verbosity) -> Document {
        let (verdict, is_brief) = (self.verdict(), verbosity == Verbosity::Brief);
        // Gaps in coverage qualify a pass, but would only bury a finding.
        let is_terse = is_brief && verdict == Verdict::Violated;
        let (mut summary, mut body) = (Blocks::default(), Blocks::default());
        summary.texts(0, self.verdict_lines());
        for (finding, number) in self.violations().zip(1..) {
            body.section(
                &format!("Finding {number}: {}", finding.headline()),
                Tone::Bad,
            );
            self.add_finding(&mut body, finding, verbosity);
        }
        let mut remarks = self.remarks();
        for finding in self.findings.iter().filter(|finding| !finding.counts()) {
            if is_brief {
                remarks.push(finding.headline());
            } else {
                body.section(&format!("Note: {}", finding.headline()), Tone::Doubt);
                self.add_finding(&mut body, finding, verbosity);
            }
        }
        if verdict != Verdict::CouldNotRun && !is_terse {
            body.section("Coverage", Tone::Plain);
            body.fields(0, self.coverage());
            let max_rows = if verbosity == Verbosity::Page {
                usize::MAX
            } else {
                MAX_ROWS
            };
            for table in self.tables(max_rows).into_iter().filter(|_| !is_brief) {
                body.table(table, false);
            }
            if !self.calls.is_empty() {
                let limit = if is_brief { MAX_ROWS } else { usize::MAX };
                body.table(self.call_table(limit), false);
                let rest = self.calls.len().saturating_sub(limit) as u64;
                let hint = (rest > 0).then(|| format!("`--verbose` adds {}", count(rest, "call")));
                body.texts(0, hint);
            }
        }
        if is_terse {
            let notes = (!remarks.is_empty())
                .then(|| format!(" and {}", count(remarks.len() as u64, "note")));
            summary.text(
                0,
                format!("`--verbose` adds the coverage{}", notes.unwrap_or_default()),
            );
        } else if !remarks.is_empty() {
            body.section("Notes", Tone::Plain);
            body.texts(
                0,
                remarks.into_iter().map(|remark| format!("note: {remark}")),
            );
        }
        Document {
            headline: Headline {
                verdict,
                label: verdict.label(),
                facts: self.facts(),
                expendable: Vec::new(),
            },
            summary,
            body,
            pointers: self.pointers(is_terse),
            command: self.shard_command(),
        }
    }

    fn pointers(&self, is_terse: bool) -> Blocks {
        let mut out = Blocks::default();
        if !is_terse {
            out.texts(0, self.simulation_advice().map(str::to_owned));
            let suspects = self.evidence.suspicions.iter();
            let suspects =
                suspects.filter_map(|suspicion| Some(format!("runs/{}", suspicion.run.as_ref()?)));
            for run in suspects.filter(|run| Path::new(&self.path(run)).is_dir()) {
                out.field(0, "an undecided run", self.saved_run(&run));
            }
            if let Some(run) = &self.activity.passing_run {
                out.field(0, "a passing run", self.saved_run(run));
            }
        }
        if !self.dir.is_empty() {
            out.field(0, "directory", Value::Command(self.dir.clone()));
        }
        out
    }

    fn facts(&self) -> Vec<String> {
        let mut facts = vec![self.system.clone(), format!("seed {}", self.seed)];
        facts.extend(self.shard.map(|[number, of]| format!("part {number}/{of}")));
        facts.push(count(self.runs.calibration + self.runs.search, "run"));
        facts.push(count(self.faults().1, "effective fault"));
        facts.push(count(self.violations().count() as u64, "finding"));
        let minimization_us = self.minimization_us.unwrap_or(0);
        let total = (self.duration_us + minimization_us) / 1_000_000;
        facts.push(match minimization_us / 1_000_000 {
            0 => format!("{total} s"),
            minimization => format!("{total} s, of which {minimization} s to minimize"),
        });
        facts
    }

    /// The lines below the verdict: its reasons, or the depth of a pass.
    fn verdict_lines(&self) -> Vec<String> {
        match self.verdict() {
            Verdict::Pass => Vec::from_iter(self.call_depth().into_iter().chain(self.depth())),
            _ => self.reasons(),
        }
    }

    /// The notes and the open suspicions, unless they are the reasons for the verdict.
    fn remarks(&self) -> Vec<String> {
        let suspicions = self.evidence.suspicions.iter().map(Suspicion::describe);
        match self.verdict() {
            Verdict::CouldNotRun => Vec::new(),
            Verdict::Inconclusive => self.notes.clone(),
            _ => self.notes.iter().cloned().chain(suspicions).collect(),
        }
    }

    /// The command that repeats this shard, or the whole search if the report is not that of one shard.
    fn shard_command(&self) -> String {
        match self.shard {
            Some([number, of]) => format!("{} --shard {number}/{of}", self.command),
            None => self.command.clone(),
        }
    }

    /// One suite, with a case for each check and one for the sufficiency of the evidence.
    pub fn junit(&self) -> String {
        let name = sanitize(&format!("explore {}", self.system));
        let properties = vec![("seed", self.seed.to_string())];
        let mut suite = Suite::new(&name, self.duration_us, properties);
        for (check, coverage) in &self.checks {
            suite.open_case(&name, check, "0");
            let findings = self.violations().filter(|finding| finding.check == *check);
            let text = String::from_iter(findings.map(|finding| {
                let mut out = Blocks::default();
                out.text(0, finding.headline());
                self.add_finding(&mut out, finding, Verbosity::Full);
                out.plain_text()
            }));
            let runs = count(coverage.runs, "run");
            match coverage.violated {
                0 => suite.passed(&format!(
                    "{} in {runs}",
                    count(coverage.comparisons, "comparison")
                )),
                _ if !text.is_empty() => suite.violated(&text),
                violated => suite.violated(&format!(
                    "violated in {violated} of {runs}, beside another check"
                )),
            }
        }
        suite.open_case(&name, "coverage", "0");
        let reasons: Vec<String> = self.reasons().iter().map(|line| sanitize(line)).collect();
        let (first, all) = (
            reasons.first().map_or("", String::as_str),
            reasons.join("\n"),
        );
        match self.verdict() {
            Verdict::Pass | Verdict::Violated => {
                let mut out = Blocks::default();
                out.texts(0, self.verdict_lines());
                out.fields(0, self.coverage());
                suite.passed(out.plain_text().trim_end());
            }
            Verdict::CouldNotRun => suite.error("could-not-run", first, &all),
            Verdict::Interrupted => suite.error("interrupted", first, &all),
            Verdict::Inconclusive => suite.error("inconclusive", first, &all),
        }
        document(&[suite])
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::super::Finding;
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
            "note: <code>kill</code> failed",
        ] {
            assert!(page.contains(part), "{part} is missing in {page}");
        }
        assert!(!page.contains("good\""), "{page}");
        exploration.findings[0].reproduction = Some("1 fault, fails in 7 of 10 runs".to_owned());
        assert_eq!(exploration.html(&|_| None).matches("7 of 10").count(), 1);
        assert!(!exploration.markdown().contains("\\n"));
    }
}
