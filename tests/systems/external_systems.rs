//! The plans for external systems, against the real programs. Each plan states the violations that it expects, so all
//! must exit with 0.
//!
//! In real time, most of these verdicts depend on a race in the servers, so the unchanged plans need `TEST_ALL=1`. Every
//! run of the full tier has [`simulated_plans`], and runs each system in real time in [`crate::clients::client_matrix`].

mod backups;
mod defaults;
mod installations;
mod operator;
mod parts;
mod positions;
mod sdk_assertions;
mod simulated_plans;

use std::fs;
use std::path::Path;

use paxosctl::internal::{BUILT_IN, BuiltIn};
use paxosctl_engine::plan;
use paxosctl_engine::system::Description;

use crate::chat::plans::plans_in;
use crate::harness::{Kind, Need, Test, Tests, require, skip, unavailable};
use crate::support::virtual_time::in_virtual_time;
use crate::support::{Workdir, wait_for_exit};

/// Systems that CI installs.
const REQUIRED: [&str; 6] = [
    "etcd",
    "nats",
    "postgres",
    "redis",
    "redis-cluster",
    "sqlite",
];

/// Systems that are tested only where they are installed, because they are large.
pub const OPTIONAL: [&str; 6] = [
    "galera",
    "kafka",
    "mongodb",
    "patroni",
    "rabbitmq",
    "zookeeper",
];

/// Prefixes of plans that take a minute each, or show a bug that later versions fixed.
const MANUAL: [&str; 4] = [
    "etcd/lease",
    "nats/max-age",
    "nats/split-brain",
    "redis/sentinel-",
];

/// Plans that occasionally meet real bugs of Debian's versions in real time (docs/design/systems.md).
const SIMULATED: [&str; 2] = ["nats/leader-kill.yaml", "zookeeper/leader-kill.yaml"];

inventory::submit!(Tests(|| {
    let mut tests = Vec::new();
    for system in REQUIRED.into_iter().chain(OPTIONAL) {
        for (mut name, path) in plans_in(system) {
            if MANUAL.iter().any(|prefix| name.starts_with(prefix)) {
                name.insert_str(0, "manual_");
            }
            let body = move || {
                require(&[Need::AllTests]);
                let run = || assert_run_passes(&path, REQUIRED.contains(&system));
                match SIMULATED.iter().any(|name| path.ends_with(name)) {
                    true => in_virtual_time(run),
                    false => run(),
                }
            };
            tests.push(Test::new(module_path!(), &name, Kind::Slow, body));
        }
    }
    tests
}));

fn assert_run_passes(path: &Path, is_required: bool) {
    require(&[Need::Hosts]);
    if plan::load(path).expect("a plan").needs_disks() {
        require(&[Need::Disks]);
    }
    if let Some(program) = missing_local_program(path) {
        skip(&format!("{program} beside the plan"));
    }
    let (workdir, plan) = (Workdir::new(), path.to_str().expect("a UTF-8 path"));
    let output = workdir.run(&["run", plan]);
    let mut errors = output.stderr.lines();
    if let Some(missing) = errors.find(|line| line.contains("not installed:")) {
        output.expect_code(3);
        let needed = format!("the system: {}", missing.trim());
        match is_required {
            true => unavailable(&needed),
            false => skip(&needed),
        }
    }
    output.expect_code(0);
}

/// A missing program that the plan names by a relative path: a version that no package installs.
fn missing_local_program(plan: &Path) -> Option<String> {
    let text = fs::read_to_string(plan).expect("a plan");
    let dir = plan.parent().expect("a directory");
    let mut words = (text.split_whitespace()).map(|word| word.trim_end_matches(':'));
    let missing = words.find(|word| word.starts_with("./") && !dir.join(word).exists());
    missing.map(str::to_owned)
}

/// Runs each operation of each workload once, before and after a restart.
#[apply(costly!)]
fn built_in_systems_support_all_their_workloads() {
    for (system, program) in [
        ("etcd", "etcd"),
        ("postgres", "psql"),
        ("redis", "redis-sentinel"),
    ] {
        require(&[Need::Hosts, Need::Program(program)]);
        let workdir = Workdir::new();
        workdir.write_file("it.yaml", &workdir.run(&["system", "show", system]).stdout);
        workdir
            .run(&["system", "check", "--try", "it.yaml"])
            .expect_code(0);
    }
}

/// Modules that the stores' scripts import and that come with their interpreter.
const STANDARD_MODULES: &str =
    "json sys os random socket base64 http threading concurrent urllib sqlite3 readline subprocess";
/// Modules that the package of another module installs.
const DEPENDENCIES: [&str; 2] = ["BTrees", "transaction"];

/// The built-in plans for external systems, each with its description.
fn built_in_descriptions() -> Vec<(&'static BuiltIn, Description)> {
    let descriptions = BUILT_IN.iter().filter_map(|built_in| {
        let plan = plan::parse(Path::new(built_in.name), built_in.text).expect("a sound plan");
        Some((built_in, plan.system.description()?.clone()))
    });
    let descriptions: Vec<_> = descriptions.collect();
    assert!(descriptions.len() > 50, "only {} plans", descriptions.len());
    descriptions
}

/// The top-level modules that the Python and JavaScript in a plan load, as `needs` names them.
fn imported_modules(text: &str) -> Vec<String> {
    let mut modules = Vec::new();
    for line in text.lines().map(str::trim) {
        let python = match line.split_once(' ') {
            Some(("import", names)) => names.split(", ").collect(),
            Some(("from", rest)) if rest.contains(" import ") => vec![rest],
            _ => Vec::new(),
        };
        let python = python.into_iter().map(|name| ("python3", name));
        let node = line.split("require(\"").skip(1).map(|name| ("node", name));
        for (interpreter, name) in python.chain(node) {
            let name = name.split(['.', ' ', '"']).next().expect("a first part");
            let mut known = STANDARD_MODULES.split(' ').chain(DEPENDENCIES);
            if !known.any(|known| known == name) {
                modules.push(format!("{interpreter}:{name}"));
            }
        }
    }
    modules
}

#[apply(fast!)]
fn built_in_plans_name_an_install_command_for_all_that_they_run() {
    for (built_in, description) in built_in_descriptions() {
        let name = built_in.name;
        for need in &description.needs {
            assert!(need.install.is_some(), "{name}: {}", need.program);
        }
        // Programs that the description cannot find by itself: behind `paxosctl serve` or `sh -c`, or beside the plan.
        let code = built_in.text.lines().filter(|line| !line.starts_with('#'));
        let code = code.filter(|line| !line.contains("node table") && !line.contains("{node:"));
        let words = code.flat_map(|line| line.split([' ', '"', '\'']));
        let hidden = words.filter(|word| {
            ["python3", "node", "psql", "redis-cli"].contains(word) || word.starts_with("./")
        });
        let hidden = hidden.map(|word| word.trim_matches(['.', ':']).to_owned());
        for program in hidden.chain(imported_modules(built_in.text)) {
            let mut needs = description.needs.iter();
            let is_needed = needs.any(|need| need.program.ends_with(&program));
            assert!(is_needed, "{name} does not need {program}");
        }
    }
}

/// `PATH` holds only interpreters that find no module, so every plan that needs more than `/usr/sbin` and PostgreSQL
/// lacks something.
#[apply(fast!)]
fn built_in_plans_print_the_install_command_of_what_is_missing() {
    let workdir = Workdir::new();
    for interpreter in ["python3", "node"] {
        std::os::unix::fs::symlink("/bin/false", workdir.path().join(interpreter)).expect("a link");
    }
    let mut checked = 0;
    for (built_in, description) in built_in_descriptions() {
        let needs = description.needs.iter();
        let mut missing = needs.filter(|need| {
            let program = &need.program;
            let is_local = program.starts_with("./") || program.contains("/nats-2.14/");
            is_local || program.contains(':') || program == "redis-server"
        });
        let Some(need) = missing.next() else { continue };
        // Up to the first path, which depends on the working directory.
        let install = need.install.as_ref().expect("an install command");
        let install = install.split(" /").next().expect("a first part");
        for command in ["run", "crash"] {
            if command == "crash" && !built_in.name.starts_with("stores/") {
                continue;
            }
            let mut command = workdir.command(&[command, built_in.name]);
            let child = command.env("PATH", workdir.path()).spawn();
            let output = wait_for_exit(child.expect("paxosctl starts"));
            let printed = &output.expect_code(3).stderr;
            assert!(printed.contains(install), "{}: {printed}", built_in.name);
        }
        checked += 1;
    }
    assert!(checked >= 20, "only {checked} plans");
}

#[apply(fast!)]
fn a_module_is_looked_for_where_the_servers_look() {
    require(&[Need::Program("python3")]);
    let workdir = Workdir::new();
    workdir.write_file("own_module.py", "");
    let warnings = |env: &str| {
        let description = format!(
            "version: 1\nneeds: {{\"python3:json\": a, \"python3:own_module\": \"get it into {{here}}\"}}\n\
             servers: {{start: sleep 9, ready: {{tcp: 1}}, env: {{{env}}}}}\nclients: {{speaks: redis}}\n"
        );
        workdir.write_file("kv.yaml", &description);
        let output = workdir.run(&["system", "check", "kv.yaml"]);
        output.expect_code(0).stderr.clone()
    };
    let printed = warnings("A: b");
    assert!(printed.contains("get it into /"), "{printed}");
    assert!(!printed.contains("json"), "{printed}");
    assert_eq!(warnings("PYTHONPATH: \"{here}\""), "");
}

#[apply(slow!)]
fn a_stream_that_a_client_creates_again_is_named() {
    require(&[Need::Disks, Need::Program("nats-server")]);
    let workdir = Workdir::new();
    let plan = "version: 1
system:
  servers: {start: 'nats-server -js -sd {dir}/js', ready: {speaks: nats}}
  clients: {speaks: nats}
  workloads: [set]
  claims: durable
cluster: {servers: 1}
traffic: [{at: 0s, for: 3s, load: {clients: 1, rate: 20/s, mix: {add: 1}}}]
faults: [{when: {acked: 1}, wipe: s1, restart_after: 10ms}]
settle: 5s
";
    workdir.write_file("plan.yaml", plan);
    let output = workdir.run(&["run", "plan.yaml", "--out", "out"]);
    let expected = "the stream paxosctl_set had vanished";
    assert!(output.stderr.contains(expected), "{}", output.stderr);
    let checked = workdir.run(&["check", "out", "--report=json"]);
    assert!(checked.stdout.contains(expected), "{}", checked.stdout);
}

#[apply(slow!)]
fn a_postgres_replica_reconnects_after_a_peer_died_during_the_handshake() {
    require(&[Need::AllTests, Need::Hosts, Need::Program("psql")]);
    let workdir = Workdir::new();
    let plan = "version: 1
system: postgres
cluster: {servers: 3}
traffic: [{at: 0s, for: 5s, load: {clients: 1, rate: 10/s}}]
faults:
  - {at: 1s, pause: s3, for: 3s}
  - {at: 1s, kill: s1, restart_after: 3s}
  - {at: 2800ms, partition: 's3 | rest', for: 1s}
  - {at: 3s, kill: s3, restart_after: 500ms}
settle: 60s
";
    workdir.write_file("plan.yaml", plan);
    let output = workdir.run(&["run", "plan.yaml", "--report=json"]);
    let result: serde_json::Value = serde_json::from_str(&output.stdout).expect("JSON");
    let mut checks = result["checks"].as_array().expect("checks").iter();
    let settled = checks.find(|check| check["property"] == "settled");
    assert_eq!(settled.expect("the check")["outcome"], "holds", "{result}");
}
