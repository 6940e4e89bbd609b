//! Project lints: layering, sans-I/O state machines, file length and test registration.
//!
//! No crate may have cyclic dependencies between its top-level modules.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Every Rust source below `dir`, with its path from the root and its text.
fn sources(dir: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut pending = vec![root().join(dir)];
    while let Some(dir) = pending.pop() {
        for entry in fs::read_dir(&dir).unwrap_or_else(|e| panic!("{}: {e}", dir.display())) {
            let path: PathBuf = entry.expect("a directory entry").path();
            if path.is_dir() {
                pending.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = fs::read_to_string(&path).expect("a source file");
                let name = path.strip_prefix(root()).expect("below the root");
                found.push((name.display().to_string(), text));
            }
        }
    }
    found.sort();
    assert!(!found.is_empty(), "no sources below {dir}");
    found
}

fn manifest(krate: &str) -> String {
    fs::read_to_string(root().join(krate).join("Cargo.toml")).expect("a manifest")
}

/// Lines of code that contain one of `banned`, as `file:line: word`. Comments are exempt.
fn offences(files: &[(String, String)], banned: &[&str]) -> Vec<String> {
    let mut offences = Vec::new();
    for (name, text) in files {
        for (number, line) in text.lines().enumerate() {
            // `unix::` ends like the name of the crate `nix`.
            let code = line
                .split("//")
                .next()
                .unwrap_or_default()
                .replace("unix::fs::", "fs::");
            for pattern in banned {
                if code.contains(pattern) {
                    offences.push(format!("{name}:{}: {pattern}", number + 1));
                }
            }
        }
    }
    offences
}

fn assert_none(offences: &[String], rule: &str) {
    assert!(offences.is_empty(), "{rule}:\n  {}", offences.join("\n  "));
}

/// Every crate, with the workspace crates that it may depend on.
const CRATES: [(&str, &[&str]); 10] = [
    ("chaos/text", &[]),
    ("node/faults", &[]),
    ("node", &["faults"]),
    ("chaos/judge", &["text"]),
    ("chaos", &["text", "faults", "node", "judge"]),
    ("chaos/search", &["text", "faults", "judge", "engine"]),
    ("cluster/sim", &[]),
    ("cluster/calls", &[]),
    ("cluster/hosts", &["text", "faults", "sim"]),
    (
        "cluster",
        &[
            "text", "faults", "node", "judge", "engine", "search", "hosts", "sim", "calls",
        ],
    ),
];

/// The source files of all crates.
fn all_sources() -> Vec<(String, String)> {
    let dirs = CRATES.iter().map(|(krate, _)| format!("{krate}/src"));
    dirs.flat_map(|dir| sources(&dir)).collect()
}

#[apply(fast!)]
fn dependencies_point_one_way() {
    for (krate, may_use) in CRATES {
        // The program's manifest is in the repository root.
        let manifest = manifest(if krate == "cluster" { "" } else { krate });
        let (_, dependencies) = manifest.split_once("\n[dependencies]\n").expect("some");
        let dependencies = dependencies.split("\n[").next().unwrap_or_default();
        for line in dependencies.lines() {
            let Some(own) = line.strip_prefix("paxosctl-") else {
                continue;
            };
            let own = own.split(['.', ' ']).next().unwrap_or_default();
            assert!(may_use.contains(&own), "{krate} uses {own}");
        }
    }
    // The checkers may use `nix::time`, to measure how long a check took.
    let mut chaos = ["chaos/src", "chaos/judge/src", "chaos/search/src"]
        .map(sources)
        .concat();
    for (_, text) in &mut chaos {
        *text = text.replace("nix::time::", "");
    }
    assert_none(
        &offences(
            &chaos,
            &["paxosctl::", "tokio", "std::process", "std::net", "nix::"],
        ),
        "chaos and judge know no OS process and no socket",
    );
}

/// Everything in the node crate and the fault-rule crate is a sans-I/O state machine, except for the node's I/O layer. So is
/// the closing phase.
#[apply(fast!)]
fn state_machines_do_no_io() {
    let files: Vec<_> = ["node/src", "node/faults/src", "chaos/src/run/closing"]
        .into_iter()
        .flat_map(sources)
        // The only real clock.
        .filter(|(name, _)| name != "node/faults/src/monotonic.rs")
        .filter(|(name, _)| !name.starts_with("node/src/io/"))
        // The selection of a planted bug is not part of a node's state.
        .filter(|(name, _)| !name.starts_with("node/src/planted"))
        .collect();
    let banned = [
        "tokio",
        "nix::",
        "Instant",
        "SystemTime",
        "std::fs",
        "std::net",
        "std::env",
        "std::thread",
        "thread::",
        "rand::random",
        "rand::rng",
        "thread_rng",
        "HashMap",
        "HashSet",
        "println!",
    ];
    assert_none(
        &offences(&files, &banned),
        "a state machine has no clock, file, socket, thread, global randomness or unordered map",
    );
}

/// The places that may name a variant of `Model`, which is one workload.
const MAY_NAME_A_WORKLOAD: [&str; 16] = [
    // The declarations, checkers and clients, and the reference store.
    "chaos/src/workload/",
    "chaos/judge/",
    "chaos/src/external/check/imported.rs",
    "cluster/src/clients/",
    "chaos/src/system/protocols.rs",
    "chaos/src/bench/store.rs",
    // The workloads of other tools.
    "chaos/src/external/import.rs",
    "chaos/src/system/maelstrom.rs",
    "cluster/src/cli/check.rs",
    "cluster/src/commands/check_history/",
    // The workloads that a description implies, and the report of a search of only commands.
    "chaos/src/plan/description/command_client.rs",
    "chaos/src/plan/description/test_commands.rs",
    "chaos/search/src/report/coverage.rs",
    // These name the variants of the judge's `txn::Model`.
    "chaos/src/bench/transactions.rs",
    "chaos/src/external/check/transactions.rs",
    "cluster/src/commands/bench/harness.rs",
];

#[apply(fast!)]
fn workloads_are_known_by_their_declarations() {
    let mut found = Vec::new();
    for (path, text) in ["chaos", "cluster"].into_iter().flat_map(without_tests) {
        if MAY_NAME_A_WORKLOAD.iter().any(|own| path.starts_with(own)) {
            continue;
        }
        for (at, prefix) in text.match_indices("Model::") {
            let rest = &text.as_bytes()[at + prefix.len()..];
            if matches!(rest, [b'A'..=b'Z', b'a'..=b'z', ..] | [b'*' | b'{', ..]) {
                found.push(format!("{path}:{}", text[..at].lines().count()));
            }
        }
    }
    assert_none(&found, "read a property of `model.spec()` instead");
}

/// The generic harness imports shared types from their own crates, not through the chat's.
#[apply(fast!)]
fn shared_types_are_not_imported_through_the_chat() {
    let detours = ["paxosctl_node::ids::ServerId"];
    assert_none(
        &offences(&without_tests("chaos/src"), &detours),
        "import it from paxosctl_faults",
    );
}

/// `state` deletes only what it recognizes as paxosctl's.
#[apply(fast!)]
fn commands_delete_no_directory_themselves() {
    let commands = without_tests("cluster/src/commands");
    assert_none(
        &offences(
            &commands,
            &["remove_all", "remove_dir_all", "\"rm\"", "rm -r"],
        ),
        "delete through OutputDir, or work in a ScratchDir",
    );
}

/// The YAML crate is archived, so it must be easy to replace.
#[apply(fast!)]
fn the_yaml_crate_is_named_in_one_file() {
    let mut naming: Vec<String> = all_sources()
        .into_iter()
        .filter(|(_, text)| text.contains("serde_yaml"))
        .map(|(name, _)| name)
        .collect();
    naming.dedup();
    assert_eq!(naming, ["chaos/src/plan/yaml.rs"]);
}

/// A file should do one thing. Beyond this length it probably does two.
#[apply(fast!)]
fn files_are_short() {
    let long: Vec<String> = all_sources()
        .into_iter()
        .map(|(name, text)| (name, text.lines().count()))
        .filter(|&(_, lines)| lines > 600)
        .map(|(name, lines)| format!("{name}: {lines} lines"))
        .collect();
    assert_none(&long, "files of more than 600 lines");
}

/// A statement that formats a command and displays a path probably puts that path into the command.
#[apply(fast!)]
fn suggested_commands_quote_their_paths() {
    let mut found = Vec::new();
    for (name, text) in ["cluster/src", "chaos/src", "chaos/search/src"]
        .into_iter()
        .flat_map(without_tests)
    {
        for (start, _) in text.match_indices("paxosctl ") {
            let rest = &text[start..];
            let command = rest.split(['`', '"']).next().unwrap_or_default();
            let statement = rest.split(";\n").next().unwrap_or_default();
            let statement = statement.split("\n\n").next().unwrap_or_default();
            let has_path = [".display()", ".to_string_lossy()"]
                .iter()
                .any(|call| statement.contains(call));
            if command.contains('{') && has_path && !statement.contains("shell_path(") {
                found.push(format!("{name}:{}", text[..start].lines().count()));
            }
        }
    }
    assert_none(
        &found,
        "quote the paths of a suggested command with `shell_path`",
    );
}

#[apply(fast!)]
fn no_todo_or_dbg_macros() {
    let files = all_sources();
    assert_none(
        &offences(&files, &["todo!(", "unimplemented!(", "dbg!("]),
        "unfinished code",
    );
}

/// Planted bugs require debug assertions, which a release build must not enable.
#[apply(fast!)]
fn a_release_has_no_planted_bugs() {
    assert!(!manifest(".").contains("debug-assertions"));
}

/// `cargo install --git URL` needs a package name as soon as a second package has a binary.
#[apply(fast!)]
fn only_one_package_has_a_binary() {
    let metadata = Command::new(env!("CARGO"))
        .args(["metadata", "--no-deps", "--offline", "--format-version=1"])
        .current_dir(root())
        .output()
        .expect("cargo runs");
    let metadata: Value = serde_json::from_slice(&metadata.stdout).expect("JSON");
    let has_binary = |package: &&Value| {
        let mut targets = package["targets"].as_array().expect("targets").iter();
        targets.any(|target| target["kind"][0] == "bin")
    };
    let packages = metadata["packages"].as_array().expect("packages").iter();
    let names: Vec<&Value> = packages.filter(has_binary).map(|it| &it["name"]).collect();
    assert_eq!(names, ["paxosctl"]);
}

/// Without the standard harness, the compiler silently drops a function that has the standard test attribute. It also
/// never sees a file that is not declared as a module.
#[apply(fast!)]
fn every_end_to_end_test_is_registered() {
    let mut files = sources("tests");
    // A package of its own, with the standard harness.
    files.retain(|(name, _)| !name.starts_with("tests/raft/"));
    assert_none(
        &offences(&files, &[concat!("#[", "test]")]),
        "end-to-end tests are marked `#[apply(fast!)]` or `#[apply(slow!)]`",
    );
    // The other folders hold data, or programs of their own.
    let is_subject = |folder: &str| root().join(folder).join("mod.rs").exists();
    let mut undeclared = Vec::new();
    for (name, _) in &files {
        let path = name.trim_end_matches(".rs").trim_end_matches("/mod");
        let (folder, module) = path.rsplit_once('/').expect("below tests/");
        let parent = match folder {
            "tests" if module != "main" => "tests/main.rs".to_owned(),
            _ if is_subject(folder) => format!("{folder}/mod.rs"),
            _ => continue,
        };
        let text = fs::read_to_string(root().join(&parent)).expect("a source file");
        if !text.contains(&format!("mod {module};")) {
            undeclared.push(format!("{name} in {parent}"));
        }
    }
    assert_none(&undeclared, "modules that are not declared");
}

/// By default, proptest draws new cases in every run.
#[apply(fast!)]
fn every_property_test_is_seeded() {
    let mut unseeded = Vec::new();
    for (name, text) in ["node", "chaos", "cluster", "tests"]
        .into_iter()
        .flat_map(sources)
    {
        let mut blocks = text
            .split(concat!("proptest", "! {"))
            .skip(1)
            .map(str::trim_start);
        if !blocks.all(|block| block.starts_with("#![proptest_config(test_settings::seeded(")) {
            unseeded.push(name);
        }
    }
    assert_none(&unseeded, "property tests need `test_settings::seeded`");
}

/// The modules of `chaos` in layer order: each may use only earlier modules.
const MODULES: [&str; 28] = [
    "spec",
    "rss",
    "wilson",
    "crash_report",
    "units",
    "workload",
    "name",
    "fault",
    "system",
    "passwords",
    "input_files",
    "plan",
    "record",
    "under_test",
    "history",
    "result",
    "load_calls",
    "report",
    "schedule",
    "run",
    "check",
    "chat",
    "external",
    "checker",
    "fail_fast",
    "bench",
    "saved",
    "lib",
];

/// A module's index in [`MODULES`].
fn module_rank(module: &str) -> usize {
    let rank = MODULES.iter().position(|known| *known == module);
    rank.unwrap_or_else(|| panic!("{module} has no place in the order of modules"))
}

/// The sources below a directory, without tests.
fn without_tests(dir: &str) -> Vec<(String, String)> {
    let mut files = sources(dir);
    files.retain(|(path, _)| !path.contains("tests"));
    // Cut off the inline test module, which comes last.
    for (_, text) in &mut files {
        text.truncate(text.find("#[cfg(test)]\nmod ").unwrap_or(text.len()));
    }
    files
}

/// The modules that a folder groups by subject, although they belong to different layers. The lints treat each as a
/// top-level module.
const GROUPED: [(&str, &str); 5] = [
    ("saved", ""),
    ("check", "spec"),
    ("check", "checker"),
    ("sandbox", ""),
    ("net", ""),
];

/// The sources of a crate, with the paths that they would have without [`GROUPED`].
fn ungrouped(dir: &str) -> Vec<(String, String)> {
    let mut files = without_tests(dir);
    for (path, text) in &mut files {
        for (folder, module) in GROUPED {
            if !path.ends_with(&format!("src/{folder}/mod.rs")) || path.contains("hosts/") {
                *path = path.replace(&format!("src/{folder}/{module}"), &format!("src/{module}"));
            }
            *text = text.replace(
                &format!("crate::{folder}::{module}"),
                &format!("crate::{module}"),
            );
        }
    }
    files
}

#[apply(fast!)]
fn chaos_modules_follow_the_layer_order() {
    let mut backwards = Vec::new();
    for (path, text) in ungrouped("chaos/src") {
        let module = path
            .trim_start_matches("chaos/src/")
            .trim_end_matches(".rs");
        let module = module.split('/').next().unwrap_or_default();
        for (at, _) in text.match_indices("crate::") {
            let used =
                text[at + "crate::".len()..].split(|ch: char| !ch.is_alphanumeric() && ch != '_');
            let used = used.into_iter().next().unwrap_or_default();
            // Any other name is a re-export in lib.rs.
            if MODULES.contains(&used) && module_rank(used) > module_rank(module) {
                backwards.push(format!("{path} uses {used}"));
            }
        }
    }
    assert_none(&backwards, "modules use others that stand behind them");
}

/// The top-level modules of a crate, each with the modules that it refers to.
fn module_dependencies(krate: &str) -> BTreeMap<String, BTreeSet<String>> {
    let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let dir = format!("{krate}/src/");
    for (path, text) in ungrouped(&dir) {
        let path = path
            .trim_start_matches(&dir)
            .trim_end_matches(".rs")
            .trim_end_matches("/mod");
        let module = path.split('/').next().unwrap_or_default();
        let code = text.lines().filter_map(|line| line.split("//").next());
        let code = code.collect::<Vec<_>>().join(" ");
        let code = code.replace(&"super::".repeat(path.split('/').count()), "crate::");
        let used = code.split("crate::").skip(1).flat_map(|rest| {
            let several = rest
                .strip_prefix('{')
                .and_then(|list| list.split('}').next());
            let paths = several
                .unwrap_or(rest)
                .split(',')
                .take(several.map_or(1, str::len));
            paths.filter_map(|item| {
                item.trim()
                    .split(|c: char| !c.is_alphanumeric() && c != '_')
                    .next()
            })
        });
        let used = used.filter(|used| *used != module).map(str::to_owned);
        all.entry(module.to_owned()).or_default().extend(used);
    }
    all
}

#[apply(fast!)]
fn no_crate_has_a_module_cycle() {
    for (krate, _) in CRATES {
        // A module without dependencies or without dependents is in no cycle.
        let mut remaining = module_dependencies(krate);
        while let Some(free) = remaining.iter().find_map(|(module, used)| {
            let is_used = remaining.values().any(|others| others.contains(module));
            let uses_any = used.iter().any(|other| remaining.contains_key(other));
            (!is_used || !uses_any).then(|| module.clone())
        }) {
            remaining.remove(&free);
        }
        assert!(
            remaining.is_empty(),
            "in {krate} these use each other: {remaining:?}"
        );
    }
}

/// The generic part of `chaos` treats the chat as just another system.
#[apply(fast!)]
fn only_one_module_refers_to_the_chat() {
    let mut general = without_tests("chaos/src");
    general.retain(|(path, _)| {
        !path.contains("chaos/src/chat/") && !path.ends_with("chaos/src/check/checker.rs")
    });
    assert_none(
        &offences(&general, &["crate::chat", "chat::"]),
        "only checker.rs may name the chat",
    );
}
