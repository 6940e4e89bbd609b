//! Armed triggers that count matches in servers' output or file operations. `calls` has the triggers on calls.
//!
//! File operations are matched on the disks' threads, so that the matching call is held until the run loop has injected
//! the fault. Output is counted by the capture threads and matched when the run loop polls.
//!
//! A hold cannot deadlock. It blocks only its caller; any signal to the server ends it, as does the end of the
//! injection, whether or not that succeeded; and it expires on its own.

mod calls;
mod failpoints;
mod output;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use paxosctl_engine::plan::{Activity, Plan, Watch};
use paxosctl_engine::under_test::{DETECTION_LAG, HOLD_LIMIT, Observation};
use paxosctl_hosts::{FileEvent, HeldOperation};
use paxosctl_text::{count, message};

use super::journal::Journal;
use super::leaders::Terms;
use super::monitors::{EventCounter, OperationCounts, event_name};
use super::nodes::Nodes;
use crate::clock::monotonic;
use crate::sync_util::lock;
use calls::CallTriggers;
use failpoints::Failpoints;

pub use output::{is_triggered, trigger_hint};

#[derive(Debug, Default)]
pub struct Triggers {
    /// Shared with the threads of the disks.
    state: Arc<Mutex<State>>,
    failpoints: Failpoints,
    pub calls: CallTriggers,
}

#[derive(Debug, Default)]
struct State {
    /// By the run loop's id.
    armed: BTreeMap<usize, Armed>,
    leader: Option<String>,
    counts: OperationCounts,
    /// The run's time when its loop last polled. A disk's thread has no virtual time.
    polled_us: u64,
    events: EventCounter,
}

#[derive(Debug)]
struct Armed {
    watch: Watch,
    matches: u64,
    /// The file operations before the trigger was armed.
    earlier_operations: OperationCounts,
    /// Recent output of servers that may yet turn out to have the watched role.
    undecided: Vec<Printed>,
    fired: Option<Firing>,
}

#[derive(Debug)]
struct Firing {
    server: String,
    /// The event, for the run's progress output. Empty once it has been shown.
    text: String,
    hold: Option<HeldOperation>,
}

/// Occurrences of a text in one server's output.
#[derive(Debug, Clone)]
struct Printed {
    server: String,
    /// On the monotonic clock.
    at: Duration,
    count: u64,
}

/// Whether `who`, a name or a role, includes the server.
pub(super) fn is_watched(who: &str, server: &str, leader: Option<&str>) -> bool {
    match who {
        "any" => true,
        "leader" => leader == Some(server),
        "follower" => leader.is_some_and(|leader| leader != server),
        named => named == server,
    }
}

fn too_few_matches(matches: u64, wanted: u64) -> String {
    let seen = count(matches, "time");
    format!("it matched {seen}, and was to fire at match {wanted}")
}

impl State {
    fn on_file_event(&mut self, server: &str, event: &FileEvent) {
        if event.is_done {
            self.counts.record(event, self.polled_us);
            self.events.record(server, event, self.polled_us);
        }
        let name = event_name(event.operation);
        for armed in self.armed.values_mut().filter(|it| it.fired.is_none()) {
            let Activity::File(file) = &armed.watch.activity else {
                continue;
            };

            let mut paths = event
                .old_path
                .iter()
                .chain([&event.path])
                .chain(&event.unsynced_files);
            if !is_watched(&armed.watch.server, server, self.leader.as_deref())
                || file.event != name
                || file.is_before == event.is_done
                || !paths.any(|path| file.matches(path))
            {
                continue;
            }
            armed.matches += 1;
            if armed.matches >= armed.watch.occurrence {
                let stage = if event.is_done { "after" } else { "before" };
                let path = crate::redact::mask(&event.path.to_string_lossy());
                armed.fired = Some(Firing {
                    server: server.to_owned(),
                    text: format!("{stage} {server} {name} ./{}", message(&path)),
                    hold: Some(event.hold(armed.watch.delay + HOLD_LIMIT)),
                });
            }
        }
    }
}

impl Triggers {
    /// Starts to observe the servers, at the beginning of the run.
    ///
    /// # Errors
    /// The plan names a function that the servers do not have.
    pub fn begin(&mut self, plan: &Plan, nodes: &Nodes) -> Result<(), String> {
        self.failpoints = Failpoints::begin(plan)?;
        let logs = nodes
            .servers()
            .iter()
            .flat_map(|server| server.log_paths(nodes.map()));
        lock(&self.state).events = EventCounter::new(plan, logs);
        Ok(())
    }

    /// Whether the thread that a failpoint held has ended.
    pub fn has_lost_thread(&self, id: usize, now_us: u64) -> bool {
        self.failpoints.has_lost_thread(id, now_us)
    }

    /// Lets the threads of a server proceed that failpoints hold.
    pub fn release_threads(&self, server: &str) {
        self.failpoints.release_server(server);
    }

    pub fn set_leader(&self, leader: Option<&str>) {
        lock(&self.state).leader = leader.map(str::to_owned);
        self.failpoints.set_leader(leader);
    }

    pub fn set_time(&self, now_us: u64) {
        lock(&self.state).polled_us = now_us;
    }

    /// The counts of the file operations and of the functions' calls that the plan names.
    pub fn take_event_counter(&self) -> EventCounter {
        let mut counter = std::mem::take(&mut lock(&self.state).events);
        for (name, first_call) in self.failpoints.finish() {
            counter.count_function(name, first_call);
        }
        counter
    }

    /// Takes the held file operations of a server. They proceed when they are dropped.
    pub fn take_holds(&self, server: &str) -> Vec<HeldOperation> {
        let mut state = lock(&self.state);
        let fired = state.armed.values_mut().flat_map(|armed| &mut armed.fired);
        fired
            .filter(|it| it.server == server)
            .filter_map(|it| it.hold.take())
            .collect()
    }

    /// Starts to count and match the file operations of all servers with breakable disks.
    pub fn observe_disks(&self, nodes: &Nodes) {
        for server in nodes.servers() {
            let (state, name) = (Arc::clone(&self.state), server.name.clone());
            if let Some(disk) = &server.disk {
                let note_write = server.disk_recovery.observer();
                disk.observe(move |event| {
                    note_write(event);
                    lock(&state).on_file_event(&name, event);
                });
                disk.observe_writes();
            }
        }
    }

    pub fn save_file_operations(&self, nodes: &Nodes) {
        if nodes.map().has_disks {
            lock(&self.state).counts.save(nodes.map().root());
        }
    }

    pub fn arm(&mut self, id: usize, watch: &Watch, nodes: &Nodes, terms: &Terms) {
        if let Activity::Call(call) = &watch.activity {
            return self.calls.arm(id, watch, call, nodes);
        }
        if let Activity::Prints(text) = &watch.activity {
            // Earlier output counts only for the triggers that were already armed.
            self.match_output(text, nodes, terms);
        }
        let leader = lock(&self.state).leader.clone();
        self.failpoints.arm(id, watch, leader.as_deref());
        let armed = Armed {
            watch: watch.clone(),
            matches: 0,
            earlier_operations: lock(&self.state).counts.clone(),
            undecided: Vec::new(),
            fired: None,
        };
        lock(&self.state).armed.insert(id, armed);
    }

    /// Forgets a trigger, and lets its held file operation, call or thread proceed.
    pub fn disarm(&mut self, id: usize, nodes: &Nodes, journal: &mut Journal) {
        self.calls.disarm(id, nodes);
        lock(&self.state).armed.remove(&id);
        let hold = self.failpoints.disarm(id, journal.now_us());
        journal.circumstances_mut().thread_holds.extend(hold);
    }

    /// The server on which a trigger fired, if it did.
    pub fn fired_on(
        &mut self,
        id: usize,
        nodes: &Nodes,
        terms: &Terms,
        journal: &mut Journal,
    ) -> Option<String> {
        let text = match &lock(&self.state).armed.get(&id)?.watch.activity {
            Activity::Prints(text) => Some(text.clone()),
            _ => None,
        };
        if let Some(text) = text {
            self.match_output(&text, nodes, terms);
        }
        let held = self.failpoints.poll(id);
        let mut state = lock(&self.state);
        let armed = state.armed.get_mut(&id)?;
        if let Some(server) = held {
            armed.fired = Some(Firing {
                text: format!("{server} {}", message(&armed.watch.activity.to_string())),
                server,
                hold: None,
            });
        }
        let firing = armed.fired.as_mut()?;
        let text = std::mem::take(&mut firing.text);
        if !text.is_empty() {
            journal.push(Observation::Logged(format!("trigger: {text}")));
        }
        Some(firing.server.clone())
    }

    /// Gives the new occurrences of a text to the triggers that wait for it.
    fn match_output(&self, text: &str, nodes: &Nodes, terms: &Terms) {
        let mut new = Vec::new();
        for server in nodes.servers() {
            new.extend(server.take_printed(text).map(|(at, count)| Printed {
                server: server.name.clone(),
                at,
                count,
            }));
        }
        new.sort_by_key(|printed| printed.at);
        let now = monotonic();
        let mut state = lock(&self.state);
        for armed in state.armed.values_mut().filter(|it| it.fired.is_none()) {
            if !matches!(&armed.watch.activity, Activity::Prints(own) if own == text) {
                continue;
            }
            let earlier = std::mem::take(&mut armed.undecided);
            for printed in earlier.into_iter().chain(new.iter().cloned()) {
                if !terms.is_by(&armed.watch.server, &printed.server, printed.at) {
                    (armed.undecided).extend((now < printed.at + DETECTION_LAG).then_some(printed));
                    continue;
                }
                armed.matches += printed.count;
                if armed.matches >= armed.watch.occurrence {
                    armed.fired = Some(Firing {
                        text: format!("{} prints `{}`", printed.server, message(text)),
                        server: printed.server,
                        hold: None,
                    });
                    break;
                }
            }
        }
    }

    /// The likely reason why an armed trigger never fired. A trigger on calls is disarmed.
    pub fn watch_hint(
        &mut self,
        id: usize,
        nodes: &Nodes,
        terms: &Terms,
        journal: &Journal,
    ) -> Option<String> {
        if let Some((matches, wanted)) = self.calls.disarm(id, nodes) {
            return match matches {
                0 => None,
                _ if matches < wanted => Some(too_few_matches(matches, wanted)),
                _ => Some("each matching call fired another trigger".to_owned()),
            };
        }
        let state = lock(&self.state);
        let Armed {
            watch,
            matches,
            earlier_operations,
            ..
        } = state.armed.get(&id)?;
        let matches = matches + self.failpoints.hits(id);
        if matches > 0 {
            return Some(too_few_matches(matches, watch.occurrence));
        }
        Some(match &watch.activity {
            Activity::Prints(text) if is_triggered(&watch.server, text, nodes, terms, journal) => {
                "it was printed only before the trigger was armed".to_owned()
            }
            Activity::Prints(text) => trigger_hint(&watch.server, text, nodes, journal),
            Activity::Failpoint(failpoint) => failpoints::hint(failpoint),
            Activity::File(file) => state.counts.explain_miss(&file.event, earlier_operations),
            _ => return None,
        })
    }
}
