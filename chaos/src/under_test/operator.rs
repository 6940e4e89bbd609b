//! The part of a backend that runs a description's commands in the background and changes the membership.

use crate::system::Rejoin;

/// Identifies one execution of a command.
pub type CommandId = u64;

/// The output of a command, or the reason that it failed.
pub type CommandResult = Result<String, String>;

pub trait OperatorBackend {
    /// Starts an operator action for a node. Its output is its last line.
    fn start_action(&mut self, node: &str, action: &str) -> CommandId;

    /// Starts the digest command on a server. Its output is all of its stdout.
    fn start_digest(&mut self, server: &str) -> CommandId;

    /// Saves the last outputs of the digest command, and describes where those of two servers differ, if they are long.
    fn digest_difference(&self, _servers: [&str; 2]) -> Option<String> {
        None
    }

    /// The result of the digest command on each server before the run began. Empty for a built-in command.
    fn initial_digests(&self) -> Vec<(String, CommandResult)>;

    /// Takes the result of a command that has ended. Every command ends, at the latest by a timeout.
    fn take_result(&mut self, command: CommandId) -> Option<CommandResult>;

    /// Kills a command, and discards its result.
    fn cancel(&mut self, command: CommandId);

    /// A server that is not a member need not become ready after healing, and gets no final read.
    fn set_member(&mut self, server: &str, is_member: bool);

    /// Makes the next start of a removed server, which is down, a rejoin.
    fn prepare_rejoin(&mut self, server: &str, rejoin: &Rejoin);
}
