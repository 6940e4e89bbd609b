//! Translates the names, addresses and published ports of a service.

use core::net::IpAddr;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::file::{ComposeFile, Service, as_list, entry, flag, items, nested, text};
use crate::plan::container_values::{host_name, is_host_name, read_address};
use crate::plan::raw::entries;
use crate::plan::reader::Reader;
use crate::plan::yaml::YamlNode;
use crate::system::{Container, NodeOptions, PublishedPort};

/// Larger port ranges are not published, since each port takes a listening socket.
const MAX_RANGE: usize = 100;

/// An item of `ports`.
pub(super) struct PortMapping {
    host: Option<RangeInclusive<u16>>,
    container: RangeInclusive<u16>,
    is_tcp: bool,
}

fn port_range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let range = first.trim().parse().ok()?..=last.trim().parse().ok()?;
    (!range.is_empty() && *range.start() > 0).then_some(range)
}

impl PortMapping {
    /// Parses `[[ADDRESS:]HOST:]CONTAINER[/PROTOCOL]`, or the long syntax.
    pub fn parse(item: &YamlNode) -> Option<PortMapping> {
        let (host, container, protocol) = match item.text() {
            Some(short) => {
                let (ports, protocol) = short.split_once('/').unwrap_or((short, "tcp"));
                let mut parts = ports.rsplit(':');
                let container = parts.next()?;
                (parts.next(), container, protocol)
            }
            None => (
                text(item, "published"),
                text(item, "target")?,
                text(item, "protocol").unwrap_or("tcp"),
            ),
        };
        let container = port_range(container)?;
        let host = match host {
            None | Some("" | "0") => None,
            Some(host) => Some(port_range(host)?),
        };
        let fits = |host: &RangeInclusive<u16>| [1, host.len()].contains(&container.len());
        host.as_ref().is_none_or(fits).then(|| PortMapping {
            host,
            container,
            is_tcp: protocol.eq_ignore_ascii_case("tcp"),
        })
    }

    /// What the mapping is, if it is not published.
    pub fn unpublished_kind(&self) -> Option<&'static str> {
        match self.is_tcp {
            true => (self.container.len() > MAX_RANGE).then_some("publishing large port ranges"),
            false => Some("publishing UDP ports"),
        }
    }

    /// The ports of the replica with this zero-based index. Replicas take the ports of a host range in turn, and any
    /// free port once the range is used up.
    fn published(&self, replica: usize) -> impl Iterator<Item = PublishedPort> {
        let host = self.host.clone().into_iter().flatten();
        let mut host = host.skip(replica * self.container.len());
        let ports = self.container.clone();
        ports.map(move |port| PublishedPort::new(host.next(), port))
    }
}

/// The networks that a service joins, each with the service's settings in it.
fn networks(service: &YamlNode) -> Vec<(&str, &YamlNode)> {
    let mut all = Vec::new();
    for item in items(service, "networks") {
        all.extend(item.text().map(|name| (name, item)));
        all.extend(entries(item).map(|(name, settings)| (name, settings.value)));
    }
    all
}

/// The names that the engine would give to a service's networks.
fn network_names(service: &YamlNode, file: &ComposeFile) -> BTreeSet<String> {
    let mut keys: Vec<&str> = networks(service).iter().map(|(key, _)| *key).collect();
    if keys.is_empty() {
        keys.push("default");
    }
    let full_name = |key: &str| {
        let declared = nested(&file.root, &["networks", key]);
        let own = declared.and_then(|network| {
            let external = nested(network, &["external", "name"]).and_then(YamlNode::text);
            let is_external = flag(network, "external") == Some(true);
            (text(network, "name").or(external)).or(is_external.then_some(key))
        });
        own.map_or_else(|| format!("{}_{key}", file.project_name()), str::to_owned)
    };
    keys.into_iter().map(full_name).collect()
}

pub(super) fn service_network(
    reader: &mut Reader,
    service: Service,
    file: &ComposeFile,
    container: &mut Container,
    options: &mut NodeOptions,
) {
    let config = service.config;
    let mut name = |key| {
        let value = nested(config, &[key]).filter(|value| value.text() != Some(""));
        host_name(reader, value?)
    };
    container.hostname = name("hostname");
    container.names.extend(name("container_name"));
    options.domainname = name("domainname");
    for (_, settings) in networks(config) {
        let aliases = items(settings, "aliases").iter();
        container
            .names
            .extend(aliases.filter_map(|alias| host_name(reader, alias)));
        let address = entry(settings, "ipv4_address").filter(|it| it.value.text() != Some(""));
        match address.and_then(|address| read_address(reader, address)) {
            Some(first) if container.address.is_none() => container.address = Some(first),
            other => options.extra_addresses.extend(other),
        }
    }
    options.networks = network_names(config, file);
    options.networks.retain(|name| is_host_name(name));
    for item in items(config, "extra_hosts") {
        if let Some(line) = item.text() {
            let pair = line.split_once('=').or(line.split_once(':'));
            let (name, addresses) = pair.unwrap_or((line, ""));
            for address in addresses.split(',') {
                extra_host(reader, name, address, item, options);
            }
        }
        for (name, addresses) in entries(item) {
            for node in as_list(addresses.value) {
                extra_host(reader, name, node.text().unwrap_or_default(), node, options);
            }
        }
    }
}

fn extra_host(
    reader: &mut Reader,
    name: &str,
    address: &str,
    at: &YamlNode,
    options: &mut NodeOptions,
) {
    let (name, address) = (name.trim(), address.trim().trim_matches(['[', ']']));
    match address.parse::<IpAddr>() {
        Ok(address) if is_host_name(name) => {
            let known = options.extra_hosts.entry(name.to_owned()).or_default();
            known.extend(Some(address).filter(|address| !known.contains(address)));
        }
        _ if address == "host-gateway" => reader.errors.note(format!(
            "`{name}` in `extra_hosts` is left out: nodes cannot reach the host"
        )),
        _ => {
            let message = format!("`{name}={address}` is not a host name with an IP address");
            let help = "write extra_hosts: [\"seed=172.20.0.11\"]";
            reader.error(at.span, message, help);
        }
    }
}

/// The TCP ports of one replica of a service.
pub(super) fn service_ports(
    reader: &mut Reader,
    service: Service,
    replica: usize,
) -> Vec<PublishedPort> {
    let (mut all, mut known) = (Vec::new(), BTreeSet::new());
    for item in items(service.config, "ports") {
        let Some(mapping) = PortMapping::parse(item) else {
            let message = format!("{} is not a port mapping", item.describe());
            let help = "write \"8080:80\", \"80\" or \"7000-7002:7000-7002\"";
            reader.error(item.span, message, help);
            continue;
        };
        if mapping.unpublished_kind().is_none() {
            let ports = mapping.published(replica);
            all.extend(ports.filter(|port| known.insert((port.host, port.container))));
        }
    }
    all
}

/// Notes that services which Docker keeps apart can reach each other here.
pub(super) fn note_joined_networks(reader: &mut Reader, services: &[Service], file: &ComposeFile) {
    let all = services.iter();
    let all: Vec<_> = all
        .map(|service| (service.name, network_names(service.config, file)))
        .collect();
    let apart = all.iter().find_map(|(one, own)| {
        let (other, _) = all.iter().find(|(_, theirs)| own.is_disjoint(theirs))?;
        Some((one, other))
    });
    if let Some((one, other)) = apart {
        reader.errors.note(format!(
            "all nodes are in one network, so `{one}` reaches `{other}` although they share no Compose network"
        ));
    }
}
