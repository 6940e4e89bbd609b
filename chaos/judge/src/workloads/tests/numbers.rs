//! Integers beyond 64 bits are compared exactly.

use super::*;

/// Replaces `A`, `B` and `C` by three consecutive integers that round to one float.
fn big(script: &str) -> String {
    let digits = "34028236692093846346337460743176821145";
    let placeholders = ['A', 'B', 'C'].into_iter().zip(7..);
    placeholders.fold(script.to_owned(), |script, (placeholder, last)| {
        script.replace(placeholder, &format!("{digits}{last}N"))
    })
}

#[test]
fn neighbouring_integers_are_distinct_values() {
    let planned = Workload::Planned;
    for (workload, script, expected) in [
        (UNIQUE_IDS, "0 generate A; 0 generate B", ""),
        (UNIQUE_IDS, "0 generate {:id [A]}; 0 generate {:id [B]}", ""),
        (
            UNIQUE_IDS,
            "0 generate 0.10000000000000000001M; 0 generate 0.1M",
            "",
        ),
        (UNIQUE_IDS, "0 generate A; 0 generate A", "unique"),
        (planned(Model::Set), "0 add A; 0 add B; 0 read #{A B}", ""),
        (planned(Model::Set), "0 add A; 0 add B; 0 read #{A}", "lost"),
        (
            planned(Model::Queue),
            "0 enqueue A; 0 dequeue B; 0 dequeue",
            "lost invented",
        ),
        (
            planned(Model::Register),
            "0 write A; 0 write B; 0 read B",
            "",
        ),
        (
            planned(Model::Register),
            "0 write A; 0 write B; 0 read A",
            "linearizable",
        ),
    ] {
        let checks = linearizable(&workload, &big(script));
        assert_eq!(failures(&checks), expected, "{script}");
    }
}

#[test]
fn messages_show_the_digits() {
    let checks = linearizable(
        &UNIQUE_IDS,
        "0 generate 18446744073709551617; 1 generate 18446744073709551617N",
    );
    let message = &checks[0].violations[0].message;
    assert!(
        message.starts_with("id 18446744073709551617 was generated 2 times"),
        "{message}"
    );
}

#[test]
fn fencing_tokens_have_any_size() {
    let mutex = Workload::Planned(Model::Mutex);
    for (script, expected) in [
        ("0 acquire 5; 1 acquire A; 2 acquire B", ""),
        ("0 acquire A; 1 acquire C; 2 acquire B", "fencing"),
    ] {
        assert_eq!(
            failures(&durable(&mutex, &big(script))),
            expected,
            "{script}"
        );
    }
}

#[test]
fn balances_beyond_64_bits_are_exact() {
    for (last, expected) in [("12", ""), ("13", "total balances")] {
        let script = format!(
            "0 read {{0 18446744073709551617 1 0}}; 0 transfer {{:from 0 :to 1 :amount 5}}; \
             0 read {{0 184467440737095516{last} 1 5}}"
        );
        assert_eq!(failures(&linearizable(&BANK, &script)), expected, "{last}");
    }
}

#[test]
fn the_loss_of_a_counter_is_the_sum_that_its_final_read_lacks() {
    for (delta, read, expected) in [
        (1, 3, None),
        (1, 2, Some((1, Some(3), "acknowledged increment"))),
        (5, 5, Some((10, Some(15), "acknowledged counter unit"))),
    ] {
        let script = format!("0 add {delta}; 0 add {delta}; 0 add {delta}; final; 1 read {read}");
        let checks = durable(&Workload::Planned(Model::Counter), &script);
        let amount = named(&checks, "lost").impact().map(|it| &it.amount);
        assert_eq!(
            amount.map(|it| (it.count, it.total, it.unit)),
            expected,
            "{script}"
        );
    }
}
