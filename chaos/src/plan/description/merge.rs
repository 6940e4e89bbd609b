//! Merges the keys beside `use` into the YAML of the description that it names. Nodes keep their spans, so that errors
//! point into the file that has them.

use std::path::Path;

use crate::plan::http_matchers::OPERATIONS;
use crate::plan::raw::entries;
use crate::plan::yaml::{Content, YamlNode};
use crate::system::builtin;

/// The keys below which a text is a command or a path, and may so begin with a relative path.
const PATH_KEYS: [&str; 17] = [
    "start",
    "restart",
    "prepare",
    "run",
    "once_ready",
    "do",
    "setup",
    "load",
    "checks",
    "templates",
    "program",
    "previous",
    "mounts",
    "image",
    "needs",
    "tls",
    "compose",
];
/// The keys whose values are paths even without a slash.
const FILE_KEYS: [&str; 5] = ["use", "compose", "ca", "cert", "key"];
/// The keys whose values are free text, under names that the user chooses.
const TEXT_KEYS: [&str; 4] = ["files", "files_once", "env", "events"];

impl YamlNode {
    /// A map with one entry, which errors attribute to the value.
    pub(super) fn single(key: &str, value: YamlNode) -> YamlNode {
        let span = value.span;
        let content = Content::Map(vec![(YamlNode::string(key, span), value)]);
        YamlNode { span, content }
    }

    /// Removes the entries of a map for which `is_taken` holds, and returns them as a map.
    pub(in crate::plan) fn take_entries(
        &mut self,
        is_taken: impl Fn(&str, &YamlNode) -> bool,
    ) -> YamlNode {
        let mut taken = Vec::new();
        if let Content::Map(entries) = &mut self.content {
            taken.extend(entries.extract_if(.., |(key, value)| {
                is_taken(key.text().unwrap_or_default(), value)
            }));
        }
        YamlNode {
            span: self.span,
            content: Content::Map(taken),
        }
    }

    pub(super) fn has_entries(&self) -> bool {
        entries(self).next().is_some()
    }

    fn value_mut(&mut self, key: &str) -> Option<&mut YamlNode> {
        let Content::Map(entries) = &mut self.content else {
            return None;
        };
        let entry = entries
            .iter_mut()
            .find(|(name, _)| name.text() == Some(key));
        entry.map(|(_, value)| value)
    }
}

/// Merges the keys of one description into another.
pub(super) fn merge_descriptions(base: &mut YamlNode, changes: YamlNode) {
    // An inherited claim for a workload that is no longer listed would be an error.
    if let Some((workloads, claims)) = changes.value_of("workloads").zip(base.value_mut("claims")) {
        let listed = match &workloads.content {
            Content::List(names) => names.as_slice(),
            _ => std::slice::from_ref(workloads),
        };
        claims.take_entries(|name, _| listed.iter().all(|node| node.text() != Some(name)));
        if claims.is_map() && !claims.has_entries() {
            base.take_entries(|key, _| key == "claims");
        }
    }
    merge(base, changes);
}

/// Merges two maps key by key. Any other value replaces the inherited one, and null removes it.
fn merge(base: &mut YamlNode, changes: YamlNode) {
    let (Content::Map(inherited), Content::Map(changes)) = (&mut base.content, changes.content)
    else {
        return;
    };
    let mut seen = Vec::new();
    for (key, value) in changes {
        let name = key.text().unwrap_or_default().to_owned();
        let index = inherited
            .iter()
            .position(|(key, _)| key.text() == Some(&name));
        // A duplicate key is kept, so that it is reported.
        match index.filter(|_| !seen.contains(&name)) {
            None => inherited.push((key, value)),
            Some(index) if value.content == Content::Empty => drop(inherited.remove(index)),
            Some(index) if is_merged(&name, &inherited[index].1, &value) => {
                inherited[index].0 = key;
                merge(&mut inherited[index].1, value);
            }
            Some(index) => inherited[index] = (key, value),
        }
        seen.push(name);
    }
}

/// Whether two values are merged. A probe or a command is one value: its options do not fit another.
fn is_merged(key: &str, old: &YamlNode, new: &YamlNode) -> bool {
    let is_changed = |key| {
        let text = |map: &YamlNode| map.value_of(key).map(|node| node.text().map(str::to_owned));
        text(new).is_some() && text(new) != text(old)
    };
    old.is_map()
        && new.is_map()
        && key != "ready"
        && !["run", "speaks", "use"].into_iter().any(is_changed)
}

/// Rewrites the relative paths of a description, so that they start at another directory.
pub(super) struct Rebase<'a> {
    /// The directory at which they start now.
    pub from: &'a Path,
    /// The path from the other directory to `from`.
    pub prefix: &'a str,
    /// Whether a relative program may be one of an image.
    pub has_images: bool,
}

impl Rebase<'_> {
    /// `keys` lead from the root to `node`.
    pub fn apply(&self, node: &mut YamlNode, keys: &[&str]) {
        match &mut node.content {
            Content::Empty => {}
            Content::Text(text) => text.replace(self.text(&text.text, keys)),
            Content::List(nodes) => nodes.iter_mut().for_each(|node| self.apply(node, keys)),
            Content::Map(entries) => {
                for (key, value) in entries {
                    if keys.last() == Some(&"needs") {
                        self.apply(key, keys);
                    }
                    self.apply(value, &[keys, &[key.text().unwrap_or_default()]].concat());
                }
            }
        }
    }

    fn text(&self, text: &str, keys: &[&str]) -> String {
        let prefix = self.prefix;
        let text = text
            .replace("{here}", &format!("{{here}}/{prefix}"))
            .replace("{program:.", &format!("{{program:{prefix}/."));
        let is_below = |names: &[&str]| keys.iter().any(|key| names.contains(key));
        let is_operation = matches!(keys, [.., "clients", key] if OPERATIONS.contains(key));
        let first = text.split_whitespace().next().unwrap_or_default();
        let path = Path::new(first.split(':').next().unwrap_or(first));
        let key = keys.last().copied().unwrap_or_default();
        if is_below(&TEXT_KEYS) || first.starts_with('{') || path.is_absolute() {
            text
        } else if FILE_KEYS.contains(&key) && builtin(first).is_none() {
            format!("{prefix}/{}", text.trim())
        } else if (is_below(&PATH_KEYS) || is_operation)
            && (((first.starts_with("./") || first.starts_with("../")) && !self.has_images)
                || ((first.contains('/') || ["image", "templates", "from"].contains(&key))
                    && self.from.join(path).exists()))
        {
            let is_command = ![
                "mounts",
                "image",
                "needs",
                "program",
                "previous",
                "templates",
            ]
            .iter()
            .any(|key| keys.contains(key));
            match is_command {
                true => format!(
                    "{}/{}",
                    super::quote_path(prefix.as_ref()),
                    text.trim_start()
                ),
                false => format!("{prefix}/{}", text.trim()),
            }
        } else {
            text
        }
    }
}
