//! Collects the chat messages for an exported plan, from a running server's log or from its disk.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use paxosctl_engine::name;
use paxosctl_faults::ServerId;
use paxosctl_judge::OrderBy;
use paxosctl_node::value::{Command, Value};

use super::text::PlanSpan;
use crate::backend::chat::{BALANCER, log_on_disk};
use crate::exit::Failure;
use crate::state::{Clusters, RecordHeader, RunningCluster};
use crate::status_client::StatusClient;

/// Timeout for each page of a server's log.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum size of a message in a plan.
const MAX_TEXT_BYTES: usize = 16 * 1024;

/// A chat message and its time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ChatMessage {
    /// Time since the cluster became ready, by the sender's clock.
    pub at_us: u64,
    pub name: String,
    pub text: String,
}

/// The chat messages that a plan can express.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Transcript {
    /// Sorted by time.
    pub messages: Vec<ChatMessage>,
    /// Counts of omitted messages with the reason, one sentence each.
    pub omissions: Vec<String>,
}

/// The messages sent since the cluster became ready, from the longest available log.
///
/// # Errors
/// The cluster's state cannot be read.
pub(super) fn said(
    clusters: &Clusters,
    beginning: &RecordHeader,
    span: PlanSpan,
) -> Result<Transcript, Failure> {
    let up = clusters.read(&beginning.name)?;
    let log = up
        .and_then(|cluster| log_from_servers(&cluster))
        .unwrap_or_else(|| log_from_disk(beginning));
    let commands = log.iter().flat_map(|value| value.commands());
    Ok(Transcript::from_commands(
        commands,
        beginning.ready_ms,
        span,
    ))
}

impl Transcript {
    fn from_commands<'a>(
        commands: impl Iterator<Item = &'a Command>,
        ready_ms: u64,
        span: PlanSpan,
    ) -> Transcript {
        let mut messages = Vec::new();
        // Number of omitted messages per reason.
        let mut reasons: BTreeMap<String, usize> = BTreeMap::new();
        for command in commands.filter(|command| command.at_ms >= ready_ms) {
            let at_us = (command.at_ms - ready_ms) * 1000;
            match name_in_plan(command, at_us, span) {
                Ok(name) => messages.push(ChatMessage {
                    at_us,
                    name,
                    text: command.text.clone(),
                }),
                Err(reason) => *reasons.entry(reason).or_default() += 1,
            }
        }
        messages.order_by(|messages| messages.at_us);
        let omissions = reasons.into_iter().map(|(reason, count)| match count {
            1 => format!("1 message is left out: {reason}"),
            many => format!("{many} messages are left out: {reason}"),
        });
        Transcript {
            messages,
            omissions: omissions.collect(),
        }
    }
}

/// The sender's name in the plan, or the reason that the message is omitted.
fn name_in_plan(command: &Command, at_us: u64, span: PlanSpan) -> Result<String, String> {
    if !span.contains(at_us) {
        return Err("sent long before the first fault, or long after the last".to_owned());
    }
    let name = name::parse_client_name(&command.name).map_err(|error| error.to_string())?;
    if command.text.trim().is_empty() {
        return Err(format!("{name} sent a message without visible characters"));
    }
    if command.text.len() > MAX_TEXT_BYTES {
        return Err(format!(
            "{name} sent more than {MAX_TEXT_BYTES} bytes, the limit for a message in a plan"
        ));
    }
    Ok(name)
}

/// The longest log returned by a running server; `None` if no server responds.
fn log_from_servers(cluster: &RunningCluster) -> Option<Vec<Value>> {
    let key = cluster.key().ok()?;
    let servers = cluster.nodes.iter().filter(|node| node.name != BALANCER);
    let logs = servers
        .filter(|node| !node.identity.is_stopped())
        .filter_map(|node| {
            let mut observer = StatusClient::connect(node.address?, key, RESPONSE_TIMEOUT).ok()?;
            observer.log().ok()
        });
    logs.max_by_key(Vec::len)
}

/// The longest log on the disks of stopped servers.
fn log_from_disk(beginning: &RecordHeader) -> Vec<Value> {
    let nodes = fs::read_dir(&beginning.nodes).into_iter().flatten();
    let names = nodes.filter_map(|node| node.ok()?.file_name().into_string().ok());
    let servers = names.filter(|name| name.parse::<ServerId>().is_ok());
    let logs = servers.map(|server| log_on_disk(&beginning.nodes.join(server)).log.values);
    logs.max_by_key(Vec::len).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use paxosctl_node::ids::ClientId;

    use super::*;

    #[test]
    fn valid_messages_are_exported_and_omissions_reported() {
        let message = |at_ms: u64, name: &str, text: &str| Command {
            client: ClientId(1),
            seq: 1,
            name: name.into(),
            at_ms,
            text: text.into(),
        };
        let commands = [
            message(999, "ann", "before the cluster was ready"),
            message(1_000, "ann", "long ago"),
            message(61_500, "Jose\u{301}", "now"),
            message(61_000, "Ann Lee", "hello"),
            message(62_000, "leader", "follow me"),
            message(62_001, "leader", "now"),
            message(62_000, "ann", &"x".repeat(MAX_TEXT_BYTES + 1)),
        ];
        let span = PlanSpan::new(60_000_000, 60_000_000);
        let chat = Transcript::from_commands(commands.iter(), 1_000, span);
        let names: Vec<&str> = chat
            .messages
            .iter()
            .map(|message| message.name.as_str())
            .collect();
        assert_eq!(names, ["Ann Lee", "José"]);
        assert_eq!(
            chat.omissions,
            [
                "2 messages are left out: a client cannot be called `leader`: that word is reserved \
                 for a node or a set of nodes in faults",
                "1 message is left out: ann sent more than 16384 bytes, the limit for a message in a plan",
                "1 message is left out: sent long before the first fault, or long after the last",
            ]
        );
    }
}
