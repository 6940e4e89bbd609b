//! A fault kind with its selector and parameters.

use paxosctl_engine as engine;
use paxosctl_tables::link::PortRange;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::convert_struct;
use crate::fault::{
    FaultEffect, FaultKind, FilePattern, NodeSelector, ParamSpec, ParamValue, Params, Partition,
    Selector,
};
use crate::internal::{Convert, display_as_engine, released};

/// A fault kind with its selector and parameters: `delay: {link: "s1 <-> s2", by: 150ms}`.
#[derive(Debug, Clone, PartialEq)]
pub struct FaultSpec {
    pub kind: &'static FaultKind,
    pub on: Selector,
    pub says: Params,
}

convert_struct!(FaultSpec = engine::fault::FaultSpec { says as params; kind, on });

impl FaultSpec {
    /// Whether the fault's selector has the name of a node that satisfies `predicate`.
    pub fn names_node(&self, predicate: &dyn Fn(&str) -> bool) -> bool {
        self.to_engine().names_node(predicate)
    }

    /// The ports that the fault is limited to; empty if it is not limited.
    pub fn ports(&self) -> Vec<PortRange> {
        self.to_engine().ports()
    }

    /// Limits a link fault to these ports, unless there are none. Other faults are returned unchanged.
    #[must_use]
    pub fn with_ports(self, ranges: &[PortRange]) -> FaultSpec {
        released(self.into_engine().with_ports(ranges))
    }

    /// Creates a fault with default parameters.
    pub fn new(kind: &'static FaultKind, on: Selector) -> FaultSpec {
        released(engine::fault::FaultSpec::new(
            kind.into_engine(),
            on.into_engine(),
        ))
    }

    /// Creates a partition fault, of the kind `isolate` where that fits.
    pub fn cut(partition: Partition) -> FaultSpec {
        released(engine::fault::FaultSpec::cut(partition.into_engine()))
    }

    pub fn effect(&self) -> FaultEffect {
        released(self.to_engine().effect())
    }

    /// The parameters that differ from their defaults, in declaration order.
    pub fn non_default_params(&self) -> impl Iterator<Item = (&'static ParamSpec, &ParamValue)> {
        let params = self
            .kind
            .keys
            .iter()
            .filter_map(|key| Some((key, self.says.get(key.name)?)));
        params.filter(|(key, value)| key.default_value().as_ref() != Some(*value))
    }

    /// The files that the fault is limited to; `None` for the whole disk.
    pub fn files(&self) -> Option<FilePattern> {
        self.to_engine().files()
    }

    /// Whether the fault affects only some of the messages on its links. A fault on a port is not partial: that port may
    /// carry everything that matters.
    pub fn is_partial(&self) -> bool {
        self.to_engine().is_partial()
    }

    /// The selected nodes; `None` for link faults and modes.
    pub fn nodes(&self) -> Option<&NodeSelector> {
        match &self.on {
            Selector::Nodes(nodes) => Some(nodes),
            Selector::Links(_) | Selector::Partition(_) | Selector::Modes(_) => None,
        }
    }

    /// Whether the fault's selector is or contains `wanted`.
    pub fn selects(&self, wanted: &NodeSelector) -> bool {
        self.to_engine().selects(&wanted.to_engine())
    }
}

display_as_engine!(FaultSpec);

impl Serialize for FaultSpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_engine().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for FaultSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<FaultSpec, D::Error> {
        engine::fault::FaultSpec::deserialize(deserializer).map(released)
    }
}
