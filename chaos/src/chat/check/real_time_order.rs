//! Checks real-time order: a message that was acknowledged before another was sent precedes it in the log (P3;
//! linearizability, Herlihy and Wing 1990).

use paxosctl_judge::OrderBy;
use paxosctl_text::count;

use super::context::ChatContext;
use super::findings::Findings;
use crate::saved::result::{CheckId, CheckResult, Violation};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::RealTimeOrder);
    let history = context.history;
    // The messages in the log by send time, and the acknowledged ones by acknowledgement time.
    let mut sent: Vec<u32> = (0..history.messages.len() as u32)
        .filter(|&message| context.index_of[message as usize] != 0)
        .collect();
    sent.order_by(|&message| history.messages[message as usize].said_us);
    let mut acked: Vec<(u64, u32)> = sent
        .iter()
        .filter_map(|&message| {
            let ack = history.messages[message as usize].ack?;
            Some((ack.at_us, message))
        })
        .collect();
    acked.sort_unstable();
    let (mut next, mut comparisons) = (0, 0);
    // The message with the highest index among those acknowledged so far.
    let mut highest: Option<u32> = None;
    for &message in &sent {
        let sent_us = history.messages[message as usize].said_us;
        while let Some(&(at_us, earlier)) = acked.get(next)
            && at_us < sent_us
        {
            let index = context.index_of[earlier as usize];
            if highest.is_none_or(|highest| context.index_of[highest as usize] < index) {
                highest = Some(earlier);
            }
            next += 1;
        }
        let Some(earlier) = highest else { continue };
        comparisons += 1;
        let index = context.index_of[message as usize];
        if context.index_of[earlier as usize] > index {
            let first = &history.messages[earlier as usize];
            let interval_us = (first.ack.map_or(sent_us, |ack| ack.at_us), sent_us);
            findings.violate_during((sent_us, None), interval_us, || {
                let second = &history.messages[message as usize];
                Violation {
                    message: format!(
                        "{} was acknowledged before {} was sent, but follows it: index {} versus {index}",
                        context.describe(first),
                        context.describe(second),
                        context.index_of[earlier as usize],
                    ),
                    slot: Some(history.chat()[index as usize - 1].slot),
                    at_us: Some(second.said_us),
                    ..Violation::default()
                }
            });
        }
    }
    findings.count_as(
        sent.len() as u64,
        "message",
        "overtook an acknowledged message",
    );
    findings.finish_if_logs_read(
        context,
        comparisons,
        format!(
            "{}, {} acknowledged",
            count(sent.len() as u64, "message"),
            acked.len()
        ),
    )
}
