//! Finds the *point of no return* of a simulated failure: the time after which healing all faults no longer prevents it.
//!
//! Each probe repeats the run exactly up to its heal. A bisection assumes that the outcome changes only once, so further probes on
//! both sides test that assumption.

use std::time::Duration;

use super::{Experimenter, SavedRun};
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::PointOfNoReturn;

const MAX_BISECTIONS: usize = 12;
const RESOLUTION_US: u64 = 10_000;

impl Experimenter<'_, '_> {
    /// `None` if the run has no faults, or a probe was undecided or late.
    pub(super) fn point_of_no_return(&mut self, run: &SavedRun) -> Option<PointOfNoReturn> {
        let fired = run.result.faults.iter().filter(|it| !it.never_fired());
        // Mostly an injection itself is the point.
        let hints_us = Vec::from_iter(fired.clone().flat_map(|it| {
            [
                it.fired_at_us.saturating_sub(RESOLUTION_US / 2),
                it.fired_at_us + RESOLUTION_US / 2,
            ]
        }));
        let healed_us = fired
            .map(|it| it.healed_at_us.unwrap_or(it.fired_at_us))
            .max()?;
        (self.progress)("searching for the point of no return");
        let from_us = run
            .result
            .first_fault_us()
            .saturating_sub(RESOLUTION_US / 2);
        let to_us = healed_us.min(run.result.first_symptom_us()).max(from_us) + RESOLUTION_US;
        bisect(from_us, to_us, &hints_us, |times_us| {
            let plans = Vec::from_iter(times_us.iter().map(|us| Plan {
                faults_until: Some(Duration::from_micros(*us)),
                ..run.plan.clone()
            }));
            self.run_all(&plans, self.limits.time);
            let samples = self.samples.borrow();
            plans
                .iter()
                .map(|plan| {
                    samples
                        .iter()
                        .rfind(|it| it.plan.faults_until == plan.faults_until)?
                        .is_violated()
                })
                .collect()
        })
    }
}

/// `fails` gives the outcomes of healing at some times. The run is known to fail with a heal at `to_us`. The times in `hints_us` are tried
/// before others.
pub(super) fn bisect(
    from_us: u64,
    to_us: u64,
    hints_us: &[u64],
    mut fails: impl FnMut(&[u64]) -> Option<Vec<bool>>,
) -> Option<PointOfNoReturn> {
    if fails(&[from_us])?[0] {
        return Some(PointOfNoReturn {
            prevented_us: None,
            failed_us: from_us,
        });
    }
    let (mut prevented_us, mut failed_us) = (from_us, to_us);
    for _ in 0..MAX_BISECTIONS {
        if failed_us - prevented_us <= RESOLUTION_US {
            break;
        }
        let open = Vec::from_iter(
            hints_us
                .iter()
                .filter(|it| (prevented_us + 1..failed_us).contains(it)),
        );
        let middle_us = open
            .get(open.len() / 2)
            .map_or(prevented_us.midpoint(failed_us), |it| **it);
        match fails(&[middle_us])?[0] {
            true => failed_us = middle_us,
            false => prevented_us = middle_us,
        }
    }
    let sides = [(from_us, prevented_us), (failed_us, to_us)]
        .into_iter()
        .filter(|(from, to)| to - from > RESOLUTION_US);
    let controls = Vec::from_iter(
        sides.flat_map(|(from, to)| [1, 2].map(|third| from + (to - from) * third / 3)),
    );
    for (has_failed, at_us) in fails(&controls)?.into_iter().zip(controls) {
        match has_failed {
            true => failed_us = failed_us.min(at_us),
            false => prevented_us = prevented_us.max(at_us),
        }
    }
    Some(PointOfNoReturn {
        prevented_us: Some(prevented_us),
        failed_us,
    })
}
