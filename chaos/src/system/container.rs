//! Settings for nodes that run from container images, and for sidecar services.

use core::net::Ipv4Addr;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Command, Description, Overrides, ServerSpec};

/// A node's image, with overrides of the image's settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Container {
    /// An image name, or a path relative to the description. Once a run has fetched the image, its digest follows an
    /// `@`.
    pub image: Option<String>,
    /// Overrides the entry point, which also discards the image's command. May be empty.
    pub entrypoint: Option<Command>,
    /// Directories of the image that are stored on the node's disk, in addition to the image's own volumes.
    pub volumes: BTreeSet<String>,
    /// Mounts, by their paths in the image.
    pub mounts: BTreeMap<String, Mount>,
    pub user: Option<String>,
    pub workdir: Option<String>,
    pub ids: Option<UidMode>,
    pub hostname: Option<String>,
    /// Host name aliases.
    pub names: BTreeSet<String>,
    /// A fixed address instead of an assigned one.
    pub address: Option<Ipv4Addr>,
}

/// Whether an image's programs get one user id or many.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UidMode {
    One,
    Many,
}

impl UidMode {
    /// The modes with their names in descriptions.
    pub const NAMES: [(&str, UidMode); 2] = [("one", UidMode::One), ("many", UidMode::Many)];
}

/// A file or directory mounted into an image. Host files are never modified through it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    pub from: MountSource,
    #[serde(rename = "how")]
    pub mode: MountMode,
}

/// The content of a mount.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum MountSource {
    /// A path relative to the description's directory. For a shared mount, it may also name an empty directory.
    Path(String),
    /// A directory in memory, which is empty whenever the node starts.
    Tmpfs,
    /// A file with this content.
    Inline(String),
    /// A file whose content has placeholders, such as `{secret:NAME}`. It is removed when the cluster ends.
    Template(String),
}

impl MountSource {
    /// Parses the syntax of descriptions: `./kv.conf`, `:tmpfs`, `:text:CONTENT` or `:template:CONTENT`.
    pub fn parse(text: &str) -> MountSource {
        if let Some(content) = text.strip_prefix(":template:") {
            return MountSource::Template(content.to_owned());
        }
        match text.strip_prefix(":text:") {
            Some(content) => MountSource::Inline(content.to_owned()),
            None if text == ":tmpfs" => MountSource::Tmpfs,
            None => MountSource::Path(text.to_owned()),
        }
    }

    pub fn path(&self) -> Option<&str> {
        match self {
            MountSource::Path(path) => Some(path),
            MountSource::Tmpfs | MountSource::Inline(_) | MountSource::Template(_) => None,
        }
    }
}

impl From<String> for MountSource {
    fn from(text: String) -> MountSource {
        MountSource::parse(&text)
    }
}

impl From<MountSource> for String {
    fn from(source: MountSource) -> String {
        source.to_string()
    }
}

impl fmt::Display for MountSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MountSource::Path(path) => f.write_str(path),
            MountSource::Tmpfs => f.write_str(":tmpfs"),
            MountSource::Inline(content) => write!(f, ":text:{content}"),
            MountSource::Template(content) => write!(f, ":template:{content}"),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MountMode {
    /// The node has a private copy.
    Copied,
    ReadOnly,
    /// All nodes that mount it share one copy.
    Shared,
}

impl MountMode {
    /// The suffix of the path in a description, for each mode.
    pub const SUFFIXES: [(&str, MountMode); 3] = [
        (":ro", MountMode::ReadOnly),
        (":shared", MountMode::Shared),
        ("", MountMode::Copied),
    ];
}

/// A node that runs next to the servers, and is neither selected by faults nor checked.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Sidecar {
    #[serde(rename = "how")]
    pub settings: Overrides,
    /// `None` if it must be inferred from the service's behaviour.
    pub runs: Option<SidecarLifetime>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SidecarLifetime {
    /// Runs to completion before the system counts as ready.
    Once,
    /// Runs as long as the system does.
    Always,
}

impl SidecarLifetime {
    /// The lifetimes with their names in descriptions.
    pub const NAMES: [(&str, SidecarLifetime); 2] = [
        ("once", SidecarLifetime::Once),
        ("always", SidecarLifetime::Always),
    ];
}

/// The state that a node must reach before a dependent node starts. The stricter condition is the greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StartCondition {
    Started,
    /// Ready; for a service that runs once, exited successfully.
    Ready,
}

impl StartCondition {
    /// The conditions with their names in descriptions.
    pub const NAMES: [(&str, StartCondition); 2] = [
        ("started", StartCondition::Started),
        ("ready", StartCondition::Ready),
    ];
}

impl Container {
    pub fn is_empty(&self) -> bool {
        *self == Container::default()
    }

    /// Merges `other` into these settings, with `other` taking precedence.
    pub(super) fn merge(&mut self, other: Container) {
        self.image = other.image.or(self.image.take());
        self.entrypoint = other.entrypoint.or(self.entrypoint.take());
        self.volumes.extend(other.volumes);
        self.mounts.extend(other.mounts);
        self.user = other.user.or(self.user.take());
        self.workdir = other.workdir.or(self.workdir.take());
        self.ids = other.ids.or(self.ids);
        self.hostname = other.hostname.or(self.hostname.take());
        self.names.extend(other.names);
        self.address = other.address.or(self.address);
    }
}

impl Command {
    /// For `exec redis-cli ping`, the command to run in the node's image.
    pub fn in_image(&self) -> Option<&[String]> {
        let (first, rest) = self.0.split_first()?;
        (first == "exec" && !rest.is_empty()).then_some(rest)
    }
}

impl Description {
    /// The number of servers, if the description lists each individually, as a Compose file does.
    pub fn fixed_server_count(&self) -> Option<u16> {
        let ServerSpec {
            container, start, ..
        } = &self.servers;
        let has_no_command = start.iter().all(|process| process.command.0.is_empty());
        let (servers, roles): (Vec<_>, Vec<_>) =
            (self.only.iter()).partition(|(name, _)| crate::name::looks_like_server(name));
        let can_start =
            |(_, role): &(_, &Overrides)| role.start.is_some() || role.container.image.is_some();
        let is_counted =
            container.image.is_none() && has_no_command && !roles.iter().any(can_start);
        (is_counted && !servers.is_empty()).then_some(servers.len() as u16)
    }

    /// Replaces host names and aliases of servers in a selector, link or partition: `main | replica` becomes `s1 |
    /// s2,s3`.
    pub fn with_server_names(&self, selector: &str) -> String {
        let is_name_char = |ch: char| ch.is_ascii_alphanumeric() || "-_.".contains(ch);
        let tokens = selector
            .split_inclusive(|ch| !is_name_char(ch))
            .map(|token| {
                // An arrow begins with a dash.
                let name = token.trim_end_matches(|ch| !is_name_char(ch) || ch == '-');
                let servers = self.only.iter().filter(|(_, Overrides { container, .. })| {
                    let mut names = container.hostname.iter().chain(&container.names);
                    names.any(|known| known == name) && !crate::name::is_reserved(name)
                });
                match servers
                    .map(|(server, _)| &**server)
                    .collect::<Vec<_>>()
                    .join(",")
                {
                    none if none.is_empty() => token.to_owned(),
                    servers => servers + &token[name.len()..],
                }
            });
        tokens.collect()
    }

    /// Describes any storage other than the servers' disks that may hold system state.
    pub fn off_disk_storage(&self) -> Option<String> {
        let mut services = self.sidecars.iter();
        let service = services.find(|(_, service)| service.runs != Some(SidecarLifetime::Once));
        let mut mounts = self.server_specs().flat_map(|spec| spec.container.mounts);
        let shared = mounts.find(|(_, mount)| mount.mode == MountMode::Shared);
        let service = service.map(|(name, _)| format!("what the service `{name}` stores"));
        service.or(shared.map(|(path, _)| format!("the shared directory {path}")))
    }

    /// Mutable references to all image names.
    pub fn images_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let sidecars = self
            .sidecars
            .values_mut()
            .map(|service| &mut service.settings);
        let overrides = self.only.values_mut().chain(sidecars);
        let all = overrides.map(|overrides| &mut overrides.container);
        let commands = self.commands.settings_mut().map(|own| &mut own.container);
        let all = all.chain([&mut self.servers.container]).chain(commands);
        all.filter_map(|container| container.image.as_mut())
    }

    /// All image names.
    pub fn images(&self) -> BTreeSet<String> {
        let nodes = self.server_specs().map(|spec| spec.container);
        let all = nodes.chain(self.commands.containers().into_iter().cloned());
        all.filter_map(|container| container.image).collect()
    }
}
