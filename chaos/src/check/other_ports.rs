//! The traffic that passed a port fault because it used other ports. It explains a fault that matched no packet.

use paxosctl_text::{count, sanitize};

use crate::under_test::LinkHits;

use super::packets_hit;

/// Number of ports that an explanation lists.
const MAX_LISTED: usize = 6;

/// Lists the ports that carried traffic on a fault's links in the generations `from..to`, busiest first.
pub(crate) fn describe(hits: &[LinkHits], fault: &str, (from, to): (u64, u64)) -> String {
    let mut ports = packets_hit(hits, &LinkHits::other_ports_rule(fault), from, to);
    if ports.is_empty() {
        return "its links carried no TCP or UDP traffic".to_owned();
    }
    ports.sort_by_key(|(_, packets)| std::cmp::Reverse(*packets));
    let listed = ports.iter().take(MAX_LISTED);
    let listed =
        listed.map(|(port, packets)| format!("{} ({})", sanitize(port), count(*packets, "packet")));
    let mut text = listed.collect::<Vec<_>>().join(", ");
    if ports.len() > MAX_LISTED {
        let more = (ports.len() - MAX_LISTED) as u64;
        text += &format!(" and {}", count(more, "other port"));
    }
    format!("its links carried traffic on {text}")
}

impl LinkHits {
    /// The `rule` of the lines that count, by port instead of by link, the packets that this port fault did not select.
    /// It is no fault's id, so earlier releases ignore these lines.
    pub fn other_ports_rule(fault: &str) -> String {
        format!("other ports: {fault}")
    }
}
