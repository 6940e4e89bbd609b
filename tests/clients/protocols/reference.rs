//! docs/clients.md must list every option of every built-in client.

use clap::CommandFactory;
use paxosctl::internal::Cli;
use paxosctl_engine::system::{COMMON_OPTIONS, PROTOCOLS};

const PAGE: &str = include_str!("../../../docs/clients.md");

/// The names in backticks in the first column of the tables below a heading.
fn listed(heading: &str) -> Vec<&'static str> {
    let (_, rest) = PAGE
        .split_once(&format!("\n## {heading}\n"))
        .expect(heading);
    let rows = rest.split("\n## ").next().unwrap().lines();
    let cells = rows.filter_map(|row| row.strip_prefix("| ")?.split(" |").next());
    cells
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .collect()
}

#[apply(fast!)]
fn the_reference_lists_every_option_of_every_client() {
    let (common, flags) = (
        listed("Common options"),
        listed("Running a client manually"),
    );
    assert!(COMMON_OPTIONS.iter().all(|option| common.contains(option)));
    let cli = Cli::command();
    let speak = cli.find_subcommand("speak").unwrap();
    for protocol in PROTOCOLS {
        let name = protocol.name;
        let own = listed(&format!("`{name}`"));
        let keys = protocol.options.iter().chain(protocol.access_keys());
        for key in keys.filter(|key| !["tls", "env"].contains(key)) {
            assert!(own.contains(key), "{name} lacks `{key}`");
        }
        for key in &own {
            let exists = protocol.options.contains(key) || protocol.access_keys().contains(key);
            assert!(exists, "{name} has no `{key}`");
        }
        let arguments = speak.find_subcommand(name).unwrap().get_arguments();
        for flag in arguments.filter_map(|argument| argument.get_long()) {
            let is_option = protocol
                .all_options()
                .any(|it| it.replace('_', "-") == flag);
            assert!(
                is_option || flags.contains(&&*format!("--{flag}")),
                "{name}: --{flag}"
            );
        }
    }
}
