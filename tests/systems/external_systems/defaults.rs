//! The settings and files that built-in systems give an application.

use crate::harness::{Need, require};
use crate::support::Workdir;

const POSTGRES: [Need; 2] = [Need::Hosts, Need::Program("initdb")];

/// Runs a plan whose `system` has these keys, and whose check is a query that must return `expected`.
fn assert_query(system: &str, server: &str, query: &str, expected: &str) {
    let workdir = Workdir::new();
    workdir.write_file("query.sql", query);
    workdir.write_script(
        "query.sh",
        &format!(
            "#!/bin/sh\nfound=$(psql -AtX -h $1 -U postgres -f $2)\necho $found\ntest \"$found\" = '{expected}'\n"
        ),
    );
    workdir.write_file(
        "plan.yaml",
        &format!(
            "version: 1
system:
  {system}
  checks: {{query: {{run: './query.sh {server} {{here}}/query.sql', retry: false}}}}
traffic: [{{at: 0s, for: 1s, load: {{clients: 1, rate: 10/s}}}}]
faults: [{{at: 100ms, do: {{vacuum: s1}}}}]
"
        ),
    );
    workdir.run(&["run", "plan.yaml"]).expect_code(0);
}

#[apply(simulated!)]
fn a_postgres_part_is_utf8_and_has_no_tables() {
    require(&POSTGRES);
    assert_query(
        "roles: {db: {use: postgres, count: 1}}\n  load: 'pg_isready -h {db.ip}'",
        "{db.ip}",
        "select current_setting('server_encoding'), upper('ñ'), current_setting('timezone'), count(*) \
         from pg_tables where schemaname = 'public'",
        "UTF8|Ñ|UTC|0",
    );
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_postgres_part_that_clients_use_has_their_tables() {
    require(&POSTGRES);
    assert_query(
        "roles: {db: {use: postgres, count: 2}}\n  clients: {speaks: postgres, talk_to: leader}\n  workloads: [set]\n  \
         setup: 'psql -h {db.ip} -U postgres -c \"table paxosctl_set\"'",
        "{db.ip}",
        "select count(*) > 0 from paxosctl_set",
        "t",
    );
}

#[apply(simulated!)]
fn redis_starts_in_its_roles_after_a_restore_of_only_a_dump() {
    require(&[Need::Hosts, Need::Program("redis-sentinel")]);
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        r#"version: 1
system:
  use: redis
  arguments: {redis: "--repl-diskless-sync-delay 0"}
  do:
    dump: "redis-cli -h {ip} --rdb {shared}/saved"
    copy: "cp {shared}/saved appendonly.aof"
traffic: [{at: 0s, for: 3s, load: {clients: 1, rate: 20/s}}]
cluster: {servers: 2}
faults:
  - {at: 500ms, do: {dump: s1}, name: backup}
  - {at: 2s, wipe: servers}
  - {at: 2s, do: {copy: servers}, restores: backup}
  - {at: 2s, restart: servers}
"#,
    );
    workdir.run(&["run", "plan.yaml"]).expect_code(0);
}

#[apply(simulated!)]
fn nats_runs_as_a_part_of_one_server() {
    require(&[Need::Hosts, Need::Program("nats-server")]);
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        "version: 1
system:
  roles: {bus: {use: nats}}
  clients: {speaks: nats}
  workloads: [log]
traffic: [{at: 0s, for: 500ms, load: {clients: 1, rate: 40/s}}]
",
    );
    workdir.run(&["run", "plan.yaml"]).expect_code(0);
}
