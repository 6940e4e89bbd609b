//! The directories of a description's scripts, which its commands can write while the user's files stay unchanged.

use std::fs;
use std::path::{Path, PathBuf};

use paxosctl_hosts::Overlay;

use super::NodeMap;

impl NodeMap {
    /// The writable layers over the scripts' directories, for a node in which commands run.
    pub fn overlays(&self, node: &str) -> Vec<Overlay> {
        let commands = &self.description.commands;
        let named = commands.named.iter().map(|command| &command.settings);
        let mut settings = named.chain(commands.templates.iter().map(|all| &all.settings));
        // A node's image shows the scripts only through its own mounts, whose access the user has chosen.
        let has_commands = settings.any(|own| own.node.as_deref() == Some(node))
            && self.description.server_spec(node).container.image.is_none();
        if !has_commands && self.command_hosts.iter().all(|host| host != node) {
            return Vec::new();
        }
        let dirs = self.script_dirs().into_iter().enumerate();
        Vec::from_iter(dirs.map(|(index, dir)| Overlay {
            dir,
            layer: self.layer(node).join(format!("scripts-{index}")),
            excluded: vec![self.root().to_owned()],
        }))
    }

    /// The description's directory, and the others in which its commands name a file by a relative path. None contains another.
    fn script_dirs(&self) -> Vec<PathBuf> {
        let (here, commands) = (&self.description.here, &self.description.commands);
        let words = commands.named.iter().flat_map(|command| &command.run.0);
        let outside = words
            .map(|word| word.trim_start_matches("{here}/"))
            .filter(|path| path.starts_with("../"))
            .filter_map(|path| Path::new(path).parent());
        let templates = commands.templates.iter().flat_map(|all| &all.dir);
        let dirs = outside
            .chain(templates.map(Path::new))
            .chain([Path::new(".")]);
        let mut dirs = Vec::from_iter(dirs.flat_map(|dir| fs::canonicalize(here.join(dir))));
        dirs.sort();
        dirs.dedup_by(|dir, above| dir.starts_with(above));
        dirs
    }
}
