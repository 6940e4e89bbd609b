//! `log dump`: prints a server's WAL record by record.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use paxosctl_node::io::RealDisk;
use paxosctl_node::value::Value;
use paxosctl_node::wal::{DumpEntry, LogEnd, Record, dump};

use crate::exit::{Exit, Failure};
use crate::output::print;

/// Prints one record per line, then how the log ends. Corruption counts as a violation: exit code 1.
pub fn log_dump(node_dir: &Path) -> Result<Exit, Failure> {
    let dir = log_dir(node_dir)?;
    let failed = |error: &dyn std::error::Error| Failure::Cluster(error.to_string());
    let disk = RealDisk::read_only(&dir).map_err(|error| failed(&error))?;
    let mut closed = None;
    let mut lines = String::new();
    let end = dump(&disk, &mut |dumped| {
        lines.push_str(&format_entry(&dumped));
        lines.push('\n');
        if lines.len() < 64 * 1024 {
            return ControlFlow::Continue(());
        }
        match print(&std::mem::take(&mut lines)) {
            Ok(()) => ControlFlow::Continue(()),
            Err(failure) => {
                closed = Some(failure);
                ControlFlow::Break(())
            }
        }
    })
    .map_err(|error| failed(&error))?;
    if let Some(failure) = closed {
        return Err(failure);
    }
    let (last, outcome) = describe_end(&end);
    print(&format!("{lines}{last}\n"))?;
    Ok(outcome)
}

/// The WAL directory within a server's directory.
pub(super) fn log_dir(node_dir: &Path) -> Result<PathBuf, Failure> {
    let dir = node_dir.join("log");
    if dir.is_dir() {
        return Ok(dir);
    }
    Err(Failure::Usage(format!(
        "{} is not a server's directory: it has no directory `log`",
        node_dir.display()
    )))
}

fn format_entry(dumped: &DumpEntry) -> String {
    match dumped {
        DumpEntry::Segment { file, header } => format!(
            "{file}  segment {} of {}, cluster {:016x}, incarnation {:016x}, format {}",
            header.segment,
            header.identity.server,
            header.identity.cluster,
            header.incarnation,
            header.format
        ),
        DumpEntry::Record {
            file,
            offset,
            group,
            record,
        } => format!(
            "{file}:{offset}  group {group}  {}",
            describe_record(record)
        ),
    }
}

fn describe_record(record: &Record) -> String {
    match record {
        Record::Promised { ballot } => format!("promised {ballot}"),
        Record::Accepted {
            slot,
            ballot,
            value,
        } => format!(
            "accepted slot {slot} in {ballot}: {}",
            describe_value(value)
        ),
        Record::Learned { slot, value } => {
            format!("learned slot {slot}: {}", describe_value(value))
        }
        Record::Chosen { upto } => format!("chosen up to slot {upto}"),
        Record::Member(member) => format!(
            "member {} is incarnation {:016x}",
            member.server, member.incarnation
        ),
        Record::Formed => "formed: every member knows every other".into(),
        Record::Opened => "opened: the balancer admits clients".into(),
        Record::Lost => "lost: an earlier log was corrupt, so this server never votes".into(),
        Record::Voted { writes } => format!("write {writes} with votes or values"),
        Record::PeerVoted(votes) => format!(
            "{} has made {} writes with votes or values",
            votes.server, votes.writes
        ),
        Record::Level { .. } => {
            "reconciled: it contains the union of all logs of the cluster".into()
        }
        Record::Joins(true) => "wants to become a member".into(),
        Record::Joins(false) => "no longer wants to become a member".into(),
        Record::Changed { version } => format!("knows membership version {version}"),
        Record::SetBack => {
            "rolled back: the log is an older copy of itself, so this server never votes".into()
        }
    }
}

pub(super) fn describe_value(value: &Value) -> String {
    if let Value::Members(members) = value {
        return format!("change {}: the members are {members}", members.version);
    }
    if value.commands().is_empty() {
        return "no-op".into();
    }
    let messages: Vec<String> = value
        .commands()
        .iter()
        .map(|command| {
            // Debug quotes the text and escapes what could confuse a terminal.
            format!(
                "{} #{} {:?}: {:?}",
                command.client, command.seq, command.name, command.text
            )
        })
        .collect();
    messages.join(" | ")
}

fn describe_end(end: &LogEnd) -> (String, Exit) {
    match end {
        LogEnd::Absent => ("the log is empty".into(), Exit::Success),
        LogEnd::Clean { file, offset } => (
            format!("{file}:{offset}  the log ends here, intact"),
            Exit::Success,
        ),
        LogEnd::Torn {
            file,
            offset,
            bytes,
        } => (
            format!(
                "{file}:{offset}  a torn tail of {bytes} bytes, never durable; the server truncates it when it starts"
            ),
            Exit::Success,
        ),
        LogEnd::Damaged { file, offset, what } => (
            format!("{file}:{offset}  DAMAGED: {what}; nothing after it was read"),
            Exit::Violated,
        ),
        LogEnd::Stopped => ("stopped".into(), Exit::Success),
    }
}
