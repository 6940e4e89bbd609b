//! `check` gives each saved run in `tests/verdicts/` the verdict and the reasons in its `verdict.txt`.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::support::Workdir;

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The verdict and its reasons, then each check's outcome with its reason code and its violations.
fn summary(result: &Value) -> String {
    let (verdict, code) = (text(&result["verdict"]), &result["exit_code"]);
    let mut lines = vec![format!("{verdict}, exit code {code}")];
    let reasons = items(&result["reasons"]).iter();
    lines.extend(reasons.map(|reason| format!("  {}", text(reason))));
    for check in items(&result["checks"]) {
        let (name, outcome) = (text(&check["property"]), text(&check["outcome"]));
        let line = format!("{name}: {outcome} {}", text(&check["reason_code"]));
        lines.push(line.trim_end().to_owned());
        for (key, list) in [("violated", check), ("withdrawn", &check["withdrawn"])] {
            let violations = items(&list["violations"]).iter();
            lines.extend(violations.map(|one| format!("  {key}: {}", text(&one["message"]))));
        }
    }
    lines.join("\n") + "\n"
}

#[apply(fast!)]
fn saved_runs_keep_their_verdicts() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/verdicts");
    let readme = fs::read_to_string(root.join("README.md")).expect("a README");
    let entries = fs::read_dir(&root).expect("a directory");
    let mut runs = Vec::from_iter(entries.map(|entry| entry.expect("an entry").path()));
    runs.retain(|run| run.is_dir());
    assert!(!runs.is_empty());
    let workdir = Workdir::new();
    for run in runs {
        let name = run.file_name().expect("a name").to_string_lossy();
        assert!(readme.contains(&format!("`{name}`")), "{name} has no row");
        let checked = workdir.run(&["check", &run.to_string_lossy(), "--report", "json"]);
        let (current, file) = (summary(&checked.json()), run.join("verdict.txt"));
        if std::env::var_os("REWRITE").is_some() {
            fs::write(&file, &current).expect("written");
        }
        let pinned = fs::read_to_string(&file).unwrap_or_default();
        assert_eq!(current, pinned, "{name}; REWRITE=1 accepts the change");
    }
}
