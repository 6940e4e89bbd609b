//! The part of a run's page that says whether the cause is known. A later minimization replaces it in the saved page.

use std::path::Path;

use crate::report::document::{Blocks, Value};
use crate::report::notes::shrink_command;
use crate::saved::result::{Explanation, RunResult};

/// No text of a run can contain these, because the page escapes every `<`.
const START: &str = "<!--cause-->";
const END: &str = "<!--/cause-->";

/// What a report says about the cause of a violation before minimization.
pub const UNKNOWN_CAUSE: &str = "not yet known, because the plan is not minimized";

impl RunResult {
    /// The result of the run's minimization, or else the command for it. Only a page in the run's directory can link to files.
    pub(super) fn cause_markup(&self, is_in_run_dir: bool) -> String {
        let mut out = Blocks::default();
        if let Some((command, dir)) = shrink_command(self).zip(self.run_dir.as_deref()) {
            let dir = Path::new(dir);
            let path = |name| dir.join(name).display().to_string();
            if let Some(minimized) = RunResult::saved_in(&dir.join(Explanation::RUN_DIR)) {
                let experiments = minimized
                    .explanation
                    .into_iter()
                    .flat_map(|all| all.experiments);
                out.fields(
                    0,
                    experiments
                        .take(1)
                        .map(|first| ("minimization", first.conclusion)),
                );
                let page = Path::new(Explanation::RUN_DIR).join("report.html");
                out.field(
                    0,
                    "minimized run",
                    Value::Path(path(Explanation::RUN_DIR), page),
                );
            }
            if dir.join(Explanation::PLAN_FILE).is_file() {
                let plan = Value::Path(path(Explanation::PLAN_FILE), Explanation::PLAN_FILE.into());
                out.field(0, "minimized plan", plan);
            } else {
                out.field(0, "cause", Value::Text(UNKNOWN_CAUSE.to_owned()));
                out.field(0, "minimize", Value::Command(command));
            }
        }
        let markup = out.html(&|file| is_in_run_dir.then(|| file.to_owned()));
        format!("{START}{markup}{END}")
    }

    /// The page in the run's directory, with the present state of its minimization. `None` for the page of an earlier release.
    pub fn with_current_cause(&self, page: &str) -> Option<String> {
        let (before, rest) = page.split_once(START)?;
        let (_, after) = rest.split_once(END)?;
        Some([before, &self.cause_markup(true), after].concat())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::report::key_events::tests::double_charge;

    #[test]
    fn a_page_links_to_a_later_minimization() {
        let (dir, result) = double_charge();
        let page = result.html_with_links(None, None, None, true);
        assert!(page.contains(UNKNOWN_CAUSE) && page.contains("<code>paxosctl shrink "));
        let minimized = dir.path().join(Explanation::RUN_DIR);
        fs::create_dir(&minimized).expect("made");
        fs::write(minimized.join("result.json"), result.json()).expect("written");
        fs::write(dir.path().join(Explanation::PLAN_FILE), "").expect("written");
        let page = result.with_current_cause(&page).expect("a current page");
        assert!(!page.contains(UNKNOWN_CAUSE) && !page.contains("paxosctl shrink"));
        assert!(page.contains("href=\"./minimized/report.html\""));
        assert_eq!(page, result.html_with_links(None, None, None, true));
        assert!(!result.html(None, None).contains("href=\"./minimized"));
    }
}
