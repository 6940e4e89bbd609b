//! Tests that failed `cas` operations hide no outage, and that known mismatches raise no doubt.

use super::blocked_clients::{
    SERVERS, set_errors, set_errors_by_time, set_system, sharded_servers,
};
use super::faults::kill;
use super::{outcome, synthetic_run};
use crate::result::Outcome;
use crate::system::Claim;
use crate::workload::Model;

#[test]
fn failed_cas_operations_show_no_availability() {
    // In a sharded system, the writes to another key hide nothing.
    let (single, sharded) = (("leader", "read x 1"), ("leader {key}", "write y 1"));
    for ((leader, other), (count, interval_ms), from, error, expected) in [
        (single, (7, 300), 7, "overloaded", Outcome::Inconclusive),
        (single, (2, 950), 7, "overloaded", Outcome::Inconclusive),
        (single, (2, 500), 7, "mismatch", Outcome::Holds),
        (single, (1, 950), 7, "mismatch", Outcome::Holds),
        (single, (1, 950), 7, "no leader", Outcome::Inconclusive),
        (sharded, (7, 300), 7, "overloaded", Outcome::Inconclusive),
        (sharded, (3, 500), 1, "overloaded", Outcome::Inconclusive),
        (sharded, (3, 500), 7, "no leader", Outcome::Inconclusive),
        (sharded, (3, 500), 7, "overloaded", Outcome::Inconclusive),
        (
            sharded,
            (3, 500),
            7,
            "version mismatch",
            Outcome::Inconclusive,
        ),
        (sharded, (3, 500), 7, "cas mismatch", Outcome::Holds),
    ] {
        let end = 100 + count * interval_ms;
        let failures = String::from_iter((100..end).step_by(interval_ms).map(|at| {
            format!(
                "ann {at}..{0}! cas x [{from},8]\nbob {at}..{0} {other}\n",
                at + 1
            )
        }));
        let script = format!(
            "ann 10..11 write x 1\n{failures}ann {end}..{} write x 2\nfinal 9000\ncy 9010..9020 read x 2",
            end + 1
        );
        let mut run = synthetic_run(Model::Register, Claim::Linearizable, &script);
        set_system(
            &mut run,
            &format!("{SERVERS}, leader: {{run: '{leader}'}}"),
            "",
        );
        set_errors(&mut run, error);
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{leader}: {count} of {error}"
        );
    }
}

#[test]
fn only_the_text_of_an_earlier_mismatch_excuses_a_stale_cas() {
    // The key is written at 10 ms, and again after the five early failures. s1 is killed at 300 ms.
    for (early_ms, next_write_ms, early, late, expected) in [
        (20, 30, "it is #", "it is #", Outcome::Holds),
        (20, 30, "it is #", "overloaded", Outcome::Inconclusive),
        (20, 30, "status 409", "status 409", Outcome::Holds),
        (20, 30, "status 409", "status 429", Outcome::Inconclusive),
        (20, 910, "overloaded", "overloaded", Outcome::Holds),
        (20, 911, "overloaded", "overloaded", Outcome::Inconclusive),
        (600, 610, "overloaded", "overloaded", Outcome::Inconclusive),
    ] {
        let stale = |at: u64| format!("ann {at}..{}! cas x [7,8]\n", at + 1);
        let early_times = (early_ms..early_ms + 10).step_by(2);
        let failures = String::from_iter(early_times.chain([2_000, 2_500, 3_000]).map(stale));
        let others = healthy_key();
        let script = format!(
            "ann 10..11 write x 1\nann {next_write_ms}..{} write x 2\n{failures}{others}\
             ann 3500..3501 write x 3\nfinal 9000\ncy 9010..9020 read x 3",
            next_write_ms + 1
        );
        let mut run = synthetic_run(Model::Register, Claim::Linearizable, &script);
        kill(&mut run);
        set_system(&mut run, &sharded_servers(), "");
        set_errors_by_time(&mut run, |at_us| {
            let text = if at_us < 2_000_000 { early } else { late };
            text.replace('#', &at_us.to_string())
        });
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{early} at {early_ms}, a write at {next_write_ms}, then {late}"
        );
    }
}

#[test]
fn a_mismatch_is_learned_only_after_a_recovery_and_if_none_is_declared() {
    // s1 is down from 300 to 500 ms, and the limit is 900 ms.
    for (write_ms, first, expected) in [
        (1_401, "differs", Outcome::Holds),
        (1_400, "differs", Outcome::Inconclusive),
        (1_401, "cas mismatch", Outcome::Inconclusive),
    ] {
        let script = format!(
            "ann 10..11! cas x [7,8]\nann {write_ms}..{write_ms} write x 1\nann 1600..1601! cas x [7,8]\n\
             ann 1700..1701 write x 2\nann 2000..2001! cas x [7,8]\nann 3500..3501! cas x [7,8]\n\
             ann 5000..5001! cas x [7,8]\nfinal 9000\ncy 9010..9020 read x 2"
        );
        let mut run = synthetic_run(Model::Register, Claim::Linearizable, &script);
        kill(&mut run);
        set_system(&mut run, SERVERS, "");
        set_errors_by_time(&mut run, |at_us| {
            if at_us < 20_000 { first } else { "differs" }.to_owned()
        });
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{first}, and a write at {write_ms}"
        );
    }
}

#[test]
fn an_outage_does_not_make_its_own_errors_mismatches() {
    let long = |body: &str| format!("{0} {body} {0}", "x".repeat(200));
    let spaced = "2000..2001 2500..2501 3000..3001 3100..3101";
    for (times, early, late) in [
        (spaced, "status 409".to_owned(), "status #".to_owned()),
        (spaced, long("differs"), long("overloaded")),
        // These return between two acknowledgements.
        (
            "2000..3550 2500..3550 3000..3550",
            "differs".to_owned(),
            "overloaded".to_owned(),
        ),
    ] {
        let failures = String::from_iter(
            times
                .split(' ')
                .map(|it| format!("ann {it}! cas x [7,8]\n")),
        );
        let others = healthy_key();
        let script = format!(
            "ann 10..11 write x 1\nann 20..21! cas x [7,8]\nann 30..31 write x 2\n{failures}{others}\
             ann 3500..3501 write x 3\nann 3600..3601 write x 4\nfinal 9000\ncy 9010..9020 read x 4"
        );
        let mut run = synthetic_run(Model::Register, Claim::Linearizable, &script);
        set_system(&mut run, &sharded_servers(), "");
        set_errors_by_time(&mut run, |at_us| {
            let text = if at_us < 2_000_000 { &early } else { &late };
            text.replace('#', &(at_us / 10_000).to_string())
        });
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(Outcome::Inconclusive),
            "{late}"
        );
    }
}

/// Writes the key y every 100 ms, until 3.5 s.
fn healthy_key() -> String {
    let times = (100..3_500).step_by(100);
    String::from_iter(times.map(|at| format!("bob {at}..{} write y 1\n", at + 1)))
}
