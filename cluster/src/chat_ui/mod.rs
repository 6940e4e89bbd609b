//! `paxosctl chat`: a terminal or pipe client for the chat of a running cluster.
//!
//! `view` is one user's view of the chat, a state machine driven by client events. `command` parses input lines and
//! `render` formats output. The front ends are `window` for terminals and `pipe` for pipes.

mod command;
mod conversation;
mod feed;
mod input_history;
mod line_editor;
mod local_time;
mod notices;
mod pipe;
mod presence;
mod render;
mod screen;
mod scrollback;
mod view;
mod window;
mod wrap;

use std::io::{self, ErrorKind, IsTerminal};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use paxosctl_engine::name;
use paxosctl_node::ids::ClientId;
use paxosctl_node::io::{Client, ClientConfig, ClientWork, NodeError};
use paxosctl_node::wire::ClusterKey;

use conversation::{Conversation, UiEvent};
use local_time::LocalTime;
use pipe::PipeScreen;
use render::{OutputStyle, Renderer};
use view::ChatView;

use crate::output::note;
use crate::private_fs;
use crate::state::Clusters;

/// User and cluster of a chat session.
#[derive(Debug)]
pub struct ChatOptions {
    /// The user's display name, as returned by [`paxosctl_engine::name::parse_client_name`].
    pub name: String,
    /// Key that admits the client to the cluster.
    pub cluster: ClusterKey,
    pub cluster_name: String,
    pub balancer: SocketAddr,
    /// Used to detect that the cluster was stopped. The chat keeps its files in `chat/NAME/` under the cluster's
    /// directory.
    pub clusters: Clusters,
}

/// User-facing reason that a chat failed to start or ended abnormally.
#[derive(Debug, thiserror::Error)]
pub enum ChatError {
    #[error("cannot create the directory {}: {source}", path.display())]
    Directory { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Client(#[from] NodeError),
    #[error("cannot use the terminal: {0}; `paxosctl chat | cat` works without one")]
    Terminal(String),
    #[error("cannot read standard input: {0}")]
    Input(io::Error),
    #[error("cannot write to standard output: {0}")]
    Output(io::Error),
    #[error("at least {} not sent or not acknowledged, and may be lost", messages(*count))]
    NotStored { count: usize },
    #[error("the cluster was stopped before {} acknowledged", messages(*unsent))]
    Stopped { unsent: usize },
    #[error("the cluster was stopped before the input ended, so further lines are not sent")]
    InputCutShort,
    #[error("no server of the cluster is reachable; `paxosctl ps` shows what is running")]
    NoServer,
    #[error("left with Ctrl-C")]
    Interrupted,
}

fn messages(count: usize) -> String {
    match count {
        1 => "1 message was".into(),
        many => format!("{many} messages were"),
    }
}

/// Runs the chat until the user leaves, the cluster is stopped, or the input ends and all its messages are stored.
///
/// # Errors
/// See [`ChatError`]. A broken pipe on stdout is an error only if input stayed unsent.
pub fn run(options: ChatOptions) -> Result<(), ChatError> {
    let dir = options.clusters.cluster_dir(&options.cluster_name);
    let dir = dir.join("chat").join(file_name(&options.name));
    private_fs::make_dir(&dir).map_err(|source| ChatError::Directory {
        path: dir.clone(),
        source,
    })?;
    match chat(&options, &dir) {
        Err(ChatError::Output(error)) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        Err(ChatError::Stopped { unsent: 0 }) => {
            note("the cluster was stopped");
            Ok(())
        }
        ended => ended,
    }
}

fn chat(options: &ChatOptions, dir: &Path) -> Result<(), ChatError> {
    let dumb = std::env::var("TERM").is_ok_and(|term| term == "dumb" || term.is_empty());
    let terminal = io::stdin().is_terminal() && io::stdout().is_terminal() && !dumb;
    let colour = terminal && std::env::var("NO_COLOR").map_or(true, |value| value.is_empty());
    let today = LocalTime::now().map(|now| now.day);
    let renderer = Renderer::new(
        OutputStyle { terminal, colour },
        LocalTime::from_unix_ms,
        today,
    );

    let (events, receiver) = mpsc::channel();
    let me = ClientId(rand::random());
    let config = ClientConfig {
        cluster: options.cluster,
        name: options.name.clone(),
        client: Some(me),
        balancer: options.balancer,
        dir: dir.to_owned(),
        work: ClientWork::Scripted,
    };
    let started = Instant::now();
    let sender = events.clone();
    let client = Client::start(config, move |news| {
        // The receiver is gone only when the chat is ending.
        let _ = sender.send(UiEvent::News(news));
    })?;
    let cluster_name = options.cluster_name.clone();
    let balancer = options.balancer.to_string();
    let view = ChatView::new(me, cluster_name, balancer, terminal, Duration::ZERO);
    let (clusters, name) = (options.clusters.clone(), options.cluster_name.clone());
    let balancer = options.balancer;
    // Nodes that are merely down may come back. A different balancer address means that the cluster was started anew.
    let is_stopped = move || {
        let state = clusters.read(&name);
        state.is_ok_and(|state| {
            state.is_none_or(|cluster| cluster.balancer != balancer || !cluster.is_up())
        })
    };
    let conversation = Conversation::new(client, receiver, started, view, Box::new(is_stopped));
    if terminal {
        window::run(conversation, renderer, events, dir, options)
    } else {
        pipe::run(conversation.with_screen(PipeScreen::new(renderer)), events)
    }
}

/// Maps a user name to a safe file name by percent-encoding special characters. A result that would be too long is
/// replaced by a shorter name.
fn file_name(name: &str) -> String {
    /// File name limit of most file systems, in bytes.
    const NAME_MAX: usize = 255;
    let all: String = name
        .chars()
        .map(|character| match character {
            plain if plain.is_alphanumeric() || plain == '-' || plain == '_' => plain.to_string(),
            other => {
                let mut bytes = [0; 4];
                let bytes = other.encode_utf8(&mut bytes).bytes();
                bytes.map(|byte| format!("%{byte:02x}")).collect()
            }
        })
        .collect();
    match all.len() > NAME_MAX {
        true => name::client_dir_name(name),
        false => all,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_within_the_directory() {
        assert_eq!(file_name("ann"), "ann");
        assert_eq!(file_name("Jörg_2-b"), "Jörg_2-b");
        assert_eq!(file_name("../../etc"), "%2e%2e%2f%2e%2e%2fetc");
        assert_eq!(file_name("a b%"), "a%20b%25");
        assert_eq!(file_name(".."), "%2e%2e");
        assert_eq!(file_name("👋"), "%f0%9f%91%8b");
        assert_eq!(file_name(&"👋".repeat(64)).len(), "client.01234567".len());
    }

    #[test]
    fn not_stored_error_counts_messages() {
        assert_eq!(
            ChatError::NotStored { count: 1 }.to_string(),
            "at least 1 message was not sent or not acknowledged, and may be lost"
        );
        let many = ChatError::NotStored { count: 7 }.to_string();
        assert!(
            many.starts_with("at least 7 messages were not sent"),
            "{many}"
        );
    }
}
