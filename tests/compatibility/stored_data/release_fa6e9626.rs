//! The program opens the histories of version 5 that fa6e9626 saved.

use super::{assert_has_every_field, checks, json_report, stored_json, unpack_release};

#[apply(fast!)]
fn runs_with_deletions_keep_their_verdicts() {
    let workdir = unpack_release("fa6e9626");
    for (run, code) in [("runs/deletes", 1), ("runs/removals", 0)] {
        let saved = stored_json(&workdir, &format!("{run}/result.json"));
        for (command, code) in [("report", 0), ("check", code)] {
            let current = json_report(&workdir, &[command, run], code);
            assert_has_every_field(&saved, &current, run);
            assert_eq!(checks(&current), checks(&saved), "{command} {run}");
        }
    }
}
