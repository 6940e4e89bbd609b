//! Serialization of faults in saved plans, including the legacy format.

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_node::net_faults;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value as Json;

use super::{FaultKind, FaultSpec, ParamSpec, ParamType, ParamValue, Selector};

/// `{"name": "delay", "on": {"links": […]}, "says": {"by": ["150ms"]}}`
#[derive(Serialize, Deserialize)]
struct SerializedFault {
    name: String,
    on: Selector,
    /// Parameters in plan syntax, without defaults.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(rename = "says")]
    params: BTreeMap<String, Vec<String>>,
}

impl Serialize for FaultKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name)
    }
}

impl<'de> Deserialize<'de> for &'static FaultKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<&'static FaultKind, D::Error> {
        let name = String::deserialize(deserializer)?;
        FaultKind::by_name(&name).ok_or_else(|| D::Error::custom("unknown fault kind"))
    }
}

/// Key for system-defined message types, which are stored separately from the chat's message kinds.
const TYPES: &str = "types";

impl Serialize for FaultSpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let params = self.non_default_params().map(|(key, value)| {
            let name = match value {
                ParamValue::Types(_) if !key.is_port() => TYPES,
                _ => key.name,
            };
            (name.to_owned(), value.texts())
        });
        let stored = SerializedFault {
            name: self.kind.name.to_owned(),
            on: self.on.clone(),
            params: params.collect(),
        };
        stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for FaultSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<FaultSpec, D::Error> {
        let json = Json::deserialize(deserializer)?;
        let spec = match json.get("name") {
            Some(_) => parse_current(json),
            None => parse_legacy(&json),
        };
        spec.ok_or_else(|| D::Error::custom("not a valid fault"))
    }
}

fn parse_current(json: Json) -> Option<FaultSpec> {
    let stored: SerializedFault = serde_json::from_value(json).ok()?;
    let mut spec = FaultSpec::new(FaultKind::by_name(&stored.name)?, stored.on);
    for (name, texts) in stored.params {
        if name == TYPES {
            spec.params.set("kinds", ParamValue::Types(texts));
            continue;
        }
        let key = spec.kind.keys.iter().find(|key| key.name == name)?;
        let mut values = texts.iter().map(|text| key.parse(text).ok());
        let first = values.next()??;
        let value = values.try_fold(first, |all, value| match (all, value?) {
            (ParamValue::Kinds(all), ParamValue::Kinds(more)) => {
                Some(ParamValue::Kinds([all, more].concat()))
            }
            (ParamValue::Types(all), ParamValue::Types(more)) => {
                Some(ParamValue::Types([all, more].concat()))
            }
            (ParamValue::Variables(all), ParamValue::Variables(more)) => {
                Some(ParamValue::Variables(all.into_iter().chain(more).collect()))
            }
            _ => None,
        })?;
        spec.params.set(key.name, value);
    }
    Some(spec)
}

/// Parses the format of releases up to 866742d: `{"Machine": {"servers": …, "what": {"SlowDisk": {"by": …}}}}`.
fn parse_legacy(json: &Json) -> Option<FaultSpec> {
    let (family, inner) = only_entry(json)?;
    let nodes = |key: &str| Some(Selector::Nodes(from_json(inner.get(key)?)?));
    // The effect and the selector.
    let (effect, on) = match family {
        "Kill" | "Stop" | "Restart" | "Pause" => {
            (&Json::from(family), Selector::Nodes(from_json(inner)?))
        }
        "Mode" => (&Json::from(family), Selector::Modes(from_json(inner)?)),
        "Partition" => return from_json(inner).map(FaultSpec::cut),
        "Links" => (
            inner.get("effect")?,
            Selector::Links(from_json(inner.get("links")?)?),
        ),
        "Machine" => (inner.get("what")?, nodes("servers")?),
        "Damage" => (inner.get("damage")?, nodes("servers")?),
        "Members" => (inner.get("change")?, nodes("server")?),
        "Upgrade" => (&Json::from("restart"), nodes("servers")?),
        "Do" => (&Json::from("do"), nodes("servers")?),
        _ => return None,
    };
    let (name, fields) = match effect {
        Json::String(name) => (name.as_str(), inner),
        effect => only_entry(effect)?,
    };
    let name = match name {
        "power_loss" => "power_off".to_owned(),
        "ClockJump" | "ClockRate" => "clock".to_owned(),
        name => snake_case(name),
    };
    let mut spec = FaultSpec::new(FaultKind::by_name(&name)?, on);
    for key in spec.kind.keys {
        if let Some(value) = field(key, fields).or_else(|| field(key, inner)) {
            spec.params.set(key.name, value);
        }
    }
    Some(spec)
}

fn only_entry(json: &Json) -> Option<(&str, &Json)> {
    let (name, value) = json.as_object()?.iter().next()?;
    Some((name, value))
}

fn from_json<T: DeserializeOwned>(json: &Json) -> Option<T> {
    serde_json::from_value(json.clone()).ok()
}

/// Converts `SlowDisk` to `slow_disk`.
fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for ch in name.chars() {
        if ch.is_ascii_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(ch.to_ascii_lowercase());
    }
    snake
}

fn field(key: &ParamSpec, fields: &Json) -> Option<ParamValue> {
    let field = |name: &str| fields.get(name).filter(|value| !value.is_null());
    Some(match key.takes {
        ParamType::Time | ParamType::SomeTime => ParamValue::Time(from_json(field(key.name)?)?),
        // The legacy format predates these types.
        ParamType::ByteRate
        | ParamType::Files
        | ParamType::Image
        | ParamType::Variables
        | ParamType::Status
        | ParamType::Headers
        | ParamType::Text
        | ParamType::Flag => {
            return None;
        }
        ParamType::Share => ParamValue::Share(field(key.name)?.as_f64()?),
        ParamType::Bytes => ParamValue::Bytes(field("after_bytes")?.as_u64()?),
        ParamType::Count { .. } => ParamValue::Count(from_json(field(key.name)?)?),
        ParamType::Rate => ParamValue::Rate(from_json(field("permille")?)?),
        ParamType::Jump => ParamValue::Jump {
            by: from_json::<Duration>(field("by")?)?,
            back: field("back")?.as_bool()?,
        },
        ParamType::Word { .. } | ParamType::WordOrNothing { .. } => {
            let variant = field(key.name).or_else(|| field("place"))?;
            key.parse(variant.as_str()?).ok()?
        }
        // That format has no ports.
        ParamType::Messages if key.is_port() => return None,
        ParamType::Messages => match field(TYPES) {
            Some(types) => ParamValue::Types(from_json(types)?),
            None => ParamValue::Kinds(from_json::<Vec<net_faults::MessageKind>>(field(key.name)?)?),
        },
        ParamType::Program | ParamType::Step | ParamType::Mode => {
            ParamValue::Text(field(key.name)?.as_str()?.to_owned())
        }
    })
}
