//! The public paths of the released crates, found by following modules and re-exports.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::rustdoc::{ItemId, Target, Workspace, elements, text, variant};

/// The hidden items that one crate of the workspace lends to another. They are documented as no part of the API.
const INTERNAL: [&str; 6] = [
    "paxosctl_tables::internal",
    "paxosctl_hosts::internal",
    "paxosctl_chaos::internal",
    "paxosctl_chaos::convert_enum",
    "paxosctl_chaos::convert_struct",
    "paxosctl_chaos::forward_backend",
];

/// A name in a module.
struct Export<'a> {
    name: &'a str,
    target: Target<'a>,
    hidden: bool,
}

/// A public path. The order of the fields is the order of preference for an item's main path.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct PublicPath {
    unlisted: bool,
    hidden: bool,
    crate_rank: usize,
    depth: usize,
    path: String,
}

#[derive(Default)]
pub struct Exports<'a> {
    paths: BTreeMap<ItemId<'a>, BTreeSet<PublicPath>>,
    /// Re-exports from dependencies: the public path, and the path of the definition.
    pub foreign: Vec<(String, Vec<&'a str>)>,
}

impl<'a> Exports<'a> {
    /// Collects the paths of the `released` crates, which are listed with dependencies first.
    ///
    /// A path in `listed` remains its item's main path, so that a new alias does not rename the item in every signature.
    pub fn collect(workspace: &'a Workspace, released: &[&str], listed: &BTreeSet<&str>) -> Self {
        let mut exports = Exports::default();
        for (crate_rank, krate) in released.iter().enumerate() {
            let root = PublicPath {
                unlisted: false,
                hidden: false,
                crate_rank,
                depth: 0,
                path: (*krate).to_owned(),
            };
            let mut modules = vec![(workspace.root(krate), root)];
            while let Some((module, parent)) = modules.pop() {
                assert!(parent.depth < 16, "{} contains itself", parent.path);
                for export in exports_of(workspace, module) {
                    let path = format!("{}::{}", parent.path, export.name);
                    if INTERNAL.contains(&path.as_str()) {
                        continue;
                    }
                    let item = match export.target {
                        Target::Workspace(item) => item,
                        Target::Foreign(definition) => {
                            exports.foreign.push((path, definition));
                            continue;
                        }
                        Target::Private => panic!("cannot find the definition of {path}"),
                    };
                    let is_module = variant(&workspace.item(item)["inner"]).0 == "module";
                    // For a re-exported function, rustdoc also lists a private module of the same name.
                    if is_module && workspace.item(item)["visibility"] != "public" {
                        continue;
                    }
                    let path = PublicPath {
                        unlisted: !listed.contains(path.as_str()),
                        hidden: parent.hidden || export.hidden,
                        crate_rank,
                        depth: parent.depth + 1,
                        path,
                    };
                    if is_module {
                        modules.push((item, path.clone()));
                    }
                    exports.paths.entry(item).or_default().insert(path);
                }
            }
        }
        exports
    }

    pub fn main_path(&self, item: ItemId<'a>) -> Option<&str> {
        Some(&self.paths.get(&item)?.first()?.path)
    }

    /// Every exported item with its paths, the main path first.
    pub fn items(&self) -> impl Iterator<Item = (ItemId<'a>, Vec<&str>)> {
        let items = self.paths.iter();
        items.map(|(item, paths)| (*item, paths.iter().map(|it| it.path.as_str()).collect()))
    }
}

fn is_hidden(item: &Value) -> bool {
    let mut attributes = elements(&item["attrs"]).iter();
    attributes.any(|attribute| attribute["other"] == "#[doc(hidden)]")
}

/// The public names in a module, or the variants of an enum.
fn exports_of<'a>(workspace: &'a Workspace, parent: ItemId<'a>) -> Vec<Export<'a>> {
    let (kind, content) = variant(&workspace.item(parent)["inner"]);
    let children = &content[if kind == "enum" { "variants" } else { "items" }];
    let (mut named, mut globbed) = (Vec::new(), Vec::new());
    for item in workspace.items(parent.krate, children) {
        if item["visibility"] != "public" && kind != "enum" {
            continue;
        }
        let import = item["inner"].get("use");
        let source = import.unwrap_or(item);
        let export = Export {
            name: text(&source["name"]),
            target: workspace.resolve(parent.krate, &source["id"]),
            hidden: is_hidden(item),
        };
        if import.is_none_or(|import| import["is_glob"] == false) {
            named.push(export);
        } else if let Target::Workspace(module) = export.target {
            globbed.extend(exports_of(workspace, module).into_iter().map(|it| Export {
                hidden: it.hidden || export.hidden,
                ..it
            }));
        } else {
            panic!("cannot list the names in {}::*", source["source"]);
        }
    }
    // An explicit name shadows a glob import in the same namespace.
    let key = |export: &Export<'a>| (export.name, is_value(workspace, &export.target));
    let explicit: BTreeSet<_> = named.iter().map(key).collect();
    globbed.retain(|export| !explicit.contains(&key(export)));
    named.extend(globbed);
    named
}

fn is_value(workspace: &Workspace, target: &Target) -> bool {
    let Target::Workspace(item) = target else {
        return false;
    };
    let (kind, _) = variant(&workspace.item(*item)["inner"]);
    matches!(kind, "function" | "constant" | "static")
}
