use std::path::Path;

use crate::fault::{FaultEffect, FaultSpec, KINDS};
use crate::plan::{self, Plan};
use crate::schedule::expand_random;

fn parse_for(system: &str, fault: &str) -> Result<Plan, Vec<String>> {
    let text = format!(
        "version: 1\n{system}\ncluster: {{servers: 3}}\ntraffic: [{{at: 0s, for: 60s, load: {{clients: 1}}}}]\n\
         faults: [{{at: 1s, for: 50s, {fault}}}]\n"
    );
    let parsed = plan::parse(Path::new("plan.yaml"), &text);
    parsed.map_err(|errors| errors.errors.into_iter().map(|one| one.message).collect())
}

fn parse(fault: &str) -> Plan {
    parse_for("system: etcd", fault).expect(fault)
}

fn reparse(plan: &Plan) -> Plan {
    let text = plan::emit::yaml(plan);
    assert!(text.contains("system: etcd\n"), "{text}");
    plan::parse(Path::new("plan.yaml"), &text).expect(&text)
}

#[test]
fn exactly_the_link_faults_take_ports() {
    for &kind in KINDS {
        let is_link_fault = matches!(kind.default_effect(), FaultEffect::Links(_));
        assert_eq!(kind.takes_ports(), is_link_fault, "{}", kind.name);
    }
}

#[test]
fn ports_survive_saving_and_export() {
    for (fault, description) in [
        (
            "partition: {groups: \"leader | rest\", port: 2380}",
            "partition leader | rest on port 2380",
        ),
        (
            "partition: {isolate: s2, port: \"2380,7-9\"}",
            "partition isolate(s2) on ports 7..9, 2380",
        ),
        (
            "isolate: {node: s2, port: 7000..7010}",
            "partition isolate(s2) on ports 7000..7010",
        ),
        (
            "reset: {link: \"s1 -> s2\", port: [2380, 2379, 2380]}",
            "reset s1->s2 on ports 2379, 2380",
        ),
    ] {
        let plan = parse(fault);
        let spec = &plan.faults[0].spec;
        assert_eq!(spec.to_string(), description);
        assert!(!spec.is_partial(), "a cut port spends the fault budget");
        let saved = serde_json::to_string(spec).expect("JSON");
        assert_eq!(
            &serde_json::from_str::<FaultSpec>(&saved).expect(&saved),
            spec
        );
        assert_eq!(&reparse(&plan).faults[0].spec, spec);
    }
}

#[test]
fn random_limits_its_link_faults_and_keeps_its_schedule() {
    let plain = expand_random(&parse("random: {every: 1s}"), 1);
    let plan = reparse(&parse("random: {every: 1s, port: 2380}"));
    let limited = expand_random(&plan, 1);
    assert_eq!(limited.system, plain.system);
    let specs = |plan: Plan| plan.faults.into_iter().map(|fault| fault.spec);
    let expected: Vec<FaultSpec> = specs(plain)
        .map(|spec| spec.with_ports(&[2380.into()]))
        .collect();
    assert!(expected.iter().any(|spec| !spec.ports().is_empty()));
    assert_eq!(specs(limited).collect::<Vec<_>>(), expected);
}

#[test]
fn invalid_ports_are_rejected() {
    for (fault, message) in [
        (
            "isolate: {node: s1, port: 70000}",
            "invalid port `70000`: a port is a number from 1 to 65535",
        ),
        ("isolate: {node: s1, port: []}", "`port` names no port"),
        (
            "partition: {port: 2380}",
            "`groups` is missing in `partition`",
        ),
        (
            "random: {every: 1s, pick: [kill], port: 2380}",
            "`port` limits only network faults, and this `random` generates none",
        ),
    ] {
        let errors = parse_for("system: etcd", fault).expect_err(fault);
        assert_eq!(errors, [message]);
    }
}

#[test]
fn systems_without_ports_refuse_them() {
    let maelstrom = "system: {maelstrom: ./node}\nworkload: echo";
    for fault in [
        "partition: {groups: halves, port: 1}",
        "drop: {link: \"servers <-> servers\", port: 1}",
        "random: {every: 1s, port: 1}",
    ] {
        let errors = |system| parse_for(system, fault).expect_err(fault);
        assert_eq!(errors(""), ["the chat does not support `port`"]);
        assert_eq!(errors(maelstrom), ["Maelstrom nodes do not support `port`"]);
    }
}
