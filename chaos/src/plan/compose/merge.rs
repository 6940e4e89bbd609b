//! Merges Compose trees by Docker's rules, for several files, `extends` and `include`.
//!
//! Maps merge key by key, lists gain the items that they lack, and scalars are replaced; [`Section`] tracks the exceptions. The tags
//! `!reset` and `!override` arrive as maps with the tag as their only key.
//!
//! <https://docs.docker.com/reference/compose-file/merge/>

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::file::{as_list, text};
use crate::plan::raw::{RawEntry, entries};
use crate::plan::yaml::{Content, YamlNode};

const RESET: &str = "!reset";
const OVERRIDE: &str = "!override";

/// The place of a value in a project, as far as it decides how the value merges.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Section {
    Project,
    Services,
    Service,
    HealthCheck,
    /// Replaced as a whole, also by null.
    Command,
    /// A list of names, or a map from names to settings.
    Networks,
    /// Like `Networks`.
    Dependencies,
    /// A context, or a map that has it under `context`.
    Build,
    /// A list whose items are unique by their path in the container, which is relative to this directory.
    Mounts(&'static str),
    /// A list that may be written as one item, or as a map.
    List,
    Other,
}

impl Section {
    fn child(self, key: &str) -> Section {
        match (self, key) {
            (Section::Project, "services") => Section::Services,
            (Section::Services, _) => Section::Service,
            (Section::Service, "healthcheck") => Section::HealthCheck,
            (Section::Service, "command" | "entrypoint") | (Section::HealthCheck, "test") => {
                Section::Command
            }
            (Section::Service, "depends_on") => Section::Dependencies,
            (Section::Service, "networks") => Section::Networks,
            (Section::Service, "build") => Section::Build,
            (Section::Service, "volumes" | "configs") => Section::Mounts("/"),
            (Section::Service, "secrets") => Section::Mounts("/run/secrets"),
            (Section::Service, "environment" | "env_file" | "tmpfs" | "extra_hosts") => {
                Section::List
            }
            _ => Section::Other,
        }
    }
}

pub(super) fn child_mut<'a>(map: &'a mut YamlNode, name: &str) -> Option<&'a mut YamlNode> {
    let Content::Map(all) = &mut map.content else {
        return None;
    };
    let found = all.iter_mut().find(|(key, _)| key.text() == Some(name));
    found.map(|(_, value)| value)
}

/// The settings of each service of a project.
pub(super) fn services_mut(root: &mut YamlNode) -> impl Iterator<Item = &mut YamlNode> {
    let all = child_mut(root, "services")
        .into_iter()
        .flat_map(entries_mut);
    all.map(|(_, service)| service)
}

/// The entries of a map. Any other node has none.
pub(super) fn entries_mut(map: &mut YamlNode) -> &mut [(YamlNode, YamlNode)] {
    match &mut map.content {
        Content::Map(all) => all,
        _ => &mut [],
    }
}

/// The values of a map by their keys.
pub(super) fn index(map: Option<&YamlNode>) -> BTreeMap<&str, &YamlNode> {
    let all = map.into_iter().flat_map(entries);
    all.map(|(name, raw_entry)| (name, raw_entry.value))
        .collect()
}

/// A tree without its spans, its quoting and the order of its keys, for comparisons.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Value<'a> {
    Scalar(Option<&'a str>),
    List(Vec<Value<'a>>),
    Map(BTreeMap<&'a str, Value<'a>>),
}

impl<'a> Value<'a> {
    pub fn of(node: &'a YamlNode) -> Value<'a> {
        match &node.content {
            Content::Empty | Content::Text(_) => Value::Scalar(node.text()),
            Content::List(items) => Value::List(items.iter().map(Value::of).collect()),
            Content::Map(_) => Value::Map(
                entries(node)
                    .map(|(name, it)| (name, Value::of(it.value)))
                    .collect(),
            ),
        }
    }
}

fn positions(map: &[(YamlNode, YamlNode)]) -> BTreeMap<String, usize> {
    let keys = map.iter().map(|(key, _)| key.text().unwrap_or_default());
    keys.map(str::to_owned).zip(0..).collect()
}

pub(super) fn remove_key(map: &mut YamlNode, name: &str) {
    if let Content::Map(all) = &mut map.content {
        all.retain(|(key, _)| key.text() != Some(name));
    }
}

/// Copies the entries of each `<<` into its map, where the map lacks them.
pub(super) fn resolve_merge_keys(node: &mut YamlNode) {
    match &mut node.content {
        Content::Empty | Content::Text(_) => {}
        Content::List(items) => items.iter_mut().for_each(resolve_merge_keys),
        Content::Map(all) => {
            all.iter_mut()
                .for_each(|(_, value)| resolve_merge_keys(value));
            let merged = all.extract_if(.., |(key, _)| key.text() == Some("<<"));
            let merged: Vec<YamlNode> = merged.map(|(_, value)| value).collect();
            let mut known: BTreeSet<String> = positions(all).into_keys().collect();
            for (name, RawEntry { key, value }) in merged.iter().flat_map(as_list).flat_map(entries)
            {
                if known.insert(name.to_owned()) {
                    all.push((key.clone(), value.clone()));
                }
            }
        }
    }
}

/// The tag of a tagged node, and the node without it.
fn tag(node: &YamlNode) -> Option<(&str, &YamlNode)> {
    let Content::Map(all) = &node.content else {
        return None;
    };
    let [(key, value)] = all.as_slice() else {
        return None;
    };
    let name = key.text().filter(|name| [RESET, OVERRIDE].contains(name))?;
    Some((name, value))
}

/// Removes what is tagged `!reset`, and the tag `!override`.
pub(super) fn strip_tags(node: &mut YamlNode) {
    if let Some((_, value)) = tag(node) {
        *node = value.clone();
    }
    let is_kept = |node: &YamlNode| !matches!(tag(node), Some((RESET, _)));
    match &mut node.content {
        Content::Empty | Content::Text(_) => {}
        Content::List(items) => {
            items.retain(is_kept);
            items.iter_mut().for_each(strip_tags);
        }
        Content::Map(all) => {
            all.retain(|(_, value)| is_kept(value));
            all.iter_mut().for_each(|(_, value)| strip_tags(value));
        }
    }
}

/// Removes from `base` every entry that is tagged in `layer`. As in Compose, a tag cannot remove an item of a list.
pub(super) fn remove_tagged(base: &mut YamlNode, layer: &YamlNode) {
    if tag(layer).is_some() {
        return;
    }
    let layer = index(Some(layer));
    if let Content::Map(all) = &mut base.content {
        all.retain_mut(|(key, value)| {
            key.text()
                .and_then(|name| layer.get(name))
                .is_none_or(|layer| {
                    remove_tagged(value, layer);
                    tag(layer).is_none()
                })
        });
    }
}

/// Rewrites short syntax as maps, in which the tags of later files can address single entries.
pub(super) fn expand_short_syntax(root: &mut YamlNode) {
    for (key, value) in services_mut(root).flat_map(entries_mut) {
        let section = Section::Service.child(key.text().unwrap_or_default());
        to_map(value, section);
        if section == Section::Dependencies {
            add_dependency_defaults(value);
        }
    }
}

/// Merges `layer` into `base`. Neither has tags.
pub(super) fn merge(base: &mut YamlNode, mut layer: YamlNode, section: Section) {
    if section == Section::Command || base.content == Content::Empty {
        *base = layer;
        return;
    }
    if layer.content == Content::Empty {
        return;
    }
    for node in [&mut *base, &mut layer] {
        match section {
            // Readers take a map among the items, and let the last value of a name win.
            Section::List => node.content = Content::List(as_list(node).into()),
            _ => to_map(node, section),
        }
    }
    let span = layer.span;
    match (&mut base.content, layer.content) {
        (Content::Map(all), Content::Map(added)) => {
            let known = positions(all);
            for (key, value) in added {
                let name = key.text().unwrap_or_default();
                match known.get(name) {
                    Some(at) => merge(&mut all[*at].1, value, section.child(name)),
                    None => all.push((key, value)),
                }
            }
        }
        (Content::List(all), Content::List(added)) => append(all, added, section),
        (_, content) => *base = YamlNode { span, content },
    }
}

fn append(all: &mut Vec<YamlNode>, mut added: Vec<YamlNode>, section: Section) {
    match section {
        Section::Mounts(dir) => {
            let replaced: BTreeSet<_> = added.iter().map(|item| target(item, dir)).collect();
            all.retain(|known| !replaced.contains(&target(known, dir)));
        }
        // Readers handle the duplicates: the same path in two files may name different files.
        Section::List => {}
        _ => {
            let mut known: BTreeSet<Value> = all.iter().map(Value::of).collect();
            let new = added.iter().filter(|item| known.insert(Value::of(item)));
            added = new.cloned().collect();
        }
    }
    all.extend(added);
}

/// The container path of an item of `volumes`, `configs` or `secrets`.
fn target(item: &YamlNode, dir: &str) -> Option<PathBuf> {
    let short = item
        .text()
        .map(|text| text.split(':').nth(1).unwrap_or(text));
    let target = short.or(text(item, "target")).or(text(item, "source"));
    target.map(|target| Path::new(dir).join(target))
}

fn to_map(node: &mut YamlNode, section: Section) {
    match (section, &node.content) {
        (Section::Networks | Section::Dependencies, Content::List(names))
            if names.iter().all(|name| name.text().is_some()) =>
        {
            let without_settings = |name: &YamlNode| {
                let (span, content) = (name.span, Content::Empty);
                (name.clone(), YamlNode { span, content })
            };
            node.content = Content::Map(names.iter().map(without_settings).collect());
            if section == Section::Dependencies {
                add_dependency_defaults(node);
            }
        }
        (Section::Build, Content::Text(_)) => {
            let key = YamlNode::string("context", node.span);
            node.content = Content::Map(vec![(key, node.clone())]);
        }
        _ => {}
    }
}

/// Writes out the defaults, so that they replace the settings of an earlier file.
fn add_dependency_defaults(dependencies: &mut YamlNode) {
    for (name, settings) in entries_mut(dependencies) {
        let span = name.span;
        let defaults = [("condition", "service_started"), ("required", "true")]
            .map(|(key, value)| (YamlNode::string(key, span), YamlNode::string(value, span)));
        let content = Content::Map(defaults.into());
        let written = std::mem::replace(settings, YamlNode { span, content });
        merge(settings, written, Section::Other);
    }
}
