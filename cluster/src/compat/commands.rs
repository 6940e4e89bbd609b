//! Executes a parsed command line.

use super::cli::Cli;
use crate::program::exit::{Exit, Failure};
use crate::program::{cli, commands};

pub use crate::program::commands::serve_in_host;

#[doc(hidden)]
pub use super::cli::Cli as Command;
#[doc(hidden)]
pub use super::requests::{RunRequest, UpRequest};
#[doc(hidden)]
pub use crate::program::commands::{
    SelftestRequest, ShrinkRequest, inject::InjectRequest as BreakRequest, node::NodeRequest,
};

/// Executes the parsed command. Errors in the arguments and plans are reported before anything starts. Arguments for
/// which [`Cli`] has no field, such as `ps --json`, take effect only through [`crate::main`].
///
/// # Errors
/// A failure, which determines the exit code.
pub fn execute(args: Cli) -> Result<Exit, Failure> {
    let Cli { command } = args;
    let command = command.into_working();
    commands::execute(cli::Cli { command })
}

/// Returns its argument: [`execute`] validates the command line itself.
#[doc(hidden)]
pub fn lower(args: Command) -> Result<Command, Failure> {
    Ok(args)
}
