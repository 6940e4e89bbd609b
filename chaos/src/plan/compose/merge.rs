//! Merges Compose trees by Docker's rules, for several files, `extends` and `include`.
//!
//! Maps merge key by key, lists are appended, and scalars are replaced; [`Section`] tracks the exceptions. The tags
//! `!reset` and `!override` arrive as maps with the tag as their only key.
//!
//! <https://docs.docker.com/reference/compose-file/merge/>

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
    /// A name without settings restores the default condition.
    Dependency,
    /// A context, or a map that has it under `context`.
    Build,
    /// A list whose items are unique by their path in the container.
    Mounts,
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
            (Section::Service, "volumes" | "configs" | "secrets") => Section::Mounts,
            (Section::Service, "environment" | "env_file" | "tmpfs" | "extra_hosts") => {
                Section::List
            }
            (Section::Dependencies, _) => Section::Dependency,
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
            for (name, RawEntry { key, value }) in merged.iter().flat_map(as_list).flat_map(entries)
            {
                if all.iter().all(|(known, _)| known.text() != Some(name)) {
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

/// Removes from `base` every entry that is tagged in `layer`.
fn remove_tagged(base: &mut YamlNode, layer: &YamlNode) {
    for (name, RawEntry { value, .. }) in entries(layer) {
        if tag(value).is_some() {
            remove_key(base, name);
        } else if let Some(base) = child_mut(base, name) {
            remove_tagged(base, value);
        }
    }
}

/// Merges `layer` into `base`, which has no tags.
pub(super) fn merge(base: &mut YamlNode, mut layer: YamlNode, section: Section) {
    remove_tagged(base, &layer);
    strip_tags(&mut layer);
    merge_values(base, layer, section);
}

fn merge_values(base: &mut YamlNode, mut layer: YamlNode, section: Section) {
    let restores_default = section == Section::Dependency && layer.content == Content::Empty;
    if section == Section::Command || restores_default || base.content == Content::Empty {
        *base = layer;
        return;
    }
    if layer.content == Content::Empty {
        return;
    }
    for node in [&mut *base, &mut layer] {
        match section {
            Section::Networks | Section::Dependencies => names_to_map(node),
            Section::Build => context_to_map(node),
            // Readers take a map among the items, and let the last value of a name win.
            Section::List => node.content = Content::List(as_list(node).into()),
            _ => {}
        }
    }
    let span = layer.span;
    match (&mut base.content, layer.content) {
        (Content::Map(all), Content::Map(added)) => {
            for (key, value) in added {
                let section = section.child(key.text().unwrap_or_default());
                match all.iter_mut().find(|(known, _)| known.text() == key.text()) {
                    Some((_, known)) => merge_values(known, value, section),
                    None => all.push((key, value)),
                }
            }
        }
        (Content::List(all), Content::List(added)) => {
            if section == Section::Mounts {
                all.retain(|known| added.iter().all(|item| target(item) != target(known)));
            }
            all.extend(added);
        }
        (_, content) => *base = YamlNode { span, content },
    }
}

/// The container path of an item of `volumes`; for `configs` and `secrets`, the target or else the name.
fn target(item: &YamlNode) -> Option<&str> {
    let short = item
        .text()
        .map(|text| text.split(':').nth(1).unwrap_or(text));
    let target = short.or(text(item, "target")).or(text(item, "source"));
    target.map(|target| target.trim_end_matches('/'))
}

fn names_to_map(node: &mut YamlNode) {
    if let Content::List(names) = &node.content {
        let without_settings = |name: &YamlNode| {
            let (span, content) = (name.span, Content::Empty);
            (name.clone(), YamlNode { span, content })
        };
        node.content = Content::Map(names.iter().map(without_settings).collect());
    }
}

fn context_to_map(node: &mut YamlNode) {
    let mut key = node.clone();
    if let Content::Text(text) = &mut key.content {
        text.replace("context".to_owned());
        node.content = Content::Map(vec![(key, node.clone())]);
    }
}
