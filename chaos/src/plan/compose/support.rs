//! Classifies the keys of a service: translated, without effect, not applied (with a note), or unsupported.

use std::collections::BTreeMap;

use super::file::{ComposeFile, Service, flag, items, nested, text};
use super::network::PortMapping;
use super::{image, volumes};
use crate::plan::error::{SourceSpan, did_you_mean};
use crate::plan::raw::entries;
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};

const TRANSLATED_KEYS: &str = "image build pull_policy command entrypoint environment env_file depends_on links \
    healthcheck volumes volumes_from configs secrets tmpfs user working_dir hostname domainname container_name \
    networks network_mode extra_hosts ports stop_signal stop_grace_period deploy scale restart profiles post_start";

/// Keys that do not affect what the service does.
const INERT_KEYS: &str =
    "expose labels label_file logging annotations attach develop pull_refresh_after";

/// Keys that affect the service under Docker. The service runs without them, and a note says so.
const UNAPPLIED_KEYS: &str = "privileged cap_add cap_drop security_opt ulimits sysctls shm_size mem_limit \
    mem_reservation mem_swappiness memswap_limit oom_kill_disable oom_score_adj pids_limit blkio_config cpus \
    cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpuset cgroup cgroup_parent \
    init tty stdin_open read_only platform pre_stop dns dns_opt dns_search external_links \
    mac_address group_add runtime isolation storage_opt userns_mode ipc uts";

/// Keys that a service cannot run without, each with what it asks for.
const UNSUPPORTED_KEYS: [(&str, &str); 9] = [
    ("devices", "devices of the host"),
    ("device_cgroup_rules", "devices of the host"),
    ("gpus", "GPUs"),
    ("pid", "another PID namespace"),
    ("provider", "a Compose provider"),
    ("models", "Docker's model runner"),
    ("use_api_socket", "the Docker socket"),
    ("credential_spec", "a Windows credential spec"),
    ("pre_start", "init containers"),
];

const TOP_LEVEL_KEYS: &str = "version name services networks volumes configs secrets models";

/// The reason that a service cannot run without a container engine.
pub(super) struct Obstacle {
    pub span: SourceSpan,
    /// Completes "the service …".
    pub reason: String,
    pub help: &'static str,
}

/// Whether a value asks for anything: it is not null, empty or false.
fn is_set(map: &YamlNode, key: &str) -> bool {
    let has_content = nested(map, &[key]).is_some_and(|value| match &value.content {
        Content::Empty => false,
        Content::Text(text) => !text.text.is_empty(),
        Content::List(items) => !items.is_empty(),
        Content::Map(all) => !all.is_empty(),
    });
    has_content && flag(map, key) != Some(false)
}

/// `is_alone` if no other node runs, so that sharing the host's network means nothing.
pub(super) fn obstacle(
    service: Service,
    file: &ComposeFile,
    is_server: bool,
    is_alone: bool,
) -> Option<Obstacle> {
    let config = service.config;
    let of_key = entries(config).find_map(|(key, raw_entry)| {
        let span = raw_entry.key.span;
        if let ("network_mode", Some(mode)) = (key, raw_entry.value.text()) {
            let is_shared = mode.contains(':') || mode == "host" && !is_alone;
            return is_shared.then(|| Obstacle {
                span,
                reason: format!("shares a network namespace (`network_mode: {mode}`)"),
                help: "network faults need an address for each node: remove `network_mode`, and let the services \
                       reach each other by name instead of localhost",
            });
        }
        let (_, what) = UNSUPPORTED_KEYS.iter().find(|(known, _)| *known == key)?;
        is_set(config, key).then(|| Obstacle {
            span,
            reason: format!("needs {what} (`{key}`)"),
            help: "nodes run without root and without a container engine: remove the key",
        })
    });
    of_key.or_else(|| volumes::obstacle(config, file, is_server))
}

/// The settings of a service that take effect under Docker but not here.
fn unapplied_settings(service: Service, file: &ComposeFile) -> Vec<String> {
    let config = service.config;
    let keys = UNAPPLIED_KEYS.split_whitespace();
    let mut all: Vec<&str> = keys.filter(|key| is_set(config, key)).collect();
    if nested(config, &["deploy"]).is_some_and(|deploy| is_set(deploy, "resources")) {
        all.push("deploy.resources");
    }
    if matches!(text(config, "network_mode"), Some("host" | "none")) {
        all.push("network_mode");
    }
    let signal = text(config, "stop_signal");
    if signal.is_some_and(|signal| crate::system::StopSignal::named(signal).is_none()) {
        all.push("stop_signal");
    }
    if image::refreshes_image(service) {
        all.push("pull_policy");
    }
    let networks = items(config, "networks").iter().flat_map(entries);
    for (_, network) in networks {
        let keys = ["ipv6_address", "link_local_ips", "mac_address"].into_iter();
        all.extend(keys.filter(|key| is_set(network.value, key)));
    }
    if (items(config, "post_start").iter()).any(|hook| is_set(hook, "privileged")) {
        all.push("post_start.privileged");
    }
    let ports = items(config, "ports").iter().filter_map(PortMapping::parse);
    all.extend(ports.filter_map(|mapping| mapping.unpublished_kind()));
    all.extend(volumes::unapplied_settings(config, file));
    all.into_iter().map(str::to_owned).collect()
}

/// Rejects keys that Compose does not have.
pub(super) fn check_service_keys(reader: &mut Reader, service: Service) {
    let known = || {
        let lists = [TRANSLATED_KEYS, INERT_KEYS, UNAPPLIED_KEYS].into_iter();
        let unsupported = UNSUPPORTED_KEYS.into_iter().map(|(key, _)| key);
        lists.flat_map(str::split_whitespace).chain(unsupported)
    };
    for (key, raw_entry) in entries(service.config) {
        if !key.starts_with("x-") && known().all(|known| known != key) {
            let help = did_you_mean(key, known(), "Compose has no such key for a service");
            let message = format!("unknown key `{key}`");
            reader.error(raw_entry.key.span, message, help);
        }
    }
}

/// Lists in one note all settings that are not applied, each with its services.
pub(super) fn note_unapplied(reader: &mut Reader, services: &[Service], file: &ComposeFile) {
    let mut by_setting: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for service in services {
        for setting in unapplied_settings(*service, file) {
            let names = by_setting.entry(setting).or_default();
            names.push(service.name);
            names.dedup();
        }
    }
    let mut settings: Vec<String> = by_setting
        .iter()
        .map(|(setting, names)| match setting.contains(' ') {
            true => format!("{setting} ({})", names.join(", ")),
            false => format!("`{setting}` ({})", names.join(", ")),
        })
        .collect();
    for (key, _) in entries(&file.root) {
        if !key.starts_with("x-") && TOP_LEVEL_KEYS.split(' ').all(|known| known != key) {
            settings.push(format!("the unknown top-level key `{key}`"));
        }
    }
    if !settings.is_empty() {
        let settings = settings.join(", ");
        reader.errors.note(format!(
            "these Compose settings are not applied: {settings}"
        ));
    }
}
