//! The public API of a workspace as sorted lines. Each line begins with the public path that it describes.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::exports::Exports;
use super::rustdoc::{ItemId, Workspace, elements, text, variant};
use super::syntax::{Printer, bounded, enclose, foreign_name, when};

/// Traits that only the compiler uses, and that vary with its version.
const UNSTABLE_TRAITS: [&str; 4] = [
    "Freeze",
    "StructuralPartialEq",
    "TrivialClone",
    "UnsafeUnpin",
];

#[derive(Default)]
pub struct Listing {
    pub lines: BTreeSet<String>,
    /// The types that the API mentions without exporting them, each with a line that mentions it.
    pub unexported: BTreeMap<String, String>,
}

impl Listing {
    /// Lists the `released` crates. Items keep the main paths that they have in the `previous` list.
    pub fn new(workspace: &Workspace, released: &[&str], previous: &str) -> Listing {
        let described = previous.lines().filter_map(|line| line.split_once(' '));
        let main_paths = described.filter(|(_, description)| !description.starts_with("= "));
        let main_paths = main_paths.map(|(path, _)| path).collect();
        let exports = Exports::collect(workspace, released, &main_paths);
        let mut lister = Lister {
            workspace,
            exports: &exports,
            listing: Listing::default(),
        };
        for (item, paths) in exports.items() {
            lister.export(item, &paths);
        }
        for (path, definition) in &exports.foreign {
            let line = format!("{path} = {}", foreign_name(definition));
            lister.listing.lines.insert(line);
        }
        lister.impls();
        lister.listing
    }

    pub fn text(&self) -> String {
        self.lines.iter().flat_map(|line| [line, "\n"]).collect()
    }

    /// The lines that only the `previous` list has, marked `-`, and those that it lacks, marked `+`.
    pub fn difference(&self, previous: &str) -> Vec<String> {
        let previous: BTreeSet<String> = previous.lines().map(str::to_owned).collect();
        let sign = |line| if previous.contains(line) { '-' } else { '+' };
        let changed = previous.symmetric_difference(&self.lines);
        changed.map(|it| format!("{} {it}", sign(it))).collect()
    }
}

struct Lister<'a> {
    workspace: &'a Workspace,
    exports: &'a Exports<'a>,
    listing: Listing,
}

fn exhaustiveness(item: &Value) -> &'static str {
    let mut attributes = elements(&item["attrs"]).iter();
    let open = attributes.any(|attribute| attribute == "non_exhaustive");
    if open { " #[non_exhaustive]" } else { "" }
}

impl<'a> Lister<'a> {
    fn printer(&self, krate: &'a str) -> Printer<'a> {
        Printer::new(self.workspace, self.exports, krate)
    }

    /// Adds a line that `printer` has just rendered.
    fn add(&mut self, printer: &Printer<'a>, line: String) {
        self.note_unexported(printer, &line);
        self.listing.lines.insert(line);
    }

    /// Records the unexported types in `line`, and lists their fields, which users can reach without naming the type.
    fn note_unexported(&mut self, printer: &Printer<'a>, line: &str) {
        for (name, item) in printer.take_unexported() {
            if self.listing.unexported.contains_key(&name) {
                continue;
            }
            let unexported = &mut self.listing.unexported;
            unexported.insert(name.clone(), line.to_owned());
            if let Some(item) = item {
                self.export(item, &[&name]);
            }
        }
    }

    fn export(&mut self, id: ItemId<'a>, paths: &[&str]) {
        let (item, mut printer) = (self.workspace.item(id), self.printer(id.krate));
        let (kind, _) = variant(&item["inner"]);
        // Only types and traits have an identity. A copy of a function or constant is as good as a re-export.
        let has_identity = matches!(kind, "struct" | "enum" | "trait" | "type_alias");
        if matches!(kind, "struct" | "enum") {
            printer.self_type = Some(paths[0].to_owned());
        }
        self.item(&printer, paths[0], item, "");
        for alias in &paths[1..] {
            if has_identity {
                self.add(&printer, format!("{alias} = {}", paths[0]));
            } else {
                self.item(&printer, alias, item, "");
            }
        }
    }

    /// Lists an item and its members. `note` ends the item's own line.
    fn item(&mut self, printer: &Printer<'a>, path: &str, item: &Value, note: &str) {
        let (kind, it) = variant(&item["inner"]);
        let (parameters, clause) = match it.get("generics") {
            Some(_) => printer.generics(it),
            None => Default::default(),
        };
        let open = exhaustiveness(item);
        let description = match kind {
            "module" => "mod".to_owned(),
            "function" => {
                let header = &it["header"];
                let qualifiers = [
                    when(&header["is_const"], "const "),
                    when(&header["is_async"], "async "),
                    when(&header["is_unsafe"], "unsafe "),
                ];
                let signature = printer.signature(&it["sig"]);
                format!("{}fn{parameters}{signature}{clause}", qualifiers.concat())
            }
            "constant" | "assoc_const" => format!("const: {}", printer.ty(&it["type"])),
            "static" => {
                let mutable = when(&it["is_mutable"], " mut");
                format!("static{mutable}: {}", printer.ty(&it["type"]))
            }
            "type_alias" => format!("type{parameters}{}{clause}", printer.assigned(&it["type"])),
            "assoc_type" => {
                let bounds = printer.bounds(&it["bounds"]);
                bounded(&format!("type{parameters}"), &bounds) + &clause
            }
            "struct_field" => format!("field: {}", printer.ty(it)),
            "struct" | "variant" => {
                let shape = self.fields(printer, path, &it["kind"]);
                let value = it["discriminant"]["value"].as_str();
                let value = value.map(|it| format!(" = {it}")).unwrap_or_default();
                format!("{kind}{parameters}{shape}{value}{clause}{open}")
            }
            "enum" => {
                let variants = printer.items(&it["variants"]);
                for variant in &variants {
                    self.member(printer, path, variant, "");
                }
                // Casts, derived comparisons and binary encodings depend on the order.
                let names = variants.iter().map(|it| text(&it["name"]).to_owned());
                let names = enclose(" { ", &names.collect::<Vec<_>>(), " }");
                format!("enum{parameters}{clause}{names}{open}")
            }
            "trait" => {
                for member in printer.items(&it["items"]) {
                    self.member(printer, path, member, requirement(member));
                }
                let head = format!("{}trait{parameters}", when(&it["is_unsafe"], "unsafe "));
                let dynamic = when(&it["is_dyn_compatible"], " (dyn compatible)");
                bounded(&head, &printer.bounds(&it["bounds"])) + &clause + dynamic
            }
            _ => panic!("cannot list {path}, an item of the kind `{kind}`"),
        };
        self.add(printer, format!("{path} {description}{note}"));
    }

    fn member(&mut self, printer: &Printer<'a>, parent: &str, item: &Value, note: &str) {
        let path = format!("{parent}::{}", text(&item["name"]));
        self.item(printer, &path, item, note);
    }

    /// Lists the public fields of a struct or variant, and returns its shape.
    fn fields(&mut self, printer: &Printer<'a>, path: &str, kind: &Value) -> &'static str {
        let (ids, shape) = match variant(kind) {
            (_, Value::Null) => return "",
            ("tuple", ids) if elements(ids).contains(&Value::Null) => {
                (ids, " (tuple, private fields)")
            }
            ("tuple", ids) => (ids, " (tuple)"),
            (_, it) if it["has_stripped_fields"] == true => (&it["fields"], " (private fields)"),
            (_, it) => (&it["fields"], " (named fields)"),
        };
        for field in printer.items(ids) {
            self.member(printer, path, field, "");
        }
        shape
    }

    /// Lists inherent members, and the traits of each type on one line.
    fn impls(&mut self) {
        let mut traits: BTreeMap<(String, String), BTreeSet<String>> = BTreeMap::new();
        for (krate, block) in self.workspace.impls() {
            let mut printer = self.printer(krate);
            let self_type = printer.ty(&block["for"]);
            printer.self_type = Some(self_type.clone());
            let implemented = (!block["trait"].is_null()).then(|| printer.path(&block["trait"]));
            // Users cannot name this impl: its type or trait is internal, or it converts from or to an internal type.
            if !printer.take_unexported().is_empty() {
                continue;
            }
            let (parameters, clause) = printer.generics(block);
            let members = printer.items(&block["items"]);
            let Some(implemented) = implemented else {
                let note = if parameters.is_empty() && !self_type.contains('<') {
                    String::new()
                } else {
                    format!(" (in impl{parameters} {self_type}{clause})")
                };
                let path = self_type.split('<').next().expect("a path");
                for member in members.iter().filter(|it| it["visibility"] == "public") {
                    self.member(&printer, path, member, &note);
                }
                continue;
            };
            if block["is_negative"] == true || UNSTABLE_TRAITS.contains(&implemented.as_str()) {
                continue;
            }
            let types = members.iter().filter_map(|member| {
                let ty = printer.assigned(&member["inner"].get("assoc_type")?["type"]);
                Some(format!("{}{ty}", text(&member["name"])))
            });
            let mut types: Vec<String> = types.collect();
            types.sort();
            let implemented = implemented + &enclose(" { ", &types, " }");
            let head = format!("{self_type} impl{parameters}");
            self.note_unexported(&printer, &format!("{head} {implemented}{clause}"));
            traits
                .entry((head, clause))
                .or_default()
                .insert(implemented);
        }
        for ((head, clause), traits) in traits {
            let traits = Vec::from_iter(traits).join(" + ");
            self.listing
                .lines
                .insert(format!("{head} {traits}{clause}"));
        }
    }
}

/// Whether implementors must define a member of a trait.
fn requirement(member: &Value) -> &'static str {
    let provided = match variant(&member["inner"]) {
        ("function", it) => it["has_body"] == true,
        ("assoc_const", it) => !it["value"].is_null(),
        (_, it) => !it["type"].is_null(),
    };
    if provided {
        " (provided)"
    } else {
        " (required)"
    }
}
