//! The failpoints of a plan and its functions as named events, which the deterministic supervisor watches.

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_engine::fault::FaultEffect;
use paxosctl_engine::plan::{Failpoint, Fault, Plan, Watch};
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::ThreadHold;
use paxosctl_engine::system::EventSource;
use paxosctl_engine::under_test::HOLD_LIMIT;
use paxosctl_sim::code::{Location, Reply, Request};
use paxosctl_sim::guest::ask;
use paxosctl_sim::{code, guest};
use paxosctl_text::sanitize;

use super::is_watched;

/// A fault may follow the end of its thread by this much, as when two faults share a failpoint.
const TOLERANCE_US: u64 = 20_000;

#[derive(Debug, Default)]
pub(super) struct Failpoints {
    servers: Vec<String>,
    faults: Vec<Fault>,
    /// By the index of the fault, which is also the supervisor's id.
    armed: BTreeMap<usize, Armed>,
    /// The name of each observed function's event. Their ids follow those of the faults.
    events: Vec<String>,
}

#[derive(Debug)]
struct Armed {
    /// A name or a role.
    server: String,
    /// The supervisor's count of firings at the last poll.
    polled_at: u64,
}

fn location(failpoint: &Failpoint) -> Location {
    match failpoint.clone() {
        Failpoint::ClockRead => Location::Clock,
        Failpoint::Entry(function) => Location::Entry(function),
        Failpoint::Site(function, site) => Location::Site(function, site),
    }
}

impl Failpoints {
    /// Begins the run.
    ///
    /// # Errors
    /// The plan names a function that the running servers do not have, or several with one name.
    pub fn begin(plan: &Plan) -> Result<Failpoints, String> {
        let mut all = Failpoints {
            servers: plan.servers(),
            faults: plan.faults.clone(),
            ..Failpoints::default()
        };
        if !guest::is_simulated() {
            return Ok(all);
        }
        ask(&Request::Begin);
        let has_other_release = !plan.release.is_current()
            || plan
                .faults
                .iter()
                .any(|it| matches!(it.spec.effect(), FaultEffect::Upgrade(_)));
        let is_observable =
            |subject: &str, location: &Location| match ask(&Request::Resolve(location.clone())) {
                Reply::Unresolved(_) if has_other_release => Ok(true),
                Reply::Unresolved(reason) | Reply::Ambiguous(reason) => {
                    Err(sanitize(&format!("{subject}: {reason}")))
                }
                reply => Ok(!matches!(reply, Reply::Unreadable(_))),
            };
        for fault in &plan.faults {
            fault
                .failpoint()
                .map(|it| is_observable(&format!("the failpoint of {}", fault.id), &location(it)))
                .transpose()?;
        }
        for (name, event) in plan
            .named_events()
            .into_iter()
            .filter(|it| it.1.source == EventSource::Function)
        {
            for location in event.patterns.iter().cloned().map(Location::Entry) {
                if is_observable(&format!("the event `{name}`"), &location)? {
                    ask(&Request::Arm(
                        all.faults.len() + all.events.len(),
                        code::Failpoint {
                            location,
                            servers: all.servers.clone(),
                            nth: 1,
                            fault: None,
                            hold: Duration::ZERO,
                        },
                    ));
                    all.events.push(name.clone());
                }
            }
        }
        Ok(all)
    }

    fn watched(&self, who: &str, leader: Option<&str>) -> Vec<String> {
        self.servers
            .iter()
            .filter(|it| is_watched(who, it, leader))
            .cloned()
            .collect()
    }

    pub fn arm(&mut self, id: usize, watch: &Watch, leader: Option<&str>) {
        let Some((fault, failpoint)) = self
            .faults
            .get(id)
            .and_then(|it| Some((it, it.failpoint()?)))
            .filter(|_| guest::is_simulated())
        else {
            return;
        };
        let hold = watch.delay
            + fault
                .lasts
                .filter(|_| fault.is_stall())
                .unwrap_or(HOLD_LIMIT);
        ask(&Request::Arm(
            id,
            code::Failpoint {
                location: location(failpoint),
                servers: self.watched(&watch.server, leader),
                nth: watch.occurrence,
                fault: Some(fault.id.clone()),
                hold,
            },
        ));
        self.armed.insert(
            id,
            Armed {
                server: watch.server.clone(),
                polled_at: guest::firings(),
            },
        );
    }

    pub fn set_leader(&self, leader: Option<&str>) {
        for (id, armed) in &self.armed {
            ask(&Request::Retarget(*id, self.watched(&armed.server, leader)));
        }
    }

    /// The server on which a failpoint has fired since the last poll.
    pub fn poll(&mut self, id: usize) -> Option<String> {
        let armed = self
            .armed
            .get_mut(&id)
            .filter(|it| it.polled_at != guest::firings())?;
        armed.polled_at = guest::firings();
        match ask(&Request::Poll(id)) {
            Reply::Fired { server, .. } => Some(server),
            _ => None,
        }
    }

    /// The hits of a failpoint that has not fired.
    pub fn hits(&self, id: usize) -> u64 {
        match self.armed.get(&id).map(|_| ask(&Request::Poll(id))) {
            Some(Reply::Waiting { hits }) => hits,
            _ => 0,
        }
    }

    fn hold(&self, id: usize) -> Option<ThreadHold> {
        let Reply::Fired { server, held_us } =
            self.armed.get(&id).map(|_| ask(&Request::Poll(id)))?
        else {
            return None;
        };
        let fault = &self.faults[id];
        Some(ThreadHold {
            fault: fault.id.clone(),
            is_stall: fault.is_stall(),
            server,
            from_us: held_us.start,
            to_us: held_us.end,
        })
    }

    /// A stall needs nothing of the run loop, and so may be over already.
    pub fn has_lost_thread(&self, id: usize, now_us: u64) -> bool {
        let Some(hold) = self.hold(id) else {
            return false;
        };
        let due_us = hold.from_us + micros(self.faults[id].at);
        let deadline_us = (hold.to_us + TOLERANCE_US).min(due_us + micros(HOLD_LIMIT));
        hold.to_us < due_us || (!hold.is_stall && now_us >= deadline_us)
    }

    /// Returns the hold, if the failpoint has fired.
    pub fn disarm(&mut self, id: usize, now_us: u64) -> Option<ThreadHold> {
        let hold = self.hold(id);
        self.armed.remove(&id).map(|_| ask(&Request::Disarm(id)))?;
        hold.map(|it| ThreadHold {
            to_us: it.to_us.min(now_us),
            ..it
        })
    }

    /// Lets the held threads of a server go on.
    pub fn release_server(&self, server: &str) {
        ask(&Request::Release(server.to_owned()));
    }

    /// Ends the run. Returns the event of each watched function, with the server and the time of its first call.
    pub fn finish(&self) -> Vec<(&str, Option<(String, u64)>)> {
        ask(&Request::End);
        let first_call = |id| match ask(&Request::Poll(id)) {
            Reply::Fired { server, held_us } => Some((server, held_us.start)),
            _ => None,
        };
        let events = self.events.iter().zip(self.faults.len()..);
        events
            .map(|(name, id)| (name.as_str(), first_call(id)))
            .collect()
    }
}

/// The likely reason that a failpoint was never hit.
pub(super) fn hint(failpoint: &Failpoint) -> String {
    match ask(&Request::Resolve(location(failpoint))) {
        Reply::Unresolved(reason) | Reply::Unreadable(reason) => sanitize(&reason),
        _ => "it was not reached while it was armed; --coverage shows what was".to_owned(),
    }
}
