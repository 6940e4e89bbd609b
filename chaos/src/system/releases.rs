//! The releases of a system: the `previous` one from which it can be upgraded, and what a node runs after its upgrades.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::overrides::marked_programs;
use super::{Description, ServerSpec, UnmarkedProgram};
use crate::fault::Upgrade;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Previous {
    /// The differences from the current release. The program replaces that of a server's first process.
    #[serde(flatten)]
    pub upgrade: Upgrade,
    /// The role or Compose service that is upgraded; `None` for all servers.
    pub role: Option<String>,
    /// Whether an upgraded server may return to this release.
    pub downgrade: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Release {
    #[default]
    Current,
    Previous,
}

impl Release {
    /// The `program` or `image` with which a restart selects this release.
    pub fn placeholder(self) -> &'static str {
        match self {
            Release::Current => "{current}",
            Release::Previous => "{previous}",
        }
    }

    pub fn from_placeholder(program: &str) -> Option<Release> {
        [Release::Current, Release::Previous]
            .into_iter()
            .find(|it| it.placeholder() == program)
    }

    /// The upgrade that selects this release.
    pub fn upgrade(self) -> Upgrade {
        Upgrade {
            program: Some(self.placeholder().to_owned()),
            ..Upgrade::default()
        }
    }

    pub fn is_current(&self) -> bool {
        *self == Release::Current
    }
}

impl Upgrade {
    /// The release that the upgrade selects by a placeholder.
    pub fn release(&self) -> Option<Release> {
        let mut names = self.program.iter().chain(&self.image);
        names.find_map(|name| Release::from_placeholder(name))
    }
}

/// What a node runs in place of what the description says, after all its upgrades so far.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Deployment {
    pub release: Release,
    /// By process name.
    programs: BTreeMap<String, String>,
    pub image: Option<String>,
    pub env: BTreeMap<String, String>,
}

impl Deployment {
    /// Applies an upgrade of a node's process, or of its first process. A release replaces the node's earlier upgrades, except
    /// for the programs of its other processes.
    pub fn apply(
        &mut self,
        description: &Description,
        node: &str,
        process: Option<&str>,
        upgrade: &Upgrade,
    ) {
        let first = description.server_spec(node).start.into_iter().next();
        let first = first.map(|first| first.name).unwrap_or_default();
        let process = process.map_or(first, str::to_owned);
        if let Some(release) = upgrade.release() {
            self.programs.remove(&process);
            (self.release, self.image, self.env) = (release, None, BTreeMap::new());
        } else if upgrade.program.is_some() || upgrade.image.is_some() {
            self.release = Release::Current;
        }
        let Upgrade {
            program,
            image,
            env,
        } = description.resolve(upgrade, description.previous_of(node));
        self.programs
            .extend(program.map(|program| (process, program)));
        self.image = image.or(self.image.take());
        self.env.extend(env);
    }

    /// The node's launch specification.
    ///
    /// # Errors
    /// It is unclear which argument of a command is the program.
    pub fn spec(
        &self,
        description: &Description,
        node: &str,
    ) -> Result<ServerSpec, UnmarkedProgram> {
        let mut spec = description.server_spec(node);
        for (process, program) in &self.programs {
            // Other roles may run other programs.
            let mut alone = Description {
                servers: spec,
                only: BTreeMap::new(),
                ..description.clone()
            };
            alone.replace_program(process, program)?;
            spec = alone.servers;
        }
        spec.container.image = self.image.clone().or(spec.container.image);
        spec.env.extend(self.env.clone());
        Ok(spec)
    }
}

impl Description {
    /// The previous release, if it applies to this server or role.
    pub fn previous_of(&self, server: &str) -> Option<&Previous> {
        let role = self.role_of(server).or_else(|| self.role(server));
        let role = role.map(|role| role.name);
        let group = role.or_else(|| self.server_spec(server).options.service);
        self.previous.as_ref().filter(|previous| {
            (previous.role.is_none() || previous.role == group)
                && !self.sidecars.contains_key(server)
        })
    }

    /// Replaces the placeholder of a release in an upgrade with that release's differences from the description.
    pub fn resolve(&self, upgrade: &Upgrade, previous: Option<&Previous>) -> Upgrade {
        let base = match (upgrade.release(), previous) {
            (Some(Release::Previous), Some(previous)) => previous.upgrade.clone(),
            _ => Upgrade::default(),
        };
        let named = |name: &Option<String>| {
            name.clone()
                .filter(|name| Release::from_placeholder(name).is_none())
        };
        Upgrade {
            program: named(&upgrade.program).or(base.program.map(|name| self.program(&name))),
            image: named(&upgrade.image).or(base.image),
            env: base.env.into_iter().chain(upgrade.env.clone()).collect(),
        }
    }

    /// A copy with these variables among those of the servers, in which their secrets can be looked for.
    pub fn with_variables(&self, env: &BTreeMap<String, String>) -> Description {
        let mut description = self.clone();
        description.servers.env.extend(env.clone());
        description
    }

    /// The paths that the start commands and files mark with `{program:…}`.
    pub fn marked_paths(&self) -> Vec<String> {
        let mut paths = Vec::new();
        for spec in self.server_specs() {
            let words = spec.start.iter().flat_map(|process| &process.command.0);
            let texts = words.chain(spec.files.iter().map(|file| &file.text));
            let marked = texts.flat_map(|text| marked_programs(text));
            paths.extend(marked.map(|program| self.program(&program)));
        }
        paths.retain(|program| program.contains('/'));
        paths
    }
}
