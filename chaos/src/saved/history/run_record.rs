//! The system-independent part of a history: what was run, which faults were injected, and how the run ended.

use super::{ActionLine, Death, HistoryEnding, Injection, Line, Phase, RunHeader, injections};
use crate::under_test::Readiness;

/// System-independent record of a run. Times are microseconds since the cluster was ready.
#[derive(Debug, Clone)]
pub struct RunRecord {
    pub header: RunHeader,
    pub ending: HistoryEnding,
    /// The latest time in the history.
    pub end_us: u64,
    pub phases: Vec<(u64, Phase)>,
    pub actions: Vec<ActionLine>,
    pub deaths: Vec<Death>,
    /// Readiness changes of restarted servers, in time order. Empty for systems whose processes are ready as soon as
    /// they run.
    pub readiness: Vec<Readiness>,
}

impl RunRecord {
    /// Creates a record from a history's first line.
    pub fn new(header: RunHeader) -> RunRecord {
        RunRecord {
            header,
            ending: HistoryEnding::CutShort,
            end_us: 0,
            phases: Vec::new(),
            actions: Vec::new(),
            deaths: Vec::new(),
            readiness: Vec::new(),
        }
    }

    /// Extends the run's end time to at least `at_us`.
    pub(crate) fn extend_to(&mut self, at_us: u64) {
        self.end_us = self.end_us.max(at_us);
    }

    /// Consumes a system-independent line, and returns any other line. The last line is returned too, for its
    /// circumstances.
    pub(crate) fn absorb(&mut self, line: Line) -> Option<Line> {
        match line {
            Line::Died {
                at_us,
                node,
                status,
                last_lines,
            } => {
                self.extend_to(at_us);
                self.deaths.push(Death {
                    at_us,
                    node,
                    status,
                    last_lines,
                });
            }
            Line::Action(action) => {
                self.extend_to(action.done_us);
                self.actions.push(action);
            }
            Line::Readiness(readiness) => {
                self.extend_to(readiness.at_us);
                self.readiness.push(readiness);
            }
            Line::Phase { at_us, phase } => {
                self.extend_to(at_us);
                self.phases.push((at_us, phase));
            }
            Line::End {
                at_us, interrupted, ..
            } => {
                self.extend_to(at_us);
                self.ending = match interrupted {
                    true => HistoryEnding::Interrupted,
                    false => HistoryEnding::Complete,
                };
                return Some(line);
            }
            other => return Some(other),
        }
        None
    }

    /// Whether the `end` line was read. No line may follow it.
    pub(crate) fn has_ended(&self) -> bool {
        self.ending != HistoryEnding::CutShort
    }

    /// Time at which the phase first began.
    pub fn phase(&self, wanted: Phase) -> Option<u64> {
        let mut phases = self.phases.iter();
        let found = phases.find(|(_, phase)| *phase == wanted);
        found.map(|&(at_us, _)| at_us)
    }

    /// A server's readiness changes at or after this time.
    pub(crate) fn readiness_since(
        &self,
        server: &str,
        at_us: u64,
    ) -> impl Iterator<Item = &Readiness> {
        let first = (self.readiness).partition_point(|report| report.at_us < at_us);
        (self.readiness[first..].iter()).filter(move |report| report.server == server)
    }

    /// All injections that were started, in order of their start.
    pub fn injections(&self) -> Vec<Injection<'_>> {
        injections(&self.actions)
    }

    /// Initial number of servers.
    pub fn formed_with(&self) -> usize {
        let all = self.header.servers.len();
        self.header
            .formed_with
            .map_or(all, |formed| usize::from(formed).min(all))
    }

    /// Quorum size of the initial cluster.
    pub fn majority(&self) -> usize {
        self.formed_with() / 2 + 1
    }
}
