//! The program: its modules and its entry point. `lib.rs` keeps all of it private.

pub mod backend;
pub mod chat_ui;
pub mod cli;
pub mod clients;
mod clock;
pub mod commands;
mod crash;
pub mod exit;
pub mod images;
pub mod interrupt;
pub(crate) mod link_counters;
pub mod membership;
pub mod output;
pub mod plans;
pub mod ports;
mod private_fs;
pub mod process;
mod progress;
mod randomness;
mod redact;
pub mod state;
pub mod status_client;
mod supervisor;
mod sync_util;

use std::process::ExitCode;

use exit::{Exit, Failure};

/// Entry point: parses the command line, executes it, and returns the exit code.
pub fn main() -> ExitCode {
    let helper = backend::maelstrom::guard_node().or_else(commands::serve_in_host);
    if let Some(code) = helper.or_else(commands::serve_simulation) {
        return code;
    }
    let arguments: Vec<_> = std::env::args_os().collect();
    match cli::parse(&arguments) {
        Ok(args) => exit_code(commands::execute(args)),
        Err(error) => {
            // Help and version go to stdout; anything else is a usage error, exit 2.
            let _ = error.print();
            if error.use_stderr() {
                commands::supersede_part(&arguments);
            }
            ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2))
        }
    }
}

/// Prints a failure to stderr and converts the result to an exit code. After Ctrl-C, re-raises SIGINT instead.
pub(crate) fn exit_code(result: Result<Exit, Failure>) -> ExitCode {
    match result {
        Ok(outcome) => ExitCode::from(outcome.code()),
        Err(failure) => {
            match &failure {
                Failure::OutputClosed | Failure::Told { .. } => {}
                Failure::Interrupted { .. } | Failure::Unfinished => {
                    output::note(&failure.to_string());
                }
                other => output::note(&format!("error: {other}")),
            }
            if matches!(failure, Failure::Interrupted { signal } if signal == nix::libc::SIGINT) {
                interrupt::die_of_ctrl_c();
            }
            ExitCode::from(failure.code())
        }
    }
}
