//! The directories in which commands keep their files.

use std::path::{Path, PathBuf};

use paxosctl_hosts::Overlay;

use super::Commands;
use crate::backend::external::node_map::NodeMap;
use crate::backend::external::nodes::Nodes;
use crate::backend::external::server::Server;

/// A directory that commands write, by its paths for this process.
#[derive(Debug, Clone)]
pub(super) struct StateDir {
    /// Holds the files that commands have created or changed. It must not be written.
    pub written: PathBuf,
    /// The directory as commands see it, through which its files are read and changed.
    pub view: PathBuf,
    /// The place below the nodes' directory from which a new host takes the files of `written`.
    pub stored: PathBuf,
    /// For a layer, the user's directory beneath it.
    pub lower: Option<PathBuf>,
}

impl StateDir {
    pub fn plain(dir: PathBuf) -> StateDir {
        StateDir {
            written: dir.clone(),
            view: dir.clone(),
            stored: dir,
            lower: None,
        }
    }
}

/// The path for this process of a path in a running host.
pub(super) fn reach(host: &Server, path: impl AsRef<Path>) -> PathBuf {
    let root = PathBuf::from(format!("/proc/{}/root", host.sandbox.host.init_pid()));
    root.join(path.as_ref().strip_prefix("/").unwrap_or(path.as_ref()))
}

/// The end of the error for a program that is not beside the description, if the setup has built it in the working directory.
pub(super) fn shared_program_hint(program: &str, map: &NodeMap) -> String {
    let relative = program.trim_start_matches("./");
    if Path::new(relative).is_relative() && map.shared_dir().join(relative).is_file() {
        format!("; for the file that the setup created, write {{shared}}/{relative}")
    } else {
        String::new()
    }
}

/// The layers over the scripts' directories in one host.
fn layer_dirs(host: &Server, map: &NodeMap) -> Vec<StateDir> {
    let overlays = map.overlays(&host.name).into_iter().enumerate();
    Vec::from_iter(overlays.map(|(index, overlay)| StateDir {
        written: reach(host, Overlay::changes_dir(index)),
        view: reach(host, &overlay.dir),
        stored: overlay.stored_dir(),
        lower: Some(overlay.dir),
    }))
}

/// The directories that only one of the commands' own hosts has: its layers and its temporary directories.
pub(super) fn private_dirs(host: &Server, map: &NodeMap) -> Vec<StateDir> {
    let mut dirs = layer_dirs(host, map);
    dirs.extend(["/tmp", "/var/tmp"].map(|dir| StateDir::plain(reach(host, dir))));
    dirs
}

impl Commands {
    /// The shared directory, and then those of each host. Their order is the same throughout a run.
    pub(super) fn state_dirs(&self, nodes: &Nodes) -> Vec<StateDir> {
        let mut dirs = vec![StateDir::plain(nodes.map().shared_dir())];
        dirs.extend(
            self.hosts
                .iter()
                .flat_map(|host| private_dirs(host, nodes.map())),
        );
        dirs.extend(nodes.all().flat_map(|node| layer_dirs(node, nodes.map())));
        dirs
    }
}
