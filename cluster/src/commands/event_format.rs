//! Formats node events as human-readable text.

use paxosctl_node::event::Event;

/// Formats a count with its noun: `1 server`, `3 servers`.
pub fn count(number: usize, noun: &str) -> String {
    match number {
        1 => format!("1 {noun}"),
        number => format!("{number} {noun}s"),
    }
}

/// Describes an event; `None` for events that occur with every message.
pub fn describe(event: &Event) -> Option<String> {
    Some(match event {
        Event::Started { pid, .. } => format!("started, pid {pid}"),
        Event::Ready { address } => format!("ready at {address}"),
        Event::CannotListen { reason } => reason.clone(),
        Event::Links { generation } => format!("applied network fault rules, version {generation}"),
        Event::LinkCounts { generation, counts } => {
            let rules: Vec<String> = counts
                .iter()
                .map(|count| format!("{} {}", count.rule, count.hits))
                .collect();
            format!(
                "messages affected by network fault rules, version {generation}: {}",
                rules.join(", ")
            )
        }
        Event::LinksRefused { reason } => format!("invalid network fault rules: {reason}"),
        Event::Machine { generation } => {
            format!("applied disk and clock fault rules, version {generation}")
        }
        Event::MachineRefused { reason } => format!("invalid disk and clock fault rules: {reason}"),
        Event::DiskTrouble {
            rule,
            hits,
            what: detail,
            ..
        } => match hits {
            1 => format!("disk fault {rule}: {detail}"),
            _ => format!("disk fault {rule}: {hits} times, most recently: {detail}"),
        },
        Event::ClockSet { after_us, rate, .. } => format!(
            "clock set: offset {:+.3} s, rate {}",
            *after_us as f64 / 1e6,
            *rate
        ),
        Event::LogSetAside {
            file,
            offset,
            what: detail,
            to,
        } => format!("log corrupt: {file}, byte {offset}: {detail}; moved to {to}"),
        Event::Refused { peer, reason } => format!("{peer}: refused, {reason}"),
        Event::Stopping { reason } => format!("stopping: {reason}"),
        Event::Recovered {
            promised,
            accepted,
            chosen,
            cut_bytes,
            ..
        } => {
            let cut = match cut_bytes {
                0 => String::new(),
                bytes => format!(", {bytes} bytes of a torn write truncated"),
            };
            format!(
                "recovered: {chosen} slots chosen, {} more accepted, promised {promised}{cut}",
                accepted.len()
            )
        }
        Event::Formed => "may vote: its peers know its disk".into(),
        Event::Members { members, .. } => format!("the members are {members} now"),
        Event::NotVoting { reason } => format!("does not vote: {reason}"),
        Event::Leading { ballot, .. } => format!("is the leader, ballot {ballot}"),
        Event::SteppedDown { ballot } => format!("stepped down, ballot {ballot}"),
        Event::Follows {
            leader: Some(ballot),
        } => match ballot.owner() {
            Some(leader) => format!("follows {leader}, ballot {ballot}"),
            None => format!("follows ballot {ballot}"),
        },
        Event::Follows { leader: None } => "has no leader".into(),
        Event::Majority { majority: true } => "has a majority".into(),
        Event::Majority { majority: false } => "has no majority".into(),
        Event::Registered { server } => format!("{server} registered"),
        Event::Lost { server } => format!("lost {server}"),
        Event::Opened => "admits clients".into(),
        Event::Routed { name, server, .. } => format!("routed {name} to {server}"),
        Event::Joined { name, server, .. } => format!("{name} joined at {server}"),
        Event::Rerouting { from, reason, .. } => match from {
            Some(server) => format!("left {server}: {reason}"),
            None => format!("looks for a server: {reason}"),
        },
        Event::ToldMajority { majority, .. } => {
            let detail = if *majority { "can" } else { "cannot" };
            format!("was told that messages {detail} be stored")
        }
        Event::LoadDone { said, acked } => format!("load done: {said} sent, {acked} acknowledged"),
        Event::Promised { .. }
        | Event::Accepted(_)
        | Event::Chosen { .. }
        | Event::ChosenOnDisk { .. }
        | Event::Say { .. }
        | Event::Acked { .. }
        | Event::Delivered { .. }
        | Event::ReadAsked { .. }
        | Event::ReadDone { .. }
        | Event::Page { .. } => return None,
    })
}
