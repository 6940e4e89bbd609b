//! The help, its examples, and the tips for unknown commands, options and plans.

use clap::CommandFactory;
use paxosctl::internal::Cli;

use crate::support::Workdir;

/// Splits an example into words as a shell would, up to its comment or redirection.
fn words(example: &str) -> Vec<String> {
    let command = example.split(" # ").next().expect("a command");
    let command = command.split(" > ").next().expect("a command");
    let parts = command.split('"').enumerate();
    let words = parts.flat_map(|(index, part)| match index % 2 {
        0 => part.split_whitespace().collect(),
        _ => vec![part],
    });
    words.map(str::to_owned).collect()
}

/// Parses the examples in a help text, and returns their number.
fn parse_examples(help: &str) -> usize {
    let examples = help.lines().filter(|line| line.starts_with("  paxosctl "));
    let parse = |line: &&str| {
        assert!(line.chars().count() <= 80, "too wide: {line}");
        if let Err(error) = Cli::command().try_get_matches_from(words(line)) {
            panic!("{line}\n{error}");
        }
    };
    examples.inspect(parse).count()
}

#[apply(fast!)]
fn help_fits_one_screen_and_starts_with_examples() {
    let workdir = Workdir::new();
    let output = workdir.command(&["--help"]).env("COLUMNS", "80").output();
    let help = String::from_utf8(output.expect("paxosctl starts").stdout).expect("text");
    assert!(help.lines().count() <= 24, "{help}");
    assert!(
        help.lines().all(|line| line.chars().count() <= 80),
        "{help}"
    );
    assert_eq!(help.lines().nth(2), Some("Examples:"), "{help}");
    assert_eq!(parse_examples(&help), 2);
}

#[apply(fast!)]
fn every_command_for_users_has_examples_that_parse() {
    for command in Cli::command().get_subcommands_mut() {
        let name = command.get_name().to_owned();
        if !["speak", "serve", "node"].contains(&name.as_str()) {
            let help = command.render_help().to_string();
            assert!(parse_examples(&help) > 0, "{name} has no example");
        }
    }
}

#[apply(fast!)]
fn tips_follow_meaning_before_spelling() {
    let workdir = Workdir::new();
    // The command line, a part of its tip, and the misleading suggestion that spelling alone would give.
    for (line, tip, misleading) in [
        ("status", "`paxosctl ps`", "pause"),
        ("ls", "`paxosctl ps`", "maelstrom"),
        ("test", "`paxosctl run PLAN`", "restart"),
        ("unpause", "`paxosctl resume NODE`", "'pause'"),
        ("inspect", "`paxosctl validate PLAN`", "wipe"),
        ("nemesis", "`faults:`", "members"),
        ("wipes", "`paxosctl --help`", "paxosctl wipe"),
        ("partiton", "`paxosctl partition`", "--help` lists"),
        ("power_off", "`paxosctl power-off`", "--help` lists"),
        ("quickstart", "`paxosctl run quickstart`", "restart"),
        ("image ls", "`paxosctl image list`", "remove"),
        ("run quickstart --vus 10", "load: {clients: 10}", "--runs"),
        (
            "run quickstart --time-limit=30",
            "for: 30s",
            "'--time-scale'",
        ),
        (
            "run quickstart --servers 5",
            "cluster: {servers: 5}",
            "--seed",
        ),
        ("delay s2 200ms", "'s2 <-> rest' --by TIME", "redirection"),
        (
            "delay leader --by 200ms",
            "'leader <-> rest'",
            "redirection",
        ),
        ("drop all", "'servers <-> servers'", "rest"),
        ("run quickstart --sead 5", "`--seed`", "as a value"),
        ("up etcd --fresch", "unexpected argument", "--fresh"),
        ("pause s1 --duration 2s", "`--for 5s`", "as a value"),
        ("run etcd/leaderkill", "`etcd/leader-kill`", "`leader-kill`"),
        (
            "run etcd/split-brain",
            "`etcd/stale-reads`",
            "`split-brain`",
        ),
    ] {
        let output = workdir.run(&Vec::from_iter(line.split(' ')));
        output.expect_code(2);
        let error = output.stderr.split("Usage:").next().expect("an error");
        assert!(
            error.contains(tip) && !error.contains(misleading),
            "{line}: {error}"
        );
    }
}

#[apply(fast!)]
fn an_unquoted_link_is_explained() {
    let workdir = Workdir::new();
    for line in [
        "drop s1->s2",
        "drop s1 -> s2",
        "partition s1->s2",
        "delay s1->s2 --by 1s",
    ] {
        let output = workdir.shell(&format!("paxosctl {line}")).output();
        let output = output.expect("sh starts");
        assert_eq!(output.status.code(), Some(2), "{line}");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(
            error.contains("quote the") && error.contains("redirection"),
            "{line}: {error}"
        );
    }
}

#[apply(fast!)]
fn commands_has_one_line_for_each_command() {
    let output = Workdir::new().run(&["commands"]);
    let index = &output.expect_code(0).stdout;
    assert!(
        index.lines().all(|line| line.chars().count() <= 100),
        "{index}"
    );
    let rows = index
        .lines()
        .filter_map(|line| line.strip_prefix("  ")?.split_once(' '));
    let mut listed: Vec<&str> = rows.map(|(name, _)| name).collect();
    let root = Cli::command();
    let visible = root.get_subcommands().filter(|it| !it.is_hide_set());
    let mut all: Vec<&str> = visible.map(|it| it.get_name()).chain(["help"]).collect();
    listed.sort_unstable();
    all.sort_unstable();
    assert_eq!(listed, all);
}

#[apply(fast!)]
fn up_without_a_plan_starts_the_chat() {
    let workdir = Workdir::new();
    workdir.run(&["up", "-d"]).expect_code(0);
    let status = workdir.run(&["ps"]).stdout;
    workdir.run(&["down"]).expect_code(0);
    assert_eq!(status.lines().next(), Some("cluster chat  plan chat"));
}
