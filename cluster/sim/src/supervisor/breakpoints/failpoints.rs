//! Failpoints: breakpoints that count their hits, and hold the thread of the nth.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

use super::{Breakpoints, Point, Space};
use crate::code::{Failpoint, Reply, Request};
use crate::supervisor::calls::Wake;
use crate::supervisor::clock::Nanos;
use crate::supervisor::machine::{Machine, ROOT, State, ThreadId};

pub struct Armed {
    failpoint: Failpoint,
    pub(super) points: BTreeSet<Point>,
    /// The points at which a call goes on to another entry of its function, and the number of calls that are on that way.
    continuations: BTreeSet<Point>,
    continuing: u64,
    hits: u64,
    fired_on: Option<String>,
    /// The thread that it holds or held, and the time of that hold.
    thread: Option<ThreadId>,
    hold: Range<Nanos>,
}

impl Armed {
    pub(super) fn counts(&self, server: &String, point: Point) -> bool {
        self.fired_on.is_none()
            && self.points.contains(&point)
            && self.failpoint.servers.contains(server)
    }
}

impl Breakpoints {
    /// Returns the threads of the selected failpoints.
    fn end_holds(&mut self, now: Nanos, is_selected: impl Fn(&Armed) -> bool) -> Vec<ThreadId> {
        let selected = self.armed.values_mut().filter(|it| is_selected(it));
        selected
            .filter_map(|armed| {
                armed.hold.end = armed.hold.end.min(now);
                armed.thread
            })
            .collect()
    }

    pub fn note_exit(&mut self, thread: ThreadId, now: Nanos) {
        self.end_holds(now, |it| it.thread == Some(thread));
    }

    fn locate(&self, armed: &mut Armed) {
        let location = &armed.failpoint.location;
        armed.points = self.points(location);
        armed.continuations = self.code_points(&|symbols| symbols.continuations(location));
        // A body that begins with such a branch counts through the entry that it leads to.
        armed
            .continuations
            .retain(|point| !armed.points.remove(point));
        armed.points.extend(&armed.continuations);
    }

    /// Extends the failpoints to an executable that no server has run before.
    pub(super) fn locate_failpoints(&mut self) {
        let mut armed = std::mem::take(&mut self.armed);
        armed.values_mut().for_each(|armed| self.locate(armed));
        self.armed = armed;
    }
}

impl Machine {
    pub fn serve(&mut self, request: Request) -> Reply {
        let all = &mut self.breakpoints;
        match request {
            Request::Launch(server) => {
                all.launching = server.is_some().then_some(all.servers.len());
                all.servers.extend(server);
            }
            Request::PreviousRelease => all.previous.extend(all.launching),
            Request::Begin => {
                all.begin(self.now);
                self.mark_residents();
            }
            Request::End => {
                all.has_ended = true;
                self.mark_residents();
            }
            Request::TakeCrashes(address) => return Reply::Crashes(self.take_crashes(address)),
            Request::Resolve(location) => return all.resolve(&location),
            Request::Arm(id, failpoint) => {
                if let Some(name) = failpoint.location.function() {
                    all.named.entry(name.to_owned()).or_default();
                }
                let mut armed = Armed {
                    failpoint,
                    points: BTreeSet::new(),
                    continuations: BTreeSet::new(),
                    continuing: 0,
                    hits: 0,
                    fired_on: None,
                    thread: None,
                    hold: 0..0,
                };
                all.locate(&mut armed);
                all.journal.extend(&armed.points);
                let replaced = all.armed.insert(id, armed);
                self.retire(replaced);
            }
            Request::Retarget(id, servers) => {
                if let Some(armed) = all.armed.get_mut(&id) {
                    armed.failpoint.servers = servers;
                    all.journal.extend(&armed.points);
                }
            }
            Request::Poll(id) => {
                return match all.armed.get(&id) {
                    Some(Armed {
                        fired_on: Some(server),
                        hold,
                        ..
                    }) => Reply::Fired {
                        server: server.clone(),
                        held_us: all.run_time_us(hold.start).unwrap_or(0)
                            ..all.run_time_us(hold.end).unwrap_or(0),
                    },
                    armed => Reply::Waiting {
                        hits: armed.map_or(0, |it| it.hits),
                    },
                };
            }
            Request::Disarm(id) => {
                let armed = all.armed.remove(&id);
                self.retire(armed);
            }
            Request::Release(server) => {
                for thread in all.end_holds(self.now, |it| it.fired_on.as_ref() == Some(&server)) {
                    self.shorten_hold(thread);
                }
            }
        }
        Reply::Done
    }

    fn retire(&mut self, armed: Option<Armed>) {
        let Some(Armed { points, thread, .. }) = armed else {
            return;
        };
        self.breakpoints.journal.extend(points);
        if let Some(thread) = thread {
            self.shorten_hold(thread);
        }
    }

    /// The end of the longest hold of a thread.
    fn held_until(&self, id: ThreadId) -> Option<Nanos> {
        self.breakpoints
            .armed
            .values()
            .filter(|it| it.thread == Some(id) && it.hold.end > self.now)
            .map(|it| it.hold.end)
            .max()
    }

    fn shorten_hold(&mut self, id: ThreadId) {
        match self.held_until(id) {
            _ if self
                .threads
                .get(id)
                .is_none_or(|it| it.state != State::AtFailpoint) => {}
            None => self.wake(id, Wake::Event),
            until => self.suspend(id, State::AtFailpoint, until),
        }
    }

    /// Returns whether the thread is now held.
    pub(super) fn count_hit(&mut self, id: ThreadId, space: Space, point: Point) -> bool {
        let (all, mut faults) = (&mut self.breakpoints, Vec::new());
        let server = &all.servers[space.server];
        for armed in all.armed.values_mut().filter(|it| it.counts(server, point)) {
            if armed.continuations.contains(&point) {
                armed.continuing += 1;
                continue;
            }
            if armed.continuing > 0 {
                armed.continuing -= 1;
                continue;
            }
            armed.hits += 1;
            all.named.extend(
                armed
                    .failpoint
                    .location
                    .function()
                    .filter(|_| armed.hits == 1)
                    .map(|name| (name.to_owned(), true)),
            );
            if armed.hits < armed.failpoint.nth {
                continue;
            }
            armed.fired_on = Some(server.clone());
            all.journal.extend(&armed.points);
            if let Some(fault) = &armed.failpoint.fault {
                let length = armed
                    .failpoint
                    .hold
                    .as_nanos()
                    .clamp(1, Nanos::MAX as u128 / 4) as Nanos;
                (armed.thread, armed.hold) = (Some(id), self.now..self.now + length);
                faults.push(fault.clone());
            }
        }
        if faults.is_empty() {
            return false;
        }
        self.processes[ROOT].page.firings.fetch_add(1, Relaxed);
        self.record_stack(id, space, point, faults.join(", "));
        self.suspend(id, State::AtFailpoint, self.held_until(id));
        true
    }
}
