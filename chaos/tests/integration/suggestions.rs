//! Hints for the words of other tools: by meaning before spelling, and one error per word.

use std::path::Path;

use paxosctl_engine::plan;

const PLAN: &str = "version: 1
system: etcd
workload: register
claims: linearizable
cluster: {servers: 3}
traffic: [{at: 0s, for: 10s, load: {clients: 4, rate: 50/s}}]
faults:
  - {at: 1s, kill: leader, restart_after: 1s}
  - {at: 2s, for: 1s, partition: halves}
  - {at: 3s, for: 1s, clock: {node: s1, jump: 30s}}
  - {at: 4s, for: 1s, delay: {link: s1 -> s2, by: 5ms}}
  - {at: 5s, for: 4s, random: {pick: [pause], every: 1s, lasts: 200ms}}
expect: {ack_latency: {p95: 1s}}
";

/// The hint of the only error that the plan has after the replacement.
fn hint(ours: &str, theirs: &str) -> String {
    assert!(PLAN.contains(ours), "{ours}");
    let text = PLAN.replacen(ours, theirs, 1);
    let errors = plan::parse(Path::new("x.yaml"), &text).expect_err(theirs);
    assert_eq!(errors.errors.len(), 1, "{errors}");
    errors.errors[0].help.clone().expect("a hint")
}

#[test]
fn words_of_other_tools_lead_to_ours() {
    for (ours, theirs, suggested) in [
        ("faults:", "nemesis:", "`faults`"),
        ("traffic:", "generator:", "`traffic`"),
        ("traffic:", "scenarios:", "`traffic`"),
        ("expect:", "thresholds:", "`expect`"),
        ("claims:", "checker:", "`claims`"),
        ("system:", "db:", "`system`"),
        ("version:", "apiVersion:", "`version`"),
        ("cluster: {servers: 3}", "nodes: 3", "cluster: {servers: 3}"),
        ("servers: 3", "nodes: 3", "`servers`"),
        ("register", "cas-register", "`register`"),
        ("linearizable", "linearizability", "`linearizable`"),
        ("clients: 4", "vus: 4", "`clients`"),
        ("rate:", "rps:", "`rate`"),
        ("for: 10s", "duration: 10s", "`for`"),
        ("at: 1s", "startTime: 1s", "`at`"),
        ("kill:", "pod-kill:", "`kill`"),
        ("kill:", "power_loss:", "`power_off`"),
        ("kill:", "fill:", "`disk_full`"),
        ("kill: leader", "action: pod-kill", "`kill: …`"),
        ("leader", "primary", "`leader`"),
        ("leader", "one", "`random(1)`"),
        ("leader", "n2", "`s2`"),
        ("halves", "random-halves", "`halves`"),
        ("halves", "one", "`isolate(random(1))`"),
        ("clock:", "clock_skew:", "`clock`"),
        ("clock:", "clockSkew:", "`clock`"),
        ("jump:", "timeOffset:", "`jump`"),
        ("node:", "selector:", "`node`"),
        ("by:", "latency:", "`by`"),
        ("link:", "between:", "`link`"),
        ("[pause]", "[hammer-time]", "`pause`"),
        ("every:", "interval:", "`every`"),
        ("p95", "p(95)", "`p95`"),
        ("p95", "median", "`p50`"),
    ] {
        let hint = hint(ours, theirs);
        assert!(hint.contains(suggested), "{theirs}: {hint}");
    }
}

#[test]
fn suggested_partitions_are_valid() {
    for shape in ["isolate(random(1))", "isolate(leader)"] {
        plan::parse(Path::new("x.yaml"), &PLAN.replace("halves", shape)).expect(shape);
    }
}

#[test]
fn destructive_faults_are_not_suggested_by_spelling() {
    for (ours, typo) in [
        ("kill:", "pipe:"),
        ("kill:", "remote:"),
        ("kill:", "call_back:"),
        ("kill:", "power_on:"),
        ("[pause]", "[wire]"),
    ] {
        let hint = hint(ours, typo);
        assert!(!hint.contains("did you mean"), "{typo}: {hint}");
        assert!(hint.contains("partition"), "{typo}: {hint}");
    }
    assert_eq!(hint("clock:", "clokc:"), "did you mean `clock`?");
}

#[test]
fn unsupported_percentiles_list_the_supported_ones() {
    for percentile in ["p90", "p99.9", "p999", "p9.5", "p(90)", "avg", "min"] {
        assert_eq!(
            hint("p95", percentile),
            "the supported limits are p50, p95, p99 and max"
        );
    }
}
