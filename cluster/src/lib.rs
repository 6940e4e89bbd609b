//! The cluster of real processes and the command line.

pub mod chat;
pub mod cli;
mod clock;
pub mod commands;
mod crash;
pub mod described;
pub mod exit;
mod hits;
pub mod images;
pub mod interrupt;
mod keeper;
mod locks;
mod maelstrom;
pub mod membership;
pub mod observer;
pub mod output;
pub mod plans;
pub mod ports;
mod private;
mod processes;
mod progress;
mod randomness;
pub mod real;
pub mod runtime;
pub mod speakers;
pub mod state;

use std::process::ExitCode;

use clap::Parser;

/// The whole program: reads the command line, does what it says, and returns the exit code.
pub fn main() -> ExitCode {
    if let Some(code) = maelstrom::guard_node().or_else(commands::serve_in_host) {
        return code;
    }
    match cli::Cli::try_parse() {
        Ok(typed) => exit::exit(commands::execute(typed)),
        Err(error) => {
            // Help and version are data; anything else is a usage error, exit 2.
            let _ = error.print();
            ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2))
        }
    }
}
