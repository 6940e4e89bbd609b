//! Milder versions of a plan: weaker crashes, and fewer clients, keys and servers. What a plan does not need misleads its reader.

use super::candidates::Candidate;
use crate::shrink::servers::with_servers;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::power_off::POWER_OFF;
use paxosctl_engine::fault::torn_write::TORN_WRITE;
use paxosctl_engine::fault::{DiskDamage, FaultEffect, FaultSpec, UnsyncedPolicy};
use paxosctl_engine::plan::{Fault, Load, Plan, TrafficAction};
use paxosctl_engine::workload::{ModelExt, Readback};

/// The smallest cluster that tolerates a failure.
pub(super) const FEW_SERVERS: u16 = 3;

/// The ways to crash a server, from the mildest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Crash {
    Kill,
    PowerLoss,
    /// A torn write, or a power loss that keeps some unsynced data.
    PartialWrite,
}

impl Crash {
    fn of(fault: &Fault) -> Option<Crash> {
        match fault.spec.effect() {
            FaultEffect::Kill => Some(Crash::Kill),
            FaultEffect::Damage(DiskDamage::PowerLoss {
                keep: UnsyncedPolicy::None,
            }) => Some(Crash::PowerLoss),
            FaultEffect::Damage(DiskDamage::PowerLoss { .. }) => Some(Crash::PartialWrite),
            _ => (*fault.spec.kind == TORN_WRITE).then_some(Crash::PartialWrite),
        }
    }

    pub fn harshest(plan: &Plan) -> Option<Crash> {
        plan.faults.iter().filter_map(Crash::of).max()
    }

    /// The plan with this crash in place of each harsher one.
    pub fn limit(self, plan: &Plan) -> Plan {
        let mut plan = plan.clone();
        plan.faults.iter_mut().for_each(|fault| self.soften(fault));
        plan
    }

    fn soften(self, fault: &mut Fault) {
        if Crash::of(fault) > Some(self) {
            fault.spec = FaultSpec::new(
                if self == Crash::Kill {
                    &KILL
                } else {
                    &POWER_OFF
                },
                fault.spec.on.clone(),
            );
        }
    }
}

/// A measure that each candidate of this module lowers, on the logarithmic scale of a plan's utility.
pub(super) fn harshness(plan: &Plan) -> f64 {
    let level = |crash: Crash| f64::from(crash as u8);
    let crashes: f64 = plan.faults.iter().filter_map(Crash::of).map(level).sum();
    let (mut clients, mut keys) = (0, 1);
    for traffic in &plan.traffic {
        if let TrafficAction::Load { load, .. } = &traffic.what {
            clients += load.clients;
            keys = keys.max(load.work.as_ref().map_or(1, |it| it.keys));
        }
    }
    0.3 * Crash::harshest(plan).map_or(0.0, level)
        + 0.2 * crashes.ln_1p()
        + 0.15 * f64::from(clients).ln_1p()
        + 0.1 * f64::from(keys).ln()
        + 0.1 * f64::from(plan.cluster.servers)
}

pub(super) fn with_loads(plan: &Plan, change: impl Fn(&mut Load)) -> Plan {
    let mut plan = plan.clone();
    for traffic in &mut plan.traffic {
        if let TrafficAction::Load { load, .. } = &mut traffic.what {
            change(load);
        }
    }
    plan
}

/// `is_small` says whether the plan has so few faults that details are worth runs.
pub(super) fn candidates(plan: &Plan, is_small: bool) -> Vec<Candidate> {
    let mut all = vec![
        (
            "with `kill` for every crash".to_owned(),
            5.0,
            Crash::Kill.limit(plan),
        ),
        (
            "without partial writes".to_owned(),
            2.5,
            Crash::PowerLoss.limit(plan),
        ),
    ];
    for (index, fault) in plan.faults.iter().enumerate().filter(|_| is_small) {
        let mut milder = plan.clone();
        Crash::Kill.soften(&mut milder.faults[index]);
        all.push((format!("with `kill` for {}", fault.id), 1.0, milder));
    }
    let weight = if is_small { 2.0 } else { 0.5 };
    // Clients are spread over the servers, so with fewer a damaged replica may never be read.
    let servers = u32::from(plan.cluster.servers);
    all.push((
        "with one client per server".to_owned(),
        weight,
        with_loads(plan, |load| load.clients = load.clients.min(servers)),
    ));
    all.push((
        "with half of the clients".to_owned(),
        weight / 3.0,
        with_loads(plan, |load| {
            load.clients = load.clients.min(servers).max(load.clients / 2)
        }),
    ));
    // After a crash, only a register that is not overwritten shows that nothing was lost. Without one, a corrected system cannot pass.
    if plan.workload.spec().readback != Readback::Key
        || !plan
            .faults
            .iter()
            .any(|it| it.spec.kind.may_lose_data || Crash::of(it).is_some())
    {
        all.push((
            "with one key".to_owned(),
            weight / 2.0,
            with_loads(plan, |load| {
                load.work
                    .iter_mut()
                    .for_each(|it| (it.keys, it.zipf) = (1, None))
            }),
        ));
    }
    if plan.cluster.servers > FEW_SERVERS && !plan.layout().is_structured {
        all.push((
            format!("with {FEW_SERVERS} servers"),
            weight,
            with_servers(plan, FEW_SERVERS),
        ));
    }
    all.retain(|(.., milder)| harshness(milder) < harshness(plan));
    all.into_iter()
        .map(|(what, weight, plan)| Candidate {
            what,
            plan,
            weight,
            is_smaller: true,
            extra_seeds: 0,
        })
        .collect()
}
