//! The program opens the runs and the series that b47d6d88 saved, and delayed steps keep their effect on the verdicts.

use std::fs;

use paxosctl_engine::plan::Project;

use super::{assert_has_every_field, checks, json_report, stored_json, unpack_release};

const COMMIT: &str = "b47d6d88";

/// Each saved run, with its verdict and the exit code of `check`.
const RUNS: [(&str, &str, i32); 9] = [
    ("rolling-restart", "pass", 0),
    ("election", "pass", 0),
    ("presumed-leader", "pass", 0),
    ("early-violation", "violated", 1),
    ("coverage", "violated", 1),
    ("backup", "inconclusive", 4),
    ("late-kill", "inconclusive", 4),
    ("busy-client", "inconclusive", 4),
    ("slow-probe", "inconclusive", 4),
];

#[apply(fast!)]
fn runs_keep_their_verdicts() {
    let workdir = unpack_release(COMMIT);
    for (run, verdict, code) in RUNS {
        let dir = format!("runs/{run}");
        let saved = stored_json(&workdir, &format!("{dir}/result.json"));
        for (command, code) in [("report", 0), ("check", code)] {
            let current = json_report(&workdir, &[command, &dir], code);
            assert_eq!(current["verdict"], verdict, "{command} {run}");
            assert_has_every_field(&saved, &current, run);
            // These waits are no deviations, but their faults met no traffic.
            if command == "check" && ["late-kill", "slow-probe"].contains(&run) {
                assert_eq!(current["reasons"][0], saved["reasons"][1], "{run}");
            } else {
                assert_eq!(checks(&current), checks(&saved), "{command} {run}");
            }
            assert_eq!(
                current["longest_delay"], saved["longest_delay"],
                "{command} {run}"
            );
        }
    }
}

/// These records leave no trace in `longest_delay`, and a reader that dropped them might still reach the same verdict.
#[apply(fast!)]
fn probe_delays_and_presumed_leaders_are_read_from_the_history() {
    let workdir = unpack_release(COMMIT);
    let file = fs::read(workdir.path().join("runs/slow-probe/history.jsonl")).expect("a history");
    let history = paxosctl_engine::external::read(&file[..]).expect("it is valid");
    assert_eq!(history.circumstances.probe_delays[0].to_us, 662_034);
    let result = json_report(&workdir, &["check", "runs/presumed-leader"], 0).to_string();
    assert!(result.contains("s1 was presumed to lead"), "{result}");
}

#[apply(fast!)]
fn a_merged_series_counts_its_delayed_passes() {
    let workdir = unpack_release(COMMIT);
    let merged = json_report(&workdir, &["report", "merge", "parts"], 0);
    let counts = &merged["runs"][0];
    assert_eq!(counts["passed"], 4, "{merged}");
    assert_eq!(counts["delayed_passes"]["runs"], 4, "{merged}");
    let first_part = stored_json(&workdir, "parts/1/series.json");
    assert_eq!(
        counts["delayed_passes"]["first"],
        first_part["runs"][0]["delayed_passes"]["first"]
    );
}

#[apply(fast!)]
fn coverage_is_exported_as_before() {
    let workdir = unpack_release(COMMIT);
    workdir
        .run(&["coverage", "runs/coverage", "--lcov", "again.lcov"])
        .expect_code(0);
    let [old, new] = ["runs/coverage/coverage.lcov", "again.lcov"]
        .map(|file| fs::read_to_string(workdir.path().join(file)).expect(file));
    assert_eq!(new, old);
}

/// The program ignores a `plan.project.json` that it cannot parse, so no command would reveal an incompatibility.
#[apply(fast!)]
fn the_project_of_a_run_is_read_without_loss() {
    let workdir = unpack_release(COMMIT);
    let project = Project::load(&workdir.path().join("runs/backup")).expect("a project");
    let current = serde_json::to_value(project).expect("JSON");
    let saved = stored_json(&workdir, "runs/backup/plan.project.json");
    for (field, value) in saved.as_object().expect("an object") {
        assert_eq!(current[field], *value, "{field}");
    }
}
