//! A finding in the report of an exploration: its evidence, its files and its commands.

use std::path::Path;

use super::{Exploration, Finding};
use paxosctl_engine::plan::shell_path;
use paxosctl_engine::report::document::{Blocks, Value, Verbosity};
use paxosctl_engine::report::html::{UNKNOWN_CAUSE, masked_plan};
use paxosctl_engine::report::text::count;
use paxosctl_engine::report::{key_events, stacks};
use paxosctl_engine::saved::result::{Damage, Explanation, RunResult};

impl Finding {
    /// The finding's number of occurrences, and the time and setup of the first.
    fn frequency(&self) -> String {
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

    /// The minimized plan, or else the plan of the first run.
    fn best_plan(&self) -> Option<String> {
        let original = self.runs.first().map(|run| format!("{run}/plan.yaml"));
        self.plan.clone().or(original)
    }
}

impl Exploration {
    pub(super) fn path(&self, relative: &str) -> String {
        Path::new(&self.dir).join(relative).display().to_string()
    }

    /// The relative path and the result of the run of a finding's minimized plan, unless that plan is another finding's.
    fn minimized_run(&self, finding: &Finding) -> Option<(String, RunResult)> {
        let plan = Path::new(finding.plan.as_ref()?);
        let run = finding.runs.first().filter(|run| plan.starts_with(run))?;
        let path = format!("{run}/{}", Explanation::RUN_DIR);
        RunResult::saved_in(self.path(&path).as_ref()).map(|result| (path, result))
    }

    /// A saved run, which a page links to its report.
    pub(super) fn saved_run(&self, run: &str) -> Value {
        Value::Path(
            self.path(run),
            Path::new(&self.path(run)).join("report.html"),
        )
    }

    /// Adds what follows a finding's headline.
    pub(super) fn add_finding(&self, out: &mut Blocks, finding: &Finding, verbosity: Verbosity) {
        let (is_brief, is_page) = (verbosity == Verbosity::Brief, verbosity == Verbosity::Page);
        let minimized = self.minimized_run(finding);
        out.fields(
            1,
            minimized
                .is_none()
                .then(|| ("example", finding.example.clone())),
        );
        // The summary of a minimization includes its rate.
        let rate = finding
            .rate
            .map(|[failed, runs]| format!("fails in {failed} of {runs} runs"));
        let minimization = finding
            .reproduction
            .clone()
            .or(rate)
            .unwrap_or_else(|| "not attempted".to_owned());
        out.fields(
            1,
            [
                ("seen", finding.frequency()),
                ("minimization", minimization),
            ],
        );
        out.fields(
            1,
            finding
                .simulation
                .iter()
                .flat_map(|confirmation| confirmation.rows(!finding.stacks.is_empty())),
        );
        let first_run = finding.runs.first().map(|run| self.path(run));
        match &minimized {
            Some((_, result)) => result.add_diagnosis(out, verbosity),
            None => {
                let result = first_run
                    .as_ref()
                    .and_then(|run| RunResult::saved_in(run.as_ref()));
                out.fields(
                    1,
                    finding
                        .plan
                        .is_none()
                        .then(|| ("cause", UNKNOWN_CAUSE.to_owned())),
                );
                if let Some(result) = &result {
                    let suspects = result.damage(&finding.check).and_then(Damage::suspects);
                    out.fields(1, suspects.map(|faults| ("logs point to", faults)));
                    key_events::add_to(out, result);
                }
            }
        }
        // The key events have the top of the first stack.
        if !is_brief {
            out.table(stacks::table(&finding.stacks, verbosity), true);
        }
        out.heading("Next steps");
        if let Some((run, _)) = &minimized {
            out.field(1, "minimized run", self.saved_run(run));
        }
        let saved_runs = if is_page {
            usize::MAX
        } else {
            usize::from(!is_brief || minimized.is_none())
        };
        for run in finding.runs.iter().take(saved_runs) {
            out.field(1, "saved run", self.saved_run(run));
        }
        // The commands name the plan too.
        let plan = finding
            .best_plan()
            .filter(|_| !is_brief)
            .map(|plan| self.path(&plan));
        if let Some(plan) = &plan {
            out.field(1, "plan", Value::Path(plan.clone(), plan.into()));
        }
        for (name, command) in self.commands(finding) {
            out.field(1, name, Value::Command(command));
        }
        if let Some((run, plan)) = first_run.zip(plan).filter(|_| is_page) {
            let source = masked_plan(run.as_ref(), plan.as_ref())
                .unwrap_or_else(|| "The file cannot be read.".to_owned());
            let title = if finding.plan.is_some() {
                "Minimized plan"
            } else {
                "Plan, not minimized"
            };
            out.listing(title, source, finding.plan.is_none());
        }
    }

    /// The command that repeats a finding and the command that minimizes it, or else keeps it.
    fn commands(&self, finding: &Finding) -> Vec<(&'static str, String)> {
        let quoted = |path: &str| shell_path(self.path(path));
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
}
