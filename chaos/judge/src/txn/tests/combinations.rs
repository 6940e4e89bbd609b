//! Tests that an anomaly neither hides another nor gives rise to a false one.

use super::cases::history;
use super::{check, expected, names};
use crate::txn::Model;

#[test]
fn circular_information_flow_and_a_read_skew_are_each_reported_once() {
    for (reader, level) in [
        // The read skew is a longer cycle through both writers.
        ("3: [:r y [1]] [:r x []]", "serializable"),
        // The read skew is a fractured read.
        ("3: [:r z [1]] [:r x []]", "read-atomic"),
    ] {
        let text = history(&[
            "1: [:append x 1] [:append z 1] [:r y [1]]",
            "2: [:append y 1] [:r x [1]]",
            reader,
        ]);
        let found = check(&text, Model::ListAppend, &expected(&[level]));
        assert_eq!(names(&found), ["G1c", "G-single"], "{level}");
    }
}

#[test]
fn an_aborted_read_of_a_register_is_not_a_read_of_its_initial_value() {
    let aborted = history(&["0: [:w x 1]"]).replace(":ok", ":fail");
    for (reader, anomaly) in [
        ("2: [:r x 1] [:r y 1]", "G1a"),
        ("2: [:r x nil] [:r y 1]", "G-single"),
    ] {
        let text = aborted.clone() + &history(&["3: [:r x nil]", "1: [:w x 2] [:w y 1]", reader]);
        let found = check(&text, Model::RwRegister, &expected(&["serializable"]));
        assert_eq!(names(&found), [anomaly]);
    }
}
