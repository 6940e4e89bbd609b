//! Tests of the time that the search keeps for itself, and for the smallest cluster.

use std::task::Poll;

use super::scheduler::explore;
use super::*;
use crate::explore::Scheduler;

const SHORT: Duration = Duration::from_secs(60);

fn next_at(scheduler: &mut Scheduler, explorer: &mut Explorer, seconds: u64) -> Option<Trial> {
    match scheduler.next(explorer, Duration::from_secs(seconds), 2, &|_| true) {
        Poll::Ready(trial) => trial,
        Poll::Pending => None,
    }
}

#[test]
fn a_waiting_baseline_holds_up_only_the_share_of_calibration() {
    let mut explorer = calibrated(described(3, "survives: [kill]"), 1);
    let mut scheduler = Scheduler::new(&mut explorer, SHORT, 1..);
    let baseline = next_at(&mut scheduler, &mut explorer, 0).expect("the baseline");
    assert!(
        next_at(&mut scheduler, &mut explorer, 13).is_none(),
        "it may still fail to start"
    );
    scheduler.note_waiting(&baseline);
    assert!(next_at(&mut scheduler, &mut explorer, 11).is_none());
    assert!((0..5).any(|_| {
        next_at(&mut scheduler, &mut explorer, 13).is_some_and(|trial| trial.is_search())
    }));
}

#[test]
fn a_short_search_repeats_a_starved_calibration_run_in_its_second_half_or_at_its_end() {
    for (runs, due) in [(u64::MAX, 30), (3, 15)] {
        let mut explorer = calibrated(described(3, "survives: [kill]"), 1);
        let mut scheduler = Scheduler::new(&mut explorer, SHORT, 1..=runs);
        let baseline = next_at(&mut scheduler, &mut explorer, 0).expect("the baseline");
        let retry = Trial {
            runs_alone: true,
            ..alone(&explorer, "kill")
        };
        scheduler.note_end(&mut explorer, &baseline, Duration::ZERO, Some(retry));
        let mut searched = 0;
        while searched < 3 {
            let trial = next_at(&mut scheduler, &mut explorer, 15).expect("a trial");
            assert!(!trial.runs_alone);
            searched += u32::from(trial.is_search());
            scheduler.note_end(&mut explorer, &trial, Duration::ZERO, None);
        }
        let mut rest = std::iter::from_fn(|| {
            let trial = next_at(&mut scheduler, &mut explorer, due)?;
            scheduler.note_end(&mut explorer, &trial, Duration::ZERO, None);
            Some(trial)
        });
        assert!(rest.by_ref().take(20).any(|trial| trial.runs_alone));
    }
}

#[test]
fn a_single_server_gets_its_share_although_calibration_has_no_time_for_other_sizes() {
    let mut subject = built_in("etcd");
    subject.workloads.truncate(1);
    let (_, started) = explore(subject, [2, 15], 2, holds);
    let sizes = Vec::from_iter(
        started
            .iter()
            .filter(|(_, trial)| trial.is_search())
            .map(|(_, trial)| trial.candidate.servers),
    );
    let single = sizes.iter().filter(|size| **size == 1).count();
    assert!(
        single * 8 > sizes.len() && single * 2 < sizes.len(),
        "{sizes:?}"
    );
}
