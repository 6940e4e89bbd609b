//! The arguments of `plan`, and the parser for plan arguments of other commands.

use std::ffi::OsStr;
use std::path::PathBuf;

use clap::builder::{PathBufValueParser, PossibleValue, TypedValueParser};
use clap::{Arg, Subcommand, ValueEnum};

use crate::plans::BUILT_IN;

#[derive(Debug, Subcommand)]
pub enum PlanCommand {
    /// List the built-in plans, each with a summary
    List,
    /// Print a built-in plan, as a starting point for your own
    Show {
        /// The plan's name in `paxosctl plan list`
        #[arg(value_parser = PlanParser, hide_possible_values = true)]
        name: PathBuf,
    },
    /// Print a commented, runnable plan that shows every key
    Example {
        /// The system to write it for; plans for all external systems look like the one for etcd
        #[arg(default_value = "chat")]
        system: ExampleFor,
    },
    /// Export a cluster's manually injected faults as a plan that replays them
    Export {
        /// The cluster's name; required if several are running
        cluster: Option<String>,
        /// Output file [default: standard output]
        #[arg(short, long, value_name = "FILE")]
        output: Option<PathBuf>,
        /// The cluster's name, as an option
        #[arg(long = "cluster", value_name = "NAME", conflicts_with = "cluster")]
        cluster_flag: Option<String>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ExampleFor {
    Chat,
    Etcd,
}

/// Accepts any path, and offers the names of the built-in plans for shell completion.
#[derive(Debug, Clone)]
pub(crate) struct PlanParser;

impl TypedValueParser for PlanParser {
    type Value = PathBuf;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&Arg>,
        value: &OsStr,
    ) -> Result<PathBuf, clap::Error> {
        PathBufValueParser::new().parse_ref(command, argument, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        let names = BUILT_IN.iter().map(|plan| PossibleValue::new(plan.name));
        Some(Box::new(names))
    }
}
