//! Tests of key inference and of unanswered reads in imported histories.

use super::*;
use crate::workloads::Outcome;

#[test]
fn a_read_that_names_a_key_shows_that_values_have_keys() {
    let set = Workload::Planned(Model::Set);
    for (request, outcome, response, is_keyed, operations) in [
        ("[1 nil]", "ok", "[1 [5]]", true, 2),
        ("nil", "ok", "[[1 5]]", false, 2),
        // An unanswered read is left out.
        ("[1 nil]", "info", "[1 nil]", true, 1),
        ("nil", "info", "nil", false, 1),
    ] {
        let line =
            |kind, value| format!("{{:process 1, :type :{kind}, :f :read, :value {value}}}\n");
        let text = edn("0 add [1 5]") + &line("invoke", request) + &line(outcome, response);
        let history = import(text.as_bytes(), &set, None, 1 << 20)
            .expect(&text)
            .history;
        assert_eq!(!history.operations[0].key.is_null(), is_keyed, "{text}");
        assert_eq!(history.operations.len(), operations, "{text}");
    }
}

#[test]
fn an_unanswered_read_of_a_register_constrains_nothing() {
    let register = Workload::Planned(Model::Register);
    let script = "0 write 1; 1 read 7; 2 read 1";
    for (outcome, expected) in [
        (Outcome::Ok, "linearizable"),
        (Outcome::Unknown, ""),
        (Outcome::Fail, ""),
    ] {
        let imported = import(edn(script).as_bytes(), &register, None, 1 << 20).expect(script);
        // The history of a run keeps such reads.
        let mut history = imported.history;
        history.operations[1].outcome = outcome;
        let end = FinalReads {
            last_reads_us: imported.last_reads_us,
            is_complete: true,
            servers: 0,
            running: 0,
        };
        let checks = check(
            &Context::new(&history, Model::Register, true, end),
            &register,
        );
        assert_eq!(failures(&checks), expected, "{outcome:?}");
    }
}
