//! The login and TLS keys of system descriptions and plans, in whole runs.

use std::fs;
use std::path::Path;

use super::access::with_certificates;
use crate::harness::{Need, require};
use crate::support::image_user::ImageUser;
use crate::support::images::TestImage;
use crate::support::{Output, Workdir, wait_for_exit};

const PASSWORD: &str = "hunter-2";
const REPORTS: &str =
    "--report junit=out/junit.xml --report markdown=out/summary.md --report json=out/result.json";

/// Writes a description of one Redis server, which logs its password, with these further keys.
fn describe(workdir: &Workdir, options: &str, rest: &str) {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let start = format!(
        "echo password is {PASSWORD}; exec redis-server --requirepass {PASSWORD} {options}"
    );
    let text = format!(
        "version: 1\nworkloads: [set]\nclaims: durable\nservers:\n  start: sh -c '{start}'\n{rest}\n"
    );
    workdir.write_file("kv.yaml", &text);
}

/// Runs a plan, and asserts that the password is in nothing but the saved copies of the plan.
fn run(workdir: &Workdir, system: &str, rest: &str) -> Output {
    let plan = format!(
        "version: 1\nsystem: {system}\ncluster: {{servers: 1}}\n\
         traffic: [{{at: 0s, for: 1500ms, load: {{clients: 2, rate: 100/s}}}}]\n{rest}"
    );
    workdir.write_file("plans/plan.yaml", &plan);
    let mut command = workdir.shell(&format!(
        "mkdir -p out; paxosctl run plans/plan.yaml {REPORTS}"
    ));
    let output = wait_for_exit(command.env("KV_PASSWORD", PASSWORD).spawn().unwrap());
    assert!(!format!("{output:?}").contains(PASSWORD), "{output:?}");
    for dir in ["out", ".paxosctl"] {
        assert_no_password(&workdir.path().join(dir));
    }
    output
}

fn assert_no_password(dir: &Path) {
    for entry in fs::read_dir(dir).unwrap().flatten() {
        let kind = entry.file_type().unwrap();
        if kind.is_dir() {
            assert_no_password(&entry.path());
        } else if kind.is_file() && !entry.file_name().to_string_lossy().starts_with("plan.") {
            let bytes = fs::read(entry.path()).unwrap();
            assert!(
                !String::from_utf8_lossy(&bytes).contains(PASSWORD),
                "{entry:?}"
            );
        }
    }
}

#[apply(slow!)]
fn clients_and_probes_log_in_over_tls_with_a_plans_overrides() {
    let workdir = with_certificates();
    let tls = "--port 0 --tls-port 6379 --tls-cert-file {here}/server.pem --tls-key-file {here}/server.key \
               --tls-ca-cert-file {here}/ca.pem";
    let rest = "  ready: {speaks: redis}\nleader: {speaks: redis}\n\
                clients: {speaks: redis, password: outdated, tls: {ca: other.pem}}";
    describe(&workdir, tls, rest);
    let system = "{use: ../kv.yaml, password: \"{secret:KV_PASSWORD}\", \
                  tls: {ca: ../ca.pem, cert: ../client.pem, key: ../client.key}}";
    run(&workdir, system, "").expect_code(0);
}

#[apply(slow!)]
fn the_report_of_a_violation_does_not_show_the_password() {
    let workdir = Workdir::new();
    describe(
        &workdir,
        "",
        "  ready: {tcp: 6379}\nclients: {speaks: redis}",
    );
    let system = format!("{{use: ../kv.yaml, password: {PASSWORD}}}");
    let kill = "settle: 1s\nfaults: [{at: 1s, kill: s1, restart_after: 100ms}]";
    run(&workdir, &system, kill).expect_code(1);
}

#[apply(slow!)]
fn an_unset_variable_inside_a_password_is_named() {
    let workdir = Workdir::new();
    let rest = "  ready: {tcp: 6379}\nclients: {speaks: redis, password: 'x-{secret:KV_UNSET}'}";
    describe(&workdir, "", rest);
    let printed = format!("{:?}", run(&workdir, "../kv.yaml", "").expect_code(3));
    assert!(printed.contains("KV_UNSET is not set"), "{printed}");
}

#[apply(slow!)]
fn a_refused_login_ends_the_run_without_a_verdict() {
    for (probes, who) in [
        ("  ready: {tcp: 6379}", "was denied access"),
        (
            "  ready: {tcp: 6379}\nleader: {speaks: redis}",
            "the leader query",
        ),
        ("  ready: {speaks: redis}", "the readiness request of s1"),
    ] {
        let workdir = Workdir::new();
        let clients = format!("clients: {{speaks: redis, user: ann, password: {PASSWORD}}}");
        describe(&workdir, "", &format!("{probes}\n{clients}"));
        let output = run(&workdir, "../kv.yaml", "");
        let printed = format!("{:?}", output.expect_code(3));
        for expected in [who, "login refused: WRONGPASS"] {
            assert!(printed.contains(expected), "{printed}");
        }
    }
}

#[apply(slow!)]
fn with_compose_clients_get_their_own_variables_and_the_servers() {
    require(&[Need::Hosts]);
    let user = ImageUser::new();
    TestImage::busybox().save(&user.path("box.tar"));
    let compose = "services: {kv: {image: ./box.tar, command: httpd -f -p 7000}}";
    user.workdir.write_file("compose.yml", compose);
    let description = "version: 1\ncompose: compose.yml\nservers: {services: [kv], env: {A: a}}\nworkloads: [set]\nclaims: durable\n\
                       clients: {run: \"sh -c 'echo got $A $B $PAXOSCTL_USER >&2'\", env: {B: b}, user: ann}";
    user.workdir.write_file("kv.yaml", description);
    let check = user
        .workdir
        .command(&["system", "check", "--try", "kv.yaml"]);
    let output = wait_for_exit(
        user.isolate(check)
            .env("TMPDIR", user.workdir.path())
            .spawn()
            .unwrap(),
    );
    assert!(format!("{output:?}").contains("got a b ann"), "{output:?}");
}

#[apply(fast!)]
fn a_key_that_the_client_would_ignore_is_rejected() {
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        "version: 1\nsystem: {use: etcd, database: shop}\ncluster: {servers: 1}\n",
    );
    let output = workdir.run(&["validate", "plan.yaml"]);
    let printed = format!("{:?}", output.expect_code(2));
    assert!(
        printed.contains("the etcd client has no `database`"),
        "{printed}"
    );
}
