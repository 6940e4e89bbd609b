//! Shows the stacks at failpoints. The JSON report has the full names and paths.

use std::borrow::Borrow;

use super::document::Verbosity;
use super::table::{ReportTable, Tone, toned_cell};
use super::text::{count, timestamp};
use crate::saved::result::{SourceLocation, Stack};

/// The most stacks, and frames of each, in a brief and in a full report.
const BRIEF_LIMITS: (usize, usize) = (1, 5);
const FULL_LIMITS: (usize, usize) = (3, 12);
const SUMMARY_FRAMES: usize = 3;
/// Parts of the paths of the standard libraries of Rust and C++. Rust's hash tables are a crate of their own.
const STANDARD_FILES: [&str; 3] = ["/rustc/", "/hashbrown-", "/include/c++/"];
const MAX_NAME_LENGTH: usize = 90;

/// A function's name without the directories of its Go package, or the parameters of C++.
pub(super) fn short_name(function: &str) -> String {
    let function = function.replace("(anonymous namespace)::", "");
    let is_cpp =
        function.trim_end_matches(" const").ends_with(')') && !function.contains("operator()");
    let function = function
        .split_once('(')
        .filter(|_| is_cpp)
        .map_or(&*function, |it| it.0);
    let start = function
        .rfind('/')
        .filter(|_| !function.contains("operator/"))
        .map_or(0, |at| at + 1);
    // A module's major version does not name its package.
    let is_version = function[start..]
        .split('.')
        .next()
        .and_then(|it| it.strip_prefix('v'))
        .is_some_and(|it| it.parse::<u32>().is_ok());
    let start = if is_version && start > 0 {
        function[..start - 1].rfind('/').map_or(0, |at| at + 1)
    } else {
        start
    };
    paxosctl_text::truncate(&function[start..], MAX_NAME_LENGTH)
}

impl SourceLocation {
    pub fn describe(&self) -> String {
        match self.position() {
            position if position.is_empty() => short_name(&self.function),
            position => format!("{} at {position}", short_name(&self.function)),
        }
    }

    /// `lease/lessor.go:416`; empty if it is unknown.
    pub(super) fn position(&self) -> String {
        let file = self.file.as_deref().unwrap_or_default();
        let file = &file[file.rmatch_indices('/').nth(1).map_or(0, |it| it.0 + 1)..];
        self.line
            .map_or(file.to_owned(), |line| format!("{file}:{line}"))
    }
}

impl Stack {
    fn heading(&self) -> String {
        format!(
            "{} held thread `{}` of {} at {}",
            self.fault,
            self.thread,
            self.server,
            timestamp(self.at_us)
        )
    }

    /// The server and the innermost frames, on one line. The code that Rust and C++ inline from their standard libraries is skipped.
    pub(super) fn summary(&self) -> String {
        let mut files = self
            .frames
            .iter()
            .map(|frame| frame.file.as_deref().unwrap_or_default());
        let own = files.position(|file| !STANDARD_FILES.iter().any(|part| file.contains(part)));
        let frames = self.frames[own.unwrap_or(0)..]
            .iter()
            .take(SUMMARY_FRAMES)
            .map(|it| format!(", in {}", it.describe()));
        format!(
            "held thread `{}` of {}{}",
            self.thread,
            self.server,
            String::from_iter(frames)
        )
    }
}

pub fn table(stacks: &[impl Borrow<Stack>], verbosity: Verbosity) -> ReportTable {
    let mut rows = Vec::new();
    let (max_stacks, max_frames) = match verbosity {
        Verbosity::Brief => BRIEF_LIMITS,
        Verbosity::Full => FULL_LIMITS,
        Verbosity::Page => (usize::MAX, usize::MAX),
    };
    let mut add =
        |tone, texts: [String; 2]| rows.push(Vec::from(texts.map(|it| toned_cell(&it, tone))));
    for (index, stack) in stacks
        .iter()
        .map(Borrow::borrow)
        .take(max_stacks)
        .enumerate()
    {
        if index > 0 {
            add(Tone::Plain, Default::default());
        }
        add(Tone::Doubt, [stack.heading() + ":", String::new()]);
        stack
            .frames
            .iter()
            .take(max_frames)
            .for_each(|it| add(Tone::Plain, [short_name(&it.function), it.position()]));
    }
    if stacks.len() > max_stacks {
        add(
            Tone::Faint,
            [
                format!(
                    "{} in the HTML and JSON reports",
                    count((stacks.len() - max_stacks) as u64, "more stack")
                ),
                String::new(),
            ],
        );
    }
    ReportTable {
        title: "Stacks at failpoints",
        header: vec!["function", "source"],
        right: Vec::new(),
        wraps: vec![0, 1],
        rows,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_begins_below_the_inlined_standard_library() {
        let summary = |files: &[&str]| {
            let frames = files.iter().map(|file| SourceLocation {
                function: "f".to_owned(),
                file: Some((*file).to_owned()),
                line: None,
            });
            let stack = Stack {
                fault: "f1".to_owned(),
                server: "s1".to_owned(),
                thread: "kv".to_owned(),
                at_us: 0,
                frames: frames.collect(),
            };
            stack.summary()
        };
        let alloc = "/rustc/20dd/library/alloc/src/alloc.rs";
        let table = "/cargo/registry/25cd/hashbrown-0.17.1/src/map.rs";
        assert!(summary(&[alloc, table, alloc, "src/kv.rs"]).ends_with("of s1, in f at src/kv.rs"));
        assert!(summary(&[alloc]).ends_with("of s1, in f at src/alloc.rs"));
    }
}
