//! The traffic that passed a port fault because it used other ports. It explains a fault that matched no packet.

use std::collections::BTreeMap;

use paxosctl_text::{count, sanitize};

use crate::saved::record::{Fact, Record};

/// Number of ports that an explanation lists.
const MAX_LISTED: usize = 6;

/// Lists the ports that carried traffic on a fault's links in the generations `from..to`, busiest first.
pub(crate) fn describe(records: &[Record], fault: &str, (from, to): (u64, u64)) -> String {
    let mut by_port: BTreeMap<&str, u64> = BTreeMap::new();
    for record in records {
        if let Fact::OtherPorts(other) = &record.fact
            && other.fault == fault
            && (from..to).contains(&other.generation)
        {
            for (port, packets) in &other.packets {
                *by_port.entry(port).or_default() += packets;
            }
        }
    }
    let mut ports = Vec::from_iter(by_port);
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
