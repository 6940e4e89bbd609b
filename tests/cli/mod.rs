//! The command line: usage, installation, the user's files and secrets, and the commands `bench` and `system`.

mod bench;
mod command_line;
mod hidden_secrets;
mod installed;
mod misplaced_input;
mod own_files;
mod plan_limits;
#[cfg(debug_assertions)]
mod secrets;
mod suggested_commands;
mod system_command;
