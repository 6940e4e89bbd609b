//! A fast parser for the commands that a run starts over and over: clients, probes and nodes. Building the definitions of
//! all commands takes much of such a process's life.

use std::ffi::OsString;

use clap::{Args, Command, FromArgMatches, Subcommand};

use super::{CliCommand, NodeCommand, OperateArgs, ServeArgs, SpeakCommand};

/// `None` for other commands, and for errors and help, which the full parser words.
pub(super) fn parse(arguments: &[OsString]) -> Option<CliCommand> {
    let rest = arguments.get(1..)?;
    match rest.first()?.to_str()? {
        "speak" => parse_with(SpeakCommand::augment_subcommands, rest).map(CliCommand::Speak),
        "operate" => parse_with(OperateArgs::augment_args, rest).map(CliCommand::Operate),
        "serve" => parse_with(ServeArgs::augment_args, rest).map(CliCommand::Serve),
        "node" => parse_with(NodeCommand::augment_subcommands, rest).map(CliCommand::Node),
        _ => None,
    }
}

fn parse_with<T: FromArgMatches>(
    define: fn(Command) -> Command,
    arguments: &[OsString],
) -> Option<T> {
    let matches = define(Command::new("paxosctl")).try_get_matches_from(arguments);
    T::from_arg_matches(&matches.ok()?).ok()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn both_parsers_agree() {
        for line in [
            "speak redis --ready 127.0.0.1:1",
            "serve 127.0.0.1:1 store -x",
            "speak",
            "node --help",
        ] {
            let words = ["paxosctl"].into_iter().chain(line.split(' '));
            let words: Vec<OsString> = words.map(OsString::from).collect();
            let full = super::super::Cli::try_parse_from(&words)
                .ok()
                .map(|it| it.command);
            assert_eq!(format!("{:?}", parse(&words)), format!("{full:?}"));
        }
    }
}
