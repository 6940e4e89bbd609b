//! The workload that runs while the disks are recorded.

use std::path::Path;
use std::time::Duration;

use paxosctl_engine::fault::{FaultEffect, HealPolicy};
use paxosctl_engine::plan::{
    Cluster, DiskKind, Expect, Fault, Plan, Requirement, Traffic, TrafficAction, parse,
};
use paxosctl_engine::system::{Claim, Description};
use paxosctl_engine::workload::{Model, OpKind, OpMix};

use super::length::{add_idle_tail, extend_loads, load_end, outlasting};

/// Length of the plan's prefix that is recorded.
const MAX_DURATION: Duration = Duration::from_secs(5);
/// The limit for a plan without faults whose loads have rates, which may be written for a system that starts slowly.
const MAX_LOAD_DURATION: Duration = Duration::from_secs(60);
/// Extra load time with several servers, which must elect a leader and serve again before the clients leave.
const ELECTION_MARGIN: Duration = Duration::from_secs(5);
/// Time allowed for the servers to become ready again at the end.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);

/// A graceful stop writes different data from a kill, so both occur, each followed by a restart. Only one server is
/// stopped gracefully: the last of several would wait for a successor as leader.
const DEFAULT_PLAN: &str = "version: 1
cluster: {servers: 1}
traffic: [{at: 0s, for: 5s, load: {clients: 2, rate: 20/s}}]
faults:
  - {when: {acked: 15}, stop: s1, restart_after: 200ms}
  - {at: 3500ms, kill: all, restart_after: 200ms}
";

/// The plan for recording a system's disks: the given plan's settings, workload and load, on `servers` servers or the
/// minimum number.
///
/// Only process faults and operator steps are kept. If there are none, servers are stopped once and killed once. Only
/// the steps remain for a system that may lose writes when its process ends.
pub fn recording_plan(plan: Plan, servers: Option<u16>) -> Plan {
    let description = plan.system.description();
    let min_servers = description.map_or(1, |description| match description.server_count() {
        Some(count) if !description.roles().is_empty() => count,
        Some(count) => count.max(description.crash.servers),
        None if description.check_size(description.crash.servers).is_ok() => {
            description.crash.servers
        }
        None => description.default_size(),
    });
    let servers = servers.unwrap_or(min_servers);
    let ready_within =
        description.and_then(|known| known.server_specs().map(|spec| spec.ready_within).max());
    // A power cut ends every session, so session guarantees do not apply.
    let claims = match Claim::for_plan(&plan) {
        Claim::Ordered(_) => Some(Claim::Durable),
        _ => plan.claims,
    };
    let may_lose = description.map_or(Duration::ZERO, |known| known.crash.may_lose);
    let duration = recording_duration(&plan);
    let begins = |at: Duration| at < duration;
    let mut traffic: Vec<Traffic> = plan.traffic.into_iter().collect();
    traffic
        .retain(|traffic| begins(traffic.at) && matches!(traffic.what, TrafficAction::Load { .. }));
    for traffic in &mut traffic {
        if let TrafficAction::Load { load, .. } = &mut traffic.what {
            load.lasts = load.lasts.min(duration - traffic.at);
        }
    }
    if traffic.is_empty() {
        traffic = default_traffic(plan.workload, description);
    }
    for traffic in traffic.iter_mut().filter(|_| servers > 1) {
        if let TrafficAction::Load { load, .. } = &mut traffic.what {
            load.lasts += ELECTION_MARGIN;
        }
    }
    let mut faults: Vec<Fault> = plan.faults.into_iter().collect();
    faults.retain(|fault| {
        let effect = fault.spec.effect();
        let is_process_fault = matches!(
            effect,
            FaultEffect::Step(_) | FaultEffect::Restart | FaultEffect::Kill | FaultEffect::Stop
        );
        // A crash state must have all servers as members.
        let changes_members = match (&effect, plan.system.description()) {
            (FaultEffect::Step(action), Some(system)) => {
                system.operator.membership(action).is_some()
            }
            _ => false,
        };
        is_process_fault && !changes_members && begins(fault.at) && fault.when.is_none()
    });
    if faults.is_empty() {
        faults = default_plan().faults;
        for fault in &mut faults {
            fault.at = fault.at.mul_f64(duration.div_duration_f64(MAX_DURATION));
        }
    }
    if plan
        .system
        .description()
        .is_some_and(|system| system.may_lose_in_kill())
    {
        faults.retain(|fault| matches!(fault.spec.effect(), FaultEffect::Step(_)));
    }
    for fault in &mut faults {
        // No node may be down when the recording ends.
        if fault.spec.effect().heal_policy() == HealPolicy::StartsAgain {
            fault.lasts.get_or_insert(Duration::from_millis(10));
        }
    }
    // The faults serve to record shutdown and recovery, and a restart may fall between two operations.
    let mut expect = Expect::default();
    expect.traffic.during = Some(0);
    let mut recording = Plan {
        claims,
        cluster: Cluster {
            servers,
            clients: Vec::new(),
            own_servers: Default::default(),
            disk: Some(DiskKind::Breakable),
            ..plan.cluster
        },
        traffic,
        faults,
        random: Vec::new(),
        expect,
        settle: (plan.settle.max(SETTLE_TIMEOUT)).max(ready_within.unwrap_or_default()),
        ..plan
    };
    // Events are required of plans and searches, whose faults can cause them.
    if !recording.required_events().is_empty() {
        recording.events.own.required.clear();
        recording.events.requirement = Requirement::Waived;
    }
    add_idle_tail(&mut recording);
    if let Some(end) = outlasting(may_lose, Duration::ZERO) {
        extend_loads(&mut recording, end);
    }
    recording
}

/// Postpones the default kill, which can meet the downtime of the default stop. Returns `false` for a user's faults.
pub(crate) fn postpone_kill(plan: &mut Plan, delay: Duration) -> bool {
    // A user's triggers are never recorded.
    let is_default = plan.faults.iter().any(|fault| fault.when.is_some());
    let is_postponed = is_default && extend_loads(plan, load_end(plan) + delay);
    for fault in plan
        .faults
        .iter_mut()
        .filter(|fault| is_postponed && fault.when.is_none())
    {
        fault.at += delay;
    }
    is_postponed
}

/// Length of the plan's prefix to run.
fn recording_duration(plan: &Plan) -> Duration {
    if !plan.faults.is_empty() || !plan.random.is_empty() {
        return MAX_DURATION;
    }
    let mut last = MAX_DURATION;
    for traffic in &plan.traffic {
        match &traffic.what {
            // Without a rate limit, five seconds give more crash states than can be tried.
            TrafficAction::Load { load, .. } if load.rate.is_none() => return MAX_DURATION,
            TrafficAction::Load { load, .. } => last = last.max(traffic.at + load.lasts),
            _ => {}
        }
    }
    last.min(MAX_LOAD_DURATION)
}

/// The default load, with deletions if the description declares them.
fn default_traffic(workload: Model, description: Option<&Description>) -> Vec<Traffic> {
    let mut traffic = default_plan().traffic;
    let Some(deletion) = description.and_then(|it| it.declared_deletion(workload)) else {
        return traffic;
    };
    let weight = |kind| {
        if matches!(kind, OpKind::Write | OpKind::Add) {
            2
        } else {
            1
        }
    };
    let kinds = workload.functions().iter().copied().chain([deletion]);
    // Few keys, so that a short load deletes keys that it has written.
    let keys = if workload.has_keys() { 5 } else { 1 };
    let work = OpMix::new(keys, kinds.map(|kind| (kind, weight(kind))).collect());
    for traffic in &mut traffic {
        if let TrafficAction::Load { load, .. } = &mut traffic.what {
            load.work = Some(work.clone());
        }
    }
    traffic
}

/// Default traffic and faults, for a plan that has none.
fn default_plan() -> Plan {
    let mut plan = parse(Path::new("crash.yaml"), DEFAULT_PLAN).expect("a sound plan");
    for traffic in &mut plan.traffic {
        if let TrafficAction::Load { load, .. } = &mut traffic.what {
            // The default payload sizes are the chat's, which are larger.
            load.bytes = (0, 0);
        }
    }
    plan
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_kill_is_postponed() {
        let (mut plan, delay) = (default_plan(), Duration::from_secs(3));
        assert!(postpone_kill(&mut plan, delay));
        assert_eq!(plan.faults[1].at, Duration::from_millis(6500));
        assert_eq!(load_end(&plan), Duration::from_secs(8));
        plan.faults.remove(0);
        assert!(!postpone_kill(&mut plan, delay));
    }
}
