//! `validate`: reports errors in plans, and warns of settings that have no effect.

use std::path::PathBuf;

use paxosctl_engine::plan;
use paxosctl_text::sanitize;

use super::run::{load_plans, plan_files};
use crate::exit::{Exit, Failure, PlanProblems};
use crate::output::{note, print};

/// Loads every plan before failing, so that the errors of all plans are reported together.
pub fn validate(paths: &[PathBuf]) -> Result<Exit, Failure> {
    let mut problems = PlanProblems::default();
    let paths = Vec::from_iter(paths.iter().cloned().flat_map(plan_files));
    for (path, loaded) in load_plans(&paths) {
        let display_path = sanitize(&path.display().to_string());
        match loaded {
            Ok(plan) => {
                for lint in plan::lints(&plan)
                    .into_iter()
                    .chain(plan::checkout_lint(&plan))
                {
                    note(&format!(
                        "warning: {}\n --> {display_path}:{}\n  = help: {}",
                        lint.message, lint.line, lint.help
                    ));
                }
                print(&format!("{display_path}: plan `{}` is valid\n", plan.name))?;
            }
            Err(errors) => problems.push_errors(&errors),
        }
    }
    problems.into_result().map(|()| Exit::Success)
}
