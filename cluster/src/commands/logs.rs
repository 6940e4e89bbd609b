//! `logs`: prints the events and output of a cluster's nodes.

mod external;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::channel;
use std::time::Duration;

use paxosctl_engine::chat::history::node_event;
use paxosctl_engine::name::server_of;
use paxosctl_judge::OrderBy;
use paxosctl_node::event::NodeEvent;

use super::event_format::describe;
use super::services::ServiceNames;
use crate::cli::LogsArgs;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::print;
use crate::process::{EVENTS_FILE, FileWatcher, STDERR_FILE, Tail};
use crate::state::{AnyCluster, Clusters};

/// The file of a node that a line came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    Events,
    Stderr,
}

/// Prints the nodes' events in time order, then each node's stderr, which has no timestamps. With `--follow`, new lines
/// are printed as they arrive.
pub fn logs(clusters: &Clusters, args: &LogsArgs) -> Result<Exit, Failure> {
    let names: Vec<&str> = args.nodes.iter().flat_map(|list| list.split(',')).collect();
    let nodes = match sources(clusters, args, &names)? {
        LogSources::Chat(nodes) => wanted(nodes, &names, &ServiceNames::default())?,
        LogSources::OutputFiles(cluster, files) => {
            // The logs are still useful if the cluster's record is unreadable.
            let services = ServiceNames::load(clusters, &cluster).unwrap_or_default();
            external::show(wanted(files, &names, &services)?, args.follow, args.tail)?;
            return Ok(Exit::Success);
        }
    };
    let mut tails = Vec::new();
    let mut events = Vec::new();
    let mut stderr_lines = Vec::new();
    for (name, dir) in &nodes {
        for (source, file) in [(Source::Events, EVENTS_FILE), (Source::Stderr, STDERR_FILE)] {
            let path = dir.join(file);
            let mut read = || {
                let mut tail = Tail::from_start(&path)?;
                tail.read(|line| match source {
                    Source::Events => events.extend(parse_event(line).map(|event| (name, event))),
                    Source::Stderr => stderr_lines.push((name, stderr_line(name, line))),
                })?;
                Ok::<Tail, std::io::Error>(tail)
            };
            match read() {
                Ok(tail) => tails.push(((name.clone(), source), tail, path)),
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                Err(error) => return Err(Failure::file("read", &path, error)),
            }
        }
    }
    events.order_by(|(_, event)| event.at_us);
    let start_us = events.first().map_or(0, |(_, event)| event.at_us);
    let mut lines: Vec<(&String, String)> = events
        .iter()
        .filter_map(|(name, event)| Some((*name, event_line(name, event, start_us)?)))
        .collect();
    lines.extend(stderr_lines);
    print(&last_per_node(lines, args.tail.unwrap_or(usize::MAX)))?;
    if args.follow {
        follow(tails, start_us)?;
    }
    Ok(Exit::Success)
}

/// Joins the last `count` lines of each node, in their original order.
fn last_per_node(mut lines: Vec<(&String, String)>, count: usize) -> String {
    let mut seen: BTreeMap<&String, usize> = BTreeMap::new();
    lines.reverse();
    lines.retain(|(node, _)| {
        let seen = seen.entry(*node).or_default();
        *seen += 1;
        *seen <= count
    });
    lines.into_iter().rev().map(|(_, line)| line).collect()
}

/// Prints new lines until Ctrl-C.
fn follow(tails: Vec<((String, Source), Tail, PathBuf)>, start_us: u64) -> Result<(), Failure> {
    let interrupt = Interrupt::install()?;
    let (sender, lines) = channel();
    let watch = || {
        let mut watcher = FileWatcher::start(move |(name, source): &(String, Source), tail| {
            let mut text = String::new();
            let read = tail.read(|line| match source {
                Source::Events => {
                    let line =
                        parse_event(line).and_then(|event| event_line(name, &event, start_us));
                    text.extend(line);
                }
                Source::Stderr => text.push_str(&stderr_line(name, line)),
            });
            read.is_ok() && sender.send(text).is_ok()
        })?;
        for (key, tail, path) in tails {
            watcher.follow(key, tail, &path)?;
        }
        Ok(watcher)
    };
    let _watcher = watch().map_err(|error: std::io::Error| {
        Failure::Cluster(format!("cannot follow the nodes' logs: {error}"))
    })?;
    while !interrupt.is_set() {
        if let Ok(text) = lines.recv_timeout(Duration::from_millis(100)) {
            print(&text)?;
        }
    }
    interrupt.check()
}

/// Locations of the nodes' logs.
enum LogSources {
    /// Each chat node with its directory.
    Chat(Vec<(String, PathBuf)>),
    /// The name of an external system's cluster, and each process with its output file.
    OutputFiles(String, Vec<(String, PathBuf)>),
}

/// Keeps only the entries of the named nodes and of their processes, or all entries if there are no names.
fn wanted(
    mut all: Vec<(String, PathBuf)>,
    names: &[&str],
    services: &ServiceNames,
) -> Result<Vec<(String, PathBuf)>, Failure> {
    let is_of = |label: &str, nodes: &[String]| {
        (nodes.iter()).any(|node| label == node || server_of(label) == node)
    };
    let mut selected = Vec::new();
    for name in names {
        let nodes = services.nodes(name);
        if !all.iter().any(|(label, _)| is_of(label, &nodes)) {
            let mut labels: Vec<String> = all.into_iter().map(|(label, _)| label).collect();
            labels.dedup();
            return Err(services.unknown(name, &labels));
        }
        selected.extend(nodes);
    }
    all.retain(|(label, _)| names.is_empty() || is_of(label, &selected));
    Ok(all)
}

/// Finds the logs of a running cluster, or of a stopped one given by name.
fn sources(clusters: &Clusters, args: &LogsArgs, names: &[&str]) -> Result<LogSources, Failure> {
    let hint = "`paxosctl logs --cluster NAME`";
    match clusters.pick(args.cluster.as_deref(), hint)? {
        Some(AnyCluster::Chat(cluster)) => {
            let removed = cluster.removed().into_iter();
            let nodes = cluster.nodes.into_iter().map(|node| (node.name, node.dir));
            let mut nodes: Vec<(String, PathBuf)> = nodes.collect();
            // A removed server is shown only if requested.
            let removed = removed.map(|(server, dir)| (server.to_string(), dir));
            let is_requested = |name: &String| names.contains(&name.as_str());
            nodes.extend(removed.filter(|(name, _)| is_requested(name)));
            return Ok(LogSources::Chat(nodes));
        }
        Some(AnyCluster::Kept(cluster)) => {
            let files = external::files(&cluster.nodes);
            return Ok(LogSources::OutputFiles(cluster.name, files));
        }
        None => {}
    }
    let Some(name) = &args.cluster else {
        return Err(Failure::Usage(format!(
            "nothing is running; for the logs of a stopped cluster, use {hint}"
        )));
    };
    let resolved = clusters.resolve_name(name);
    let dir = clusters.cluster_dir(&resolved);
    let nodes = dirs_with_events(&dir);
    if !nodes.is_empty() {
        return Ok(LogSources::Chat(nodes));
    }
    let files = external::files(&dir);
    if files.is_empty() {
        return Err(Failure::Usage(format!("there is no cluster `{name}` here")));
    }
    Ok(LogSources::OutputFiles(resolved, files))
}

fn dirs_with_events(dir: &Path) -> Vec<(String, PathBuf)> {
    let Ok(entries) = fs::read_dir(dir) else {
        return Vec::new();
    };
    let mut nodes: Vec<(String, PathBuf)> = entries
        .flatten()
        .filter(|entry| entry.path().join(EVENTS_FILE).is_file())
        .filter_map(|entry| Some((entry.file_name().into_string().ok()?, entry.path())))
        .collect();
    nodes.sort();
    nodes
}

/// `None` for a partial line, which a killed node may leave.
fn parse_event(line: &[u8]) -> Option<NodeEvent> {
    node_event(line).ok()
}

fn event_line(name: &str, event: &NodeEvent, start_us: u64) -> Option<String> {
    let seconds = event.at_us.saturating_sub(start_us) as f64 / 1e6;
    let text = describe(&event.event)?;
    Some(format!("{name:<9}| {seconds:9.3}s  {text}\n"))
}

fn stderr_line(name: &str, line: &[u8]) -> String {
    format!("{name:<9}| {}\n", String::from_utf8_lossy(line))
}
