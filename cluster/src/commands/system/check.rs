//! `system check`: validates a system description.

use std::path::Path;

use paxosctl_engine::system::{Description, ProtocolSpec};
use paxosctl_engine::workload::{Model, ModelExt};
use paxosctl_text::sanitize;

use super::hints::{missing_files, single_server_warning};
use super::load;
use super::smoke_test::attempt;
use crate::backend::external::missing_programs;
use crate::exit::{Exit, Failure};
use crate::images::{local, services};
use crate::output::{note, print};

/// Reports every error with its location, and anything missing on this machine. With `--try`, runs the smoke test.
pub fn check(file: &Path, smoke_test: bool) -> Result<Exit, Failure> {
    let mut description = load(file).map_err(Failure::invalid_plan)?;
    services::print_file_notes(&description, file);
    if let Some(reason) = single_server_warning(&description) {
        note(&format!("warning: in the command of a server, {reason}"));
    }
    check_workloads(&description)?;
    if description.lacks_traffic() {
        let (message, help) = Description::NO_TRAFFIC;
        note(&format!(
            "warning: {message}, so only `up` can use it\n  = help: {help}"
        ));
    }
    if smoke_test {
        local::pin(&mut description)?;
        return attempt(&description);
    }
    for need in missing_programs(&description) {
        let help = match need.install {
            Some(install) => format!("\n  = help: {install}"),
            None => String::new(),
        };
        let program = sanitize(&need.program);
        note(&format!("warning: `{program}` is not installed{help}"));
    }
    for file in missing_files(&description) {
        let file = sanitize(&file.display().to_string());
        note(&format!("warning: there is no {file}"));
    }
    let path = sanitize(&file.display().to_string());
    print(&format!("{path}: system `{}` is fine\n", description.name))?;
    Ok(Exit::Success)
}

/// Reports the listed workloads that the built-in client lacks: as a warning, or as an error if no other is listed.
fn check_workloads(description: &Description) -> Result<(), Failure> {
    let (client, listed) = (&description.client, &description.workloads);
    // A command with a `--model` of its own does not follow the plan's workload.
    let follows_plan = client.0.iter().any(|arg| arg.contains("{workload}"));
    let Some(protocol) = ProtocolSpec::from_command(client).filter(|_| follows_plan) else {
        return Ok(());
    };
    let missing = listed
        .iter()
        .filter(|model| !protocol.supports(**model) && !model.spec().runs_commands);
    let missing: Vec<&str> = missing.map(|model| model.as_str()).collect();
    // A description that lists no workloads allows all.
    if missing.is_empty() || listed.starts_with(&Model::ALL) {
        return Ok(());
    }
    let supported = Model::describable().filter(|model| protocol.supports(*model));
    let message = format!(
        "`speaks: {}` does not support the {} workload\n  = help: under `workloads`, list any of {}",
        protocol.name,
        missing.join(" or "),
        Vec::from_iter(supported.map(Model::as_str)).join(", ")
    );
    if missing.len() == listed.len() {
        return Err(Failure::Usage(message));
    }
    note(&format!("warning: {message}"));
    Ok(())
}
