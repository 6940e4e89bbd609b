//! Triggers on output and assertions while the leader is in doubt or another fault is in progress. Each server is a Redis.

use serde_json::{Value as Json, json};

use crate::harness::{Need, require};
use crate::support::Workdir;

/// Names s1 until the action `elect`. Leaders do not name themselves to it, so a restarted s1 is in doubt until a write.
const PROBE: &str = "redis-cli -h $1 get leader | grep . || echo s1";
const DOUBT: &str = "cannot tell whether it led";

/// Runs a triggered fault beside the `others`, with writes from `writes_at_ms` until 3.5 s, and then reads.
fn run(probe: &str, writes_at_ms: u32, trigger: &str, others: &[&str]) -> Json {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_script("probe", &format!("#!/bin/sh\n{probe}\n"));
    // Each server satisfies the assertion named after it, about 0.5 s into the run.
    let assertion = json!({"antithesis_assert": {"id": "NAME", "message": "NAME", "assert_type": "reachability",
        "display_type": "Reachable", "must_hit": true, "hit": true, "condition": true}});
    workdir.write_script(
        "server",
        &format!(
            "#!/bin/sh\n(sleep 0.6; echo '{assertion}' | sed s/NAME/$1/g >>$ANTITHESIS_SDK_LOCAL_OUTPUT) &\n\
            exec redis-server --protected-mode no --hz 1\n"
        ),
    );
    workdir.write_file(
        "kv.yaml",
        "version: 1\nservers: {start: './server {name}', count: 3, ready: {tcp: 6379}}\n\
        clients: {speaks: redis}\nworkloads: [register]\nleader: {run: './probe {s3.ip}'}\n\
        do: {save: 'redis-cli -h {ip} save', elect: 'redis-cli -h {ip} set leader s3', \
        slow_save: 'sh -c \"redis-cli -h {ip} save; sleep 0.6\"', late_save: 'sh -c \"sleep 0.6; redis-cli -h {ip} save\"', \
        two_saves: 'sh -c \"redis-cli -h {ip} save; sleep 0.6; redis-cli -h {ip} save\"', \
        slow_elect: 'sh -c \"sleep 1.5; redis-cli -h {ip} set leader s3; sleep 0.5\"'}\n",
    );
    let others: String = others.iter().map(|it| format!("- {{{it}}}\n")).collect();
    workdir.write_file(
        "plan.yaml",
        &format!(
            "version: 1\nsystem: kv.yaml\nsettle: 1s\n\
            traffic: [{{at: {writes_at_ms}ms, for: {}ms, load: {{clients: 1, rate: 10/s, mix: {{write: 1}}}}}},\
            {{at: 3500ms, for: 1s, load: {{clients: 1, rate: 5/s, mix: {{read: 1}}}}}}]\n\
            faults:\n- {{name: triggered, when: {trigger}}}\n{others}",
            3500 - writes_at_ms
        ),
    );
    workdir.simulate("plan.yaml --seed=1").json()
}

/// The injections of the triggered fault in a [`run`].
fn injections(probe: &str, writes_at_ms: u32, trigger: &str, others: &[&str]) -> Vec<Json> {
    let result = run(probe, writes_at_ms, trigger, others);
    let faults = result["faults"].as_array().expect("a list").iter();
    faults
        .filter(|it| it["fault"] == "triggered")
        .cloned()
        .collect()
}

fn has_problem(injection: &Json, text: &str) -> bool {
    injection["resolved"] == json!([]) && injection["problem"].to_string().contains(text)
}

#[apply(costly!)]
fn a_trigger_that_doubt_has_delayed_injects_nothing() {
    // s1 is in doubt from its restart until s3 is elected or the writes begin. s1 and s2 print meanwhile.
    for (trigger, elected) in [
        ("{leader: DB saved}, from: 900ms", "2s"),
        ("{leader: DB saved}, from: 900ms, and: 1s", "2s"),
        ("{leader: DB saved}", "2s"),
        ("{follower: DB saved}, from: 900ms, and: 1s", "2s"),
        ("{follower: DB saved}, from: 900ms", "1200ms"),
        ("{follower: DB saved}", "1200ms"),
        // The output at 0.3 s goes unnoticed, so the last save would pass for the second.
        ("{leader: DB saved}, nth: 2", "3300ms"),
    ] {
        let others = [
            "at: 100ms, kill: s1, restart_after: 10ms",
            "at: 300ms, do: {save: s1}",
            "at: 1s, do: {save: s1}",
            "at: 1100ms, do: {save: s2}",
            "at: 3s, do: {save: s1}",
            &format!("at: {elected}, do: {{elect: s3}}"),
        ];
        let fault = format!("{{prints: {trigger}}}, pause: s2, for: 100ms");
        let injection = &injections(PROBE, 1500, &fault, &others)[0];
        assert!(has_problem(injection, DOUBT), "{trigger}: {injection}");
    }
}

#[apply(costly!)]
fn a_doubt_after_the_match_does_not_withhold_the_fault() {
    // After the restart, s1 is in doubt until the next write, and the banner disputes the probe's vote.
    let probe = "echo asking; sleep 0.1; echo s1; sleep 99";
    for (printer, fault, count) in [
        ("s1", "{leader: DB saved}, and: 2s}, pause: s3", 1),
        ("s2", "{follower: DB saved}, and: 2s}, pause: s3", 1),
        (
            "s1",
            "{leader: DB saved}}, every: 2s, times: 2, pause: trigger()",
            2,
        ),
    ] {
        let others = [
            &format!("at: 300ms, do: {{save: {printer}}}"),
            "at: 1s, kill: s1, restart_after: 10ms",
        ];
        let all = injections(probe, 0, &format!("{{prints: {fault}, for: 100ms"), &others);
        let injected = all.iter().filter(|it| it["resolved"] != json!([]));
        assert_eq!(injected.count(), count, "{all:?}");
    }
}

#[apply(costly!)]
fn a_second_firing_that_doubt_may_have_hidden_is_reported() {
    let fault = "{prints: {leader: DB saved}}, times: 2, kill: trigger(), restart_after: 10ms";
    // The first doubt ends with the writes. The second begins after the last write, and so outlasts the traffic.
    for (writes_at_ms, others) in [
        (
            2500,
            ["at: 300ms, do: {save: s1}", "at: 1s, do: {save: s1}"],
        ),
        (
            0,
            ["at: 3600ms, do: {save: s1}", "at: 4200ms, do: {save: s1}"],
        ),
    ] {
        let all = injections(PROBE, writes_at_ms, fault, &others);
        assert_eq!(all[0]["resolved"], json!(["s1"]));
        assert!(
            all.get(1).is_some_and(|it| has_problem(it, DOUBT)),
            "{all:?}"
        );
    }
}

#[apply(costly!)]
fn output_of_a_server_that_may_have_led_is_not_a_followers() {
    let others = [
        "at: 100ms, kill: s1, restart_after: 10ms",
        "at: 700ms, do: {save: s1}",
        "at: 900ms, do: {elect: s3}",
        "at: 2500ms, do: {save: s2}",
        "at: 3s, do: {save: s1}",
    ];
    let fault = "{prints: {follower: DB saved}, nth: 2}, pause: trigger(), for: 100ms";
    assert_eq!(
        injections(PROBE, 1500, fault, &others)[0]["resolved"],
        json!(["s1"])
    );
}

#[apply(costly!)]
fn a_fault_that_an_action_has_held_up_after_its_event_is_reported() {
    for (trigger, action, is_late) in [
        ("prints: {s2: DB saved}", "slow_save", true),
        ("prints: {s2: DB saved}", "two_saves", true),
        (
            "prints: {follower: DB saved}, from: 100ms",
            "two_saves",
            true,
        ),
        ("reaches: {any: s1}", "slow_elect", true),
        ("reaches: {leader: s1}, from: 400ms", "slow_elect", true),
        ("prints: {s2: DB saved}, nth: 2", "two_saves", false),
        ("prints: {s2: DB saved}, and: 1s", "slow_save", false),
        ("prints: {s2: DB saved}", "late_save", false),
    ] {
        let fault = format!("{{{trigger}}}, pause: s2, for: 100ms");
        let action = format!("at: 300ms, do: {{{action}: s2}}");
        let result = run(PROBE, 0, &fault, &[&action]);
        assert!(
            result["faults"].to_string().contains("s2 paused"),
            "{trigger}"
        );
        for part in ["faults", "longest_delay"] {
            let text = result[part].to_string();
            assert_eq!(
                text.contains("late, because f2"),
                is_late,
                "{trigger}: {text}"
            );
        }
    }
}

#[apply(costly!)]
fn a_trigger_is_armed_on_time_during_an_action() {
    // The first action prints at 0.9 s or at 0.3 s, and the second at 2.5 s.
    for (action, fired_ms) in [("late_save", 900..1000), ("slow_save", 2500..2600)] {
        let fault = "{prints: {s2: DB saved}, from: 500ms}, pause: s2, for: 100ms";
        let others = [
            &format!("at: 300ms, do: {{{action}: s2}}"),
            "at: 2500ms, do: {save: s2}",
        ];
        let injection = &injections(PROBE, 0, fault, &others)[0];
        let at_ms = injection["fired_at_us"].as_u64().expect("a time") / 1000;
        assert!(fired_ms.contains(&at_ms), "{injection}");
    }
}

/// Runs the fault `first` on servers that each run `script`, with a role probe that takes 0.8 s. Returns the row of a fault that `f1` arms.
fn second_fault(script: &str, first: &str) -> Json {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_script(
        "server",
        &format!("#!/bin/sh\nredis-server --protected-mode no --hz 1 &\n{script}\nwait\n"),
    );
    workdir.write_script("probe", "#!/bin/sh\nsleep 0.8; echo s2\n");
    workdir.write_file(
        "plan.yaml",
        &format!(
            "version: 1\nsettle: 1s\n\
            system: {{servers: {{start: ./server, ready: {{tcp: 6379}}}}, clients: {{speaks: redis}}, workloads: [register], \
            roles: {{data: {{count: 2, leader: {{run: ./probe}}}}}}}}\n\
            traffic: [{{at: 0s, for: 3s, load: {{clients: 1, rate: 5/s, mix: {{read: 1}}}}}}]\n\
            faults: [{first}, {{when: {{prints: {{s1: mark}}, from: f1}}, pause: s2, for: 100ms}}]\n"
        ),
    );
    let result = workdir.simulate("plan.yaml --seed=1").json();
    let mut faults = result["faults"].as_array().expect("a list").iter();
    faults
        .find(|it| it["fault"] == "f2")
        .expect("a row")
        .clone()
}

#[apply(costly!)]
fn a_trigger_is_armed_from_the_beginning_of_the_earlier_faults_action() {
    let during_shutdown = second_fault(
        "trap 'echo mark; sleep 0.5; exit' TERM",
        "{at: 300ms, restart: s1}",
    );
    let fired_us = during_shutdown["fired_at_us"].as_u64().expect("a time");
    assert!((300_000..320_000).contains(&fired_us), "{during_shutdown}");
    // The run begins after a first probe, so s1 prints at 0.7 s and 2.2 s.
    let during_probe = second_fault(
        "sleep 1.5; echo mark; sleep 1.5; echo mark",
        "{at: 300ms, for: 100ms, pause: leader of data}",
    );
    assert_eq!(during_probe["resolved"], json!(["s2"]));
    assert!(during_probe["fired_at_us"].as_u64() > Some(2_000_000));
}

#[apply(costly!)]
fn an_assertion_counts_for_the_role_that_its_server_had() {
    for (watched, election, expected) in [
        ("leader: s1", "2s, do: {elect: s3}", json!(["s1"])),
        ("follower: s3", "2s, do: {elect: s3}", json!(["s3"])),
        ("leader: s3", "800ms, do: {elect: s3}", json!(["s3"])),
        ("leader: s3", "2s, do: {elect: s3}", json!([])),
        ("follower: s1", "800ms, do: {elect: s3}", json!([])),
        ("leader: s3", "300ms, do: {slow_elect: s3}", json!([])),
        ("follower: s1", "300ms, do: {slow_elect: s3}", json!([])),
    ] {
        let fault = format!("{{reaches: {{{watched}}}}}, pause: trigger(), for: 100ms");
        let election = format!("at: {election}");
        let injection = &injections(PROBE, 0, &fault, &[&election])[0];
        assert_eq!(injection["resolved"], expected, "{watched}, {election}");
    }
}
