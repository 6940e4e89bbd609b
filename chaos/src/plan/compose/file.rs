//! A loaded Compose project as one YAML tree, and accessors for such trees.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use super::limits::Budget;
use crate::plan::error::FileId;
use crate::plan::files::absolute;
use crate::plan::header::name_from_path;
use crate::plan::raw::{RawEntry, entries, entry_of};
use crate::plan::yaml::{Content, YamlNode};

pub(super) const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

/// The merged contents of a project's files.
pub(super) struct ComposeFile {
    pub root: YamlNode,
    /// The files that the user listed, in order.
    pub paths: Vec<PathBuf>,
    /// The project name as the user wrote it.
    pub declared_name: Option<String>,
    /// The scope of the listed files.
    pub project: Scope,
    /// The scope of every file that was read. A node's span names its file, so merging need not rewrite paths.
    pub scopes: BTreeMap<FileId, Scope>,
    /// Whether a file uses `include`. Included services come first, so the order of the services means little.
    pub has_includes: bool,
}

/// The context in which a file is interpreted.
#[derive(Debug, Clone, Default)]
pub(super) struct Scope {
    /// Base directory of relative paths.
    pub dir: PathBuf,
    /// Variables from `.env` files.
    pub defaults: Rc<BTreeMap<String, String>>,
    /// The normalized name of the outermost project, once it is known.
    pub project_name: Option<Rc<str>>,
    /// Shared by all scopes of a project.
    pub budget: Rc<Budget>,
}

impl Scope {
    /// Looks up a variable in the environment, then in `.env`.
    pub fn variable(&self, name: &str) -> Option<String> {
        let project_name = self
            .project_name
            .as_deref()
            .filter(|_| name == PROJECT_NAME);
        let inherited = std::env::var(name).ok();
        let default = self.defaults.get(name).map(String::as_str);
        Some(
            self.budget
                .copy(project_name.or(inherited.as_deref()).or(default)?),
        )
    }

    /// Resolves a path that a file names.
    pub fn path(&self, relative: &str) -> PathBuf {
        let in_home = relative
            .strip_prefix("~/")
            .or((relative == "~").then_some(""));
        match in_home.zip(std::env::home_dir()) {
            Some((rest, home)) => home.join(rest),
            None => without_parent_steps(&absolute(&self.dir.join(relative))),
        }
    }
}

/// Removes each `NAME/..` unless `NAME` is a symbolic link, so that files in different directories agree on a path.
fn without_parent_steps(path: &Path) -> PathBuf {
    let mut clean = PathBuf::new();
    for part in path.components() {
        if part == Component::ParentDir && clean.file_name().is_some() && !clean.is_symlink() {
            clean.pop();
        } else {
            clean.push(part);
        }
    }
    clean
}

/// A service of the project.
#[derive(Clone, Copy)]
pub(super) struct Service<'a> {
    pub name: &'a str,
    pub key: &'a YamlNode,
    pub config: &'a YamlNode,
}

/// Looks up a non-empty entry of a map.
pub(super) fn entry<'a>(map: &'a YamlNode, name: &str) -> Option<RawEntry<'a>> {
    entry_of(map, name).filter(|entry| entry.value.content != Content::Empty)
}

/// Follows a path of keys through nested maps.
pub(super) fn nested<'a>(map: &'a YamlNode, keys: &[&str]) -> Option<&'a YamlNode> {
    let mut keys = keys.iter();
    keys.try_fold(map, |map, key| Some(entry(map, key)?.value))
}

/// The text of a map entry, unless it is empty.
pub(super) fn text<'a>(map: &'a YamlNode, name: &str) -> Option<&'a str> {
    let text = entry(map, name)?.value.text();
    text.filter(|text| !text.is_empty())
}

/// A boolean entry of a map, in any spelling that Compose accepts.
pub(super) fn flag(map: &YamlNode, name: &str) -> Option<bool> {
    match text(map, name)?.to_ascii_lowercase().as_str() {
        "true" | "yes" | "y" | "on" => Some(true),
        "false" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}

/// The items of a map entry that is a list. Any other value counts as a list of one.
pub(super) fn items<'a>(map: &'a YamlNode, name: &str) -> &'a [YamlNode] {
    entry(map, name).map_or(&[], |raw_entry| as_list(raw_entry.value))
}

/// The items of a list. Any other node counts as a list of one.
pub(super) fn as_list(node: &YamlNode) -> &[YamlNode] {
    match &node.content {
        Content::List(items) => items,
        _ => std::slice::from_ref(node),
    }
}

/// A path for messages: relative to the working directory if it is below it.
pub(super) fn display_path(path: &Path) -> String {
    let (path, cwd) = (absolute(path), absolute(Path::new("")));
    let relative = path.strip_prefix(cwd).ok();
    let relative = relative.filter(|relative| !relative.as_os_str().is_empty());
    relative.unwrap_or(&path).display().to_string()
}

impl ComposeFile {
    /// The scope of the file in which a node was written.
    pub fn scope(&self, node: &YamlNode) -> &Scope {
        self.scopes.get(&node.span.file).unwrap_or(&self.project)
    }

    pub fn services(&self) -> Vec<Service<'_>> {
        let all = entry(&self.root, "services").into_iter();
        let all = all.flat_map(|all| entries(all.value));
        all.map(|(name, RawEntry { key, value })| Service {
            name,
            key,
            config: value,
        })
        .collect()
    }

    pub fn service(&self, name: &str) -> Option<Service<'_>> {
        let mut all = self.services().into_iter();
        all.find(|service| service.name == name)
    }

    /// The default name of the system, and so of its cluster and its description.
    pub fn system_name(&self) -> String {
        let named = self.declared_name.as_ref().map(PathBuf::from);
        name_from_path(named.as_ref().unwrap_or(&self.project.dir), "compose").to_lowercase()
    }

    /// The project name as Compose normalizes it, which is part of the names of images, containers and networks.
    pub fn project_name(&self) -> String {
        self.project.variable(PROJECT_NAME).unwrap_or_default()
    }
}

/// The normalized name of a project in `dir`.
pub(super) fn project_name(declared: Option<&str>, dir: &Path) -> String {
    let normalize = |name: &str| {
        let mut name = name.to_lowercase();
        name.retain(|ch| ch.is_ascii_alphanumeric() || "-_".contains(ch));
        Some(name.trim_start_matches(['-', '_']).to_owned()).filter(|name| !name.is_empty())
    };
    let of_dir = || match dir.file_name() {
        Some(name) => normalize(&name.to_string_lossy()),
        // The path ends in `..`.
        None => normalize(&dir.canonicalize().ok()?.file_name()?.to_string_lossy()),
    };
    let name = declared.and_then(normalize).or_else(of_dir);
    name.unwrap_or_else(|| "compose".to_owned())
}
