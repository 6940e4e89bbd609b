//! The plans for external systems, against the real programs. Each plan states the violations that it expects, so all
//! must end with exit code 0.

use std::fs;
use std::path::Path;

use paxosctl_chaos::plan;

use crate::harness::{Kind, Need, Test, Tests, require, skip, unavailable};
use crate::plans::plans_in;
use crate::support::Place;

/// Systems that CI installs.
const REQUIRED: [&str; 5] = ["etcd", "nats", "postgres", "redis", "sqlite"];

/// Systems that are tested only where they are installed, because they are large.
pub const OPTIONAL: [&str; 3] = ["galera", "rabbitmq", "zookeeper"];

/// Prefixes of plans that take a minute each, or show a bug that later versions fixed.
const MANUAL: [&str; 4] = [
    "etcd/lease",
    "nats/max-age",
    "nats/split-brain",
    "redis/sentinel-",
];

inventory::submit!(Tests(|| {
    let mut tests = Vec::new();
    for system in REQUIRED.into_iter().chain(OPTIONAL) {
        for (mut name, path) in plans_in(system) {
            if MANUAL.iter().any(|prefix| name.starts_with(prefix)) {
                name.insert_str(0, "manual_");
            }
            let body = move || passes(&path, REQUIRED.contains(&system));
            tests.push(Test::new(module_path!(), &name, Kind::Paced, body));
        }
    }
    tests
}));

fn passes(path: &Path, is_required: bool) {
    require(&[Need::Hosts]);
    if plan::load(path).expect("a plan").needs_disks() {
        require(&[Need::Disks]);
    }
    if let Some(program) = missing_local_program(path) {
        skip(&format!("{program} beside the plan"));
    }
    let output = Place::new().run(&["run", path.to_str().expect("a UTF-8 path")]);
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
    let mut words = text.split_whitespace();
    let missing = words.find(|word| word.starts_with("./") && !dir.join(word).exists());
    missing.map(str::to_owned)
}

/// Each operation of each workload once, before and after a restart.
#[apply(slow!)]
fn known_systems_do_all_workloads_that_they_name() {
    for (system, program) in [
        ("etcd", "etcd"),
        ("postgres", "psql"),
        ("redis", "redis-sentinel"),
    ] {
        require(&[Need::Hosts, Need::Program(program)]);
        let place = Place::new();
        place.file("it.yaml", &place.run(&["system", "show", system]).stdout);
        place
            .run(&["system", "check", "--try", "it.yaml"])
            .expect_code(0);
    }
}
