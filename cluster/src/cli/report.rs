//! The arguments of `report`, and the option `--report`, which several commands take.

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, StringValueParser, TypedValueParser};
use clap::{Arg, Args, Subcommand, ValueEnum};

#[derive(Debug, Subcommand)]
pub enum ReportCommand {
    /// Merge the parts of a series (`run --shard`) into one verdict
    Merge {
        /// The --out directories of the parts
        #[arg(value_name = "DIR")]
        dirs: Vec<PathBuf>,
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
        /// Write a report of the series, such as junit=night.xml; can be repeated
        #[arg(long = "report", value_name = "FORMAT[=FILE]", value_parser = ReportParser)]
        reports: Vec<Report>,
        /// Compare with an earlier series, whose parts are in this directory
        #[arg(long, value_name = "DIR")]
        against: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct ReportArgs {
    #[command(subcommand)]
    pub command: Option<ReportCommand>,
    /// The directory of a saved run (it contains `result.json`)
    #[arg(required = true)]
    pub run_dir: Option<PathBuf>,
    /// Show the evidence of every check, and all violations
    #[arg(long)]
    pub verbose: bool,
    /// Report format, and optionally the file to write it to; repeatable [default: table]
    #[arg(long = "report", value_name = "KIND[=PATH]", value_parser = ReportParser)]
    pub reports: Vec<Report>,
}

/// A requested report: its format and output file, or stdout if there is none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    pub kind: ReportKind,
    pub path: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ReportKind {
    /// Tables for the terminal
    Table,
    /// JSON, as described by `paxosctl schema`
    Json,
    /// JUnit XML for CI: one suite per run, one test case per check
    Junit,
    /// Markdown, with failures first
    Markdown,
    /// A self-contained HTML page with charts
    Html,
}

/// Parses `KIND` or `KIND=PATH`. The kind goes through clap's parser of fixed values, so that an error lists them.
#[derive(Debug, Clone)]
pub(crate) struct ReportParser;

impl TypedValueParser for ReportParser {
    type Value = Report;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&Arg>,
        value: &std::ffi::OsStr,
    ) -> Result<Report, clap::Error> {
        let text = StringValueParser::new().parse_ref(command, argument, value)?;
        let (kind, path) = match text.split_once('=') {
            Some((kind, path)) => (kind, Some(path)),
            None => (text.as_str(), None),
        };
        let kinds = PossibleValuesParser::new(
            ReportKind::value_variants()
                .iter()
                .filter_map(ValueEnum::to_possible_value),
        );
        let name = kinds.parse_ref(command, argument, kind.as_ref())?;
        let kind = ReportKind::from_str(&name, false).expect("it was just found among them");
        Ok(Report {
            kind,
            path: path.filter(|path| !path.is_empty()).map(PathBuf::from),
        })
    }

    fn possible_values(
        &self,
    ) -> Option<Box<dyn Iterator<Item = clap::builder::PossibleValue> + '_>> {
        Some(Box::new(
            ReportKind::value_variants()
                .iter()
                .filter_map(ValueEnum::to_possible_value),
        ))
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::{Cli, CliCommand};

    fn reports(arguments: &[&str]) -> Result<Vec<Report>, clap::Error> {
        let all = ["paxosctl", "run", "plan.yaml"].iter().chain(arguments);
        Cli::try_parse_from(all).map(|cli| match cli.command {
            CliCommand::Run { args, .. } => args.reports,
            other => panic!("parsed as {other:?}"),
        })
    }

    #[test]
    fn reports_have_a_kind_and_an_optional_file() {
        let parsed = reports(&["--report", "table", "--report", "json=out/a=b.json"]);
        assert_eq!(
            parsed.expect("valid"),
            [
                Report {
                    kind: ReportKind::Table,
                    path: None
                },
                Report {
                    kind: ReportKind::Json,
                    path: Some("out/a=b.json".into())
                },
            ]
        );
    }

    #[test]
    fn an_unknown_report_is_refused_with_the_known_ones() {
        let error = reports(&["--report", "pdf=x.pdf"]).expect_err("unknown");
        assert_eq!(error.kind(), clap::error::ErrorKind::InvalidValue);
        let text = error.to_string();
        for known in ["pdf", "table", "json", "junit", "markdown", "html"] {
            assert!(text.contains(known), "{text}");
        }
    }
}
