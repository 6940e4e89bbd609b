//! Notes the graceful stops that ended in a kill, which may explain work that a node left unfinished.

use std::collections::BTreeMap;

use paxosctl_text::{count, sanitize, time, timestamp};

use super::context::Context;
use crate::saved::record::ForcedStop;

pub(super) fn notes(context: &Context) -> Vec<String> {
    let mut by_node = BTreeMap::<&str, Vec<&ForcedStop>>::new();
    for stop in &context.circumstances.forced_stops {
        by_node.entry(&stop.node).or_default().push(stop);
    }
    let notes = by_node.into_iter().map(|(node, stops)| {
        let repeated = match stops.len() {
            1 => String::new(),
            stops => format!("{}, first ", count(stops as u64, "time")),
        };
        format!(
            "{} was still running {} after it was asked to stop, and was killed {repeated}at {}; `stop_grace_period` sets that limit",
            sanitize(node),
            time(stops[0].grace_period_us),
            timestamp(stops[0].at_us),
        )
    });
    notes.collect()
}
