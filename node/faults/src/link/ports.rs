//! Link rules that apply only to some TCP and UDP ports.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::Rule;

/// An inclusive range of TCP and UDP ports, written `2380`, `7000..7010` or `7000-7010`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PortRange {
    first: u16,
    last: u16,
}

/// Reason that a text is not a [`PortRange`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PortRangeError {
    /// A bound is not a number from 1 to 65535.
    #[error("a port is a number from 1 to 65535")]
    NotAPort,
    /// The first port is above the last.
    #[error("the range ends before it begins")]
    Reversed,
}

impl PortRange {
    /// Whether the port is in this range.
    pub fn contains(self, port: u16) -> bool {
        (self.first..=self.last).contains(&port)
    }
}

impl From<u16> for PortRange {
    fn from(port: u16) -> PortRange {
        PortRange {
            first: port,
            last: port,
        }
    }
}

impl FromStr for PortRange {
    type Err = PortRangeError;

    fn from_str(text: &str) -> Result<PortRange, PortRangeError> {
        let port = |bound: &str| {
            let port = bound.trim().parse().ok().filter(|port: &u16| *port > 0);
            port.ok_or(PortRangeError::NotAPort)
        };
        let bounds = text.split_once("..").or_else(|| text.split_once('-'));
        let (first, last) = bounds.unwrap_or((text, text));
        let (first, last) = (port(first)?, port(last)?);
        match first <= last {
            true => Ok(PortRange { first, last }),
            false => Err(PortRangeError::Reversed),
        }
    }
}

impl TryFrom<String> for PortRange {
    type Error = PortRangeError;

    fn try_from(text: String) -> Result<PortRange, PortRangeError> {
        text.parse()
    }
}

impl From<PortRange> for String {
    fn from(range: PortRange) -> String {
        range.to_string()
    }
}

impl fmt::Display for PortRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.first == self.last {
            true => write!(f, "{}", self.first),
            false => write!(f, "{}..{}", self.first, self.last),
        }
    }
}

/// The ports by which rules select a packet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum PacketPorts {
    /// The packet is neither TCP nor UDP. No rule with ports applies to it.
    #[default]
    None,
    /// The listening port of the packet's TCP connection. The other end's ephemeral port selects nothing.
    Listener(u16),
    /// The source and the destination port, where the listening end is unknown.
    Either(u16, u16),
}

impl PacketPorts {
    /// Whether a rule with these ranges applies to the packet. A rule without ranges applies to every packet.
    pub fn is_selected_by(self, ranges: &[PortRange]) -> bool {
        let has = |port| ranges.iter().any(|range| range.contains(port));
        ranges.is_empty()
            || match self {
                PacketPorts::None => false,
                PacketPorts::Listener(port) => has(port),
                PacketPorts::Either(source, destination) => has(source) || has(destination),
            }
    }
}

impl Rule {
    /// Limits the rule to packets on these ports. Only a packet network supports this.
    #[must_use]
    pub fn with_ports(mut self, ranges: impl IntoIterator<Item = PortRange>) -> Rule {
        self.ports.extend(ranges);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::super::LinkFault;
    use super::*;

    #[test]
    fn ranges_parse_in_both_notations() {
        let parsed = |text: &str| text.parse().map(|range: PortRange| range.to_string());
        assert_eq!(parsed(" 2380 ").as_deref(), Ok("2380"));
        assert_eq!(parsed("7000-7010").as_deref(), Ok("7000..7010"));
        assert_eq!(parsed("1..65535").as_deref(), Ok("1..65535"));
        assert_eq!(parsed("9..8"), Err(PortRangeError::Reversed));
        for text in ["", "0", "65536", "-1", "1-", "http", "80/tcp", "1..2..3"] {
            assert_eq!(parsed(text), Err(PortRangeError::NotAPort), "{text}");
        }
    }

    #[test]
    fn rule_selects_packets_by_its_ports() {
        let ranges = [2380.into(), "7000..7010".parse().expect("a range")];
        let rule = Rule::new("f1", "s1", "s2", LinkFault::Drop).with_ports(ranges);
        assert_eq!(rule.ports, ranges);
        for (ports, is_selected) in [
            (PacketPorts::Listener(2380), true),
            (PacketPorts::Listener(2379), false),
            (PacketPorts::Either(7010, 40000), true),
            (PacketPorts::Either(40000, 7000), true),
            (PacketPorts::Either(6999, 7011), false),
            (PacketPorts::None, false),
        ] {
            assert_eq!(ports.is_selected_by(&ranges), is_selected, "{ports:?}");
            assert!(ports.is_selected_by(&[]));
        }
    }
}
