//! Renders rustdoc's types, bounds and signatures as Rust, naming each item by its main public path.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde_json::Value;

use super::exports::Exports;
use super::rustdoc::{ItemId, Target, Workspace, elements, text, variant};

/// Workspace items without a public path, by their rendered name. A private item has no id.
pub type Unexported<'a> = BTreeMap<String, Option<ItemId<'a>>>;

pub struct Printer<'a> {
    workspace: &'a Workspace,
    exports: &'a Exports<'a>,
    /// The crate whose output is being rendered.
    krate: &'a str,
    /// Replaces `Self`, so that both spellings of a signature are rendered alike.
    pub self_type: Option<String>,
    unexported: RefCell<Unexported<'a>>,
}

/// Shortens the path of a foreign definition to a form that survives the reorganization of private modules.
pub fn foreign_name(path: &[&str]) -> String {
    let name = path[path.len() - 1];
    match path {
        ["core" | "alloc" | "std", module, ..] => match *module {
            "option" | "result" | "vec" | "string" | "boxed" | "marker" | "clone" | "cmp"
            | "convert" | "default" => name.to_owned(),
            _ => format!("std::{module}::{name}"),
        },
        _ => {
            let krate = path[0].trim_end_matches("_core");
            format!("{}::{name}", krate.trim_end_matches("_builder"))
        }
    }
}

/// `text` if the flag is set, and otherwise nothing.
pub fn when(flag: &Value, text: &'static str) -> &'static str {
    if flag == true { text } else { "" }
}

/// A list between two delimiters, or nothing if the list is empty.
pub fn enclose(open: &str, list: &[String], close: &str) -> String {
    if list.is_empty() {
        return String::new();
    }
    format!("{open}{}{close}", list.join(", "))
}

fn each(array: &Value, render: impl FnMut(&Value) -> String) -> Vec<String> {
    elements(array).iter().map(render).collect()
}

/// `name`, followed by its bounds if it has any.
pub fn bounded(name: &str, bounds: &str) -> String {
    let colon = if bounds.is_empty() { "" } else { ": " };
    format!("{name}{colon}{bounds}")
}

fn lifetimes(array: &Value) -> String {
    each(array, |lifetime| text(lifetime).to_owned()).join(" + ")
}

impl<'a> Printer<'a> {
    pub fn new(workspace: &'a Workspace, exports: &'a Exports<'a>, krate: &'a str) -> Self {
        Printer {
            workspace,
            exports,
            krate,
            self_type: None,
            unexported: RefCell::default(),
        }
    }

    pub fn items(&self, ids: &Value) -> Vec<&'a Value> {
        self.workspace.items(self.krate, ids)
    }

    /// The items without a public path that were rendered since the last call.
    pub fn take_unexported(&self) -> Unexported<'a> {
        self.unexported.take()
    }

    fn name(&self, path: &Value) -> String {
        let (krate, name, id) = match self.workspace.resolve(self.krate, &path["id"]) {
            Target::Foreign(definition) => return foreign_name(&definition),
            Target::Private => (self.krate, text(&path["path"]), None),
            Target::Workspace(id) => {
                if let Some(public) = self.exports.main_path(id) {
                    return public.to_owned();
                }
                let item = self.workspace.item(id);
                // An alias needs no path of its own, since users can write the type that it stands for.
                let alias = item["inner"].get("type_alias");
                if let Some(alias) = alias.filter(|_| path["args"].is_null()) {
                    let printer = Printer::new(self.workspace, self.exports, id.krate);
                    let expanded = printer.ty(&alias["type"]);
                    let mut unexported = self.unexported.borrow_mut();
                    unexported.extend(printer.take_unexported());
                    return expanded;
                }
                (id.krate, text(&item["name"]), Some(id))
            }
        };
        let name = format!("{krate}::_::{name}");
        self.unexported.borrow_mut().insert(name.clone(), id);
        name
    }

    /// A type or trait with its generic arguments.
    pub fn path(&self, path: &Value) -> String {
        self.name(path) + &self.arguments(&path["args"])
    }

    fn arguments(&self, arguments: &Value) -> String {
        if arguments.is_null() {
            return String::new();
        }
        let (kind, content) = variant(arguments);
        if kind == "parenthesized" {
            let inputs = each(&content["inputs"], |input| self.ty(input)).join(", ");
            return format!("({inputs}){}", self.output(&content["output"]));
        }
        let mut list = each(&content["args"], |argument| self.term(argument));
        list.extend(each(&content["constraints"], |constraint| {
            let name = text(&constraint["name"]);
            match variant(&constraint["binding"]) {
                ("equality", term) => format!("{name} = {}", self.term(term)),
                (_, bounds) => bounded(name, &self.bounds(bounds)),
            }
        }));
        enclose("<", &list, ">")
    }

    fn term(&self, term: &Value) -> String {
        match variant(term) {
            ("type", ty) => self.ty(ty),
            ("lifetime" | "param", name) => text(name).to_owned(),
            (_, constant) => text(&constant["expr"]).to_owned(),
        }
    }

    fn output(&self, ty: &Value) -> String {
        if ty.is_null() {
            return String::new();
        }
        format!(" -> {}", self.ty(ty))
    }

    pub fn ty(&self, ty: &Value) -> String {
        let (kind, it) = variant(ty);
        match kind {
            "resolved_path" => self.path(it),
            "generic" | "primitive" => match &self.self_type {
                Some(self_type) if it == "Self" => self_type.clone(),
                _ => text(it).to_owned(),
            },
            "tuple" => {
                let comma = if elements(it).len() == 1 { "," } else { "" };
                format!("({}{comma})", each(it, |ty| self.ty(ty)).join(", "))
            }
            "slice" => format!("[{}]", self.ty(it)),
            "array" => format!("[{}; {}]", self.ty(&it["type"]), text(&it["len"])),
            "borrowed_ref" => {
                let lifetime = it["lifetime"].as_str().map(|name| format!("{name} "));
                let (lifetime, target) = (lifetime.unwrap_or_default(), self.ty(&it["type"]));
                format!("&{lifetime}{}{target}", when(&it["is_mutable"], "mut "))
            }
            "raw_pointer" if it["is_mutable"] == true => format!("*mut {}", self.ty(&it["type"])),
            "raw_pointer" => format!("*const {}", self.ty(&it["type"])),
            "impl_trait" => format!("impl {}", self.bounds(it)),
            "dyn_trait" => {
                let mut bounds = each(&it["traits"], |bound| self.trait_bound(bound));
                bounds.extend(it["lifetime"].as_str().map(str::to_owned));
                format!("dyn {}", bounds.join(" + "))
            }
            "function_pointer" => {
                let binder = self.binder(&it["generic_params"]);
                let safety = when(&it["header"]["is_unsafe"], "unsafe ");
                format!("{binder}{safety}fn{}", self.signature(&it["sig"]))
            }
            "qualified_path" => {
                let (base, name) = (self.ty(&it["self_type"]), text(&it["name"]));
                let arguments = self.arguments(&it["args"]);
                if it["trait"].is_null() || it["trait"]["path"] == "" {
                    return format!("{base}::{name}{arguments}");
                }
                format!("<{base} as {}>::{name}{arguments}", self.path(&it["trait"]))
            }
            _ => panic!("cannot render a type of the kind `{kind}`"),
        }
    }

    /// The parameter types and the return type. Only the name `self` matters to callers.
    pub fn signature(&self, signature: &Value) -> String {
        let inputs = each(&signature["inputs"], |input| {
            let ty = self.ty(&input[1]);
            if input[0] != "self" {
                return ty;
            }
            match ty.strip_suffix(self.self_type.as_deref().unwrap_or("Self")) {
                Some(reference) => format!("{reference}self"),
                None => format!("self: {ty}"),
            }
        });
        let output = self.output(&signature["output"]);
        format!("({}){output}", inputs.join(", "))
    }

    fn binder(&self, parameters: &Value) -> String {
        enclose("for<", &self.parameter_list(parameters), "> ")
    }

    fn trait_bound(&self, bound: &Value) -> String {
        let relaxed = if bound["modifier"] == "maybe" {
            "?"
        } else {
            ""
        };
        let binder = self.binder(&bound["generic_params"]);
        format!("{binder}{relaxed}{}", self.path(&bound["trait"]))
    }

    pub fn bounds(&self, bounds: &Value) -> String {
        let bounds = each(bounds, |bound| match variant(bound) {
            ("trait_bound", bound) => self.trait_bound(bound),
            ("use", captured) => format!("use<{}>", each(captured, |it| self.term(it)).join(", ")),
            (_, lifetime) => text(lifetime).to_owned(),
        });
        bounds.join(" + ")
    }

    fn parameter_list(&self, parameters: &Value) -> Vec<String> {
        let render = |parameter: &Value| {
            let name = text(&parameter["name"]);
            match variant(&parameter["kind"]) {
                ("lifetime", it) => Some(bounded(name, &lifetimes(&it["outlives"]))),
                ("const", it) => Some(format!("const {name}: {}", self.ty(&it["type"]))),
                // The parameter of an `impl Trait` argument, which the signature shows.
                (_, it) if it["is_synthetic"] == true => None,
                (_, it) => {
                    let declared = bounded(name, &self.bounds(&it["bounds"]));
                    Some(declared + &self.assigned(&it["default"]))
                }
            }
        };
        elements(parameters).iter().filter_map(render).collect()
    }

    /// ` = T` for an optional type.
    pub fn assigned(&self, ty: &Value) -> String {
        if ty.is_null() {
            return String::new();
        }
        format!(" = {}", self.ty(ty))
    }

    /// The generic parameters of an item or `impl` block, and its `where` clause.
    pub fn generics(&self, content: &Value) -> (String, String) {
        let generics = &content["generics"];
        let predicates = each(&generics["where_predicates"], |it| match variant(it) {
            ("bound_predicate", it) => {
                let subject = self.binder(&it["generic_params"]) + &self.ty(&it["type"]);
                bounded(&subject, &self.bounds(&it["bounds"]))
            }
            (_, it) => bounded(text(&it["lifetime"]), &lifetimes(&it["outlives"])),
        });
        (
            enclose("<", &self.parameter_list(&generics["params"]), ">"),
            enclose(" where ", &predicates, ""),
        )
    }
}
