//! Measures how long the replicas took to catch up after a heal.

use super::context::ChatContext;
use crate::chat::history::ServerEvent;

/// Time from the heal until every running server reached the highest chosen index known at the heal. `None` if that was
/// not observed.
pub(crate) fn catch_up_us(context: &ChatContext, healed_us: u64) -> Option<u64> {
    let front = &context.chosen_front;
    let known = front.partition_point(|&(at_us, _)| at_us <= healed_us);
    let target = known.checked_sub(1).map_or(0, |last| front[last].1);
    let servers = context.history.header.servers.iter();
    servers
        .zip(&context.history.servers)
        .filter(|(name, _)| !context.connectivity.processes.maybe_out(name, healed_us))
        .map(|(_, server)| {
            let events = &server.events;
            let healed = events.partition_point(|event| event.at_us <= healed_us);
            let chosen_index = |event: &ServerEvent| server.chosen_by(event.what);
            let before = events[..healed].iter().rev().find_map(chosen_index);
            if before.unwrap_or(0) >= target {
                return Some(0);
            }
            let caught_up = events[healed..]
                .iter()
                .find(|event| chosen_index(event).is_some_and(|upto| upto >= target))?;
            Some(caught_up.at_us - healed_us)
        })
        .try_fold(0, |worst, took_us| Some(took_us?.max(worst)))
}
