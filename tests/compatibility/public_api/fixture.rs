//! Tests of the listing itself, on a facade that re-exports from an engine.

use std::fs;

use serde_json::json;
use tempfile::TempDir;

use super::listing::Listing;
use super::rustdoc::{Crate, Workspace};
use crate::harness::{Need, require};

const ENGINE: &str = "
mod private {
    #[derive(Clone)]
    pub struct Plan { pub nodes: u8, pub mode: Mode }
    impl Plan { pub const fn first(&self) -> Option<Self> { None } }
    #[derive(Clone)]
    pub enum Mode { Fast, Slow(u32) }
}
pub use private::{Mode, Plan};
pub trait Backend { fn start(&mut self, plan: &Plan); fn stop(&self) {} }
pub struct Internal;
pub trait InternalTrait {}
impl InternalTrait for Plan {}
impl From<Internal> for Plan { fn from(_: Internal) -> Plan { loop {} } }
";

const FACADE: &str = "
pub use engine::{Backend, Mode, Plan};
#[doc(hidden)]
pub mod old { pub use engine::Plan as Scenario; }
";

const LIST: &str = "\
facade::Backend trait (dyn compatible)
facade::Backend::start fn(&mut self, &facade::Plan) (required)
facade::Backend::stop fn(&self) (provided)
facade::Mode enum { Fast, Slow }
facade::Mode impl Clone + Send + Sync + Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe
facade::Mode::Fast variant
facade::Mode::Slow variant (tuple)
facade::Mode::Slow::0 field: u32
facade::Plan impl Clone + Send + Sync + Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe
facade::Plan struct (named fields)
facade::Plan::first const fn(&self) -> Option<facade::Plan>
facade::Plan::mode field: facade::Mode
facade::Plan::nodes field: u8
facade::old mod
facade::old::Scenario = facade::Plan
";

/// Lists the API of a crate `facade` that depends on a crate `engine`.
fn list(engine: &str, facade: &str) -> Listing {
    let dir = TempDir::new().expect("a directory");
    let write = |path: &str, text: &str| {
        let path = dir.path().join(path);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        fs::write(path, text).expect("written");
    };
    let package = |name| format!("[package]\nname = '{name}'\nedition = '2024'\n");
    let dependency = "[dependencies]\nengine.path = 'engine'\n[workspace]\n";
    write("Cargo.toml", &(package("facade") + dependency));
    write("src/lib.rs", facade);
    write("engine/Cargo.toml", &package("engine"));
    write("engine/src/lib.rs", engine);
    let workspace = Workspace::document(dir.path(), &dir.path().join("target"));
    Listing::new(&workspace, &["facade"], LIST)
}

#[apply(slow!)]
fn the_list_is_independent_of_where_items_are_defined() {
    require(&[Need::AllTests]);
    let split = list(ENGINE, FACADE);
    assert_eq!(split.text(), LIST);
    assert!(split.unexported.is_empty(), "{:?}", split.unexported);
    let facade = FACADE.replace("engine::", "crate::inner::");
    let single = list("", &format!("mod inner {{ {ENGINE} }} {facade}"));
    assert_eq!(single.text(), LIST);
}

#[apply(slow!)]
fn changes_behind_a_re_export_are_reported() {
    let changes = [
        (
            "nodes: u8",
            "nodes: u16",
            "+ facade::Plan::nodes field: u16",
        ),
        (
            "mode: Mode }",
            "mode: Mode, seed: u64 }",
            "+ facade::Plan struct (private fields)",
        ),
        ("Slow(u32)", "Slow(u32), Off", "+ facade::Mode::Off variant"),
        ("const fn", "fn", "+ facade::Plan::first fn(&self)"),
        (
            "stop(&self) {}",
            "stop(&self);",
            "+ facade::Backend::stop fn(&self) (required)",
        ),
        ("#[derive(Clone)]", "", "- facade::Mode impl Clone"),
        (
            "impl Plan {",
            "impl Plan { #[doc(hidden)] pub fn new() {}",
            "+ facade::Plan::new fn()",
        ),
    ];
    let mut engine = ENGINE.to_owned();
    for (from, to, _) in changes {
        engine = engine.replace(from, to);
    }
    let difference = list(&engine, FACADE).difference(LIST);
    for (_, _, expected) in changes {
        let reported = difference.iter().any(|line| line.starts_with(expected));
        assert!(reported, "no `{expected}` in {difference:#?}");
    }
}

#[apply(slow!)]
fn a_new_alias_adds_one_line() {
    let listing = list(ENGINE, &format!("{FACADE} pub use engine::Plan as A;"));
    assert_eq!(listing.difference(LIST), ["+ facade::A = facade::Plan"]);
}

#[apply(slow!)]
fn internal_types_in_signatures_are_reported() {
    let engine =
        format!("{ENGINE} pub struct Inner; impl Plan {{ pub fn leak(_: Vec<Internal>) {{}} }}");
    let deref = "pub struct Wrapper;
        impl std::ops::Deref for Wrapper {
            type Target = engine::Inner;
            fn deref(&self) -> &engine::Inner { &engine::Inner }
        }
        mod private { pub struct Own; }
        pub fn own() -> private::Own { private::Own }";
    let listing = list(&engine, &format!("{FACADE} {deref}"));
    let names: Vec<&String> = listing.unexported.keys().collect();
    assert_eq!(
        names,
        ["engine::_::Inner", "engine::_::Internal", "facade::_::Own"]
    );
}

#[apply(fast!)]
fn an_unknown_rustdoc_format_is_refused() {
    let error = Crate::new(json!({"format_version": 1000})).err();
    let error = error.expect("an error");
    assert!(error.contains("version 1000 of its JSON format"), "{error}");
}
