//! Finds loads that made no progress.

use paxosctl_text::count;

use super::context::{ChatContext, open_request};
use crate::chat::history::Message;
use crate::plan::TrafficAction;

/// Describes the loads that received no acknowledgement although service was required.
pub(crate) fn stalled(context: &ChatContext) -> impl Iterator<Item = String> {
    let history = context.history;
    context.plan.traffic.iter().filter_map(|traffic| {
        let TrafficAction::Load { name, .. } = &traffic.what else {
            return None;
        };
        let sent = history.sessions_of(name).flat_map(|s| &s.messages);
        let sent: Vec<&Message> = sent
            .map(|&(_, index)| &history.messages[index as usize])
            .collect();
        let required_response =
            |message: &&Message| context.gaps.required_ack(&open_request(history, message));
        let is_stalled =
            sent.iter().all(|message| message.ack.is_none()) && sent.iter().any(required_response);
        let sent = count(sent.len() as u64, "message");
        is_stalled.then(|| format!("{name} sent {sent}, and none was acknowledged"))
    })
}
