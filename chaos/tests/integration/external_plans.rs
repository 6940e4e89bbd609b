//! Tests of plans for external systems: their meaning, their errors, and serialization round trips.

use std::path::Path;

use paxosctl_engine::fault::{FaultEffect, NodeSelector, SystemClass};
use paxosctl_engine::plan::{self, Plan, TrafficAction, TriggerEvent};
use paxosctl_engine::schedule::{dry_run, expand_random};
use paxosctl_engine::system::{self, Claim, Command, Description, System};
use paxosctl_engine::workload::{Model, OpKind, Operation};
use serde_json::{Value as Json, json};

use crate::support::plans::{difference, files};
use crate::support::random_described::plans;
use crate::support::read::read;

use proptest::prelude::*;

const KV: &str = r#"{name: kv, servers: {start: {kv: "./kv {ip}", side: "side --port 9"}, ready: {tcp: 7}},
  do: {promote: "./kv promote"}, position: {run: "./kv position"}, leader: {run: "./kv leader"},
  clients: {run: "./client {servers:7}"}}"#;

/// A plan for `system` with this traffic and these faults.
fn text(system: &str, traffic: &str, more: &str) -> String {
    format!(
        "version: 1\nsystem: {system}\ncluster: {{servers: 3}}\ntraffic:\n  - {{at: 1s, as: ann, \
         write: {{x: 1}}}}\n  - {{at: 9s, as: ann, read: x}}\n{traffic}{more}"
    )
}

fn description(plan: &Plan) -> &Description {
    plan.system.description().expect("a described system")
}

/// The plan's operations, formatted as `1s ann write x 1`.
fn operations(plan: &Plan) -> Vec<String> {
    let traffic = plan
        .traffic
        .iter()
        .filter_map(|traffic| match &traffic.what {
            TrafficAction::Do {
                client,
                operation,
                sees,
                follows,
            } => {
                let at = match follows {
                    true => "then".to_owned(),
                    false => format!("{:?}", traffic.at),
                };
                let sees = sees.as_ref().map(|sees| format!(" sees {sees}"));
                Some(format!(
                    "{at} {client} {operation}{}",
                    sees.unwrap_or_default()
                ))
            }
            _ => None,
        });
    traffic.collect()
}

#[test]
fn clients_do_what_the_plan_says() {
    let plan = read(
        r#"
version: 1
system: etcd
cluster: {servers: 3, clients: {bob: s3, cy: any}}
traffic:
  - {at: 1s, as: ann, write: {x: 1}}
  - {as: bob, read: x, sees: 1}
  - {as: "Ann Lee", cas: {x: [1, "1"]}}
  - {at: 500ms, as: dan, read: "1", sees: null}
  - {at: 2s, every: 1s, times: 2, as: ann, write: {y: {a: [true, 1.5, ~]}}}
  - {as: bob, read: 7}
  - {at: 3s, join: eve}
  - {at: 4s, as: eve, write: {x: null}}
"#,
    );
    assert_eq!(
        operations(&plan),
        [
            "500ms dan read 1 sees null",
            "1s ann write x 1",
            "then bob read x sees 1",
            "then Ann Lee cas x [1,\"1\"]",
            "2s ann write y {\"a\":[true,1.5,null]}",
            "3s ann write y {\"a\":[true,1.5,null]}",
            "then bob read 7",
            "4s eve write x null",
        ]
    );
    // A client that acts without joining is an initial client.
    assert_eq!(plan.cluster.clients, ["bob", "cy", "ann", "Ann Lee", "dan"]);
    let own: Vec<String> = (plan.cluster.own_servers.iter())
        .map(|(client, server)| format!("{client} {server}"))
        .collect();
    assert_eq!(own, ["bob s3"]);
    let TrafficAction::Do { operation, .. } = &plan.traffic[0].what else {
        panic!("an operation");
    };
    assert_eq!(
        operation.key,
        Some(json!("1")),
        "what stands in quotes is a text"
    );
}

#[test]
fn saved_plan_keeps_sees_null() {
    let plan = read(&text("etcd", "  - {as: ann, read: y, sees: null}\n", ""));
    let saved = serde_json::to_string(&plan).expect("it is saved");
    assert_eq!(
        serde_json::from_str::<Plan>(&saved).expect("it is read"),
        plan
    );
    assert!(operations(&plan)[2].ends_with("sees null"));
}

#[test]
fn every_workload_has_its_operations() {
    for (workload, items, function, value) in [
        (
            "set",
            "add: 5}, {at: 2s, as: ann, read: all",
            OpKind::Add,
            json!(5),
        ),
        (
            "log",
            "append: a}, {at: 2s, as: ann, read: ~",
            OpKind::Append,
            json!("a"),
        ),
        (
            "queue",
            "enqueue: [1]}, {as: ann, dequeue: one, sees: 1",
            OpKind::Enqueue,
            json!([1]),
        ),
        (
            "counter",
            "add: -5}, {at: 2s, as: ann, read: all, sees: -5",
            OpKind::Add,
            json!(-5),
        ),
    ] {
        let plan = read(&format!(
            "version: 1\nsystem: {KV}\nworkload: {workload}\ncluster: {{servers: 3}}\ntraffic: [{{at: 1s, as: ann, {items}}}, {{at: 2s, for: 1s, load: {{clients: 2}}}}]\n"
        ));
        assert_eq!(plan.workload.as_str(), workload);
        let TrafficAction::Do { operation, .. } = &plan.traffic[0].what else {
            panic!("an operation");
        };
        let expected = Operation {
            function,
            key: None,
            value: Some(value),
        };
        assert_eq!(*operation, expected);
        let TrafficAction::Load { load, .. } = &plan.traffic[2].what else {
            panic!("a load");
        };
        let work = load.work.as_ref().expect("it says what it does");
        let functions: Vec<OpKind> = work.mix.iter().map(|(function, _)| *function).collect();
        assert_eq!(functions, plan.workload.functions());
        assert_eq!((work.keys, load.bytes), (1, (0, 0)));
    }
}

#[test]
fn a_plan_can_change_the_system_that_it_uses() {
    let plan = read(&text(
        r#"{use: etcd, program: ./bin/etcd, arguments: "--backend-batch-interval 10s", env: {A: b},
  reads: serializable, talk_to: leader}"#,
        "",
        "claims: durable\n",
    ));
    let etcd = description(&plan);
    let Command(start) = &etcd.servers.start[0].command;
    let here = std::env::current_dir().expect("a directory");
    assert_eq!(start[0], here.join("bin/etcd").display().to_string());
    assert_eq!(
        start[start.len() - 2..],
        ["--backend-batch-interval", "10s"]
    );
    assert_eq!(etcd.servers.env["A"], "b");
    assert_eq!(etcd.needs, [], "it is not etcd of `PATH` any more");
    let client = etcd.client.0.join(" ");
    let prefix = "paxosctl speak etcd --reads serializable --talk-to leader --model";
    assert!(client.starts_with(prefix), "{client}");
    assert_eq!(plan.claims, Some(Claim::Durable));
    // The serialized plan keeps the short `use` form, and is equivalent in any directory.
    let written = plan::emit::yaml(&plan);
    let here = here.display();
    assert!(
        written.contains(&format!(
            "\nsystem: {{use: \"etcd\", program: \"{here}/bin/etcd\", "
        )),
        "{written}"
    );
    assert_eq!(difference(&read(&written), &plan), None);

    let dir = tempfile::tempdir().expect("a directory");
    let own = format!(
        "version: 1\n{}",
        KV[1..KV.len() - 1].replace(", clients", "\nclients")
    );
    let own = own
        .replace(", servers", "\nservers")
        .replace(",\n  do", "\ndo");
    let own = own
        .replace(", position", "\nposition")
        .replace(", leader", "\nleader");
    std::fs::write(
        dir.path().join("my.yaml"),
        own.replace(",\n  clients", "\nclients"),
    )
    .expect("written");
    let file = dir.path().join("plan.yaml");
    std::fs::write(
        &file,
        text("{use: my.yaml, program: {side: new-side}}", "", ""),
    )
    .expect("written");
    let plan = plan::load(&file).unwrap_or_else(|errors| panic!("{errors}"));
    let own = description(&plan);
    assert_eq!(own.here, dir.path());
    assert_eq!(own.servers.start[0].command.0, ["./kv", "{ip}"]);
    assert_eq!(own.servers.start[1].command.0, ["new-side", "--port", "9"]);
}

#[test]
fn faults_of_any_system_are_read() {
    let plan = read(&text(
        KV,
        "",
        r#"
faults:
  - {when: {acked: 100}, kill: s1/side, restart_after: 1s}
  - {when: {leader_changed: 2}, every: 1s, times: 2, pause: leader, for: 500ms}
  - {at: 2s, restart: {node: "s2,s3", program: kv-new}}
  - {at: 3s, do: {promote: "ahead()"}}
  - {at: 4s, for: 1s, drop: {link: "ann -> s1", probability: 50%}}
  - {at: 5s, for: 2s, random: {every: 1s}}
  - {at: 8s, roll_back: s1, restart_after: 1s}
  - {at: 9s, power_off: {node: all, keep: any}, restart_after: 1s}
expect: {violated: [linearizable, nodes_alive], acked: 50%}
"#,
    ));
    let faults: Vec<String> = (plan.faults.iter())
        .map(|fault| match &fault.when {
            Some(when) => format!("{when}: {}", fault.spec),
            None => fault.spec.to_string(),
        })
        .collect();
    assert_eq!(
        faults,
        [
            "100 operations acknowledged: kill s1/side",
            "2 leader changes: pause leader",
            "restart s2,s3 as kv-new",
            "promote ahead()",
            "drop ann->s1, 50% of messages",
            "roll_back s1",
            "power_off servers keeping any",
        ]
    );
    assert_eq!(plan.faults[0].when, Some(TriggerEvent::Acked(100).into()));
    let ahead = &plan.faults[3].spec;
    assert_eq!(ahead.effect(), FaultEffect::Step("promote".into()));
    assert_eq!(ahead.nodes(), Some(&NodeSelector::Ahead));
    assert!(plan.needs_disks() && plan.rolls_back());
    assert_eq!(plan.expect.violated, ["linearizable", "nodes-alive"]);
    assert!(
        plan.random[0]
            .pick
            .iter()
            .all(|(kind, _)| kind.unsupported_hint(&[SystemClass::Others]).is_none())
    );
    // A dry run needs no cluster.
    let rows = dry_run(&expand_random(&plan, 1), 1);
    assert!(rows.len() > 8, "{rows:#?}");
}

/// The plan's errors, as `line:column message | help`.
fn reported(text: &str) -> Vec<String> {
    let errors = match plan::parse(Path::new("x.yaml"), text) {
        Ok(_) => return Vec::new(),
        Err(errors) => errors.errors,
    };
    let errors = errors.iter();
    errors
        .map(|e| {
            let help = e.help.as_deref().unwrap_or_default();
            format!("{}:{} {} | {help}", e.line, e.column, e.message)
        })
        .collect()
}

#[test]
fn triggers_must_refer_to_existing_things() {
    let text = |fault: &str| {
        format!(
            "version: 1\nsystem: etcd\ncluster: {{servers: 3}}\ntraffic: [{{at: 9s, as: ann, write: {{x: 1}}}}]\n\
             faults:\n  - {{at: 1s, kill: s1}}\n  - {fault}\n"
        )
    };
    for (fault, position, hint) in [
        ("{when: {after: f1}, kill: s2}", "7:20", "restart_after: 2s"),
        ("{when: {after: f2}, kill: s2}", "7:20", "an earlier fault"),
        ("{when: {ready: s4}, kill: s2}", "7:20", "this plan has"),
        (
            "{when: {ready: s1, acked: 5}, kill: s2}",
            "7:13",
            "a separate fault",
        ),
        ("{when: {and: 1s}, kill: s2}", "7:13", "{acked: 100}"),
        ("{when: {prints: s2}, kill: s2}", "7:21", "prints: {s2:"),
    ] {
        let reported = reported(&text(fault));
        let is_reported =
            reported.len() == 1 && reported[0].starts_with(position) && reported[0].contains(hint);
        assert!(is_reported, "{fault}: {reported:#?}");
    }
    let valid =
        "{when: {prints: {s2: \"a: b\"}, and: 100ms}, for: 1s, clock: {node: all, jump: 1h}}";
    assert_eq!(reported(&text(valid)), Vec::<String>::new());
}

/// Each error is reported once, at its position, with a suggested alternative.
#[test]
fn unsupported_features_are_rejected_with_alternatives() {
    let mut failures = Vec::new();
    for (system, item, position, hint) in [
        (
            "etcd",
            "traffic+{at: 2s, as: ann, say: hi}",
            "7:23",
            "write: {x: 1}",
        ),
        (
            "etcd",
            "traffic+{at: 2s, as: ann, read: x, within: 1s}",
            "7:32",
            "sees: 1",
        ),
        (
            "etcd",
            "traffic+{at: 2s, read: x}",
            "7:14",
            "as: ann, read: x",
        ),
        (
            "etcd",
            "traffic+{at: 2s, as: ann, add: 5}",
            "7:23",
            "workload: set",
        ),
        (
            "etcd",
            "traffic+{at: 2s, as: ann, write: x}",
            "7:30",
            "write: {x: 1}",
        ),
        (
            "etcd",
            "traffic+{at: 2s, as: ann, cas: {x: 1}}",
            "7:29",
            "[1, 2]",
        ),
        (
            "etcd",
            "traffic+{at: 2s, as: ann, write: {x: 1}, sees: 1}",
            "7:38",
            "read: x, sees: 1",
        ),
        (
            "etcd",
            "traffic+{at: 2s, for: 1s, load: {clients: 1, mix: {send: 1}}}",
            "7:48",
            "read",
        ),
        (
            "etcd",
            "traffic+{at: 2s, for: 1s, load: {clients: 1, mix: {raed: 1}}}",
            "7:48",
            "`read`",
        ),
        (
            "etcd",
            "traffic+{at: 2s, join: cy}\n  - {as: cy, read: x}",
            "8:6",
            "after another operation",
        ),
        (
            "etcd",
            "faults+{at: 2s, mode: {s1: d}}",
            "8:14",
            "delay: {link",
        ),
        (
            "etcd",
            "faults+{at: 2s, drop: {link: s1->s2, kinds: accept}}",
            "8:35",
            "every packet",
        ),
        (
            "etcd",
            "faults+{at: 2s, isolate: balancer}",
            "8:23",
            "name servers or clients",
        ),
        (
            "{name: kv, servers: {start: ./kv, ready: {tcp: 7}}, clients: {run: ./client}}",
            "faults+{at: 2s, do: {promote: s1}}",
            "8:19",
            "add it to the system description",
        ),
        (
            "etcd",
            "faults+{at: 2s, kill: s1/redis}",
            "8:20",
            "write s1",
        ),
        (
            "etcd",
            "faults+{at: 2s, when: {acked: 5}, kill: s1}",
            "8:6",
            "keep either",
        ),
        (
            "etcd",
            "expect: {rerouted: [ann]}",
            "7:10",
            "only client responses",
        ),
        (
            "etcd",
            "expect: {violated: [lots]}",
            "7:21",
            "did you mean `lost`?",
        ),
        ("etcd", "workload: log", "7:11", "lists register, set"),
        ("ectd", "", "2:9", "did you mean `etcd`?"),
        ("mysql", "", "2:9", "system: mysql.yaml"),
        ("./none.yaml", "", "2:9", "relative to the plan"),
        (
            "{use: etcd, reeds: serializable}",
            "",
            "2:21",
            "did you mean `reads`?",
        ),
        (
            "{use: etcd, reads: stale}",
            "",
            "2:28",
            "linearizable or serializable",
        ),
        (
            "{use: etcd, program: \"etcd -v\"}",
            "",
            "2:30",
            "arguments:",
        ),
        (
            "{name: a, servers: {start: a, ready: {tcp: 1}}, clients: {run: b}}",
            "faults+{at: 2s, kill: leader}",
            "8:20",
            "leader: {run:",
        ),
        (
            "{name: a, servers: {start: a, ready: {tcp: 1}}, clients: {run: b}}",
            "faults+{at: 2s, kill: ahead()}",
            "8:20",
            "position: {run:",
        ),
    ] {
        let text = match item.split_once('+') {
            Some(("traffic", item)) => text(system, &format!("  - {item}\n"), ""),
            Some((_, item)) => text(system, "", &format!("faults:\n  - {item}\n")),
            None => text(system, "", &format!("{item}\n")),
        };
        let reported = reported(&text);
        let is_right = reported.len() == 1
            && reported[0].starts_with(&format!("{position} "))
            && reported[0].contains(hint);
        if !is_right {
            failures.push(format!("{system} {item}: {position} {hint}: {reported:#?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn plain_disks_are_broken_by_no_plan() {
    let on = |disk: &str, faults: &str| {
        let text = text("etcd", "", &format!("faults:\n{faults}"));
        text.replace("{servers: 3}", &format!("{{servers: 3, disk: {disk}}}"))
    };
    let faults = "  - {at: 2s, kill: s1}\n  - {at: 3s, power_off: s2}\n  - {at: 4s, slow_disk: {node: s3, \
                  by: 5ms}}\n  - {at: 5s, for: 3s, random: {every: 1s, pick: [kill, wipe]}}\n";
    let reported = reported(&on("plain", faults));
    let positions: Vec<&str> = reported
        .iter()
        .filter_map(|one| one.split(' ').next())
        .collect();
    assert_eq!(positions, ["9:14", "10:14", "11:56"], "{reported:#?}");
    assert!(
        reported[0].contains("`disk: plain` on line 3"),
        "{reported:#?}"
    );

    // Without the key, the faults decide.
    let kill = "  - {at: 2s, kill: s1}\n";
    for (disk, faults, has_disks) in [
        ("plain", kill, false),
        ("breakable", kill, true),
        ("breakable", faults, true),
    ] {
        let plan = read(&on(disk, faults));
        assert_eq!(plan.needs_disks(), has_disks, "{disk} {faults}");
        let written = plan::emit::yaml(&plan);
        assert_eq!(read(&written).cluster, plan.cluster);
    }
    let failures = self::reported(&on("brekable", kill));
    assert!(
        failures[0].contains("did you mean `breakable`?"),
        "{failures:#?}"
    );
}

#[test]
fn external_only_keys_are_rejected_for_the_chat() {
    let mut failures = Vec::new();
    for (item, position, hint) in [
        (
            "traffic+{at: 2s, as: ann, write: {x: 1}}",
            "5:23",
            "system: etcd",
        ),
        (
            "traffic+{at: 2s, for: 1s, load: {clients: 1, keys: 5}}",
            "5:42",
            "system: etcd",
        ),
        (
            "faults+{at: 2s, do: {x: s1}}",
            "6:14",
            "defined in a system description",
        ),
        (
            "faults+{at: 2s, restart: {node: s1, program: ./new}}",
            "6:34",
            "write restart: s2",
        ),
        ("faults+{at: 2s, kill: ahead()}", "6:20", "write leader"),
        ("workload: set", "5:1", "system: etcd"),
    ] {
        let begin = "version: 1\ncluster: {servers: 3, clients: [ann]}\ntraffic:\n  - {at: 9s, as: ann, say: x}\n";
        let text = match item.split_once('+') {
            Some(("traffic", item)) => format!("{begin}  - {item}\n"),
            Some((_, item)) => format!("{begin}faults:\n  - {item}\n"),
            None => format!("{begin}{item}\n"),
        };
        let reported = reported(&text);
        let is_right = reported.len() == 1
            && reported[0].starts_with(&format!("{position} "))
            && reported[0].contains(hint);
        if !is_right {
            failures.push(format!("{item}: {position} {hint}: {reported:#?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    // Plans for the chat can use triggers too, and expect the chat's checks.
    let plan = read(
        "version: 1\ncluster: {servers: 3, clients: [ann]}\ntraffic: [{at: 9s, as: ann, say: x}]\n\
         faults: [{when: {acked: 1}, kill: leader}]\nexpect: {violated: [agreement]}\n",
    );
    assert_eq!(plan.system, System::Chat);
    assert_eq!(plan.workload, Model::Register);
}

#[test]
fn description_errors_point_into_its_own_file() {
    let dir = tempfile::tempdir().expect("a directory");
    let own =
        "version: 1\nservers: {start: \"./kv | tee log\", ready: {tcp: 7}}\nclients: {run: ./c}\n";
    std::fs::write(dir.path().join("my.yaml"), own).expect("written");
    let file = dir.path().join("plan.yaml");
    std::fs::write(
        &file,
        text("my.yaml", "  - {at: 2, as: ann, read: x}\n", ""),
    )
    .expect("written");
    let errors = plan::load(&file).expect_err("two mistakes").errors;
    let positions: Vec<String> = (errors.iter())
        .map(|e| {
            let name = e.file.file_name().unwrap_or_default().to_string_lossy();
            format!("{name}:{}:{}", e.line, e.column)
        })
        .collect();
    assert_eq!(positions, ["plan.yaml:7:10", "my.yaml:2:24"]);
    assert!(errors[1].source_line.contains("tee log"));
}

#[test]
fn every_description_of_the_folder_is_built_in() {
    for file in files("chaos/src/system/builtin") {
        let name = file.file_stem().unwrap_or_default().to_string_lossy();
        assert!(system::builtin(&name).is_some(), "{name}");
    }
}

#[test]
fn values_mean_what_yaml_says() {
    for (yaml, value) in [
        ("1", json!(1)),
        ("-7", json!(-7)),
        ("0x1F", json!(31)),
        ("1.50", json!(1.5)),
        ("1e3", json!(1000.0)),
        ("007", json!(7)),
        ("true", json!(true)),
        ("yes", json!("yes")),
        ("~", Json::Null),
        ("'1'", json!("1")),
        ("\"true\"", json!("true")),
        ("1_000", json!("1_000")),
        (".inf", json!(".inf")),
        ("99999999999999999999999", json!("99999999999999999999999")),
        ("[a, {b: 1}]", json!(["a", {"b": 1}])),
        ("é µ", json!("é µ")),
    ] {
        let plan = read(&text(
            "etcd",
            &format!("  - {{as: ann, read: x, sees: {yaml}}}\n"),
            "",
        ));
        let TrafficAction::Do { sees, .. } = &plan.traffic[2].what else {
            panic!("an operation");
        };
        assert_eq!(sees.as_ref(), Some(&value), "{yaml}");
    }
}

proptest! {
    #![proptest_config(test_settings::seeded(300))]

    #[test]
    #[ignore = "slow: full tier"]
    fn random_plans_round_trip(plan in plans(), seed in 0u64..1000) {
        let text = plan::emit::yaml(&plan);
        prop_assert_eq!(difference(&read(&text), &plan), None, "{}", text);
        let drawn = expand_random(&plan, seed);
        let text = plan::emit::yaml(&drawn);
        prop_assert_eq!(difference(&read(&text), &drawn), None, "{}", text);
        let saved = serde_json::to_string(&plan).expect("it is saved");
        prop_assert_eq!(serde_json::from_str::<Plan>(&saved).expect("it is read"), plan);
    }
}

/// The server's start and restart commands after a plan overrides its program.
#[track_caller]
fn replaced(start: &str, restart: &str) -> [String; 2] {
    let dir = tempfile::tempdir().expect("a directory");
    let own = format!(
        "version: 1\nservers: {{start: {start:?}, restart: {restart:?}, ready: {{tcp: 1}}}}\n\
         clients: {{run: b}}\n"
    );
    std::fs::write(dir.path().join("my.yaml"), own).expect("written");
    let file = dir.path().join("plan.yaml");
    std::fs::write(&file, text("{use: my.yaml, program: new}", "", "")).expect("written");
    let plan = plan::load(&file).unwrap_or_else(|errors| panic!("{errors}"));
    let servers = &description(&plan).servers;
    let restart = servers.restart.as_ref().expect("it has one");
    [&servers.start, restart].map(|processes| processes[0].command.0.join(" "))
}

#[test]
fn program_override_replaces_the_server_program_everywhere() {
    for (start, restart, wanted) in [
        ("./kv -a", "./kv -b", ["new -a", "new -b"]),
        (
            "kv -a",
            "sh again.sh kv --name kv",
            ["new -a", "sh again.sh new --name kv"],
        ),
        ("kv -a", "kv-again", ["new -a", "new"]),
        (
            "sh -c 'exec {program:./kv} -a'",
            "sh -c 'rm x; {program:./kv} -b'",
            [
                "sh -c exec {program:new} -a",
                "sh -c rm x; {program:new} -b",
            ],
        ),
        (
            "python3 {program:./kv.py} 1",
            "nice -n 5 ./kv.py",
            ["python3 {program:new} 1", "nice -n 5 new"],
        ),
    ] {
        assert_eq!(replaced(start, restart), wanted, "{start}");
    }
    let plan = read(&text(
        "{use: postgres, program: ./bin/postgres}",
        "",
        "workload: register\n",
    ));
    let postgres = description(&plan)
        .servers
        .restart
        .as_ref()
        .expect("it has one");
    let args = &postgres[0].command.0;
    assert_eq!(args[..2], ["sh", "restart.sh"]);
    assert!(args[2].ends_with("/bin/postgres"), "{args:?}");
}

#[test]
fn a_program_that_only_starts_the_server_is_not_replaced() {
    let own = "{version: 1, name: a, servers: {start: \"sh -c './kv | tee log'\", ready: {tcp: 1}}, clients: {run: b}}";
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("own.yaml"), own).expect("written");
    let plan = dir.path().join("plan.yaml");
    for (change, messages) in [
        ("program: new", "is a launcher"),
        ("arguments: -v", "does not forward arguments"),
    ] {
        let using = format!("{{use: own.yaml, {change}}}");
        std::fs::write(&plan, text(&using, "", "")).expect("written");
        let errors = plan::load(&plan).expect_err("it is refused").to_string();
        assert!(errors.contains(messages), "{errors}");
    }
    let upgrade = "faults:\n  - {at: 2s, restart: {node: s1, program: ./new}}\n";
    let messages = reported(&text(&own.replace("version: 1, ", ""), "", upgrade));
    assert_eq!(messages.len(), 1, "{messages:#?}");
    assert!(
        messages[0].starts_with("8:43 `sh` is a launcher"),
        "{messages:#?}"
    );
    assert!(messages[0].contains("{program:./kv}"), "{messages:#?}");
}
