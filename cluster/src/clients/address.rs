//! Server addresses, as written by the user and as resolved.

use std::net::{SocketAddr, ToSocketAddrs};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// The address as written by the user.
    pub text: String,
    /// The port, unless the text has its own.
    default_port: u16,
}

impl Address {
    /// Resolves `s1:2379`, `10.77.0.1:2379`, `[::1]:2379`, or a host name, which gets the default `port`.
    ///
    /// # Errors
    /// The address is malformed or the host does not resolve.
    pub fn resolve(text: &str, port: u16) -> Result<Address, String> {
        if text.is_empty() {
            return Err("a server's address is empty".into());
        }
        let address = Address::unresolved(text, port);
        match address.look_up() {
            Ok(resolved) if resolved.is_empty() => Err(format!("`{text}` has no address")),
            Ok(_) => Ok(address),
            Err(error) => Err(format!(
                "`{text}` is not a server's address such as s1:{port} or 10.77.0.1:{port}: {error}"
            )),
        }
    }

    /// An address whose host is looked up only when it is used.
    pub fn unresolved(text: &str, port: u16) -> Address {
        Address {
            text: text.into(),
            default_port: port,
        }
    }

    /// The socket addresses. They are never cached, since a server may move.
    ///
    /// # Errors
    /// The host does not resolve.
    pub fn look_up(&self) -> std::io::Result<Vec<SocketAddr>> {
        let resolved = match self.text.to_socket_addrs() {
            Err(_) if !has_port(&self.text) => (&*self.text, self.default_port).to_socket_addrs(),
            resolved => resolved,
        };
        resolved.map(Vec::from_iter)
    }

    /// Whether `text`, such as an address reported by a server, refers to this address.
    pub fn matches(&self, text: &str) -> bool {
        self.text == text
            || text
                .parse()
                .is_ok_and(|address| self.look_up().is_ok_and(|all| all.contains(&address)))
    }

    /// The address without its port.
    pub fn host(&self) -> &str {
        match has_port(&self.text) {
            true => self.text.rsplit_once(':').map_or("", |(host, _)| host),
            false => &self.text,
        }
    }
}

/// An IPv6 address without brackets has colons, but no port.
fn has_port(text: &str) -> bool {
    text.rsplit_once(':')
        .is_some_and(|(host, _)| !host.contains(':') || host.ends_with(']'))
}

/// Name of a server in responses: its host if that is unique, otherwise its full address.
pub fn server_name(servers: &[Address], index: usize) -> &str {
    let host = servers[index].host();
    match servers
        .iter()
        .filter(|server| server.host() == host)
        .count()
    {
        1 => host,
        _ => &servers[index].text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Address {
        Address::resolve(text, 2379).expect(text)
    }

    #[test]
    fn a_port_may_be_left_out() {
        for (text, wanted, host) in [
            ("127.0.0.1", "127.0.0.1:2379", "127.0.0.1"),
            ("127.0.0.1:7", "127.0.0.1:7", "127.0.0.1"),
            ("::1", "[::1]:2379", "::1"),
            ("[::1]:7", "[::1]:7", "[::1]"),
        ] {
            let address = found(text);
            assert!(address.matches(wanted), "{address:?}");
            assert_eq!((address.text.as_str(), address.host()), (text, host));
        }
        for invalid in ["", "127.0.0.1:x", "127.0.0.1:99999"] {
            assert!(Address::resolve(invalid, 1).is_err(), "{invalid}");
        }
    }

    #[test]
    fn server_name_is_the_host_if_unique() {
        let servers = ["127.0.0.1:1", "127.0.0.2:1"].map(found);
        assert_eq!(server_name(&servers, 1), "127.0.0.2");
        let servers = ["127.0.0.1:1", "127.0.0.1:2"].map(found);
        assert_eq!(server_name(&servers, 1), "127.0.0.1:2");
    }
}
