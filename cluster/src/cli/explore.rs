//! The arguments of `explore`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use paxosctl_engine::plan::parse_duration;

use super::plan::PlanParser;
use super::report::ReportParser;
use super::{ProgressKind, Report, ShardArg};

#[derive(Debug, Args)]
pub struct ExploreArgs {
    /// A system description, a built-in system, `chat`, or a plan (for its settings, workload, loads and faults)
    #[arg(value_parser = PlanParser, hide_possible_values = true)]
    pub system: PathBuf,
    /// Time budget for calibration and search
    #[arg(long = "for", value_name = "TIME", value_parser = parse_positive, default_value = "10m")]
    pub lasts: Duration,
    /// Run deterministically, in virtual time, with failpoints and code coverage; replay each finding, and try its minimized plan in real time
    #[arg(long)]
    pub sim: bool,
    /// Set no breakpoints in the servers' functions, as for a program that verifies its own code
    #[arg(long, requires = "sim")]
    pub no_coverage: bool,
    /// End the search after N runs, if its time has not run out by then
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub runs: Option<u64>,
    /// Random seed of the generated plans [default: a new one]
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Number of concurrent runs [default: as many as the CPU and memory allow]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: Option<u16>,
    /// Run only part K of N of the search, such as 3/16 or auto/16, for `report merge`. All parts need the same --seed
    #[arg(long, value_name = "K/N", requires_all = ["out", "seed"])]
    pub shard: Option<ShardArg>,
    /// Go on from the earlier search, or the parts, in DIR: repeat its failing plans, then try the pairs of event and fault that have waited longest
    #[arg(long = "continue", value_name = "DIR")]
    pub continues: Option<PathBuf>,
    /// End the search at its first finding
    #[arg(long)]
    pub fail_fast: bool,
    /// Use only this workload [default: all that the system supports]
    #[arg(long, value_name = "NAME")]
    pub workload: Option<String>,
    /// Use only this number of servers [default: the system's, or mostly 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub servers: Option<u16>,
    /// The system's failover time, by which faults are paced [default: measured]
    #[arg(long, value_name = "TIME", value_parser = parse_positive)]
    pub failover: Option<Duration>,
    /// Additional time for minimizing all findings [default: that of --for, at most 10m]
    #[arg(long, value_name = "TIME", value_parser = parse_positive)]
    pub shrink_for: Option<Duration>,
    /// Do not minimize the findings
    #[arg(long, conflicts_with = "shrink_for")]
    pub no_shrink: bool,
    /// Pin an image to a digest, as printed in a report; or SERVICE=FILE to replace a Compose service's image. Repeatable
    #[arg(long = "image", value_name = "NAME@DIGEST")]
    pub images: Vec<String>,
    /// Directory for the report and the failing runs [default: a new one in .paxosctl/explorations]
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Report format, and optionally the file to write it to; repeatable [default: table]
    #[arg(long = "report", value_name = "KIND[=PATH]", value_parser = ReportParser)]
    pub reports: Vec<Report>,
    /// Also show the tables of faults, checks, events and functions, and every note
    #[arg(long)]
    pub verbose: bool,
    /// Format of the progress output on standard error
    #[arg(long, value_name = "HOW", value_enum, default_value_t = ProgressKind::Auto)]
    pub progress: ProgressKind,
}

fn parse_positive(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        Duration::ZERO => Err("expected a duration above zero, such as 10m".to_owned()),
        duration => Ok(duration),
    }
}
