//! Subcommand dispatch, with one module per subcommand.

pub(crate) mod bench;
mod chat;
mod check;
mod check_history;
mod check_run;
mod completions;
mod crash;
mod down;
mod event_format;
mod exec;
mod explore;
mod export;
mod github;
mod image;
pub(crate) mod inject;
mod log_compare;
mod log_dump;
mod logs;
mod maelstrom;
pub(crate) mod node;
mod plan_export;
mod plans;
mod ps;
mod report;
mod reporting;
mod run;
mod schema;
mod selftest;
mod services;
mod shrink;
mod subprocess_run;
mod system;
mod timeline;
mod up;
mod validate;
mod watch;

pub use bench::serve_in_host;

use paxosctl_engine::plan;

use crate::program::cli::{
    Added, Cli, CliCommand, ExampleFor, HealOptions, LogCommand, MaelstromCommand, PlanCommand,
};
use crate::program::clients::{serve, speak};
use crate::program::exit::{Exit, Failure};
use crate::program::output::print;
use crate::program::state::{Clusters, home};
pub(crate) use explore::explore;
use inject::InjectRequest;
#[doc(hidden)]
pub use run::RunRequest;
pub(crate) use run::supersede_part;
#[doc(hidden)]
pub use selftest::SelftestRequest;
#[doc(hidden)]
pub use shrink::ShrinkRequest;
#[doc(hidden)]
pub use up::UpRequest;

/// Executes the parsed command. Errors in the arguments and plans are reported before anything starts. Arguments for
/// which [`Cli`] has no field, such as `ps --json`, take effect only through [`crate::program::main`].
///
/// # Errors
/// A failure, which determines the exit code.
pub fn execute(args: Cli) -> Result<Exit, Failure> {
    execute_with(args, &Added::default())
}

pub(crate) fn execute_with(args: Cli, added: &Added) -> Result<Exit, Failure> {
    let clusters = Clusters::new(&home());
    match args.command {
        CliCommand::Run(run) => run::run(&RunRequest::new(run, clusters)?),
        CliCommand::Maelstrom(MaelstromCommand::Test(test)) => maelstrom::test(*test, clusters),
        CliCommand::Maelstrom(MaelstromCommand::Other(argv)) => {
            Err(maelstrom::unsupported_command(&argv))
        }
        CliCommand::Report(report) => report::report(report, added),
        CliCommand::Schema { of } => schema::schema(of),
        CliCommand::Check(check) => match check.model {
            Some(model) => check_history::check_histories(check, model),
            None => check::check(check),
        },
        CliCommand::Export(export) => export::export(&export),
        CliCommand::Up(up) => up::up(&UpRequest::new(up, &added.get(), clusters)?),
        CliCommand::Down { cluster, all } => {
            down::down(&clusters, added.cluster(cluster).as_deref(), all)
        }
        CliCommand::Break(args) => inject::inject_fault(&InjectRequest::new(args, clusters)),
        CliCommand::Resume { target, on } => {
            let targets = added.all("target", Some(target));
            inject::resume(&clusters, on.cluster.as_deref(), &targets.join(","))
        }
        CliCommand::Heal { on } => {
            let HealOptions { targets } = added.get();
            inject::heal(&clusters, on.cluster.as_deref(), &targets.join(","))
        }
        CliCommand::Members(args) => inject::members(&clusters, args),
        CliCommand::Ps { cluster } => {
            ps::ps(&clusters, added.cluster(cluster).as_deref(), &added.get())
        }
        CliCommand::Watch(mut args) => {
            if let Some(name) = added.cluster(None) {
                args.what = Some(clusters.resolve_name(&name).into());
            }
            watch::watch(clusters, args)
        }
        CliCommand::Exec(exec) => exec::exec(&clusters, exec),
        CliCommand::Logs(logs) => {
            let nodes = added.all("node", logs.node.clone());
            logs::logs(&clusters, &logs, &nodes, &added.get())
        }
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
        CliCommand::Plan(PlanCommand::Export { cluster, output }) => {
            let cluster = added
                .cluster(cluster)
                .map(|name| clusters.resolve_name(&name));
            plan_export::export(&clusters, cluster, output.as_deref())
        }
        CliCommand::System(args) => system::system(args, added),
        CliCommand::Image(args) => image::image(args),
        CliCommand::Log(LogCommand::Compare { dirs }) => log_compare::log_compare(&dirs),
        CliCommand::Log(LogCommand::Dump { node_dir }) => log_dump::log_dump(&node_dir),
        CliCommand::Crash(args) => crash::crash(args),
        CliCommand::Shrink(args) => shrink::run(&ShrinkRequest::new(args, added)?),
        CliCommand::Selftest(args) => selftest::selftest(&SelftestRequest::new(args)?),
        CliCommand::Bench(args) => bench::bench(args),
        CliCommand::Completions { shell } => completions::completions(shell),
        CliCommand::Speak(args) => speak(args),
        CliCommand::Serve(args) => serve(&args),
        CliCommand::Node(args) => node::node(node::lower(args)?),
    }
}
