//! Generates the long outages between the roles of a system, and between its load commands and its servers.
//!
//! An application leaves consensus to its database. Its own bugs are in retries, timeouts and leases, and each needs an order of faults
//! or a duration that the other strategies seldom produce, and no fault at a single call does. The durations here are in seconds, since no failover time governs them.

use rand::RngExt;

use super::TrialLayout;
use super::fresh::Limits;
use super::schedule::Schedule;
use super::specs;
use super::traffic::{Traffic, Volume};
use crate::explore::Explorer;
use crate::explore::disruption::Disruption;
use crate::explore::modes::Mode;
use crate::explore::profile::Profile;
use crate::explore::trial::{Purpose, Trial};
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::reset::RESET;
use paxosctl_engine::fault::{FaultSpec, NodeSelector, Pick};
use paxosctl_engine::system::Group;
use paxosctl_engine::workload::{Model, ModelExt};

type Strategy = fn(&mut Schedule, &Parties, f64);

/// The strategies in the order of their turns, with their names.
pub(in crate::explore) const STRATEGIES: [(&str, Strategy); 3] = [
    ("long outages", |schedule, parties, outage| {
        schedule.cut_responses(parties, REST, outage)
    }),
    ("long pauses", Schedule::pause_in_turn),
    ("dead connections", Schedule::kill_silently),
];

/// It replaces the first strategy if no sweep loses the responses to single calls.
const LOST_RESPONSES: (&str, Strategy) = ("lost responses", Schedule::lose_responses);

/// The seconds for which an outage is to outlast a lease or a timeout, in successive rounds of the strategies.
const OUTAGES: [f64; 6] = [4.0, 7.0, 3.0, 12.0, 4.0, 35.0];
/// An outage takes at most one part in this many of the search's time.
const OUTAGE_ONE_IN: f64 = 15.0;
/// Seconds of traffic before the first fault, and after each outage.
const REST: f64 = 1.5;
/// The short losses of responses in one run.
const LOSSES: u32 = 10;
/// Seconds of a reset. It takes effect with a connection's next packet, and TCP retransmits after 200 ms.
const RESET_LENGTH: f64 = 0.3;
/// The most pauses in one run.
const MAX_PAUSES: usize = 4;

/// A role, and the selector of the nodes that may call it.
#[derive(Debug, Clone, PartialEq)]
struct Call {
    caller: NodeSelector,
    callee: Group,
}

/// The roles of a cluster, and the calls that may take place, each with its weight.
pub(in crate::explore) struct Parties {
    roles: Vec<Group>,
    calls: Vec<(Call, u32)>,
}

fn servers_of(role: &Group) -> NodeSelector {
    NodeSelector::of_group(Pick::All, &role.name)
}

impl Profile {
    /// `None` if the system has neither several roles nor load commands, or does not claim to survive overlapping faults.
    pub(in crate::explore) fn parties(&self) -> Option<Parties> {
        let system = &self.subject.base.system;
        let description = system.description()?;
        let roles = system.layout(self.sizes[0]).roles;
        // A role that starts after another one probably calls it.
        let needs = |role: &Group, other: &Group| {
            let mut specs = role.servers.iter().map(|it| description.server_spec(it));
            specs.any(|spec| {
                let mut awaited = spec.dependencies();
                awaited.any(|(name, _)| *name == other.name || other.contains(name))
            })
        };
        let mut calls = Vec::new();
        for callee in &roles {
            let mut add = |caller, weight| {
                let callee = callee.clone();
                calls.push((Call { caller, callee }, weight));
            };
            for caller in roles.iter().filter(|role| *role != callee) {
                add(
                    servers_of(caller),
                    if needs(caller, callee) { 16 } else { 1 },
                );
            }
            let is_backend = roles
                .iter()
                .any(|role| role != callee && needs(role, callee));
            if self.has_load_commands() && callee.serves_clients {
                add(NodeSelector::Clients, if is_backend { 1 } else { 2 });
            }
        }
        (!calls.is_empty() && !self.subject.spares_majority()).then_some(Parties { roles, calls })
    }

    /// Whether the load consists of a description's own commands.
    pub(in crate::explore) fn has_load_commands(&self) -> bool {
        self.workloads
            .iter()
            .any(|model| model.spec().runs_commands)
    }

    /// The most seconds that an outage may take.
    pub(super) fn longest_outage(&self) -> f64 {
        let limit = self.timing.limit.map_or(f64::MAX, |it| it.as_secs_f64());
        (limit / OUTAGE_ONE_IN).max(OUTAGES[0])
    }

    /// The run of a schedule whose times are seconds, with enough sessions to outlast its faults. `None` if it has no fault.
    pub(super) fn application_trial(
        &self,
        name: String,
        purpose: Purpose,
        mut schedule: Schedule,
        workload: Model,
    ) -> Option<Trial> {
        let layout = TrialLayout {
            workload,
            mode: Mode::Plain,
            traffic: Traffic {
                volume: Volume::Moderate,
                is_patient: true,
            },
            length: schedule.end + REST,
            own_faults: false,
            seed: schedule.rng.random(),
        };
        (!schedule.is_empty()).then(|| self.trial(name, purpose, schedule, layout))
    }
}

impl Explorer {
    /// The run for this turn of the strategies. `None` if the search may use none of its fault kinds.
    pub(in crate::explore) fn outage(
        &self,
        name: String,
        turn: usize,
        limits: &Limits,
    ) -> Option<Trial> {
        let (profile, parties) = (&self.profile, self.profile.parties()?);
        let mut schedule = profile.schedule(profile.rng(&name), 1.0, profile.sizes[0]);
        (schedule.kinds).retain(|kind| !limits.withheld.contains(kind));
        let (label, strategy) = match turn % STRATEGIES.len() {
            0 if !self.corpus.has_pairs_with(Disruption::LostResponse) => LOST_RESPONSES,
            position => STRATEGIES[position],
        };
        let outage = OUTAGES[turn / STRATEGIES.len() % OUTAGES.len()];
        strategy(
            &mut schedule,
            &parties,
            outage.min(profile.longest_outage()),
        );
        let workload = schedule.pick(&Vec::from_iter(profile.workloads.iter().map(|it| (*it, 1))));
        profile.application_trial(name, Purpose::Search(label), schedule, workload)
    }
}

impl Schedule {
    /// Requests arrive, but their responses are lost. Each time, the connections are then reset, and in the end the caller times out.
    /// Latency keeps calls in flight, and gives each round trip of a transaction the same chance to be the one that is hit.
    fn lose_responses(&mut self, parties: &Parties, outage: f64) {
        let most = parties.calls.iter().map(|it| it.1).max();
        let mut likeliest = parties.calls.clone();
        likeliest.retain(|it| Some(it.1) == most);
        let mut calls = vec![self.pick(&likeliest), self.pick(&parties.calls)];
        calls.dedup();
        let lasts = self.between(0.08, 0.2);
        let turn = lasts + RESET_LENGTH + self.between(0.1, 0.3);
        let period = (turn * calls.len() as f64, LOSSES / calls.len() as u32);
        for (position, Call { caller, callee }) in calls.iter().enumerate() {
            let at = REST + turn * position as f64;
            let cut = specs::cut_one_way(&servers_of(callee), caller);
            self.add_periodic(at, period, lasts, cut);
            let reset = FaultSpec::new(&RESET, specs::both_ways(&servers_of(callee), caller));
            self.add_periodic(at + lasts, period, RESET_LENGTH, reset);
        }
        self.cut_responses(parties, REST + turn * f64::from(LOSSES), outage);
        // A new connection must have time for a whole transaction between two losses.
        let latency = self.duration(0.006, 0.013);
        let links = match parties.roles.len() {
            1 => specs::both_ways(&NodeSelector::Servers, &NodeSelector::Clients),
            _ => specs::peer_links(),
        };
        self.add(0.0, self.end, specs::delay(links, latency));
    }

    /// Nothing from a callee reaches its caller, which times out and fails to reconnect.
    fn cut_responses(&mut self, parties: &Parties, at: f64, outage: f64) {
        let Call { caller, callee } = self.pick(&parties.calls);
        self.add(
            at,
            outage,
            specs::cut_one_way(&servers_of(&callee), &caller),
        );
        self.end = at + outage;
    }

    /// The servers of a calling role are paused one after the other, so that the holder of a lease is among them. The first is paused
    /// again in the end, because the lease may have moved to it.
    fn pause_in_turn(&mut self, parties: &Parties, outage: f64) {
        let weighted = parties.roles.iter().map(|role| {
            let calls = parties
                .calls
                .iter()
                .filter(|(call, _)| call.caller == servers_of(role));
            let weight = 1 + calls.map(|it| it.1).sum::<u32>();
            // Only a peer can take a lease over.
            (role, weight * if role.servers.len() > 1 { 8 } else { 1 })
        });
        let role = self.pick(&Vec::from_iter(weighted));
        let mut servers = self.shuffled();
        servers.retain(|server| role.contains(server));
        let pauses = servers.len() + usize::from(servers.len() > 1);
        let mut now = REST;
        for server in servers.iter().cycle().take(pauses.min(MAX_PAUSES)) {
            self.add(now, outage, specs::on(&PAUSE, &NodeSelector::node(server)));
            now += outage + REST;
        }
        self.end = now - REST;
    }

    /// The callee restarts behind a partition, so that its callers keep connections that no packet has closed.
    fn kill_silently(&mut self, parties: &Parties, outage: f64) {
        let Call { caller, callee } = self.pick(&parties.calls);
        let victim = self.pick(&Vec::from_iter(callee.servers.iter().map(|it| (it, 1))));
        let victim = NodeSelector::node(victim);
        self.add(REST, outage, specs::partition([&victim, &caller]));
        let at = REST + self.between(0.05, 0.5);
        self.add(at, 0.1, specs::on(&KILL, &victim));
        self.end = REST + outage + self.restart + REST;
    }
}
