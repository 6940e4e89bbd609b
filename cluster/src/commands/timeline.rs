//! A plan's timeline as text, which `--dry-run` prints and every run saves.

use paxosctl_engine::plan::Plan;
use paxosctl_engine::schedule::dry_run;

use crate::program::output::columns;

/// Formats the scheduled steps with their times and targets, as far as these are known in advance.
pub fn render(plan: &Plan, seed: u64) -> String {
    let rows = dry_run(plan, seed).into_iter().map(|row| {
        vec![
            format!("{:.1}s", row.at.as_secs_f64()),
            row.subject,
            row.action,
            row.on,
            row.line.to_string(),
        ]
    });
    format!(
        "plan {}  seed {seed}  servers {}{}\n{}",
        plan.name,
        plan.cluster.servers,
        match plan.cluster.clients.as_slice() {
            [] => String::new(),
            clients => format!("  clients {}", clients.join(", ")),
        },
        columns(&["AT", "WHO", "WHAT", "ON", "LINE"], rows)
    )
}
