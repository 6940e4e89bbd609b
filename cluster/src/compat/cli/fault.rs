//! The manual fault commands, which the working type parses.

use clap::{ArgMatches, Command, FromArgMatches, Subcommand};
use paxosctl_chaos::fault::FaultKind;
use paxosctl_chaos::internal::{Convert, released};

use super::ClusterArg;
use crate::program::cli as working;

/// A parsed fault command. The subcommands are generated from the fault kinds.
#[derive(Debug)]
pub struct FaultCommand {
    pub kind: &'static FaultKind,
    /// The selector: nodes, a link, or partition groups.
    pub on: String,
    /// The other parameters, by their plan keys.
    pub says: Vec<(&'static str, String)>,
    /// The plan key for the duration, and its value.
    pub lasts: Option<(&'static str, String)>,
    pub on_cluster: ClusterArg,
}

impl FaultCommand {
    pub(super) fn into_working(self) -> working::FaultCommand {
        let FaultCommand {
            kind,
            on,
            says,
            lasts,
            on_cluster,
        } = self;
        working::FaultCommand {
            kind: kind.into_engine(),
            selector: on,
            parameters: says,
            duration: lasts,
            on: on_cluster,
        }
    }
}

impl Subcommand for FaultCommand {
    fn augment_subcommands(commands: Command) -> Command {
        working::FaultCommand::augment_subcommands(commands)
    }

    fn augment_subcommands_for_update(commands: Command) -> Command {
        working::FaultCommand::augment_subcommands_for_update(commands)
    }

    fn has_subcommand(name: &str) -> bool {
        working::FaultCommand::has_subcommand(name)
    }
}

impl FromArgMatches for FaultCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<FaultCommand, clap::Error> {
        let working::FaultCommand {
            kind,
            selector,
            parameters,
            duration,
            on,
        } = working::FaultCommand::from_arg_matches(matches)?;
        Ok(FaultCommand {
            kind: released(kind),
            on: selector,
            says: parameters,
            lasts: duration,
            on_cluster: on,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = FaultCommand::from_arg_matches(matches)?;
        Ok(())
    }
}
