//! The lists and counters of a node's sockets in `/proc/net`.

use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};

use super::{Network, Socket, SocketId};
use crate::supervisor::machine::NodeId;

/// The counters of `/proc/net/snmp` that the harness reads.
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub active_opens: u64,
    pub passive_opens: u64,
    pub in_datagrams: u64,
    pub out_datagrams: u64,
}

impl Network {
    /// A node's [`Counters`] in the form of `/proc/net/snmp`.
    pub fn counter_table(&self, node: NodeId) -> String {
        let Counters {
            active_opens,
            passive_opens,
            in_datagrams,
            out_datagrams,
        } = self.hosts[node].counters;
        format!(
            "Tcp: ActiveOpens PassiveOpens\nTcp: {active_opens} {passive_opens}\n\
             Udp: InDatagrams OutDatagrams\nUdp: {in_datagrams} {out_datagrams}\n"
        )
    }

    /// The text of `/proc/net/tcp` and its siblings.
    pub fn socket_table(
        &self,
        node: NodeId,
        is_tcp: bool,
        is_v6: bool,
        mut inode: impl FnMut(SocketId) -> u64,
    ) -> String {
        let hex = |address: SocketAddr| {
            let octets = match address.ip() {
                IpAddr::V4(ip) if is_v6 => ip.to_ipv6_mapped().octets().to_vec(),
                IpAddr::V4(ip) => ip.octets().to_vec(),
                IpAddr::V6(ip) => ip.octets().to_vec(),
            };
            let digits = octets
                .chunks(4)
                .flat_map(|word| word.iter().rev())
                .map(|byte| format!("{byte:02X}"));
            format!("{}:{:04X}", digits.collect::<String>(), address.port())
        };
        let unspecified = Socket::new(node, is_v6, is_tcp).local;
        let remote = if is_v6 { "remote" } else { "rem" };
        let mut text = format!(
            "  sl  local_address {remote}_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"
        );
        for (index, (id, socket)) in self.bound_sockets(node, is_tcp, is_v6).enumerate() {
            let (local, peer, (unread, unsent)) = (
                hex(socket.local),
                hex(socket.peer.unwrap_or(unspecified)),
                socket.queued(),
            );
            let _ = writeln!(
                text,
                "{index:4}: {local} {peer} {:02X} {unsent:08X}:{unread:08X} 00:00000000 00000000 0 0 {} 1 0000000000000000",
                socket.state(),
                inode(id)
            );
        }
        text
    }

    /// The number of a node's bound sockets of one kind that a program has open.
    pub fn sockets_in_use(&self, node: NodeId, is_tcp: bool, is_v6: bool) -> usize {
        let sockets = self.bound_sockets(node, is_tcp, is_v6);
        sockets.filter(|(_, socket)| !socket.is_orphan).count()
    }

    fn bound_sockets(
        &self,
        node: NodeId,
        is_tcp: bool,
        is_v6: bool,
    ) -> impl Iterator<Item = (SocketId, &Socket)> {
        self.hosts[node]
            .bound
            .iter()
            .map(|&(_, id)| (id, &self.sockets[id]))
            .filter(move |(_, socket)| socket.is_tcp() == is_tcp && socket.is_v6 == is_v6)
    }
}
