//! Rolling upgrades of servers without an image: variables, their secrets, and programs that are no executables.

use std::fs;
use std::path::Path;

use paxosctl_engine::plan::{self, emit};

use crate::harness::{Need, require};
use crate::support::{Workdir, wait_for_exit};

/// Serves the directory of its release, and logs that with its variables at each start.
const SERVER: &str = "echo \"started $(cat $1/index.html) $MODE $TOKEN $DB_PASSWORD\"\n\
                      exec busybox httpd -f -p 7000 -h $1\n";

fn project(description: &str, plan: &str) -> Workdir {
    require(&[Need::Hosts, Need::Program("busybox"), Need::Program("curl")]);
    let workdir = Workdir::new();
    workdir.write_file("server.sh", SERVER);
    for release in ["v1", "v2"] {
        fs::create_dir(workdir.path().join(release)).expect("a directory");
        workdir.write_file(&format!("{release}/index.html"), release);
    }
    let description = format!(
        "version: 1
servers: {{count: 1, start: 'sh {{here}}/server.sh {{program:./v1}}', ready: {{tcp: 7000}}, env: {{MODE: plain}}}}
load: curl -fs -o /dev/null {{servers:7000}}
checks: 'true'
{description}"
    );
    workdir.write_file("web.yaml", &description);
    let traffic = "traffic: [{at: 0s, for: 5s, load: {clients: 1, rate: 3/s}}]";
    let plan = format!("version: 1\nsystem: web.yaml\n{traffic}\n{plan}");
    workdir.write_file("plan.yaml", &plan);
    workdir
}

fn read(workdir: &Workdir, file: &str) -> String {
    fs::read_to_string(workdir.path().join(file)).expect(file)
}

/// What s1 logged at each of its starts in the run.
fn starts(workdir: &Workdir) -> Vec<String> {
    let log = read(workdir, "run/nodes/s1/output.log");
    let starts = log.lines().filter_map(|line| line.strip_prefix("started "));
    Vec::from_iter(starts.map(|line| line.trim().to_owned()))
}

#[apply(slow!)]
fn changes_accumulate_until_a_release_replaces_them() {
    let workdir = project(
        "previous: {env: {MODE: legacy}}",
        "release: previous
faults:
  - {at: 1s, restart: {node: s1, env: {TOKEN: '{name}'}}}
  - {at: 2s, restart: {node: s1, program: ./v2}}
  - {at: 3s, kill: s1, restart_after: 100ms}
  - {at: 4s, restart: {node: s1, program: '{current}'}}",
    );
    workdir.simulate("plan.yaml --out run").expect_code(0);
    let expected = [
        "v1 legacy",
        "v1 legacy s1",
        "v2 legacy s1",
        "v2 legacy s1",
        "v1 plain",
    ];
    assert_eq!(starts(&workdir), expected);
    workdir.run(&["check", "run"]).expect_code(0);
}

#[apply(slow!)]
fn the_secrets_of_a_restart_are_required_and_masked() {
    let (secret, literal) = ("rotated-at-noon", "written-in-the-plan");
    let env = format!("{{TOKEN: '{{secret:NEW_TOKEN}}', DB_PASSWORD: {literal}}}");
    let faults = format!("faults: [{{at: 1s, restart: {{node: s1, env: {env}}}}}]");
    let workdir = project("", &faults);
    let refused = workdir.run(&["run", "plan.yaml"]);
    let message = refused.expect_code(3).stdout.clone() + &refused.stderr;
    assert!(message.contains("NEW_TOKEN is not set"), "{message}");

    let mut command = workdir.command(&["run", "plan.yaml", "--sim", "--out", "run"]);
    let output = wait_for_exit(command.env("NEW_TOKEN", secret).spawn().expect("it starts"));
    let warning = "keep a literal password";
    assert!(
        output.expect_code(0).stderr.contains(warning),
        "{}",
        output.stderr
    );
    let masked = |text: &str| "*".repeat(text.len());
    let expected = format!("v1 plain {} {}", masked(secret), masked(literal));
    assert_eq!(starts(&workdir), ["v1 plain", &expected]);
    let records = ["history.jsonl", "result.json", "report.html"]
        .map(|file| read(&workdir, &format!("run/{file}")));
    for text in records.iter().chain([&output.stdout, &output.stderr]) {
        assert!(!text.contains(secret) && !text.contains(literal), "{text}");
    }
}

#[apply(fast!)]
fn an_impossible_upgrade_is_rejected() {
    for (previous, upgrade, error) in [
        ("", "image: 'web:2'", "does not run from an image"),
        ("", "env: {}", "`env` sets no variable"),
        ("", "env: {PEER: '{s9.ip}'}", "s9"),
        (
            "previous: {image: 'web:1'}",
            "env: {A: b}",
            "does not run from an image",
        ),
        (
            "previous: {downgrade: true}",
            "env: {A: b}",
            "needs `program`, `image` or `env`",
        ),
    ] {
        let faults = format!("faults: [{{at: 1s, restart: {{node: s1, {upgrade}}}}}]");
        let output = project(previous, &faults).run(&["validate", "plan.yaml"]);
        assert!(
            output.expect_code(2).stderr.contains(error),
            "{}",
            output.stderr
        );
    }
}

#[apply(fast!)]
fn a_written_plan_keeps_its_upgrades() {
    let previous = "previous: {image: ./1.tar, env: {URL: a/b}}";
    let inline = "version: 1, servers: {image: 'web:2', stop_grace_period: 90s}, load: 'true', checks: 'true'";
    for system in [inline, "use: redis, image: 'redis:8'"] {
        let text = format!(
            "version: 1
system: {{{system}, {previous}}}
cluster: {{servers: 3}}
release: previous
traffic: [{{at: 0s, for: 2s, load: {{clients: 1}}}}]
faults: [{{at: 1s, restart: {{node: s1, image: ./3.tar, env: {{A: 'x=y, z', B: '{{s2.ip}}', C: ''}}}}}}]"
        );
        let parse = |path: &str, text: &str| {
            plan::parse(Path::new(path), text).unwrap_or_else(|errors| panic!("{errors}"))
        };
        let original = parse("/project/plan.yaml", &text);
        assert_eq!(original.upgrades()[1].env["URL"], "a/b");
        let written = parse("/elsewhere/plan.yaml", &emit::yaml(&original));
        let json = serde_json::to_string(&original).expect("JSON");
        for copy in [written, serde_json::from_str(&json).expect("a plan")] {
            assert_eq!(copy.upgrades(), original.upgrades());
            let grace_period = original.system.longest_grace_period();
            assert_eq!(copy.system.longest_grace_period(), grace_period);
        }
    }
}

#[apply(slow!)]
fn a_directory_does_not_replace_an_executable() {
    let workdir = project("", "faults: [{at: 1s, restart: {node: s1, program: ./v2}}]");
    workdir.write_script("web", "#!/bin/sh\nexec busybox httpd -f -p 7000\n");
    let description = read(&workdir, "web.yaml");
    let description = description.replace("sh {here}/server.sh {program:./v1}", "./web");
    workdir.write_file("web.yaml", &description);
    let output = workdir.run(&["run", "plan.yaml"]);
    let message = output.expect_code(3).stdout.clone() + &output.stderr;
    assert!(message.contains("it is a directory"), "{message}");
}

#[apply(costly!)]
fn only_a_migration_that_expands_the_schema_spares_the_running_release() {
    require(&[Need::Hosts, Need::Program("psql"), Need::Program("curl")]);
    for (plan, outcome) in [("migration", "violated"), ("migration-safe", "holds")] {
        let output = Workdir::new().simulate(&format!("postgres/{plan} --seed 1"));
        let result = output.expect_code(0).json();
        let mut checks = result["checks"].as_array().expect("checks").iter();
        let errors = checks.find(|check| check["property"] == "no-server-errors");
        assert_eq!(errors.expect("the check")["outcome"], outcome, "{result}");
    }
}

#[apply(slow!)]
fn a_sidecar_keeps_its_upgrade_when_its_policy_restarts_it() {
    let workdir = project(
        "beside: {worker: {start: 'sh {here}/worker.sh {servers:7000}', ready: {prints: working}, restart_policy: always}}",
        "faults:
  - {at: 500ms, restart: {node: worker, env: {MODE: new}}}
  - {at: 1s, kill: s1, restart_after: 700ms}",
    );
    let script = "echo working $MODE; while curl -fs -o /dev/null $1; do sleep 0.3; done; exit 0";
    workdir.write_file("worker.sh", script);
    workdir.simulate("plan.yaml --out run").expect_code(0);
    let log = read(&workdir, "run/nodes/worker/output.log");
    let starts = Vec::from_iter(log.lines().filter(|line| line.starts_with("working")));
    assert_eq!(starts, ["working", "working new", "working new"]);
}
