//! Generates a starter description and plan from a Compose project.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::client::{self, ServerSettings};
use super::file::{entry, text};
use super::guess::guess_servers;
use super::load::load_compose;
use super::secrets::Secrets;
use super::selection::check_import;
use super::{ComposeNodes, Import, compose_nodes};
use crate::plan::emit::quoted;
use crate::plan::error::{FileId, SourceSpan};
use crate::plan::files::absolute;
use crate::plan::raw::{RawEntry, entries};
use crate::plan::reader::Reader;
use crate::plan::yaml::YamlNode;
use crate::plan::{PlanErrors, read_text, shell_path};
use crate::system::{ClientAccess, ProtocolSpec};

/// The generated files that turn a Compose file into a system under test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scaffold {
    /// Name of the system.
    pub name: String,
    /// The text of `NAME.yaml`.
    pub description: String,
    /// The text of a plan for the same directory.
    pub plan: String,
}

/// A Compose project, and the choices that make a system of it. Paths are relative to the working directory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ComposeProject {
    /// The Compose files, merged in this order.
    pub files: Vec<PathBuf>,
    /// The services that are the servers. They are guessed if this is empty.
    pub services: Vec<String>,
    /// The active profiles, instead of those in `COMPOSE_PROFILES`.
    pub profiles: Vec<String>,
    /// Services that are left out.
    pub without: Vec<String>,
    /// Services, each with the image that replaces its own.
    pub images: Vec<(String, String)>,
}

fn plan(system: &str, servers: usize) -> String {
    format!(
        "version: 1\nsystem: {system}\ncluster: {{servers: {servers}}}\n\
         traffic: [{{at: 0s, for: 12s, load: {{clients: 4, rate: 100/s}}}}]\n\
         faults:\n  - {{at: 3s, kill: s1, restart_after: 2s}}\n"
    )
}

/// Whether the input is a Compose file rather than a plan or a description.
pub(in crate::plan) fn is_compose(root: &YamlNode) -> bool {
    let mut services = entry(root, "services")
        .into_iter()
        .flat_map(|all| entries(all.value));
    let is_service = |(key, _): (&str, _)| ["image", "build", "<<", "extends"].contains(&key);
    let has_service = services.any(|(_, service)| entries(service.value).any(is_service));
    let only_includes = entry(root, "include").is_some() && entry(root, "cluster").is_none();
    (has_service || only_includes) && entry(root, "clients").is_none()
}

fn quoted_list<T: AsRef<str>>(items: &[T]) -> String {
    let items: Vec<String> = items.iter().map(|item| quoted(item.as_ref())).collect();
    format!("[{}]", items.join(", "))
}

fn quoted_map<'a>(pairs: impl Iterator<Item = (&'a String, &'a String)>) -> String {
    let pairs = pairs.map(|(key, value)| format!("{}: {}", quoted(key), quoted(value)));
    format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
}

impl ComposeProject {
    /// Generates a description and a plan for the working directory. `name` defaults to the project name. Also returns
    /// notes for the user, on guesses and on everything that differs from a run under Docker.
    ///
    /// # Errors
    /// All errors and unsupported features in the files, at once.
    pub fn scaffold(&self, name: Option<&str>) -> Result<(Scaffold, Vec<String>), PlanErrors> {
        let subject = "the Compose file";
        let first = self.files.first().map_or(Path::new(""), PathBuf::as_path);
        let mut reader = Reader::new(first, &read_text(first, subject)?);
        for other in self.files.iter().skip(1) {
            read_text(other, subject)?;
        }
        let scaffold = self.generate(&mut reader, name);
        let notes = reader.errors.take_notes();
        Ok((reader.errors.finish(scaffold)?, notes))
    }

    fn generate(&self, reader: &mut Reader, name: Option<&str>) -> Option<Scaffold> {
        let start = SourceSpan {
            file: FileId::PLAN,
            line: 1,
            column: 1,
            length: 1,
        };
        let paths: Vec<_> = self.files.iter().map(|it| (it.clone(), start)).collect();
        let file = load_compose(reader, &paths)?;
        let Some(services) = entry(&file.root, "services") else {
            let message = "this is not a Compose file: it has no `services`";
            let help = "name a Compose file, such as docker-compose.yml";
            reader.error(start, message, help);
            return None;
        };
        let span = services.key.span;
        let [profiles, without, given] = [&self.profiles, &self.without, &self.services]
            .map(|names| Vec::from_iter(names.iter().map(|name| (name.trim(), span))));
        let images = self.images.iter();
        let import = Import {
            file: &file,
            here: &absolute(Path::new("")),
            profiles,
            without,
            images: images
                .map(|(service, image)| ((service.as_str(), span), image.as_str()))
                .collect(),
        };
        check_import(reader, &import, &given)?;
        let servers = match &given[..] {
            [] => guess_servers(reader, &import, span)?,
            given => given.iter().map(|(name, _)| *name).collect(),
        };
        let nodes = compose_nodes(reader, &import, &servers, span)?;
        let first = nodes.servers.get("s1")?.options.service.clone()?;
        let config = file.service(&first)?.config;
        let mut hints = vec![text(config, "image").unwrap_or_default()];
        // The name of a service says what it runs only if its image is the user's own.
        if let Some(RawEntry { value: build, .. }) = entry(config, "build") {
            let context = build.text().or(text(build, "context")).unwrap_or_default();
            hints.push(&first);
            hints.extend(Path::new(context).file_name().and_then(|dir| dir.to_str()));
        }
        let protocol = client::protocol(&hints);
        let passwords = nodes.servers.values().filter_map(|server| {
            let login = ServerSettings::new(server).login(protocol);
            login.password
        });
        if passwords.collect::<BTreeSet<_>>().len() > 1 {
            let note =
                "the servers have different passwords, but clients use one login for all of them";
            reader.errors.note(note.to_owned());
        }
        let mut warning = String::new();
        // The user's own image may have the cluster's configuration built in.
        let is_built = |name: &&str| {
            file.service(name)
                .is_some_and(|it| entry(it.config, "build").is_some())
        };
        if given.is_empty()
            && servers.len() > 1
            && !servers.iter().any(is_built)
            && protocol.is_some_and(|protocol| !nodes.has_primary(protocol))
            && !nodes.are_servers_linked()
        {
            let options: Vec<_> = servers
                .iter()
                .map(|it| format!("`--services {it}`"))
                .collect();
            let problem = format!(
                "{} may be independent stores: no setting or sidecar connects them",
                servers.join(", ")
            );
            let advice = format!(
                "as one cluster, they would fail the checks; to test one store, use {}",
                options.join(" or ")
            );
            let [problem, advice] = [problem, advice].map(|it| it.replace(char::is_control, " "));
            warning = format!("# Warning: {problem}.\n# Tested {advice} with `system new`.\n");
            reader.errors.note(format!("{problem}. Tested {advice}"));
        }
        if let Some(port) = tls_only_port(&nodes) {
            reader.errors.note(format!(
                "the servers accept only TLS, on port {port}: set `tls` under `clients` in the description"
            ));
        }
        let name = name.map_or_else(|| file.system_name(), str::to_owned);
        let secrets = Secrets::find(&file, &nodes, &reader.errors, import.here).only_passwords();
        let description = format!(
            "version: 1\nname: {}\n{}\n{warning}{}",
            quoted(&name),
            self.compose_keys(),
            servers_and_clients(&servers, &nodes, protocol, &secrets)
        );
        let plan = plan(&format!("{name}.yaml"), nodes.servers.len());
        Some(Scaffold {
            name,
            description,
            plan,
        })
    }

    /// `compose` and the keys that go with it.
    fn compose_keys(&self) -> String {
        let files = self.files.iter().map(|path| path.display().to_string());
        let mut text = match &files.collect::<Vec<_>>()[..] {
            [one] => format!("compose: {}\n", quoted(one)),
            several => format!("compose: {}\n", quoted_list(several)),
        };
        for (key, names) in [("profiles", &self.profiles), ("without", &self.without)] {
            if !names.is_empty() {
                text += &format!("{key}: {}\n", quoted_list(names));
            }
        }
        // The last image of a service applies.
        let images: BTreeMap<_, _> = self.images.iter().cloned().collect();
        if !images.is_empty() {
            text += &format!("images: {}\n", quoted_map(images.iter()));
        }
        text
    }
}

/// The port of the first server that accepts only TLS.
fn tls_only_port(nodes: &ComposeNodes) -> Option<u16> {
    let mut servers = nodes.servers.values();
    servers.find_map(|it| ServerSettings::new(it).redis_tls_only_port()?.parse().ok())
}

/// The value of `clients` for a built-in client, with the separator before it.
fn built_in_client(keys: &[String], needs_tls: bool) -> String {
    match needs_tls {
        false => format!(" {{{}}}", keys.join(", ")),
        true => format!(
            "\n  {}\n  # The servers accept only TLS. Name their CA, and add `cert` and `key` if they authenticate \
             clients.\n  # tls: {{ca: certs/ca.pem}}",
            keys.join("\n  ")
        ),
    }
}

/// The part of the description that is guessed. `protocol` is that of the servers' image.
fn servers_and_clients(
    servers: &[&str],
    nodes: &ComposeNodes,
    protocol: Option<&str>,
    secrets: &Secrets,
) -> String {
    let settings: Vec<_> = nodes.servers.values().map(ServerSettings::new).collect();
    let logins = settings.iter().map(|server| server.login(protocol));
    // A replica may have only some of the primary's variables.
    let login = logins.rev().max_by_key(|login| login_keys(login).len());
    let login = login_keys(&secrets.conceal_login(login.unwrap_or_default()));
    let has_primary = protocol.is_some_and(|protocol| nodes.has_primary(protocol));
    let sentinels = Some(nodes.sentinels())
        .filter(|all| has_primary && protocol == Some("redis") && !all.is_empty());
    let sentinels = sentinels.map(|all| format!("sentinels: {}", quoted(&all.join(","))));
    let usual_port = protocol.and_then(|name| ProtocolSpec::find(name)?.port);
    let port_of = |server: &ServerSettings| server.port(protocol?).or(usual_port);
    let ports: Vec<Option<u16>> = settings.iter().map(port_of).collect();
    let others = nodes.servers.keys().zip(&ports);
    let others = others.filter(|(_, port)| **port != ports[0]);
    let others =
        others.filter_map(|(server, port)| Some(format!("{server}: {{port: {}}}", (*port)?)));
    let only = match others.collect::<Vec<_>>().join(", ").as_str() {
        "" => String::new(),
        others => format!("# These servers listen on another port than s1.\nonly: {{{others}}}\n"),
    };
    let (clients, probe) = match protocol.zip(protocol.and_then(client::default_workload)) {
        Some((protocol, (workload, claim))) => {
            let (workload, claims) = (workload.as_str(), claim.as_str());
            let port = ports[0].filter(|_| ports[0] != usual_port);
            let mut keys = vec![format!("speaks: {protocol}")];
            keys.extend(port.map(|port| format!("port: {port}")));
            keys.extend(login);
            keys.extend(has_primary.then(|| "talk_to: leader".to_owned()));
            keys.extend(sentinels.clone());
            let client = built_in_client(&keys, tls_only_port(nodes).is_some());
            (
                format!("{client}\nworkloads: [{workload}]\nclaims: {claims}"),
                format!("{{speaks: {protocol}}}"),
            )
        }
        None => (
            format!(
                " {{run: \"./client {{server:7000}}\"{login}}}\n\
                 # clients: {{speaks: http, port: 8080, read: \"GET /{{key}}\", write: \"PUT /{{key}} {{value}}\"}}\n\
                 workloads: [register]\nclaims: linearizable\n\
                 # In place of these three keys: your own scripts as `load` and `checks`, or Antithesis's `templates: images`.",
                login = login.iter().flat_map(|key| [", ", key]).collect::<String>()
            ),
            "{run: \"./ask {ip}:7000\"}".to_owned(),
        ),
    };
    let leader = match (protocol.filter(|_| has_primary), sentinels) {
        (None, _) => format!("# leader: {probe}"),
        (Some(_), None) => format!("leader: {probe}"),
        (Some(protocol), Some(sentinels)) => format!("leader: {{speaks: {protocol}, {sentinels}}}"),
    };
    let servers = quoted_list(servers);
    format!(
        "# These services become the servers s1, s2 and so on. The other services run as sidecars.\n\
         servers: {servers}\n\
         # servers: {{services: {servers}, ready: {probe}, within: 300s, volumes: [/data], ids: many}}\n\
         {only}{leader}\n\n\
         # The client, its workloads, and the consistency model to check: linearizable, or durable (no acknowledged\n\
         # write is lost, but reads may be stale). Clients also take `port`, `user`, `password` and `database`.\n\
         clients:{clients}\n"
    )
}

/// The keys of `clients` for a login.
fn login_keys(login: &ClientAccess) -> Vec<String> {
    let values = [
        ("user", login.user.as_deref().map(quoted)),
        ("password", login.password.as_deref().map(quoted)),
        ("database", login.database.as_deref().map(quoted)),
        (
            "env",
            (!login.env.is_empty()).then(|| quoted_map(login.env.iter())),
        ),
    ];
    let values = values.into_iter();
    values
        .filter_map(|(key, value)| Some(format!("{key}: {}", value?)))
        .collect()
}

/// Reports that a Compose file was given instead of `expected`, such as `a plan`, and explains how to use it.
pub(in crate::plan) fn refuse_compose(
    reader: &mut Reader,
    span: SourceSpan,
    path: &Path,
    expected: &str,
) {
    let file = shell_path(path);
    let plan: String = plan("kv.yaml", 3)
        .lines()
        .map(|line| format!("\n    {line}"))
        .collect();
    let help = format!(
        "`paxosctl up {file}` starts it for interactive fault injection. For runs, `paxosctl system new kv --from \
         {file}` writes a system description and a first plan:\n{plan}"
    );
    reader.errors.error_with_multiline_help(
        span,
        format!("this is a Compose file, not {expected}"),
        help,
    );
}
