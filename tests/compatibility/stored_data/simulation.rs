//! The program opens the deterministic runs and the simulated search that c3f02fd7 saved, and the coverage of da02fd05.

use std::fs;

use serde_json::Value;

use super::{assert_has_every_field, checks, json_report, stored_json, unpack_release};

#[apply(fast!)]
fn simulations_are_reported_and_checked_as_before() {
    let workdir = unpack_release("c3f02fd7");
    for (command, dir, file, code, field) in [
        ("check", "runs/first", "result.json", 1, "simulation"),
        ("check", "runs/replay", "result.json", 1, "simulation"),
        ("report", "runs/replay", "result.json", 0, "simulation"),
        ("report", "night", "exploration.json", 0, "findings"),
    ] {
        let saved = fs::read(workdir.path().join(dir).join(file)).expect("a stored file");
        let saved: Value = serde_json::from_slice(&saved).expect("JSON");
        let current = json_report(&workdir, &[command, dir], code);
        assert_has_every_field(&saved, &current, dir);
        assert_eq!(current["verdict"], saved["verdict"], "{command} {dir}");
        if file == "result.json" {
            assert_eq!(checks(&current), checks(&saved), "{command} {dir}");
        }
        assert!(!saved[field].is_null(), "{dir} has no {field}");
        assert_eq!(current[field], saved[field], "{command} {dir}");
    }
}

#[apply(fast!)]
fn coverage_and_stacks_are_read_without_the_executable() {
    let workdir = unpack_release("da02fd05");
    let (saved, current) = (
        stored_json(&workdir, "run/result.json"),
        json_report(&workdir, &["report", "run"], 0),
    );
    assert_eq!(current["simulation"], saved["simulation"]);
    workdir
        .run(&["coverage", "run", "--lcov", "again.lcov"])
        .expect_code(0);
    let [old, new] = ["run/coverage.lcov", "again.lcov"]
        .map(|it| fs::read_to_string(workdir.path().join(it)).expect(it));
    assert_eq!(new, old);
}
