//! Diagnoses a server that is not ready, by comparing its listening sockets with its description.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use paxosctl_engine::system::ReadinessProbe;

/// The TCP addresses on which a host's programs listen.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListenAddrs(Vec<SocketAddr>);

impl ListenAddrs {
    /// Reads the sockets of this process's network namespace from `/proc`. Empty on error.
    pub fn from_pid(pid: u32) -> ListenAddrs {
        let table = |name| fs::read_to_string(format!("/proc/{pid}/net/{name}"));
        let tables = [table("tcp"), table("tcp6")].into_iter().flatten();
        let mut all: Vec<SocketAddr> = tables.flat_map(|text| listening(&text)).collect();
        all.sort_unstable();
        all.dedup();
        ListenAddrs(all)
    }

    /// The ports that other hosts can reach at this IP address.
    pub fn ports(&self, ip: Ipv4Addr) -> Vec<u16> {
        let reached = |at: &&SocketAddr| match at.ip() {
            IpAddr::V4(at) => at == ip || at.is_unspecified(),
            IpAddr::V6(at) => at.is_unspecified(),
        };
        self.0
            .iter()
            .filter(reached)
            .map(SocketAddr::port)
            .collect()
    }

    /// A hint for a server that should listen on this address but does not.
    fn help(&self, ip: Ipv4Addr, port: u16) -> Option<String> {
        if self.ports(ip).contains(&port) {
            return None;
        }
        if let Some(at) = self.0.iter().find(|at| at.port() == port) {
            return Some(format!(
                "it listens on {at}, which other nodes cannot reach: bind it to {{ip}}:{port}"
            ));
        }
        let addresses: Vec<String> = self.0.iter().map(SocketAddr::to_string).collect();
        Some(match addresses.is_empty() {
            true => "it is not listening on any port yet".to_owned(),
            false => format!("it listens on {}, not on port {port}", addresses.join(", ")),
        })
    }
}

/// The listening sockets of `/proc/net/tcp` or `tcp6`.
fn listening(table: &str) -> Vec<SocketAddr> {
    const LISTEN: &str = "0A";
    let rows = table.lines().skip(1).filter_map(|line| {
        let mut columns = line.split_whitespace().skip(1);
        let local = columns.next()?;
        let state = columns.nth(1)?;
        (state == LISTEN).then(|| address(local)).flatten()
    });
    rows.collect()
}

/// Parses an address: `0100007F:1B58` is 127.0.0.1:7000, in four-byte words of native byte order.
fn address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let port = u16::from_str_radix(port, 16).ok()?;
    let words = ip.as_bytes().chunks(8).map(|word| {
        let word = std::str::from_utf8(word).ok()?;
        Some(u32::from_str_radix(word, 16).ok()?.to_ne_bytes())
    });
    let bytes: Vec<u8> = words.collect::<Option<Vec<_>>>()?.concat();
    let ip = match bytes.len() {
        4 => IpAddr::from(Ipv4Addr::from(<[u8; 4]>::try_from(bytes).ok()?)),
        _ => IpAddr::from(Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?)),
    };
    Some(SocketAddr::new(ip, port))
}

/// A hint for a server that is not ready. `is_silent` says that its programs printed nothing.
pub fn help(
    ready: &[ReadinessProbe],
    listens: &ListenAddrs,
    ip: Ipv4Addr,
    is_silent: bool,
) -> Option<String> {
    ready.iter().find_map(|ready| match ready {
        ReadinessProbe::Tcp(port) => listens.help(ip, *port),
        ReadinessProbe::Http(http) => listens.help(ip, http.port),
        ReadinessProbe::Listens => listens.help(ip, listens.0.first()?.port()),
        ReadinessProbe::Prints(_) if is_silent => Some(FLUSH_HINT.to_owned()),
        ReadinessProbe::Prints(_) | ReadinessProbe::Run(_) => None,
    })
}

/// Hint about output buffering.
pub const FLUSH_HINT: &str = "it printed nothing; stdout is a pipe, so it may be buffered: flush it, as with \
                         print(…, flush=True) in Python";

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "\
  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1B58 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 1 1 0 100
   1: 01004D0A:1B59 02004D0A:9C40 01 00000000:00000000 00:00000000 00000000  1000        0 2 1 0 100
";

    fn at(text: &str) -> ListenAddrs {
        ListenAddrs(vec![text.parse().expect("an address")])
    }

    #[test]
    #[cfg(target_endian = "little")]
    fn proc_net_tcp_is_parsed() {
        let own: SocketAddr = "127.0.0.1:7000".parse().expect("an address");
        assert_eq!(listening(TABLE), [own]);
        let any = TABLE.replace("0100007F", &"0".repeat(32));
        assert_eq!(listening(&any), ["[::]:7000".parse().expect("an address")]);
    }

    #[test]
    fn wrong_listen_address_gets_a_hint() {
        let ip = Ipv4Addr::new(10, 77, 0, 1);
        for (listens, expected) in [
            (at("10.77.0.1:7000"), None),
            (at("0.0.0.0:7000"), None),
            (at("[::]:7000"), None),
            (at("127.0.0.1:7000"), Some("bind it to {ip}:7000")),
            (
                at("10.77.0.1:8080"),
                Some("on 10.77.0.1:8080, not on port 7000"),
            ),
            (ListenAddrs::default(), Some("not listening on any port")),
        ] {
            let help = help(&[ReadinessProbe::Tcp(7000)], &listens, ip, false);
            let is_right = match (&help, expected) {
                (Some(help), Some(expected)) => help.contains(expected),
                (help, expected) => help.is_none() && expected.is_none(),
            };
            assert!(is_right, "{listens:?}: {help:?}");
        }
    }
}
