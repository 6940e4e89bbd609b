//! A host with the ends of its programs, for several who each wait for one of them.

use std::collections::BTreeMap;

use nix::unistd::Pid;
use paxosctl_hosts::{Disk, Host, Instance, Network, Program, Refused};

use super::places::Map;
use super::start::StartError;
use crate::private;

/// A node's host. Nothing runs in it at first.
#[derive(Debug)]
pub struct Sandbox {
    pub host: Host,
    ends: BTreeMap<Pid, String>,
}

impl Sandbox {
    /// Makes the node's directory and its host.
    ///
    /// # Errors
    /// The machine lets none be made.
    pub fn start(node: &str, map: &Map, network: &Network) -> Result<Sandbox, StartError> {
        let data = map.data(node);
        private::make_dir(&data).map_err(|error| StartError::File(data, error))?;
        Sandbox::start_on(None, None, node, map, network)
    }

    /// The same where the node's directory is there, and may lie on a disk that can lose its power; the node may have an image.
    ///
    /// # Errors
    /// The machine lets none be made.
    pub fn start_on(
        disk: Option<&Disk>,
        image: Option<&Instance>,
        node: &str,
        map: &Map,
        network: &Network,
    ) -> Result<Sandbox, StartError> {
        let spec = map.host_spec(node);
        let mut spec =
            spec.ok_or_else(|| StartError::Description(format!("there is no node {node}")))?;
        spec.disk = disk.cloned();
        Ok(Sandbox {
            host: Host::start_with(network, &spec, image)?,
            ends: BTreeMap::new(),
        })
    }

    /// # Errors
    /// There is no such program, or it cannot be started.
    pub fn run(&mut self, program: Program) -> Result<Pid, Refused> {
        self.host.run(program)
    }

    /// The same for a program that may be one of the node's image.
    pub fn run_in(&mut self, program: Program, is_of_image: bool) -> Result<Pid, Refused> {
        match is_of_image {
            true => self.host.run_in_image(program),
            false => self.run(program),
        }
    }

    /// How this program ended, if it did. Told once.
    pub fn end_of(&mut self, pid: Pid) -> Option<String> {
        self.ends.extend(self.host.ended());
        self.ends.remove(&pid)
    }
}
