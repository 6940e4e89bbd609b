//! Tests of the guesses on replication, independent stores and ports.

use super::project_tests::{project, scaffold};
use crate::plan::describe_compose;

const REDIS_PAIR: &str = "services:
  a: {image: redis}
  b: {image: redis, command: redis-server --replicaof a 6379}";

#[track_caller]
fn assert_generates(compose: &str, parts: &[&str]) {
    let (description, _) = scaffold(compose).unwrap();
    for part in parts {
        assert!(description.contains(part), "no `{part}` in:\n{description}");
    }
}

#[test]
fn clients_of_a_primary_with_replicas_talk_to_the_leader() {
    assert_generates(
        REDIS_PAIR,
        &[
            "{speaks: redis, talk_to: leader}",
            "\nleader: {speaks: redis}\n",
        ],
    );
    for replica in [
        "command: [sh, -c, 'pg_basebackup -h a; postgres']",
        "environment: [POSTGRESQL_REPLICATION_MODE=slave]",
    ] {
        assert_generates(
            &format!("services: {{a: {{image: postgres}}, b: {{image: postgres, {replica}}}}}"),
            &["talk_to: leader", "\nleader: {speaks: postgres}\n"],
        );
    }
    assert_generates(
        "services: {a: {image: redis}}",
        &["clients: {speaks: redis}", "# leader:"],
    );
}

#[test]
fn sentinels_are_used_if_clients_can_reach_them() {
    let compose = |networks: &str| {
        format!(
            "{REDIS_PAIR}
  sentinel:
    image: redis
    command: sh -c 'echo \"sentinel monitor m a 6379 1\" > /s.conf && redis-sentinel /s.conf --port 5000'
    networks: {networks}
networks: {{default: {{ipam: {{config: [{{subnet: 172.28.0.0/16}}]}}}}}}"
        )
    };
    assert_generates(
        &compose("{default: {ipv4_address: 172.28.0.5}}"),
        &[
            "talk_to: leader, sentinels: \"172.28.0.5:5000\"}",
            "\nleader: {speaks: redis, sentinels: \"172.28.0.5:5000\"}",
        ],
    );
    assert_generates(&compose("[default]"), &["talk_to: leader}"]);
}

#[test]
fn independent_stores_get_a_note_and_a_comment() {
    for (queue, sidecar, is_independent) in [
        ("", "", true),
        (
            "",
            "app: {image: app, environment: [A=redis://cache/0, B=redis://queue]}",
            true,
        ),
        ("command: redis-server --dir /cache/x", "", true),
        ("environment: ['PEER=cache:6379']", "", false),
        (
            "",
            "init: {image: redis, command: redis-cli -h queue replicaof cache 6379}",
            false,
        ),
    ] {
        let compose = format!(
            "services:\n  cache: {{image: redis}}\n  queue: {{image: redis, {queue}}}\n  {sidecar}"
        );
        let (description, notes) = scaffold(&compose).unwrap();
        for text in [description, notes] {
            let has_advice = text.contains("`--services cache` or `--services queue`");
            assert_eq!(has_advice, is_independent, "{compose}\n{text}");
        }
    }
}

#[test]
fn only_flags_of_the_servers_program_give_the_port() {
    for (image, script, port) in [
        (
            "postgres",
            "until pg_basebackup -h x -p 25432 -U postgres; do sleep 1; done; exec postgres",
            "",
        ),
        (
            "postgres",
            "pg_isready -p 1 && exec gosu postgres postgres -p 5433",
            ", port: 5433",
        ),
        (
            "postgres",
            "postgres -c port=5434 & psql postgres -p 1; mkdir -p /x; wait",
            ", port: 5434",
        ),
        (
            "redis",
            "redis-server --port 7000 & other --port 1",
            ", port: 7000",
        ),
        (
            "redis",
            "redis-cli --port 1 ping; /start.sh --port 7001",
            ", port: 7001",
        ),
    ] {
        assert_generates(
            &format!("services: {{a: {{image: {image}, command: [sh, -c, '{script}']}}}}"),
            &[&format!("clients: {{speaks: {image}{port}}}")],
        );
    }
}

#[test]
fn tls_port_is_used_if_it_is_the_only_port() {
    let compose = "services: {a: {image: redis, command: redis-server --port 0 --tls-port 6380}}";
    assert_generates(compose, &["\n  port: 6380\n", "\n  # tls: {ca: "]);
    assert!(
        scaffold(compose)
            .unwrap()
            .1
            .contains("only TLS, on port 6380")
    );
    assert_generates(
        &compose.replace("--port 0", ""),
        &["clients: {speaks: redis}"],
    );
}

#[test]
fn included_replica_comes_after_the_primary() {
    let replica = "services:\n  b: {image: redis, command: redis-server --replicaof a 6379}";
    let dir = project(&[
        (
            "compose.yml",
            "include: [b.yml]\nservices: {a: {image: redis}}",
        ),
        ("b.yml", replica),
    ]);
    let generated = describe_compose(&dir.path().join("compose.yml"), &[], None).unwrap();
    assert!(generated.description.contains("\nservers: [\"a\", \"b\"]"));
    assert_generates(
        &format!("{replica}\n  a: {{image: redis}}"),
        &["\nservers: [\"b\", \"a\"]"],
    );
}
