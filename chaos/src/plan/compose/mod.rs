//! Compose import: some services become the servers of a description, and the others run as sidecars.
//!
//! `load` and `merge` turn a project's files into one tree. `selection` decides which services run, and `service`,
//! `image`, `network` and `volumes` translate each of them. A setting that would change behaviour under Docker is
//! translated, refused, or named in a note; `support` has the lists. `scaffold` writes a first description, with the
//! guesses of `guess`, `client` and `topology`.

mod client;
mod dotenv;
mod environment;
mod file;
mod guess;
mod image;
mod limits;
mod load;
#[cfg(test)]
mod load_tests;
mod merge;
mod network;
#[cfg(test)]
mod project_tests;
mod scaffold;
mod scalars;
mod secrets;
#[cfg(test)]
mod secrets_tests;
mod selection;
mod service;
mod support;
#[cfg(test)]
mod tests;
mod topology;
#[cfg(test)]
mod topology_tests;
mod uses;
mod variables;
mod volumes;

use std::collections::BTreeMap;
use std::path::Path;

use file::{ComposeFile, Service, entry, items};
use limits::check_budget;
use load::load_compose;
use network::{note_joined_networks, service_ports};
use selection::{check_import, dependencies, select_services};
use service::compose_service;
use support::note_unapplied;
use volumes::{Volume, service_volumes};

use crate::plan::container_values::{is_free_name, is_host_name};
use crate::plan::error::{SourceSpan, suggest_or_list};
use crate::plan::node_names::MAX_SERVERS;
use crate::plan::raw::{RawDescription, RawEntry};
use crate::plan::reader::Reader;
use crate::plan::yaml::YamlNode;
use crate::system::{Overrides, RestartPolicy, Sidecar, SidecarLifetime, StartCondition};

pub use dotenv::dotenv_passwords;
pub use scaffold::{ComposeProject, Scaffold};
pub(super) use scaffold::{is_compose, refuse_compose};
pub use secrets::resolve_secret;

/// Maximum number of sidecar nodes.
const MAX_SIDECARS: usize = 50;

/// The nodes that a Compose file defines.
#[derive(Debug, Default)]
pub(super) struct ComposeNodes {
    /// Keyed by `s1`, `s2` and so on.
    pub servers: BTreeMap<String, Overrides>,
    pub sidecars: BTreeMap<String, Sidecar>,
}

/// A name that the user gave, with the span that errors about it point to.
type Named<'a> = (&'a str, SourceSpan);

/// A loaded project, with the user's choices other than the servers.
struct Import<'a> {
    file: &'a ComposeFile,
    /// The description's directory.
    here: &'a Path,
    profiles: Vec<Named<'a>>,
    without: Vec<Named<'a>>,
    /// Services, each with the image that replaces its own.
    images: Vec<(Named<'a>, &'a str)>,
}

/// The names of each service's nodes.
type NodeNames<'a> = BTreeMap<&'a str, Vec<String>>;

/// Whether this map has a value for `compose`.
pub(super) fn is_importer(root: &YamlNode) -> bool {
    entry(root, "compose").is_some()
}

/// Lowers `compose` and the keys that go with it, for a description in `here`. Without `compose` there are no
/// nodes.
pub(super) fn read_compose(
    reader: &mut Reader,
    raw: &RawDescription,
    here: &Path,
) -> Option<ComposeNodes> {
    let Some(compose) = raw.compose else {
        for RawEntry { key, .. } in [raw.profiles, raw.without, raw.images]
            .into_iter()
            .flatten()
        {
            let message = format!("{} needs `compose`", key.describe());
            let help = "name the Compose file: compose: docker-compose.yml";
            reader.error(key.span, message, help);
        }
        return Some(ComposeNodes::default());
    };
    let chosen = raw.servers.and_then(|it| match it.value.is_map() {
        true => entry(it.value, "services"),
        false => Some(it),
    });
    let Some(chosen) = chosen else {
        let message = "`servers` must name the services that are the servers";
        let help = "write servers: [kv1, kv2, kv3], or servers: {services: [kv1, kv2, kv3], …}";
        reader.error(compose.key.span, message, help);
        return None;
    };
    let paths = given_names(reader, Some(compose)).into_iter();
    let paths: Vec<_> = paths.map(|(path, span)| (here.join(path), span)).collect();
    if paths.is_empty() && compose.value.text().is_none() {
        let help = "write compose: docker-compose.yml, or a list of files to merge";
        reader.error(compose.key.span, "`compose` names no file", help);
    }
    let file = load_compose(reader, &paths)?;
    let images = reader.pairs(raw.images, "images: {kv: ./kv.tar}");
    let images = images.into_iter().filter_map(|(service, raw_entry)| {
        Some((
            (service, raw_entry.key.span),
            reader.text(raw_entry)?.trim(),
        ))
    });
    let import = Import {
        file: &file,
        here,
        images: images.collect(),
        profiles: given_names(reader, raw.profiles),
        without: given_names(reader, raw.without),
    };
    let servers = given_names(reader, Some(chosen));
    check_import(reader, &import, &servers)?;
    let servers: Vec<&str> = servers.iter().map(|(name, _)| *name).collect();
    let mut nodes = compose_nodes(reader, &import, &servers, chosen.key.span)?;
    secrets::Secrets::find(&file, &nodes, &reader.errors, here).conceal_nodes(&mut nodes);
    Some(nodes)
}

/// Parses one name or a list of names.
fn given_names<'a>(reader: &mut Reader, raw_entry: Option<RawEntry<'a>>) -> Vec<Named<'a>> {
    let nodes = reader.texts(raw_entry);
    let nodes = nodes.into_iter();
    nodes
        .filter_map(|node| Some((node.text()?.trim(), node.span)))
        .collect()
}

/// Translates the services that run. `servers` exist, and are chosen at `span`.
fn compose_nodes(
    reader: &mut Reader,
    import: &Import,
    servers: &[&str],
    span: SourceSpan,
) -> Option<ComposeNodes> {
    let (file, errors_before) = (import.file, reader.errors.count());
    let services = select_services(reader, import, servers);
    let nodes = name_nodes(reader, &services, servers, span)?;
    let volumes = services
        .iter()
        .map(|service| (service.name, service_volumes(reader, *service, file)));
    let volumes: BTreeMap<&str, Vec<Volume>> = volumes.collect();
    let mut composed = ComposeNodes::default();
    for service in &services {
        let name = service.name;
        let mut config = compose_service(reader, *service, import);
        let others = volumes.iter().filter(|(other, _)| **other != name);
        let others = others.flat_map(|(_, all)| all);
        for volume in &volumes[name] {
            volume.add_to(&mut config.container, others.clone());
        }
        if nodes[name].len() > 1 && volumes[name].iter().any(Volume::is_writable_by_replicas) {
            reader.errors.note(format!(
                "each replica of `{name}` has its own copy of a volume that no other service mounts; under \
                 Docker the replicas share it"
            ));
        }
        config.waits_for = start_conditions(reader, *service, &nodes, file);
        let links = services
            .iter()
            .flat_map(|other| items(other.config, "links"));
        let aliases = links.filter_map(|link| link.text()?.strip_prefix(name)?.strip_prefix(':'));
        let aliases: Vec<String> = aliases.chain([name]).map(str::to_owned).collect();
        let runs = match config.options.restart_policy {
            _ if file.is_awaited(name) => Some(SidecarLifetime::Once),
            Some(RestartPolicy::Always) => Some(SidecarLifetime::Always),
            _ => None,
        };
        for (replica, node) in nodes[name].iter().enumerate() {
            let mut config = config.clone();
            config.options.publish = service_ports(reader, *service, replica);
            let container = &mut config.container;
            let numbered = format!("{}-{name}-{}", file.project_name(), replica + 1);
            let own = match nodes[name].len() {
                1 => name.to_owned(),
                _ => numbered.clone(),
            };
            let own = Some(own).filter(|own| is_host_name(own));
            container.hostname = container.hostname.take().or(own);
            let names = aliases.iter().cloned().chain([numbered]);
            container
                .names
                .extend(names.filter(|name| is_host_name(name)));
            let budget = &file.project.budget;
            budget.charge(serde_json::to_vec(&config).map_or(0, |json| json.len()));
            check_budget(reader, budget, service.key.span)?;
            if servers.contains(&name) {
                composed.servers.insert(node.clone(), config);
            } else {
                let sidecar = Sidecar {
                    settings: config,
                    runs,
                };
                composed.sidecars.insert(node.clone(), sidecar);
            }
        }
    }
    note_unapplied(reader, &services, file);
    note_joined_networks(reader, &services, file);
    check_budget(reader, &file.project.budget, span)?;
    (reader.errors.count() == errors_before).then_some(composed)
}

/// Names each service's nodes: `s1` and so on for the `servers`, in order, and the service name for the rest.
fn name_nodes<'a>(
    reader: &mut Reader,
    services: &[Service<'a>],
    servers: &[&str],
    span: SourceSpan,
) -> Option<NodeNames<'a>> {
    let mut nodes = NodeNames::new();
    let mut server_count = 0;
    for name in servers {
        let service = services.iter().find(|service| service.name == *name);
        if let Some(service) = service.filter(|_| !nodes.contains_key(name)) {
            let first = server_count + 1;
            server_count += read_replicas(reader, *service)?;
            let names = (first..=server_count).map(|number| format!("s{number}"));
            nodes.insert(service.name, names.collect());
        }
    }
    let mut sidecar_count = 0;
    for service in services.iter().filter(|it| !servers.contains(&it.name)) {
        let own = service.name.replace('.', "-");
        let own = match is_free_name(&own) {
            true => own,
            false => format!("service-{}", crate::name::client_dir_name(&own)),
        };
        let names = match read_replicas(reader, *service)? {
            1 => vec![own],
            several => (1..=several)
                .map(|number| format!("{own}-{number}"))
                .collect(),
        };
        sidecar_count += names.len();
        nodes.insert(service.name, names);
    }
    if !(1..=MAX_SERVERS).contains(&server_count) || sidecar_count > MAX_SIDECARS {
        let message = format!("that makes {server_count} servers and {sidecar_count} sidecars");
        let help = format!(
            "one machine runs 1 to {MAX_SERVERS} servers and up to {MAX_SIDECARS} sidecars: choose the servers \
             with `--services`, and leave out others with `--without`"
        );
        reader.error(span, message, help);
        return None;
    }
    Some(nodes)
}

fn read_replicas(reader: &mut Reader, service: Service) -> Option<u64> {
    let deploy = entry(service.config, "deploy");
    let deployed = deploy.and_then(|deploy| entry(deploy.value, "replicas"));
    let raw_entry = deployed.or(entry(service.config, "scale"));
    raw_entry.map_or(Some(1), |raw_entry| {
        reader.whole_number(raw_entry, 0, MAX_SIDECARS as u64)
    })
}

fn start_conditions(
    reader: &mut Reader,
    service: Service,
    nodes: &NodeNames,
    file: &ComposeFile,
) -> BTreeMap<String, StartCondition> {
    const CONDITIONS: [&str; 3] = [
        "service_started",
        "service_healthy",
        "service_completed_successfully",
    ];
    let mut all = BTreeMap::new();
    for other in dependencies(service.config) {
        let (name, condition) = (other.service, other.condition);
        if !CONDITIONS.contains(&condition) {
            let help = suggest_or_list(condition, &CONDITIONS, "the conditions are");
            let message = format!("unknown condition `{condition}`");
            reader.error(other.span, message, help);
        } else if let Some(nodes) = nodes.get(name) {
            let until = match condition == CONDITIONS[0] {
                true => StartCondition::Started,
                false => StartCondition::Ready,
            };
            all.extend(nodes.iter().map(|node| (node.clone(), until)));
        } else if other.is_required && file.service(name).is_some() {
            reader.errors.note(format!(
                "`{}` starts without `{name}`, on which it depends",
                service.name
            ));
        } else if other.is_required {
            let names: Vec<&str> = nodes.keys().copied().collect();
            let help = suggest_or_list(name, &names, "the services are");
            let message = format!("there is no service `{name}`");
            reader.error(other.span, message, help);
        }
    }
    all
}
