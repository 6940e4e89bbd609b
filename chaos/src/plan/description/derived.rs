//! Lowers a description that has `use`: in a plan's `system`, in a file of its own, or in a role.
//!
//! The keys of descriptions are merged as YAML, and the result is lowered once. The other keys beside `use`, such as
//! `program` and `arguments`, are *shorthands*, which edit the lowered description.

use std::path::{Path, PathBuf};

use super::lookup::named_system;
use super::merge::{Rebase, merge_descriptions};
use super::scope::{Implied, Origin, UseScope};
use super::shorthands::apply_shorthands;
use super::{check_is_description, read_description, read_here};
use crate::plan::files::dir_of;
use crate::plan::header::{name_from_path, read_version};
use crate::plan::project::{relative, resolved};
use crate::plan::raw::{RawDescription, RawEntry, entries, entry_of};
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};
use crate::system::{Description, RequiredProgram};
use crate::workload::ModelExt;

/// Keys of descriptions that are applied like shorthands.
const APPLIED_LAST: [&str; 6] = [
    "needs", "crash", "sessions", "survives", "digest", "previous",
];

/// Whether this entry beside `use` is merged into the description's YAML.
pub(in crate::plan) fn is_merged_key(key: &str, value: &YamlNode) -> bool {
    RawDescription::KEYS.contains(&key)
        && (!APPLIED_LAST.contains(&key) || value.content == Content::Empty)
}

/// A description with everything that it uses merged in.
pub(super) struct Merged {
    pub root: YamlNode,
    /// The directory at which all relative paths start. `None` while only a built-in description has been read.
    here: Option<PathBuf>,
    /// The paths from `here` to the directories of the other files, each with a final `/`.
    dirs: Vec<String>,
    /// The shorthands of each file, the innermost first.
    shorthands: Vec<YamlNode>,
    /// Whether `load` or `templates` was added, and nothing was said about clients.
    prefers_commands: bool,
}

impl Merged {
    /// Makes the relative paths of a map, which start at `dir`, start at `here`.
    fn rebase(&mut self, map: &mut YamlNode, dir: &Path) {
        let (from, here) = (resolved(dir), self.here.get_or_insert(dir.to_owned()));
        if from == resolved(here) {
            return;
        }
        let prefix = relative(&from, &resolved(here));
        let rebase = Rebase {
            from: &from,
            prefix: prefix.trim_end_matches('/'),
            has_images: [&*map, &self.root].iter().any(|map| has_images(map)),
        };
        rebase.apply(map, &[]);
        self.dirs.push(format!("{}/", rebase.prefix));
    }

    /// Adds the keys beside `use`. Their relative paths must start at `here`.
    pub fn extend(&mut self, mut map: YamlNode) {
        map.take_entries(|key, _| ["use", "here", "version"].contains(&key));
        let changes = map.take_entries(is_merged_key);
        let has = |keys: [&str; 2]| keys.iter().any(|key| changes.value_of(key).is_some());
        self.prefers_commands |= has(["load", "templates"]);
        self.prefers_commands &= !has(["clients", "workloads"]);
        merge_descriptions(&mut self.root, changes);
        self.shorthands.extend(map.has_entries().then_some(map));
    }
}

fn has_images(map: &YamlNode) -> bool {
    entries(map).any(|(key, entry)| ["image", "compose"].contains(&key) || has_images(entry.value))
}

/// Lowers a description with `use`, in a plan or in a file of its own.
pub(super) fn derived_description(
    reader: &mut Reader,
    root: &YamlNode,
    origin: &Origin,
    scope: UseScope,
    implied: &mut Implied,
) -> Option<Description> {
    if origin.is_file {
        let merged = merge_file(reader, root.clone(), origin, None, scope)?;
        return lower_merged(reader, merged, scope, implied);
    }
    let used = entry_of(root, "use")?;
    let mut merged = merge_used(reader, used, origin.path, None, scope)?;
    let is_built_in = merged.here.is_none();
    let mut shorthands = root.clone();
    let mut changes = shorthands.take_entries(is_merged_key);
    let is_extended = changes.has_entries();
    if is_extended {
        let dir = read_here(reader, entry_of(root, "here"), origin);
        merged.rebase(&mut changes, &dir);
        merged.extend(changes);
    }
    let mut description = lower_merged(reader, merged, scope, implied)?;
    let dir = dir_of(origin.path);
    let portable = apply_shorthands(reader, &shorthands, &mut description, dir, scope, implied);
    description.used = (is_built_in && !is_extended).then_some(portable);
    Some(description)
}

/// Reads the description that `used` names relative to the file `path`. Its relative paths are made to start at
/// `here`, or else at the directory of the innermost file.
pub(super) fn merge_used(
    reader: &mut Reader,
    used: RawEntry,
    path: &Path,
    here: Option<&Path>,
    scope: UseScope,
) -> Option<Merged> {
    let scope = scope.nested(reader, used)?;
    let (root, path, is_built_in) = named_system(reader, used, path)?;
    merge_file(reader, root, &Origin::file(&path, is_built_in), here, scope)
}

fn merge_file(
    reader: &mut Reader,
    mut root: YamlNode,
    origin: &Origin,
    here: Option<&Path>,
    scope: UseScope,
) -> Option<Merged> {
    let start = root.span.first_character();
    check_is_description(reader, &root, origin)?;
    if !root.is_map() {
        // This reports the error.
        RawDescription::read(&root, &mut reader.errors)?;
    }
    let name = YamlNode::string(name_from_path(origin.path, "system"), start);
    if root.value_of("name").is_none() {
        merge_descriptions(&mut root, YamlNode::single("name", name));
    }
    let head = root.take_entries(|key, _| ["use", "here", "version"].contains(&key));
    let get = |key| entry_of(&head, key);
    read_version(reader, get("version"), start, "description");
    let dir = read_here(reader, get("here"), origin);
    let mut merged = match get("use") {
        Some(used) => merge_used(reader, used, origin.path, here, scope)?,
        None => Merged {
            root: head.clone().take_entries(|_, _| false),
            here: here.map(Path::to_owned),
            dirs: Vec::new(),
            shorthands: Vec::new(),
            prefers_commands: false,
        },
    };
    if !origin.is_built_in {
        merged.rebase(&mut root, &dir);
    }
    match get("use") {
        Some(_) => merged.extend(root),
        None => merged.root = root,
    }
    Some(merged)
}

pub(super) fn lower_merged(
    reader: &mut Reader,
    merged: Merged,
    scope: UseScope,
    implied: &mut Implied,
) -> Option<Description> {
    let path = merged.here.unwrap_or("/".into()).join("system.yaml");
    let origin = Origin::inline(&path);
    let mut description = read_description(reader, &merged.root, &origin, scope, implied)?;
    let dir = dir_of(&path);
    for shorthands in &merged.shorthands {
        apply_shorthands(reader, shorthands, &mut description, dir, scope, implied);
    }
    description.add_required(merged.dirs.into_iter().map(|program| RequiredProgram {
        program,
        install: None,
    }));
    if merged.prefers_commands {
        let workloads = &mut description.workloads;
        workloads.sort_by_key(|model| !model.spec().runs_commands);
    }
    Some(description)
}
