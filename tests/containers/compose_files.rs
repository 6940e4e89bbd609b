//! Compose projects on the command line: locally built images, several files, and services that are left out.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::json;

use crate::harness::{Need, require};
use crate::support::image_user::ImageUser;
use crate::support::images::{Compression, Layer, TestImage};
use crate::support::registry::{Engine, Registry};
use crate::support::wait_for_exit;

/// A user with a private image cache and private engine sockets. Stops its clusters on drop.
struct Fixture(ImageUser);

impl Fixture {
    fn new(compose: &str) -> Fixture {
        let user = ImageUser::new();
        user.workdir.write_file("compose.yml", compose);
        Fixture(user)
    }

    /// Runs a command that must exit with `code`, and returns stdout and stderr. `line` is split at spaces.
    #[track_caller]
    fn run(&self, line: &str, code: i32) -> String {
        let command = self.0.workdir.command(&line.split(' ').collect::<Vec<_>>());
        let output = wait_for_exit(self.0.isolate(command).spawn().expect("paxosctl starts"));
        output.expect_code(code);
        output.stdout + &output.stderr
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path(name)).expect("a file")
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.0.workdir.run(&["down", "--all"]);
    }
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no `{part}` in:\n{text}");
    }
}

/// An image that is healthy at once, and whose `/version` holds the text.
fn server(version: &str) -> TestImage {
    TestImage::busybox()
        .layer(Layer::new().file("version", version))
        .with("Cmd", json!(["sleep", "1000"]))
        .with(
            "Healthcheck",
            json!({"Test": ["CMD", "true"], "Interval": 50_000_000}),
        )
}

#[apply(fast!)]
fn unbuilt_image_is_refused_with_the_command_that_builds_it() {
    let compose = "name: shop\nservices: {kv1: {build: .}, kv2: {build: .}}";
    let fixture = Fixture::new(compose);
    Engine::start(&fixture.0.path("docker.sock"));
    let hints = [
        "`shop-kv1`, `shop-kv2`",
        "docker compose build kv1 kv2",
        "--image SERVICE=FILE",
    ];
    assert_has(&fixture.run("up compose.yml -d", 3), &hints);
    fixture.0.workdir.write_file("more.yml", "services: {}");
    assert_has(
        &fixture.run("up -f compose.yml -f more.yml -d", 3),
        &["docker compose -f compose.yml -f more.yml build kv1 kv2"],
    );
}

#[apply(fast!)]
fn system_new_writes_the_options_and_the_login_into_the_description() {
    let fixture = Fixture::new(
        "services:
  db: {image: postgres, profiles: [db], environment: {POSTGRES_PASSWORD: old}}
  web: {image: nginx}
  agent: {image: agent, volumes: ['/var/run/docker.sock:/var/run/docker.sock']}",
    );
    let layer = "services: {db: {environment: {POSTGRES_PASSWORD: new}}}";
    fixture.0.workdir.write_file("test.yml", layer);
    let new = "system new --from compose.yml --from test.yml kv --profile db --without web --image db=./db.tar";
    assert_has(
        &fixture.run(new, 0),
        &["note: the service `agent` is skipped"],
    );
    assert_has(
        &fixture.read("kv.yaml"),
        &[
            "compose: [\"compose.yml\", \"test.yml\"]\nprofiles: [\"db\"]\nwithout: [\"web\"]\n",
            "images: {\"db\": \"./db.tar\"}\n",
            "{speaks: postgres, user: \"postgres\", password: \"new\"}",
        ],
    );
    assert_has(
        &fixture.run("system check kv.yaml", 0),
        &["`agent` is skipped"],
    );
    fixture.run("validate kv-kill.yaml", 0);
    fixture.run("system new other --without web", 2);
}

#[apply(slow!)]
fn exported_plan_with_a_compose_environment_is_private() {
    require(&[Need::Hosts]);
    let fixture =
        Fixture::new("services: {kv: {image: ./kv.tar, environment: {API_KEY: hunter2}}}");
    server("1").save(&fixture.0.path("kv.tar"));
    fixture.run("up compose.yml -d", 0);
    fixture.run("kill s1", 0);
    let path = fixture.0.path("again.yaml");
    // The second export overwrites a file that everyone may read.
    for _ in 0..2 {
        assert_has(
            &fixture.run("plan export -o again.yaml", 0),
            &["secrets in clear text", "mode 0600"],
        );
        assert_has(&fixture.read("again.yaml"), &["hunter2"]);
        let mode = fs::metadata(&path).expect("a file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).expect("a file");
    }
}

#[apply(slow!)]
fn local_build_is_preferred_to_the_registry() {
    require(&[Need::Hosts]);
    let registry = Registry::start();
    let [both, remote] = ["both:1", "remote:1"]
        .map(|name| registry.push(name, &server("registry"), Compression::Plain));
    let fixture = Fixture::new(&format!(
        "name: shop
services:
  kv1: {{build: .}}
  kv2: {{build: .}}
  kv3: {{build: ., image: '{both}'}}
  kv4: {{build: ., image: '{remote}'}}
  kv5: {{build: .}}
  dashboard: {{build: ./dashboard}}"
    ));
    let docker = Engine::start(&fixture.0.path("docker.sock"));
    docker.add_image("shop-kv1:latest", &server("docker"));
    docker.add_image(&both, &server("docker"));
    let podman = Engine::start(&fixture.0.path("podman.sock"));
    podman.add_image("localhost/shop_kv2:latest", &server("podman"));
    server("file").save(&fixture.0.path("kv.tar"));
    let up = "up compose.yml -d --services kv1,kv2,kv3,kv4,kv5 --image kv5=kv.tar";
    assert_has(
        &fixture.run(up, 0),
        &[
            &format!("no local engine has `{remote}`, so the registry's image is used"),
            "`dashboard` is skipped",
            "docker compose build dashboard",
        ],
    );
    let versions = ["s1", "s2", "s3", "s4", "s5"]
        .map(|node| fixture.run(&format!("exec {node} -- cat /version"), 0));
    assert_eq!(versions, ["docker", "podman", "docker", "registry", "file"]);
    assert!(registry.requests_matching("/both/").is_empty());
    fixture.run("down", 0);

    // The registry's image is cached now, and still not used.
    let never = format!("services: {{kv: {{build: ., image: '{remote}', pull_policy: never}}}}");
    fixture.0.workdir.write_file("compose.yml", &never);
    assert_has(
        &fixture.run("up compose.yml -d", 3),
        &["docker compose build kv"],
    );
}

#[apply(costly!)]
fn run_reaches_servers_on_different_ports_and_repeats_a_given_image() {
    require(&[Need::Hosts]);
    let fixture = Fixture::new(
        "services:
  redis1:
    build: .
    command: redis-server /redis.conf --port 7001
    configs: [redis.conf]
  redis2:
    build: .
    command: redis-server /redis.conf --port 7002 --replicaof redis1 7001
    configs: [redis.conf]
configs:
  redis.conf: {content: \"protected-mode no\\nrepl-diskless-sync-delay 0\\n\"}",
    );
    let redis = TestImage::redis();
    redis.save(&fixture.0.path("redis.tar"));
    fixture.run("system new kv --from compose.yml", 0);
    // Without persistence, killing both servers loses the writes, so the report has the command that repeats the run.
    let plan = "version: 1\nsystem: kv.yaml\ncluster: {servers: 2}\n\
                traffic: [{at: 0s, for: 2s, load: {clients: 2, rate: 50/s}}]\n\
                faults: [{when: {acked: 10}, kill: 's1,s2', restart_after: 100ms}]";
    fixture.0.workdir.write_file("plan.yaml", plan);
    let description = fixture.read("kv.yaml");
    assert_has(&description, &["port: 7001", "only: {s2: {port: 7002}}"]);
    let ready = "\nservers: {services: [redis1, redis2], ready: {speaks: redis}}";
    let description = description.replace("\nservers: [\"redis1\", \"redis2\"]", ready);
    fixture.0.workdir.write_file("kv.yaml", &description);
    let run = "run plan.yaml --seed 1 --image redis1,redis2=redis.tar";
    let again = format!("redis.tar@{}", redis.id());
    assert_has(&fixture.run(run, 1), &["redis1,redis2=/", &again]);
}

#[apply(slow!)]
fn local_image_without_build_is_preferred_to_the_registry() {
    require(&[Need::Hosts]);
    let registry = Registry::start();
    let [both, remote, always] = ["both:1", "remote:1", "always:1"]
        .map(|name| registry.push(name, &server("registry"), Compression::Plain));
    let fixture = Fixture::new(&format!(
        "services:
  kv1: {{image: '{both}'}}
  kv2: {{image: '{remote}'}}
  kv3: {{image: '{always}', pull_policy: always}}
  kv4: {{image: '{both}'}}"
    ));
    let docker = Engine::start(&fixture.0.path("docker.sock"));
    docker.add_image(&both, &server("docker"));
    docker.add_image(&always, &server("docker"));
    server("file").save(&fixture.0.path("kv.tar"));
    fixture.run("system new kv --from compose.yml", 0);
    let output = fixture.run("up kv-kill.yaml -d --image kv4=kv.tar", 0);
    assert_has(&output, &[&format!("the local engine's image `{both}`")]);
    assert!(!output.contains("no local engine"), "{output}");
    let versions = ["s1", "s2", "s3", "s4"]
        .map(|node| fixture.run(&format!("exec {node} -- cat /version"), 0));
    assert_eq!(versions, ["docker", "registry", "registry", "file"]);
}

#[apply(fast!)]
fn system_check_reports_a_workload_that_the_client_lacks() {
    let fixture = Fixture::new("services: {db: {image: mariadb}}");
    for (workloads, code) in [("set", 2), ("register, set", 0)] {
        let description = format!(
            "version: 1\ncompose: compose.yml\nservers: db\nclients: {{speaks: mariadb}}\nworkloads: [{workloads}]"
        );
        fixture.0.workdir.write_file("kv.yaml", &description);
        assert_has(
            &fixture.run("system check kv.yaml", code),
            &["does not support the set workload"],
        );
    }
}
