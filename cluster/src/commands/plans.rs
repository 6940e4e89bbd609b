//! `plan list` and `plan show`: the built-in plans.

use std::path::Path;

use crate::exit::{Exit, Failure};
use crate::output::{note, print};
use crate::plans::{BUILT_IN, BuiltIn, unknown_plan_hint};

/// Prints each built-in plan's name and summary.
pub fn list() -> Result<Exit, Failure> {
    // A longer name moves only its own summary, so that every line fits in 80 columns.
    let longest = BUILT_IN.iter().map(|plan| plan.summary().chars().count());
    let width = 78_usize.saturating_sub(longest.max().unwrap_or_default());
    let line = |plan: &BuiltIn| format!("{:width$}  {}\n", plan.name, plan.summary());
    print(&BUILT_IN.iter().map(line).collect::<String>())?;
    note("\n`paxosctl run NAME` runs one, `paxosctl plan show NAME > my.yaml` copies it");
    Ok(Exit::Success)
}

/// Prints a built-in plan verbatim.
pub fn show(name: &Path) -> Result<Exit, Failure> {
    let Some(plan) = BuiltIn::find(name) else {
        return Err(Failure::Usage(format!(
            "unknown built-in plan `{}`; {}",
            name.display(),
            unknown_plan_hint(name)
        )));
    };
    print(plan.text)?;
    Ok(Exit::Success)
}
