//! Decides which services run: profiles, dependencies, `without`, and sidecars that cannot run here.

use std::collections::BTreeSet;

use super::file::{ComposeFile, Service, flag, items, text};
use super::support::{self, Obstacle};
use super::topology::named_services;
use super::{Import, Named};
use crate::plan::error::{SourceSpan, suggest_or_list};
use crate::plan::raw::entries;
use crate::plan::reader::Reader;
use crate::plan::yaml::YamlNode;

/// An item of `depends_on`, `links` or `volumes_from`.
pub(super) struct Dependency<'a> {
    pub service: &'a str,
    pub condition: &'a str,
    pub is_required: bool,
    pub span: SourceSpan,
}

pub(super) fn dependencies(service: &YamlNode) -> Vec<Dependency<'_>> {
    let mut all = Vec::new();
    let keys = ["volumes_from", "links", "depends_on"].into_iter();
    for item in keys.flat_map(|key| items(service, key)) {
        let listed = item
            .text()
            .map(|name| (name.split(':').next().unwrap_or(name), item, item.span));
        let mapped =
            entries(item).map(|(name, raw_entry)| (name, raw_entry.value, raw_entry.key.span));
        for (service, config, span) in listed.into_iter().chain(mapped) {
            all.push(Dependency {
                service,
                condition: text(config, "condition").unwrap_or("service_started"),
                is_required: flag(config, "required") != Some(false),
                span,
            });
        }
    }
    all
}

/// The names of the services that a service cannot start without.
pub(super) fn required(service: &YamlNode) -> impl Iterator<Item = &str> {
    let all = dependencies(service).into_iter();
    all.filter(|other| other.is_required)
        .map(|other| other.service)
}

fn profiles(service: &YamlNode) -> impl Iterator<Item = &str> {
    items(service, "profiles").iter().filter_map(YamlNode::text)
}

impl ComposeFile {
    /// The profiles of all services.
    pub(super) fn profiles(&self) -> Vec<&str> {
        let all = self.services().into_iter();
        let all: BTreeSet<&str> = all.flat_map(|service| profiles(service.config)).collect();
        all.into_iter().collect()
    }

    /// Whether another service waits for this service to complete.
    pub(super) fn is_awaited(&self, name: &str) -> bool {
        let services = self.services().into_iter();
        let mut all = services.flat_map(|service| dependencies(service.config));
        all.any(|other| {
            other.service == name && other.condition == "service_completed_successfully"
        })
    }
}

impl<'a> Import<'a> {
    fn is_excluded(&self, name: &str) -> bool {
        self.without.iter().any(|(excluded, _)| *excluded == name)
    }

    /// The services `first` and all that they require, except the excluded ones, in the order of the file.
    fn with_dependencies(&self, first: &[&str]) -> Vec<Service<'a>> {
        let mut all = self.file.services();
        let mut open: Vec<&str> = first.to_vec();
        let mut found = BTreeSet::new();
        while let Some(name) = open.pop() {
            let service = all.iter().find(|service| service.name == name);
            if let Some(service) = service.filter(|_| !self.is_excluded(name))
                && found.insert(service.name)
            {
                open.extend(required(service.config));
            }
        }
        all.retain(|service| found.contains(service.name));
        all
    }

    /// The services without profiles or with an active one, the `servers`, and their dependencies.
    pub(super) fn enabled(&self, servers: &[&str]) -> Vec<Service<'a>> {
        let variable = self.file.project.variable("COMPOSE_PROFILES");
        let active: Vec<&str> = match &self.profiles[..] {
            [] => variable.iter().flat_map(|all| all.split(',')).collect(),
            given => given.iter().map(|(name, _)| *name).collect(),
        };
        let is_active = |profile| active.iter().any(|it| [profile, "*"].contains(&it.trim()));
        let mut first = servers.to_vec();
        for service in self.file.services() {
            if profiles(service.config).next().is_none() || profiles(service.config).any(is_active)
            {
                first.push(service.name);
            }
        }
        self.with_dependencies(&first)
    }
}

/// Reports the names that are not among `known`. Returns whether all are.
fn check_known(reader: &mut Reader, names: &[Named], known: &[&str], kind: &str) -> bool {
    let errors_before = reader.errors.count();
    for (name, span) in names.iter().filter(|(name, _)| !known.contains(name)) {
        let help = match known {
            [] => format!("it defines no {kind}s"),
            known => suggest_or_list(name, known, &format!("its {kind}s are")),
        };
        let message = format!("the Compose file has no {kind} `{name}`");
        reader.error(*span, message, help);
    }
    reader.errors.count() == errors_before
}

/// Checks that the services and profiles which the user names exist.
pub(super) fn check_import(reader: &mut Reader, import: &Import, servers: &[Named]) -> Option<()> {
    let services = import.file.services();
    let services: Vec<&str> = services.iter().map(|service| service.name).collect();
    let mut names = [servers, &import.without].concat();
    names.extend(import.images.iter().map(|(service, _)| *service));
    let mut profiles = import.profiles.clone();
    profiles.retain(|(name, _)| *name != "*");
    let has_services = check_known(reader, &names, &services, "service");
    let has_profiles = check_known(reader, &profiles, &import.file.profiles(), "profile");
    if let Some((name, span)) = servers.iter().find(|(name, _)| import.is_excluded(name)) {
        let message = format!("the service `{name}` is both a server and left out");
        let help = "remove it from the servers or from `without`";
        reader.error(*span, message, help);
        return None;
    }
    (has_services && has_profiles).then_some(())
}

/// The services that run. A service that cannot run is an error if a server needs it, and is skipped otherwise.
pub(super) fn select_services<'a>(
    reader: &mut Reader,
    import: &Import<'a>,
    servers: &[&str],
) -> Vec<Service<'a>> {
    let needed = import.with_dependencies(servers);
    let is_needed = |name: &str| needed.iter().any(|service| service.name == name);
    let mut running = import.enabled(servers);
    let is_alone = running.len() == 1;
    let mut privileged = running.clone();
    privileged.retain(|service| needs_privileges(*service, &needed).is_some());
    let mut used = named_services(reader, &needed, privileged, import);
    used.extend(&needed);
    let mut skipped: BTreeSet<&str> = import.without.iter().map(|(name, _)| *name).collect();
    for service in &running {
        let (name, is_server) = (service.name, servers.contains(&service.name));
        let obstacle = support::obstacle(*service, import.file, is_server, is_alone);
        if !is_needed(name) {
            let reason = obstacle.map(|obstacle| obstacle.reason);
            if let Some(reason) = reason.or_else(|| needs_privileges(*service, &used)) {
                reader
                    .errors
                    .note(format!("the service `{name}` is skipped: it {reason}"));
                skipped.insert(name);
            }
        } else if let Some(Obstacle { span, reason, help }) = obstacle {
            let help = match is_server {
                true => help.to_owned(),
                false => format!(
                    "a server depends on it; `--without {name}` (in a description, `without: [{name}]`) \
                     starts the servers anyway"
                ),
            };
            let message = format!("the service `{name}` {reason}");
            reader.error(span, message, help);
        }
    }
    loop {
        running.retain(|service| !skipped.contains(&service.name));
        let mut sidecars = running.iter().filter(|service| !is_needed(service.name));
        let dependent = sidecars.find_map(|service| {
            let missing = required(service.config).find(|other| skipped.contains(other))?;
            Some((service.name, missing))
        });
        let Some((name, missing)) = dependent else {
            return running;
        };
        reader.errors.note(format!(
            "the service `{name}` is skipped: it depends on `{missing}`, which is skipped"
        ));
        skipped.insert(name);
    }
}

/// A privileged sidecar usually inspects the host. It runs only if it has the image of a server, or of a service
/// that the servers use.
fn needs_privileges(sidecar: Service, needed: &[Service]) -> Option<String> {
    let has_same_image =
        |other: &Service| text(other.config, "image") == text(sidecar.config, "image");
    (flag(sidecar.config, "privileged") == Some(true) && !needed.iter().any(has_same_image))
        .then(|| "needs root on the host (`privileged`)".to_owned())
}
