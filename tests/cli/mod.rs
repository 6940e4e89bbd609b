//! The command line: usage, installation, the user's files and secrets, and the commands `bench` and `system`.

mod bench;
mod command_line;
mod installed;
mod own_files;
mod plan_limits;
#[cfg(debug_assertions)]
mod secrets;
mod suggested_commands;
mod system_command;
