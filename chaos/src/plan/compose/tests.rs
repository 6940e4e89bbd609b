//! Tests of realistic Compose files, and of the errors for unsupported features.

use std::fs;
use std::path::Path;

use tempfile::TempDir;

use super::project_tests::with_values;
use crate::plan::{Plan, PlanErrors, describe_compose, emit, parse, parse_description};
use crate::system::{
    Command, Description, MountMode, MountSource, ReadinessProbe, SidecarLifetime, StartCondition,
    StopSignal, UidMode,
};

const THREE: &str = r#"
version: "3.8"
name: Shop
x-common: &common
  image: kv:${PAXOSCTL_TEST_TAG:-1}
  restart: always
  env_file: [kv.env, {path: none.env, required: false}]
  healthcheck: {test: [CMD-SHELL, "kv ping $$HOSTNAME"], interval: 5s}
  logging: {driver: none}
services:
  kv1:
    <<: *common
    command: >
      kv --peers "kv2, kv3"
      --first
    ports: ["7001:7000"]
    volumes: [one:/data/, ./kv.conf:/etc/kv.conf, "./scripts:/scripts:ro,z", certs:/certs:ro]
    networks: {back: {ipv4_address: 172.20.0.11, aliases: [first.local]}}
    depends_on: {certs: {condition: service_completed_successfully}}
  kv2:
    <<: [*common]
    image: kv:${PAXOSCTL_TEST_NEW}
    entrypoint: [sh, -c]
    command: ['for i in 1; do echo $${i}; done']
    environment: [LEVEL=debug, PAXOSCTL_TEST_NEW, UNSET_IN_TESTS]
    stop_signal: INT
    user: 999
    volumes: [./data2:/data]
    depends_on: [kv1]
  kv3:
    <<: *common
    container_name: third
    environment: {PORT: 7000, FAST: true}
    healthcheck: {disable: true}
    volumes: [{type: volume, source: three, target: /data}, {type: tmpfs, target: /cache}]
    secrets: [token]
    depends_on: {kv1: {condition: service_healthy}}
  certs: {image: tools, volumes: [certs:/out]}
  debug: {build: ., profiles: [debug]}
secrets: {token: {file: ./kv.conf}}
"#;

/// A directory with a Compose file, and the files that [`THREE`] names.
fn project(compose: &str) -> TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    fs::create_dir(dir.path().join("scripts")).expect("a directory");
    for (name, text) in [
        ("compose.yml", compose),
        (".env", "\u{feff}PAXOSCTL_TEST_NEW=2\r\n"),
        ("kv.env", "LEVEL=info\nSIZE='1 {name}'\n"),
        ("kv.conf", ""),
        ("scripts/a.sh", ""),
    ] {
        fs::write(dir.path().join(name), text).expect("a file");
    }
    dir
}

fn parse_compose(dir: &TempDir, more: &str) -> Result<Description, PlanErrors> {
    let text = format!("version: 1\ncompose: compose.yml\nclients: {{speaks: redis}}\n{more}");
    parse_description(&dir.path().join("kv.yaml"), &text)
}

fn unwrap_valid<T>(read: Result<T, PlanErrors>) -> T {
    read.unwrap_or_else(|errors| panic!("{errors}"))
}

fn command(args: &[&str]) -> Command {
    Command(args.iter().map(|arg| (*arg).to_owned()).collect())
}

#[test]
fn crlf_changes_neither_compose_files_nor_env_files() {
    let dir = project(THREE);
    let read = |line_end: &str| {
        let variables = "LEVEL=info\nSIZE=\"1\\n2\" # two lines\n";
        for (name, text) in [("compose.yml", THREE), ("kv.env", variables)] {
            fs::write(dir.path().join(name), text.replace('\n', line_end)).expect("a file");
        }
        with_values(unwrap_valid(parse_compose(
            &dir,
            "servers: [kv1, kv2, kv3]",
        )))
    };
    assert_eq!(read("\r\n"), read("\n"));
}

#[test]
fn services_become_servers_with_all_their_settings() {
    let dir = project(THREE);
    let system = with_values(unwrap_valid(parse_compose(
        &dir,
        "servers: [kv1, kv2, kv3]",
    )));
    assert_eq!(
        (system.fixed_server_count(), system.crash.servers),
        (Some(3), 3)
    );
    assert_eq!(system.needs, []);
    let [s1, s2, s3] = ["s1", "s2", "s3"].map(|server| system.server_spec(server));
    assert_eq!(Vec::from_iter(system.images()), ["kv:1", "kv:2", "tools"]);

    assert_eq!(
        s1.start[0].command,
        command(&["kv", "--peers", "kv2, kv3", "--first"])
    );
    assert_eq!(
        s1.ready,
        [ReadinessProbe::Run(command(&[
            "exec",
            "/bin/sh",
            "-c",
            "kv ping $HOSTNAME"
        ]))]
    );
    assert_eq!(Vec::from_iter(&s1.container.volumes), ["/data"]);
    let mounts = s1.container.mounts.iter().map(|(to, mount)| {
        let from = Path::new(mount.from.path().expect("a path"));
        (
            &**to,
            from.strip_prefix(dir.path()).unwrap_or(from).to_str(),
            mount.mode,
        )
    });
    let expected = [
        ("/certs", Some("certs"), MountMode::Shared),
        ("/etc/kv.conf", Some("kv.conf"), MountMode::Copied),
        ("/scripts", Some("scripts"), MountMode::ReadOnly),
    ];
    assert_eq!(Vec::from_iter(mounts), expected);
    assert_eq!(
        Vec::from_iter(&s1.container.names),
        ["first.local", "kv1", "shop-kv1-1"]
    );
    assert_eq!(s1.container.address, Some([172, 20, 0, 11].into()));
    assert_eq!(
        s1.waits_for,
        [("certs".to_owned(), StartCondition::Ready)].into()
    );

    assert_eq!(s2.container.entrypoint, Some(command(&["sh", "-c"])));
    assert_eq!(
        s2.start[0].command,
        command(&["for i in 1; do echo ${brace}i}; done"])
    );
    let env = s2.env.iter().map(|(name, value)| format!("{name}={value}"));
    assert_eq!(
        Vec::from_iter(env),
        ["LEVEL=debug", "PAXOSCTL_TEST_NEW=2", "SIZE=1 {brace}name}"]
    );
    assert_eq!(
        (s2.stop, s2.container.user.as_deref()),
        (Some(StopSignal::Interrupt), Some("999"))
    );
    assert_eq!(Vec::from_iter(&s2.container.volumes), ["/data"]);
    assert_eq!(
        s2.waits_for,
        [("s1".to_owned(), StartCondition::Started)].into()
    );

    assert_eq!(
        (&s3.start[0].command, &s3.ready[..]),
        (&command(&[]), &[ReadinessProbe::Listens][..])
    );
    assert_eq!((&*s3.env["PORT"], &*s3.env["FAST"]), ("7000", "true"));
    assert_eq!(
        Vec::from_iter(s3.container.mounts.keys()),
        ["/cache", "/run/secrets/token"]
    );
    assert_eq!(s3.container.mounts["/cache"].from, MountSource::Tmpfs);
    assert!(s3.container.names.contains("third"));
    assert_eq!(
        s3.waits_for,
        [("s1".to_owned(), StartCondition::Ready)].into()
    );

    let sidecars = system
        .sidecars
        .iter()
        .map(|(name, service)| (&**name, service.runs));
    assert_eq!(
        Vec::from_iter(sidecars),
        [("certs", Some(SidecarLifetime::Once))]
    );
}

#[test]
fn description_overrides_compose_file_and_round_trips() {
    let dir = project(THREE);
    let more = "servers: {services: [kv3, kv1], ids: many, env: {LEVEL: x}, within: 9s}\n\
                only: {s2: {ready: {tcp: 1}}}\nbeside: {kv2: {runs: once}}";
    let system = unwrap_valid(parse_compose(&dir, more));
    let s2 = system.server_spec("s2");
    assert_eq!(
        (s2.container.hostname.as_deref(), s2.container.ids),
        (Some("kv1"), Some(UidMode::Many))
    );
    assert_eq!(
        (&*s2.env["LEVEL"], s2.ready_within.as_secs(), s2.ready),
        ("x", 9, vec![ReadinessProbe::Tcp(1)])
    );
    assert_eq!(system.sidecars["kv2"].runs, Some(SidecarLifetime::Once));

    let text = format!("version: 1\ncompose: compose.yml\nclients: {{speaks: redis}}\n{more}");
    fs::write(dir.path().join("kv.yaml"), text).expect("a file");
    let plan = |servers| format!("version: 1\nsystem: kv.yaml\ncluster: {{servers: {servers}}}");
    let path = dir.path().join("plan.yaml");
    let read: Plan = unwrap_valid(parse(&path, &plan(2)));
    assert_eq!(
        unwrap_valid(parse(&path, &emit::yaml(&read))).system,
        read.system
    );
    let errors = parse(&path, &plan(3)).expect_err("one too many").errors;
    assert_eq!(
        (errors[0].line, &*errors[0].message),
        (3, "the system has 2 servers, not 3")
    );
}

#[test]
fn replicas_are_servers_of_their_own_with_one_name_in_common() {
    let compose = "name: p\nservices:\n  kv: {image: kv, deploy: {replicas: 3}, volumes: [data:/data]}\n  \
                   s1: {image: web, scale: 2, depends_on: [kv]}";
    let system = unwrap_valid(parse_compose(&project(compose), "servers: kv"));
    let s3 = system.server_spec("s3").container;
    assert_eq!(
        (system.fixed_server_count(), s3.hostname.as_deref()),
        (Some(3), Some("p-kv-3"))
    );
    assert_eq!(Vec::from_iter(&s3.names), ["kv", "p-kv-3"]);
    assert_eq!(
        (Vec::from_iter(&s3.volumes), s3.mounts.len()),
        (vec![&"/data".to_owned()], 0)
    );
    assert_eq!(
        Vec::from_iter(system.sidecars.keys()),
        ["service-s1-1", "service-s1-2"]
    );
    let input = "p-kv-2->kv | (p-kv-1), s1 kvs";
    assert_eq!(
        system.with_server_names(input),
        "s2->s1,s2,s3 | (s1), s1 kvs"
    );
    assert_eq!(system.server_spec("service-s1-2").waits_for.len(), 3);
}

#[test]
fn unsupported_keys_are_rejected_with_line_and_hint() {
    for (line, message, help) in [
        (
            "image: kv\n    ports: [http]",
            "`http` is not a port mapping",
            "8080:80",
        ),
        (
            "image: kv\n    devices: [/dev/kvm]",
            "needs devices of the host",
            "remove the key",
        ),
        (
            "image: kv\n    network_mode: container:a",
            "shares a network namespace",
            "an address for each node",
        ),
        (
            "image: kv\n    comand: x",
            "unknown key `comand`",
            "did you mean `command`?",
        ),
        (
            "image: kv\n    user: ${PAXOSCTL_TEST_NONE:?who}",
            "PAXOSCTL_TEST_NONE is not set: who",
            ".env",
        ),
        (
            "image: kv\n    volumes: [./no.conf:/a]",
            "no.conf does not exist",
            "relative to",
        ),
        (
            "image: kv\n    volumes: [/sys/fs/cgroup:/a]",
            "a system path of the host",
            "remove the mount",
        ),
        (
            "image: kv\n    volumes: [a:data]",
            "`data` is not an absolute path",
            "as /data",
        ),
        (
            "image: kv\n    env_file: no.env",
            "cannot read",
            "relative to",
        ),
        (
            "image: kv\n    depends_on: [kw]",
            "there is no service `kw`",
            "kv",
        ),
        (
            "image: kv\n    healthcheck: {test: [kv, ping]}",
            "begins with CMD",
            "CMD",
        ),
        (
            "image: kv\n    command: kv 'a",
            "unclosed quote",
            "add the closing",
        ),
    ] {
        let dir = project(&format!("services:\n  kv:\n    {line}\n"));
        let errors = parse_compose(&dir, "servers: [kv]").expect_err(line).errors;
        let [error] = &errors[..] else {
            panic!("{line}: {errors:?}");
        };
        assert_eq!(
            (&error.file, error.line),
            (&dir.path().join("compose.yml"), 2 + line.lines().count())
        );
        assert!(error.message.contains(message), "{error}");
        assert!(
            error.help.as_ref().is_some_and(|told| told.contains(help)),
            "{error}"
        );
    }
    let circle = "services: {a: {image: a, depends_on: [b]}, b: {image: b, depends_on: [a]}}";
    let errors = parse_compose(&project(circle), "servers: [a]")
        .expect_err("a circle")
        .errors;
    assert_eq!(
        errors[0].message,
        "s1 is part of a cycle of start dependencies"
    );
}

#[test]
fn bare_compose_file_is_rejected_but_scaffolds_a_plan() {
    let dir = project(
        &THREE
            .replace("image: kv:${PAXOSCTL_TEST_NEW}", "init: true")
            .replace("kv:${", "redis:${"),
    );
    let path = dir.path().join("compose.yml");
    let message = crate::plan::load(&path).expect_err("no plan").to_string();
    assert!(
        message.contains("system new kv --from") && message.contains("\n    system: kv.yaml\n"),
        "{message}"
    );

    let first = unwrap_valid(describe_compose(&path, &[], None));
    assert!(
        first
            .description
            .contains("\nservers: [\"kv1\", \"kv2\", \"kv3\"]\n"),
        "{}",
        first.description
    );
    assert!(
        first.description.contains("\nclients: {speaks: redis}\n"),
        "{}",
        first.description
    );
    fs::write(dir.path().join("shop.yaml"), &first.description).expect("a file");
    assert_eq!(
        unwrap_valid(parse(&dir.path().join("plan.yaml"), &first.plan))
            .system
            .name(),
        "shop"
    );
}
