//! Lowers the container keys that accompany `image`, and the sidecar services.

use core::net::Ipv4Addr;
use std::collections::BTreeMap;

use super::placeholders::PlaceholderScope;
use crate::name::is_reserved;
use crate::plan::error::suggest_or_list;
use crate::plan::lower::Lowering;
use crate::plan::raw::{KeyMap, RawDescription, RawEntry, RawOverrides};
use crate::plan::yaml::YamlNode;
use crate::system::{
    Command, Container, Description, Mount, MountMode, MountSource, Sidecar, SidecarLifetime,
    StartCondition, UidMode,
};

/// Whether this is a valid host name.
pub(in crate::plan) fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && crate::name::client_dir_name(label) == label;
    name.len() <= 64 && name.split('.').all(is_label)
}

/// Whether a service may have this name, which must not clash with servers or paxosctl's own nodes.
pub(in crate::plan) fn is_free_name(name: &str) -> bool {
    let is_taken = is_reserved(name) || ["reader", "paxosctl"].contains(&name);
    !is_taken && is_host_name(name) && !name.contains('.')
}

impl Lowering {
    pub(super) fn container(&mut self, raw: &RawOverrides, known: &PlaceholderScope) -> Container {
        let mut text = |raw_entry: Option<RawEntry>| Some(self.text(raw_entry?)?.trim().to_owned());
        let (image, user) = (text(raw.image), text(raw.user));
        let volumes = raw
            .volumes
            .map_or(Vec::new(), |raw_entry| self.texts(raw_entry));
        let names = raw
            .names
            .map_or(Vec::new(), |raw_entry| self.texts(raw_entry));
        Container {
            image,
            user,
            entrypoint: raw
                .entrypoint
                .and_then(|raw_entry| match self.any_text(raw_entry)? {
                    "" => Some(Command(Vec::new())),
                    _ => self.command(raw_entry, known),
                }),
            volumes: (volumes.into_iter())
                .filter_map(|node| self.path_in_image(node))
                .collect(),
            mounts: self.mounts(raw.mounts),
            workdir: raw
                .workdir
                .and_then(|raw_entry| Some(self.text(raw_entry)?.to_owned())),
            ids: raw.ids.and_then(|raw_entry| {
                self.one_of(
                    raw_entry,
                    &UidMode::NAMES,
                    "not a valid value of `ids`",
                    "write one or many",
                )
            }),
            hostname: raw
                .hostname
                .and_then(|raw_entry| self.host_name(raw_entry.value)),
            names: (names.into_iter())
                .filter_map(|node| self.host_name(node))
                .collect(),
            address: raw.address.and_then(|raw_entry| self.address(raw_entry)),
        }
    }

    /// Rejects keys that need an image where there is none.
    pub(super) fn check_images(&mut self, description: &Description, raw: &RawDescription) {
        let leader = description.leader.as_ref().map(|leader| &leader.run);
        for (command, raw_entry) in [
            (leader, raw.leader),
            (Some(&description.client), raw.clients),
        ] {
            if let Some((_, raw_entry)) = command.and_then(Command::in_image).zip(raw_entry) {
                let help = "this command runs outside the servers: use a program of this machine, or `speaks`";
                self.errors.error_with_help(
                    raw_entry.key.span,
                    "`exec` needs an image, and this command has none",
                    help,
                );
            }
        }
        // If each server is listed individually, skip the shared spec, which needs no image.
        let mut specs = match description.fixed_server_count() {
            Some(_) => {
                let listed = description
                    .only
                    .keys()
                    .filter(|name| description.role(name).is_none());
                let nodes = listed.chain(description.sidecars.keys());
                nodes
                    .map(|node| description.server_spec(node))
                    .collect::<Vec<_>>()
            }
            None => description.server_specs().collect(),
        }
        .into_iter();
        let lacks_image = specs.any(|spec| {
            let options = &spec.options;
            let needs_image = !spec.container.is_empty()
                || !options.post_start.is_empty()
                || !options.extra_hosts.is_empty();
            needs_image && spec.container.image.is_none()
        });
        if let Some(raw_entry) = raw.servers.or(raw.roles).filter(|_| lacks_image) {
            let help = "add image: redis:7; without an image, programs store their data in {dir}";
            let message = "keys such as `volumes`, `user` and `post_start` need `image`";
            self.errors
                .error_with_help(raw_entry.key.span, message, help);
        }
    }

    /// Parses an absolute path in the image, without a trailing `/`.
    pub(super) fn path_in_image(&mut self, node: &YamlNode) -> Option<String> {
        self.path_in_image_at(node.text().unwrap_or_default(), node)
    }

    /// Like `path_in_image`, for a part of a node's text.
    pub(in crate::plan) fn path_in_image_at(
        &mut self,
        input: &str,
        node: &YamlNode,
    ) -> Option<String> {
        let path = input.trim().trim_end_matches('/');
        if path.starts_with('/') && !path.contains(':') {
            return Some(path.to_owned());
        }
        let help = match path.split_once(':') {
            Some((from, to)) => {
                format!("to mount a file of this machine, write mounts: {{{to}: {from}}}")
            }
            None => "write an absolute path, such as /data".to_owned(),
        };
        let message = format!("`{input}` is not an absolute path in the image");
        self.errors.error_with_help(node.span, message, help);
        None
    }

    /// `{/etc/kv.conf: ./kv.conf, /scripts: "./scripts:ro"}`
    fn mounts(&mut self, raw_entry: Option<RawEntry>) -> BTreeMap<String, Mount> {
        let mut mounts = BTreeMap::new();
        for (_, raw_entry) in self.optional_pairs(raw_entry, "mounts: {/etc/kv.conf: ./kv.conf}") {
            let (to, from) = (self.path_in_image(raw_entry.key), self.text(raw_entry));
            let mut endings = MountMode::SUFFIXES.into_iter();
            let mount = endings.find_map(|(ending, mode)| {
                let from = MountSource::parse(from?.trim().strip_suffix(ending)?);
                Some(Mount { from, mode })
            });
            mounts.extend(to.zip(mount));
        }
        mounts
    }

    pub(in crate::plan) fn host_name(&mut self, node: &YamlNode) -> Option<String> {
        let name = node.text().unwrap_or_default().trim();
        if !is_host_name(name) {
            let message = format!("{} is not a valid host name", node.describe());
            let help = "use up to 64 letters, digits, `-`, `_` and `.`";
            self.errors.error_with_help(node.span, message, help);
            return None;
        }
        Some(name.to_owned())
    }

    pub(in crate::plan) fn address(&mut self, raw_entry: RawEntry) -> Option<Ipv4Addr> {
        let text = self.text(raw_entry)?;
        let address = text.trim().parse::<Ipv4Addr>().ok();
        let address = address.filter(|address| matches!(address.octets()[0], 1..=126 | 128..=223));
        if address.is_none() {
            let message = format!("`{text}` is not a unicast IPv4 address");
            (self.errors).error_with_help(
                raw_entry.value.span,
                message,
                "write an address such as 172.20.0.11",
            );
        }
        address
    }

    /// `after: {s1: ready, db: started}`
    pub(super) fn waits_for(
        &mut self,
        raw_entry: RawEntry,
        known: &PlaceholderScope,
    ) -> BTreeMap<String, StartCondition> {
        let mut all = BTreeMap::new();
        for (name, raw_entry) in self.pairs(raw_entry, "after: {s1: ready}") {
            let services = known.services.iter().chain(&known.roles);
            let services: Vec<&str> = services.map(String::as_str).collect();
            if !services.contains(&name) && self.names.server(name).is_none() {
                let help = suggest_or_list(name, &services, "the nodes are s1, s2, … and");
                (self.errors).error_with_help(
                    raw_entry.key.span,
                    format!("unknown node `{name}`"),
                    help,
                );
            }
            let help = "write started or ready";
            let until = self.one_of(
                raw_entry,
                &StartCondition::NAMES,
                "not a start condition",
                help,
            );
            all.extend(until.map(|until| (name.to_owned(), until)));
        }
        all
    }

    /// Merges the sidecars of `beside` into the existing services.
    pub(super) fn services(
        &mut self,
        raw_entry: Option<RawEntry>,
        known: &PlaceholderScope,
        all: &mut BTreeMap<String, Sidecar>,
    ) {
        let keys = [RawOverrides::KEYS, &["runs"]].concat();
        for (name, raw_entry) in
            self.optional_pairs(raw_entry, "beside: {init: {image: …, runs: once}}")
        {
            if !is_free_name(name) {
                let help =
                    "use letters, digits, `-` and `_`, and not the name of a server or a client";
                let message = format!("invalid sidecar name `{name}`");
                self.errors
                    .error_with_help(raw_entry.key.span, message, help);
            }
            let section = "an entry of `beside`";
            let Some(key_map) =
                KeyMap::read(raw_entry.value, section, &keys, false, &mut self.errors)
            else {
                continue;
            };
            let runs = key_map.get("runs").and_then(|raw_entry| {
                self.one_of(
                    raw_entry,
                    &SidecarLifetime::NAMES,
                    "not a valid value of `runs`",
                    "write once or always",
                )
            });
            let changes = self.overrides(&RawOverrides::of(key_map), known);
            let service = all.entry(name.to_owned()).or_default();
            service.settings.merge(changes);
            service.runs = runs.or(service.runs);
            if service.settings.start.is_none() && service.settings.container.image.is_none() {
                let message = format!("`{name}` has neither `image` nor `start`");
                self.errors.error_with_help(
                    raw_entry.key.span,
                    message,
                    "add an image or a start command",
                );
            }
        }
    }
}
