//! Lowers a node's run-time settings: restart policy, health check timing, hooks, extra names and published ports.

use core::net::IpAddr;
use std::collections::BTreeMap;

use super::commands::read_command;
use super::placeholders::PlaceholderScope;
use super::server_spec::{read_env, read_port};
use crate::plan::container_values::{host_name, read_address};
use crate::plan::raw::{RawEntry, RawOverrides};
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};
use crate::system::{HealthTiming, Hook, LocalImage, NodeOptions, PublishedPort, RestartPolicy};

const MIN_EXIT_MESSAGE: usize = 6;

pub(super) fn node_options(
    reader: &mut Reader,
    raw: &RawOverrides,
    known: &PlaceholderScope,
) -> NodeOptions {
    NodeOptions {
        service: reader.text(raw.service).map(|name| name.trim().to_owned()),
        restart_policy: read_restart_policy(reader, raw.restart_policy),
        stop_grace_period: reader.duration(raw.stop_grace_period),
        health: health_timing(reader, raw.health).unwrap_or_default(),
        post_start: raw
            .post_start
            .map_or(Vec::new(), |entry| hook_list(reader, entry, known)),
        extra_hosts: hosts_entries(reader, raw.extra_hosts),
        domainname: raw
            .domainname
            .and_then(|entry| host_name(reader, entry.value)),
        networks: reader.each_scalar(raw.networks, |reader, entry| host_name(reader, entry.value)),
        extra_addresses: reader.each_scalar(raw.extra_addresses, read_address),
        publish: reader.each_scalar(raw.publish, port_to_publish),
        port: raw.port.and_then(|entry| read_port(reader, entry)),
        local_image: read_local_image(reader, raw.local_image),
        needs_operator: reader.is_set(raw.needs_operator),
        may_exit: reader.each_scalar(raw.may_exit, exit_message),
    }
}

/// A short text, such as `true`, would excuse crashes by accident.
fn exit_message(reader: &mut Reader, entry: RawEntry) -> Option<String> {
    let text = reader.text(entry)?.trim();
    if text.len() < MIN_EXIT_MESSAGE || text.contains('\n') {
        let message =
            format!("`may_exit` needs at least {MIN_EXIT_MESSAGE} characters of one line");
        let help = "quote the message that the server prints before it exits: may_exit: \"lost its session\"";
        reader.error(entry.value.span, message, help);
        return None;
    }
    Some(text.to_owned())
}

/// `{names: [shop-kv], build: "docker compose build kv", fallback: registry}`
fn read_local_image(reader: &mut Reader, entry: Option<RawEntry>) -> Option<LocalImage> {
    let entry = entry?;
    let keys = ["names", "build", "fallback"];
    let raw = reader.key_map(entry.value, "`local_image`", &keys)?;
    let text = |reader: &mut Reader, entry: RawEntry| reader.text(entry).map(str::to_owned);
    let names: Vec<String> = reader.each_scalar(raw.get("names"), text);
    if names.is_empty() {
        let help = "list the image's name first: local_image: {names: [kv]}";
        reader.error(entry.key.span, "`names` is missing in `local_image`", help);
    }
    let fallbacks = [("registry", true), ("none", false)];
    let help = "write registry or none";
    let pull = reader.one_of(raw.get("fallback"), &fallbacks, "not a fallback", help);
    Some(LocalImage {
        names,
        build: raw.get("build").and_then(|entry| text(reader, entry)),
        pull: pull.unwrap_or_default(),
    })
}

fn read_restart_policy(reader: &mut Reader, entry: Option<RawEntry>) -> Option<RestartPolicy> {
    let entry = entry?;
    let text = reader.text(entry)?;
    let policy = RestartPolicy::parse(text);
    if policy.is_none() {
        let message = format!("unknown restart policy `{text}`");
        let help = "write no, always, on-failure, or on-failure:3 for at most 3 restarts";
        reader.error(entry.value.span, message, help);
    }
    policy
}

fn health_timing(reader: &mut Reader, entry: Option<RawEntry>) -> Option<HealthTiming> {
    let entry = entry?;
    let keys = [
        "interval",
        "timeout",
        "start_period",
        "start_interval",
        "retries",
    ];
    let raw = reader.key_map(entry.value, "`health`", &keys)?;
    Some(HealthTiming {
        interval: reader.duration(raw.get("interval")),
        timeout: reader.duration(raw.get("timeout")),
        start_period: reader.duration(raw.get("start_period")),
        start_interval: reader.duration(raw.get("start_interval")),
        retries: raw
            .get("retries")
            .and_then(|entry| u32::try_from(reader.whole_number(entry, 0, u32::MAX.into())?).ok()),
    })
}

/// Parses one hook or a list of hooks.
fn hook_list(reader: &mut Reader, entry: RawEntry, known: &PlaceholderScope) -> Vec<Hook> {
    let values: Vec<&YamlNode> = match &entry.value.content {
        Content::List(values) => values.iter().collect(),
        _ => vec![entry.value],
    };
    let values = values.into_iter();
    values
        .filter_map(|value| hook_item(reader, RawEntry { value, ..entry }, known))
        .collect()
}

/// A command, or `{run: …, user: …, workdir: …, env: {…}}`.
fn hook_item(reader: &mut Reader, entry: RawEntry, known: &PlaceholderScope) -> Option<Hook> {
    if !entry.value.is_map() {
        return read_command(reader, entry, known).map(Hook::new);
    }
    let keys = ["run", "user", "workdir", "env"];
    let raw = reader.key_map(entry.value, "an item of `post_start`", &keys)?;
    if raw.get("run").is_none() && !raw.meant.contains(&"run") {
        let help = "write post_start: [{run: \"kv init\", user: root}]";
        reader.error(entry.value.span, "`run` is missing in `post_start`", help);
    }
    let mut text = |entry: Option<RawEntry>| Some(reader.text(entry?)?.trim().to_owned());
    let (user, workdir) = (text(raw.get("user")), text(raw.get("workdir")));
    let env = raw.get("env").map(|entry| read_env(reader, entry, known));
    Some(Hook {
        run: read_command(reader, raw.get("run")?, known)?,
        user,
        workdir,
        env: env.unwrap_or_default(),
    })
}

/// `{seed: 172.20.0.11, db: [172.20.0.12, "::1"]}`
fn hosts_entries(reader: &mut Reader, entry: Option<RawEntry>) -> BTreeMap<String, Vec<IpAddr>> {
    let mut hosts = BTreeMap::new();
    for (_, entry) in reader.pairs(entry, "extra_hosts: {seed: 172.20.0.11}") {
        let addresses = reader.each_scalar(Some(entry), ip_address);
        hosts.extend(host_name(reader, entry.key).map(|name| (name, addresses)));
    }
    hosts
}

fn ip_address(reader: &mut Reader, entry: RawEntry) -> Option<IpAddr> {
    let text = reader.text(entry)?;
    let address = text.trim().parse().ok();
    if address.is_none() {
        let message = format!("`{text}` is not an IP address");
        let help = "write an address such as 172.20.0.11";
        reader.error(entry.value.span, message, help);
    }
    address
}

fn port_to_publish(reader: &mut Reader, entry: RawEntry) -> Option<PublishedPort> {
    let port = reader.text(entry)?.parse::<PublishedPort>();
    let help = "write publish: [\"15432:5432\"], or [\"5432\"] for any free port on loopback";
    port.map_err(|message| reader.error(entry.value.span, message, help))
        .ok()
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use crate::plan::{parse, parse_description};
    use crate::system::{Description, PublishedPort, RestartPolicy};

    const KV: &str = r#"version: 1
servers:
  image: kv
  env: {A: b}
  restart_policy: on-failure:3
  health: {interval: 5s, timeout: 2s, start_period: 1m, start_interval: 500ms, retries: 4}
  post_start: ["kv init {ip}", {run: "kv warm", user: root, workdir: /w, env: {B: c}}]
  extra_hosts: {seed: 172.29.0.11, both: [10.0.0.1, "::1"]}
  may_exit: ["evicted: s1, s2", lost its session]
  domainname: example.test
  networks: shop_back
  publish: ["7000"]
only: {s1: {service: kv1, extra_addresses: [172.29.0.11], publish: "17000:7000", restart_policy: "no"}}
beside: {lb: {image: lb, publish: ["8080:80"], restart_policy: unless-stopped}}
clients: {speaks: redis, user: ann, password: "p{w}", database: "2", env: {C: d}, tls: {ca: ca.pem}}
"#;

    fn kv() -> Description {
        parse_description(Path::new("/kv.yaml"), KV).unwrap_or_else(|errors| panic!("{errors}"))
    }

    #[test]
    fn options_of_one_server_override_the_shared_ones_key_by_key() {
        let kv = kv();
        let [s1, s2, lb] = ["s1", "s2", "lb"].map(|node| kv.server_spec(node).options);
        assert_eq!(s1.publish, [PublishedPort::new(Some(17000), 7000)]);
        assert_eq!(s2.publish, [PublishedPort::new(None, 7000)]);
        assert_eq!(s1.restart_policy, Some(RestartPolicy::No));
        assert_eq!(s2.restart_policy, RestartPolicy::parse("on-failure:3"));
        assert_eq!(lb.restart_policy, Some(RestartPolicy::Always));
        assert_eq!(s1.health.start_period, Some(Duration::from_secs(60)));
        assert_eq!((s1.post_start.len(), lb.post_start.len()), (2, 0));
        let spec = kv.server_spec("s1");
        assert_eq!(Vec::from_iter(spec.env.keys()), ["A"]);
        assert_eq!(kv.client_access.password.as_deref(), Some("p{w}"));
        assert!(!kv.client.0.concat().contains("p{w}"));
    }

    #[test]
    fn options_survive_emitting_and_saving() {
        let system = KV.replace('\n', "\n  ");
        let read = |text: &str| {
            parse(Path::new("/plan.yaml"), text).unwrap_or_else(|errors| panic!("{errors}"))
        };
        let plan = read(&format!(
            "version: 1\ncluster: {{servers: 2}}\nsystem:\n  {system}"
        ));
        assert_eq!(read(&crate::plan::emit::yaml(&plan)).system, plan.system);
        let json = serde_json::to_string(&kv()).expect("JSON");
        let saved: Description = serde_json::from_str(&json).expect("a description");
        assert_eq!(saved, kv());
    }

    #[test]
    fn invalid_options_are_reported() {
        for (valid, invalid, message) in [
            ("on-failure:3", "sometimes", "unknown restart policy"),
            ("lost its session", "true", "at least 6 characters"),
            ("17000:7000", "0:7000", "is not PORT or HOST_PORT:PORT"),
            ("8080:80", "80/udp", "is not PORT or HOST_PORT:PORT"),
            ("10.0.0.1", "gateway", "is not an IP address"),
            ("run: \"kv warm\", ", "", "`run` is missing"),
            ("ca: ca.pem", "cert: c.pem", "both `cert` and `key`"),
            (
                "  networks:",
                "  extra_addresses: 10.0.0.9\n  networks:",
                "`extra_addresses`",
            ),
        ] {
            let errors = parse_description(Path::new("/kv.yaml"), &KV.replace(valid, invalid));
            let errors = errors.expect_err(invalid).to_string();
            assert!(errors.contains(message), "{errors}");
        }
    }
}
