//! Guesses how the servers relate to each other: as a primary with replicas, under Redis Sentinel, or not at all.

use std::collections::BTreeSet;

use super::client::ServerSettings;
use super::file::Service;
use super::network::service_network;
use super::service::compose_service;
use super::volumes::service_volumes;
use super::{ComposeNodes, Import};
use crate::plan::reader::Reader;
use crate::system::Overrides;

/// Parts of commands, variables and configuration files that set up a Redis or PostgreSQL replica.
const REPLICA_SIGNS: &str = "replicaof slaveof pg_basebackup primary_conninfo standby.signal repmgr patroni spilo \
     _replication_mode=slave _replication_mode=replica _master_host= _primary_host= replicate_from=";

const SENTINEL_PORT: u16 = 26379;

/// Whether a setting configures primary/replica replication.
pub(super) fn is_replica_setting(text: &str) -> bool {
    let text = text.to_lowercase();
    (REPLICA_SIGNS.split_whitespace()).any(|sign| text.contains(sign))
}

/// The names and the fixed address by which other nodes reach a node.
fn host_names(node: &Overrides) -> BTreeSet<String> {
    let container = &node.container;
    let names = container.names.iter().chain(&container.hostname).cloned();
    let address = container.address.map(|address| address.to_string());
    names.chain(address).map(|it| it.to_lowercase()).collect()
}

/// Whether `text` has one of `hosts` as a word or in a URL. A component of a path does not count.
fn mentions(text: &str, hosts: &BTreeSet<String>) -> bool {
    let text = text.to_lowercase().replace("://", "/ ");
    let mut words = text.split(|ch: char| !ch.is_ascii_alphanumeric() && !"-_./".contains(ch));
    words.any(|word| {
        // A word that ends in a slash is a URL's scheme or a directory.
        let host = word.split('/').next().filter(|_| !word.ends_with('/'));
        host.is_some_and(|host| {
            let label = host.split('.').next().unwrap_or(host);
            hosts.contains(host) || hosts.contains(label)
        })
    })
}

/// The `candidates` that the command, the variables or a mounted file of one of the `users` names as a host.
pub(super) fn named_services<'a>(
    reader: &mut Reader,
    users: &[Service<'a>],
    mut candidates: Vec<Service<'a>>,
    import: &Import<'a>,
) -> Vec<Service<'a>> {
    if candidates.is_empty() {
        return candidates;
    }
    let mut texts = BTreeSet::new();
    for user in users {
        let mut node = compose_service(reader, *user, import);
        for volume in service_volumes(reader, *user, import.file) {
            volume.add_to(&mut node.container, std::iter::empty());
        }
        texts.extend(ServerSettings::new(&node).texts());
    }
    // A candidate may not run, so its errors are discarded.
    let mut scratch = Reader::new(import.here, "");
    candidates.retain(|service| {
        let mut node = Overrides::default();
        service_network(
            &mut scratch,
            *service,
            import.file,
            &mut node.container,
            &mut node.options,
        );
        let first_replica = format!("{}-{}-1", import.file.project_name(), service.name);
        node.container
            .names
            .extend([service.name.to_owned(), first_replica]);
        let hosts = host_names(&node);
        texts.iter().any(|text| mentions(text, &hosts))
    });
    candidates
}

impl ComposeNodes {
    fn sidecar_settings(&self) -> impl Iterator<Item = (&Overrides, Vec<String>)> {
        let sidecars = self.sidecars.values();
        sidecars.map(|it| (&it.settings, ServerSettings::new(&it.settings).texts()))
    }

    /// Whether the servers are a primary and its replicas, so that only one of them accepts writes.
    pub(super) fn has_primary(&self, protocol: &str) -> bool {
        let is_replica = |server: &Overrides| {
            let mut texts = ServerSettings::new(server).texts();
            let image = server.container.image.iter();
            texts.extend(image.filter_map(|it| it.rsplit('/').next().map(str::to_owned)));
            texts.iter().any(|text| is_replica_setting(text))
        };
        // KeyDB's active replicas accept writes.
        let is_active = |server: &Overrides| {
            let texts = ServerSettings::new(server).texts();
            texts.iter().any(|text| text.contains("active-replica yes"))
        };
        ["redis", "postgres"].contains(&protocol)
            && self.servers.len() > 1
            && self.servers.values().any(is_replica)
            && !self.servers.values().any(is_active)
    }

    /// The addresses of the sidecars that are sentinels of the servers. A sentinel is left out unless a client can
    /// certainly use it: it has a fixed address and no login, and reports the real address of one master.
    pub(super) fn sentinels(&self) -> Vec<String> {
        let servers: BTreeSet<String> = self.servers.values().flat_map(host_names).collect();
        let address = |(sidecar, texts): (&Overrides, Vec<String>)| {
            let text = texts.join(" ").to_lowercase();
            let words = text.split(|ch: char| ch.is_whitespace() || "\"';".contains(ch));
            let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
            let monitors = words
                .windows(4)
                .filter(|it| it[..2] == ["sentinel", "monitor"]);
            let masters: Vec<&str> = monitors.map(|it| it[3]).collect();
            let obstacles = ["requirepass", "announce-", "tls-port"];
            if !matches!(masters[..], [master] if servers.contains(master))
                || obstacles.iter().any(|it| text.contains(it))
            {
                return None;
            }
            let in_script = words.windows(2).find(|it| it[0] == "port");
            let port = (ServerSettings::new(sidecar).port("redis")).map_or_else(
                || in_script.map_or(Ok(SENTINEL_PORT), |it| it[1].parse()),
                Ok,
            );
            Some(format!("{}:{}", sidecar.container.address?, port.ok()?))
        };
        self.sidecar_settings().filter_map(address).collect()
    }

    /// Whether any setting connects the servers: a server names another server, or a sidecar names several.
    pub(super) fn are_servers_linked(&self) -> bool {
        let hosts: Vec<_> = self.servers.values().map(host_names).collect();
        let names_another = self.servers.values().enumerate().any(|(own, server)| {
            let texts = ServerSettings::new(server).texts();
            let mut others = hosts.iter().enumerate().filter(|(other, _)| *other != own);
            others.any(|(_, other)| texts.iter().any(|text| mentions(text, other)))
        });
        // An application has one variable for each store that it uses, so each setting is examined on its own.
        let mut settings = self.sidecar_settings().flat_map(|(_, texts)| texts);
        names_another
            || settings.any(|text| hosts.iter().filter(|it| mentions(&text, it)).count() > 1)
    }
}
