//! Rustdoc's JSON output for the libraries of a workspace, with references resolved across crates.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// The versions of rustdoc's JSON format that this reader understands. Rust 1.95 writes version 57.
const FORMAT_VERSIONS: [u64; 1] = [57];

/// An item of the workspace: the crate that defines it, and its id in that crate's output.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ItemId<'a> {
    pub krate: &'a str,
    id: u64,
}

/// What a reference refers to.
pub enum Target<'a> {
    Workspace(ItemId<'a>),
    /// An item of the standard library or of a dependency, with the path of its definition.
    Foreign(Vec<&'a str>),
    /// An item of the workspace that rustdoc left out because it is private.
    Private,
}

pub struct Crate {
    json: Value,
    /// The ids of the crate's own items, by [`definition`].
    definitions: HashMap<String, u64>,
}

pub struct Workspace {
    crates: BTreeMap<String, Crate>,
}

/// The variant name and content of a serialized enum.
pub fn variant(value: &Value) -> (&str, &Value) {
    match value {
        Value::Object(map) if map.len() == 1 => {
            let (name, content) = map.iter().next().expect("one entry");
            (name, content)
        }
        Value::String(name) => (name, &Value::Null),
        _ => panic!("expected an enum in rustdoc's output, found {value}"),
    }
}

pub fn elements(value: &Value) -> &[Value] {
    let array = value.as_array();
    array.unwrap_or_else(|| panic!("expected an array in rustdoc's output, found {value}"))
}

pub fn text(value: &Value) -> &str {
    let text = value.as_str();
    text.unwrap_or_else(|| panic!("expected a string in rustdoc's output, found {value}"))
}

/// The key that identifies an item in the output of every crate. Ids are local to one crate's output.
fn definition(summary: &Value) -> String {
    format!("{} {}", summary["kind"], summary["path"])
}

impl Crate {
    pub fn new(mut json: Value) -> Result<Crate, String> {
        let version = &json["format_version"];
        if !FORMAT_VERSIONS.iter().any(|known| version == known) {
            return Err(format!(
                "rustdoc wrote version {version} of its JSON format, and only {FORMAT_VERSIONS:?} is known. Use Rust 1.95, or add \
                 the version to FORMAT_VERSIONS in tests/compatibility/public_api/rustdoc.rs and adapt the reader until the list is unchanged."
            ));
        }
        // Rustdoc copies every blanket impl of every dependency to each type that it applies to.
        let index = json["index"].as_object_mut().expect("an index");
        index.retain(|_, item| {
            item["crate_id"] == 0 && item["inner"]["impl"]["blanket_impl"].is_null()
        });
        let summaries = json["paths"].as_object().expect("paths").iter();
        let definitions = summaries
            .filter(|(_, summary)| summary["crate_id"] == 0)
            .map(|(id, summary)| (definition(summary), id.parse().expect("an id")))
            .collect();
        Ok(Crate { json, definitions })
    }
}

impl Workspace {
    /// Documents every library of the workspace in `root`. Builds nothing outside `target_dir`.
    pub fn document(root: &Path, target_dir: &Path) -> Workspace {
        let docs = target_dir.join("doc");
        // An earlier run may have left the output for a crate that no longer exists.
        if docs.exists() {
            fs::remove_dir_all(&docs).expect("old output is removed");
        }
        let rustdoc = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/compatibility/public_api/rustdoc-json");
        let output = Command::new(env!("CARGO"))
            .args(["doc", "--workspace", "--lib", "--no-deps", "--offline"])
            .arg("--target-dir")
            .arg(target_dir)
            .env("RUSTDOC", rustdoc)
            .current_dir(root)
            .output()
            .expect("cargo runs");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "cargo doc failed:\n{errors}");

        let mut crates = BTreeMap::new();
        for entry in fs::read_dir(&docs).expect("rustdoc's output") {
            let name = entry.expect("an entry").file_name();
            if let Some(krate) = name.to_string_lossy().strip_suffix(".json") {
                let bytes = fs::read(docs.join(&name)).expect("a readable file");
                let parsed = Crate::new(serde_json::from_slice(&bytes).expect("JSON"));
                let parsed = parsed.unwrap_or_else(|message| panic!("{message}"));
                crates.insert(krate.to_owned(), parsed);
            }
        }
        Workspace { crates }
    }

    pub fn root(&self, krate: &str) -> ItemId<'_> {
        let found = self.crates.get_key_value(krate);
        let (krate, parsed) = found.unwrap_or_else(|| panic!("the workspace has no crate {krate}"));
        let id = parsed.json["root"].as_u64().expect("an id");
        ItemId { krate, id }
    }

    pub fn item(&self, item: ItemId) -> &Value {
        &self.crates[item.krate].json["index"][item.id.to_string()]
    }

    /// The items that an array of ids in the output for `krate` refers to, without the private ones.
    pub fn items<'a>(&'a self, krate: &'a str, ids: &Value) -> Vec<&'a Value> {
        let ids = elements(ids).iter().filter_map(Value::as_u64);
        let items = ids.map(|id| self.item(ItemId { krate, id }));
        items.filter(|item| !item.is_null()).collect()
    }

    /// Every `impl` block, with its crate. A trait can be implemented in another crate than the type's.
    pub fn impls(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.crates.iter().flat_map(|(name, krate)| {
            let items = krate.json["index"].as_object().expect("an index").values();
            items.filter_map(|item| Some((name.as_str(), item["inner"].get("impl")?)))
        })
    }

    /// Resolves an id in the output for `krate`.
    pub fn resolve<'a>(&'a self, krate: &'a str, id: &Value) -> Target<'a> {
        let id = id.as_u64().expect("an id");
        if !self.item(ItemId { krate, id }).is_null() {
            return Target::Workspace(ItemId { krate, id });
        }
        let Some(summary) = self.crates[krate].json["paths"].get(id.to_string()) else {
            return Target::Private;
        };
        let path: Vec<&str> = elements(&summary["path"]).iter().map(text).collect();
        let Some((krate, parsed)) = self.crates.get_key_value(path[0]) else {
            return Target::Foreign(path);
        };
        match parsed.definitions.get(&definition(summary)) {
            Some(&id) if !self.item(ItemId { krate, id }).is_null() => {
                Target::Workspace(ItemId { krate, id })
            }
            _ => Target::Private,
        }
    }
}
