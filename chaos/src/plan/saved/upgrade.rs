//! Upgrades the JSON of a plan from format 1, which encoded newer data in older fields:
//!
//! | data | form in format 1 |
//! |---|---|
//! | a node's options | JSON in its `env`, under keys that begin with `=` |
//! | newer settings and workloads of a description; the ports of `random` blocks | the same, in the `env` of `servers` |
//! | Kafka's `consumers` and `aborts` | the weights `history` and `leave` of a load's `mix` |
//! | a role selector; `trigger()` | a name that begins with a space; `ServerOf` the empty name |
//! | a trigger with `from`, `until` or a match | JSON in the text that server 65532 prints |
//! | `any`, `leader` and `follower` in a trigger | the servers 65535, 65534 and 65533 |
//! | `addresses` and `members` of the cluster | the object `topology` |
//!
//! Parts that have an unexpected shape are left as they are, for the plan's deserializer to reject.

use serde::de::Error as _;
use serde_json::{Error, Map, Result, Value as Json, json};

use crate::fault::RoleSelector;

type Settings = Map<String, Json>;

/// The settings of a description, each with its field.
const DESCRIPTION_SETTINGS: [(&str, &str); 8] = [
    ("roles", "server_groups"),
    ("list_scopes", "list_scopes"),
    ("survives", "survives"),
    ("events", "events"),
    ("previous", "previous"),
    ("clients", "client_access"),
    ("operator", "operator"),
    ("supports", "supports"),
];

pub(super) fn upgrade_plan(plan: &mut Json) -> Result<()> {
    let settings = match plan.get_mut("system") {
        Some(system) => upgrade_description(system)?,
        None => Settings::new(),
    };
    for random in items(plan, "/random") {
        let Some(id) = random["id"].as_str() else {
            continue;
        };
        if let Some(ranges) = settings.get(&format!("random port {id}")) {
            random["ports"] = ranges.clone();
        }
    }
    if let Some(Json::Object(topology)) = plan.get("topology").cloned()
        && let Some(Json::Object(cluster)) = plan.get_mut("cluster")
    {
        cluster.extend(topology);
    }
    let loads = items(plan, "/traffic").filter_map(|item| item.pointer_mut("/what/Load/load"));
    loads.for_each(upgrade_load);
    for fault in items(plan, "/faults") {
        if let Some(trigger) = fault.get_mut("when").filter(|when| !when.is_null()) {
            upgrade_trigger(trigger)?;
        }
        fault.get_mut("verb").map_or(Ok(()), upgrade_selectors)?;
    }
    Ok(())
}

/// Upgrades a [`System`](crate::system::System) that was saved without its plan.
///
/// # Errors
/// One of its settings is not JSON.
pub fn upgrade_system(system: &mut Json) -> Result<()> {
    upgrade_description(system).map(drop)
}

/// The elements of an array, or the values of an object.
fn items<'a>(json: &'a mut Json, pointer: &str) -> impl Iterator<Item = &'a mut Json> + use<'a> {
    let items: Vec<&mut Json> = match json.pointer_mut(pointer) {
        Some(Json::Array(items)) => items.iter_mut().collect(),
        Some(Json::Object(fields)) => fields.values_mut().collect(),
        _ => Vec::new(),
    };
    items.into_iter()
}

/// Returns the settings that are the plan's.
fn upgrade_description(system: &mut Json) -> Result<Settings> {
    let Some(description) = system.get_mut("described") else {
        return Ok(Settings::new());
    };
    items(description, "/only").try_for_each(upgrade_overrides)?;
    let sidecars = items(description, "/beside");
    sidecars
        .filter_map(|sidecar| sidecar.get_mut("how"))
        .try_for_each(upgrade_overrides)?;
    let Some(servers @ Json::Object(_)) = description.get_mut("servers") else {
        return Ok(Settings::new());
    };
    let mut settings = take_settings(servers)?;
    // The deserializer ignores the settings that are no options.
    servers["options"] = settings.clone().into();
    for (setting, field) in DESCRIPTION_SETTINGS {
        if let Some(value) = settings.remove(setting) {
            description[field] = value;
        }
    }
    if let Some(newer) = settings.remove("newer_workloads")
        && let Some(Json::Array(workloads)) = description.get_mut("workloads")
    {
        for (index, name) in serde_json::from_value::<Vec<(usize, Json)>>(newer)? {
            workloads.insert(index.min(workloads.len()), name);
        }
    }
    Ok(settings)
}

fn upgrade_overrides(node: &mut Json) -> Result<()> {
    let options = take_settings(node)?;
    if !options.is_empty() {
        node["options"] = options.into();
        // An `env` that held only settings overrides no variable.
        if node["env"] == json!({}) {
            node["env"] = Json::Null;
        }
    }
    Ok(())
}

/// Removes the settings from a node's `env`.
fn take_settings(node: &mut Json) -> Result<Settings> {
    let mut settings = Settings::new();
    if let Some(Json::Object(env)) = node.get_mut("env") {
        for (key, value) in env.iter() {
            if let Some(name) = key.strip_prefix('=') {
                settings.insert(name.to_owned(), parse(value, &format!("setting `{name}`"))?);
            }
        }
        env.retain(|key, _| !key.starts_with('='));
    }
    Ok(settings)
}

fn parse(text: &Json, subject: &str) -> Result<Json> {
    serde_json::from_str(text.as_str().unwrap_or_default())
        .map_err(|error| Error::custom(format!("invalid {subject}: {error}")))
}

fn upgrade_load(load: &mut Json) {
    if load["work"].is_null() {
        return;
    }
    let [history, leave] = ["/mix/history", "/mix/leave"].map(|pointer| {
        let weight = load
            .pointer_mut(pointer)
            .map(|weight| std::mem::replace(weight, 0.into()));
        weight.and_then(|weight| weight.as_u64()).unwrap_or(0)
    });
    load["kafka"] = json!({"subscribes": history > 0, "abort_ppm": leave.checked_sub(1)});
}

fn upgrade_trigger(trigger: &mut Json) -> Result<()> {
    let mut upgraded = json!({"event": trigger});
    if trigger["prints"]["server"] == 65532 {
        upgraded = parse(&trigger["prints"]["text"], "trigger")?;
        if let Some(event) = upgraded.pointer("/event/plain").cloned() {
            upgraded["event"] = event;
        }
    }
    for pointer in ["/event/prints/server", "/event/match/server"] {
        if let Some(server) = upgraded.pointer_mut(pointer) {
            *server = match server.as_u64() {
                Some(65535) => json!("any"),
                Some(65534) => json!("leader"),
                Some(65533) => json!("follower"),
                _ => json!({"server": server}),
            };
        }
    }
    *trigger = upgraded;
    Ok(())
}

/// Upgrades the selectors at any depth of a fault.
fn upgrade_selectors(json: &mut Json) -> Result<()> {
    if json["ServerOf"] == "" {
        *json = json!("Trigger");
    } else if let Some(text) = json["Named"][0]
        .as_str()
        .and_then(|name| name.strip_prefix(' '))
    {
        let invalid = || Error::custom(format!("invalid role selector `{text}`"));
        *json = json!({"Role": RoleSelector::parse(text).ok_or_else(invalid)?});
    }
    items(json, "").try_for_each(upgrade_selectors)
}
