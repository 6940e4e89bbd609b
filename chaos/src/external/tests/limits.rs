//! Tests of the limits that a plan sets on acknowledgements, messages and the visibility of writes.

use super::{outcome, synthetic_run};
use crate::saved::history::Line;
use crate::saved::result::Outcome;
use crate::system::Claim;
use crate::under_test::MessageCounts;
use crate::workload::Model;

/// Five operations precede the final read. Three of the four writes are acknowledged.
const SCRIPT: &str = "ann 10..20 add 1
                      ann 30..40 add 2
                      ann 50..60! add 3
                      ann 62..64 add 4
                      bob 70..80 read [1,2,4]
                      bob 1010..1020 read [1,2,4]";

#[test]
fn the_acknowledged_share_may_equal_its_limit() {
    for (required, expected) in [
        (0.0, Outcome::NotJudged),
        (0.75, Outcome::Holds),
        (0.76, Outcome::Violated),
    ] {
        let mut run = synthetic_run(Model::Set, Claim::Linearizable, SCRIPT);
        run.plan.expect.acked = Some(required);
        assert_eq!(outcome(&run.check(), "acked"), Some(expected), "{required}");
    }
}

#[test]
fn messages_are_divided_among_the_operations_before_the_final_reads() {
    for (messages, expected) in [(15, Outcome::Holds), (16, Outcome::Violated)] {
        let mut run = synthetic_run(Model::Set, Claim::Linearizable, SCRIPT);
        run.plan.expect.messages_per_op = Some(3.0);
        run.lines.push(Line::Messages(MessageCounts {
            all: 100,
            between_servers: messages,
            ..MessageCounts::default()
        }));
        let result = run.check();
        assert_eq!(outcome(&result, "messages-per-op"), Some(expected));
        assert_eq!(result.traffic.messages.map(|it| it.operations), Some(5));
    }
}

#[test]
fn a_linearizable_write_may_not_become_visible_late() {
    for (model, claim, expected) in [
        (Model::Set, Claim::Durable, true),
        (Model::Set, Claim::Linearizable, false),
        (Model::Watch, Claim::Linearizable, false),
    ] {
        let plan = synthetic_run(model, claim, "").plan;
        assert_eq!(plan.allows_late_writes(), expected, "{model:?} {claim:?}");
    }
}
