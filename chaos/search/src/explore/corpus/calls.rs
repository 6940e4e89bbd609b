//! The calls that runs have shown, and the order in which sweeps try their pairs.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use paxosctl_judge::OrderBy;
use serde::{Deserialize, Serialize};

use super::Corpus;
use super::event::Event;
use super::ledger::{Entry, Ledger, Pair};
use super::order::is_foreign;
use super::vocabulary::Vocabulary;
use crate::explore::Explorer;
use crate::explore::disruption::{Batch, CALL_KINDS, Disruption};
use crate::explore::profile::Profile;
use crate::explore::summary::KindStatus;
use crate::explore::summary::pairs::CallCoverage;
use paxosctl_engine::fault::respond::RESPOND;
use paxosctl_engine::fault::{CallPattern, FaultKind};
use paxosctl_engine::saved::record::{CallLevel, CallLog, CallOrigin};
use paxosctl_engine::system::Layout;
use paxosctl_engine::under_test::Readiness;

/// The seconds after the beginning of a run, and after a restarted node is ready, in which calls belong to the start. A sweep arms its
/// first trigger after them.
pub(in crate::explore) const START_MARGIN: f64 = 1.0;
/// The weights of a write, of a turn, which may be one, and of a read.
const INTERESTS: [f64; 3] = [8.0, 4.0, 1.0];
/// The factor on the weight of a call that no server makes.
const OUTSIDE_FACTOR: f64 = 0.7;
/// A pair is no longer due once this many sweeps in a row have missed it.
pub(in crate::explore) const MAX_MISSES: u32 = 4;
/// The limit for a series of losses, whose second try takes long.
const MAX_SERIES_MISSES: u32 = 2;

/// The calls of one name between two parties. A party is a role, a sidecar, or `clients` for the load and the mocks of the setup.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(in crate::explore) struct Call {
    pub from: String,
    pub to: String,
    pub name: String,
    /// Whether the caller is a server, rather than the load or a sidecar.
    pub is_from_server: bool,
}

/// A pair of a call and a disruption in the queue.
#[derive(Clone, Copy)]
pub(in crate::explore) struct CallPair<'a> {
    pub call: &'a Call,
    pub entry: &'a Entry,
    pub disruption: Disruption,
    pub history: Pair,
    /// Whether the search still owes it a try. The other pairs are repetitions.
    pub is_due: bool,
}

impl Call {
    pub fn pattern(&self) -> CallPattern {
        CallPattern {
            from: Some(self.from.clone()),
            to: Some(self.to.clone()),
            name: Some(self.name.clone()),
        }
    }

    /// Whether this layout has both parties, and a caller that was a server still is one.
    fn exists_in(&self, layout: &Layout) -> bool {
        let is_role = |party: &str| layout.roles.iter().any(|role| role.name == party);
        let exists = |party: &str| is_role(party) || layout.party_of(party) == party;
        exists(&self.from) && exists(&self.to) && (is_role(&self.from) || !self.is_from_server)
    }

    /// Only the name of an HTTP request has a path.
    fn is_http(&self) -> bool {
        (self.name.split_once(' ')).is_some_and(|(_, target)| target.starts_with('/'))
    }

    /// The load and sidecars keep the test's records, so they are neither stopped nor told what did not happen.
    fn suits(&self, disruption: Disruption) -> bool {
        let spec = disruption.spec();
        if *spec.kind == RESPOND {
            self.is_from_server && self.is_http()
        } else {
            self.is_from_server || spec.batch != Batch::Process
        }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.pattern().fmt(f)
    }
}

impl Vocabulary {
    /// Adds the calls of the servers, the sidecars and the load, except those of a start. `readiness` is in time order, and covers
    /// the restarts by faults and by restart policies.
    pub(in crate::explore) fn add_calls(
        &mut self,
        log: &CallLog,
        layout: &Layout,
        readiness: &[Readiness],
    ) {
        let is_starting = |host: &str, at_us: u64| {
            let last =
                (readiness.iter()).rfind(|change| change.server == host && change.at_us <= at_us);
            let (is_ready, since_us) = last.map_or((true, 0), |last| (last.is_ready, last.at_us));
            !is_ready || ((at_us - since_us) as f64) < START_MARGIN * 1e6
        };
        let mut calls: BTreeMap<Call, (f64, Vec<u64>)> = BTreeMap::new();
        for (kind, batch) in log.iter() {
            if kind.origin == CallOrigin::Client || is_starting(&kind.caller, batch.started_us) {
                continue;
            }
            let Some(CallPattern {
                from: Some(from),
                to: Some(to),
                name: Some(name),
            }) = kind.pattern(layout)
            else {
                continue;
            };
            let call = Call {
                from,
                to,
                name,
                is_from_server: kind.origin == CallOrigin::Node
                    && layout.group_of(&kind.caller).is_some(),
            };
            let [write, turn, read] = INTERESTS;
            let weight = match kind.level {
                CallLevel::Request if kind.is_write => write,
                CallLevel::Request => read,
                _ => turn,
            };
            let factor = if call.is_from_server {
                1.0
            } else {
                OUTSIDE_FACTOR
            };
            let (interest, times_us) = calls.entry(call).or_default();
            *interest = interest.max(weight * factor);
            times_us.push(batch.started_us);
        }
        for (call, (interest, times_us)) in calls {
            self.interests.insert(Event::Call(call.clone()), interest);
            self.add_at(Event::Call(call), &times_us);
        }
    }
}

impl Ledger {
    fn calls(&self) -> impl Iterator<Item = (&Call, &Entry)> {
        let events = self.events.iter();
        events.filter_map(|(event, entry)| Some((event.call()?, entry)))
    }

    /// Removes the calls that a plan with this layout cannot name, and the stimuli that wait for them.
    pub(super) fn retain_calls_in(&mut self, layout: &Layout) {
        self.events.retain(|event, entry| {
            entry.stimuli.retain(|stimulus| {
                let mut pairs = (stimulus.faults.iter()).filter_map(|fault| fault.at_call.as_ref());
                pairs.all(|(call, _)| call.exists_in(layout))
            });
            event.call().is_none_or(|call| call.exists_in(layout))
        });
    }

    /// The known calls with their pairs. Unlike other events, the call of a single run counts, since only a recovery may make it.
    pub(in crate::explore) fn call_coverage(&self) -> Vec<CallCoverage> {
        let known = self
            .calls()
            .filter(|(_, entry)| !entry.disruptions.is_empty());
        let coverage = known.map(|(call, entry)| CallCoverage {
            from: call.from.clone(),
            to: call.to.clone(),
            name: call.name.clone(),
            faults: (entry.disruptions.iter())
                .map(|&disruption| (disruption, entry.history(disruption).firings))
                .collect(),
        });
        coverage.collect()
    }
}

impl Entry {
    fn history(&self, disruption: Disruption) -> Pair {
        let pair = self.pairs.get(disruption.spec().name);
        pair.copied().unwrap_or_default()
    }
}

impl Corpus {
    /// Whether a call forms a pair with a claimed fault.
    pub fn has_calls(&self) -> bool {
        (self.ledger.calls()).any(|(_, entry)| !entry.disruptions.is_empty())
    }

    pub fn has_pairs_with(&self, disruption: Disruption) -> bool {
        (self.ledger.calls()).any(|(_, entry)| entry.disruptions.contains(&disruption))
    }
}

impl Profile {
    /// The servers among which `spare: majority` confines a run's faults to one; none if faults may go anywhere.
    pub(in crate::explore) fn possible_victims(&self) -> Vec<String> {
        let mut servers = self.subject.servers(self.sizes[0]);
        let spared = self.subject.spared(self.sizes[0]);
        servers.retain(|server| self.subject.spares_majority() && !spared.contains(server));
        servers
    }

    /// The calls that the trigger of a pair matches. With a victim, that server must be at one end, and must be the caller of a
    /// fault on processes.
    pub(in crate::explore) fn watched_calls(
        &self,
        (call, disruption): (&Call, Disruption),
        victim: Option<&str>,
    ) -> Option<CallPattern> {
        let mut pattern = call.pattern();
        if let Some(victim) = victim {
            let layout = self.subject.base.system.layout(self.sizes[0]);
            let role = layout.party_of(victim);
            if call.from == role {
                pattern.from = Some(victim.to_owned());
            } else if call.to == role && disruption.spec().batch != Batch::Process {
                pattern.to = Some(victim.to_owned());
            } else {
                return None;
            }
        }
        Some(pattern)
    }

    /// The disruptions that a call can get, whether or not their kinds are claimed.
    fn possible_disruptions(&self, call: &Call) -> BTreeSet<Disruption> {
        let victims = self.possible_victims();
        let mut disruptions = BTreeSet::from(Disruption::ALL);
        disruptions.retain(|&disruption| {
            let is_watchable =
                |victim: &String| (self.watched_calls((call, disruption), Some(victim))).is_some();
            call.suits(disruption) && (victims.is_empty() || victims.iter().any(is_watchable))
        });
        disruptions
    }

    /// Whether the search uses this kind, in sweeps of calls or elsewhere.
    pub(in crate::explore) fn uses(&self, kind: &FaultKind) -> bool {
        self.kinds.contains(kind) || self.call_kinds.contains(kind)
    }
}

impl Explorer {
    /// Gives each call its pairs under the present claim, and enters the kinds that some call can get into the report.
    pub(super) fn pair_calls(&mut self) {
        for (event, entry) in &mut self.corpus.ledger.events {
            let Some(call) = event.call() else { continue };
            entry.disruptions.clear();
            for disruption in self.profile.possible_disruptions(call) {
                let kind = disruption.spec().kind;
                let is_used = self.profile.uses(kind);
                entry.disruptions.extend(is_used.then_some(disruption));
                if CALL_KINDS.contains(&kind) {
                    self.report.kind_mut(kind.name).status = if is_used {
                        KindStatus::Claimed
                    } else {
                        KindStatus::Unclaimed
                    };
                }
            }
        }
    }

    /// Says so if a claim found no call to apply to.
    pub(in crate::explore) fn note_missing_calls(&mut self) {
        if self.report.activity.runs == 0 {
            return;
        }
        let is_missing = |kind: &FaultKind| {
            self.profile.call_kinds.contains(kind) && !self.report.kinds.contains_key(kind.name)
        };
        let lacks_calls = (CALL_KINDS.into_iter()).any(|kind| *kind != RESPOND && is_missing(kind));
        if is_missing(&RESPOND) {
            self.report.add_note("`respond` is claimed, but was not tested: no server was seen to make a plain HTTP call".to_owned());
        }
        let respond = self.report.kinds.get(RESPOND.name);
        if respond.is_some_and(|own| own.status == KindStatus::Unclaimed && own.injected == 0) {
            self.report.add_note("no HTTP call was answered with an error: allow more time with --for, or add `respond` to `survives`".to_owned());
        }
        if self.profile.subject.base.observes_calls() && lacks_calls {
            self.report.add_note("no fault was aimed at a call: the servers and the load commands were not seen to make any over TCP".to_owned());
        }
    }

    /// The pairs of the claimed kinds, in their order.
    pub(in crate::explore) fn call_pairs(&self) -> Vec<CallPair<'_>> {
        self.ordered_pairs(|_, entry| entry.disruptions.clone())
    }

    /// The pairs that a kind would have if it were claimed, in their order.
    pub(in crate::explore) fn call_pairs_of(&self, kind: &FaultKind) -> Vec<CallPair<'_>> {
        let mut pairs = self.ordered_pairs(|call, _| self.profile.possible_disruptions(call));
        pairs.retain(|pair| pair.disruption.spec().kind == kind);
        pairs
    }

    /// The due pairs come first, by their misses, and then the others by their last turn. Among equals, each batch gets a first
    /// sweep, and otherwise the weights and the frequencies decide.
    fn ordered_pairs(
        &self,
        disruptions: impl Fn(&Call, &Entry) -> BTreeSet<Disruption>,
    ) -> Vec<CallPair<'_>> {
        let has_finding = self.report.violations().next().is_some();
        let shard = self.report.shard.unwrap_or([1, 1]);
        let mut queue = Vec::new();
        for (event, entry) in &self.corpus.ledger.events {
            let Some(call) = event.call() else { continue };
            for disruption in disruptions(call, entry) {
                let (spec, history) = (disruption.spec(), entry.history(disruption));
                // Such a pair may be the cause of the finding, and would hide other bugs.
                if has_finding && history.was_violated && history.firings > 0 {
                    continue;
                }
                // The verdict rests on this search alone, so inherited tries do not stand for a kind.
                let coverage = self.report.kinds.get(spec.kind.name);
                let is_needed = CALL_KINDS.contains(&spec.kind)
                    && coverage.is_none_or(|coverage| coverage.effective == 0);
                let is_taken = self.corpus.is_in_progress(event, spec.name);
                let is_foreign = is_foreign(event, spec.name, shard);
                let max_misses = match spec.batch {
                    Batch::Series => MAX_SERIES_MISSES,
                    _ => MAX_MISSES,
                };
                let is_due = !is_taken
                    && history.misses < max_misses
                    && (is_needed || (history.firings == 0 && !is_foreign));
                let turn = if is_due {
                    u64::from(history.misses)
                } else {
                    history.turn
                };
                // A read takes a slot of a pool as a write does.
                let interest = match spec.batch {
                    Batch::Series if call.is_from_server => INTERESTS[0],
                    _ => entry.interest,
                };
                let weight = (interest * 10.0) as u32 * spec.weight;
                let is_swept = self.corpus.swept_batches.contains(&spec.batch);
                let pair = CallPair {
                    call,
                    entry,
                    disruption,
                    history,
                    is_due,
                };
                let rank = (
                    !is_due,
                    is_taken,
                    is_foreign,
                    turn,
                    is_swept,
                    Reverse((weight, entry.peak)),
                );
                queue.push((rank, pair));
            }
        }
        queue.order_by(|(rank, _)| *rank);
        // One inherited pair shows that its kind takes effect. The others must not delay the untried pairs.
        let mut kinds = BTreeSet::new();
        for (rank, pair) in &mut queue {
            let is_first = pair.is_due && kinds.insert(pair.disruption.spec().kind.name);
            if pair.is_due && pair.history.firings > 0 && !is_first {
                (pair.is_due, rank.0, rank.3) = (false, true, pair.history.turn);
            }
        }
        queue.order_by(|(rank, _)| *rank);
        queue.into_iter().map(|(_, pair)| pair).collect()
    }
}
