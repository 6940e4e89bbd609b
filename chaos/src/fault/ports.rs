//! The `port` parameter, which limits a link fault to some TCP and UDP ports.
//!
//! Ports are the message types of a packet network, so the parameter has the type [`ParamType::Messages`] and its value
//! is [`ParamValue::Types`], with one range per element.

use paxosctl_faults::link::PortRange;

use super::{FaultKind, FaultSpec, ParamSpec, ParamType, ParamValue, SystemClass};
use crate::units::ParseError;

pub(crate) const PORT: ParamSpec = ParamSpec {
    not_for: &[
        (
            SystemClass::TheChat,
            "select the chat's traffic by link, or by message kind: drop: {link: \"s1 <-> s2\", kinds: accept}",
        ),
        (
            SystemClass::Maelstrom,
            "Maelstrom nodes have no ports; select messages by type: drop: {link: \"n0 <-> n1\", kinds: gossip}",
        ),
    ],
    ..ParamSpec::new(
        "port",
        ParamType::Messages,
        "Only TCP and UDP traffic on these ports, such as 2380 or 7000..7010,9042 (external systems only)",
        |ports| match ports.contains([',', '.']) {
            true => format!(" on ports {ports}"),
            false => format!(" on port {ports}"),
        },
    )
};

/// Parses ports and port ranges that are separated by commas.
pub(crate) fn parse(text: &str) -> Result<Vec<PortRange>, ParseError> {
    let ranges = text.split(',').map(|part| match part.parse::<PortRange>() {
        Ok(range) => Ok(range),
        Err(error) => Err(ParseError::whole(
            text,
            format!("invalid port `{}`: {error}", part.trim()),
            "write a port, a range or a list: 2380, 7000..7010, [2380, 2381]",
        )),
    });
    ranges.collect()
}

/// The parameter's value for these ranges.
pub(crate) fn value(ranges: &[PortRange]) -> ParamValue {
    ParamValue::Types(ranges.iter().map(PortRange::to_string).collect())
}

impl ParamSpec {
    /// Whether this is the `port` parameter of link faults.
    pub fn is_port(&self) -> bool {
        self.name == PORT.name
    }
}

impl FaultKind {
    /// Whether the fault can be limited to ports.
    pub(crate) fn takes_ports(&self) -> bool {
        self.keys.iter().any(ParamSpec::is_port)
    }
}

impl FaultSpec {
    /// The ports that the fault is limited to; empty if it is not limited.
    pub fn ports(&self) -> Vec<PortRange> {
        match self.params.get(PORT.name) {
            Some(ParamValue::Types(ranges)) => {
                let ranges = ranges.iter();
                ranges.filter_map(|range| range.parse().ok()).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Limits a link fault to these ports, unless there are none. Other faults are returned unchanged.
    #[must_use]
    pub fn with_ports(mut self, ranges: &[PortRange]) -> FaultSpec {
        if self.kind.takes_ports() && !ranges.is_empty() {
            self.params.set(PORT.name, value(ranges));
        }
        self
    }
}

#[cfg(test)]
mod tests;
