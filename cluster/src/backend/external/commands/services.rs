//! Keeps the load going until the servers and names that its calls reached have served again, and directs it to servers that it passes over.
//!
//! To *narrow* a command is to fill its lists of addresses with one server.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxosctl_engine::load_calls::{Closing, LoadCalls, Survey};
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{CallOrigin, LoadServices, LostService};
use paxosctl_engine::system::TestCommand;

use crate::backend::external::journal::Journal;
use crate::backend::external::node_map::ProcessShare;
use crate::backend::external::nodes::Nodes;

/// The time between two surveys, each of which reads all calls.
const SURVEY_INTERVAL: Duration = Duration::from_millis(100);
/// The executions after which the roll call begins, and the fewest that suffice after [`ROLL_CALL_DELAY`]. A load that chooses its
/// server at random or by key has then reached several.
const ROLL_CALL_EXECUTIONS: (u64, u64) = (12, 4);
const ROLL_CALL_DELAY: Duration = Duration::from_secs(1);
/// The narrowed executions of a short load after which a server that is still not called is given up.
const NARROWED_EXECUTIONS: u32 = 5;

#[derive(Debug, Default)]
pub(super) struct Services {
    /// The indexes of the servers to which the load can be narrowed.
    narrowable: BTreeSet<usize>,
    /// The servers that are yet to be asked before the first fault. `None` until the roll call has been planned.
    roll_call: Option<Vec<usize>>,
    survey: Survey,
    /// In a control, the servers that are each to be asked until they have served.
    asked: Vec<String>,
    narrowed_us: Option<u64>,
    /// The narrowable servers that no call has reached.
    never_called: Vec<String>,
    surveyed_at: Option<Duration>,
    closing_us: u64,
    /// The servers that the load has passed over and that have not served since, each with its number of narrowed executions.
    targets: BTreeMap<usize, u32>,
    /// Whether the latest turn was narrowed. Every other turn is not, for the sake of the other services.
    has_narrowed: bool,
}

/// The monotonic times of the first fault, and of the recovery from the last.
#[derive(Debug, Clone, Copy)]
pub(super) struct FaultTimes {
    pub first: Option<Duration>,
    pub last: Duration,
}

impl Services {
    /// `loads` holds each load command with its host.
    pub fn new<'a>(
        loads: impl Iterator<Item = (&'a TestCommand, &'a str)>,
        nodes: &Nodes,
    ) -> Services {
        let texts = loads.flat_map(|(command, host)| {
            let texts = command.run.0.iter().chain(command.settings.env.values());
            texts.map(move |text| (text, host))
        });
        let texts = Vec::from_iter(texts);
        let is_narrowable = |server: &usize| {
            let narrowed = ProcessShare {
                only_server: Some(*server),
                ..ProcessShare::WHOLE
            };
            let fill = |text, host, share| nodes.map().fill(text, host, share);
            (texts.iter()).any(|&(text, host)| {
                fill(text, host, narrowed) != fill(text, host, ProcessShare::WHOLE)
            })
        };
        Services {
            narrowable: (0..nodes.servers().len()).filter(is_narrowable).collect(),
            ..Services::default()
        }
    }

    /// The server that the next execution before the first fault is to ask. A script that fails over calls only the first server of its
    /// list, and without a roll call, a broken server could not be told from a former leader.
    pub fn next_of_roll_call(
        &mut self,
        executions: u64,
        nodes: &Nodes,
        journal: &Journal,
    ) -> Option<usize> {
        let (many, few) = ROLL_CALL_EXECUTIONS;
        let is_due = executions >= many || (executions >= few && journal.now() >= ROLL_CALL_DELAY);
        if self.roll_call.is_none() && is_due && !self.narrowable.is_empty() {
            let log = nodes.calls().log(journal.now_us()).unwrap_or_default();
            let called = BTreeSet::from_iter(log.of_load().map(|(kind, _)| &kind.callee));
            let is_passed_over = |server: &usize| {
                let name = &nodes.server(*server).name;
                let group = nodes.map().layout.group_of(name);
                let peers = group.into_iter().flat_map(|group| &group.servers);
                !called.contains(name)
                    && !nodes.is_absent(name)
                    && peers.filter(|peer| called.contains(peer)).count() == 1
            };
            self.roll_call = Some(
                self.narrowable
                    .iter()
                    .copied()
                    .filter(is_passed_over)
                    .collect(),
            );
        }
        self.roll_call.as_mut()?.pop()
    }

    pub fn ask(&mut self, servers: Vec<String>) {
        self.asked = servers;
    }

    /// Call it when a narrowed execution of the closing phase begins.
    pub fn note_narrowing(&mut self, journal: &Journal) {
        self.narrowed_us.get_or_insert(journal.now_us());
    }

    pub fn begin_closing_phase(&mut self, journal: &Journal) {
        self.closing_us = journal.now_us();
    }

    /// Examines the calls, unless that was done just now and `is_final` is not set.
    pub fn update(&mut self, faults: FaultTimes, is_final: bool, nodes: &Nodes, journal: &Journal) {
        let (now, now_us) = (journal.now(), journal.now_us());
        if !is_final
            && self
                .surveyed_at
                .is_some_and(|at| now < at + SURVEY_INTERVAL)
        {
            return;
        }
        self.surveyed_at = Some(now);
        let since_start = |at: Duration| micros(at.saturating_sub(journal.origin()));
        let closing = Closing {
            recovered_us: since_start(faults.last),
            began_us: self.closing_us,
        };
        let log = nodes.calls().log(now_us).unwrap_or_default();
        let load = LoadCalls::new(&log, faults.first.map(since_start), closing.began_us);
        let survey = load.map(|load| {
            load.survey(closing, &nodes.map().layout, |callee| {
                !nodes.is_absent(callee)
            })
        });
        self.survey = survey.unwrap_or_default();
        // Only a server that a control can ask is worth the wait.
        let is_narrowable = |name: &String| {
            (self.narrowable.iter()).any(|&server| nodes.server(server).name == *name)
        };
        let is_awaited = |lost: &mut LostService| {
            self.asked.is_empty() && lost.servers.iter().all(is_narrowable)
        };
        let doubtful = self.survey.doubtful.take_if(is_awaited);
        self.survey.lost.extend(doubtful);
        let of_load = log
            .kinds
            .iter()
            .filter(|kind| kind.origin == CallOrigin::Load);
        let called = BTreeSet::from_iter(of_load.map(|kind| &kind.callee));
        self.never_called.clear();
        for &server in &self.narrowable {
            let name = &nodes.server(server).name;
            if !called.is_empty() && !called.contains(name) && !nodes.is_absent(name) {
                self.never_called.push(name.clone());
            }
            let is_lost = (self.survey.lost.iter())
                .any(|lost| lost.name.is_none() && lost.servers.contains(name));
            if is_lost {
                self.targets.insert(server, 0);
            } else if self.survey.uncalled.contains(name)
                || (self.asked.contains(name) && !log.has_served_load(name))
            {
                self.targets.entry(server).or_default();
            } else {
                self.targets.remove(&server);
            }
        }
    }

    fn target(&self, max_executions: u32) -> Option<usize> {
        let least_tried = self
            .targets
            .iter()
            .min_by_key(|(_, executions)| **executions);
        let (&server, &executions) = least_tried?;
        (executions < max_executions).then_some(server)
    }

    /// The server to which the next execution of a resumed short load is narrowed.
    pub fn next_for_short_load(&mut self) -> Option<usize> {
        self.has_narrowed = !self.has_narrowed;
        if !self.has_narrowed {
            return None;
        }
        let server = self.target(NARROWED_EXECUTIONS)?;
        self.note_execution(server);
        Some(server)
    }

    /// The server to which the next instance of a long load is narrowed.
    pub fn next_for_long_load(&self) -> Option<usize> {
        self.target(1)
    }

    pub fn note_execution(&mut self, server: usize) {
        self.targets
            .entry(server)
            .and_modify(|executions| *executions += 1);
    }

    pub fn has_losses(&self) -> bool {
        !self.survey.lost.is_empty()
    }

    /// Whether a load that goes on as it is may show more.
    pub fn awaits_calls(&self) -> bool {
        self.has_losses() || self.survey.expects_calls
    }

    pub fn awaits_short_load(&self) -> bool {
        self.awaits_calls() || self.target(NARROWED_EXECUTIONS).is_some()
    }

    /// Whether another instance of a long load is worth its time.
    pub fn awaits_long_load(&self) -> bool {
        self.has_losses() || self.next_for_long_load().is_some()
    }

    /// The same at the end of the recovery. A loss that has lasted until `settle` was over needs no further evidence.
    pub fn needs_long_load(&self, is_late: bool, journal: &Journal) -> bool {
        let recent_us = self.closing_us.midpoint(journal.now_us());
        let is_decided = is_late && self.survey.lost.iter().any(|lost| lost.to_us >= recent_us);
        self.awaits_long_load() && !is_decided
    }

    /// `was_late` says whether the load went on until `settle` was over.
    pub fn conclude(&self, was_late: bool, journal: &Journal) -> LoadServices {
        LoadServices {
            lost: Vec::from_iter(
                self.survey
                    .lost
                    .iter()
                    .chain(&self.survey.doubtful)
                    .cloned(),
            ),
            uncalled: [&self.survey.uncalled[..], &self.never_called].concat(),
            narrowed_us: self.narrowed_us,
            was_late,
            ended_us: journal.now_us(),
        }
    }
}
