//! Resolves the argument of `up`: a plan, or a system without a plan.

use std::path::Path;

use paxosctl_engine::plan::{self, ComposeProject, Plan};
use paxosctl_engine::system::{self, Description, Overrides, builtin, builtins};
use paxosctl_text::sanitize;

use super::external::default_plan;
use crate::cli::UpArgs;
use crate::exit::Failure;
use crate::images::{local, services};
use crate::output::note;
use crate::plans::{self, BuiltIn};

const MAX_CHAT_SERVERS: u16 = 9;

/// The plan for the arguments of `up`.
///
/// # Errors
/// Those of [`load`].
pub(super) fn from_args(args: &UpArgs) -> Result<Plan, Failure> {
    let files = [&args.plan].into_iter().chain(&args.more_files);
    let project = args
        .compose
        .project(files.cloned().collect(), &args.services);
    let is_project = project.files.len() > 1 || !project.profiles.is_empty();
    if is_project || !args.services.is_empty() || plan::is_compose(&args.plan) {
        return from_compose(&project);
    }
    let mut plan = match args.on {
        Some(_) => load_as_external(&args.plan),
        None => load(&args.plan),
    }?;
    match plan.system.description_mut() {
        Some(description) => {
            services::print_file_notes(description, &plan.path);
            services::apply(description, &project)?;
            local::pin(description)?;
        }
        None if project.without.is_empty() && project.images.is_empty() => {}
        None => {
            let message = "--without and --image apply to Compose services, and the chat has none";
            return Err(Failure::Usage(message.into()));
        }
    }
    Ok(plan)
}

/// A minimal plan for a Compose project. Prints the notes on it, and the names of its nodes.
fn from_compose(project: &ComposeProject) -> Result<Plan, Failure> {
    let (scaffold, notes) = project.scaffold(None).map_err(Failure::invalid_plan)?;
    notes.iter().for_each(|text| services::print_note(text));
    let file = &project.files[0];
    // The description's paths are relative to the working directory.
    let path = Path::new(file.file_name().unwrap_or_default());
    let mut description =
        plan::parse_description(path, &scaffold.description).map_err(Failure::invalid_plan)?;
    local::pin(&mut description)?;
    let mapping = |(server, overrides): (&String, &Overrides)| {
        let hostname = overrides.container.hostname.clone();
        Some(format!(
            "{server} is {}",
            hostname.or(overrides.options.service.clone())?
        ))
    };
    let servers: Vec<String> = description.only.iter().filter_map(mapping).collect();
    let mut line = servers.join(", ");
    if !description.sidecars.is_empty() {
        let sidecars: Vec<&str> = description.sidecars.keys().map(String::as_str).collect();
        line += &format!("; sidecars: {}", sidecars.join(", "));
    }
    note(&sanitize(&line));
    default_plan(description, file)
}

/// Checks the number of servers that a command line gives.
///
/// # Errors
/// The plan's system cannot run with that many.
pub(in crate::commands) fn check_size(plan: &Plan, servers: u16) -> Result<(), Failure> {
    match plan.system.description() {
        Some(description) => description
            .check_size(servers)
            .map_err(|error| Failure::Usage(error.to_string())),
        None if servers > MAX_CHAT_SERVERS => Err(Failure::Usage(format!(
            "the built-in chat runs on 1 to {MAX_CHAT_SERVERS} servers, not {servers}"
        ))),
        None => Ok(()),
    }
}

/// Loads a plan. A system name or description file gives a plan with as many servers as the description states, or
/// else three.
///
/// # Errors
/// Nothing has that name, or the file has errors, all of which are reported.
pub(in crate::commands) fn load(source: &Path) -> Result<Plan, Failure> {
    if let Some(file) = plans::file(source) {
        if is_description(&file) {
            return default_plan(
                plan::load_description(&file).map_err(Failure::invalid_plan)?,
                &file,
            );
        }
    } else if source == Path::new(system::BuiltIn::CHAT.name) {
        return plan::parse(source, "version: 1\ncluster: {servers: 3}")
            .map_err(Failure::invalid_plan);
    } else if BuiltIn::find(source).is_none()
        && let Some(system) = source.to_str().and_then(builtin)
    {
        return default_plan(system.description().map_err(Failure::invalid_plan)?, source);
    }
    plans::load(source).map_err(|mut errors| {
        if !source.exists() {
            let systems: Vec<&str> = builtins().iter().map(|system| system.name).collect();
            let help = errors.errors[0].help.take().unwrap_or_default();
            let systems = systems.join(", ");
            errors.errors[0].help = Some(format!("{help}; known systems: {systems}"));
        }
        Failure::invalid_plan(errors)
    })
}

/// Like [`load`], for servers that start on given files. The chat is then run as an external system, without the plan's
/// messages and faults.
///
/// # Errors
/// Those of [`load`].
pub(in crate::commands) fn load_as_external(source: &Path) -> Result<Plan, Failure> {
    let plan = load(source)?;
    if plan.system.description().is_some() {
        return Ok(plan);
    }
    let chat = system::BuiltIn::CHAT.description();
    Ok(Plan {
        name: plan.name,
        ..default_plan(chat.expect("a sound description"), &plan.path)?
    })
}

/// Whether the argument names a plan, rather than a system or a Compose file.
pub(super) fn is_plan(source: &Path) -> bool {
    match plans::file(source) {
        Some(file) => !is_description(&file) && !plan::is_compose(&file),
        None => source != Path::new(system::BuiltIn::CHAT.name) && BuiltIn::find(source).is_some(),
    }
}

/// Whether a file describes a system: plans have a `cluster`, and descriptions have `servers`.
fn is_description(file: &Path) -> bool {
    let text = std::fs::read(file).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let has = |key: &str| text.lines().any(|line| line.starts_with(key));
    // The text decides too, so that a description with errors is reported as one.
    ((has("servers:") || has("only:") || has("roles:")) && !has("cluster:"))
        || (plan::describes_system(file) && !plan::is_compose(file))
}

/// Refuses to test a system to which nothing can send traffic.
pub(crate) fn check_testable(plan: &Plan) -> Result<(), Failure> {
    let (message, help) = Description::NO_TRAFFIC;
    if plan.system.lacks_traffic() {
        return Err(Failure::Usage(format!("{message}\n  = help: {help}")));
    }
    Ok(())
}
