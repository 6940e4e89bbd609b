//! Tests of descriptions with roles and shards: sizes, launch settings, placeholders, targets and errors.

use std::path::Path;

use crate::plan::{Plan, emit, lints, parse, parse_description};
use crate::system::{Host, Placeholders};
use crate::workload::Model;

/// Configuration servers s1 to s3, two shards s4 to s6 and s7 to s9, and the routers s10 and s11.
pub(crate) const SHARDED: &str = r#"
  name: store
  lists:
    voters: {each: "{i}@{ip}", of: config}
    own: {each: "{name}", of: shard, join: "+"}
    shards: {each: "rs{shard}/{shard:7000}", of: data, per: shard, join: " "}
  servers:
    ready: {tcp: 7000}
    files: {common.conf: "a", own.conf: "shared"}
    env: {A: shared}
  roles:
    config: {count: 3, clients: false, start: "node --config", leader: {run: "who {ip}"}, once_ready: "init {own}"}
    data:
      count: 6
      shard_size: 3
      clients: false
      after: config
      within: 90s
      start: "node --data"
      files: {own.conf: "data"}
      leader: {speaks: etcd}
      position: {run: "position {ip}"}
    routers: {count: 2, tolerates: 1, after: {data: ready}, start: "router {config:7000}", env: {A: router}}
  beside: {proxy: {start: "proxy", ready: {tcp: 80}, runs: always}, init: {start: "init", runs: once}}
  clients: {run: "client {servers:7000}"}
  workloads: [register]
"#;

const LOAD: &str = "traffic: [{at: 0s, for: 200s, load: {clients: 2}}]";

fn try_plan(system: &str, rest: &str) -> Result<Plan, String> {
    let text = format!("version: 1\nsystem:{system}{LOAD}\n{rest}\n");
    parse(Path::new("/plan.yaml"), &text).map_err(|errors| errors.to_string())
}

pub(crate) fn plan(system: &str, rest: &str) -> Plan {
    try_plan(system, rest).unwrap_or_else(|errors| panic!("{errors}"))
}

/// A description of identical servers with these further keys.
pub(crate) fn uniform(keys: &str) -> String {
    format!(" {{servers: {{start: kv, ready: {{tcp: 1}}, {keys}}}, clients: {{run: client}}}}\n")
}

/// Like [`uniform`], with a leader query per key.
pub(crate) fn keyed(keys: &str) -> String {
    uniform(keys).replace("clients:", "leader: {run: 'who {key}'}, clients:")
}

pub(super) fn expand(plan: &Plan, node: &str, text: &str) -> String {
    let host = |name: &str| Host {
        name: name.to_owned(),
        ip: format!("ip{}", &name[1..]),
    };
    let servers: Vec<Host> = plan.servers().iter().map(|name| host(name)).collect();
    let placeholders = Placeholders {
        takes_shortcuts: false,
        only: None,
        absent: &[],
        newcomers: &[],
        uses_names: false,
        description: plan.system.description().expect("a description"),
        servers: &servers,
        node: &host(node),
        dir: "",
        own: None,
        concurrency: 1,
        workload: Model::Register,
        secret: &|_| None,
    };
    placeholders.expand(text).expect("no secret")
}

#[test]
fn servers_are_numbered_through_the_roles() {
    let summary = |rest| plan(SHARDED, rest).layout().summary().expect("roles");
    assert_eq!(
        summary(""),
        "config s1-s3, data.1 s4-s6, data.2 s7-s9, routers s10-s11"
    );
    assert_eq!(
        summary("cluster: {roles: {config: 1, data: 9}}"),
        "config s1, data.1 s2-s4, data.2 s5-s7, data.3 s8-s10, routers s11-s12"
    );
    assert_eq!(plan(SHARDED, "").layout().client_servers(), ["s10", "s11"]);
}

#[test]
fn a_role_adds_to_the_shared_settings() {
    let plan = plan(
        &format!("{SHARDED}  only: {{s5: {{start: special}}}}\n"),
        "",
    );
    let store = plan.system.description().expect("a description");
    let command = |server| store.server_spec(server).start[0].command.0.join(" ");
    let commands = ["s1", "s4", "s5", "s10"].map(command);
    assert_eq!(
        commands,
        [
            "node --config",
            "node --data",
            "special",
            "router {config:7000}"
        ]
    );
    let data = store.server_spec("s5");
    let files: Vec<_> = data.files.iter().map(|it| (&*it.path, &*it.text)).collect();
    assert_eq!(files, [("common.conf", "a"), ("own.conf", "data")]);
    assert_eq!(
        (data.ready_within.as_secs(), data.after.as_deref()),
        (90, Some("config"))
    );
    let variable = |node| store.server_spec(node).env["A"].clone();
    assert_eq!(
        ["s1", "s11", "load1"].map(variable),
        ["shared", "router", "shared"]
    );
    let needs: Vec<&str> = store.needs.iter().map(|need| &*need.program).collect();
    assert!(
        needs.contains(&"router") && needs.contains(&"who"),
        "{needs:?}"
    );
}

#[test]
fn placeholders_follow_roles_and_shards() {
    let sharded = plan(SHARDED, "");
    for (node, text, expected) in [
        ("s8", "{i} {role} {rank} {shard}", "8 data 5 2"),
        (
            "s8",
            "{shard:1} {others:1} {own}",
            "ip7:1,ip8:1,ip9:1 ip7:1,ip9:1 s7+s8+s9",
        ),
        (
            "s1",
            "{routers:2} {data.1:2}",
            "ip10:2,ip11:2 ip4:2,ip5:2,ip6:2",
        ),
        (
            "s1",
            "{servers:2} {s1.ip} {s10.ip}",
            "ip10:2,ip11:2 ip1 ip10",
        ),
        ("s10", "{voters}", "1@ip1,2@ip2,3@ip3"),
        (
            "s10",
            "{shards}",
            "rs1/ip4:7000,ip5:7000,ip6:7000 rs2/ip7:7000,ip8:7000,ip9:7000",
        ),
    ] {
        assert_eq!(expand(&sharded, node, text), expected);
    }
    // These were text before roles existed.
    let text = "{role} {rank} {shard} {shard:1}";
    assert_eq!(expand(&plan(&uniform("count: 3"), ""), "s1", text), text);
}

#[test]
fn a_description_states_its_size() {
    let pairs = uniform("count: 6, shard_size: 2, tolerates: {per_shard: 1, total: 1}");
    assert_eq!(plan(&pairs, "").cluster.servers, 6);
    assert_eq!(plan(&pairs, "cluster: {clients: [ann]}").cluster.servers, 6);
    assert_eq!(
        plan(&pairs, "cluster: {servers: 50}").layout().groups.len(),
        25
    );
    for (system, cluster, message) in [
        (&*pairs, "servers: 4", "needs at least 6 servers, not 4"),
        (&*pairs, "servers: 7", "cannot be divided into shards of 2"),
        (&*pairs, "servers: 52", "use 1 to 50"),
        (&*pairs, "roles: {a: 1}", "has no roles"),
        (
            " etcd\n",
            "clients: [ann]",
            "`servers` is missing in `cluster`",
        ),
        (" chat\n", "servers: 10", "use 1 to 9"),
        (SHARDED, "servers: 3", "have 11 servers, not 3"),
        (SHARDED, "roles: {router: 3}", "did you mean `routers`"),
        (
            SHARDED,
            "roles: {data: 4}",
            "cannot be divided into shards of 3",
        ),
        (SHARDED, "roles: {data: 48}", "the roles have 53 servers"),
        (
            SHARDED,
            "clients: {ann: s1}",
            "ann cannot use a server of `config`",
        ),
        (SHARDED, "clients: [data]", "a role has that name"),
    ] {
        let errors = try_plan(system, &format!("cluster: {{{cluster}}}")).expect_err(cluster);
        assert!(errors.contains(message), "{errors}");
    }
}

#[test]
fn invalid_roles_are_reported() {
    for (valid, invalid, message) in [
        ("count: 3, ", "", "`count` is missing in the role `config`"),
        (
            "start: \"node --config\", ",
            "",
            "`start` is missing in the role `config`",
        ),
        ("after: config", "after: confg", "did you mean `config`"),
        (
            "after: config",
            "after: routers",
            "cycle of start dependencies",
        ),
        (
            "{config:7000}",
            "{confg:7000}",
            "did you mean {config:7000}",
        ),
        ("{config:7000}", "{data.3:7000}", "unknown placeholder"),
        ("of: config", "of: configs", "unknown role `configs`"),
        (
            "count: 2,",
            "count: 2, clients: false,",
            "no role serves clients",
        ),
        ("tolerates: 1", "tolerates: {total: 1}", "need `shard_size`"),
        ("routers: {", "leader: {", "invalid role name"),
        ("routers: {", "proxy: {", "a sidecar has that name"),
        (
            "env: {A: shared}",
            "count: 3",
            "cannot have `count` in a system with roles",
        ),
    ] {
        let errors = try_plan(&SHARDED.replace(valid, invalid), "").expect_err(invalid);
        assert!(errors.contains(message), "{errors}");
    }
}

#[test]
fn impossible_targets_are_reported() {
    for (fault, message) in [
        ("kill: leader", "name a role: leader of config"),
        (
            "kill: leader of routers",
            "cannot determine the leader of routers",
        ),
        (
            "kill: \"ahead() of config\"",
            "most up-to-date server of config",
        ),
        (
            "kill: random(4) of data.1",
            "cannot choose 4 servers of data.1",
        ),
        ("kill: minority of routers", "has no minority"),
        ("kill: leader of data.3", "unknown role `data.3`"),
        ("kill: leadr of data", "did you mean `leader`"),
        ("kill: router", "did you mean `routers`"),
        ("kill: init", "unknown node `init`"),
        ("power_off: proxy", "`proxy` is not a server"),
    ] {
        let errors = try_plan(SHARDED, &format!("faults: [{{at: 1s, {fault}}}]")).expect_err(fault);
        assert!(errors.contains(message), "{errors}");
    }
}

#[test]
fn hints_name_the_targets_of_keys() {
    let pairs = "count: 4, shard_size: 2";
    for (system, target, hint) in [
        (
            keyed(pairs),
            "leader of servers.2",
            "one of its keys: leader(KEY)",
        ),
        (
            keyed(pairs),
            "leaders of servers",
            "one of its keys: leader(KEY)",
        ),
        (
            uniform(pairs),
            "leader of servers.2",
            "use {key} in the leader query",
        ),
        (
            uniform(pairs),
            "followers(k3)",
            "use {key} in the leader query",
        ),
        (
            keyed(pairs),
            "ahead() of servers.2",
            "description: position: {run",
        ),
        (keyed(pairs), "replicas(k3)", "leader(KEY), follower(KEY)"),
        (keyed(pairs), "followers( )", "write followers(k0)"),
    ] {
        let faults = format!("faults: [{{at: 1s, kill: '{target}'}}]");
        let errors = try_plan(&system, &faults).expect_err(target);
        assert!(errors.contains(hint), "{errors}");
    }
}

#[test]
fn a_plan_with_roles_survives_emitting_and_saving() {
    let faults = r#"cluster: {roles: {routers: 3}}
faults:
  - {at: 1s, kill: "random(1) of config, s10, proxy", restart_after: 1s}
  - {at: 3s, for: 1s, partition: "leader of data.2, routers | rest, proxy"}
  - {at: 5s, for: 1s, delay: {link: "config <-> data", by: 5ms}}
  - {at: 6s, for: 1s, drop: {link: "load1 -> proxy"}}
  - {at: 7s, power_off: majority of data, restart_after: 1s}
  - {at: 9s, for: 9s, random: {every: 1s}}"#;
    let pairs = uniform("count: 4, shard_size: 2, tolerates: {per_shard: 1, total: 1}");
    for plan in [plan(SHARDED, faults), plan(&pairs, "")] {
        assert_eq!(lints(&plan), []);
        let text = emit::yaml(&plan);
        let again = parse(&plan.path, &text).unwrap_or_else(|errors| panic!("{text}\n{errors}"));
        assert_eq!(
            (&again.system, &again.cluster),
            (&plan.system, &plan.cluster)
        );
        assert_eq!(emit::yaml(&again), text);
        let json = serde_json::to_string(&plan).expect("JSON");
        assert_eq!(serde_json::from_str::<Plan>(&json).expect("a plan"), plan);
    }
}

#[test]
fn a_plan_overrides_programs_and_arguments_by_role() {
    let dir = tempfile::tempdir().expect("a directory");
    let text = format!("version: 1{}", SHARDED.replace("\n  ", "\n"));
    parse_description(Path::new("store.yaml"), &text).unwrap_or_else(|errors| panic!("{errors}"));
    std::fs::write(dir.path().join("store.yaml"), text).expect("written");
    let commands = |keys: &str| {
        let text = format!("version: 1\nsystem: {{use: store.yaml, {keys}}}\n");
        let plan = parse(&dir.path().join("plan.yaml"), &text).map_err(|it| it.to_string())?;
        let store = plan.system.description().expect("a description");
        let command = |server| store.server_spec(server).start[0].command.0.join(" ");
        Ok::<_, String>(["s1", "s4", "s10"].map(command).join("; "))
    };
    assert_eq!(
        commands("program: {data: node2}, arguments: {routers: -v}").as_deref(),
        Ok("node --config; node2 --data; router {config:7000} -v")
    );
    assert_eq!(
        commands("arguments: -v").as_deref(),
        Ok("node --config -v; node --data -v; router {config:7000} -v")
    );
    let errors = commands("program: node2").expect_err("ambiguous");
    assert!(errors.contains("run different programs"), "{errors}");
}
