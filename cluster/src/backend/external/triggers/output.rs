//! `when: {prints: …}`: whether a server or a role printed a text, and hints if it never did.

use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use memchr::memmem;
use paxosctl_text::message;

use crate::backend::common::output_capture::without_escapes;
use crate::backend::external::journal::Journal;
use crate::backend::external::leaders::Terms;
use crate::backend::external::nodes::Nodes;
use crate::backend::external::server::Server;

/// Bytes searched at the end of a file, for a hint.
const SEARCHED_BYTES: u64 = 1 << 20;
/// Directory entries visited in a server's data directory, for a hint.
const SEARCHED_ENTRIES: usize = 200;
/// Parts of a text that suggest a regular expression or a glob.
const PATTERN_SIGNS: [&str; 10] = ["*", ".+", "\\", "[0-9", "[a-z", "[A-Z", "^", "$", "|", "(?"];

pub fn is_triggered(
    who: &str,
    text: &str,
    nodes: &Nodes,
    terms: &Terms,
    journal: &Journal,
) -> bool {
    let mut printers = printers(text, nodes, journal);
    printers.any(|(server, at)| terms.is_by(who, server, at))
}

/// The servers that printed the text since the run began, and when each last did.
fn printers<'a>(
    text: &str,
    nodes: &'a Nodes,
    journal: &Journal,
) -> impl Iterator<Item = (&'a str, Duration)> {
    let since = journal.began_at().unwrap_or_default();
    nodes.servers().iter().filter_map(move |server| {
        let at = server.printed_at(text).filter(|&at| at > since)?;
        Some((server.name.as_str(), at))
    })
}

/// The most likely reason why `who` was never seen to print the text.
pub fn trigger_hint(who: &str, text: &str, nodes: &Nodes, journal: &Journal) -> String {
    let others: Vec<&str> = printers(text, nodes, journal)
        .map(|(server, _)| server)
        .collect();
    if !others.is_empty() {
        return format!(
            "it was printed by {}; `any` means every server",
            others.join(", ")
        );
    }
    let named = nodes.servers().iter().find(|server| server.name == who);
    let meant: Vec<&Server> = named.map_or_else(|| nodes.servers().iter().collect(), |it| vec![it]);
    if meant.iter().any(|server| server.printed_at(text).is_some()) {
        return "it was printed only before the run began".to_owned();
    }
    let needle = without_escapes(text.as_bytes());
    let has = |bytes: &[u8], needle: &[u8]| memmem::find(bytes, needle).is_some();
    for server in &meant {
        let data = nodes.map().data(&server.name);
        if let Some(file) = files(&data).iter().find(|file| has(&tail(file), &needle)) {
            let file = file.strip_prefix(&data).unwrap_or(file).to_string_lossy();
            return format!(
                "it is in {}'s file {}, but only stdout and stderr are searched: have the server log there",
                server.name,
                message(&crate::redact::mask(&file))
            );
        }
    }
    let outputs = meant
        .iter()
        .flat_map(|server| server.log_paths(nodes.map()));
    let output: Vec<u8> = outputs.flat_map(|file| tail(&file)).collect();
    if has(&output, &needle) {
        "it was printed only before the run began, or before the server's last restart".to_owned()
    } else if has(&output.to_ascii_lowercase(), &needle.to_ascii_lowercase()) {
        "it was printed with different capitalization, and the match is case-sensitive".to_owned()
    } else if PATTERN_SIGNS.iter().any(|sign| text.contains(sign)) {
        "the text is matched literally, not as a pattern: give a fixed part of the line".to_owned()
    } else {
        let seen = match output.is_empty() {
            true => "nothing at all was printed",
            false => "it is not in the output",
        };
        format!(
            "{seen}; stdout is a pipe, so it may be buffered: flush it, or use `stdbuf -oL` or PYTHONUNBUFFERED=1"
        )
    }
}

/// Regular files below a directory, the shallowest first.
fn files(root: &Path) -> Vec<PathBuf> {
    let (mut dirs, mut files) = (vec![root.to_owned()], Vec::new());
    let mut next = 0;
    while let Some(dir) = dirs.get(next) {
        next += 1;
        let room = SEARCHED_ENTRIES.saturating_sub(dirs.len() + files.len());
        for entry in fs::read_dir(dir).into_iter().flatten().flatten().take(room) {
            match entry.file_type() {
                Ok(kind) if kind.is_dir() => dirs.push(entry.path()),
                Ok(kind) if kind.is_file() => files.push(entry.path()),
                _ => {}
            }
        }
    }
    files
}

/// The end of a file without escape sequences; empty if it cannot be read.
fn tail(path: &Path) -> Vec<u8> {
    let mut bytes = Vec::new();
    let _ = File::open(path).and_then(|mut file| {
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(SEARCHED_BYTES)))?;
        file.take(SEARCHED_BYTES).read_to_end(&mut bytes)
    });
    without_escapes(&bytes)
}
