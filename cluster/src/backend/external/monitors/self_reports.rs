//! Finds the failures that a system reports by itself during a recovery: false assertions, forbidden events and crashed children.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use paxosctl_engine::check::spec::CheckId;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::record::AssertionRecord;
use paxosctl_engine::saved::result::AssertionStatus;
use paxosctl_engine::system::{EventSource, NamedEvent};
use paxosctl_text::sanitize;

use super::saved_output::SavedOutput;
use super::{Monitors, events};
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;

/// The lengths of the servers' logs when an observation began.
#[derive(Debug)]
pub struct LogMarks(BTreeMap<PathBuf, usize>);

impl Monitors {
    /// Begins an observation. Earlier assertions and output are no part of it.
    pub(crate) fn begin_self_reports(&mut self, nodes: &Nodes, journal: &mut Journal) -> LogMarks {
        self.assertions.take_results();
        journal.circumstances_mut().child_crashes.clear();
        nodes
            .servers()
            .iter()
            .for_each(|server| server.drain_output());
        let logs = nodes
            .servers()
            .iter()
            .flat_map(|server| server.log_paths(nodes.map()));
        let length = |log: &PathBuf| fs::metadata(log).map_or(0, |file| file.len() as usize);
        LogMarks(logs.map(|log| (log.clone(), length(&log))).collect())
    }

    /// A violation since `marks`: the name of its check, and its description.
    pub(crate) fn self_report(
        &mut self,
        plan: &Plan,
        marks: &LogMarks,
        nodes: &Nodes,
        journal: &Journal,
    ) -> Option<(CheckId, String)> {
        let results = self.assertions.take_results();
        if let Some(record) =
            (results.iter()).find(|record| record.status() == AssertionStatus::Violated)
        {
            return Some((CheckId::Assertions, record.describe_violation()));
        }

        if let Some(crash) = journal.circumstances().child_crashes.first() {
            let (node, child) = (&crash.node, crash.child.as_deref().unwrap_or_default());
            let text = format!(
                "{node} had a child process `{child}` that crashed: {}",
                crash.status
            );
            return Some((CheckId::NodesAlive, sanitize(&text)));
        }
        plan.forbidden_events()
            .into_iter()
            .find_map(|(name, event)| {
                let (server, text) = match event {
                    Some(event) if event.source == EventSource::Assertion => {
                        reached(event, &results)
                    }
                    Some(event) if event.source != EventSource::Output => None,
                    _ => printed(event, marks, nodes),
                }?;
                Some((
                    CheckId::ForbiddenEvents,
                    sanitize(&format!("`{name}` occurred on {server}: {text}")),
                ))
            })
    }
}

/// A server that printed the event since `marks`, with its line. Without an event, panics are looked for.
fn printed(
    event: Option<&NamedEvent>,
    marks: &LogMarks,
    nodes: &Nodes,
) -> Option<(String, String)> {
    nodes.servers().iter().find_map(|server| {
        server.drain_output();
        server.spec.start.iter().find_map(|process| {
            let log = server.output_log(&process.name, nodes.map());
            let mark = marks.0.get(&log).copied().unwrap_or(0);
            let output =
                SavedOutput::read(&log, server.unmasked_log(&process.name).as_deref(), mark);
            let offset = match event {
                Some(event) => event
                    .patterns
                    .iter()
                    .find_map(|text| output.find_in_run(text).next()),
                None => output
                    .panics(server, &process.name)
                    .last()
                    .copied()
                    .filter(|offset| output.is_in_run(*offset)),
            }?;
            Some((
                server.name.clone(),
                events::shorten(&output.describe_line(offset)),
            ))
        })
    })
}

fn reached(event: &NamedEvent, results: &[AssertionRecord]) -> Option<(String, String)> {
    let mut satisfied = results.iter().filter(|record| record.is_satisfied());
    let record = satisfied.find(|record| event.patterns.contains(&record.id))?;
    Some((record.node.clone(), format!("reaches {}", record.id)))
}
