//! The program opens the runs, the series, the exploration and the minimized plan that 49266763 saved.

use serde_json::Value;

use super::{assert_has_every_field, checks, json_report, relocate, stored_json, unpack_release};
use crate::harness::{Need, require, skip};

const COMMIT: &str = "49266763";
const MADE_IN: &str = "/tmp/49266763";

fn assert_loses_writes(result: &Value) {
    let is_lost = checks(result).contains(&(&"lost".into(), &"violated".into()));
    assert!(is_lost, "{result:#}");
}

#[apply(fast!)]
fn runs_are_reported_and_checked_as_before() {
    let workdir = unpack_release(COMMIT);
    for (run, code) in [
        ("watch", 0),
        ("operator", 0),
        ("simulated", 1),
        ("replay", 1),
    ] {
        let dir = format!("runs/{run}");
        let mut saved = stored_json(&workdir, &format!("{dir}/result.json"));
        for (command, code) in [("report", 0), ("check", code)] {
            let current = json_report(&workdir, &[command, &dir], code);
            assert_has_every_field(&saved, &current, run);
            let mut known = checks(&current);
            known.retain(|(name, _)| {
                run != "watch" || (*name != "linearizable" && *name != "watch-stall")
            });
            assert_eq!(known, checks(&saved), "{command} {run}");
            if (command, run) == ("check", "operator") {
                // That release took a later fault's restart for the end of the upgrade.
                for (field, us) in [
                    ("healed_at_us", 2_047_426),
                    ("ready_us", 247_266),
                    ("recovery_us", 170_762),
                ] {
                    saved["faults"][1][field] = us.into();
                }
            }
            for field in ["verdict", "faults", "simulation"] {
                assert_eq!(current[field], saved[field], "{command} {run}: {field}");
            }
        }
    }
}

#[apply(fast!)]
fn a_simulated_series_is_merged() {
    let merged = unpack_release(COMMIT).run(&["report", "merge", "parts"]);
    let text = &merged.expect_code(1).stdout;
    assert!(text.contains("0 of 2 passed, 2 violated"), "{text}");
}

#[apply(fast!)]
fn an_exploration_is_read_without_loss_and_merged() {
    let workdir = unpack_release(COMMIT);
    for shard in ["night/1", "night/2"] {
        let saved = stored_json(&workdir, &format!("{shard}/exploration.json"));
        let current = json_report(&workdir, &["report", shard], 0);
        for (field, value) in saved.as_object().expect("an object") {
            assert_eq!(current[field], *value, "{shard}: {field}");
        }
    }
    let merged = json_report(&workdir, &["report", "merge", "night"], 1);
    let run = merged["findings"][0]["runs"][0].as_str().expect("a run");
    assert_loses_writes(&json_report(&workdir, &["check", run], 1));
}

#[apply(slow!)]
fn a_simulated_run_and_its_minimized_plan_fail_again() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    if paxosctl_sim::platform::obstacle().is_some() {
        skip("a machine that --sim supports");
    }
    let workdir = unpack_release(COMMIT);
    for file in ["plan.json", "execution.json", "shrunk.yaml"] {
        relocate(&workdir, &format!("runs/simulated/{file}"), MADE_IN);
    }
    for source in ["runs/simulated", "runs/simulated/shrunk.yaml"] {
        let arguments = ["run", "--sim", "--no-shrink", source];
        assert_loses_writes(&json_report(&workdir, &arguments, 1));
    }
}
