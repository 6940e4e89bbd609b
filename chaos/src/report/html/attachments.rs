//! The plans that HTML pages embed.

use std::fs;
use std::path::Path;

use crate::passwords::Passwords;
use crate::plan::Plan;

/// The source text of a plan, with the passwords of the run saved in `dir` masked.
pub fn masked_plan(dir: &Path, plan: &Path) -> Option<String> {
    let resolved = fs::read(dir.join("plan.json")).unwrap_or_default();
    let passwords =
        Plan::from_json(&resolved).map_or(Passwords::new(), |plan| plan.literal_passwords());
    Some(passwords.mask(&fs::read_to_string(plan).ok()?))
}
