//! The stored form of [`Description`], [`ServerSpec`] and [`Overrides`].
//!
//! Some settings are stored as JSON in an `env` map, under their name with the prefix `=`, which no environment
//! variable can have: a node's [`NodeOptions`] in its own `env`, and the [`DescriptionSettings`] in that of `servers`.
//!
//! The types derive their serde code with `remote = "Self"`, which makes it inherent functions, and skip those
//! settings. The trait implementations here move the settings and call the derived functions. Any other field is
//! therefore stored as its serde attributes say, and a new field needs no change here.

use std::collections::BTreeMap;

use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value as Json};

use crate::system::{
    ClientAccess, Description, Events, ListScope, NodeOptions, Operator, Overrides, Previous, Role,
    ServerSpec, Support, Survives,
};
use crate::workload::Model;

/// An `env` map.
pub type Env = BTreeMap<String, String>;

const PREFIX: char = '=';
const ROLES: &str = "roles";
const LIST_SCOPES: &str = "list_scopes";
const SURVIVES: &str = "survives";
const NEWER_WORKLOADS: &str = "newer_workloads";
const EVENTS: &str = "events";
const PREVIOUS: &str = "previous";
const OPERATOR: &str = "operator";
const CLIENTS: &str = "clients";
const SUPPORTS: &str = "supports";

/// Whether this key of a stored `env` holds a setting instead of an environment variable.
pub fn is_setting(key: &str) -> bool {
    key.starts_with(PREFIX)
}

/// The environment variables of a stored `env`.
pub fn variables(mut env: Env) -> Env {
    env.retain(|key, _| !is_setting(key));
    env
}

/// Reads a setting. An absent setting has its default value.
pub(super) fn read_setting<T: DeserializeOwned + Default>(
    env: &Env,
    name: &str,
) -> Result<T, String> {
    let Some(json) = env.get(&format!("{PREFIX}{name}")) else {
        return Ok(T::default());
    };
    serde_json::from_slice(json.as_bytes())
        .map_err(|error| format!("invalid setting `{name}`: {error}"))
}

/// Writes a setting, or removes it if it has its default value.
pub(super) fn write_setting<T: Serialize + Default + PartialEq>(
    env: &mut Env,
    name: &str,
    value: &T,
) {
    let key = format!("{PREFIX}{name}");
    env.remove(&key);
    if *value != T::default() {
        let json = serde_json::to_string(value).expect("all keys are strings");
        env.insert(key, json);
    }
}

fn option_fields(options: &NodeOptions) -> Map<String, Json> {
    match serde_json::to_value(options) {
        Ok(Json::Object(fields)) => fields,
        _ => unreachable!("a struct with string keys serializes as an object"),
    }
}

/// Each setting of a stored `env` by its name, parsed as JSON.
fn settings(env: &Env) -> impl Iterator<Item = (&str, serde_json::Result<Json>)> {
    (env.iter()).filter_map(|(key, json)| {
        Some((
            key.strip_prefix(PREFIX)?,
            serde_json::from_slice(json.as_bytes()),
        ))
    })
}

fn try_decode_options(env: &Env) -> Result<NodeOptions, String> {
    let fields = settings(env).map(|(name, value)| match value {
        Ok(value) => Ok((name.to_owned(), value)),
        Err(error) => Err(format!("invalid setting `{name}`: {error}")),
    });
    serde_json::from_value(Json::Object(fields.collect::<Result<_, _>>()?))
        .map_err(|error| format!("invalid node options: {error}"))
}

/// The options in a stored `env`. A setting that is not JSON is ignored, and one of the wrong type makes all options
/// their defaults.
pub fn decode_options(env: &Env) -> NodeOptions {
    let fields = settings(env).filter_map(|(name, value)| Some((name.to_owned(), value.ok()?)));
    serde_json::from_value(Json::Object(fields.collect())).unwrap_or_default()
}

/// Adds the options that differ from their defaults to an `env`.
pub fn encode_options(mut env: Env, options: &NodeOptions) -> Env {
    let defaults = option_fields(&NodeOptions::default());
    for (name, value) in option_fields(options) {
        if defaults.get(&name) != Some(&value) {
            env.insert(format!("{PREFIX}{name}"), value.to_string());
        }
    }
    env
}

/// Like [`variables`], for the `env` of [`Overrides`]. A map that holds only settings overrides no variable.
pub fn override_variables(env: Option<Env>) -> Option<Env> {
    let has_only_settings = |env: &Env| !env.is_empty() && env.keys().all(|key| is_setting(key));
    env.filter(|env| !has_only_settings(env)).map(variables)
}

/// Like [`encode_options`], for the `env` of [`Overrides`].
pub fn encode_override_options(env: Option<Env>, options: &NodeOptions) -> Option<Env> {
    match *options == NodeOptions::default() {
        true => env,
        false => Some(encode_options(env.unwrap_or_default(), options)),
    }
}

/// The fields of a [`Description`] that are stored in the `env` of its `servers`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DescriptionSettings {
    pub server_groups: Vec<Role>,
    pub list_scopes: BTreeMap<String, ListScope>,
    pub survives: Survives,
    pub events: Events,
    pub previous: Option<Previous>,
    pub client_access: ClientAccess,
    pub operator: Operator,
    pub supports: Support,
}

impl DescriptionSettings {
    pub fn of(description: &Description) -> DescriptionSettings {
        DescriptionSettings {
            server_groups: description.server_groups.clone(),
            list_scopes: description.list_scopes.clone(),
            survives: description.survives.clone(),
            events: description.events.clone(),
            previous: description.previous.clone(),
            client_access: description.client_access.clone(),
            operator: description.operator.clone(),
            supports: description.supports,
        }
    }

    /// The settings in a stored `env`. A malformed setting has its default value.
    pub fn decode(env: &Env) -> DescriptionSettings {
        DescriptionSettings {
            server_groups: read_setting(env, ROLES).unwrap_or_default(),
            list_scopes: read_setting(env, LIST_SCOPES).unwrap_or_default(),
            survives: read_setting(env, SURVIVES).unwrap_or_default(),
            events: read_setting(env, EVENTS).unwrap_or_default(),
            previous: read_setting(env, PREVIOUS).unwrap_or_default(),
            client_access: read_setting(env, CLIENTS).unwrap_or_default(),
            operator: read_setting(env, OPERATOR).unwrap_or_default(),
            supports: read_setting(env, SUPPORTS).unwrap_or_default(),
        }
    }

    /// Writes the settings to an `env`, replacing those that it has.
    pub fn encode(&self, env: &mut Env) {
        write_setting(env, ROLES, &self.server_groups);
        write_setting(env, LIST_SCOPES, &self.list_scopes);
        write_setting(env, SURVIVES, &self.survives);
        write_setting(env, EVENTS, &self.events);
        write_setting(env, PREVIOUS, &self.previous);
        write_setting(env, CLIENTS, &self.client_access);
        write_setting(env, OPERATOR, &self.operator);
        write_setting(env, SUPPORTS, &self.supports);
    }
}

/// Moves the workloads that earlier releases cannot parse to an `env`, each with its index. Those releases then still
/// open the runs of a system's other workloads.
pub fn encode_workloads(workloads: &mut Vec<Model>, env: &mut Env) {
    let indexed = workloads.iter().copied().enumerate();
    let newer: Vec<_> = indexed.filter(|(_, model)| !model.is_released()).collect();
    write_setting(env, NEWER_WORKLOADS, &newer);
    workloads.retain(|model| model.is_released());
}

/// Reverses [`encode_workloads`]. A workload that this release does not know is left out.
pub fn decode_workloads(workloads: &mut Vec<Model>, env: &Env) {
    let newer: Vec<(usize, Json)> = read_setting(env, NEWER_WORKLOADS).unwrap_or_default();
    for (index, name) in newer {
        if let Ok(model) = Model::deserialize(name) {
            workloads.insert(index.min(workloads.len()), model);
        }
    }
}

fn decode_spec(spec: &mut ServerSpec) -> Result<(), String> {
    spec.options = try_decode_options(&spec.env)?;
    spec.env.retain(|key, _| !is_setting(key));
    Ok(())
}

/// Moves the settings from the `env` of `servers` to their fields. The settings of a plan are discarded.
pub(super) fn decode_description(description: &mut Description) -> Result<(), String> {
    let env = &description.servers.env;
    description.server_groups = read_setting(env, ROLES)?;
    description.list_scopes = read_setting(env, LIST_SCOPES)?;
    description.survives = read_setting(env, SURVIVES)?;
    description.events = read_setting(env, EVENTS)?;
    description.previous = read_setting(env, PREVIOUS)?;
    description.client_access = read_setting(env, CLIENTS)?;
    decode_workloads(&mut description.workloads, env);
    description.operator = read_setting(env, OPERATOR)?;
    description.supports = read_setting(env, SUPPORTS)?;
    decode_spec(&mut description.servers)
}

/// Deserializes the `servers` of a description, and leaves all settings in `env`.
pub(crate) fn undecoded_spec<'de, D: Deserializer<'de>>(from: D) -> Result<ServerSpec, D::Error> {
    ServerSpec::deserialize(from)
}

impl Serialize for Description {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut stored = self.clone();
        DescriptionSettings::of(self).encode(&mut stored.servers.env);
        encode_workloads(&mut stored.workloads, &mut stored.servers.env);
        Description::serialize(&stored, to)
    }
}

impl<'de> Deserialize<'de> for Description {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Description, D::Error> {
        let mut description = Description::deserialize(from)?;
        decode_description(&mut description).map_err(D::Error::custom)?;
        Ok(description)
    }
}

impl Serialize for ServerSpec {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut stored = self.clone();
        stored.env = encode_options(stored.env, &self.options);
        ServerSpec::serialize(&stored, to)
    }
}

impl<'de> Deserialize<'de> for ServerSpec {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<ServerSpec, D::Error> {
        let mut spec = ServerSpec::deserialize(from)?;
        decode_spec(&mut spec).map_err(D::Error::custom)?;
        Ok(spec)
    }
}

impl Serialize for Overrides {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut stored = self.clone();
        stored.env = encode_override_options(stored.env, &self.options);
        Overrides::serialize(&stored, to)
    }
}

impl<'de> Deserialize<'de> for Overrides {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Overrides, D::Error> {
        let mut overrides = Overrides::deserialize(from)?;
        if let Some(env) = &overrides.env {
            overrides.options = try_decode_options(env).map_err(D::Error::custom)?;
        }
        overrides.env = override_variables(overrides.env);
        Ok(overrides)
    }
}
