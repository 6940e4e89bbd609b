//! The arguments of `run`, `crash`, `shrink` and `selftest`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use paxosctl_engine::plan::{MAX_SCALE, MIN_SCALE, parse_duration};

use super::plan::PlanParser;
use super::report::ReportParser;
use super::shard::ShardArg;
use super::{ProgressKind, Report};

#[derive(Debug, Args)]
pub struct RunArgs {
    /// Plan files, directories of them, or names of built-in plans (see `paxosctl plan list`)
    #[arg(required = true, value_name = "PLAN", value_parser = PlanParser, hide_possible_values = true)]
    pub plans: Vec<PathBuf>,
    /// Random seed [default: the plan's seed, or a new one]
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Run each plan N times, with consecutive seeds
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub runs: u32,
    #[command(flatten)]
    pub series: SeriesArgs,
    /// Multiply the plan's start times, durations and delays by X (0.01 to 100); rates and limits on the cluster's
    /// own speed are not scaled
    #[arg(long, value_name = "X", default_value_t = 1.0, value_parser = parse_time_scale)]
    pub time_scale: f64,
    /// Pin an image to a digest, as printed in a report; or SERVICE=FILE to replace a Compose service's image. Repeatable
    #[arg(long = "image", value_name = "NAME@DIGEST")]
    pub images: Vec<String>,
    /// Run deterministically, in virtual time: the same seed reproduces the same run. Given the directory of such a run
    /// of an external system, replay it
    #[arg(long)]
    pub sim: bool,
    /// Run each node of the Paxos chat in its own network namespace, so that network faults act on real packets;
    /// always on for external systems
    #[arg(long, conflicts_with = "sim")]
    pub isolated: bool,
    /// Run each plan both simulated and as real processes, with the same seeds and expectations
    #[arg(long, conflicts_with = "sim")]
    pub both: bool,
    /// Do not minimize the plan of a failed simulated run
    #[arg(long)]
    pub no_shrink: bool,
    /// Inject a known bug into the simulated cluster, to see how it is reported (see `paxosctl selftest --list`)
    #[arg(long, value_name = "BUG", requires = "sim")]
    pub plant: Option<String>,
    /// Show the messages and events that led to the first violation of the simulated chat; for other systems, save
    /// their system calls
    #[arg(long)]
    pub trace: bool,
    /// Number of runs in parallel, each with its own cluster [default: 1, or one per CPU core with --sim]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=64))]
    pub jobs: Option<u32>,
    /// Start no more runs after the first that does not pass; runs in progress finish
    #[arg(long)]
    pub fail_fast: bool,
    /// Directory to save the run in; several runs get a subdirectory each
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Keep the cluster running after the run, until `paxosctl down`
    #[arg(long)]
    pub keep: bool,
    /// Keep the cluster of the first run that does not pass
    #[arg(long, conflicts_with = "keep")]
    pub keep_on_fail: bool,
    /// Show the run on a live dashboard, until Ctrl-C; with --keep, the dashboard can inject faults afterwards
    #[arg(long, conflicts_with = "dry_run")]
    pub watch: bool,
    /// Print the dashboard's URL instead of opening a browser
    #[arg(long, requires = "watch")]
    pub no_open: bool,
    /// Print the plan's timeline without running it
    #[arg(long, conflicts_with_all = ["keep", "keep_on_fail", "out"])]
    pub dry_run: bool,
    /// Report format, and optionally the file to write it to; repeatable [default: table]. Several runs share one
    /// file: JSON as {"runs": [...]}, HTML as an index with one page per run. Every run also saves result.json and
    /// report.html in its directory
    #[arg(long = "report", value_name = "KIND[=PATH]", value_parser = ReportParser)]
    pub reports: Vec<Report>,
    /// Show the evidence of every check, and all violations
    #[arg(long)]
    pub verbose: bool,
    /// Format of the progress output on standard error
    #[arg(long, value_name = "HOW", value_enum, default_value_t = ProgressKind::Auto)]
    pub progress: ProgressKind,
}

#[derive(Debug, Default, Args)]
pub struct DebuggerArgs {
    /// Simulate until this time of the run, and leave the processes stopped for `gdb -p`, until `paxosctl down`
    #[arg(long, value_name = "TIME", value_parser = parse_duration, requires = "sim", conflicts_with_all = ["dry_run", "reports"])]
    pub stop_at: Option<Duration>,
    /// Report the functions that the servers reached, and save them for `paxosctl coverage`
    #[arg(long, requires = "sim", conflicts_with = "stop_at")]
    pub coverage: bool,
}

#[derive(Debug, Args)]
pub struct CrashArgs {
    /// A built-in system, a system description, or a plan (for its settings, workload and load)
    #[arg(value_parser = PlanParser, hide_possible_values = true)]
    pub system: PathBuf,
    /// Time budget for testing crash states
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration, default_value = "60s")]
    pub lasts: Duration,
    /// Random seed for the operations and the choice of crash states [default: a new one]
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Number of servers; either all lose power at once, or one does while the others are killed
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=i64::from(paxosctl_engine::system::MAX_SERVERS)))]
    pub servers: Option<u16>,
    /// Number of crash states tested in parallel [default: four per CPU core]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: Option<u16>,
    /// Pin an image to a digest, as printed in a report; or SERVICE=FILE to replace a Compose service's image. Repeatable
    #[arg(long = "image", value_name = "NAME@DIGEST")]
    pub images: Vec<String>,
    /// Directory to save the recorded run and the failing crash states in
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Report format, and optionally the file to write it to; repeatable [default: table]
    #[arg(long = "report", value_name = "KIND[=PATH]", value_parser = ReportParser)]
    pub reports: Vec<Report>,
    /// Show the evidence of every check, and all violations
    #[arg(long)]
    pub verbose: bool,
    /// Format of the progress output on standard error
    #[arg(long, value_name = "HOW", value_enum, default_value_t = ProgressKind::Auto)]
    pub progress: ProgressKind,
}

/// The options of `run` for long or sharded series.
#[derive(Debug, Default, Args)]
pub struct SeriesArgs {
    /// Repeat the plans with consecutive seeds for this long, such as 30m; stop at the first violation
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration,
          conflicts_with_all = ["runs", "shard", "dry_run", "keep"])]
    pub lasts: Option<Duration>,
    /// Run only part K of N, such as 3/16, and save failed runs and a summary for `report merge` in --out. All
    /// parts need the same --seed. With auto/16, K is the job index in Slurm, Kubernetes, GitLab, CircleCI or
    /// Buildkite, and the part is saved in DIR/part-K; with auto, N is the job count
    #[arg(long, value_name = "K/N", requires_all = ["out", "seed"], conflicts_with = "dry_run")]
    pub shard: Option<ShardArg>,
}

#[derive(Debug, Args)]
pub struct ShrinkArgs {
    /// The directory of a saved run
    pub run_dir: PathBuf,
    /// Maximum number of runs of the search [default: 3000 simulated; with real processes, as many as fit in the time]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub runs: Option<u32>,
    /// With real processes: runs after which a candidate that never failed is given up [default: from the failure rate]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub tries: Option<u32>,
    /// Inject this bug into the simulated runs [default: the bug of the saved run]
    #[arg(long, value_name = "BUG")]
    pub plant: Option<String>,
    /// With real processes: the time limit, including the final measurement [default: 10m]
    #[arg(long = "for", value_name = "TIME", value_parser = parse_time_limit)]
    pub time_limit: Option<Duration>,
    /// With real processes: number of runs in parallel [default: two per CPU core, at most 8]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: Option<u16>,
}

#[derive(Debug, Args)]
pub struct SelftestArgs {
    /// The bugs to inject [default: all that this build supports]
    #[arg(value_name = "BUG")]
    pub bugs: Vec<String>,
    /// Searches per bug, each with different seeds; the table shows the median
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    pub hunts: u32,
    /// Give up a search after N runs
    #[arg(long, value_name = "N", default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..))]
    pub runs: u32,
    /// Number of searches in parallel [default: one per CPU core]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=64))]
    pub jobs: Option<u32>,
    /// Use real processes instead of simulation, for the bugs that show up quickly there
    #[arg(long)]
    pub processes: bool,
    /// List the bugs and exit
    #[arg(long)]
    pub list: bool,
    /// Print JSON instead of a table
    #[arg(long)]
    pub json: bool,
}

fn parse_time_limit(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        Duration::ZERO => Err("it must be longer than 0".to_owned()),
        limit => Ok(limit),
    }
}

fn parse_time_scale(text: &str) -> Result<f64, String> {
    let bounds = MIN_SCALE..=MAX_SCALE;
    let scale: Option<f64> = text.parse().ok();
    scale.filter(|scale| bounds.contains(scale)).ok_or_else(|| {
        format!("expected a number from {MIN_SCALE} to {MAX_SCALE}; 0.1 is ten times faster")
    })
}
