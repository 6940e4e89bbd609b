//! Checks that no message sent during the named faults is acknowledged while they last (`expect: no_ack_during`, P4).

use paxosctl_text::timestamp;

use super::context::ChatContext;
use crate::check::during_fault;
use crate::saved::result::{CheckId, CheckResult, Violation};

pub(crate) fn check(context: &ChatContext) -> Option<CheckResult> {
    let ack_before = |index: usize, to_us| {
        let ack = context.history.messages[index].ack;
        ack.filter(|ack| ack.at_us < to_us)
    };
    let faults = &context.plan.expect.no_ack_during;
    during_fault::check(
        context,
        (CheckId::NoAckDuring, "were acknowledged during the fault"),
        faults,
        &context.send_times_us(),
        ack_before,
        |index, ack, injection| {
            let message = &context.history.messages[index];
            Violation {
                message: format!(
                    "{} was sent at {} and acknowledged at {}, during {}",
                    context.describe(message),
                    timestamp(message.said_us),
                    timestamp(ack.at_us),
                    injection.describe()
                ),
                slot: Some(ack.slot),
                servers: vec![ack.server.to_string()],
                at_us: Some(ack.at_us),
                ..Violation::default()
            }
        },
    )
}
