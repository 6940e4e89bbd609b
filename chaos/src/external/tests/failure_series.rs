//! Tests that neither sparse traffic nor unrelated faults hide a long series of failed writes.

use std::time::Duration;

use serde_json::json;

use super::blocked_clients::set_errors;
use super::faults::kill;
use super::key_outages::make_sharded;
use super::recoveries::lose_quorum;
use super::{SyntheticRun, outcome, synthetic_run};
use crate::history::Line;
use crate::result::Outcome;
use crate::system::Claim;
use crate::workload::Model;

const END_MS: u64 = 200_000;

/// The key x acknowledges a write at 10 ms, fails writes at these times, and acknowledges another write a second later. In a sharded run,
/// the key y is healthy. Both limits are 8 s.
fn failing_run(failures_ms: &[u64], is_sharded: bool) -> SyntheticRun {
    let mut script = "ann 10..11 write x 1\n".to_owned();
    script.extend((failures_ms.iter()).map(|at| format!("ann {at}..{}! write x 9\n", at + 1)));
    let recovered_ms = failures_ms[failures_ms.len() - 1] + 1_000;
    let healthy = (100..recovered_ms).step_by(500).filter(|_| is_sharded);
    script.extend(healthy.map(|at| format!("bob {at}..{} write y 1\n", at + 1)));
    script += &format!(
        "ann {recovered_ms}..{recovered_ms} write x 2\nfinal {END_MS}\ncy {0}..{0} read x 2",
        END_MS + 10
    );
    let mut run = synthetic_run(Model::Register, Claim::Linearizable, &script);
    if is_sharded {
        make_sharded(&mut run);
    }
    run.plan.expect.unavailable_max = Some(Duration::from_secs(8));
    run.plan.expect.recovered_within = Some(Duration::from_secs(8));
    run
}

fn every(interval_ms: u64, count: u64) -> Vec<u64> {
    (0..count).map(|it| 600 + it * interval_ms).collect()
}

/// Kills s1 from 300 to 500 ms, and again after each interval.
fn kill_repeatedly(run: &mut SyntheticRun, interval_ms: u64, times: u32) {
    let first = run.lines.len();
    kill(run);
    let actions = run.lines[first..].to_vec();
    for repetition in 1..times {
        for mut line in actions.clone() {
            if let Line::Action(action) = &mut line {
                let offset_us = u64::from(repetition) * interval_ms * 1_000;
                action.at_us += offset_us;
                action.done_us += offset_us;
                action.firing += repetition;
            }
            run.lines.push(line);
        }
    }
}

#[test]
fn a_fault_between_failures_hides_no_dead_key() {
    for (interval_ms, count, expected) in [
        (2_000, 5, Outcome::Holds),
        (2_001, 5, Outcome::Inconclusive),
        (4_001, 4, Outcome::Inconclusive),
        // Each failure may be a new outage, unless there are very many.
        (4_002, 19, Outcome::Holds),
        (4_002, 20, Outcome::Inconclusive),
    ] {
        let mut run = failing_run(&every(interval_ms, count), true);
        kill_repeatedly(&mut run, interval_ms, count as u32);
        let result = run.check();
        let case = format!("{count} failures, every {interval_ms} ms");
        assert_eq!(outcome(&result, "unavailable"), Some(expected), "{case}");
        if count != 5 {
            assert_eq!(outcome(&result, "recovered"), Some(expected), "{case}");
        }
    }
}

#[test]
fn a_recovery_of_a_key_is_timed_across_further_faults() {
    for (last_ms, expected) in [(8_600, Outcome::Holds), (8_601, Outcome::Inconclusive)] {
        let mut run = failing_run(&[600, 4_600, 5_000, last_ms], true);
        kill_repeatedly(&mut run, 3_000, 3);
        assert_eq!(outcome(&run.check(), "recovered"), Some(expected));
    }
}

#[test]
fn losses_of_quorum_hide_no_dead_key() {
    for (length_ms, times, expected) in [
        (100, 1, Outcome::Inconclusive),
        (1_000, 1, Outcome::Holds),
        (1_000, 3, Outcome::Inconclusive),
    ] {
        let mut run = failing_run(&every(2_000, 3 * times + 4), true);
        for at_ms in (1..=times).map(|it| it * 6_000 + 1_000) {
            lose_quorum(&mut run, &(at_ms..at_ms + length_ms));
        }
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{times} of {length_ms} ms"
        );
    }
}

#[test]
fn sparse_traffic_hides_no_outage() {
    for (interval_ms, count, expected) in [
        (1_250, 5, Outcome::Holds),
        (1_250, 24, Outcome::Inconclusive),
        (10_000, 2, Outcome::Holds),
        (10_000, 3, Outcome::Inconclusive),
    ] {
        let run = failing_run(&every(interval_ms, count), false);
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{count} failures, every {interval_ms} ms"
        );
    }
}

#[test]
fn sparse_failures_until_the_end_are_no_recovery() {
    for (step_ms, expected) in [(400, Outcome::Holds), (1_500, Outcome::Inconclusive)] {
        let times = (0..3).map(|it| 8_900 - (2 - it) * step_ms);
        let failures = String::from_iter(times.map(|at| format!("ann {at}..{at}! add {at}\n")));
        let script = format!("ann 510..511 add 1\n{failures}final 9000\ncy 9010..9020 read [1]");
        let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
        kill(&mut run);
        run.plan.expect.recovered_within = Some(Duration::from_secs(1));
        assert_eq!(outcome(&run.check(), "recovered"), Some(expected));
    }
}

#[test]
fn only_the_exemptions_of_the_failing_client_shorten_a_series() {
    for (client, expected) in [("ann", Outcome::Holds), ("bob", Outcome::Inconclusive)] {
        let mut run = failing_run(&[50, 4_050, 8_150], true);
        let first = run.lines.len();
        kill(&mut run);
        for line in &mut run.lines[first..] {
            let renamed = json!(line).to_string().replace("s1", client);
            *line = serde_json::from_str(&renamed).expect("a line");
        }
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{client}"
        );
    }
}

#[test]
fn a_plain_write_that_aborts_is_a_failure() {
    for is_sharded in [false, true] {
        let mut run = failing_run(&every(5_000, 3), is_sharded);
        set_errors(&mut run, "request aborted");
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(Outcome::Inconclusive)
        );
    }
}

#[test]
fn a_key_needs_many_aborted_transactions_to_raise_a_doubt() {
    for (count, is_sharded, expected) in [
        (19, true, Outcome::Holds),
        (20, true, Outcome::Inconclusive),
        (3, false, Outcome::Inconclusive),
    ] {
        let txn = |at: u64, mark: &str, key: &str| {
            format!("ann {at}..{at}{mark} txn [[\"append\",\"{key}\",{at}]]\n")
        };
        let mut script = txn(10, "", "x");
        for at in every(5_000, count) {
            script += &txn(at, "!", "x");
            script.extend(is_sharded.then(|| txn(at + 1, "", "y")));
        }
        script += &format!("final {END_MS}");
        let mut run = synthetic_run(Model::ListAppend, Claim::default(), &script);
        if is_sharded {
            make_sharded(&mut run);
        }
        set_errors(&mut run, "aborted");
        run.plan.expect.unavailable_max = Some(Duration::from_secs(8));
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{count}"
        );
    }
}

#[test]
fn a_series_lasts_until_its_last_response_or_the_next_acknowledgement() {
    for (failed_ms, acked_ms, expected) in [
        (9_000, 20_000, Outcome::Holds),
        (9_001, 20_000, Outcome::Inconclusive),
        (11_500, 9_000, Outcome::Holds),
    ] {
        let script = format!(
            "ann 1000..1001! add 1\nann 4000..4001! add 2\nann 7000..{failed_ms}! add 3\n\
             bob {acked_ms}..{acked_ms} add 4\nfinal 30000\ncy 30010..30020 read [4]"
        );
        let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(8));
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{failed_ms}"
        );
    }
}

#[test]
fn the_time_in_which_a_write_is_pending_is_no_pause() {
    for (took_ms, expected) in [(499, Outcome::Holds), (500, Outcome::Inconclusive)] {
        let failures = every(4_500, 4).into_iter();
        let script =
            String::from_iter(failures.map(|at| format!("ann {at}..{}! add {at}\n", at + took_ms)));
        let mut run = synthetic_run(Model::Set, Claim::Durable, &format!("{script}final 30000"));
        kill_repeatedly(&mut run, 4_500, 4);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(8));
        assert_eq!(outcome(&run.check(), "unavailable"), Some(expected));
    }
}

#[test]
fn failures_before_a_heal_count_towards_a_late_recovery() {
    for (failures_ms, expected) in [
        (&[400, 10_000][..], Outcome::Holds),
        (&[350, 400, 10_000], Outcome::Inconclusive),
    ] {
        let mut run = failing_run(failures_ms, true);
        kill(&mut run);
        assert_eq!(outcome(&run.check(), "recovered"), Some(expected));
    }
}

#[test]
fn an_exempt_failure_ends_a_pause_but_does_not_count() {
    for (failures_ms, expected) in [
        (&[1_000, 4_500, 8_000, 11_500][..], Outcome::Inconclusive),
        (&[1_000, 4_500, 11_500], Outcome::Holds),
        (&[1_000, 8_000, 11_500], Outcome::Holds),
        (&[8_000, 11_500, 15_000, 18_500], Outcome::Holds),
    ] {
        let mut run = failing_run(failures_ms, true);
        kill_repeatedly(&mut run, 7_600, 2);
        lose_quorum(&mut run, &(7_900..8_100));
        run.plan.expect.unavailable_max = Some(Duration::from_millis(7_100));
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{failures_ms:?}"
        );
    }
}
