//! `validate`: reports errors in plans, and warns of settings that have no effect.

use std::path::PathBuf;

use paxosctl_engine::plan;
use paxosctl_text::sanitize;

use crate::program::exit::{Exit, Failure};
use crate::program::output::{note, print};
use crate::program::plans;

/// Loads every plan before failing, so that the errors of all plans are reported together.
pub fn validate(paths: &[PathBuf]) -> Result<Exit, Failure> {
    let mut problems = Vec::new();
    for path in paths {
        let display_path = sanitize(&path.display().to_string());
        match plans::load(path) {
            Ok(plan) => {
                for lint in plan::lints(&plan) {
                    note(&format!(
                        "warning: {}\n --> {display_path}:{}\n  = help: {}",
                        lint.message, lint.line, lint.help
                    ));
                }
                print(&format!("{display_path}: plan `{}` is valid\n", plan.name))?;
            }
            Err(errors) => problems.push(errors.to_string()),
        }
    }
    if problems.is_empty() {
        Ok(Exit::Success)
    } else {
        Err(Failure::Usage(problems.join("\n")))
    }
}
