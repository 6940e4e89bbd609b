//! Lowers the choice of the system under test: `system` and `workload`.

use std::path::Path;

use super::maelstrom::{maelstrom_workload, read_maelstrom, server_names};
use crate::plan::capabilities;
use crate::plan::description::{
    CHAT, Implied, Origin, UseScope, is_file, named_system, read_description, read_model,
};
use crate::plan::raw::{RawEntry, RawFault, RawPlan, RawTraffic};
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};
use crate::system::{Description, ProtocolSpec, System};
use crate::workload::{Model, ModelExt};

/// Whether the value of `system` lets the user define the nodes, rather than naming a built-in system or Maelstrom nodes.
fn is_own_description(system: &YamlNode) -> bool {
    match system.value_of("use") {
        Some(used) => is_own_description(used) || system.value_of("roles").is_some(),
        None if system.is_map() => system.value_of("maelstrom").is_none(),
        None => system.text().is_some_and(is_file),
    }
}

/// The system and the workload of a plan, as far as errors leave them known.
pub(super) struct SystemChoice {
    /// `None` if errors left the system unknown.
    pub system: Option<System>,
    pub workload: Model,
    /// False if `workload` is only a fallback after an error.
    pub is_workload_known: bool,
}

impl SystemChoice {
    pub fn description(&self) -> Option<&Description> {
        self.system.as_ref()?.description()
    }

    pub fn is_maelstrom(&self) -> bool {
        self.system.as_ref().and_then(System::maelstrom).is_some()
    }

    /// Whether the system supports this key, such as `traffic.say`. Systems with a `workload` have clients that invoke
    /// operations; the chat's clients join and send messages.
    pub fn supports(&self, key: &str) -> bool {
        capabilities::supports(self.system.as_ref(), key)
    }
}

/// Determines the system and workload, on which the rest of the lowering depends. `None` if the description has
/// errors: its roles, servers and actions are then uncertain, so errors in the rest of the plan could be false.
pub(super) fn choose_system(
    reader: &mut Reader,
    raw: &RawPlan,
    path: &Path,
    scope: UseScope,
    implied: &mut Implied,
) -> Option<SystemChoice> {
    let errors_before = reader.errors.count();
    let mut system = match raw.system {
        Some(system) => parse_system(reader, system, path, scope, implied),
        None if raw.is_meant("system") => None,
        None => Some(System::Chat),
    };
    let is_described = raw
        .system
        .is_some_and(|system| is_own_description(system.value));
    if is_described && reader.errors.count() > errors_before {
        return None;
    }
    let (workload, is_workload_known) = match &mut system {
        Some(System::Described(description)) if description.maelstrom.is_some() => {
            let workload = maelstrom_workload(reader, description, raw);
            (workload.unwrap_or_default().model(), workload.is_some())
        }
        // Maelstrom's workloads have other names than those of other systems.
        None if server_names(raw).is_maelstrom() => (Model::default(), false),
        system => choose_workload(reader, raw.workload, system.as_ref()),
    };
    Some(SystemChoice {
        system,
        workload,
        is_workload_known,
    })
}

/// Lowers `system`: a name, a file, a known system with overrides, or an inline description.
fn parse_system(
    reader: &mut Reader,
    entry: RawEntry,
    path: &Path,
    scope: UseScope,
    implied: &mut Implied,
) -> Option<System> {
    let external = match &entry.value.content {
        _ if entry.value.value_of("maelstrom").is_some() => read_maelstrom(reader, entry, path),
        Content::Map(_) => {
            read_description(reader, entry.value, &Origin::inline(path), scope, implied)
        }
        _ if reader.text(entry)?.trim() == CHAT => return Some(System::Chat),
        _ => {
            let (root, path, is_built_in) = named_system(reader, entry, path)?;
            let origin = Origin::file(&path, is_built_in);
            read_description(reader, &root, &origin, scope, implied)
        }
    };
    external.map(|description| System::Described(Box::new(description)))
}

/// Returns the workload that `entry` names, or else the system's first, and whether the system is known to have it.
fn choose_workload(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    system: Option<&System>,
) -> (Model, bool) {
    let offered = system.and_then(System::description);
    let offered = offered.map_or(Model::ALL.to_vec(), |external| external.workloads.clone());
    let first = offered.first().copied().unwrap_or_default();
    let Some(entry) = entry else {
        return (first, system.is_some());
    };
    let Some(model) = read_model(reader, entry.value) else {
        return (first, false);
    };
    let is_offered = offered.contains(&model);
    if !is_offered {
        let offered: Vec<&str> = offered.iter().map(|model| model.as_str()).collect();
        let name = system.map_or("it", System::name);
        let message = format!("{name} does not support the {} workload", model.as_str());
        let help = format!("its system description lists {}", offered.join(", "));
        reader.error(entry.value.span, message, help);
    }
    (model, is_offered)
}

/// Checks what does not depend on the system: the keys of traffic items and faults, and the times.
pub(super) fn check_without_system(reader: &mut Reader, raw: &RawPlan) {
    let traffic = reader.items(raw.traffic, RawTraffic::read);
    let faults = reader.items(raw.faults, RawFault::read);
    let times = traffic.iter().map(|(_, item)| [item.at, item.lasts]);
    let times = times.chain(faults.iter().map(|(_, item)| [item.at, item.lasts]));
    for time in times.chain([[raw.settle, raw.stalls]]).flatten().flatten() {
        reader.duration(time);
    }
}

/// Refuses a workload that the system's built-in client does not implement: every operation would fail.
pub(super) fn check_client(reader: &mut Reader, raw: &RawPlan, choice: &SystemChoice) {
    let description = choice.description();
    let Some(client) = description.map(|description| &description.client) else {
        return;
    };
    if let Some(traffic) = raw.traffic
        && description.is_some_and(Description::lacks_traffic)
    {
        let (message, help) = Description::NO_TRAFFIC;
        reader.error(traffic.key.span, message, help);
    }
    // A command with a `--model` of its own does not follow the plan's workload.
    let follows_plan = client.0.iter().any(|arg| arg.contains("{workload}"));
    let (Some(protocol), Some(system)) = (ProtocolSpec::from_command(client), raw.system) else {
        return;
    };
    let is_used = follows_plan && choice.is_workload_known && raw.traffic.is_some();
    if !is_used || choice.workload.spec().runs_commands || protocol.supports(choice.workload) {
        return;
    }
    let listed = system.value.value_of("workloads");
    let named = raw.workload.map(|entry| entry.value);
    let node = named.or(listed).unwrap_or(system.value);
    let supported = Model::describable().filter(|model| protocol.supports(*model));
    let supported: Vec<&str> = supported.map(Model::as_str).collect();
    let workload = choice.workload.as_str();
    let message = format!(
        "`speaks: {}` does not support the {workload} workload",
        protocol.name
    );
    let help = format!(
        "it supports {}; for other workloads, write your own client: clients: {{run: ./client}}",
        supported.join(", ")
    );
    reader.error(node.span, message, help);
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::plan::{Plan, PlanErrors, parse};
    use crate::system::{Command, ReadinessProbe};

    fn plan(system: &str, workload: &str) -> Result<Plan, PlanErrors> {
        let text = format!(
            "version: 1\nsystem: {system}\nworkload: {workload}\ncluster: {{servers: 5}}\n"
        );
        parse(Path::new("x.yaml"), &text)
    }

    #[test]
    fn option_reaches_every_command_that_needs_it() {
        let plan =
            plan("{use: nats, replicas: 5}", "log").unwrap_or_else(|errors| panic!("{errors}"));
        let nats = plan.system.description().expect("a description");
        let ReadinessProbe::Run(ready) = &nats.servers.ready[0] else {
            panic!("{:?}", nats.servers.ready);
        };
        // The first client to connect creates the stream.
        let leader = &nats.leader.as_ref().expect("it has one").run;
        for Command(args) in [&nats.client, ready, leader] {
            assert!(args.join(" ").contains("--replicas 5"), "{args:?}");
        }
    }

    #[test]
    fn an_option_without_effect_is_refused_at_its_line() {
        for (system, workload, message) in [
            (
                "{use: nats, replicas: 6}",
                "log",
                "`replicas` cannot be `6` with 5 servers",
            ),
            (
                "{use: etcd, ttl: 5s}",
                "set",
                "`ttl` has no effect on the set workload",
            ),
            (
                "{use: redis, wait: 5}",
                "set",
                "`wait` cannot be `5` with 5 servers",
            ),
            (
                "{use: postgres, isolation: serializable}",
                "set",
                "`isolation` has no effect on the set workload",
            ),
        ] {
            let errors = plan(system, workload).expect_err(system).errors;
            let reported: Vec<_> = errors
                .iter()
                .map(|error| (error.line, error.message.as_str()))
                .collect();
            assert_eq!(reported, [(2, message)]);
        }
    }
}
