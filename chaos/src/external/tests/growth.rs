//! Tests of the limits on the growth of resources.

use std::path::Path;
use std::time::Duration;

use super::synthetic_run;
use crate::plan::{Resource, emit, parse};
use crate::saved::record::Uptime;
use crate::saved::result::Outcome::{self, Holds, Inconclusive, Violated};
use crate::system::Claim;
use crate::workload::Model;

/// Checks a limit of 3 open files. The script has a sample for every 200 ms; `|` is a restart, and `?` is unreadable.
fn check(script: &str, warm_up: Option<Duration>) -> Outcome {
    let mut run = synthetic_run(Model::Set, Claim::Linearizable, "ann 10..20 add 1");
    run.servers = 1;
    run.plan.cluster.servers = 1;
    run.plan.expect.growth.limits.insert(Resource::OpenFiles, 3);
    run.plan.expect.growth.warm_up = warm_up;
    let mut times_us = (0..).step_by(200_000);
    for uptime in script.split('|') {
        let usages = uptime
            .split_whitespace()
            .map(|files| [None, files.parse().ok(), None, None]);
        run.circumstances.resources.push(Uptime {
            server: "s1".to_owned(),
            samples: times_us.by_ref().zip(usages).collect(),
        });
    }
    run.check()
        .check("growth-open-files")
        .expect("the check")
        .outcome
}

#[test]
fn growth_is_the_highest_final_level_above_the_baseline() {
    for (case, script, expected) in [
        ("at the limit", "1 5 5 4 4  8 8 8 8 8", Holds),
        ("beyond the limit", "1 5 5 4 4  9 9 9 9 9", Violated),
        (
            "a peak that passes",
            "5 5 5 5 5  50 50 50 50 50 50 5 5 5 5 5",
            Holds,
        ),
        ("a brief peak at the end", "5 5 5 5 5  5 50 50 50 50", Holds),
        (
            "a restart frees a leak",
            "5 5 5 5 5  9 9 9 9 9 | 5 5 5 5 5",
            Violated,
        ),
        (
            "a leak after a restart",
            "5 5 5 5 5 | 1 5 9 9 9 9 9",
            Violated,
        ),
        (
            "a leak survives restarts",
            "5 5 5 5 5 5 | 7 7 7 7 7 | 9 9 9 9 9",
            Violated,
        ),
        (
            "each start warms up",
            "1 8 8 8 8 8 | 1 8 8 8 8 8 | 1 8 8 8 8 8",
            Holds,
        ),
        (
            "a restart during the warm-up",
            "1 | 1 8 8 8 8  8 8 8 8 8",
            Holds,
        ),
        (
            "a peak after a restart",
            "5 5 5 5 5  5 5 5 5 5 | 50 50",
            Holds,
        ),
        ("no samples", "", Inconclusive),
        ("too few samples", "5 5 5 5 5  5 5 5 5", Inconclusive),
        (
            "unreadable",
            "5 5 5 5 5  5 5 5 5 5 | ? ? ? ? ?",
            Inconclusive,
        ),
    ] {
        assert_eq!(check(script, None), expected, "{case}");
    }
}

#[test]
fn a_longer_warm_up_raises_the_baseline() {
    let script = "1 1 1 1 1  9 9 9 9 9 9";
    assert_eq!(check(script, Some(Duration::from_millis(1000))), Violated);
    assert_eq!(check(script, Some(Duration::from_millis(1001))), Holds);
}

#[test]
fn limits_are_parsed_and_emitted() {
    let plan = |system: &str, growth: &str| {
        let text =
            format!("version: 1\n{system}\ncluster: {{servers: 3}}\nexpect: {{growth: {growth}}}");
        parse(Path::new("plan.yaml"), &text).map_err(|errors| errors.to_string())
    };
    let all = "{memory: 64MiB, open_files: 0, threads: 4, disk: 1500B, warm_up: 2s}";
    let text = emit::yaml(&plan("system: etcd", all).expect("a plan"));
    assert!(text.contains(all), "{text}");
    for (system, growth, error) in [
        ("system: etcd", "{warm_up: 2s}", "`growth` has no limit"),
        ("system: etcd", "{memory: much}", "not a size"),
        ("system: etcd", "{open_file: 3}", "open_files"),
        ("", "{threads: 1}", "the chat does not support `growth`"),
    ] {
        assert!(
            plan(system, growth).expect_err(growth).contains(error),
            "{growth}"
        );
    }
}
