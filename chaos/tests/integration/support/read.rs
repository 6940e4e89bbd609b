//! Parses plans that must be valid.

use std::path::Path;

use paxosctl_engine::plan::{self, Plan};

pub fn read(text: &str) -> Plan {
    plan::parse(Path::new("test.yaml"), text).unwrap_or_else(|errors| panic!("{errors}\n{text}"))
}
