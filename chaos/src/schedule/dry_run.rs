//! Dry run: lists what a run would do, without a cluster.

use std::time::Duration;

use paxosctl_faults::host::{AddressFault, HostFault};
use paxosctl_judge::OrderBy;

use super::order::{self, Stage, Step};
use super::{
    ClusterView, ResolvedTarget, TimelineStep, fault_steps, injection_rng, resolve_in, timeline,
};
use crate::fault::{CallFault, FaultEffect, FaultSpec, NodeSelector};
use crate::name;
use crate::plan::{Burst, Fault, Plan, TrafficAction, is_foreground_action};
use crate::saved::history::FaultStep;
use crate::under_test::{ACTION_TIMEOUT, ServerQuery};

/// A row with more than `MAX_LINKS` links shows only the first `SAMPLE_LINKS`: 50 servers have 2,450 links.
const MAX_LINKS: usize = 100;
const SAMPLE_LINKS: usize = 6;

/// One row of the dry-run timeline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DryRunRow {
    pub at: Duration,
    /// Line in the plan file.
    pub line: usize,
    /// The client, the load, or the fault's id.
    pub subject: String,
    /// The action as written in the plan.
    pub action: String,
    /// The affected nodes or links; empty for traffic.
    pub on: String,
}

/// A row of the dry run, with what its step depends on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForeseenStep {
    pub row: DryRunRow,
    /// Whether its time counts from the event of a trigger.
    pub is_triggered: bool,
    /// What it may wait for, besides its trigger.
    pub waits: Vec<String>,
}

/// The rows of the [`foreseen_steps`] that have no trigger.
pub fn dry_run(plan: &Plan, seed: u64) -> Vec<DryRunRow> {
    let steps = foreseen_steps(plan, seed).into_iter();
    steps
        .filter(|step| !step.is_triggered)
        .map(|step| step.row)
        .collect()
}

/// Lists traffic and faults in time order, and then the faults with a trigger. Selectors that depend on the cluster's state
/// stay unresolved; random selectors are resolved as in a run with all servers up.
pub fn foreseen_steps(plan: &Plan, seed: u64) -> Vec<ForeseenStep> {
    let traffic = plan.traffic.iter().map(|traffic| {
        let (subject, action) = traffic_text(&traffic.what);
        let follows = matches!(traffic.what, TrafficAction::Do { follows: true, .. });
        ForeseenStep {
            row: DryRunRow {
                at: traffic.at,
                line: traffic.line,
                subject,
                action,
                on: String::new(),
            },
            is_triggered: false,
            waits: Vec::from_iter(follows.then(|| "the previous operation".to_owned())),
        }
    });
    let mut rows = Vec::from_iter(traffic);
    let (view, layout) = (ClusterView::from_plan(plan), plan.layout());
    let mut slow_steps = Vec::new();
    for step in timeline(plan)
        .steps
        .into_iter()
        .chain(triggered_steps(plan))
    {
        let fault = &plan.faults[step.fault];
        let mut subject = fault.id.clone();
        if fault.rearms() {
            subject = format!("{subject} (up to {} times)", fault.times);
        } else if fault.times > 1 {
            subject = format!("{subject} ({} of {})", step.firing, fault.times);
        }
        let mut rng = injection_rng(seed, &fault.id, step.firing);
        let mut locate = |query: &_| Err(ServerQuery::unknown(query));
        let resolved = resolve_in(&fault.spec, &view, &layout, &mut locate, &mut rng);
        let is_heal = step.step == FaultStep::Heal;
        let nodes = match &resolved {
            Ok(ResolvedTarget::Nodes(nodes)) if !fault.spec.effect().has_rules() => nodes.clone(),
            _ => Vec::new(),
        };
        let own = Step {
            fault,
            is_heal,
            nodes: &nodes,
        };
        let mut waits = Vec::from_iter(awaited_step(plan, own, step.at, &slow_steps));
        let (mut action, on) = match resolved {
            _ if is_heal => (heal_text(fault).to_owned(), String::new()),
            Ok(resolved) => (
                fault.spec.to_string(),
                resolved_text(&fault.spec, &resolved),
            ),
            Err(_) => {
                waits.extend((!fault.spec.on.uses_trigger()).then(|| "its target".to_owned()));
                (fault.spec.to_string(), "resolved when it fires".to_owned())
            }
        };
        if !is_heal && let Some(trigger) = &fault.when {
            action = format!("{action}, when {trigger}");
        }
        let is_slow = fault.spec.effect().is_maintenance() && !is_heal;
        slow_steps.extend(is_slow.then_some((step.at, fault, nodes)));
        rows.push(ForeseenStep {
            row: DryRunRow {
                at: step.at,
                line: fault.line,
                subject,
                action,
                on,
            },
            is_triggered: fault.when.is_some(),
            waits,
        });
    }
    rows.order_by(|step| {
        if step.is_triggered {
            Duration::MAX
        } else {
            step.row.at
        }
    });
    rows
}

/// The steps of the faults with a trigger, with their times since its event.
fn triggered_steps(plan: &Plan) -> impl Iterator<Item = TimelineStep> {
    let triggered = plan
        .faults
        .iter()
        .enumerate()
        .filter(|(_, fault)| fault.when.is_some());
    triggered.flat_map(|(index, fault)| {
        let last = if fault.rearms() { 1 } else { fault.times };
        (1..=last).flat_map(move |number| fault_steps(index, fault, number))
    })
}

/// Describes the latest of the `slow_steps`, each with its time and its nodes, that may still hold this step up.
fn awaited_step(
    plan: &Plan,
    step: Step,
    at: Duration,
    slow_steps: &[(Duration, &Fault, Vec<String>)],
) -> Option<String> {
    let grace_period = plan.system.longest_grace_period();
    slow_steps
        .iter()
        .rev()
        .find_map(|(begins_at, fault, nodes)| {
            let is_after_heal = step.fault.when.is_none()
                && fault.lasts.is_some_and(|lasts| *begins_at + lasts <= at);
            let (stage, name, limit) = match fault.spec.effect() {
                _ if is_foreground_action(plan, fault) => {
                    (Stage::InProgress, "action", ACTION_TIMEOUT)
                }
                FaultEffect::Step(_) | FaultEffect::Members(_) => {
                    let is_queued = !step.is_heal
                        && plan.changes_members(fault)
                        && plan.changes_members(step.fault);
                    return is_queued.then(|| format!("the membership change of {}", fault.id));
                }
                // The step waits for the restart, which waits for the shutdown.
                _ if is_after_heal => (Stage::InProgress, "shutdown", grace_period),
                _ => (Stage::Shutdown, "shutdown", grace_period),
            };
            let other = Step {
                fault,
                is_heal: false,
                nodes,
            };
            order::dependency(plan, step, other, stage)?;
            // The time of a trigger is unknown.
            let is_near = step.fault.when.is_some() || at < *begins_at + limit;
            is_near.then(|| format!("the {name} of {}", fault.id))
        })
}

fn heal_text(fault: &Fault) -> &'static str {
    match fault.spec.effect() {
        FaultEffect::Kill
        | FaultEffect::Stop
        | FaultEffect::Restart
        | FaultEffect::Upgrade(_)
        | FaultEffect::Damage(_) => "restart",
        FaultEffect::Pause => "resume",
        FaultEffect::Links(_) => "heal the links",
        FaultEffect::Machine(HostFault::Clock { .. }) => "restore the clock",
        FaultEffect::Machine(HostFault::Address(AddressFault::Change)) => "restart",
        FaultEffect::Machine(HostFault::Address(_)) => "restore the lookups",
        FaultEffect::Machine(host_fault) if host_fault.is_fatal() => "heal the disk and restart",
        FaultEffect::Machine(_) => "heal the disk",
        FaultEffect::Modes => "end the mode",
        FaultEffect::Call(CallFault::Hold) => "release the call",
        FaultEffect::Call(_) => "reset the connection",
        FaultEffect::Responses(_) => "end the responses",
        FaultEffect::Step(_) => "add the server again",
        FaultEffect::Members(_) => "",
    }
}

fn traffic_text(traffic: &TrafficAction) -> (String, String) {
    match traffic {
        TrafficAction::Do {
            client,
            operation,
            sees,
            ..
        } => {
            let mut action = operation.to_string();
            if let Some(sees) = sees {
                action = format!("{action}, sees {sees}");
            }
            (client.clone(), action)
        }
        TrafficAction::Say {
            client,
            text,
            seen_by,
            within,
            learned,
        } => {
            let mut action = format!("sends {text:?}");
            if !seen_by.is_empty() {
                action = format!("{action}, seen by {}", seen_by.join(", "));
            }
            if let Some(within) = within {
                action = format!("{action} within {within:?}");
            }
            for expectation in learned {
                action = format!("{action}, {expectation}");
            }
            (client.clone(), action)
        }
        TrafficAction::Join { client } => (client.clone(), "joins".to_owned()),
        TrafficAction::Leave { client } => (client.clone(), "leaves".to_owned()),
        TrafficAction::Read { client } => (client.clone(), "reads".to_owned()),
        TrafficAction::Load { name, load } => {
            let mut rate = match (load.rate, load.burst) {
                (Some(rate), _) => format!("{rate} operations/s"),
                (None, Some(_)) => "bursts".to_owned(),
                (None, None) => "closed loop".to_owned(),
            };
            if let Some(Burst { of, every_ms }) = load.burst {
                rate = format!("{rate}, bursts of {of} every {every_ms} ms");
            }
            let mut action = format!("{} sessions for {:?}, {rate}", load.clients, load.lasts);
            if let Some(work) = &load.work {
                action = format!("{action}, {work}");
            }
            match load.bytes {
                (0, 0) => {}
                (min, max) if min == max => action = format!("{action}, {max} bytes"),
                (min, max) => action = format!("{action}, {min} to {max} bytes"),
            }
            (name.clone(), action)
        }
    }
}

fn resolved_text(spec: &FaultSpec, resolved: &ResolvedTarget) -> String {
    let is_random = matches!(spec.nodes(), Some(NodeSelector::Random(_)));
    match resolved {
        ResolvedTarget::Nodes(nodes) if is_random => format!("{}, if up", nodes.join(", ")),
        ResolvedTarget::Nodes(nodes) => nodes.join(", "),
        ResolvedTarget::Links(links) if links.len() > MAX_LINKS => {
            let first = link_names(&links[..SAMPLE_LINKS]).join(", ");
            format!("{first} and {} more", links.len() - SAMPLE_LINKS)
        }
        ResolvedTarget::Links(links) => link_names(links).join(", "),
        ResolvedTarget::Modes(modes) => {
            let servers: Vec<&str> = modes.iter().map(|(server, _)| server.as_str()).collect();
            servers.join(", ")
        }
    }
}

/// `s1->s2` for each link.
pub fn link_names(links: &[(String, String)]) -> Vec<String> {
    links
        .iter()
        .map(|(from, to)| name::link(from, to))
        .collect()
}
