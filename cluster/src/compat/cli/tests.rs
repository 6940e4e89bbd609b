use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::{Args, Command, CommandFactory, Parser, Subcommand, ValueEnum};
use paxosctl_chaos::workload::{Model, Workload};

use super::*;

fn words(line: &str) -> impl Iterator<Item = &str> {
    ["paxosctl"].into_iter().chain(line.split(' '))
}

fn parse(line: &str) -> CliCommand {
    let parsed = Cli::try_parse_from(words(line));
    parsed
        .unwrap_or_else(|error| panic!("{line}: {error}"))
        .command
}

fn check_args(options: &str) -> CheckArgs {
    match parse(&format!("check history.edn {options}")) {
        CliCommand::Check(args) => args,
        other => panic!("parsed as {other:?}"),
    }
}

/// Asserts that `line`, parsed and converted, equals `equivalent` as the program parses it.
fn assert_converts(line: &str, equivalent: &str) {
    let expected = working::Cli::try_parse_from(words(equivalent)).expect(equivalent);
    let converted = parse(line).into_working();
    assert_eq!(
        format!("{converted:?}"),
        format!("{:?}", expected.command),
        "{line}"
    );
}

#[test]
fn the_command_is_valid_and_has_the_help_of_the_program() {
    Cli::command().debug_assert();
    let mut pending = vec![(Cli::command(), working::Cli::command())];
    while let Some((mut released, mut working)) = pending.pop() {
        let names = |command: &Command| -> Vec<String> {
            command
                .get_subcommands()
                .map(|it| it.get_name().to_owned())
                .collect()
        };
        assert_eq!(names(&released), names(&working));
        let inner = released.get_subcommands().cloned();
        pending.extend(inner.zip(working.get_subcommands().cloned()));
        assert_eq!(
            released.render_long_help().to_string(),
            working.render_long_help().to_string()
        );
    }
}

#[test]
fn conversion_keeps_every_released_argument() {
    for line in [
        "run a.yaml b.yaml --sim --seed 3 --report json=r.json",
        "up etcd --servers 5 -d --watch --name n --fresh --disk plain",
        "up c.yml --services a,b --on dir",
        "up quickstart --restored",
        "down one",
        "down --all",
        "kill s1 s2 --for 2s --cluster c",
        "resume s1 --cluster c",
        "heal --cluster c",
        "remove s2",
        "ps c",
        "watch dir --port 80 --no-open",
        "exec --host --cluster c s1 -- ls -l",
        "logs s1 -f --cluster c",
        "chat --name ann",
        "validate a b",
        "check dir --verbose --report html=a.html",
        "check h --model kv --initial 0 --nil-read unknown --failed-cas mismatch --keys-in-values no",
        "check h --model bank --claims durable -o 5 -n --budget-seconds 1 --budget-memory 2 -d out",
        "plan list",
        "plan show quickstart",
        "plan example etcd",
        "plan export c -o p.yaml",
        "system list",
        "system show etcd",
        "system check kv.yaml --try",
        "system new kv --from c.yml --services a,b",
        "system new --example",
        "system new --store",
        "image list",
        "report dir --verbose --report junit",
        "report merge a b --json --report html=night.html --against c",
        "schema",
        "export dir --format edn",
        "log dump dir",
        "crash etcd --for 5s",
        "shrink dir --runs 7 --plant bug",
        "selftest --list",
        "bench --servers 5",
        "bench failover --kills 2",
        "bench syncs",
        "bench talk",
        "completions zsh",
    ] {
        assert_converts(line, line);
    }
    for model in working::HistoryModel::value_variants() {
        let name = model.to_possible_value().expect("a name");
        let line = format!("check h --model {}", name.get_name());
        assert_converts(&line, &line);
    }
}

#[test]
fn arguments_without_a_field_are_accepted_and_dropped() {
    for (line, equivalent) in [
        (
            "up -f a.yml -f b.yml --profile p --cluster n -p",
            "up a.yml --name n",
        ),
        ("down --cluster c", "down"),
        ("resume s1 s2", "resume s1"),
        ("heal s1", "heal"),
        ("ps --json -a --cluster c", "ps"),
        ("watch --cluster c", "watch"),
        ("exec -itT s1 sh", "exec s1 sh"),
        ("logs s1 s2 -n 5", "logs s1"),
        ("plan export --cluster c", "plan export"),
        (
            "system new --from a --from b --without x",
            "system new --from a",
        ),
        (
            "report merge a --report junit=x --report html=y",
            "report merge a",
        ),
        ("shrink dir --tries 5 --for 1m -j 2", "shrink dir"),
    ] {
        assert_converts(line, equivalent);
    }
}

#[test]
fn fields_have_their_released_values() {
    for (line, expected) in [("shrink dir", 2), ("shrink dir --tries 5", 5)] {
        assert!(matches!(parse(line), CliCommand::Shrink(args) if args.tries == expected));
    }
    for (report, expected) in [("html=a.html", "a.html"), ("junit=a.xml", "")] {
        let CliCommand::Report(args) = parse(&format!("report merge a --report {report}")) else {
            panic!("not a report");
        };
        let ReportCommand::Merge { page, .. } = args.other.expect("a subcommand");
        assert_eq!(page, Some(PathBuf::from(expected)));
    }
    let CliCommand::Break(fault) = parse("clock s1 s2 --jump 1s --for 2s --cluster c") else {
        panic!("not a fault");
    };
    assert_eq!((fault.kind.name, fault.on.as_str()), ("clock", "s1,s2"));
    assert_eq!(fault.says, [("jump", "1s".to_owned())]);
    assert_eq!(fault.lasts, Some(("for", "2s".to_owned())));
    assert_eq!(fault.on_cluster.cluster.as_deref(), Some("c"));
}

#[test]
fn two_models_are_reserved_initial_states() {
    let kafka = check_args("--model kafka");
    assert_eq!(kafka.model, Some(HistoryModel::Log));
    assert_eq!(kafka.initial.as_deref(), Some("{:partitions nil}"));
    assert!(matches!(
        kafka.workload(HistoryModel::Log),
        Ok(Some(Workload::Planned(Model::Stream)))
    ));
    assert_eq!(kafka.reject_model_options(), Ok(()));

    let lock = check_args("--model reentrant-fenced-mutex");
    assert_eq!(lock.model, Some(HistoryModel::ReentrantMutex));
    assert_eq!(lock.initial.as_deref(), Some("{:token nil}"));
    assert!(lock.model_options(HistoryModel::ReentrantMutex).is_ok());

    let explicit = check_args("--model reentrant-fenced-mutex --initial 0");
    assert_eq!(explicit.initial.as_deref(), Some("0"));
    assert!(
        explicit
            .model_options(HistoryModel::ReentrantMutex)
            .is_err()
    );
}

#[test]
fn explore_has_no_variant() {
    let error = Cli::try_parse_from(words("explore etcd")).expect_err("no variant");
    assert_eq!(error.kind(), ErrorKind::InvalidSubcommand);
}

#[test]
fn an_update_keeps_the_other_fields() {
    let mut cli = Cli {
        command: parse("up etcd --servers 5"),
    };
    cli.try_update_from(words("up etcd --name n"))
        .expect("valid");
    assert!(matches!(
        &cli.command,
        CliCommand::Up(up) if up.servers == Some(5) && up.name.as_deref() == Some("n")
    ));

    cli.command = CliCommand::Check(check_args("--model kafka"));
    cli.try_update_from(words("check other.edn"))
        .expect("valid");
    let CliCommand::Check(check) = cli.command else {
        panic!("not a check");
    };
    assert_eq!(check.paths, [PathBuf::from("other.edn")]);
    assert_eq!(check.initial.as_deref(), Some("{:partitions nil}"));
}

#[test]
fn flattened_types_add_only_their_own_arguments() {
    let logs = LogsArgs::augment_args(Command::new("own"));
    let ids: Vec<&str> = logs
        .get_arguments()
        .map(|it| it.get_id().as_str())
        .collect();
    assert_eq!(ids, ["node", "follow", "cluster"]);
    let commands = CliCommand::augment_subcommands(Command::new("own"));
    assert!(commands.find_subcommand("explore").is_none());
    assert!(commands.try_get_matches_from(words("heal s1")).is_err());
}
