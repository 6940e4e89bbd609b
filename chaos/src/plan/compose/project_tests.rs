//! Tests of projects with several files, of the choice of services and images, and of the guesses.

use std::fs;
use std::time::Duration;

use tempfile::TempDir;

use crate::passwords::references;
use crate::plan::{ComposeProject, emit, parse, parse_description, resolve_secret};
use crate::system::{
    Description, Host, MountSource, Placeholders, RestartPolicy, ServerSpec, UNMASKED,
    escape_braces,
};

/// A directory with these files.
pub(super) fn project(files: &[(&str, &str)]) -> TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    for (name, text) in files {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
        fs::write(path, text).expect("a file");
    }
    dir
}

/// The description with these keys, and its notes as one text.
pub(super) fn import(dir: &TempDir, keys: &str) -> Result<(Description, String), String> {
    let text = format!("version: 1\nclients: {{speaks: redis}}\n{keys}");
    let path = dir.path().join("kv.yaml");
    let description = parse_description(&path, &text).map_err(|errors| errors.to_string())?;
    Ok((
        with_values(description),
        ComposeProject::notes(&path, &text).join("\n"),
    ))
}

/// A description with the values of its Compose variables in place of their references.
pub(super) fn with_values(description: Description) -> Description {
    let saved = serde_json::to_string(&description).expect("JSON");
    let mut json = saved.clone();
    for reference in references(&saved) {
        let value = resolve_secret(reference, &description.here).unwrap_or_default();
        let quoted = serde_json::to_string(&escape_braces(&value)).expect("JSON");
        json = json.replace(
            &format!("{{secret:{UNMASKED}{reference}}}"),
            &quoted[1..quoted.len() - 1],
        );
    }
    if json == saved {
        description
    } else {
        serde_json::from_str(&json).expect("a description")
    }
}

/// Imports one file whose only server is the service `kv`.
fn import_kv(compose: &str, keys: &str) -> Result<(Description, String), String> {
    let dir = project(&[("compose.yml", compose)]);
    import(&dir, &format!("compose: compose.yml\nservers: kv\n{keys}"))
}

/// The generated description, and the notes as one text.
pub(super) fn scaffold(compose: &str) -> Result<(String, String), String> {
    let dir = project(&[
        ("compose.yml", compose),
        ("r.conf", "requirepass \"in file\"\n"),
    ]);
    let files = vec![dir.path().join("compose.yml")];
    let project = ComposeProject {
        files,
        ..ComposeProject::default()
    };
    let (scaffold, notes) = project.scaffold(None).map_err(|it| it.to_string())?;
    parse_description(&dir.path().join("kv.yaml"), &scaffold.description).expect("it is valid");
    Ok((scaffold.description, notes.join("\n")))
}

pub(super) fn variables(spec: &ServerSpec) -> Vec<String> {
    let all = spec.env.iter();
    all.map(|(name, value)| format!("{name}={value}")).collect()
}

fn published(spec: &ServerSpec) -> Vec<String> {
    let all = spec.options.publish.iter();
    all.map(|port| port.to_string()).collect()
}

#[test]
fn several_files_merge_by_dockers_rules() {
    let base = "services:
  kv:
    image: kv
    command: [one, two]
    user: me
    working_dir: /w
    environment: {A: 1, B: 2, GONE: x}
    ports: ['80:80']
    tmpfs: /t
    extra_hosts: ['old:10.0.0.1']
    volumes: [./a:/conf, data:/data]
    depends_on: [db]
    healthcheck: {test: [CMD, old], interval: 3s}
  db: {image: db}
  extra: {image: extra}";
    let layer = "services:
  kv:
    command: [three]
    user:
    working_dir: !override /x
    environment: {B: 3, GONE: !reset null}
    ports: ['80:80', 81]
    tmpfs: [/u]
    extra_hosts: !override ['new=10.0.0.2']
    volumes: [./b:/conf]
    depends_on: {cache: {condition: service_healthy}}
    healthcheck: {test: [CMD, new]}
  cache: {image: cache}
  extra: !reset";
    let files = [("base.yml", base), ("sub/layer.yml", layer), ("b/f", "")];
    let dir = project(&files);
    let (system, _) = import(&dir, "compose: [base.yml, sub/layer.yml]\nservers: kv").unwrap();
    let kv = system.server_spec("s1");
    assert_eq!(kv.start[0].command.0, ["three"]);
    assert_eq!(kv.container.user.as_deref(), Some("me"));
    assert_eq!(kv.container.workdir.as_deref(), Some("/x"));
    assert_eq!(variables(&kv), ["A=1", "B=3"]);
    assert_eq!(published(&kv), ["80:80", "81"]);
    assert_eq!(Vec::from_iter(kv.options.extra_hosts.keys()), ["new"]);
    let mounts = &kv.container.mounts;
    assert_eq!(Vec::from_iter(mounts.keys()), ["/conf", "/t", "/u"]);
    // Paths in every file are relative to the first file.
    assert_eq!(mounts["/conf"].from.path(), dir.path().join("b").to_str());
    assert_eq!(Vec::from_iter(kv.waits_for.keys()), ["cache", "db"]);
    assert!(format!("{:?}", kv.ready).contains(r#"["exec", "new"]"#));
    assert_eq!(kv.options.health.interval, Some(Duration::from_secs(3)));
    assert_eq!(Vec::from_iter(system.sidecars.keys()), ["cache", "db"]);
}

#[test]
fn extended_and_included_files_keep_their_own_directories() {
    let main = "include: [db/compose.yml]
services:
  kv: {extends: first, environment: [B=own], command: !reset null}
  first: {extends: {file: lib/base.yml, service: base}, environment: {C: 0755}, profiles: [p]}";
    let base =
        "services: {base: {image: ./kv.tar, command: x, env_file: kv.env, environment: {B: base}}}";
    let dir = project(&[
        ("compose.yml", main),
        (".env", "OUTER=main"),
        ("lib/base.yml", base),
        ("lib/kv.env", "A=file"),
        (
            "db/compose.yml",
            "services: {db: {image: 'db:${INNER}-${OUTER}'}}",
        ),
        ("db/.env", "INNER=db\nOUTER=db"),
    ]);
    let (system, _) = import(&dir, "compose: compose.yml\nservers: kv").unwrap();
    let kv = system.server_spec("s1");
    assert_eq!(variables(&kv), ["A=file", "B=own", "C=493"]);
    assert!(kv.start[0].command.0.is_empty());
    let archive = dir.path().join("lib/kv.tar").display().to_string();
    assert_eq!(Vec::from_iter(system.images()), [&archive, "db:db-main"]);

    for (compose, message) in [
        (
            "services: {kv: {extends: b}, b: {extends: kv}}",
            "extends itself",
        ),
        ("services: {kv: {extends: b}}", "has no service `b`"),
        ("include: [compose.yml]", "includes itself"),
        ("include: ['oci://a/b']", "remote file"),
    ] {
        let errors = import_kv(compose, "").unwrap_err();
        assert!(errors.contains(message), "{errors}");
    }
}

#[test]
fn archive_path_that_exists_by_the_description_keeps_its_meaning() {
    let compose = "services: {kv: {image: ./old.tar}, b: {image: ./new.tar}}";
    let files = [("d/c.yml", compose), ("old.tar", ""), ("d/new.tar", "")];
    let dir = project(&files);
    let (system, _) = import(&dir, "compose: d/c.yml\nservers: kv").unwrap();
    let new = dir.path().join("d/new.tar").display().to_string();
    assert_eq!(Vec::from_iter(system.images()), ["./old.tar", &new]);
}

#[test]
fn run_time_keys_are_translated_and_survive_emitting() {
    let compose = r#"name: shop
services:
  kv:
    build: .
    scale: 2
    user: "${PAXOSCTL_TEST_UID}:${PAXOSCTL_TEST_GID}"
    deploy: {restart_policy: {condition: on-failure, max_attempts: 3}}
    healthcheck: {test: ping, interval: 1m30s, retries: 4}
    post_start: [{command: "kv init '{a}'", user: root}]
    domainname: example.test
    extra_hosts: ["v6=[::1]", "gw:host-gateway"]
    networks: {a: {ipv4_address: 10.1.0.2}, b: {ipv4_address: 10.2.0.2}}
    ports: ["0.0.0.0:7000-7001:8000-8001", "9000-9005:90", "53:53/udp", {target: 1, published: "2"}]
    volumes: [./data/node.1:/data, mem:/mem]
    configs: [{source: conf, target: /kv.conf}]
networks: {b: {name: given}}
volumes: {mem: {driver_opts: {type: tmpfs, device: tmpfs}}}
configs: {conf: {content: "a b\n"}}"#;
    let (system, notes) = import_kv(compose, "").unwrap();
    let [s1, s2] = ["s1", "s2"].map(|server| system.server_spec(server));
    let options = s1.options.clone();
    assert_eq!(published(&s1), ["7000:8000", "7001:8001", "9000:90", "2:1"]);
    assert_eq!(published(&s2), ["8000", "8001", "9001:90", "1"]);
    assert_eq!(options.restart_policy, RestartPolicy::parse("on-failure:3"));
    assert_eq!(options.health.interval, Some(Duration::from_secs(90)));
    assert_eq!(options.post_start[0].run.0, ["kv", "init", "{brace}a}"]);
    assert_eq!(Vec::from_iter(&options.networks), ["given", "shop_a"]);
    assert_eq!(
        options.extra_addresses,
        [[10, 2, 0, 2]].map(core::net::Ipv4Addr::from)
    );
    assert_eq!(s1.container.user.as_deref(), Some("0"));
    assert_eq!(Vec::from_iter(&s1.container.volumes), ["/data"]);
    assert_eq!(s1.container.mounts["/mem"].from, MountSource::Tmpfs);
    assert_eq!(
        s1.container.mounts["/kv.conf"].from,
        MountSource::Inline("a b\n".into())
    );
    for part in [
        "`gw` in `extra_hosts`",
        "publishing UDP ports (kv)",
        "each replica of `kv`",
    ] {
        assert!(notes.contains(part), "{notes}");
    }

    let dir = project(&[("compose.yml", compose)]);
    let path = dir.path().join("plan.yaml");
    let text = "version: 1\ncluster: {servers: 2}\n\
                system: {compose: compose.yml, servers: kv, only: {s2: {port: 1}}, clients: {speaks: redis}}";
    let read = |text: &str| parse(&path, text).unwrap_or_else(|errors| panic!("{errors}"));
    assert_eq!(read(&emit::yaml(&read(text))).system, read(text).system);
    assert!(ComposeProject::notes(&path, text).concat().contains("UDP"));
}

#[test]
fn built_images_are_looked_up_under_composes_and_podmans_names() {
    let compose = "name: My.Shop
services:
  kv: {build: .}
  named: {build: ., image: team/kv}
  user: {image: team/kv}
  never: {build: ., image: other, pull_policy: never}
  pulled: {image: redis}";
    let (system, _) = import_kv(compose, "").unwrap();
    let local = |node| {
        let local = system.server_spec(node).options.local_image?;
        let service = local.build?.rsplit(' ').next()?.to_owned();
        Some((local.names.join(" "), service, local.pull))
    };
    let some =
        |names: &str, service: &str, pull| Some((names.to_owned(), service.to_owned(), pull));
    assert_eq!(local("s1"), some("myshop-kv myshop_kv", "kv", false));
    assert_eq!(local("named"), some("team/kv", "named", true));
    assert_eq!(local("user"), some("team/kv", "named", true));
    assert_eq!(local("never"), some("other", "never", false));
    assert_eq!(local("pulled"), None);

    let (system, _) = import_kv(compose, "images: {kv: ./a.tar, named: ./b.tar}").unwrap();
    assert_eq!(
        Vec::from_iter(system.images()),
        ["./a.tar", "./b.tar", "other", "redis"]
    );
}

#[test]
fn sidecar_that_cannot_run_is_skipped_unless_a_server_needs_it() {
    let compose = "services:
  kv: {image: kv, mem_limit: 1g, privileged: true, command: 'kv > log'}
  proxy: {image: proxy, volumes: ['/var/run/docker.sock:/var/run/docker.sock']}
  app: {image: app, depends_on: [proxy]}
  debug: {image: debug, profiles: [debug]}
  cache: {image: cache}";
    let (system, notes) = import_kv(compose, "").unwrap();
    assert_eq!(Vec::from_iter(system.sidecars.keys()), ["cache"]);
    for part in [
        "`proxy` is skipped: it mounts /var/run/docker.sock",
        "`app` is skipped: it depends on `proxy`",
        "not applied: `privileged` (kv)",
        "`command` of `kv` ends before `>`",
    ] {
        assert!(
            notes.replace("`mem_limit` (kv), ", "").contains(part),
            "{notes}"
        );
    }
    assert!(notes.contains("`mem_limit` (kv)"), "{notes}");
    let (system, _) = import_kv(compose, "without: cache\nprofiles: debug").unwrap();
    assert_eq!(Vec::from_iter(system.sidecars.keys()), ["debug"]);

    let needed = compose.replace("mem_limit: 1g", "depends_on: [app]");
    assert!(
        import_kv(&needed, "")
            .unwrap_err()
            .contains("--without proxy")
    );
    let (system, notes) = import_kv(&needed, "without: [proxy]").unwrap();
    assert_eq!(Vec::from_iter(system.sidecars.keys()), ["app", "cache"]);
    assert!(notes.contains("`app` starts without `proxy`"), "{notes}");
    for (keys, message) in [
        ("without: cahce", "did you mean `cache`?"),
        ("without: kv", "both a server and left out"),
        ("profiles: prod", "no profile `prod`"),
        ("images: {db: a.tar}", "no service `db`"),
    ] {
        let errors = import_kv(compose, keys).unwrap_err();
        assert!(errors.contains(message), "{errors}");
    }
}

#[test]
fn unlisted_override_file_gets_a_note() {
    let compose = "services: {kv: {image: kv}}";
    let dir = project(&[("compose.yml", compose), ("compose.override.yml", compose)]);
    let (_, notes) = import(&dir, "compose: compose.yml\nservers: kv").unwrap();
    assert!(
        notes.contains("compose.override.yml is not read"),
        "{notes}"
    );
    let both = "compose: [compose.yml, ./compose.override.yml]\nservers: kv";
    assert_eq!(import(&dir, both).unwrap().1, "");
}

/// A Compose file from `name=image` pairs; `.` is a build.
fn services(pairs: &str) -> String {
    let service = |pair: &str| match pair.split_once('=') {
        Some((name, dir)) if dir.starts_with('.') => format!("  {name}: {{build: {dir}}}\n"),
        Some((name, image)) => format!("  {name}: {{image: {image}}}\n"),
        None => panic!("{pair}"),
    };
    format!(
        "services:\n{}",
        pairs.split(' ').map(service).collect::<String>()
    )
}

#[test]
fn servers_are_guessed_and_rivals_are_listed() {
    for (pairs, servers, rival) in [
        (
            "clickhouse1=a clickhouse2=a lb=b",
            "clickhouse1 clickhouse2",
            "",
        ),
        ("kv1=kv:1 kv2=kv:2 mongosetup=kv:1 web=nginx", "kv1 kv2", ""),
        ("node1=./a node2=./b db=postgres", "node1 node2", ""),
        (
            "pg-primary=postgres pg-replica=./r app=app",
            "pg-primary pg-replica",
            "",
        ),
        (
            "zk1=zookeeper zk2=zookeeper zk3=zookeeper b1=cp-kafka b2=cp-kafka",
            "b1 b2",
            "--services zk1,zk2,zk3",
        ),
        (
            "api1=. api2=. api3=. e1=etcd e2=etcd",
            "e1 e2",
            "--services api1,api2,api3",
        ),
        (
            "w1=worker w2=worker broker=kafka",
            "w1 w2",
            "--services broker",
        ),
        (
            "kafka-sink1=app kafka-sink2=app db=etcd",
            "kafka-sink1 kafka-sink2",
            "--services db",
        ),
        ("app=. db=redis", "db", "--services app"),
    ] {
        let (description, notes) = scaffold(&services(pairs)).unwrap();
        let line = format!("\nservers: [\"{}\"]\n", servers.replace(' ', "\", \""));
        assert!(description.contains(&line), "{pairs}\n{description}");
        assert!(
            notes.contains(rival) && notes.is_empty() == rival.is_empty(),
            "{notes}"
        );
    }
    let too_many = "services: {shard: {image: a, scale: 50}, router: {image: a}}";
    let errors = scaffold(too_many).unwrap_err();
    assert!(
        errors.contains("`--services shard` (50 servers), `--services router`"),
        "{errors}"
    );
    let errors = scaffold("services: {kv: {image: a, profiles: [cluster]}}").unwrap_err();
    assert!(errors.contains("the profiles are cluster"), "{errors}");
}

#[test]
fn logins_come_from_well_known_variables_and_flags() {
    for (service, clients) in [
        (
            "image: redis, command: 'redis-server --requirepass \"a b\"'",
            r#"redis, password: "a b"}"#,
        ),
        (
            "image: redis, command: [sh, -c, 'redis-server --requirepass \"$$P\"; x'], environment: [P=p]",
            r#"redis, password: "p"}"#,
        ),
        (
            "image: redis, command: redis-server /r.conf, volumes: ['./r.conf:/r.conf']",
            r#"redis, password: "in file"}"#,
        ),
        (
            "image: bitnami/redis, environment: ['REDIS_PASSWORD={p}']",
            r#"redis, password: "{p}"}"#,
        ),
        (
            "image: 'redis:7', environment: [REDIS_PASSWORD=unused]",
            "redis}",
        ),
        (
            "image: postgres, environment: [POSTGRES_USER=u, POSTGRES_PASSWORD=p, POSTGRES_DB=d]",
            r#"postgres, user: "u", password: "p", database: "d"}"#,
        ),
        (
            "image: mariadb, environment: [MARIADB_ROOT_PASSWORD=p]",
            r#"mariadb, user: "root", password: "p"}"#,
        ),
        (
            "image: bitnami/etcd, environment: [ETCD_ROOT_PASSWORD=p]",
            r#"etcd, user: "root", password: "p"}"#,
        ),
        (
            "image: mysql, environment: [MYSQL_ROOT_PASSWORD=p]",
            r#"env: {"MYSQL_ROOT_PASSWORD": "p"}}"#,
        ),
    ] {
        let (description, _) = scaffold(&format!("services: {{kv: {{{service}}}}}")).unwrap();
        assert!(description.contains(clients), "{service}\n{description}");
    }
}

#[test]
fn servers_may_listen_on_different_ports() {
    let compose = "services:
  r1: {image: redis, command: redis-server --port 7001}
  r2: {image: redis, command: [redis-server, --port, '7002']}";
    let (description, _) = scaffold(compose).unwrap();
    for part in [
        "{speaks: redis, port: 7001}",
        "\nonly: {s2: {port: 7002}}\n",
    ] {
        assert!(description.contains(part), "{description}");
    }
    let (description, _) = import_kv(
        "services: {kv: {image: a, scale: 2}}",
        "only: {s2: {port: 7002}}",
    )
    .unwrap();
    let servers = ["1", "2"].map(|number| Host {
        name: format!("s{number}"),
        ip: format!("10.0.0.{number}"),
    });
    let placeholders = Placeholders {
        takes_shortcuts: false,
        only: None,
        absent: &[],
        newcomers: &[],
        uses_names: false,
        description: &description,
        servers: &servers,
        node: &servers[1],
        dir: "",
        own: None,
        concurrency: 1,
        workload: description.workloads[0],
        secret: &|_| None,
    };
    assert_eq!(
        placeholders.expand("{servers:6379} {server:6379} {ip}:6379 {ip}:16379 {others:1} {ip}:"),
        Ok("10.0.0.1:6379,10.0.0.2:7002 10.0.0.2:7002 10.0.0.2:7002 10.0.0.2:16379 10.0.0.1:1 10.0.0.2:".into())
    );
}

#[test]
fn a_known_image_gets_the_workload_and_claim_of_its_built_in_description() {
    for (image, workload, claim) in [
        ("etcd", "register", "linearizable"),
        ("etcd-lab/rabbitmq", "queue", "at-least-once"),
        ("valkey", "set", "durable"),
        ("nats", "log", "durable"),
        ("postgres", "set", "durable"),
        ("mariadb", "rw-register", "read-committed"),
        ("zookeeper", "register", "sequential"),
        ("rabbitmq", "queue", "at-least-once"),
    ] {
        let compose = format!("services: {{kv: {{image: {image}}}}}");
        let (description, _) = scaffold(&compose).expect(image);
        let wanted = format!("\nworkloads: [{workload}]\nclaims: {claim}\n");
        assert!(description.contains(&wanted), "{description}");
    }
}

#[test]
fn the_plan_of_every_known_image_is_valid() {
    for (image, protocol) in super::client::KNOWN_IMAGES {
        for replicas in [1, 3] {
            let compose = format!("services: {{kv: {{image: {image}, scale: {replicas}}}}}");
            let dir = project(&[("compose.yml", &compose)]);
            let path = |name| dir.path().join(name);
            let files =
                crate::plan::describe_compose(&path("compose.yml"), &[], Some("kv")).expect(image);
            assert!(
                files
                    .description
                    .contains(&format!("\nclients: {{speaks: {protocol}")),
                "{image}"
            );
            fs::write(path("kv.yaml"), files.description).expect("a file");
            parse(&path("plan.yaml"), &files.plan).expect(image);
        }
    }
}

#[test]
fn privileged_sidecar_runs_if_a_server_names_it() {
    for setting in [
        "environment: [DCS=e1:2379]",
        "command: kv http://dcs:2379",
        "env_file: conf",
        "volumes: ['./conf:/conf']",
    ] {
        let compose = format!(
            "services:
  kv: {{image: kv, {setting}}}
  e1: {{image: etcd, privileged: true, container_name: dcs}}
  e2: {{image: etcd, privileged: true}}
  agent: {{image: agent, privileged: true}}"
        );
        let dir = project(&[("compose.yml", &compose), ("conf", "DCS=e2")]);
        let (system, _) = import(&dir, "compose: compose.yml\nservers: kv").unwrap();
        assert_eq!(
            Vec::from_iter(system.sidecars.keys()),
            ["e1", "e2"],
            "{setting}"
        );
    }
}

#[test]
fn store_that_built_servers_use_is_a_candidate() {
    for setting in ["depends_on: [db]", "environment: [URL=redis://db:6379]"] {
        let compose =
            format!("services: {{db: {{image: redis}}, app: {{build: ., scale: 2, {setting}}}}}");
        let (_, notes) = scaffold(&compose).unwrap();
        assert!(notes.contains("`--services db`"), "{notes}");
    }
}
