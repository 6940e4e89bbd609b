//! Tells whether an attempt of a check has reached a node, or a background process in its own host.
//!
//! One check runs at a time and the load has ended, so the counters of its host are the check's. A refused or dropped
//! connection to a node counts, since it says something about the system.

use std::fs;

use paxosctl_hosts::Network;

use crate::backend::external::server::Server;

/// The network activity of one of the commands' hosts, up to one moment.
#[derive(Debug)]
pub(super) struct Activity {
    /// The packets that it has sent to other hosts.
    packets: u64,
    /// The connections that it has begun, and the datagrams that it has sent. Without one, a packet is of an older connection.
    requests: Option<u64>,
    /// The connections and the datagrams that its own processes have accepted.
    served: Option<u64>,
    has_processes: bool,
}

impl Activity {
    pub fn of(host: &mut Server, network: &Network) -> Activity {
        let pid = host.sandbox.host.init_pid();
        let snmp = fs::read_to_string(format!("/proc/{pid}/net/snmp")).unwrap_or_default();
        let sum = |tcp, udp| Some(counter(&snmp, "Tcp:", tcp)? + counter(&snmp, "Udp:", udp)?);
        let links = network
            .traffic()
            .into_iter()
            .filter(|link| link.from == host.name);
        Activity {
            packets: links
                .map(|link| link.passed.packets + link.lost.packets)
                .sum(),
            requests: sum("ActiveOpens", "OutDatagrams"),
            served: sum("PassiveOpens", "InDatagrams"),
            has_processes: !host.sandbox.host.alive().is_empty(),
        }
    }

    /// Whether an attempt between `before` and this moment may have reached a node, or a process that ran before it.
    pub fn shows_contact_since(&self, before: &Activity) -> bool {
        let may_have_grown = |now: Option<u64>, earlier| now.is_none() || now > earlier;
        let has_reached_node =
            self.packets > before.packets && may_have_grown(self.requests, before.requests);
        let has_reached_process = may_have_grown(self.served, before.served);
        has_reached_node || (before.has_processes && has_reached_process)
    }
}

/// A counter of `/proc/net/snmp`, which has a line of names and a line of values for each protocol.
fn counter(snmp: &str, protocol: &str, name: &str) -> Option<u64> {
    let mut lines = snmp.lines().filter(|line| line.starts_with(protocol));
    let column = lines.next()?.split(' ').position(|own| own == name)?;
    lines.next()?.split(' ').nth(column)?.parse().ok()
}
