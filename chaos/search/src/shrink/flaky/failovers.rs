//! Candidates that replace a dense plan by repeated failovers, crashes of one server, or power losses of all servers.
//!
//! Many bugs need only that a server falls behind, catches up and then leads. A dense plan does that by chance, with faults that lie
//! far apart, so its small subsets pass. Likewise, an unsynced write is lost only if the faults of several servers happen to meet,
//! and a received snapshot only if its server crashes again soon. One failure of such a candidate saves most of the search.

use std::time::Duration;

use super::candidates::{Candidate, SMALL};
use super::milder::{Crash, FEW_SERVERS, with_loads};
use super::repeat::{LEAD_IN, TAIL, repeated, with_traffic_until};
use super::rewrite::{round_up, with_faults};
use super::trace::Trace;
use crate::shrink::servers::with_servers;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::fault::power_off::POWER_OFF;
use paxosctl_engine::fault::{FaultSpec, GroupMember, NodeSelector, Partition, Selector};
use paxosctl_engine::plan::{Fault, Plan, TrafficAction};

const WEIGHT: f64 = 6.0;
/// With fewer rounds, the server that fell behind first too rarely leads.
const MIN_ROUNDS: u32 = 3;
const MAX_ROUNDS: u32 = 5;
const BLACKOUT: Duration = Duration::from_millis(100);
/// The time that a restarted server gets to catch up before it crashes again.
const CATCH_UP: Duration = Duration::from_millis(200);
const MAX_DOWNTIME: Duration = Duration::from_secs(3);
const MIN_OUTAGE: Duration = Duration::from_millis(500);
/// Bounds on the operations per second of the first load: enough for an absent server to fall behind, and cheap to run.
const MIN_RATE: f64 = 80.0;
const MAX_RATE: f64 = 200.0;
/// Clients per server. They wait for a partitioned server, so more of them are needed to keep the others busy.
const CRASH_CLIENTS: u32 = 2;
const PARTITION_CLIENTS: u32 = 6;

/// The fault that a candidate repeats.
struct Round {
    spec: FaultSpec,
    clients_per_server: u32,
    outage: Duration,
    /// The time from the heal to the next round.
    gap: Duration,
}

/// Candidates for the plan's crashes, power losses and partitions. They get further rounds until `longest`.
pub(super) fn candidates(plan: &Plan, trace: &Trace, longest: Duration) -> Vec<Candidate> {
    // A plan with few other faults owes its failure to a failpoint.
    let others = plan.faults.iter().filter(|it| it.failpoint().is_none());
    if others.count() <= SMALL || plan.cluster.servers < FEW_SERVERS || plan.layout().is_structured
    {
        return Vec::new();
    }
    let mut base = with_servers(&with_faults(plan, Vec::new()), FEW_SERVERS);
    if let Some(TrafficAction::Load { load, .. }) = base.traffic.first_mut().map(|it| &mut it.what)
    {
        load.rate = load.rate.map(|it| it.clamp(MIN_RATE, MAX_RATE));
    }
    let target = if trace.leaders.is_empty() {
        NodeSelector::Random(1)
    } else {
        NodeSelector::Leader
    };
    let sides = vec![
        vec![GroupMember::Nodes(target.clone())],
        vec![GroupMember::Rest],
    ];
    let outage = round_up(failover_time(trace) * 3 / 2).max(MIN_OUTAGE);
    let slowest_start = trace
        .firings
        .iter()
        .map(|it| it.ready)
        .max()
        .unwrap_or_default();
    let gap = round_up((outage / 2).max(slowest_start));

    let round = |spec| Round {
        spec,
        clients_per_server: CRASH_CLIENTS,
        outage,
        gap,
    };
    let mut rounds = Vec::new();
    let crash = |kind, nodes| FaultSpec::new(kind, Selector::Nodes(nodes));
    if Crash::harshest(plan).is_some() {
        rounds.push(round(crash(&KILL, target)));
        let (down, start) = restart_times(trace);
        let last = NodeSelector::Named(Vec::from_iter(base.servers().pop()));
        rounds.push(Round {
            outage: round_up(down).min(MAX_DOWNTIME).max(outage),
            gap: round_up(start + CATCH_UP),
            ..round(crash(&KILL, last))
        });
    }
    if Crash::harshest(plan) >= Some(Crash::PowerLoss) {
        // After a blackout, the election follows the restart.
        rounds.push(Round {
            outage: BLACKOUT,
            gap: outage + gap - BLACKOUT,
            ..round(crash(&POWER_OFF, NodeSelector::Servers))
        });
    }
    if plan
        .faults
        .iter()
        .any(|it| matches!(it.spec.on, Selector::Partition(_)))
    {
        let spec = FaultSpec::new(&PARTITION, Selector::Partition(Partition::Groups(sides)));
        rounds.push(Round {
            clients_per_server: PARTITION_CLIENTS,
            ..round(spec)
        });
    }
    let candidate = |round: Round| {
        let Round {
            spec,
            clients_per_server,
            outage,
            gap,
        } = round;
        let length = |rounds| LEAD_IN + (outage + gap) * rounds - gap + TAIL;
        let end = longest.clamp(length(MIN_ROUNDS), length(MAX_ROUNDS));
        let what = format!("only `{spec}`, repeated");
        let fault = Fault {
            at: LEAD_IN,
            when: None,
            every: None,
            times: 1,
            lasts: Some(outage),
            spec,
            ..plan.faults.first()?.clone()
        };
        let few = with_loads(&with_traffic_until(&base, end), |load| {
            load.clients = load
                .clients
                .min(clients_per_server * u32::from(FEW_SERVERS))
        });
        Some(Candidate {
            what,
            plan: repeated(&few, &[fault], gap, end)?,
            weight: WEIGHT,
            is_smaller: true,
            extra_seeds: 1,
        })
    };
    rounds.into_iter().filter_map(candidate).collect()
}

/// The median time from a fault to a change of leader. In a dense plan the nearest fault may not be the cause, so it is at least half
/// of the faults' median duration.
fn failover_time(trace: &Trace) -> Duration {
    let elections = trace
        .leader_changes()
        .into_iter()
        .filter_map(|at| Some(at - trace.firings.iter().rfind(|it| it.at < at)?.at));
    let faults = trace
        .firings
        .iter()
        .filter_map(|it| it.healed?.checked_sub(it.at));
    median(elections.collect())
        .max(median(faults.collect()).map(|it| it / 2))
        .unwrap_or_default()
}

/// The longest downtime of a server, and the median time that a restart took. Other faults delay some restarts.
fn restart_times(trace: &Trace) -> (Duration, Duration) {
    let restarts = trace.firings.iter().filter(|it| !it.ready.is_zero());
    let down = restarts
        .clone()
        .filter_map(|it| it.healed?.checked_sub(it.at))
        .max();
    let start = median(restarts.map(|it| it.ready).collect());
    (down.unwrap_or_default(), start.unwrap_or_default())
}

fn median(mut times: Vec<Duration>) -> Option<Duration> {
    times.sort();
    times.get(times.len().saturating_sub(1) / 2).copied()
}
