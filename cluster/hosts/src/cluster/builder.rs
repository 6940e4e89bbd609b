//! The options of a [`Cluster`], and the assignment of addresses and directories to its hosts.

use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use paxosctl_faults::name::client_dir_name;

use super::node::Node;
use super::{Cluster, ClusterError, HostGroup, Result};
use crate::disk::Disk;
use crate::net::network::Network;
use crate::spec::HostSpec;

/// The usable addresses of 10.0.0.0/24.
const MAX_HOSTS: usize = 254;

/// The options of a [`Cluster`]; see [`Cluster::builder`].
#[derive(Debug, Clone)]
#[must_use]
pub struct ClusterBuilder {
    names: Vec<String>,
    seed: u64,
    timeout: Duration,
    dir: Option<PathBuf>,
    has_disks: bool,
    has_clocks: bool,
}

impl ClusterBuilder {
    pub(super) fn new(hosts: impl HostGroup) -> ClusterBuilder {
        ClusterBuilder {
            names: hosts.names().into_iter().map(str::to_owned).collect(),
            seed: 0,
            timeout: Duration::from_secs(10),
            dir: None,
            has_disks: false,
            has_clocks: false,
        }
    }

    /// Sets the seed of probabilistic link rules and of power losses. The default is 0.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = seed;
        self
    }

    /// Sets the timeout of [`Cluster::wait_for_port`], [`Cluster::run`] and [`Cluster::connect`]. The default is 10 s.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Keeps each host's files in `dir/HOST/data` and its log in `dir/HOST/log`, instead of a temporary directory.
    /// Existing files are reused, and nothing is removed when the cluster is dropped.
    pub fn dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.dir = Some(dir.into());
        self
    }

    /// Puts each host's directory on a fault-injecting [`Disk`], for [`Cluster::power_loss`]. Needs `/dev/fuse`.
    pub fn disks(mut self) -> Self {
        self.has_disks = true;
        self
    }

    /// Gives each host its own wall clock, for [`Host::set_clock`](crate::Host::set_clock). Needs `ptrace`.
    pub fn clocks(mut self) -> Self {
        self.has_clocks = true;
        self
    }

    /// Starts the network and all hosts, without programs.
    ///
    /// # Errors
    /// A name is invalid or repeated, there are no hosts or more than 254, the timeout is zero, or a host cannot be
    /// started on this machine.
    pub fn start(self) -> Result<Cluster> {
        self.validate().map_err(ClusterError::InvalidArgument)?;
        let (root, temp_dir) = match &self.dir {
            Some(dir) => (dir.clone(), None),
            None => {
                let temp_dir = tempfile::Builder::new().prefix("paxosctl-").tempdir();
                let temp_dir =
                    temp_dir.map_err(ClusterError::io("create a temporary directory"))?;
                (temp_dir.path().to_owned(), Some(temp_dir))
            }
        };
        let network = Network::start(self.seed)?;
        let addresses = (1..=u8::MAX).map(|last| Ipv4Addr::new(10, 0, 0, last));
        let names: Vec<_> = self.names.iter().cloned().zip(addresses).collect();
        let mut nodes = Vec::new();
        for (name, address) in &names {
            let dir = root.join(name).join("data");
            let dir = fs::create_dir_all(&dir)
                .and_then(|()| fs::canonicalize(&dir))
                .map_err(ClusterError::io(format!("create {}", dir.display())))?;
            let disk = (self.has_disks).then(|| Disk::new(&dir, &root.join(name).join("disk")));
            let disk = disk.transpose();
            let spec = HostSpec {
                disk: disk.map_err(ClusterError::io(format!("create the disk of `{name}`")))?,
                has_clock: self.has_clocks,
                names: names.clone(),
                ..HostSpec::new(name, *address, &dir)
            };
            nodes.push(Node::start(&network, spec, root.join(name).join("log"))?);
        }
        Ok(Cluster {
            nodes,
            network,
            link_faults: Mutex::default(),
            next_seed: self.seed.into(),
            timeout: self.timeout,
            _temp_dir: temp_dir,
        })
    }

    fn validate(&self) -> Result<(), String> {
        let count = self.names.len();
        if !(1..=MAX_HOSTS).contains(&count) {
            return Err(format!("a cluster has 1 to {MAX_HOSTS} hosts, not {count}"));
        }
        for (index, name) in self.names.iter().enumerate() {
            if client_dir_name(name) != *name {
                return Err(format!(
                    "invalid host name {name:?}: use up to 64 ASCII letters, digits, `-` and `_`, starting with a letter \
                     or digit"
                ));
            }
            if self.names[..index].contains(name) {
                return Err(format!("duplicate host name `{name}`"));
            }
        }
        if self.timeout.is_zero() {
            return Err("the timeout must not be zero".to_owned());
        }
        Ok(())
    }
}
