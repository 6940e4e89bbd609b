//! `heal` and `resume`.

use paxosctl_engine::fault::NodeSelector;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::pause::PAUSE;

use super::apply::restrict_to_own_nodes;
use super::handle::ClusterHandle;
use super::outcome::Outcome;
use super::ready::await_ready;
use crate::cli::{FaultOptions, HealArgs};
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::state::{Clusters, RawFault};
use crate::supervisor::{HealScope, Request};

/// Resumes paused nodes.
pub fn resume(clusters: &Clusters, on: &str, options: &FaultOptions) -> Result<Exit, Failure> {
    Outcome::of(options.json, |outcome| {
        let interrupt = Interrupt::install()?;
        let mut session = ClusterHandle::open(clusters, &options.on, &interrupt)?;
        let view = session.view()?;
        // `resume` accepts the same selectors as `pause`, so parse it as that fault.
        let raw = RawFault::new(PAUSE.name, session.with_server_names(on));
        let fault = session.parse_fault(&raw, None, &view)?;
        let Some(target) = fault.spec.nodes() else {
            return Err(Failure::Usage(format!("`{on}` does not select nodes")));
        };
        let description = format!("resume {target}");
        let mut nodes = match session.resolve(&fault, &view, 0)? {
            Ok(resolved) => restrict_to_own_nodes(&session, &fault.spec, resolved)?.names(),
            Err(reason) => return Ok(outcome.unresolved(&description, &reason.0)),
        };
        // A group selector means only its paused nodes.
        if !matches!(target, NodeSelector::Named(_))
            && nodes.iter().any(|node| view.paused.contains(node))
        {
            nodes.retain(|node| view.paused.contains(node));
        }
        outcome.targets.clone_from(&nodes);
        outcome.add(session.report(&Request::Resume { description, nodes })?)?;
        Ok(outcome.require_change())
    })
}

/// Resumes paused nodes, removes link, disk and clock faults, and starts the nodes that faults keep down.
pub fn heal(clusters: &Clusters, args: &HealArgs) -> Result<Exit, Failure> {
    Outcome::of(args.options.json, |outcome| {
        let interrupt = Interrupt::install()?;
        let mut session = ClusterHandle::open(clusters, &args.options.on, &interrupt)?;
        let scope = match (args.id, args.targets.join(",").as_str()) {
            (Some(id), _) => HealScope::Fault(id),
            (None, "" | "all") => HealScope::All,
            (None, on) => match select_nodes(&mut session, on)? {
                Ok(nodes) => {
                    outcome.targets.clone_from(&nodes);
                    HealScope::Nodes(nodes)
                }
                Err(reason) => return Ok(outcome.unresolved(&format!("heal {on}"), &reason)),
            },
        };
        outcome.add(session.report(&Request::Heal(scope))?)?;
        if args.wait {
            outcome.missing = await_ready(&mut session, args.timeout, &interrupt)?;
        }
        if outcome.missing.is_empty() {
            return Ok(Exit::Success);
        }
        let faults = session.supervisor.status()?.faults.into_iter();
        let faults = faults.map(|fault| {
            format!(
                "\n  = note: {} is still in force: {}",
                fault.id, fault.description
            )
        });
        Err(Failure::Cluster(format!(
            "the cluster is not ready after {:?}:\n  {}{}",
            args.timeout,
            outcome.missing.join("\n  "),
            String::from_iter(faults)
        )))
    })
}

/// Resolves the selector of `heal`. The inner error is the reason why it matches no node at the moment.
fn select_nodes(
    session: &mut ClusterHandle,
    on: &str,
) -> Result<Result<Vec<String>, String>, Failure> {
    let mut view = session.view()?;
    let raw = RawFault::new(KILL.name, session.with_server_names(on));
    let fault = session.parse_fault(&raw, None, &view)?;
    // A group such as `followers` includes its nodes that are down or paused.
    view.down.clear();
    view.paused.clear();
    let resolved = session.resolve(&fault, &view, 0)?;
    Ok(resolved
        .map(|nodes| nodes.names())
        .map_err(|reason| reason.to_string()))
}
