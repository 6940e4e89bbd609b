//! Tests of the causes that a diagnosis names.

use super::histories::{check, sequential};
use crate::linearizability::ModelKind::{CasRegister, Register};

#[test]
fn a_read_of_an_older_value_is_called_stale() {
    let reason = |text: &str| {
        let result = check(text, Register);
        result.violations[0].reason.clone().unwrap_or_default()
    };
    let writes = [("write", "1", "1"), ("write", "2", "2")];
    let reads = ["1", "2"].map(|value| ("read", "nil", value));
    let stale = sequential(&[writes[0], writes[1], reads[0], reads[1]]);
    assert_eq!(
        reason(&stale),
        "This is a stale read: write 2 by process 1 was acknowledged before it began. The state was last 1 \
         after operation 1, write 1 by process 1; operation 2, write 2 by process 1, changed it."
    );
    // Neither read is stale: 3 was never written, and the write of 2 was never acknowledged.
    let phantom = sequential(&[writes[0], writes[1], ("read", "nil", "3")]);
    let open = "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :write 2\n2 :invoke :read nil\n2 :ok :read 2\n\
                2 :invoke :read nil\n2 :ok :read 1\n";
    // The `cas` may be at fault.
    let race = "0 :invoke :write 1\n1 :invoke :cas [nil 2]\n0 :ok :write 1\n1 :ok :cas [nil 2]\n\
                2 :invoke :read nil\n2 :ok :read 2\n";
    let raced = check(race, CasRegister).violations[0].reason.clone();
    assert!(!raced.expect("a reason").contains("stale"));
    for text in [&phantom, open] {
        assert!(!reason(text).contains("stale"), "{}", reason(text));
    }
}

#[test]
fn a_repeated_or_failed_write_is_named_if_it_explains_the_history() {
    let reason = |text: &str| {
        check(text, Register).violations[0]
            .reason
            .clone()
            .unwrap_or_default()
    };
    let [write, read] =
        ["write", "read"].map(|f| move |value| (f, if f == "read" { "nil" } else { value }, value));
    // The second violation comes after a new write, and does not count against the reading of the first.
    let twice = [
        write("1"),
        write("2"),
        read("1"),
        read("1"),
        write("3"),
        read("2"),
    ];
    let text = reason(&sequential(&twice));
    assert!(
        text.starts_with("The read is stale, or a write is lost: write 2"),
        "{text}"
    );
    assert!(
        text.ends_with("It would be legal if write 1 by process 1 took effect twice."),
        "{text}"
    );
    let failed = "0 :invoke :write 1\n0 :fail :write 1\n1 :invoke :read nil\n1 :ok :read 1\n";
    for text in [
        failed.to_owned(),
        failed.to_owned() + &failed.replace(" 1\n", " 2\n"),
    ] {
        assert!(reason(&text).ends_with("if the failed write 1 by process 0 took effect."));
    }
}
