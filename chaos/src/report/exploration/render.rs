//! Renders an exploration for the terminal, and as Markdown and JUnit XML. These formats and the page show the same cells.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use super::evidence::{ModeStatus, Suspicion};
use super::{Exploration, Finding, KindStatus};
use crate::plan::shell_quote;
use crate::report::junit::{Suite, document};
use crate::report::markdown::{self, code_block, escaped, mark};
use crate::report::stacks::FEW_STACKS;
use crate::report::table::{ReportTable, TableCell, Tone};
use crate::report::terminal::{PLAIN, TerminalStyle, TerminalWriter};
use crate::report::text::{count, grouped, sanitize, time};
use crate::result::{Explanation, RunResult, Verdict, titled};

/// Unreached assertions that are named.
const MAX_ASSERTIONS_LISTED: usize = 10;

/// Events and packages that are listed, except on the page.
const MAX_ROWS: usize = 12;

pub(super) fn row<const N: usize>(tone: Tone, texts: [String; N]) -> Vec<TableCell> {
    let cells = texts.iter().enumerate().map(|(column, text)| TableCell {
        text: sanitize(text),
        tone: if column == 1 { tone } else { Tone::Plain },
    });
    cells.collect()
}

/// `set 12, register 5`
fn shares(runs: &BTreeMap<String, u64>) -> String {
    let shares = runs.iter().map(|(name, runs)| format!("{name} ({runs})"));
    shares.collect::<Vec<_>>().join(", ")
}

impl Finding {
    /// How often and in which runs the search saw the finding.
    pub(super) fn frequency(&self) -> String {
        let workload = match self.workload.as_str() {
            "" => String::new(),
            workload => format!("the {workload} workload and "),
        };
        format!(
            "in {}, first after {} s, with {workload}{}",
            count(self.occurrences, "run"),
            self.found_after_us / 1_000_000,
            count(self.servers.into(), "server")
        )
    }

    pub(super) fn simulation_rows(&self) -> Vec<(&'static str, String)> {
        let mut rows = Vec::from_iter(
            self.simulation
                .iter()
                .flat_map(|it| it.rows(!self.stacks.is_empty())),
        );
        rows.extend(
            self.stacks
                .iter()
                .take(FEW_STACKS)
                .map(|it| ("failpoint", it.text())),
        );
        rows.extend((self.stacks.len() > FEW_STACKS).then(|| {
            (
                "failpoints",
                format!(
                    "{} more in the JSON report, and on the run's page",
                    self.stacks.len() - FEW_STACKS
                ),
            )
        }));
        rows
    }

    pub(super) fn minimization(&self) -> &str {
        self.reproduction.as_deref().unwrap_or("not attempted")
    }

    /// The minimized plan, or else the plan of the first run.
    pub(super) fn best_plan(&self) -> Option<String> {
        let original = self.runs.first().map(|run| format!("{run}/plan.yaml"));
        self.plan.clone().or(original)
    }
}

impl Exploration {
    fn path(&self, relative: &str) -> String {
        Path::new(&self.dir).join(relative).display().to_string()
    }

    /// The relative path and the result of the run of a finding's minimized plan, unless that plan is another finding's.
    pub(super) fn minimized_run(&self, finding: &Finding) -> Option<(String, RunResult)> {
        let plan = Path::new(finding.plan.as_ref()?);
        let run = finding.runs.first().filter(|run| plan.starts_with(run))?;
        let path = format!("{run}/{}", Explanation::RUN_DIR);
        RunResult::saved_in(self.path(&path).as_ref()).map(|result| (path, result))
    }

    pub(super) fn facts(&self) -> Vec<String> {
        let mut facts = vec![self.system.clone(), format!("seed {}", self.seed)];
        facts.extend(
            self.shard
                .map(|[number, of]| format!("shard {number}/{of}")),
        );
        facts.push(count(self.runs.calibration + self.runs.search, "run"));
        facts.push(count(self.faults().1, "effective fault"));
        facts.push(count(self.violations().count() as u64, "finding"));
        let minimization_us = self.minimization_us.unwrap_or(0);
        let total = (self.duration_us + minimization_us) / 1_000_000;
        facts.push(match minimization_us / 1_000_000 {
            0 => format!("{total} s"),
            minimization => format!("{total} s, of which {minimization} s to minimize"),
        });
        facts.iter().map(|fact| sanitize(fact)).collect()
    }

    /// The measurements of the calibration, as a sentence.
    pub fn calibration_summary(&self) -> String {
        let failover = self
            .failover_us
            .map_or("no failover seen in calibration".to_owned(), |us| {
                format!("failover takes {}", time(us))
            });
        let restart = self
            .restart_us
            .map(|us| format!(", a restart {}", time(us)));
        let pace = match self.pace_us.map(time) {
            [low, high] if low == high => low,
            [low, high] => format!("{low} to {high}"),
        };
        format!(
            "{failover}{}; faults are paced by {pace}",
            restart.unwrap_or_default()
        )
    }

    fn coverage_lines(&self) -> Vec<String> {
        let measures = self.coverage().into_iter();
        measures
            .map(|(name, value)| format!("{name}: {value}"))
            .collect()
    }

    /// The measures of coverage, with their names.
    pub(super) fn coverage(&self) -> Vec<(&'static str, String)> {
        let runs = self.runs;
        let mut lines =
            Vec::from_iter((self.pace_us[0] > 0).then(|| ("timing", self.calibration_summary())));
        let counts = format!(
            "{} to calibrate, {} to search, of which {} had enough evidence",
            runs.calibration, runs.search, runs.with_evidence
        );
        lines.push(("runs", counts));
        let [writes, reads] = [self.acknowledged, self.reads].map(grouped);
        lines.push((
            "operations",
            format!("{writes} acknowledged writes, {reads} reads"),
        ));
        for (label, runs) in [
            ("strategies", &self.strategies),
            ("workloads", &self.workloads),
            ("servers", &self.cluster_sizes),
        ] {
            lines.extend((!runs.is_empty()).then(|| (label, shares(runs))));
        }
        for (label, status) in [
            ("modes used", ModeStatus::Used),
            ("modes left out", ModeStatus::LeftOut),
            ("modes not tried", ModeStatus::Untried),
        ] {
            let modes = self.evidence.modes(status).join(", ");
            lines.extend((!modes.is_empty()).then_some((label, modes)));
        }
        lines.extend(self.reach.lines());
        lines.extend(self.activity_lines());
        lines.extend(self.code_lines());
        if self.triggers.armed > 0 {
            let (fired, armed) = (self.triggers.fired, self.triggers.armed);
            lines.push(("triggers", format!("{fired} of {armed} fired")));
        }
        if !self.assertions.is_empty() {
            let unreached = self.assertions.iter().filter(|(_, runs)| **runs == 0);
            let mut unreached: Vec<&str> = unreached.map(|(name, _)| name.as_str()).collect();
            let all = self.assertions.len();
            let mut line = format!("{} of {all} reached", all - unreached.len());
            if unreached.len() > MAX_ASSERTIONS_LISTED {
                unreached.truncate(MAX_ASSERTIONS_LISTED);
                unreached.push("…");
            }
            if !unreached.is_empty() {
                line += &format!("; not reached: {}", unreached.join(", "));
            }
            lines.push(("assertions", line));
        }
        lines
    }

    pub(super) fn tables(&self, max_rows: usize) -> Vec<ReportTable> {
        let mut tables = self.outcome_tables(true);
        tables.extend(Some(self.event_table(max_rows)).filter(|it| !it.rows.is_empty()));
        tables.extend(self.code_coverage.as_ref().map(|it| it.table(max_rows)));
        tables
    }

    /// The tables of faults and checks.
    fn outcome_tables(&self, lists_untried: bool) -> Vec<ReportTable> {
        let kinds = self.kinds.iter().filter(|(_, it)| {
            lists_untried || it.injected > 0 || it.status == KindStatus::Unavailable
        });
        let kinds = kinds.map(|(name, kind)| {
            let (tone, status) = match kind.status {
                KindStatus::Claimed if kind.injected == 0 => (Tone::Doubt, "claimed; not tried"),
                KindStatus::Claimed if kind.effective == 0 => (Tone::Doubt, "claimed; no effect"),
                KindStatus::Claimed => (Tone::Plain, "claimed"),
                KindStatus::Unclaimed if kind.injected == 0 => {
                    (Tone::Faint, "not claimed; not tried")
                }
                KindStatus::Unclaimed => (Tone::Faint, "not claimed; only tried alone"),
                KindStatus::Unavailable => (Tone::Doubt, "claimed; could not be injected"),
                KindStatus::LeftOut => (
                    Tone::Bad,
                    "causes a violation by itself; not combined with others",
                ),
            };
            let [injected, effective] = [kind.injected, kind.effective].map(grouped);
            row(tone, [name.clone(), status.to_owned(), injected, effective])
        });
        let checks = self.checks.iter().map(|(name, check)| {
            let decisions = self.evidence.decisions.iter();
            let has_gaps = decisions
                .clone()
                .any(|it| it.check == *name && it.undecided > 0);
            let open = decisions.filter(|it| it.check == *name && it.is_open());
            let undecided = open.map(|it| it.undecided).max();
            let (tone, outcome) = match check.violated {
                0 if undecided == Some(0) => (
                    Tone::Doubt,
                    "untested under faults in some workload".to_owned(),
                ),
                0 if undecided.is_some() => (Tone::Doubt, "undecided under some faults".to_owned()),
                0 if has_gaps => (Tone::Good, "holds; undecided in some runs".to_owned()),
                0 => (Tone::Good, "holds".to_owned()),
                runs => (Tone::Bad, format!("VIOLATED in {}", count(runs, "run"))),
            };
            let [runs, comparisons] = [check.runs, check.comparisons].map(grouped);
            row(tone, [titled(name), outcome, runs, comparisons])
        });
        let table = |title, header: [&'static str; 4], rows| ReportTable {
            title,
            header: header.to_vec(),
            right: vec![2, 3],
            wraps: vec![0, 1],
            rows,
        };
        vec![
            table(
                "Faults",
                ["kind", "status", "injected", "took effect"],
                kinds.collect(),
            ),
            table(
                "Checks",
                ["check", "result", "runs", "comparisons"],
                checks.collect(),
            ),
        ]
    }

    /// The lines below a finding's headline, each with a label.
    fn details(&self, finding: &Finding, minimized: Option<&str>) -> Vec<(&'static str, String)> {
        let mut details = Vec::from_iter(
            minimized
                .is_none()
                .then(|| ("example", finding.example.clone())),
        );
        details.extend([
            ("seen", finding.frequency()),
            ("minimization", finding.minimization().to_owned()),
        ]);
        details.extend(finding.simulation_rows());
        details.extend(minimized.map(|run| ("minimized run", self.path(run))));
        details.extend(
            finding
                .runs
                .first()
                .map(|run| ("saved run", self.path(run))),
        );
        details.extend(finding.best_plan().map(|plan| ("plan", self.path(&plan))));
        details.extend(self.commands(finding));
        details
    }

    /// The command that repeats a finding and the command that minimizes it, or else keeps it.
    pub(super) fn commands(&self, finding: &Finding) -> Vec<(&'static str, String)> {
        let quoted = |path: &str| shell_quote(&self.path(path));
        let options = match finding.rate {
            _ if finding.simulation.is_some() => " --sim".to_owned(),
            // On average, that many runs fail three times.
            Some([failed, runs]) if failed < runs => format!(
                " --runs {} --fail-fast",
                runs.saturating_mul(3).div_ceil(failed.max(1))
            ),
            _ => String::new(),
        };
        let repeat = finding
            .best_plan()
            .map(|plan| ("repeat", format!("paxosctl run {}{options}", quoted(&plan))));
        let run = finding.runs.first().filter(|_| finding.plan.is_none());
        let minimize = run.map(|run| ("minimize", format!("paxosctl shrink {}", quoted(run))));
        let keep = finding.plan.as_ref().map(|plan| {
            (
                "keep as a test",
                format!("paxosctl keep {} --name NAME", quoted(plan)),
            )
        });
        repeat.into_iter().chain(minimize).chain(keep).collect()
    }

    /// Findings with their titles: those that break a claim are numbered, and come first.
    pub(super) fn titled_findings(&self) -> impl Iterator<Item = (String, &Finding)> {
        let numbered = (1..).zip(self.violations());
        let numbered = numbered.map(|(number, finding)| (format!("Finding {number}"), finding));
        let unclaimed = self.findings.iter().filter(|finding| !finding.counts());
        numbered.chain(unclaimed.map(|finding| ("Note".to_owned(), finding)))
    }

    /// The lines below the verdict: its reasons, or the depth of a pass.
    pub(super) fn verdict_lines(&self) -> Vec<String> {
        match self.verdict() {
            Verdict::Pass => Vec::from_iter(self.depth()),
            _ => self.reasons(),
        }
    }

    /// The notes and the open suspicions, unless they are the reasons for the verdict.
    pub(super) fn remarks(&self) -> Vec<String> {
        let suspicions = self.evidence.suspicions.iter().map(Suspicion::describe);
        match self.verdict() {
            Verdict::CouldNotRun => Vec::new(),
            Verdict::Inconclusive => self.notes.clone(),
            _ => self.notes.iter().cloned().chain(suspicions).collect(),
        }
    }

    /// The report for a terminal: coverage, findings, and last the verdict.
    pub fn text(&self, style: TerminalStyle) -> String {
        let mut out = TerminalWriter::new(style);
        let verdict = self.verdict();
        if verdict != Verdict::CouldNotRun {
            // Gaps in coverage qualify a pass, but would only delay the findings.
            let tables = match verdict {
                Verdict::Violated => self.outcome_tables(false),
                _ => self.tables(MAX_ROWS),
            };
            tables
                .iter()
                .filter(|it| !it.rows.is_empty())
                .for_each(|table| out.sheet(table));
            out.title("Coverage");
            for line in self.coverage_lines() {
                out.wrapped(&line, 0, 2);
            }
        }
        for note in self.remarks() {
            out.wrapped(&format!("note: {note}"), 0, 2);
        }
        for (title, finding) in self.titled_findings() {
            out.title(&title);
            out.wrapped(&finding.headline(), 0, 2);
            let (minimized, result) = self.minimized_run(finding).unzip();
            if let Some(result) = result {
                out.gap();
                out.line(&result.diagnosis(style));
            }
            for (label, text) in self.details(finding, minimized.as_deref()) {
                match label {
                    // Paths stay on one line, so that they can be copied.
                    "minimized run" | "keep as a test" | "saved run" | "plan" | "repeat"
                    | "minimize" => out.field(&format!("  {label}"), &text),
                    _ => out.wrapped(&format!("{label}: {text}"), 2, 2),
                }
            }
        }
        out.gap();
        let colour = match verdict {
            Verdict::Pass => "1;32",
            Verdict::Violated | Verdict::CouldNotRun => "1;31",
            Verdict::Inconclusive | Verdict::Interrupted => "1;33",
        };
        out.line(&format!(
            "{}  {}",
            out.style(verdict.label(), colour),
            self.facts().join(" · ")
        ));
        for reason in self.verdict_lines() {
            out.wrapped(&reason, 2, 2);
        }
        let suspects = self
            .evidence
            .suspicions
            .iter()
            .filter_map(|it| Some(self.path(&format!("runs/{}", it.run.as_ref()?))));
        suspects
            .filter(|path| Path::new(path).is_dir())
            .for_each(|path| out.field("an undecided run", &path));
        if let Some(run) = &self.activity.passing_run {
            out.field("a passing run", &self.path(run));
        }
        if !self.dir.is_empty() {
            out.field("directory", &self.dir);
        }
        out.field("run again", &self.shard_command());
        if let Some(advice) = self.simulation_advice() {
            out.wrapped(advice, 0, 2);
        }
        out.finish()
    }

    /// The command that repeats this shard, or the whole search if the report is not that of one shard.
    pub(super) fn shard_command(&self) -> String {
        match self.shard {
            Some([number, of]) => format!("{} --shard {number}/{of}", self.command),
            None => self.command.clone(),
        }
    }

    /// The report as Markdown, with the findings first.
    pub fn markdown(&self) -> String {
        let verdict = self.verdict();
        let (label, facts) = (verdict.label(), escaped(&self.facts().join(" · ")));
        let mut out = format!("## {} {label}: {facts}\n\n", mark(verdict));
        let list = |out: &mut String, lines: &[String]| {
            for line in lines {
                let _ = writeln!(out, "- {}", markdown::lines(line));
            }
            out.extend((!lines.is_empty()).then_some('\n'));
        };
        list(&mut out, &self.verdict_lines());
        for (title, finding) in self.titled_findings() {
            let _ = writeln!(
                out,
                "### {title}: {}\n",
                escaped(&sanitize(&finding.headline()))
            );
            let (minimized, result) = self.minimized_run(finding).unzip();
            out.extend(result.map(|it| code_block("text", it.diagnosis(PLAIN).trim_end())));
            let details = self.details(finding, minimized.as_deref()).into_iter();
            let details: Vec<_> = details
                .map(|(label, text)| format!("{label}: {text}"))
                .collect();
            list(&mut out, &details);
        }
        list(
            &mut out,
            &Vec::from_iter(self.simulation_advice().map(str::to_owned)),
        );
        out.push_str("### Coverage\n\n");
        list(&mut out, &[self.coverage_lines(), self.remarks()].concat());
        for table in self.tables(MAX_ROWS) {
            let _ = writeln!(
                out,
                "| {} |\n|{}{}",
                table.header.join(" | "),
                "---|".repeat(table.header.len() - table.right.len()),
                "---:|".repeat(table.right.len())
            );
            for row in &table.rows {
                let cells: Vec<String> = row.iter().map(|cell| escaped(&cell.text)).collect();
                let _ = writeln!(out, "| {} |", cells.join(" | "));
            }
            out.push('\n');
        }
        out + &code_block("sh", &sanitize(&self.shard_command()))
    }

    /// One suite, with a case for each check and one for the sufficiency of the evidence.
    pub fn junit(&self) -> String {
        let name = sanitize(&format!("explore {}", self.system));
        let properties = vec![("seed", self.seed.to_string())];
        let mut suite = Suite::new(&name, self.duration_us, properties);
        for (check, coverage) in &self.checks {
            suite.open_case(&name, check, "0");
            let mut text = String::new();
            for finding in self.violations().filter(|finding| finding.check == *check) {
                text += &sanitize(&finding.headline());
                let (minimized, result) = self.minimized_run(finding).unzip();
                for (label, detail) in self.details(finding, minimized.as_deref()) {
                    let lines: Vec<String> = detail.lines().map(sanitize).collect();
                    let _ = write!(text, "\n  {label}: {}", lines.join("\n    "));
                }
                text.push('\n');
                text.extend(result.map(|it| it.diagnosis(PLAIN)));
            }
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
            Verdict::Pass | Verdict::Violated => suite.passed(
                &[self.verdict_lines(), self.coverage_lines()]
                    .concat()
                    .join("\n"),
            ),
            Verdict::CouldNotRun => suite.error("could-not-run", first, &all),
            Verdict::Interrupted => suite.error("interrupted", first, &all),
            Verdict::Inconclusive => suite.error("inconclusive", first, &all),
        }
        document(&[suite])
    }
}
