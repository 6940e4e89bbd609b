//! `system`: lists, shows, checks and creates system descriptions.

mod check;
mod hints;
mod list;
mod new;
mod smoke_response;
mod smoke_test;
mod try_commands;
mod version;

use std::path::Path;

use paxosctl_engine::plan::PlanErrors;
use paxosctl_engine::system::{self, BuiltIn, Description, builtins};
use paxosctl_text::sanitize;

use crate::cli::SystemCommand;
use crate::exit::{Exit, Failure};
use crate::output::print;

/// Dispatches the subcommands of `system`.
pub(super) fn system(args: SystemCommand) -> Result<Exit, Failure> {
    match args {
        SystemCommand::List => list::list(),
        SystemCommand::Show { name } => show(&name),
        SystemCommand::New { example: true, .. } => new::worked_example(),
        SystemCommand::New { store: true, .. } => new::store_example(),
        SystemCommand::New { app: true, .. } => new::app_example(),
        SystemCommand::New {
            name,
            from,
            services,
            compose,
            ..
        } if !from.is_empty() => {
            new::from_compose(&compose.project(from, &services), name.as_deref())
        }
        SystemCommand::New { name, .. } => new::new(name.as_deref().unwrap_or("kv")),
        SystemCommand::Check { file, smoke_test } => check::check(&file, smoke_test),
    }
}

/// Prints a built-in description or a bundled file verbatim.
fn show(name: &str) -> Result<Exit, Failure> {
    if let Some(known) = system::builtin(name) {
        print(known.text)?;
        return Ok(Exit::Success);
    }
    if let Some(file) = BuiltIn::bundled_file(name) {
        print(file.text)?;
        return Ok(Exit::Success);
    }
    if name == "reference" {
        print(system::EXAMPLE)?;
        return Ok(Exit::Success);
    }
    if name == "chat" {
        return Err(Failure::Usage(
            "the built-in Paxos chat has no system description; `paxosctl plan example` shows a plan for it"
                .into(),
        ));
    }
    Err(Failure::Usage(format!(
        "unknown built-in system `{}`; {}; {}",
        sanitize(name),
        known_names(),
        BuiltIn::bundled_hint()
    )))
}

/// Hint that lists the built-in systems.
fn known_names() -> String {
    let names = builtins().iter().map(|known| known.name);
    format!(
        "the built-in systems are {}",
        names.collect::<Vec<_>>().join(", ")
    )
}

/// Loads a description from the file of that name, or else the built-in one.
fn load(path: &Path) -> Result<Description, PlanErrors> {
    let known = path.to_str().and_then(system::builtin);
    match known.filter(|_| !path.exists()) {
        Some(known) => known.description(),
        None => paxosctl_engine::plan::load_description(path),
    }
}
