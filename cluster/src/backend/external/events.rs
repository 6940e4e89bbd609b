//! Counts the named lines and file operations of a run, from the moment when its cluster is ready.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use memchr::memmem;
use paxosctl_engine::plan::{FileActivity, Plan};
use paxosctl_engine::system::EventSource;
use paxosctl_hosts::FileEvent;

use super::file_operations::event_name;
use crate::program::backend::common::output_capture::without_escapes;

#[derive(Debug, Default)]
pub(super) struct EventCounter {
    /// The servers' logs, with their lengths at the start.
    logs: Vec<(PathBuf, usize)>,
    /// By name: the alternative texts.
    lines: BTreeMap<String, Vec<String>>,
    /// By name: the alternative operations, and their occurrences.
    files: BTreeMap<String, (Vec<FileActivity>, u64)>,
}

impl EventCounter {
    pub fn new(plan: &Plan, logs: impl Iterator<Item = PathBuf>) -> EventCounter {
        let mut counter = EventCounter::default();
        for (name, event) in plan.named_events() {
            match event.source {
                EventSource::Output => {
                    _ = counter.lines.insert(name.clone(), event.patterns.clone())
                }
                EventSource::File(_) if plan.needs_disks() => {
                    _ = counter
                        .files
                        .insert(name.clone(), (event.file_activities(), 0))
                }
                EventSource::File(_) | EventSource::Assertion | EventSource::Function => {}
            }
        }
        for log in logs.filter(|_| !counter.lines.is_empty()) {
            let length = fs::metadata(&log).map_or(0, |it| it.len() as usize);
            counter.logs.push((log, length));
        }
        counter
    }

    pub fn record(&mut self, event: &FileEvent) {
        let is_match = |wanted: &FileActivity| {
            wanted.event == event_name(event.operation)
                && event
                    .old_path
                    .iter()
                    .chain([&event.path])
                    .chain(&event.unsynced_files)
                    .any(|path| wanted.matches(path))
        };
        for (alternatives, count) in self.files.values_mut() {
            *count += u64::from(alternatives.iter().any(is_match));
        }
    }

    pub fn finish(self) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::from_iter(
            self.files
                .into_iter()
                .map(|(name, (_, count))| (name, count)),
        );
        for (log, start) in self.logs {
            let output = fs::read(log).unwrap_or_default();
            let output = without_escapes(output.get(start..).unwrap_or_default());
            for (name, texts) in &self.lines {
                *counts.entry(name.clone()).or_default() += texts
                    .iter()
                    .flat_map(|text| memmem::find_iter(&output, text))
                    .count() as u64;
            }
        }
        counts
    }
}
