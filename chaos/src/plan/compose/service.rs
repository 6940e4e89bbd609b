//! Translates one Compose service into the settings of a description.
//!
//! <https://docs.docker.com/reference/compose-file/services/>

use std::time::Duration;

use super::Import;
use super::environment::read_environment;
use super::file::{ComposeFile, Service, entry, flag, items, nested, text};
use super::image::service_image;
use super::network::service_network;
use super::scalars::{self, Words};
use super::support::check_service_keys;
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};
use crate::system::{
    Command, Container, HealthTiming, Hook, NodeOptions, Overrides, Process, ReadinessProbe,
    RestartPolicy, StopSignal, escape_braces,
};

/// Translates everything but volumes, ports and dependencies, which involve other services or replicas.
pub(super) fn compose_service<'a>(
    reader: &mut Reader,
    service: Service<'a>,
    import: &Import<'a>,
) -> Overrides {
    let (config, file) = (service.config, import.file);
    check_service_keys(reader, service);
    let mut command = |key| service_command(reader, entry(config, key)?, service);
    let (start, entrypoint) = (command("command"), command("entrypoint"));
    let (image, local_image) = service_image(reader, service, import);
    let mut container = Container {
        image,
        entrypoint,
        user: user(config),
        workdir: text(config, "working_dir").map(str::to_owned),
        ..Container::default()
    };
    let check = nested(config, &["healthcheck"]);
    let hooks = items(config, "post_start").iter();
    let mut options = NodeOptions {
        service: Some(service.name.to_owned()),
        local_image,
        restart_policy: service_restart(reader, config),
        stop_grace_period: read_duration(reader, config, "stop_grace_period"),
        health: check.map_or(HealthTiming::default(), |check| check_timing(reader, check)),
        post_start: hooks
            .filter_map(|hook| service_hook(reader, hook, service, file))
            .collect(),
        ..NodeOptions::default()
    };
    service_network(reader, service, file, &mut container, &mut options);
    let start = start.filter(|command| !command.0.is_empty());
    let name = String::new();
    Overrides {
        start: start.map(|command| vec![Process { name, command }]),
        env: Some(read_environment(reader, config, file)).filter(|env| !env.is_empty()),
        ready: check.and_then(|check| health_check(reader, check)),
        stop: text(config, "stop_signal").and_then(StopSignal::named),
        container,
        options,
        ..Overrides::default()
    }
}

/// Parses a list of words, or splits a string into words. Neither is run by a shell.
fn service_command(reader: &mut Reader, raw_entry: RawEntry, service: Service) -> Option<Command> {
    if let Content::List(words) = &raw_entry.value.content {
        return word_list(reader, words).map(Command);
    }
    let Some(Words { words, cut_at }) = scalars::split_command(reader.any_text(raw_entry)?) else {
        let help = "add the closing quote, or write the command as a list of arguments";
        reader.error(raw_entry.value.span, "unclosed quote", help);
        return None;
    };
    if let Some(operator) = cut_at {
        let (key, name) = (raw_entry.key.text().unwrap_or_default(), service.name);
        reader.errors.note(format!(
            "the `{key}` of `{name}` ends before `{operator}`, as it does in Compose; shell syntax needs sh -c '…'"
        ));
    }
    Some(Command(words.iter().map(|it| escape_braces(it)).collect()))
}

/// The arguments of a command that is written as a list. An argument may be empty.
fn word_list(reader: &mut Reader, words: &[YamlNode]) -> Option<Vec<String>> {
    if let Some(word) = words.iter().find(|word| word.text().is_none()) {
        let message = format!("expected an argument, found {}", word.describe());
        reader.error(word.span, message, "put the argument in quotes");
        return None;
    }
    let words = words.iter().filter_map(YamlNode::text);
    Some(words.map(escape_braces).collect())
}

/// `None` if the image's own health check applies. A disabled check becomes a probe for a listening port.
fn health_check(reader: &mut Reader, check: &YamlNode) -> Option<Vec<ReadinessProbe>> {
    if flag(check, "disable") == Some(true) {
        return Some(vec![ReadinessProbe::Listens]);
    }
    let test = nested(check, &["test"])?;
    let args = match test.text() {
        Some(line) => vec!["CMD-SHELL".to_owned(), escape_braces(line)],
        None => word_list(reader, items(check, "test"))?,
    };
    let args = match args
        .split_first()
        .map(|(kind, rest)| (kind.as_str(), rest))?
    {
        ("NONE", _) => return Some(vec![ReadinessProbe::Listens]),
        ("CMD", rest @ [_, ..]) => rest.to_vec(),
        ("CMD-SHELL", rest @ [_, ..]) => [&["/bin/sh".into(), "-c".into()], rest].concat(),
        _ => {
            let help = "write test: [CMD, redis-cli, ping], or a shell command as one string";
            let message = "a health check begins with CMD or CMD-SHELL";
            reader.error(test.span, message, help);
            return None;
        }
    };
    let command = Command([vec!["exec".to_owned()], args].concat());
    Some(vec![ReadinessProbe::Run(command)])
}

/// Docker takes zero to mean the image's value or the default.
fn read_duration(reader: &mut Reader, map: &YamlNode, key: &str) -> Option<Duration> {
    let value = nested(map, &[key])?;
    let parsed = value.text().and_then(scalars::duration);
    if parsed.is_none() {
        let message = format!("{} is not a duration", value.describe());
        let help = "write a number with a unit, such as 10s or 1m30s";
        reader.error(value.span, message, help);
    }
    parsed
}

fn check_timing(reader: &mut Reader, check: &YamlNode) -> HealthTiming {
    let mut duration = |key| read_duration(reader, check, key).filter(|time| !time.is_zero());
    HealthTiming {
        interval: duration("interval"),
        timeout: duration("timeout"),
        start_period: duration("start_period"),
        start_interval: duration("start_interval"),
        retries: entry(check, "retries")
            .and_then(|retries| reader.whole_number(retries, 0, u32::MAX.into()))
            .and_then(|retries| u32::try_from(retries).ok())
            .filter(|retries| *retries > 0),
    }
}

/// `deploy.restart_policy`, which takes precedence, or `restart`.
fn service_restart(reader: &mut Reader, config: &YamlNode) -> Option<RestartPolicy> {
    let deployed = nested(config, &["deploy", "restart_policy"]);
    let node = deployed.or(nested(config, &["restart"]))?;
    let written = match deployed {
        Some(policy) => text(policy, "condition").unwrap_or("any"),
        None => node.text().unwrap_or_default(),
    };
    let policy = match (written, text(node, "max_attempts")) {
        ("", _) => return None,
        ("none" | "false", _) => Some(RestartPolicy::No),
        ("any", _) => Some(RestartPolicy::Always),
        ("on-failure", Some(max)) => RestartPolicy::parse(&format!("on-failure:{max}")),
        _ => RestartPolicy::parse(written),
    };
    if policy.is_none() {
        let message = format!("unknown restart policy `{written}`");
        let help = "write \"no\", always, unless-stopped or on-failure";
        reader.error(node.span, message, help);
    }
    policy
}

fn service_hook(
    reader: &mut Reader,
    hook: &YamlNode,
    service: Service,
    file: &ComposeFile,
) -> Option<Hook> {
    let run = match entry(hook, "command") {
        Some(command) => service_command(reader, command, service)?,
        None => Command(Vec::new()),
    };
    if run.0.is_empty() {
        let help = "write post_start: [{command: ./init.sh}]";
        reader.error(hook.span, "the hook has no `command`", help);
        return None;
    }
    Some(Hook {
        run,
        user: user(hook),
        workdir: text(hook, "working_dir").map(str::to_owned),
        env: read_environment(reader, hook, file),
    })
}

/// Unset variables leave parts of `${UID}:${GID}` empty. Docker runs `:` as root, whatever the image's user is.
fn user(config: &YamlNode) -> Option<String> {
    let written = text(config, "user")?;
    Some(match written.split_once(':') {
        Some(("", "")) => "0".to_owned(),
        Some(("", group)) => format!("0:{group}"),
        Some((user, "")) => user.to_owned(),
        _ => written.to_owned(),
    })
}
