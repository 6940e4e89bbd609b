//! Finds what this machine lacks before the first run, so that the search names it at once and does without it.

use std::path::Path;

use paxosctl_engine::plan::Plan;
use paxosctl_engine::system::Release;
use paxosctl_search::explore::Facility;

use super::super::run::machine;
use crate::backend::common::programs::missing_replacements;
use crate::backend::external::fetch_images;

/// Each missing facility, with the reason. If no host starts at all, the first run reports that.
pub(super) fn missing(plan: &Plan, is_simulated: bool) -> Vec<(Facility, String)> {
    let system = &plan.system;
    let has_hosts = system.description().is_some();
    if system.maelstrom().is_some()
        || (is_simulated && system.has_simulator())
        || (has_hosts && machine::problem(false, false).is_some())
    {
        return Vec::new();
    }
    let mut missing = Vec::from_iter(
        machine::problem(true, false).map(|it| (Facility::BreakableDisks, it.to_string())),
    );
    if has_hosts && !is_simulated {
        missing.extend(machine::problem(false, true).map(|it| (Facility::Clocks, it.to_string())));
    }
    let previous = Plan {
        release: Release::Previous,
        ..plan.clone()
    };
    missing.extend(missing_replacements(&previous).iter().map(|it| {
        (
            Facility::PreviousRelease,
            format!("{} is not installed", it.program),
        )
    }));
    // The image of the previous release is the only one that has not been fetched yet.
    let fetched = fetch_images(&previous, Path::to_owned);
    missing.extend(
        fetched
            .err()
            .map(|failure| (Facility::PreviousRelease, failure.to_string())),
    );
    missing
}
