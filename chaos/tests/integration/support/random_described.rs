//! Proptest strategies for plans for external systems.

use std::path::Path;

use paxosctl_engine::plan::{self, Plan};
use proptest::prelude::*;
use proptest::sample::select;

fn one_of(choices: &[&'static str]) -> impl Strategy<Value = String> + Clone + use<> {
    select(choices.to_vec()).prop_map(str::to_owned)
}

fn time() -> impl Strategy<Value = String> {
    (1u64..8000).prop_map(|ms| format!("{ms}ms"))
}

fn system() -> impl Strategy<Value = String> {
    let own = (
        one_of(&[
            "",
            "about: \"a # b\", ",
            "needs: {jq: , kv: \"apt install kv\"}, ",
        ]),
        one_of(&[
            "start: \"kv --peers {peers} 'a b' \\\"c d\\\"\"",
            "start: {kv: ./kv, side: \"sh -c 'a | b'\"}, restart: {kv: ./kv, side: x}",
            "start: ./kv, prepare: [./a, \"./b c\"], after: s1, env: {A: \"{secret:B}\", C: }, stop: SIGINT",
        ]),
        one_of(&[
            "{tcp: 7}",
            "[{prints: \"it's up\"}, {http: {port: 80, contains: ok}}]",
            "{run: \"./up {ip}\"}",
        ]),
        one_of(&[
            "",
            "only: {s1: {start: \"a b\", after: s2}, s3: {env: {X: y}, files: {f: \"{\\n\"}}}, ",
            "do: {promote: ./p}, claims: durable, workloads: [register, set], ",
        ]),
        one_of(&[
            "{run: \"./client {servers:7}\"}",
            "{speaks: http, port: 80, read: \"GET /{key}\", header: [\"a: b\", c]}",
            "{speaks: http, port: 80, ok: {status: [200, 3xx], cas: {has: [/a, {/b: [1, ~]}]}}, \
             failed: [{contains: \"it's\"}, {status: 503}]}",
        ]),
    );
    prop_oneof![
        Just("etcd".to_owned()),
        Just("{use: etcd, program: ./bin/etcd, reads: serializable}".to_owned()),
        own.prop_map(|(about, start, ready, more, clients)| {
            format!(
                "{{name: own, {about}{more}lists: {{peers: {{each: \"{{name}}\"}}}}, servers: {{{start}, ready: {ready}, within: 9s}}, leader: {{run: ./leader}}, clients: {clients}}}"
            )
        }),
    ]
}

fn value() -> impl Strategy<Value = String> {
    prop_oneof![
        one_of(&[
            "1",
            "-2.5",
            "true",
            "~",
            "a b",
            "\"1\"",
            "[1, {a: \"b: c\"}]",
            "'null'"
        ]),
        "\\PC{1,9}".prop_map(|text| format!("{text:?}")
            .replace("\\u{", "\\\\u{")
            .replace("\\'", "'")),
    ]
}

fn traffic() -> impl Strategy<Value = String> {
    let at = prop_oneof![
        3 => time().prop_map(|at| format!("at: {at}, ")),
        1 => Just(String::new()),
        1 => (time(), 2..4).prop_map(|(at, times)| format!("at: {at}, every: 900ms, times: {times}, ")),
    ];
    let load = one_of(&[
        "{clients: 3}",
        "{clients: 2, rate: 33.5/s, arrivals: poisson, bytes: 4..4KiB, keys: 100}",
        "{clients: 1, burst: {of: 3, every: 250ms}, mix: {write: 2, read: 1}, keys: {zipf: 1.1}}",
    ]);
    let who = one_of(&["ann", "bob", "Zoë"]);
    prop_oneof![
        4 => (at, who, value(), one_of(&["write: {x: V}", "write: {1: V}", "cas: {\"1\": [V, 5]}", "read: x", "read: x, sees: V"]))
            .prop_map(|(at, who, value, what)| format!("{at}as: {who}, {}", what.replace('V', &value))),
        1 => (time(), load).prop_map(|(at, load)| format!("at: {at}, for: 3s, load: {load}")),
    ]
}

fn fault() -> impl Strategy<Value = String> {
    let at = prop_oneof![
        time().prop_map(|at| format!("at: {at}")),
        (1u32..99).prop_map(|count| format!("when: {{acked: {count}}}")),
        (1u32..9)
            .prop_map(|count| format!("when: {{leader_changed: {count}}}, every: 9s, times: 2")),
    ];
    let action = one_of(&[
        "kill: leader, restart_after: 1s",
        "kill: s1/side",
        "restart: {node: \"s1,s2\", program: ./new}",
        "restart: {node: follower, program: kv-2}",
        "do: {promote: random(1)}",
        "for: 1s, pause: \"server-of(ann)\"",
        "for: 1s, drop: {link: \"leader <-> rest\", probability: 50%}",
        "for: 1s, partition: halves",
        "for: 1s, fail_read: {node: s2, file: \"*.db\"}",
        "for: 1s, fail_write: {node: leader, probability: 10%}",
        "for: 1s, hang_disk: leader",
        "new_address: s2, restart_after: 1s",
        "for: 1s, fail_lookup: leader",
        "for: 1s, stale_lookup: s1",
        "for: 1s, respond: {to: s1, status: 429, headers: {Retry-After: 1}, probability: 50%}",
    ]);
    let at_call = one_of(&[
        "lose: call()",
        "for: 1s, hold: call()",
        "for: 1s, silence: call()",
        "respond: {call: call(), execute: true}",
        "kill: callee(), restart_after: 1s",
    ]);
    prop_oneof![
        6 => (at, action).prop_map(|(at, action)| format!("{at}, {action}")),
        1 => at_call.prop_map(|action| format!("when: {{request: {{to: s1, name: \"GET *\"}}}}, {action}")),
        1 => time().prop_map(|at| format!("at: {at}, for: 9s, random: {{every: 1s..2s}}")),
    ]
}

/// Plans for three servers with any mix of features. Texts that are not valid plans are filtered out.
pub fn plans() -> impl Strategy<Value = Plan> {
    let items = prop::collection::vec(traffic(), 0..7);
    let faults = prop::collection::vec(fault(), 0..4);
    let more = one_of(&[
        "",
        "workload: register\n",
        "claims: durable\n",
        "expect: {violated: [lost]}\n",
    ]);
    let clients = one_of(&["", ", clients: [bob]", ", clients: {bob: s2, ann: any}"]);
    let all = (system(), clients, items, faults, more);
    all.prop_filter_map("not sound", |(system, clients, items, faults, more)| {
        let list = |items: Vec<String>| -> String {
            items.iter().map(|item| format!("  - {{{item}}}\n")).collect()
        };
        let text = format!(
            "version: 1\nsystem: {system}\ncluster: {{servers: 3{clients}}}\ntraffic:\n  - {{at: 50s, as: ann, read: x}}\n{}faults:\n{}{more}",
            list(items),
            list(faults)
        );
        plan::parse(Path::new("test.yaml"), &text).ok()
    })
}
