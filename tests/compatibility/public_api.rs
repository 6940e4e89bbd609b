//! The public API of the released crates is exactly that in `tests/released/public-api.txt`.
//!
//! The list is derived from rustdoc's JSON output. cargo-semver-checks and cargo-public-api read the output for one crate at
//! a time, so they do not see the fields and methods of a type that is re-exported from another crate.

mod exports;
mod fixture;
mod listing;
mod rustdoc;
mod syntax;

use std::path::{Path, PathBuf};
use std::{env, fs};

use crate::harness::{Need, require};
use listing::Listing;
use rustdoc::Workspace;

/// The crates whose API is promised, dependencies first. Every other crate of the workspace is internal.
const RELEASED: [&str; 7] = [
    "paxosctl_text",
    "paxosctl_tables",
    "paxosctl_node",
    "paxosctl_judge",
    "paxosctl_hosts",
    "paxosctl_chaos",
    "paxosctl",
];

/// The types that release 819984cc mentions in its API without exporting them. Do not add to this list.
const UNEXPORTED: &[&str] = &[
    "paxosctl::_::AfterWatch",
    "paxosctl::_::Anomalies",
    "paxosctl::_::ApiArgs",
    "paxosctl::_::Companion",
    "paxosctl::_::Concurrency",
    "paxosctl::_::DirLock",
    "paxosctl::_::EtcdArgs",
    "paxosctl::_::ExecResult",
    "paxosctl::_::FailedCasArg",
    "paxosctl::_::HttpArgs",
    "paxosctl::_::Isolation",
    "paxosctl::_::JepsenArgs",
    "paxosctl::_::Keep",
    "paxosctl::_::Levels",
    "paxosctl::_::LockArgs",
    "paxosctl::_::LoginArgs",
    "paxosctl::_::Model",
    "paxosctl::_::NatsArgs",
    "paxosctl::_::NilReadArg",
    "paxosctl::_::NodeKind",
    "paxosctl::_::PlannedRun",
    "paxosctl::_::PreflightError",
    "paxosctl::_::ReadFrom",
    "paxosctl::_::Reads",
    "paxosctl::_::RedisArgs",
    "paxosctl::_::Reports",
    "paxosctl::_::RunMatrix",
    "paxosctl::_::SpeakArgs",
    "paxosctl::_::SqlArgs",
    "paxosctl::_::TalkTo",
    "paxosctl::_::Warnings",
    "paxosctl_judge::_::Cycle",
    "paxosctl_judge::_::IntHasher",
    "paxosctl_judge::_::RequiredOrder",
];

/// The directory for cargo's output. It is not the tests' own, whose lock and programs other tests need.
fn target_dir() -> PathBuf {
    let default = || Path::new(env!("CARGO_TARGET_TMPDIR")).join("public-api");
    env::var_os("PUBLIC_API_TARGET_DIR").map_or_else(default, PathBuf::from)
}

#[apply(slow!)]
fn the_public_api_is_as_listed() {
    // Documenting the workspace takes minutes.
    require(&[Need::AllTests]);
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let file = root.join("tests/released/public-api.txt");
    let committed = fs::read_to_string(&file).expect("the list");
    let workspace = Workspace::document(root, &target_dir());
    let listing = Listing::new(&workspace, &RELEASED, &committed);

    let mut problems = Vec::new();
    let difference = listing.difference(&committed);
    if env::var_os("REWRITE").is_some() {
        fs::write(&file, listing.text()).expect("written");
    } else if !difference.is_empty() {
        problems.push(format!(
            "The public API differs from tests/released/public-api.txt:\n{}\n\
             What a release offered must stay. If the rest is intended, run this test with REWRITE=1.",
            difference.join("\n")
        ));
    }
    for (name, line) in &listing.unexported {
        if !UNEXPORTED.contains(&name.as_str()) {
            problems.push(format!(
                "{name} has no public path in a released crate, but the API mentions it:\n  {line}"
            ));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
