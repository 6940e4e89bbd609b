//! Observed periods in which each process was down, starting or paused.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_judge::OrderBy;

use super::RunRecord;
use crate::name::server_of;
use crate::saved::record::ThreadHold;
use crate::under_test::{Action, NodeChange, Readiness};

/// The period of a fault, with uncertain ends. The injection started at `from_us` and was observed at `surely_from_us`;
/// the heal started at `surely_to_us` and was observed at `to_us`. The fault was certainly in force between the inner
/// times, and certainly not outside the outer times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FaultSpan {
    pub from_us: u64,
    pub surely_from_us: u64,
    /// `u64::MAX` if the fault was not healed.
    pub surely_to_us: u64,
    pub to_us: u64,
}

impl FaultSpan {
    /// A span that has begun and not ended.
    pub fn open(from_us: u64, surely_from_us: u64) -> FaultSpan {
        FaultSpan {
            from_us,
            surely_from_us,
            surely_to_us: u64::MAX,
            to_us: u64::MAX,
        }
    }

    /// Whether the fault was certainly in force at this time.
    pub fn surely(&self, at_us: u64) -> bool {
        self.surely_from_us <= at_us && at_us < self.surely_to_us
    }

    /// Whether the fault may have been in force at this time.
    pub fn maybe(&self, at_us: u64) -> bool {
        self.from_us <= at_us && at_us < self.to_us
    }
}

/// State of a process at the end of the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProcessState {
    Up,
    Down,
    Paused,
}

/// The spans of every process that was ever down, starting or paused.
#[derive(Debug, Default)]
pub struct ProcessStates {
    pub down: BTreeMap<String, Vec<FaultSpan>>,
    pub paused: BTreeMap<String, Vec<FaultSpan>>,
    /// Periods in which a restarted server was not ready yet, if the history records readiness.
    pub starting: BTreeMap<String, Vec<FaultSpan>>,
}

impl ProcessStates {
    /// The processes of `added` do not run before a fault starts them.
    pub fn new(record: &RunRecord, added: &[String]) -> ProcessStates {
        let (actions, deaths) = (&record.actions, &record.deaths);
        let mut states = ProcessStates::default();
        for server in added {
            states.went_down(server, 0, 0);
        }
        // Deaths and actions in the order of time, so that spans open and close in turn.
        let mut steps: Vec<(u64, usize, bool)> = Vec::new();
        for (index, action) in actions.iter().enumerate() {
            steps.push((action.at_us, index, false));
        }
        for (index, death) in deaths.iter().enumerate() {
            steps.push((death.at_us, index, true));
        }
        steps.order_by(|&(at_us, _, _)| at_us);
        for (_, index, is_death) in steps {
            if is_death {
                let death = &deaths[index];
                states.went_down(&death.node, death.at_us, death.at_us);
            } else {
                let line = &actions[index];
                states.begin_healing(&line.action, line.at_us);
                for change in &line.changes {
                    states.apply_change(change, line.at_us, line.done_us);
                }
            }
        }
        states.record_readiness(&record.readiness);
        states
    }

    /// Counts a server as paused while one of its threads was held, whatever the actions of stalls say.
    pub(crate) fn add_thread_holds(&mut self, record: &RunRecord, holds: &[ThreadHold]) {
        let mut others = RunRecord {
            deaths: record.deaths.clone(),
            actions: record.actions.clone(),
            ..RunRecord::new(record.header.clone())
        };
        let stalls = BTreeSet::from_iter(
            holds
                .iter()
                .filter(|hold| hold.is_stall)
                .map(|hold| &hold.fault),
        );
        others.actions.retain(|line| !stalls.contains(&line.fault));
        self.paused = ProcessStates::new(&others, &[]).paused;
        for ThreadHold {
            server,
            from_us,
            to_us,
            ..
        } in holds.iter().cloned()
        {
            self.paused.entry(server).or_default().push(FaultSpan {
                from_us,
                surely_from_us: from_us,
                surely_to_us: to_us,
                to_us,
            });
        }
        self.paused
            .values_mut()
            .for_each(|spans| spans.order_by(|it| it.to_us));
    }

    /// A server is starting until it is ready, restarts again, or goes down.
    fn record_readiness(&mut self, readiness: &[Readiness]) {
        for (index, began) in readiness.iter().enumerate() {
            if began.is_ready {
                continue;
            }
            let mut later = readiness[index + 1..].iter();
            let next_us = later.find(|later| later.server == began.server);
            let down = first_span(&self.down, &began.server, |span| span.from_us > began.at_us);
            let ends = down.map(|span| span.from_us).into_iter();
            let to_us = ends.chain(next_us.map(|next| next.at_us)).min();
            let to_us = to_us.unwrap_or(u64::MAX);
            let spans = self.starting.entry(began.server.clone()).or_default();
            spans.push(FaultSpan {
                from_us: began.at_us,
                surely_from_us: began.at_us,
                surely_to_us: to_us,
                to_us,
            });
        }
    }

    /// Whether the server was running but not ready just before this time.
    pub fn was_starting(&self, server: &str, at_us: u64) -> bool {
        self.starts_since(server, at_us)
            .first()
            .is_some_and(|span| span.from_us < at_us)
    }

    /// The server's starting spans that end at or after this time. They are sorted and disjoint.
    pub(crate) fn starts_since(&self, server: &str, at_us: u64) -> &[FaultSpan] {
        let spans = self.starting.get(server).map_or(&[][..], Vec::as_slice);
        &spans[spans.partition_point(|span| span.to_us < at_us)..]
    }

    /// The single processes of a server that were ever `down` or `paused`, each with that state and its spans.
    pub(crate) fn stopped_processes(
        &self,
        server: &str,
    ) -> impl Iterator<Item = (&String, &str, &Vec<FaultSpan>)> {
        let down = self.down.iter().map(|(name, spans)| (name, "down", spans));
        let paused = self
            .paused
            .iter()
            .map(|(name, spans)| (name, "paused", spans));
        (down.chain(paused)).filter(move |(name, ..)| *name != server && server_of(name) == server)
    }

    /// State of the process at the end of the history.
    pub fn at_end(&self, node: &str) -> ProcessState {
        let open = |spans: &BTreeMap<String, Vec<FaultSpan>>| {
            spans
                .get(node)
                .and_then(|spans| spans.last())
                .is_some_and(|span| span.to_us == u64::MAX)
        };
        if open(&self.down) {
            ProcessState::Down
        } else if open(&self.paused) {
            ProcessState::Paused
        } else {
            ProcessState::Up
        }
    }

    /// Whether the process was certainly down, so that any later process is a new run.
    pub fn surely_down(&self, node: &str, at_us: u64) -> bool {
        first_span(&self.down, node, |span| span.surely_to_us > at_us)
            .is_some_and(|span| span.surely(at_us))
    }

    /// The time until which the process, or its server, certainly stayed down or paused. `at_us` if it was neither.
    pub(crate) fn surely_out_until(&self, node: &str, at_us: u64) -> u64 {
        let spans =
            [&self.down, &self.paused].map(|all| [node, server_of(node)].map(|name| all.get(name)));
        let mut spans = spans.into_iter().flatten().flatten().flatten();
        let current = spans.find(|span| span.surely(at_us));
        current.map_or(at_us, |span| self.surely_out_until(node, span.surely_to_us))
    }

    /// The first time at or after `at_us` at which the process was certainly down; `u64::MAX` if there is none.
    pub fn next_down(&self, node: &str, at_us: u64) -> u64 {
        let next = first_span(&self.down, node, |span| span.surely_to_us > at_us);
        next.map_or(u64::MAX, |span| span.surely_from_us.max(at_us))
    }

    /// All times at which a down or paused span changes.
    pub fn change_times(&self) -> impl Iterator<Item = u64> {
        self.down
            .values()
            .chain(self.paused.values())
            .flatten()
            .flat_map(|span| {
                [
                    span.from_us,
                    span.surely_from_us,
                    span.surely_to_us,
                    span.to_us,
                ]
            })
    }

    /// Once a start or a resume begins, the process is no longer certainly down or paused.
    fn begin_healing(&mut self, action: &Action, at_us: u64) {
        let (spans, nodes) = match action {
            Action::Start { nodes } | Action::Upgrade { nodes, .. } => {
                (&mut self.down, nodes.as_slice())
            }
            Action::Add { .. } | Action::Replace { .. } => {
                (&mut self.down, action.nodes().unwrap_or_default())
            }
            Action::Resume { nodes } => (&mut self.paused, nodes.as_slice()),
            _ => return,
        };
        for node in nodes {
            if let Some(span) = spans.get_mut(node).and_then(|spans| spans.last_mut()) {
                span.surely_to_us = span.surely_to_us.min(at_us);
            }
        }
    }

    fn apply_change(&mut self, change: &NodeChange, at_us: u64, done_us: u64) {
        match change {
            NodeChange::Exited { node, .. } => self.went_down(node, at_us, done_us),
            NodeChange::Paused { node } => {
                let spans = self.paused.entry(node.clone()).or_default();
                if spans.last().is_none_or(|span| span.to_us != u64::MAX) {
                    spans.push(FaultSpan::open(at_us, done_us));
                }
            }
            NodeChange::Started { node, .. } => {
                // A server starts with all of its processes.
                let started = |name: &&String| *name == node || server_of(name) == node;
                let names: Vec<String> = self.down.keys().filter(started).cloned().collect();
                for name in names {
                    close(&mut self.down, &name, at_us, done_us);
                }
            }
            NodeChange::Resumed { node } => close(&mut self.paused, node, at_us, done_us),
            NodeChange::Stepped { .. }
            | NodeChange::ClockGap { .. }
            | NodeChange::Intercepted { .. }
            | NodeChange::Joined { .. }
            | NodeChange::Left { .. }
            | NodeChange::Links { .. }
            | NodeChange::LinksLater { .. }
            | NodeChange::Machine { .. }
            | NodeChange::MachineLater { .. }
            | NodeChange::Clock { .. }
            | NodeChange::Flipped { .. }
            | NodeChange::Wiped { .. }
            | NodeChange::FilesRemoved { .. }
            | NodeChange::FilesRestored { .. }
            | NodeChange::PowerLost { .. }
            | NodeChange::RolledBack { .. }
            | NodeChange::Nothing { .. } => {}
        }
    }

    fn went_down(&mut self, node: &str, at_us: u64, done_us: u64) {
        // A dead process is no longer paused. The two spans leave no gap.
        let has_ended = |name: &&String| *name == node || server_of(name) == node;
        for name in Vec::from_iter(self.paused.keys().filter(has_ended).cloned()) {
            close(&mut self.paused, &name, done_us, done_us);
        }
        let spans = self.down.entry(node.to_string()).or_default();
        if spans.last().is_none_or(|span| span.to_us != u64::MAX) {
            spans.push(FaultSpan::open(at_us, done_us));
        }
    }
}

/// The first of a node's spans that is late enough. Among `down` spans, both `from_us` and `surely_to_us` ascend.
fn first_span<'a>(
    spans: &'a BTreeMap<String, Vec<FaultSpan>>,
    node: &str,
    is_late_enough: impl Fn(&FaultSpan) -> bool,
) -> Option<&'a FaultSpan> {
    let spans = spans.get(node)?;
    spans.get(spans.partition_point(|span| !is_late_enough(span)))
}

fn close(spans: &mut BTreeMap<String, Vec<FaultSpan>>, node: &str, at_us: u64, done_us: u64) {
    if let Some(span) = spans.get_mut(node).and_then(|spans| spans.last_mut())
        && span.to_us == u64::MAX
    {
        span.surely_to_us = span.surely_to_us.min(at_us);
        span.to_us = done_us;
    }
}
