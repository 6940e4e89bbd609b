//! Arguments that were added to released commands.
//!
//! The argument types of `cli` are public and exhaustive, so a new field would break code that constructs them. New
//! arguments are declared here instead, merged into the commands by [`extend`], and read through [`Added`].

use std::path::PathBuf;

use clap::builder::TypedValueParser;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

use crate::program::backend::external::PublishRequest;

use super::ComposeOptions;
use super::report::{Report, ReportKind, ReportParser};

/// The id of `--cluster` on the commands whose positional argument is a cluster's name.
const CLUSTER_FLAG: &str = "cluster_flag";

#[derive(Debug, Default, Args)]
pub(crate) struct UpOptions {
    /// Publish a TCP port of every server on 127.0.0.1; HOST counts up from s1 [default: all listening ports]
    #[arg(short, long, value_name = "[HOST:]PORT", num_args = 0..=1, default_missing_value = "all", value_parser = parse_publish)]
    pub publish: Vec<PublishRequest>,
    /// Further Compose files, merged over the first in this order
    #[arg(value_name = "COMPOSE_FILE")]
    pub more_files: Vec<PathBuf>,
    /// Ignored, so that `-f a.yml -f b.yml` works as in Docker
    #[arg(short = 'f', long = "file", action = ArgAction::Count, hide = true)]
    file_flags: u8,
    #[command(flatten)]
    pub compose: ComposeOptions,
}

#[derive(Debug, Default, Args)]
pub(crate) struct PsOptions {
    /// Print JSON instead of tables
    #[arg(long)]
    pub json: bool,
    /// Ignored, because stopped nodes are always listed; accepted for compatibility with Docker
    #[arg(short, long, hide = true)]
    all: bool,
}

#[derive(Debug, Default, Args)]
pub(crate) struct LogsOptions {
    /// Show only the last N lines of each log [default: all]
    #[arg(short = 'n', long, value_name = "N", value_parser = parse_tail)]
    pub tail: Option<usize>,
}

#[derive(Debug, Default, Args)]
pub(crate) struct HealOptions {
    /// Heal only these nodes: s1, leader, a Compose service name, … [default: everything]
    #[arg(value_name = "TARGET")]
    pub targets: Vec<String>,
}

/// Adds the new arguments to a top-level command.
pub(super) fn extend(command: Command) -> Command {
    let several = |argument: Arg| argument.num_args(1..).action(ArgAction::Append);
    match command.get_name() {
        "up" => with::<UpOptions>(command).mut_arg("name", |name| name.visible_alias("cluster")),
        "down" => command.arg(cluster_flag("cluster").conflicts_with("all")),
        "ps" => with::<PsOptions>(command.arg(cluster_flag("cluster"))),
        "watch" => command.arg(cluster_flag("what")),
        "logs" => with::<LogsOptions>(command).mut_arg("node", several),
        "heal" => with::<HealOptions>(command),
        "shrink" => shrink_options(command),
        "resume" => command.mut_arg("target", several),
        "exec" => command.args([
            ignored_docker_flag("interactive", 'i'),
            ignored_docker_flag("tty", 't'),
            ignored_docker_flag("no-tty", 'T'),
        ]),
        "report" => command.mut_subcommands(|command| match command.get_name() {
            "merge" => command.mut_arg("page", any_reports),
            _ => command,
        }),
        "system" => command.mut_subcommands(|command| match command.get_name() {
            "new" => with::<ComposeOptions>(command)
                .mut_arg("from", |from| from.action(ArgAction::Append))
                .mut_group("ComposeOptions", |group| group.requires("from")),
            _ => command,
        }),
        "plan" => command.mut_subcommands(|command| match command.get_name() {
            "export" => command.arg(cluster_flag("cluster")),
            _ => command,
        }),
        _ => command,
    }
}

/// Adds the arguments of `T`, without letting its doc comment replace the command's summary.
fn with<T: Args>(command: Command) -> Command {
    let about = command.get_about().cloned().unwrap_or_default();
    T::augment_args(command).about(about)
}

/// Adds the limits for real processes, which [`Added::given`] reads. The released default of `--tries` no longer applies.
fn shrink_options(command: Command) -> Command {
    let positive_duration = |text: &str| match paxosctl_engine::plan::parse_duration(text)? {
        time if time.is_zero() => Err("it must be longer than 0".to_owned()),
        time => Ok(time),
    };
    let time = Arg::new("for")
        .long("for")
        .value_name("TIME")
        .value_parser(positive_duration);
    let jobs = Arg::new("jobs").short('j').long("jobs").value_name("N");
    let jobs = jobs.value_parser(clap::value_parser!(u16).range(1..=256));
    command
        .arg(time.help("With real processes: the time limit, including the final measurement [default: 10m]"))
        .arg(jobs.help("With real processes: number of runs in parallel [default: two per CPU core, at most 8]"))
        .mut_arg("runs", |runs| {
            runs.help("Maximum number of runs of the search [default: 3000 simulated; with real processes, as many as fit in the time]")
        })
        .mut_arg("tries", |tries| {
            let help = "With real processes: runs after which a candidate that never failed is given up [default: from the failure rate]";
            tries.hide_default_value(true).help(help)
        })
}

/// Makes `--report` of `report merge` take every format, several times. [`Added::merge_reports`] reads them.
fn any_reports(argument: Arg) -> Arg {
    argument
        .action(ArgAction::Append)
        .value_parser(ReportParser.map(Report::into_page))
        .value_name("FORMAT[=FILE]")
        .help("Write a report of the series, such as junit=night.xml; can be repeated")
}

fn cluster_flag(positional: &'static str) -> Arg {
    Arg::new(CLUSTER_FLAG)
        .long("cluster")
        .value_name("NAME")
        .conflicts_with(positional)
        .help("The cluster's name, as an option")
}

/// A flag of `docker exec` that has no effect here: the command always inherits the terminal.
fn ignored_docker_flag(long: &'static str, short: char) -> Arg {
    Arg::new(long)
        .long(long)
        .short(short)
        .action(ArgAction::SetTrue)
        .hide(true)
        .help("Ignored; accepted for compatibility with Docker")
}

fn parse_publish(text: &str) -> Result<PublishRequest, &'static str> {
    match text.strip_prefix("127.0.0.1:").unwrap_or(text) {
        "all" => Ok(PublishRequest::Listening),
        port => (port.parse().map(PublishRequest::Port)).map_err(
            |_| "expected PORT or HOST:PORT, such as 16379:6379; write the plan before --publish",
        ),
    }
}

fn parse_tail(text: &str) -> Result<usize, &'static str> {
    match text {
        "all" => Ok(usize::MAX),
        _ => (text.parse()).map_err(|_| "expected a number of lines, or `all`"),
    }
}

/// The added arguments of the command that was given. The default has none.
#[derive(Debug, Default)]
pub(crate) struct Added(Option<ArgMatches>);

impl Added {
    pub(super) fn new(mut matches: &ArgMatches) -> Added {
        while let Some((_, inner)) = matches.subcommand() {
            matches = inner;
        }
        Added(Some(matches.clone()))
    }

    /// The options that [`extend`] added to this command.
    pub fn get<T: FromArgMatches + Default>(&self) -> T {
        let parsed = self.0.as_ref().map(T::from_arg_matches);
        parsed.map_or_else(T::default, |options| options.expect("clap validated them"))
    }

    /// The value of an argument, if the command line gave one.
    pub fn given<T: Clone + Send + Sync + 'static>(&self, id: &str) -> Option<T> {
        let is_given = |it: &&ArgMatches| it.value_source(id) == Some(ValueSource::CommandLine);
        self.0.as_ref().filter(is_given)?.get_one(id).cloned()
    }

    /// The cluster's name, from `--cluster` or else from the positional argument.
    pub fn cluster(&self, positional: Option<String>) -> Option<String> {
        let matches = self.0.as_ref();
        let flag = matches.and_then(|matches| matches.get_one::<String>(CLUSTER_FLAG));
        flag.cloned().or(positional)
    }

    /// All `--report` options of `report merge`, whose released field holds only an HTML `page`.
    pub fn merge_reports(&self, page: Option<PathBuf>) -> Vec<Report> {
        match self.0.as_ref().and_then(|matches| matches.get_raw("page")) {
            Some(values) => values.map(Report::from_valid).collect(),
            None => {
                let path = page.filter(|page| !page.as_os_str().is_empty());
                let kind = ReportKind::Html;
                Vec::from_iter(path.is_some().then_some(Report { kind, path }))
            }
        }
    }

    /// All values of an argument whose released field holds only the `first`.
    pub fn all<T: Clone + Send + Sync + 'static>(&self, id: &str, first: Option<T>) -> Vec<T> {
        match self.0.as_ref().and_then(|matches| matches.get_many(id)) {
            Some(values) => values.cloned().collect(),
            None => first.into_iter().collect(),
        }
    }
}
