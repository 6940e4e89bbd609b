//! Checks that no message sent during the named faults is chosen at any server while they last (`expect:
//! nothing_chosen_during`, P4).

use paxosctl_text::timestamp;

use super::context::ChatContext;
use crate::check::during_fault;
use crate::saved::result::{CheckId, CheckResult, Violation};

pub(crate) fn check(context: &ChatContext) -> Option<CheckResult> {
    // Slot of a message in the log, and the time at which it was chosen.
    let chosen_before = |message_index: usize, to_us| {
        let index = context.index_of[message_index] as usize;
        let slot = context.history.chat().get(index.checked_sub(1)?)?.slot;
        let chosen_us = context.chosen_us(slot).filter(|&us| us < to_us)?;
        Some((slot, chosen_us))
    };
    let faults = &context.plan.expect.nothing_chosen_during;
    during_fault::check(
        context,
        (CheckId::NothingChosenDuring, "were chosen during the fault"),
        faults,
        &context.send_times_us(),
        chosen_before,
        |message_index, (slot, chosen_us), injection| {
            let message = &context.history.messages[message_index];
            Violation {
                message: format!(
                    "{} was sent at {} and chosen in slot {slot} at {}, during {}",
                    context.describe(message),
                    timestamp(message.said_us),
                    timestamp(chosen_us),
                    injection.describe()
                ),
                slot: Some(slot),
                at_us: Some(chosen_us),
                ..Violation::default()
            }
        },
    )
}
