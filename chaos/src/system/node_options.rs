//! Run-time settings of a node: restart policy, grace period, health check timing, hooks, extra names and published ports.

use core::net::{IpAddr, Ipv4Addr};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Command, System};

/// As in Docker.
const DEFAULT_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// Run-time settings of a server or a sidecar.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeOptions {
    /// The Compose service that the node runs.
    pub service: Option<String>,
    pub restart_policy: Option<RestartPolicy>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_grace_period: Option<Duration>,
    pub health: HealthTiming,
    /// Commands that run in the image after each start.
    pub post_start: Vec<Hook>,
    /// Additional entries of this node's `/etc/hosts`.
    pub extra_hosts: BTreeMap<String, Vec<IpAddr>>,
    /// The node also resolves as `HOSTNAME.DOMAINNAME`.
    pub domainname: Option<String>,
    /// Network names. Each name of the node also resolves as `NAME.NETWORK`.
    pub networks: BTreeSet<String>,
    /// Addresses in addition to the node's main address.
    pub extra_addresses: Vec<Ipv4Addr>,
    /// Ports that `paxosctl up` publishes on loopback.
    pub publish: Vec<PublishedPort>,
    /// The server's client port, if it differs from the port in `clients`.
    pub port: Option<u16>,
    pub local_image: Option<LocalImage>,
    /// Whether a fault may leave the server unable to serve until an operator acts.
    pub needs_operator: bool,
    /// The texts with which the server announces an exit by design, after which it is restarted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub may_exit: Vec<String>,
}

impl NodeOptions {
    /// The time from the signal of a graceful stop until the node is killed.
    pub fn grace_period(&self) -> Duration {
        self.stop_grace_period.unwrap_or(DEFAULT_GRACE_PERIOD)
    }

    /// Merges `other` key by key: each option that it sets replaces the whole option here.
    pub(super) fn merge(&mut self, other: NodeOptions) {
        fn replace<T: Default + PartialEq>(own: &mut T, other: T) {
            if other != T::default() {
                *own = other;
            }
        }
        let NodeOptions {
            service,
            restart_policy,
            stop_grace_period,
            health,
            post_start,
            extra_hosts,
            domainname,
            networks,
            extra_addresses,
            publish,
            port,
            local_image,
            needs_operator,
            may_exit,
        } = other;
        replace(&mut self.service, service);
        replace(&mut self.restart_policy, restart_policy);
        replace(&mut self.stop_grace_period, stop_grace_period);
        replace(&mut self.health, health);
        replace(&mut self.post_start, post_start);
        replace(&mut self.extra_hosts, extra_hosts);
        replace(&mut self.domainname, domainname);
        replace(&mut self.networks, networks);
        replace(&mut self.extra_addresses, extra_addresses);
        replace(&mut self.publish, publish);
        replace(&mut self.port, port);
        replace(&mut self.local_image, local_image);
        replace(&mut self.needs_operator, needs_operator);
        replace(&mut self.may_exit, may_exit);
    }
}

impl System {
    /// The longest time that a graceful stop of a node may take.
    pub fn longest_grace_period(&self) -> Duration {
        let specs = self.description().into_iter();
        let specs = specs.flat_map(|description| description.server_specs());
        let longest = specs.map(|spec| spec.options.grace_period()).max();
        longest.unwrap_or(DEFAULT_GRACE_PERIOD)
    }
}

/// An image that is looked up in the local Docker or Podman engine first, because the user builds it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LocalImage {
    /// The names that it may have in an engine. These settings apply only while the first is the node's image.
    pub names: Vec<String>,
    /// The command that builds it, for messages. It is never run.
    pub build: Option<String>,
    /// Whether it is pulled from a registry if no engine has it.
    pub pull: bool,
}

/// Whether a node that exits by itself is started again. Once the cluster is ready, it covers neither the crash of a server
/// nor an exit before the first fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestartPolicy {
    No,
    Always,
    /// After a non-zero exit status or a signal.
    OnFailure {
        max_retries: Option<u32>,
    },
}

impl RestartPolicy {
    /// Parses Docker's syntax: `no`, `always`, `unless-stopped`, `on-failure` or `on-failure:3`.
    pub fn parse(text: &str) -> Option<RestartPolicy> {
        let max_retries = match text.trim() {
            "no" => return Some(RestartPolicy::No),
            "always" | "unless-stopped" => return Some(RestartPolicy::Always),
            "on-failure" => 0,
            other => other.strip_prefix("on-failure:")?.parse().ok()?,
        };
        // Docker takes 0 for no limit.
        let max_retries = Some(max_retries).filter(|max| *max > 0);
        Some(RestartPolicy::OnFailure { max_retries })
    }

    /// Whether a node is started again after an exit, given the number of its restarts so far.
    pub fn allows(self, has_failed: bool, restarts: u32) -> bool {
        match self {
            RestartPolicy::No => false,
            RestartPolicy::Always => true,
            RestartPolicy::OnFailure { max_retries } => {
                has_failed && max_retries.is_none_or(|max| restarts < max)
            }
        }
    }
}

impl fmt::Display for RestartPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RestartPolicy::No => f.write_str("no"),
            RestartPolicy::Always => f.write_str("always"),
            RestartPolicy::OnFailure { max_retries: None } => f.write_str("on-failure"),
            RestartPolicy::OnFailure {
                max_retries: Some(max),
            } => write!(f, "on-failure:{max}"),
        }
    }
}

/// Timing of a health check, with the meaning that Docker gives these fields.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HealthTiming {
    pub interval: Option<Duration>,
    pub timeout: Option<Duration>,
    pub start_period: Option<Duration>,
    pub start_interval: Option<Duration>,
    pub retries: Option<u32>,
}

/// A command that runs in a node's image. Its arguments and the values of its variables may contain placeholders.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hook {
    pub run: Command,
    pub user: Option<String>,
    pub workdir: Option<String>,
    pub env: BTreeMap<String, String>,
}

impl Hook {
    /// A hook with the node's own user, working directory and environment.
    pub fn new(run: Command) -> Hook {
        Hook {
            run,
            user: None,
            workdir: None,
            env: BTreeMap::new(),
        }
    }
}

/// A node's TCP port that is reachable on the machine's loopback interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PublishedPort {
    /// The port on loopback. `None` means any free port.
    pub host: Option<u16>,
    pub container: u16,
}

impl PublishedPort {
    pub fn new(host: Option<u16>, container: u16) -> PublishedPort {
        PublishedPort { host, container }
    }
}

impl FromStr for PublishedPort {
    type Err = String;

    /// Parses `HOST:CONTAINER` or `CONTAINER`.
    fn from_str(text: &str) -> Result<PublishedPort, String> {
        let port = |part: &str| {
            let port = part.trim().parse().ok().filter(|port: &u16| *port > 0);
            port.ok_or_else(|| format!("`{text}` is not PORT or HOST_PORT:PORT"))
        };
        match text.split_once(':') {
            Some((host, container)) => Ok(PublishedPort::new(Some(port(host)?), port(container)?)),
            None => Ok(PublishedPort::new(None, port(text)?)),
        }
    }
}

impl fmt::Display for PublishedPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host {
            Some(host) => write!(f, "{host}:{}", self.container),
            None => write!(f, "{}", self.container),
        }
    }
}
