//! JUnit XML and Markdown for a series of which only the pass counts and the failed runs are known, as after merging
//! its shards. `omissions` are the reasons that it is incomplete, which make it inconclusive.

use std::fmt::Write;

use super::{FailedRun, PassCounts, Series};
use crate::report::document::markdown::{MarkdownWriter, mark};
use crate::report::document::{Blocks, plain_lines};
use crate::report::junit::{Suite, document};
use crate::report::table::{ReportTable, Tone};
use crate::report::text::{count, sanitize};
use crate::saved::result::Verdict;

/// Failed runs that are listed for each plan.
const MAX_LISTED: usize = 50;

impl PassCounts {
    /// The failed runs that are listed, the gravest verdict first.
    fn listed(&self) -> Vec<&FailedRun> {
        let mut failed = Vec::from_iter(&self.failed);
        failed.sort_by_key(|run| severity(run.verdict));
        failed.truncate(MAX_LISTED);
        failed
    }

    fn gravest(&self) -> Option<&FailedRun> {
        self.failed.iter().min_by_key(|run| severity(run.verdict))
    }

    fn pass_count(&self) -> String {
        format!(
            "{} of {} passed",
            self.passed,
            count(self.runs() as u64, "run")
        )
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

impl Series {
    /// One suite with one case for each plan, and an erroneous case if the series is incomplete. No name contains a
    /// seed, so that CI systems can match cases across reports.
    pub fn junit(&self, omissions: &[String]) -> String {
        let mut suites = Vec::new();
        for plan in &self.plans {
            let properties = vec![
                ("runs", plan.runs().to_string()),
                ("passed", plan.passed.to_string()),
            ];
            let mut suite = Suite::new(&plan.name(), 0, properties);
            suite.open_case(&plan.name(), "series", "0");
            let mut text = plan.pass_count();
            if let Some(first) = plan.gravest() {
                text = format!("{} (seed {}; {text})", first.findings()[0], first.seed);
            }
            let message = text.clone();
            text.extend(plan.notes().map(|note| format!("\n{}", sanitize(&note))));
            for run in plan.listed() {
                let _ = write!(text, "\n\n{}, seed {}", run.verdict.label(), run.seed);
                for finding in run.findings() {
                    let _ = write!(text, "\n  {finding}");
                }
                let _ = write!(text, "\n  run again: {}", sanitize(&run.command));
            }
            text.extend(plan.unlisted().map(|more| format!("\n\n{more}")));
            match plan.gravest().map(|run| run.verdict) {
                None => suite.passed(&text),
                Some(Verdict::Violated) => suite.violated(&text),
                Some(Verdict::CouldNotRun) => suite.error("could-not-run", &message, &text),
                Some(_) => suite.error("inconclusive", &message, &text),
            }
            suites.push(suite);
        }
        if let Some(first) = omissions.first() {
            let mut suite = Suite::new("shards", 0, Vec::new());
            suite.open_case("shards", "complete", "0");
            suite.error("inconclusive", first, &omissions.join("\n"));
            suites.push(suite);
        }
        document(&suites)
    }

    /// The pass count, the gravest failure of each plan, a row for each plan, and the failed runs. `notes` do not
    /// affect the verdict.
    pub fn markdown(&self, omissions: &[String], notes: Vec<String>) -> String {
        let passed: u64 = self.plans.iter().map(|plan| plan.passed).sum();
        let runs = count(self.runs() as u64, "run");
        let incomplete = if omissions.is_empty() {
            ""
        } else {
            "; the series is incomplete"
        };
        let mut page = MarkdownWriter::new(usize::MAX);
        page.add(&format!("## {passed} of {runs} passed{incomplete}\n\n"));
        page.write(&self.blocks(omissions, notes));
        page.finish()
    }

    fn blocks(&self, omissions: &[String], notes: Vec<String>) -> Blocks {
        let mut out = Blocks::default();
        let mut firsts = Vec::from_iter(
            self.plans
                .iter()
                .filter_map(|plan| Some((plan, plan.gravest()?))),
        );
        firsts.sort_by_key(|(_, run)| severity(run.verdict));
        for (plan, run) in &firsts {
            let (mark, name, seed) = (mark(run.verdict), plan.name(), run.seed);
            out.text(
                0,
                format!("{mark} {name}, seed {seed}: {}", run.findings()[0]),
            );
        }
        for omission in omissions {
            out.text(0, format!("{} {omission}", mark(Verdict::Inconclusive)));
        }
        let plan_notes = self.plans.iter().flat_map(PassCounts::notes);
        out.texts(0, plan_notes.chain(notes).map(|note| sanitize(&note)));
        let rows = self.plans.iter().map(|plan| {
            let verdict = plan.gravest().map_or(Verdict::Pass, |run| run.verdict);
            [
                mark(verdict).to_owned(),
                plan.name(),
                plan.passed.to_string(),
                plan.runs().to_string(),
            ]
        });
        out.table(
            ReportTable::plain(["", "plan", "passed", "runs"], &[2, 3], rows),
            false,
        );
        for (plan, _) in firsts {
            out.section(
                &format!("{}: {}", plan.name(), plan.pass_count()),
                Tone::Bad,
            );
            let listed = plan.listed();
            let rows = listed.iter().map(|run| {
                [
                    run.seed.to_string(),
                    run.verdict.label().to_owned(),
                    run.findings().join("; "),
                ]
            });
            out.table(
                ReportTable::plain(["seed", "verdict", "findings"], &[0], rows),
                false,
            );
            out.texts(0, plan.unlisted());
            let commands =
                Vec::from_iter(listed.iter().map(|run| sanitize(&run.command))).join("\n");
            out.drawing(0, None, move |_| plain_lines(&commands));
        }
        out
    }
}
