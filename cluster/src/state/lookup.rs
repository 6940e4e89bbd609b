//! Selects the cluster that a command applies to, whichever system it runs.

use std::path::{Path, PathBuf};

use paxosctl_engine::name::runs_dir_name;

use super::cluster::{CONTROL_VERSION, Clusters, RunningCluster, SUPERVISED_VERSION};
use super::external::SupervisedCluster;
use crate::exit::Failure;
use crate::process::{Identity, is_in_use};

/// A cluster that is running, or was when its state was written.
#[derive(Debug, Clone, PartialEq)]
pub enum AnyCluster {
    Chat(Box<RunningCluster>),
    Kept(Box<SupervisedCluster>),
}

impl AnyCluster {
    pub fn name(&self) -> &str {
        match self {
            AnyCluster::Chat(cluster) => &cluster.name,
            AnyCluster::Kept(cluster) => &cluster.name,
        }
    }

    /// The supervisor, if it is still alive.
    pub fn supervisor(&self) -> Option<Identity> {
        match self {
            AnyCluster::Chat(cluster) => cluster.supervisor(),
            AnyCluster::Kept(cluster) => cluster.is_up().then_some(cluster.keeper),
        }
    }

    /// Parent of the nodes' directories.
    pub fn data_dir(&self) -> PathBuf {
        match self {
            AnyCluster::Chat(cluster) => cluster.nodes_dir(),
            AnyCluster::Kept(cluster) => cluster.nodes.clone(),
        }
    }

    /// Whether a run left the cluster, so that its data belongs to that run and `up` does not reuse it.
    pub fn is_of_run(&self) -> bool {
        !self
            .data_dir()
            .ends_with(Path::new("clusters").join(self.name()))
    }

    pub fn is_up(&self) -> bool {
        match self {
            AnyCluster::Chat(cluster) => cluster.is_up(),
            AnyCluster::Kept(cluster) => cluster.is_up(),
        }
    }

    /// Whether the cluster's processes speak this release's control protocol.
    pub fn is_current(&self) -> bool {
        self.version() == CONTROL_VERSION
    }

    /// Whether the cluster's release gives every cluster a supervisor, which locks its directory and obeys `Stop`.
    pub fn is_supervised(&self) -> bool {
        self.version() >= SUPERVISED_VERSION
    }

    fn version(&self) -> u32 {
        match self {
            AnyCluster::Chat(cluster) => cluster.version,
            AnyCluster::Kept(cluster) => cluster.version,
        }
    }

    /// Unwraps a chat cluster. `lacks` completes the error for other systems: `has no chat`.
    ///
    /// # Errors
    /// The cluster is another system.
    pub fn chat(self, lacks: &str) -> Result<RunningCluster, Failure> {
        match self {
            AnyCluster::Chat(cluster) => Ok(*cluster),
            AnyCluster::Kept(cluster) => Err(Failure::Usage(format!(
                "the cluster `{}` runs {}, which {lacks}",
                cluster.name, cluster.system
            ))),
        }
    }
}

impl Clusters {
    /// The cluster of this name; `None` if it has no state file, or only a copy of that of a cluster which runs elsewhere.
    ///
    /// # Errors
    /// Its state cannot be read, or was written by another version.
    pub fn any(&self, name: &str) -> Result<Option<AnyCluster>, Failure> {
        let cluster = match self.read(name)? {
            Some(cluster) => Some(AnyCluster::Chat(Box::new(cluster))),
            None => (self.supervised(name)?).map(|cluster| AnyCluster::Kept(Box::new(cluster))),
        };
        // A supervisor locks its own directory, unless it is that of a stopped simulation.
        let is_copy = |cluster: &AnyCluster| {
            cluster.is_supervised()
                && !matches!(cluster, AnyCluster::Kept(kept) if kept.is_stopped_simulation)
                && is_in_use(&self.cluster_dir(name)).is_ok_and(|in_use| !in_use)
                && cluster.supervisor().is_some()
        };
        Ok(cluster.filter(|cluster| !is_copy(cluster)))
    }

    /// Every cluster that has a state file, sorted by name, whether or not its processes are alive.
    ///
    /// # Errors
    /// A directory or a state file cannot be read.
    pub fn all(&self) -> Result<Vec<AnyCluster>, Failure> {
        let mut clusters = Vec::new();
        for name in self.names()? {
            clusters.extend(self.any(&name)?);
        }
        Ok(clusters)
    }

    /// The cluster that a user means by `name`. A cluster whose plan's name is unfit for a directory, such as
    /// `kv: a/b`, has a derived name, and answers to the plan's name too.
    pub(crate) fn resolve_name(&self, name: &str) -> String {
        let derived = runs_dir_name(name);
        let exists = |name: &str| !name.contains('/') && self.cluster_dir(name).is_dir();
        match name.contains('/') || !exists(name) && exists(&derived) {
            true => derived,
            false => name.to_owned(),
        }
    }

    /// Selects the named cluster, or the only one. `hint` is the syntax to suggest if there are several.
    ///
    /// # Errors
    /// Several clusters have a state file and none is named.
    pub fn pick(&self, name: Option<&str>, hint: &str) -> Result<Option<AnyCluster>, Failure> {
        if let Some(name) = name {
            return self.any(&self.resolve_name(name));
        }
        let mut all = self.all()?;
        if all.len() > 1 {
            let names: Vec<&str> = all.iter().map(AnyCluster::name).collect();
            return Err(Failure::Usage(format!(
                "several clusters are running: {}; choose one: {hint}",
                names.join(", ")
            )));
        }
        Ok(all.pop())
    }

    /// Selects a cluster like [`Clusters::pick`], for a command that talks to its processes.
    ///
    /// # Errors
    /// Also if the processes are not visible from here, or an earlier release runs them.
    pub fn open(&self, name: Option<&str>, hint: &str) -> Result<Option<AnyCluster>, Failure> {
        let Some(cluster) = self.pick(name, hint)? else {
            return Ok(None);
        };
        self.require_visible(&cluster)?;
        if !cluster.is_current() && cluster.is_up() {
            let name = cluster.name();
            return Err(Failure::Cluster(format!(
                "an earlier release of paxosctl runs the cluster `{name}`; restart it with `paxosctl down {name}` \
                 and `paxosctl up`, which keeps its data"
            )));
        }
        Ok(Some(cluster))
    }

    /// The message for when [`Clusters::pick`] finds nothing.
    ///
    /// # Errors
    /// No cluster ever had that name while others are running, so it is probably misspelled.
    pub fn nothing_up(&self, name: Option<&str>) -> Result<String, Failure> {
        let known = self.names()?;
        if known.is_empty() {
            return Ok(format!(
                "no cluster was started from {} (clusters belong to the directory that they were \
                 started in)",
                self.origin().display()
            ));
        }
        let Some(name) = name else {
            return Ok("nothing is running".into());
        };
        let up = self.all()?;
        let up: Vec<&str> = up.iter().map(AnyCluster::name).collect();
        if !known.contains(&self.resolve_name(name)) && !up.is_empty() {
            return Err(Failure::Usage(format!(
                "there is no cluster `{name}` here; running: {}",
                up.join(", ")
            )));
        }
        Ok(format!("nothing is running under the name `{name}`"))
    }
}
