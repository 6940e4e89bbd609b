//! Tests of `use`: the rule of merging, parts, paths across directories, and errors.

use std::path::Path;

use super::roles_tests::{expand, plan};
use crate::fault::KINDS;
use crate::plan::project::Project;
use crate::plan::{Plan, PlanErrors, emit, parse};
use crate::system::{Command, Description, ReadinessProbe, builtins};
use crate::workload::Model;

const APP: &str = "app: {count: 2, start: 'app {db:5432} {db.ip}'}";

fn system(plan: &Plan) -> &Description {
    plan.system.description().expect("a description")
}

fn with_roles(roles: &str, rest: &str) -> Plan {
    plan(&format!(" {{roles: {{{roles}}}, load: load}}\n"), rest)
}

fn extended(keys: &str) -> Plan {
    plan(&format!(" {{use: {keys}}}\n"), "cluster: {servers: 3}")
}

fn line(plan: &Plan, node: &str, Command(args): &Command) -> String {
    expand(plan, node, &args.join(" "))
}

fn start(plan: &Plan, node: &str) -> String {
    line(plan, node, &system(plan).server_spec(node).start[0].command)
}

/// Writes these files, and parses the last as a plan.
fn in_dir(dir: &Path, files: &[(&str, &str)]) -> Result<Plan, PlanErrors> {
    for (name, text) in files {
        let path = dir.join(name);
        std::fs::create_dir_all(path.parent().expect("a directory")).expect("it is made");
        std::fs::write(path, format!("version: 1\n{text}\n")).expect("it is written");
    }
    let (name, text) = files.last().expect("a plan");
    parse(&dir.join(name), &format!("version: 1\n{text}\n"))
}

#[test]
fn maps_are_merged_and_null_removes() {
    let plan = extended(
        "etcd, do: {backup: save, defrag: ~, compact: {safe: leader}}, leader: {run: who}, \
         clients: {reads: serializable}, servers: {ready: {tcp: 1}}, workloads: [set], arguments: --x",
    );
    let etcd = system(&plan);
    let has = |action| etcd.steps.contains_key(action);
    assert!(has("backup") && has("compact") && has("add") && !has("defrag"));
    assert_eq!(etcd.leader.as_ref().expect("a probe").run.0, ["who"]);
    let client = etcd.client.0.join(" ");
    assert!(client.contains("--reads serializable --talk-to own"));
    assert_eq!(etcd.servers.ready, [ReadinessProbe::Tcp(1)]);
    assert_eq!(plan.workload, Model::Set);
    assert!(start(&plan, "s1").ends_with("--initial-cluster-state new --x"));
    let replaced = extended("etcd, clients: {run: own}");
    assert_eq!(system(&replaced).client.0, ["own"]);
}

#[test]
fn an_added_load_is_the_default_workload() {
    assert_eq!(extended("postgres, load: bench").workload, Model::Commands);
}

#[test]
fn a_part_numbers_its_own_servers() {
    let db = "db: {use: postgres, count: 2, only: {s2: {start: 'two {i} {name} s1 s3://x a/s1 {servers:1} {hosts} {app.ip}'}}}";
    let plan = with_roles(&format!("{APP}, {db}"), "");
    let spec = |node| system(&plan).server_spec(node);
    assert_eq!(start(&plan, "s1"), "app ip3:5432,ip4:5432 ip3");
    assert_eq!(spec("s3").prepare[0].0[0], "initdb");
    assert!(line(&plan, "s4", &spec("s4").prepare[0]).starts_with("pg_basebackup --host ip3 "));
    assert_eq!(spec("s4").after.as_deref(), Some("s3"));
    assert_eq!(
        start(&plan, "s4"),
        "two 2 s4 s3 s3://x a/s1 ip3:1,ip4:1 ip3,ip4 ip1"
    );
    assert_eq!(Vec::from_iter(spec("s1").waits_for.into_keys()), ["db"]);
    assert_eq!(plan.layout().client_servers(), ["s1", "s2"]);
}

#[test]
fn parts_keep_apart_and_can_be_resized() {
    let roles = format!("kv: {{use: etcd}}, db: {{use: patroni, count: 2, after: kv}}, {APP}");
    let system_keys = format!(" {{servers: {{env: {{A: b}}}}, roles: {{{roles}}}, load: load}}\n");
    let plan = plan(&system_keys, "cluster: {roles: {kv: 3, db-etcd: 1}}");
    assert_eq!(
        plan.layout().summary().expect("roles"),
        "kv s1-s3, db s4-s5, db-etcd s6, app s7-s8"
    );
    assert!(start(&plan, "s1").contains("s2=http://ip2:2380,s3=http://ip3:2380 "));
    assert!(start(&plan, "s6").contains("--initial-cluster s6=http://ip6:2380 "));
    let spec = |node| system(&plan).server_spec(node);
    assert!(expand(&plan, "s4", &spec("s4").files[0].text).contains("hosts: \"ip6:2379\""));
    let awaited = Vec::from_iter(spec("s4").dependencies().map(|(node, _)| node.clone()));
    assert_eq!(awaited, ["kv", "db-etcd"]);
    assert!(spec("s1").env.is_empty() && spec("s7").env.contains_key("A"));
}

#[test]
fn a_taken_name_gets_the_name_of_the_part() {
    let plan = with_roles("db: {use: postgres}, old: {use: postgres}", "");
    let actions = &system(&plan).operator.actions;
    assert_eq!(actions["vacuum"].role.as_deref(), Some("db"));
    assert_eq!(actions["old-vacuum"].role.as_deref(), Some("old"));
}

#[test]
fn a_system_survives_only_what_its_parts_survive() {
    let claims = |part: &str, name: &str| {
        let plan = with_roles(&format!("db: {{use: {part}}}, {APP}"), "");
        let kind = KINDS.iter().find(|kind| kind.name == name).expect(name);
        system(&plan).survives.claims(kind, false)
    };
    assert!(claims("postgres", "power_off") && claims("redis", "kill"));
    assert!(!claims("redis", "power_off"));
}

#[test]
fn every_built_in_system_is_a_part_that_can_be_written_out() {
    for builtin in builtins() {
        let db = format!("db: {{use: {}}}", builtin.name);
        let plan = with_roles(&format!("{APP}, {db}"), "");
        let written = parse(Path::new("/other/plan.yaml"), &emit::yaml(&plan));
        let written = written.unwrap_or_else(|errors| panic!("{errors}"));
        assert_eq!(written.system, plan.system, "{}", builtin.name);
    }
}

#[test]
fn paths_start_at_the_file_that_has_them() {
    let dir = tempfile::tempdir().expect("a directory");
    let root = dir.path().canonicalize().expect("it exists");
    let files = [
        (
            "db/kv.yaml",
            "servers: {start: './kv {here}/conf', ready: {tcp: 1}}",
        ),
        ("db/more.yaml", "use: kv.yaml\narguments: --more"),
        (
            "shop.yaml",
            "roles: {db: {use: db/more.yaml}}\nload: ./load",
        ),
        (
            "plans/p.yaml",
            "system: {use: ../shop.yaml, checks: {own: ./check}}",
        ),
    ];
    std::fs::create_dir(root.join(".git")).expect("a repository");
    let plan = in_dir(&root, &files).unwrap_or_else(|errors| panic!("{errors}"));
    let portable = Project::of(&plan).expect("a project").portable(&Plan {
        source: emit::yaml(&plan),
        ..plan.clone()
    });
    let moved = parse(&root.join("elsewhere/kept.yaml"), &portable);
    for plan in [plan, moved.unwrap_or_else(|errors| panic!("{errors}"))] {
        let shop = system(&plan);
        let line = start(&plan, "s1");
        let kv = line.split(' ').take(2);
        let commands = shop.commands.named.iter().map(|named| &*named.run.0[0]);
        let paths = Vec::from_iter(kv.chain(commands).map(|path| shop.program(path)));
        let expected = ["db/kv", "db/conf", "load", "plans/check"];
        assert_eq!(
            paths,
            expected.map(|path| root.join(path).display().to_string())
        );
        assert!(line.ends_with(" --more"));
    }
}

#[test]
fn errors_point_into_the_file_that_has_them() {
    let dir = tempfile::tempdir().expect("a directory");
    for (shop, file, line, message) in [
        (
            "roles:\n  db: {use: postgress}",
            "shop.yaml",
            3,
            "unknown system",
        ),
        (
            "roles:\n  db: {use: bad.yaml}",
            "bad.yaml",
            4,
            "unknown placeholder `{adr}`",
        ),
        (
            "roles:\n  db:\n    use: etcd\n    cuont: 1",
            "shop.yaml",
            5,
            "unknown key `cuont`",
        ),
        (
            "roles:\n  db:\n    use: etcd\n    load: x",
            "shop.yaml",
            5,
            "a role cannot have `load`",
        ),
        (
            "roles:\n  db: {use: etcd, after: app}",
            "shop.yaml",
            3,
            "unknown role `app`",
        ),
        (
            "roles:\n  db: {use: shop.yaml}",
            "shop.yaml",
            3,
            "nested more than",
        ),
        ("use: shop.yaml", "shop.yaml", 2, "nested more than"),
        (
            "use: etcd\ndo:\n  compact: {safe: never}",
            "shop.yaml",
            4,
            "`never`",
        ),
        (
            "use: etcd\nabout: a\nabout: b",
            "shop.yaml",
            4,
            "duplicate key",
        ),
        (
            "roles: {db: {use: etcd}}",
            "plan.yaml",
            4,
            "neither `clients` nor `load`",
        ),
    ] {
        let size = if shop.starts_with("use") { 3 } else { 1 };
        let plan = format!(
            "system: shop.yaml\ncluster: {{servers: {size}}}\ntraffic: [{{at: 0s, for: 1s, load: {{clients: 1}}}}]"
        );
        let load = if file == "plan.yaml" { "" } else { "load: x" };
        let files = [
            ("bad.yaml", "servers:\n  ready: {tcp: 1}\n  start: kv {adr}"),
            ("shop.yaml", &format!("{shop}\n{load}")),
            ("plan.yaml", &plan),
        ];
        let errors = in_dir(dir.path(), &files).expect_err(shop);
        let [error] = &errors.errors[..] else {
            panic!("{errors}");
        };
        let is_right = error.file.ends_with(file) && error.line == line;
        assert!(is_right && error.message.contains(message), "{errors}");
    }
}
