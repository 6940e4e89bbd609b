//! Subcommand dispatch, with one module per subcommand.

pub(crate) mod bench;
mod chat;
mod check;
mod check_history;
mod check_run;
mod completions;
mod coverage;
mod crash;
mod down;
mod event_format;
mod exec;
mod explore;
mod export;
mod github;
mod image;
pub(crate) mod inject;
mod keep;
mod log_compare;
mod log_dump;
mod logs;
mod maelstrom;
pub(crate) mod node;
mod plan_export;
mod plans;
mod ps;
mod report;
pub(crate) mod reporting;
pub(crate) mod run;
mod schema;
mod selftest;
mod services;
mod shrink;
mod subprocess_run;
mod system;
mod timeline;
pub(crate) mod up;
mod validate;
mod watch;

pub use bench::serve_in_host;
pub use run::deterministic::serve_simulation;

use clap::CommandFactory;
use paxosctl_engine::plan;

use crate::cli::{
    Cli, CliCommand, ExampleFor, LogCommand, MaelstromCommand, PlanCommand, command_index,
};
use crate::clients::{operate, serve, speak};
use crate::exit::{Exit, Failure};
use crate::output::print;
use crate::state::{Clusters, home};
use inject::InjectRequest;
pub use run::RunRequest;
pub(crate) use run::supersede_part;
pub use selftest::SelftestRequest;
pub use shrink::ShrinkRequest;
pub use up::UpRequest;

/// Executes the parsed command. Errors in the arguments and plans are reported before anything starts.
///
/// # Errors
/// A failure, which determines the exit code.
pub fn execute(args: Cli) -> Result<Exit, Failure> {
    let clusters = Clusters::new(&home());
    match args.command {
        CliCommand::Run {
            args,
            debugger,
            regression,
        } => {
            let mut request = RunRequest::new(args, regression, clusters)?;
            if debugger.coverage {
                request.report_coverage()?;
            }
            match debugger.stop_at {
                Some(time) => run::deterministic::stop_at::run(&request, time),
                None => run::run(&request),
            }
        }
        CliCommand::Maelstrom(MaelstromCommand::Test(test)) => maelstrom::test(*test, clusters),
        CliCommand::Maelstrom(MaelstromCommand::Other(argv)) => {
            Err(maelstrom::unsupported_command(&argv))
        }
        CliCommand::Report(report) => report::report(report),
        CliCommand::Coverage(args) => coverage::coverage(&args),
        CliCommand::Commands => print(&command_index(Cli::command())).map(|()| Exit::Success),
        CliCommand::Schema { of } => schema::schema(of),
        CliCommand::Check(check) => match check.model {
            Some(model) => check_history::check_histories(check, model),
            None => check::check(check),
        },
        CliCommand::Export(export) => export::export(&export),
        CliCommand::Up(up) => up::up(&UpRequest::new(up, clusters)?),
        CliCommand::Down {
            cluster,
            all,
            cluster_flag,
        } => down::down(&clusters, cluster.or(cluster_flag).as_deref(), all),
        CliCommand::Fault(args) => inject::inject_fault(&InjectRequest::new(args, clusters)),
        CliCommand::Resume { targets, options } => {
            inject::resume(&clusters, &targets.join(","), &options)
        }
        CliCommand::Heal(args) => inject::heal(&clusters, &args),
        CliCommand::Members(args) => inject::members(&clusters, args),
        CliCommand::Ps(args) => ps::ps(&clusters, &args),
        CliCommand::Watch(mut args) => {
            if let Some(name) = &args.cluster_flag {
                args.what = Some(clusters.resolve_name(name).into());
            }
            watch::watch(clusters, args)
        }
        CliCommand::Exec(exec) => exec::exec(&clusters, exec),
        CliCommand::Logs(logs) => logs::logs(&clusters, &logs),
        CliCommand::Chat(chat) => chat::chat(chat, clusters),
        CliCommand::Validate { plans } => validate::validate(&plans),
        CliCommand::Plan(PlanCommand::List) => plans::list(),
        CliCommand::Plan(PlanCommand::Show { name }) => plans::show(&name),
        CliCommand::Plan(PlanCommand::Example { system }) => {
            print(match system {
                ExampleFor::Chat => plan::EXAMPLE,
                ExampleFor::Etcd => plan::EXAMPLE_EXTERNAL,
            })?;
            Ok(Exit::Success)
        }
        CliCommand::Plan(PlanCommand::Export {
            cluster,
            output,
            cluster_flag,
        }) => {
            let cluster = cluster
                .or(cluster_flag)
                .map(|name| clusters.resolve_name(&name));
            plan_export::export(&clusters, cluster, output.as_deref())
        }
        CliCommand::System(args) => system::system(args),
        CliCommand::Image(args) => image::image(args),
        CliCommand::Log(LogCommand::Compare { dirs }) => log_compare::log_compare(&dirs),
        CliCommand::Log(LogCommand::Dump { node_dir }) => log_dump::log_dump(&node_dir),
        CliCommand::Crash(args) => crash::crash(args),
        CliCommand::Explore(args) => explore::explore(&args),
        CliCommand::Shrink(args) => shrink::run(&ShrinkRequest::new(args)?),
        CliCommand::Keep(args) => keep::keep(&args),
        CliCommand::Selftest(args) => selftest::selftest(&SelftestRequest::new(args)?),
        CliCommand::Bench(args) => bench::bench(args),
        CliCommand::Completions { shell } => completions::completions(shell),
        CliCommand::Speak(args) => speak(args),
        CliCommand::Operate(args) => operate::operate(args),
        CliCommand::Serve(args) => serve(&args),
        CliCommand::Node(args) => node::node(node::lower(args)?),
    }
}
