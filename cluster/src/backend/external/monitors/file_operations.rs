//! Counts the file operations that servers perform during a run, by patterns that a trigger can use.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use paxosctl_hosts::{FileEvent, FileOperation};
use paxosctl_search::explore::FileOperationCount;
use paxosctl_text::message;

/// Name of the saved counts, in the directory of a run's nodes.
const FILE_NAME: &str = "file-operations.json";
/// Distinct pairs of event and pattern that are counted. Further names, which are probably random, count as `*`.
const MAX_PATTERNS: usize = 256;
const MAX_TIMES: usize = 32;
/// The patterns that a message lists.
const MAX_LISTED: usize = 6;
/// A burst of operations gets one time, so that it cannot crowd out the later ones.
const MIN_INTERVAL_US: u64 = 20_000;
/// Length from which a word that mixes letters and digits, or cases, is taken for a random or hexadecimal id.
const MIN_ID_LENGTH: usize = 6;

/// The file operations of a saved run. Empty unless the run had breakable disks.
pub(crate) fn file_operations(run_dir: &Path) -> Vec<FileOperationCount> {
    let saved = fs::read(run_dir.join("nodes").join(FILE_NAME)).ok();
    let counts = saved.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    counts.unwrap_or_default()
}

/// The key of `when` for an operation.
pub fn event_name(operation: FileOperation) -> &'static str {
    match operation {
        FileOperation::Create => "creates",
        FileOperation::Rename => "renames",
        FileOperation::Remove => "removes",
        FileOperation::Write => "writes",
        _ => "syncs",
    }
}

#[derive(Debug, Default, Clone)]
pub struct OperationCounts(BTreeMap<(&'static str, String), FileOperationCount>);

impl OperationCounts {
    pub fn record(&mut self, event: &FileEvent, at_us: u64) {
        let mut key = (event_name(event.operation), pattern(&event.path));
        if self.0.len() >= MAX_PATTERNS && !self.0.contains_key(&key) {
            "*".clone_into(&mut key.1);
        }
        let row = self
            .0
            .entry(key)
            .or_insert_with_key(|(event, file)| FileOperationCount {
                event: (*event).to_owned(),
                file: file.clone(),
                ..Default::default()
            });
        row.count += 1;
        let is_apart = |last_us: &u64| at_us >= last_us + MIN_INTERVAL_US;
        if row.times_us.len() < MAX_TIMES && row.times_us.last().is_none_or(is_apart) {
            row.times_us.push(at_us);
        }
    }

    /// Explains a trigger on this event that never matched. `earlier` are the counts at the time when it was armed.
    pub fn explain_miss(&self, event: &str, earlier: &OperationCounts) -> String {
        let list = |is_recent: bool| {
            let rows = self.0.iter().filter(|(key, row)| {
                let before = earlier.0.get(key).map_or(0, |row| row.count);
                key.0 == event && (row.count > before) == is_recent
            });
            Vec::from_iter(rows.take(MAX_LISTED).map(|(_, row)| message(&row.file))).join(", ")
        };
        let mut text = match list(true).as_str() {
            "" => format!(
                "there were no `{event}` in any server's directory while the trigger was armed"
            ),
            files => format!(
                "no match while the trigger was armed, among all servers' `{event}` of {files}"
            ),
        };
        let files = list(false);
        if !files.is_empty() {
            text += &format!("; `{event}` of {files} occurred only before it was armed");
        }
        text
    }

    /// Saves the counts in the directory of the run's nodes. No verdict depends on them, so a failure is ignored.
    pub fn save(&self, nodes: &Path) {
        let rows = self.0.values();
        if let Ok(json) = serde_json::to_vec_pretty(&rows.collect::<Vec<_>>()) {
            let _ = fs::write(nodes.join(FILE_NAME), json);
        }
    }
}

/// A glob for the path and for those that differ from it only in numbers and ids.
fn pattern(path: &Path) -> String {
    let mut glob = ".".to_owned();
    for name in path {
        let name = crate::redact::mask(&name.to_string_lossy());
        let own = name_pattern(&name);
        glob.push('/');
        // A bare `*` would also match every other file of the directory.
        match (own.as_str(), name.chars().next()) {
            ("*", Some('0'..='9' | 'a'..='f')) => glob += "[0-9a-f]*",
            _ => glob += &own,
        }
    }
    glob
}

fn name_pattern(name: &str) -> String {
    let mut glob = String::new();
    let mut push = |ch: char| match ch {
        '*' if glob.ends_with('*') => {}
        '?' | '[' | ']' => glob.extend(['[', ch, ']']),
        ch => glob.push(ch),
    };
    for piece in name.split_inclusive(|ch: char| !ch.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|ch: char| !ch.is_ascii_alphanumeric());
        let stem = word.trim_end_matches(|ch: char| ch.is_ascii_digit());
        let capitals = stem
            .chars()
            .skip(1)
            .filter(char::is_ascii_uppercase)
            .count();
        let is_mixed = capitals >= 2 && stem.contains(|ch: char| ch.is_ascii_lowercase());
        let is_id = word.len() >= MIN_ID_LENGTH
            && (is_mixed || stem.contains(|ch: char| ch.is_ascii_digit()));
        let kept = if is_id { "*" } else { word };
        for ch in kept.chars().chain(piece[word.len()..].chars()) {
            let varies =
                ch.is_ascii_digit() || ch.is_control() || ch == char::REPLACEMENT_CHARACTER;
            push(if varies { '*' } else { ch });
        }
    }
    glob
}

#[cfg(test)]
mod tests {
    use paxosctl_engine::fault::FilePattern;

    use super::*;

    #[test]
    fn a_miss_separates_the_operations_from_before_the_arming() {
        let counts = |rows: &[(&str, u64)]| {
            let row = |&(file, count): &(&str, u64)| {
                let file = file.to_owned();
                (
                    ("syncs", file.clone()),
                    FileOperationCount {
                        file,
                        count,
                        ..Default::default()
                    },
                )
            };
            OperationCounts(rows.iter().map(row).collect())
        };
        let earlier = counts(&[("./meta", 1), ("./wal", 2)]);
        assert_eq!(
            counts(&[("./meta", 1), ("./wal", 5)]).explain_miss("syncs", &earlier),
            "no match while the trigger was armed, among all servers' `syncs` of ./wal; \
             `syncs` of ./meta occurred only before it was armed"
        );
        assert!(
            earlier
                .explain_miss("syncs", &earlier)
                .starts_with("there were no `syncs`")
        );
    }

    #[test]
    fn a_pattern_hides_numbers_and_matches_its_file() {
        for (path, expected) in [
            ("state", "./state"),
            ("wal/000017.log", "./wal/*.log"),
            ("wal/00000000000000a1-0000000000003f00.wal", "./wal/*-*.wal"),
            ("snapshot12.tmp", "./snapshot*.tmp"),
            ("base/16384", "./base/[0-9a-f]*"),
            ("a[1]*?.é", "./a[[]*[]]*[?].é"),
        ] {
            assert_eq!(pattern(Path::new(path)), expected);
            let glob: FilePattern = expected.parse().expect(expected);
            assert!(glob.matches(Path::new(path)), "{path}");
        }
        assert_eq!(pattern(Path::new("")), ".");
    }
}
