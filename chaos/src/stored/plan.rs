//! The stored form of a [`Plan`]. The ports of each `random` block are a setting of the plan's description: see
//! [`super::description`], which also explains `remote = "Self"`.

use paxosctl_faults::link::PortRange;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::description::{Env, decode_description, read_setting, write_setting};
use crate::plan::Plan;
use crate::system::{Description, System};

fn ports_setting(random: &str) -> String {
    format!("random port {random}")
}

/// The ports of the `random` block with this id, from the stored `env` of a description's `servers`. Malformed ranges
/// are left out.
pub fn decode_random_ports(env: &Env, random: &str) -> Vec<PortRange> {
    let ranges: Vec<String> = read_setting(env, &ports_setting(random)).unwrap_or_default();
    ranges.iter().filter_map(|it| it.parse().ok()).collect()
}

fn try_decode_random_ports(env: &Env, random: &str) -> Result<Vec<PortRange>, String> {
    let ranges: Vec<String> = read_setting(env, &ports_setting(random))?;
    let parse = |range: &String| {
        let parsed = range.parse::<PortRange>();
        parsed.map_err(|error| format!("invalid port `{range}` of {random}: {error}"))
    };
    ranges.iter().map(parse).collect()
}

/// Writes the ports of the `random` block with this id, or removes them if there are none.
pub fn encode_random_ports(env: &mut Env, random: &str, ports: &[PortRange]) {
    let ranges: Vec<String> = ports.iter().map(PortRange::to_string).collect();
    write_setting(env, &ports_setting(random), &ranges);
}

/// The system as a plan stores it, with the ports of the plan's `random` blocks. The result is only for serializing.
pub fn stored_system(plan: &Plan) -> System {
    let mut system = plan.system.clone();
    if let Some(description) = system.description_mut() {
        for random in &plan.random {
            encode_random_ports(&mut description.servers.env, &random.id, &random.ports);
        }
    }
    system
}

/// Deserializes the system of a plan, and leaves all settings in the `env` of its `servers`.
pub(crate) fn undecoded_system<'de, D: Deserializer<'de>>(from: D) -> Result<System, D::Error> {
    #[derive(Deserialize)]
    #[serde(rename = "System", rename_all = "snake_case")]
    enum Undecoded {
        Chat,
        Described(#[serde(deserialize_with = "description")] Box<Description>),
    }
    fn description<'de, D: Deserializer<'de>>(from: D) -> Result<Box<Description>, D::Error> {
        Description::deserialize(from).map(Box::new)
    }
    Ok(match Undecoded::deserialize(from)? {
        Undecoded::Chat => System::Chat,
        Undecoded::Described(description) => System::Described(description),
    })
}

impl Serialize for Plan {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if self.random.iter().all(|random| random.ports.is_empty()) {
            return Plan::serialize(self, to);
        }
        let stored = Plan {
            system: stored_system(self),
            ..self.clone()
        };
        Plan::serialize(&stored, to)
    }
}

impl<'de> Deserialize<'de> for Plan {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Plan, D::Error> {
        let mut plan = Plan::deserialize(from)?;
        if let Some(description) = plan.system.description_mut() {
            for random in &mut plan.random {
                random.ports = try_decode_random_ports(&description.servers.env, &random.id)
                    .map_err(D::Error::custom)?;
            }
            decode_description(description).map_err(D::Error::custom)?;
        }
        Ok(plan)
    }
}
