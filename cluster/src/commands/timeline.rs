//! A plan's timeline as text, which `--dry-run` prints and every run saves.

use paxosctl_engine::plan::Plan;
use paxosctl_engine::schedule::foreseen_steps;

use crate::output::columns;

/// Formats the scheduled steps with their times and targets, as far as these are known in advance. A time with `+` counts from
/// the event of a trigger.
pub fn render(plan: &Plan, seed: u64) -> String {
    let steps = foreseen_steps(plan, seed);
    let mut header = vec!["AT", "WHO", "WHAT", "ON", "LINE"];
    let has_waits = steps.iter().any(|step| !step.waits.is_empty());
    header.extend(has_waits.then_some("MAY WAIT FOR"));
    let rows = steps.into_iter().map(|step| {
        let (row, waits) = (step.row, step.waits.join(", "));
        let sign = if step.is_triggered { "+" } else { "" };
        let at = format!("{sign}{:.1}s", row.at.as_secs_f64());
        let cells = [at, row.subject, row.action, row.on, row.line.to_string()];
        cells
            .into_iter()
            .chain(has_waits.then_some(waits))
            .collect()
    });
    format!(
        "plan {}  seed {seed}  servers {}{}\n{}",
        plan.name,
        plan.cluster.servers,
        match plan.cluster.clients.as_slice() {
            [] => String::new(),
            clients => format!("  clients {}", clients.join(", ")),
        },
        columns(&header, rows)
    )
}
