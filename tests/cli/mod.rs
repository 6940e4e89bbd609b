//! The command line: usage, installation, secrets, and the commands `bench` and `system`.

mod bench;
mod command_line;
mod installed;
mod plan_limits;
#[cfg(debug_assertions)]
mod secrets;
mod suggested_commands;
mod system_command;
