//! Dry run: lists what a run would do, without a cluster.

use std::time::Duration;

use paxosctl_judge::OrderBy;
use paxosctl_tables::host::HostFault;

use super::{ClusterView, ResolvedTarget, injection_rng, resolve_in, timeline};
use crate::fault::{FaultEffect, FaultSpec, NodeSelector};
use crate::history::FaultStep;
use crate::name;
use crate::plan::{Burst, Fault, Plan, TrafficAction};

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

/// Lists traffic and faults in time order. Selectors that depend on the cluster's state stay unresolved; random
/// selectors are resolved as in a run with all servers up.
pub fn dry_run(plan: &Plan, seed: u64) -> Vec<DryRunRow> {
    let mut rows: Vec<DryRunRow> = plan
        .traffic
        .iter()
        .map(|traffic| {
            let (subject, action) = traffic_text(&traffic.what);
            DryRunRow {
                at: traffic.at,
                line: traffic.line,
                subject,
                action,
                on: String::new(),
            }
        })
        .collect();
    let view = ClusterView::from_plan(plan);
    let layout = plan.layout();
    for step in timeline(plan).steps {
        let fault = &plan.faults[step.fault];
        let mut subject = fault.id.clone();
        if fault.times > 1 {
            subject = format!("{subject} ({} of {})", step.firing, fault.times);
        }
        let mut rng = injection_rng(seed, &fault.id, step.firing);
        let (action, on) = match step.step {
            FaultStep::Break => {
                let on = match resolve_in(
                    &fault.spec,
                    &view,
                    &layout,
                    &mut |query| Err(query.unknown()),
                    &mut rng,
                ) {
                    Ok(resolved) => resolved_text(&fault.spec, &resolved),
                    Err(_) => "resolved when it fires".to_owned(),
                };
                (fault.spec.to_string(), on)
            }
            FaultStep::Heal => (heal_text(fault).to_owned(), String::new()),
        };
        rows.push(DryRunRow {
            at: step.at,
            line: fault.line,
            subject,
            action,
            on,
        });
    }
    rows.order_by(|row| row.at);
    rows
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
        FaultEffect::Machine(host_fault) if host_fault.is_fatal() => "heal the disk and restart",
        FaultEffect::Machine(_) => "heal the disk",
        FaultEffect::Modes => "end the mode",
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
