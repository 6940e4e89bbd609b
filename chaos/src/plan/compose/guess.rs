//! Guesses which services are the servers.
//!
//! Setup jobs, proxies and monitoring are set aside by their names, images and commands. The other services are grouped
//! by image and by name, and the group that most resembles a replicated store wins.

use std::cmp::Reverse;

use super::file::{ComposeFile, Service, as_list, items, nested, text};
use super::selection::required;
use super::topology::{self, named_services};
use super::{Import, image, read_replicas, scalars};
use crate::plan::error::SourceSpan;
use crate::plan::node_names::MAX_SERVERS;
use crate::plan::reader::Reader;
use crate::plan::yaml::YamlNode;

/// Words in the name of a service that is not a server. They are too short to be matched inside other words.
const HELPER_WORDS: &str = "cli test tests tester ui gui lb admin job load bench seeder tool tools build builder \
    config configure configurator manager console debug";

/// Like [`HELPER_WORDS`], but also matched inside a word, as in `mongosetup`.
const HELPER_PARTS: &str = "init setup bootstrap creat client migrat sentinel proxy exporter dashboard balancer \
    gateway monitor benchmark loadgen frontend mongos arbiter";

/// Parts of the names of images that are not servers.
const HELPER_IMAGES: &str = "nginx haproxy traefik envoy caddy prometheus grafana jaeger zipkin kibana logstash \
    cadvisor exporter sentinel pgadmin adminer phpmyadmin pgbouncer pgpool pgcat proxysql maxscale insight commander \
    express kafdrop akhq cerebro -ui navigator dashboard manager schema-registry kafka-connect kafka-rest portainer \
    curl toxiproxy otel";

/// Parts of the names of stores that other stores use for coordination.
const COORDINATORS: &str = "etcd zookeeper consul keeper";

/// Parts of the names of other data stores.
const STORES: &str = "redis valkey keydb dragonfly nats postgres patroni spilo citus timescale mariadb galera mysql \
    percona rabbitmq kafka redpanda pulsar mongo cassandra scylla cockroach yugabyte tikv clickhouse elasticsearch \
    opensearch solr minio rqlite couchdb neo4j hazelcast ignite tarantool vault nomad qdrant weaviate typesense emqx";

/// Words that name a server's role in its group.
const ROLES: &str =
    "master slave primary secondary replica standby leader follower main seed read write";

fn has_part(name: &str, parts: &str) -> bool {
    parts.split_whitespace().any(|part| name.contains(part))
}

fn is_listed(word: &str, list: &str) -> bool {
    list.split_whitespace().any(|listed| listed == word)
}

/// The words of a service's entry point and command.
pub(super) fn command_words(service: &YamlNode) -> Vec<String> {
    let mut words = Vec::new();
    for value in ["entrypoint", "command"].map(|key| nested(service, &[key])) {
        match value.and_then(YamlNode::text) {
            Some(line) => words.extend(
                scalars::split_command(line)
                    .into_iter()
                    .flat_map(|it| it.words),
            ),
            None => {
                let list = value.into_iter().flat_map(as_list);
                words.extend(list.filter_map(YamlNode::text).map(str::to_owned));
            }
        }
    }
    words
}

/// What the guess knows about a service.
#[derive(Clone)]
struct Candidate<'a> {
    service: Service<'a>,
    replicas: u64,
    /// The image without its tag, or else the build's settings.
    origin: String,
    /// The last part of the image's name; empty for an unnamed build.
    image: String,
    /// The name without numbers and roles: `pg` for `pg-replica-2`.
    stem: String,
    /// The first word of the command.
    program: String,
    is_helper: bool,
}

impl<'a> Candidate<'a> {
    fn new(service: Service<'a>, replicas: u64, file: &ComposeFile) -> Candidate<'a> {
        let config = service.config;
        let named = text(config, "image").unwrap_or_default().to_lowercase();
        let (registry, image) = named.rsplit_once('/').unwrap_or(("", &named));
        let image = image.split([':', '@']).next().unwrap_or(image).to_owned();
        let origin = match nested(config, &["build"]) {
            Some(build) if named.is_empty() => {
                let context = build.text().or(text(build, "context")).unwrap_or(".");
                let context = file.scope(build).path(context);
                let dockerfile = text(build, "dockerfile").unwrap_or("Dockerfile");
                format!("{:?}", (context.join(dockerfile), text(build, "target")))
            }
            _ => format!("{registry}/{image}"),
        };
        let name = service.name.to_lowercase();
        let mut words: Vec<&str> = name.split(|ch: char| !ch.is_ascii_alphabetic()).collect();
        let command = command_words(config);
        let line = command.join(" ");
        let program = command.first().and_then(|word| word.rsplit('/').next());
        let program = program.unwrap_or_default().to_owned();
        let is_helper = file.is_awaited(service.name)
            || words.iter().any(|word| is_listed(word, HELPER_WORDS))
            || has_part(&name.replace("bootstrap-node", ""), HELPER_PARTS)
            || has_part(&image, HELPER_IMAGES) && !image::is_path(&named)
            || has_part(&line, "--sentinel redis-sentinel valkey-sentinel")
            || is_listed(&program, "redis-cli valkey-cli mongosh mongos etcdctl psql")
            || line.contains("--cluster create") && !line.contains("redis-server");
        // A single letter numbers a server, as in `node-a`.
        words.retain(|word| word.len() > 1 && !is_listed(word, ROLES));
        Candidate {
            service,
            replicas,
            origin,
            image,
            stem: words.join("-"),
            program,
            is_helper,
        }
    }

    fn is_replica(&self) -> bool {
        has_part(
            self.service.name,
            "replica slave standby secondary follower",
        ) || topology::is_replica_setting(&command_words(self.service.config).join(" "))
    }
}

/// Services that may be the servers together.
struct Group<'a>(Vec<Candidate<'a>>);

/// Partitions candidates into the connected components of `are_alike`, keeping the order of the file.
fn components<'a>(
    all: &[Candidate<'a>],
    are_alike: impl Fn(&Candidate, &Candidate) -> bool,
) -> Vec<Group<'a>> {
    let mut labels: Vec<usize> = (0..all.len()).collect();
    for (one, other) in (0..all.len()).flat_map(|one| (0..one).map(move |other| (one, other))) {
        if labels[one] != labels[other] && are_alike(&all[one], &all[other]) {
            let (kept, merged) = (
                labels[one].min(labels[other]),
                labels[one].max(labels[other]),
            );
            for label in labels.iter_mut().filter(|label| **label == merged) {
                *label = kept;
            }
        }
    }
    let members = |label: usize| {
        let members = all.iter().zip(&labels).filter(|(_, own)| **own == label);
        Group(members.map(|(member, _)| member.clone()).collect())
    };
    let groups = (0..all.len()).map(members);
    groups.filter(|group| !group.0.is_empty()).collect()
}

impl<'a> Group<'a> {
    fn nodes(&self) -> u64 {
        self.0.iter().map(|member| member.replicas).sum()
    }

    fn names(&self) -> Vec<&'a str> {
        self.0.iter().map(|member| member.service.name).collect()
    }

    /// Whether a member's name has one of `parts`, or else its image: one image may serve several groups.
    fn is_one_of(&self, parts: &str) -> bool {
        self.0.iter().any(|member| {
            let name = member.service.name.to_lowercase();
            let is_named = has_part(&name, STORES) || has_part(&name, COORDINATORS);
            has_part(if is_named { &name } else { &member.image }, parts)
        })
    }

    fn by_stem(&self) -> Vec<Group<'a>> {
        components(&self.0, |one, other| one.stem == other.stem)
    }

    /// Splits a group whose image serves several purposes: it runs different programs, each on several nodes, or it
    /// also runs a one-off job that starts after all other members.
    fn split(self) -> Vec<Group<'a>> {
        let parts = components(&self.0, |one, other| {
            one.stem == other.stem || one.program == other.program
        });
        if parts.iter().filter(|part| part.nodes() > 1).count() > 1 {
            return parts;
        }
        let is_job = |member: &Candidate| {
            let mut others = self
                .0
                .iter()
                .filter(|it| it.service.name != member.service.name);
            let awaited: Vec<&str> = required(member.service.config).collect();
            let is_apart = |other: &Candidate| {
                other.stem != member.stem && awaited.contains(&other.service.name)
            };
            self.nodes() > 2 && member.replicas == 1 && others.all(is_apart)
        };
        let (jobs, servers): (Vec<_>, Vec<_>) = self.0.iter().cloned().partition(is_job);
        let parts = [Group(servers), Group(jobs)].into_iter();
        parts.filter(|part| !part.0.is_empty()).collect()
    }

    /// The option that chooses this group.
    fn option(&self) -> String {
        let plural = if self.nodes() == 1 { "" } else { "s" };
        let names = self.names().join(",");
        format!("`--services {names}` ({} server{plural})", self.nodes())
    }
}

fn list_options(groups: &[Group]) -> String {
    let options: Vec<String> = groups.iter().map(Group::option).collect();
    options.join(", ")
}

/// The groups, most likely first.
fn ranked_groups<'a>(candidates: &[Candidate<'a>]) -> Vec<Group<'a>> {
    let groups = components(candidates, |one, other| {
        one.origin == other.origin || one.stem == other.stem
    });
    let mut groups: Vec<Group> = groups.into_iter().flat_map(Group::split).collect();
    let stores = groups.iter().filter(|group| group.is_one_of(STORES));
    let largest_store = stores.map(Group::nodes).max().unwrap_or_default();
    groups.sort_by_cached_key(|group| {
        let nodes = group.nodes();
        let is_store = match group.is_one_of(COORDINATORS) {
            true => largest_store < nodes.min(2),
            false => group.is_one_of(STORES),
        };
        let has_volumes = |member: &Candidate| !items(member.service.config, "volumes").is_empty();
        Reverse((nodes > 1, is_store, nodes, group.0.iter().any(has_volumes)))
    });
    groups
}

/// Whether `group` is a known store, and `best` may be only its clients. The user's own build is taken for the system
/// under test unless it refers to the store.
fn may_be_store_of<'a>(
    reader: &mut Reader,
    group: &Group<'a>,
    best: &Group<'a>,
    import: &Import<'a>,
) -> bool {
    let is_store = group.is_one_of(STORES) || group.is_one_of(COORDINATORS);
    if !is_store
        || best
            .0
            .iter()
            .any(|it| has_part(&it.image, STORES) || has_part(&it.image, COORDINATORS))
    {
        return false;
    }
    let [stores, users] =
        [group, best].map(|group| Vec::from_iter(group.0.iter().map(|it| it.service)));
    let mut awaited = users.iter().flat_map(|user| required(user.config));
    !users.iter().any(image::has_build)
        || awaited.any(|name| group.names().contains(&name))
        || !named_services(reader, &users, stores, import).is_empty()
}

/// The most likely servers. A note lists the other candidates; errors point to `span`.
pub(super) fn guess_servers<'a>(
    reader: &mut Reader,
    import: &Import<'a>,
    span: SourceSpan,
) -> Option<Vec<&'a str>> {
    let mut candidates = Vec::new();
    for service in import.enabled(&[]) {
        let replicas = read_replicas(reader, service)?;
        candidates.extend((replicas > 0).then(|| Candidate::new(service, replicas, import.file)));
    }
    let (helpers, mut plain): (Vec<_>, Vec<_>) =
        candidates.into_iter().partition(|it| it.is_helper);
    let mut helper_groups = Vec::new();
    match plain.is_empty() {
        true => plain = helpers,
        false => helper_groups = ranked_groups(&helpers),
    }
    let mut groups = ranked_groups(&plain);
    if groups.is_empty() {
        let help = match import.file.profiles().join(", ").as_str() {
            "" => "define a service with at least one replica".to_owned(),
            profiles => format!(
                "the profiles are {profiles}: enable one with `--profile NAME` or COMPOSE_PROFILES, or name the \
                 servers with `--services`"
            ),
        };
        reader.error(span, "no service is enabled", help);
        return None;
    }
    let mut best = groups.remove(0);
    if import.file.has_includes {
        // The first plan kills s1, which should be the primary.
        best.0.sort_by_key(Candidate::is_replica);
    }
    if best.nodes() > MAX_SERVERS {
        let message = format!(
            "cannot guess the servers: the likely services make {} servers, and one machine runs at most \
             {MAX_SERVERS}",
            best.nodes()
        );
        let mut parts = best.by_stem();
        parts.extend(groups);
        let help = format!(
            "choose up to {MAX_SERVERS}, and the others run as sidecars; the groups are {}",
            list_options(&parts)
        );
        reader.error(span, message, help);
        return None;
    }
    // Next to one server anything is a rival, and so are several nodes that only look like helpers.
    groups.retain(|group| {
        group.nodes() > 1 || best.nodes() == 1 || may_be_store_of(reader, group, &best, import)
    });
    helper_groups.retain(|group| group.nodes() > 1 && best.nodes() == 1);
    groups.extend(helper_groups);
    if !groups.is_empty() {
        reader.errors.note(format!(
            "the servers are ambiguous: assuming {}; other candidates: {}",
            best.option(),
            list_options(&groups)
        ));
    }
    Some(best.names())
}
