//! The launch specifications of servers and sidecars.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use paxosctl_engine as engine;
use paxosctl_engine::stored::description as codec;
use serde::{Deserialize, Serialize};

use crate::convert_struct;
use crate::internal::Convert;
use crate::system::{
    Command, FileTemplate, MountMode, NodeOptions, Process, ReadinessProbe, SidecarLifetime,
    StartCondition, StopSignal, UidMode,
};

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

convert_struct!(Container = engine::system::Container {
    image, entrypoint, volumes, user, workdir, ids, hostname, names, address; mounts
});

impl Container {
    pub fn is_empty(&self) -> bool {
        *self == Container::default()
    }
}

/// A file or directory mounted into an image. Host files are never modified through it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// A path from the description's directory; of what is shared, a name for an empty directory, too. Or `:tmpfs`.
    pub from: String,
    pub how: MountMode,
}

impl Convert for Mount {
    type Engine = engine::system::Mount;

    fn into_engine(self) -> Self::Engine {
        let Mount { from, how: mode } = self;
        Self::Engine {
            from: from.into(),
            mode,
        }
    }

    fn from_engine(value: Self::Engine) -> Mount {
        let Self::Engine { from, mode: how } = value;
        Mount {
            from: from.into(),
            how,
        }
    }
}

impl Mount {
    /// The content of a file that the description spells out, instead of naming its path.
    pub fn inline_text(&self) -> Option<&str> {
        self.from.strip_prefix(":text:")
    }

    /// Whether it is a directory in memory, which is empty whenever the node starts.
    pub fn is_tmpfs(&self) -> bool {
        self.from == ":tmpfs"
    }
}

/// A node that runs next to the servers, and is neither selected by faults nor checked.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Sidecar {
    pub how: Overrides,
    /// `None` if it must be inferred from the service's behaviour.
    pub runs: Option<SidecarLifetime>,
}

convert_struct!(Sidecar = engine::system::Sidecar { runs; how as settings });

/// The launch specification of one server.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ServerSpec {
    /// Commands that run once, on an empty directory.
    pub prepare: Vec<Command>,
    /// Written before the first start only.
    pub files_once: Vec<FileTemplate>,
    /// Written before each start.
    pub files: Vec<FileTemplate>,
    /// One or several processes. In an image, an empty command means the image's own.
    pub start: Vec<Process>,
    /// Replaces `start` for every start after the first.
    pub restart: Option<Vec<Process>>,
    /// Environment variables, and the node's `NodeOptions`: see `ServerSpec::variables`.
    pub env: BTreeMap<String, String>,
    /// The server, sidecar or role that must be ready before this one is prepared and started.
    pub after: Option<String>,
    /// Further nodes that this server waits for.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub waits_for: BTreeMap<String, StartCondition>,
    /// Readiness probes, all of which must succeed. If there are none, the image's defaults apply.
    pub ready: Vec<ReadinessProbe>,
    pub ready_within: Duration,
    /// The signal for a graceful stop, sent to the processes that were started. Without it, all processes get SIGTERM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<StopSignal>,
    #[serde(default, skip_serializing_if = "Container::is_empty")]
    pub container: Container,
}

convert_struct!(ServerSpec = engine::system::ServerSpec {
    prepare, files_once, files, start, restart, after, waits_for, ready, ready_within, stop;
    container
} into_engine(env) {
    let options = codec::decode_options(&env);
    let env = codec::variables(env);
} from_engine(env, options) {
    let env = codec::encode_options(env, &options);
});

impl ServerSpec {
    /// The nodes that this server waits for.
    pub fn dependencies(&self) -> impl Iterator<Item = (&String, StartCondition)> {
        let others = self.waits_for.iter().map(|(node, until)| (node, *until));
        others.chain(
            self.after
                .iter()
                .map(|server| (server, StartCondition::Ready)),
        )
    }

    pub fn options(&self) -> NodeOptions {
        codec::decode_options(&self.env)
    }

    /// The node's environment variables: `env` without the `NodeOptions` that are stored in it.
    pub fn variables(&self) -> impl Iterator<Item = (&String, &String)> {
        self.env.iter().filter(|(name, _)| !codec::is_setting(name))
    }
}

/// Overrides of the launch specification for one server.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Overrides {
    pub prepare: Option<Vec<Command>>,
    pub files_once: Option<Vec<FileTemplate>>,
    pub files: Option<Vec<FileTemplate>>,
    pub start: Option<Vec<Process>>,
    pub restart: Option<Vec<Process>>,
    pub env: Option<BTreeMap<String, String>>,
    pub after: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub waits_for: BTreeMap<String, StartCondition>,
    pub ready: Option<Vec<ReadinessProbe>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<StopSignal>,
    #[serde(default, skip_serializing_if = "Container::is_empty")]
    pub container: Container,
}

convert_struct!(Overrides = engine::system::Overrides {
    prepare, files_once, files, start, restart, after, waits_for, ready, stop; container
} into_engine(env) {
    let options = env.as_ref().map(codec::decode_options).unwrap_or_default();
    let env = codec::override_variables(env);
} from_engine(env, options) {
    let env = codec::encode_override_options(env, &options);
});

impl Overrides {
    pub fn options(&self) -> NodeOptions {
        self.env
            .as_ref()
            .map(codec::decode_options)
            .unwrap_or_default()
    }

    /// Sets the options that differ from their defaults. They are stored in `env`, so assign that field first.
    pub fn set_options(&mut self, options: &NodeOptions) {
        self.env = codec::encode_override_options(self.env.take(), options);
    }
}

impl From<ServerSpec> for Overrides {
    /// Empty fields become unset.
    fn from(spec: ServerSpec) -> Overrides {
        let has_command =
            |all: &Vec<Process>| all.iter().any(|process| !process.command.0.is_empty());
        Overrides {
            prepare: Some(spec.prepare).filter(|all| !all.is_empty()),
            files_once: Some(spec.files_once).filter(|all| !all.is_empty()),
            files: Some(spec.files).filter(|all| !all.is_empty()),
            start: Some(spec.start).filter(has_command),
            restart: spec.restart,
            env: Some(spec.env).filter(|all| !all.is_empty()),
            after: spec.after,
            waits_for: spec.waits_for,
            ready: Some(spec.ready).filter(|all| !all.is_empty()),
            stop: spec.stop,
            container: spec.container,
        }
    }
}
