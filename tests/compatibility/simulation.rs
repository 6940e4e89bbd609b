//! The program opens the deterministic runs and the simulated search that c3f02fd7 saved.

use std::fs;

use serde_json::Value;

use super::{assert_has_every_field, checks, json_report, unpack_release};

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
