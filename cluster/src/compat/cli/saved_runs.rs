//! The arguments of `report` and `shrink`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{Report, ReportKind};
use crate::program::cli::{self as working, ReportParser};

#[derive(Debug, Subcommand)]
pub enum ReportCommand {
    /// Merge the shards of a series (`run --shard`) into one verdict
    Merge {
        /// The --out directories of the shards
        #[arg(value_name = "DIR")]
        dirs: Vec<PathBuf>,
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
        /// Also write an HTML report of the series, such as html=night.html
        #[arg(long = "report", value_name = "html=FILE", value_parser = parse_html_report)]
        page: Option<PathBuf>,
        /// Compare with an earlier series, whose shards are in this directory
        #[arg(long, value_name = "DIR")]
        against: Option<PathBuf>,
    },
}

fn parse_html_report(text: &str) -> Result<PathBuf, &'static str> {
    let file = text.strip_prefix("html=").filter(|file| !file.is_empty());
    file.map(PathBuf::from).ok_or("expected html=FILE")
}

/// The value of `page` for a report: the file of an HTML report, and an empty path for any other.
pub(super) fn page_of(report: Report) -> PathBuf {
    let page = report.path.filter(|_| report.kind == ReportKind::Html);
    page.unwrap_or_default()
}

impl ReportCommand {
    fn into_working(self) -> working::ReportCommand {
        let ReportCommand::Merge {
            dirs,
            json,
            page,
            against,
        } = self;
        let page = page.filter(|page| !page.as_os_str().is_empty());
        let reports = Vec::from_iter(page.map(|page| Report {
            kind: ReportKind::Html,
            path: Some(page),
        }));
        working::ReportCommand::Merge {
            dirs,
            json,
            reports,
            against,
        }
    }
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct ReportArgs {
    #[command(subcommand)]
    pub other: Option<ReportCommand>,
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

impl ReportArgs {
    pub(super) fn into_working(self) -> working::ReportArgs {
        let ReportArgs {
            other,
            run_dir,
            verbose,
            reports,
        } = self;
        working::ReportArgs {
            command: other.map(ReportCommand::into_working),
            run_dir,
            verbose,
            reports,
        }
    }
}

#[derive(Debug, Args)]
pub struct ShrinkArgs {
    /// The directory of a saved run
    pub run_dir: PathBuf,
    /// Maximum number of runs [default: 3000 simulated, or 60 with real processes]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub runs: Option<u32>,
    /// With real processes: attempts per candidate plan; one failed attempt counts as a reproduction
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..))]
    pub tries: u32,
    /// Inject this bug into the simulated runs [default: the bug of the saved run]
    #[arg(long, value_name = "BUG")]
    pub plant: Option<String>,
}

impl ShrinkArgs {
    pub(super) fn into_working(self) -> working::ShrinkArgs {
        // `tries` cannot tell a given value from its default, which must not replace the adaptive number of tries.
        let ShrinkArgs {
            run_dir,
            runs,
            tries: _,
            plant,
        } = self;
        working::ShrinkArgs {
            run_dir,
            runs,
            tries: None,
            plant,
            time_limit: None,
            jobs: None,
        }
    }
}
