//! The paxosctl command line, and the backends that run clusters of real processes.
//!
//! **This crate offers no API.** [`internal`] exists only for the end-to-end tests.

mod backend;
mod chat_ui;
mod cli;
mod clients;
mod clock;
mod commands;
mod crash;
mod exit;
mod images;
mod interrupt;
mod link_counters;
mod membership;
mod output;
mod plans;
mod ports;
mod private_fs;
mod process;
mod progress;
mod randomness;
mod redact;
mod state;
mod status_client;
mod stderr_queue;
mod supervisor;
mod sync_util;

use std::process::ExitCode;

use exit::{Exit, Failure};

#[doc(hidden)]
pub mod internal {
    pub use crate::backend::chat::{ChatBackend, ClusterSpec, StartError};
    pub use crate::cli::Cli;
    pub use crate::clients::jsonl;
    pub use crate::interrupt::{Interrupt, hangup_is_ignored};
    pub use crate::plans::{BUILT_IN, BuiltIn};
    pub use crate::process::{Identity, ProcStat, Runtime, die_with_parent};
    pub use crate::state::{Clusters, FaultRecord, read_secret};
    pub use crate::status_client::{ObserverError, StatusClient};
}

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
    match &result {
        Ok(_) | Err(Failure::OutputClosed | Failure::Told { .. }) => {}
        Err(failure @ (Failure::Interrupted { .. } | Failure::Unfinished)) => {
            output::note(&failure.to_string());
        }
        Err(failure) => output::note(&format!("error: {failure}")),
    }
    stderr_queue::flush();
    if matches!(result, Err(Failure::Interrupted { signal }) if signal == nix::libc::SIGINT) {
        interrupt::die_of_ctrl_c();
    }
    ExitCode::from(result.map_or_else(|failure| failure.code(), Exit::code))
}
