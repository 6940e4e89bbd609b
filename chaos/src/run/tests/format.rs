//! Formats a history action as one short line.

use crate::saved::history::{ActionLine, FaultStep};
use crate::under_test::{Action, NodeChange};

pub(super) fn action_text(line: &ActionLine) -> String {
    let (label, nodes) = match &line.action {
        Action::Kill { nodes } => ("kill", nodes.join(" ")),
        Action::Stop { nodes } => ("stop", nodes.join(" ")),
        Action::Start { nodes } => ("start", nodes.join(" ")),
        Action::Pause { nodes } => ("pause", nodes.join(" ")),
        Action::Resume { nodes } => ("resume", nodes.join(" ")),
        Action::Links { rules } => ("links", format!("{} rules", rules.len())),
        Action::Call { fault, .. } => ("call", format!("{fault:?}")),
        Action::Responses { rules } => ("responses", format!("{} rules", rules.len())),
        Action::Machine { rules } => {
            let nodes: Vec<&str> = rules.iter().map(|rule| rule.node.as_str()).collect();
            ("machine", nodes.join(" "))
        }
        Action::Damage { nodes, .. } => ("damage", nodes.join(" ")),
        Action::Fall { nodes } => ("fall", nodes.join(" ")),
        Action::Upgrade { nodes, .. } => ("upgrade", nodes.join(" ")),
        Action::Add { server } => ("add", server.clone()),
        Action::Remove { server } => ("remove", server.clone()),
        Action::Replace { server } => ("replace", server.clone()),
        Action::Step { nodes, .. } => ("step", nodes.join(" ")),
    };
    let changes: Vec<String> = line
        .changes
        .iter()
        .filter_map(|change| match change {
            NodeChange::Exited { node, status } => Some(format!("{node} {status}")),
            NodeChange::Started { node, .. } => Some(format!("{node} up")),
            NodeChange::Paused { node } => Some(format!("{node} paused")),
            NodeChange::Resumed { node } => Some(format!("{node} resumed")),
            NodeChange::Nothing { node, reason, .. } => Some(format!("{node} nothing: {reason}")),
            NodeChange::Links { .. }
            | NodeChange::LinksLater { .. }
            | NodeChange::Clock { .. }
            | NodeChange::Intercepted { .. }
            | NodeChange::ClockGap { .. } => None,
            NodeChange::Machine { node, .. } => Some(format!("{node} told")),
            NodeChange::MachineLater { node, .. } => Some(format!("{node} told later")),
            NodeChange::Flipped { node, .. } => Some(format!("{node} flipped")),
            NodeChange::Wiped { node, .. } | NodeChange::FilesRemoved { node, .. } => {
                Some(format!("{node} wiped"))
            }
            NodeChange::RolledBack { node } | NodeChange::FilesRestored { node, .. } => {
                Some(format!("{node} rolled back"))
            }
            NodeChange::PowerLost { node, .. } => Some(format!("{node} lost its power")),
            NodeChange::Joined { node, .. } => Some(format!("{node} joined")),
            NodeChange::Left { node, .. } => Some(format!("{node} left")),
            NodeChange::Stepped { node, printed } => Some(format!("{node} {printed}")),
        })
        .chain(line.error.iter().map(|error| format!("error: {error}")))
        .collect();
    let step = match line.step {
        FaultStep::Break => "break",
        FaultStep::Heal => "heal",
    };
    let at = std::time::Duration::from_micros(line.at_us);
    format!(
        "{at:?} {}.{} {step} {label} [{nodes}] {}",
        line.fault,
        line.firing,
        changes.join(", ")
    )
    .trim_end()
    .to_owned()
}
