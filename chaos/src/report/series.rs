//! JUnit XML and Markdown for a series of which only the pass counts and the failed runs are known, as after merging
//! its shards.

use std::fmt::Write;

use super::document::markdown::{MarkdownWriter, mark};
use super::document::{Blocks, plain_lines};
use super::junit::{Suite, document};
use super::table::{ReportTable, Tone};
use super::text::{count, sanitize};
use crate::saved::result::Verdict;

/// Failed runs that are listed for each plan.
const MAX_LISTED: usize = 50;

/// Builder of the report of a series.
#[derive(Debug, Default)]
pub struct SeriesReport {
    plans: Vec<PlanRuns>,
    omissions: Vec<String>,
    notes: Vec<String>,
}

#[derive(Debug)]
struct PlanRuns {
    name: String,
    passed: u64,
    /// The gravest verdict first.
    failed: Vec<FailedRun>,
    notes: Vec<String>,
}

#[derive(Debug)]
struct FailedRun {
    seed: u64,
    verdict: Verdict,
    findings: Vec<String>,
    command: String,
}

impl FailedRun {
    /// `lost: 40 of 79 acknowledged writes are missing from the final read, under f1 (wipe s1)`
    fn headline(&self) -> &str {
        self.findings.first().map_or("", String::as_str)
    }
}

impl PlanRuns {
    fn runs(&self) -> u64 {
        self.passed + self.failed.len() as u64
    }

    fn pass_count(&self) -> String {
        format!("{} of {} passed", self.passed, count(self.runs(), "run"))
    }

    fn unlisted(&self) -> Option<String> {
        let more = self.failed.len().saturating_sub(MAX_LISTED) as u64;
        (more > 0).then(|| format!("{} did not pass", count(more, "more run")))
    }
}

/// Orders verdicts as the exit code of a series does.
fn severity(verdict: Verdict) -> u8 {
    match verdict {
        Verdict::Violated => 0,
        Verdict::CouldNotRun => 1,
        _ => 2,
    }
}

impl SeriesReport {
    /// Adds a plan with its number of passed runs.
    pub fn add_plan(&mut self, name: &str, passed: u64) {
        self.plans.push(PlanRuns {
            name: sanitize(name),
            passed,
            failed: Vec::new(),
            notes: Vec::new(),
        });
    }

    /// Adds a failed run to the plan that was added last. `findings` are sentences, the gravest first.
    ///
    /// # Panics
    /// If no plan was added.
    pub fn add_failure(&mut self, seed: u64, verdict: Verdict, findings: &[String], command: &str) {
        let failed = &mut self.plans.last_mut().expect("a plan").failed;
        let index = failed.partition_point(|run| severity(run.verdict) <= severity(verdict));
        let run = FailedRun {
            seed,
            verdict,
            findings: findings.iter().map(|line| sanitize(line)).collect(),
            command: sanitize(command),
        };
        failed.insert(index, run);
    }

    /// Adds a line that qualifies the result of the plan that was added last.
    ///
    /// # Panics
    /// If no plan was added.
    pub fn add_plan_note(&mut self, note: &str) {
        let plan = self.plans.last_mut().expect("a plan");
        plan.notes.push(sanitize(note));
    }

    /// Adds a reason that the series is incomplete, which makes it inconclusive.
    pub fn add_omission(&mut self, reason: &str) {
        self.omissions.push(sanitize(reason));
    }

    /// Adds a line that does not affect the verdict, such as a change from an earlier series. JUnit omits it.
    pub fn add_note(&mut self, note: &str) {
        self.notes.push(sanitize(note));
    }

    /// One suite with one case for each plan, and an erroneous case if the series is incomplete. No name contains a
    /// seed, so that CI systems can match cases across reports.
    pub fn junit(&self) -> String {
        let mut suites = Vec::new();
        for plan in &self.plans {
            let properties = vec![
                ("runs", plan.runs().to_string()),
                ("passed", plan.passed.to_string()),
            ];
            let mut suite = Suite::new(&plan.name, 0, properties);
            suite.open_case(&plan.name, "series", "0");
            let mut text = plan.pass_count();
            if let Some(first) = plan.failed.first() {
                text = format!("{} (seed {}; {text})", first.headline(), first.seed);
            }
            let message = text.clone();
            text.extend(plan.notes.iter().map(|note| format!("\n{note}")));
            for run in plan.failed.iter().take(MAX_LISTED) {
                let _ = write!(text, "\n\n{}, seed {}", run.verdict.label(), run.seed);
                for finding in &run.findings {
                    let _ = write!(text, "\n  {finding}");
                }
                let _ = write!(text, "\n  run again: {}", run.command);
            }
            text.extend(plan.unlisted().map(|more| format!("\n\n{more}")));
            match plan.failed.first().map(|run| run.verdict) {
                None => suite.passed(&text),
                Some(Verdict::Violated) => suite.violated(&text),
                Some(Verdict::CouldNotRun) => suite.error("could-not-run", &message, &text),
                Some(_) => suite.error("inconclusive", &message, &text),
            }
            suites.push(suite);
        }
        if let Some(first) = self.omissions.first() {
            let mut suite = Suite::new("shards", 0, Vec::new());
            suite.open_case("shards", "complete", "0");
            suite.error("inconclusive", first, &self.omissions.join("\n"));
            suites.push(suite);
        }
        document(&suites)
    }

    /// The pass count, the gravest failure of each plan, a row for each plan, and the failed runs.
    pub fn markdown(&self) -> String {
        let passed: u64 = self.plans.iter().map(|plan| plan.passed).sum();
        let runs = count(self.plans.iter().map(PlanRuns::runs).sum(), "run");
        let incomplete = match self.omissions.is_empty() {
            true => "",
            false => "; the series is incomplete",
        };
        let mut page = MarkdownWriter::new(usize::MAX);
        page.add(&format!("## {passed} of {runs} passed{incomplete}\n\n"));
        page.write(&self.blocks());
        page.finish()
    }

    fn blocks(&self) -> Blocks {
        let mut out = Blocks::default();
        let mut firsts = Vec::from_iter(
            self.plans
                .iter()
                .filter_map(|plan| Some((plan, plan.failed.first()?))),
        );
        firsts.sort_by_key(|(_, run)| severity(run.verdict));
        for (plan, run) in &firsts {
            out.text(
                0,
                format!(
                    "{} {}, seed {}: {}",
                    mark(run.verdict),
                    plan.name,
                    run.seed,
                    run.headline()
                ),
            );
        }
        out.texts(
            0,
            self.omissions
                .iter()
                .map(|omission| format!("{} {omission}", mark(Verdict::Inconclusive))),
        );
        out.texts(
            0,
            self.plans
                .iter()
                .flat_map(|plan| &plan.notes)
                .chain(&self.notes)
                .cloned(),
        );
        let rows = self.plans.iter().map(|plan| {
            let verdict = plan.failed.first().map_or(Verdict::Pass, |run| run.verdict);
            [
                mark(verdict).to_owned(),
                plan.name.clone(),
                plan.passed.to_string(),
                plan.runs().to_string(),
            ]
        });
        out.table(
            ReportTable::plain(["", "plan", "passed", "runs"], &[2, 3], rows),
            false,
        );
        for (plan, _) in firsts {
            out.section(&format!("{}: {}", plan.name, plan.pass_count()), Tone::Bad);
            let listed = || plan.failed.iter().take(MAX_LISTED);
            let rows = listed().map(|run| {
                [
                    run.seed.to_string(),
                    run.verdict.label().to_owned(),
                    run.findings.join("; "),
                ]
            });
            out.table(
                ReportTable::plain(["seed", "verdict", "findings"], &[0], rows),
                false,
            );
            out.texts(0, plan.unlisted());
            let commands = Vec::from_iter(listed().map(|run| run.command.as_str())).join("\n");
            out.drawing(0, None, move |_| plain_lines(&commands));
        }
        out
    }
}
