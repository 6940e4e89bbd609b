//! Injects a manual fault into a running cluster.

use std::thread;
use std::time::Duration;

use paxosctl_engine::fault::{FaultEffect, FaultKind, FaultSpec, NodeSelector, SelectorKind};
use paxosctl_engine::name;
use paxosctl_engine::plan::Fault;
use paxosctl_engine::run::{rules, shell_quote};
use paxosctl_engine::schedule::{ClusterView, ResolvedTarget};
use paxosctl_engine::system::Description;
use paxosctl_faults::ServerId;
use paxosctl_faults::link::{Rule, Side};
use paxosctl_text::message;

use super::disks::{await_crashes, require_disk_support};
use super::handle::ClusterHandle;
use super::outcome::Outcome;
use crate::backend::common::programs::missing_replacement;
use crate::cli::{FaultOptions, link_hint, quoting_hint};
use crate::clock::monotonic;
use crate::exit::{Exit, Failure};
use crate::images::{local, without_digest};
use crate::interrupt::Interrupt;
use crate::output::note;
use crate::randomness::default_seed;
use crate::state::{Clusters, FaultId, RawFault};
use crate::supervisor::{
    ACTION_TIMEOUT, Connection, FaultAction, FaultRequest, HealScope, INTERRUPT_GRACE, Report,
    Request, Response,
};

/// Time allowed for a selector to resolve, as in a run: a leader election may be in progress.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A request to inject one fault.
#[derive(Debug)]
pub struct InjectRequest {
    pub fault: RawFault,
    /// The plan key for the duration (`for` or `restart_after`), and its value.
    pub duration: Option<(&'static str, String)>,
    pub options: FaultOptions,
    pub clusters: Clusters,
}

/// Injects the fault and returns once its effect is observed, or, if it has a duration, once it is healed.
pub fn inject_fault(request: &InjectRequest) -> Result<Exit, Failure> {
    Outcome::of(request.options.json, |outcome| {
        require_link(&request.fault)?;
        let interrupt = Interrupt::install()?;
        let mut session = ClusterHandle::open(&request.clusters, &request.options.on, &interrupt)?;
        let Some(fault) = prepare(&mut session, request, &interrupt, outcome)? else {
            return Ok(Exit::Inconclusive);
        };
        let (lasts, effect) = (fault.lasts, fault.action.effect());
        interrupt.check()?;
        let timeout = ACTION_TIMEOUT + session.beginning.system().longest_grace_period();
        let id = submit(&mut session.supervisor, fault, outcome)?;
        if let (Some(lasts), Some((_, length))) = (lasts, &request.duration) {
            let waited = await_heal(
                &mut session.supervisor,
                id,
                (lasts, length),
                timeout,
                outcome,
            );
            if let Err(Failure::Interrupted { .. }) = waited {
                // The first connection still waits for the timer.
                session.supervisor =
                    Connection::open(&request.clusters, &session.cluster, &interrupt)?;
                outcome.id = Some(id);
                let report = session.report(&Request::Heal(HealScope::Fault(id)));
                if let Err(Failure::Interrupted { .. }) = report {
                    outcome.note(format!("the heal of {id} goes on in the background"));
                }
                outcome.add(report?)?;
            }
            return waited;
        }
        let report = next_report(&mut session.supervisor, timeout, INTERRUPT_GRACE);
        let report = report.inspect_err(|failure| outcome.leave_running(id, failure))?;
        let exit = outcome.add_injection(id, report)?;
        if let (Exit::Success, Some(FaultEffect::Machine(host_fault))) = (exit, effect)
            && host_fault.is_fatal()
        {
            await_crashes(&mut session, id, host_fault, &interrupt, outcome)?;
        }
        Ok(exit)
    })
}

/// Hands a fault to the supervisor, which injects it whatever becomes of this command.
pub(super) fn submit(
    supervisor: &mut Connection,
    fault: FaultRequest,
    outcome: &mut Outcome,
) -> Result<FaultId, Failure> {
    outcome.targets = fault.action.targets();
    match supervisor.request(&Request::Inject(Box::new(fault)))? {
        Response::Accepted(id) => Ok(id),
        _ => Err(supervisor.unexpected_response()),
    }
}

fn next_report(
    supervisor: &mut Connection,
    timeout: Duration,
    grace: Duration,
) -> Result<Report, Failure> {
    match supervisor.receive(timeout, grace)? {
        Some(Response::Done(report)) => Ok(report),
        Some(_) => Err(supervisor.unexpected_response()),
        None => Err(supervisor.timed_out()),
    }
}

/// Waits for the injection of a timed fault and for its end. `length` is the duration as the user wrote it.
fn await_heal(
    supervisor: &mut Connection,
    id: FaultId,
    (lasts, length): (Duration, &str),
    timeout: Duration,
    outcome: &mut Outcome,
) -> Result<Exit, Failure> {
    let report = next_report(supervisor, timeout, Duration::ZERO)?;
    let exit = outcome.add_injection(id, report)?;
    if exit == Exit::Success {
        note(&format!("healing in {length}; Ctrl-C heals it now"));
        let timeout = lasts.saturating_add(timeout);
        outcome.add(next_report(supervisor, timeout, Duration::ZERO)?)?;
    }
    Ok(exit)
}

/// # Errors
/// The shell took the `>` of an unquoted `s1->s2` for a redirection, and passed only `s1-`; or a link fault names only
/// one end.
fn require_link(fault: &RawFault) -> Result<(), Failure> {
    let is_in_target = |c: char| c.is_alphanumeric() || ",.()_-".contains(c);
    let is_one_end = !fault.on.is_empty() && fault.on.chars().all(is_in_target);
    let takes_arrow =
        |kind: &&FaultKind| matches!(kind.target, SelectorKind::Links | SelectorKind::Groups);
    match fault.fault_kind().filter(takes_arrow) {
        Some(kind) if fault.on.ends_with('-') && !fault.on.contains(['<', '>', '|']) => {
            Err(Failure::Usage(format!(
                "`{}` is not a link\n  = help: {}\n  = note: the shell has probably created a file named after \
                 the other node",
                message(&fault.on),
                quoting_hint(kind)
            )))
        }
        Some(kind) if kind.target == SelectorKind::Links && is_one_end => {
            let nodes = message(&fault.on);
            let help = link_hint(kind, &nodes);
            Err(Failure::Usage(format!(
                "`{nodes}` is not a link\n  = help: {help}"
            )))
        }
        _ => Ok(()),
    }
}

/// Parses and validates the fault, and resolves its target. `None` if the target matches no node.
fn prepare(
    session: &mut ClusterHandle,
    request: &InjectRequest,
    interrupt: &Interrupt,
    outcome: &mut Outcome,
) -> Result<Option<FaultRequest>, Failure> {
    let mut raw = request.fault.clone();
    // A pattern of calls names a service as a whole.
    if raw
        .fault_kind()
        .is_none_or(|kind| kind.target != SelectorKind::Calls)
    {
        raw.on = session.with_server_names(&raw.on);
    }
    let duration = (request.duration.as_ref()).map(|(key, length)| (*key, length.as_str()));
    let mut view = session.view()?;
    let mut fault = session.parse_fault(&raw, duration, &view)?;
    if let Some(description) = session.beginning.system().description() {
        prepare_upgrade(&mut fault.spec, description)?;
    }
    require_disk_support(session, &fault.spec)?;
    let description = fault.spec.to_string();
    let target = match resolve_target(session, &fault, &mut view, interrupt)? {
        Ok(target) => target,
        Err(reason) => {
            outcome.unresolved(&description, &reason);
            return Ok(None);
        }
    };
    // The switch of an external system enforces every rule.
    if session.is_chat() {
        check_enforceable(session, &rules(&fault.id, &fault.spec, &target))?;
    }
    let (spec, seed) = (fault.spec, default_seed()?);
    Ok(Some(FaultRequest {
        raw,
        description,
        action: FaultAction::Fault { spec, target, seed },
        lasts: fault.lasts,
        leader: view.leader,
    }))
}

/// Fetches and pins the image of an upgrade, so that the supervisor finds it in the cache.
///
/// # Errors
/// A server would be stopped for a program or an image that cannot be started.
fn prepare_upgrade(spec: &mut FaultSpec, description: &Description) -> Result<(), Failure> {
    let FaultEffect::Upgrade(upgrade) = spec.effect() else {
        return Ok(());
    };
    let upgrade = description.resolve(&upgrade, description.previous.as_ref());
    let program = upgrade.program;
    if let Some(missing) = program.and_then(|program| missing_replacement(program, description)) {
        let reason = missing.install.map(|reason| format!(" ({reason})"));
        return Err(Failure::Usage(format!(
            "cannot find the executable {}; no server was stopped{}",
            message(&missing.program),
            reason.unwrap_or_default()
        )));
    }
    if let Some(name) = upgrade.image {
        let digest = local::get(&name, description)?.digest;
        if let Some(written) = spec.image_mut().filter(|written| **written == name) {
            *written = format!("{}@{digest}", without_digest(&name));
        }
    }
    Ok(())
}

/// Resolves the fault's selector, waiting for a leader if necessary.
pub(super) fn resolve_target(
    session: &mut ClusterHandle,
    fault: &Fault,
    view: &mut ClusterView,
    interrupt: &Interrupt,
) -> Result<Result<ResolvedTarget, String>, Failure> {
    let seed = default_seed()?;
    let deadline = monotonic() + RESOLVE_TIMEOUT;
    loop {
        match session.resolve(fault, view, seed)? {
            Ok(resolved) => return restrict_to_own_nodes(session, &fault.spec, resolved).map(Ok),
            Err(reason) if monotonic() >= deadline => return Ok(Err(reason.to_string())),
            Err(_) => {
                interrupt.check()?;
                thread::sleep(RETRY_INTERVAL);
                *view = session.view()?;
            }
        }
    }
}

/// Restricts a resolved selector to the cluster's own processes: `all` excludes chat clients.
///
/// # Errors
/// A named node is not in the cluster: a removed server, or a chat client that someone else started.
pub(super) fn restrict_to_own_nodes(
    session: &ClusterHandle,
    spec: &FaultSpec,
    mut resolved: ResolvedTarget,
) -> Result<ResolvedTarget, Failure> {
    let Some(target) = spec.nodes() else {
        return Ok(resolved);
    };
    if let ResolvedTarget::Nodes(nodes) = &mut resolved
        && *target == NodeSelector::All
    {
        nodes.retain(|node| session.has_node(node));
    }
    if let ResolvedTarget::Nodes(nodes) = &resolved
        && let Some(foreign) = nodes.iter().find(|node| !session.has_node(node))
    {
        require_member(session, foreign)?;
        let groups = shell_quote(&format!("{} | servers", name::quote_if_needed(foreign)));
        return Err(Failure::Usage(format!(
            "{foreign} is a chat client that this cluster did not start; it can only be partitioned: paxosctl partition {groups}"
        )));
    }
    Ok(resolved)
}

/// # Errors
/// The node is a server that was removed.
fn require_member(session: &ClusterHandle, node: &str) -> Result<(), Failure> {
    if node.parse::<ServerId>().is_ok() && !session.has_node(node) {
        return Err(Failure::Usage(format!(
            "{node} was removed from this cluster; `paxosctl members` lists the members"
        )));
    }
    Ok(())
}

/// # Errors
/// A rule names a removed server, or could only be enforced by a chat client, which does not accept link rules. A cut is applied at both ends, and
/// one end is enough.
fn check_enforceable(session: &ClusterHandle, rules: &[Rule]) -> Result<(), Failure> {
    let mut ends = rules.iter().flat_map(|rule| [&rule.from, &rule.to]);
    ends.try_for_each(|node| require_member(session, node))?;
    let acts_at_ours = |rule: &Rule| match rule.on {
        Side::Send => session.has_node(&rule.from),
        Side::Receive => session.has_node(&rule.to),
    };
    let unenforceable = rules.iter().find(|rule| {
        let link = |other: &&Rule| other.from == rule.from && other.to == rule.to;
        !rules.iter().filter(link).any(acts_at_ours)
    });
    match unenforceable {
        None => Ok(()),
        Some(rule) => Err(Failure::Usage(format!(
            "this fault would have to run inside {}, a chat client that this cluster did not start; dropping \
             all its messages works: paxosctl drop {}",
            match rule.on {
                Side::Send => &rule.from,
                Side::Receive => &rule.to,
            },
            shell_quote(&name::link(&rule.from, &rule.to))
        ))),
    }
}
