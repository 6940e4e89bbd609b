//! Injects a manual fault into a running cluster.

use std::thread;
use std::time::Duration;

use paxosctl_engine::fault::{
    FaultEffect, FaultKind, FaultSpec, HealPolicy, NodeSelector, SelectorKind,
};
use paxosctl_engine::name;
use paxosctl_engine::plan::Fault;
use paxosctl_engine::run::{rules, shell_quote};
use paxosctl_engine::schedule::{ClusterView, ResolvedTarget};
use paxosctl_engine::under_test::{Action, NodeChange};
use paxosctl_tables::ServerId;
use paxosctl_tables::link::{Rule, Side};
use paxosctl_text::message;

use super::disks::{self, await_crashes, require_disk_support};
use super::handle::{ActionTimes, ClusterHandle};
use super::heal::{heal_disks, heal_links};
use super::timed;
use super::{affected_nodes, exited, is_change, paused, unchanged};
use crate::program::backend::external::is_installed;
use crate::program::cli::{link_hint, quoting_hint};
use crate::program::clock::monotonic;
use crate::program::exit::{Exit, Failure};
use crate::program::interrupt::Interrupt;
use crate::program::output::note;
use crate::program::process::Identity;
use crate::program::progress::describe_step;
use crate::program::randomness::default_seed;
use crate::program::state::{ActiveLinkFault, Clusters, FaultRecord, RawFault};

/// Time allowed for a selector to resolve, as in a run: a leader election may be in progress.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A request to inject one fault.
#[derive(Debug, Clone)]
pub struct InjectRequest {
    pub fault: RawFault,
    /// The plan key for the duration (`for` or `restart_after`), and its value.
    pub duration: Option<(&'static str, String)>,
    pub cluster: Option<String>,
    pub clusters: Clusters,
}

/// An injected fault and its observed effects, kept for healing.
struct InjectedFault {
    fault: String,
    label: String,
    /// The targeted nodes or links.
    nodes: Vec<String>,
    changes: Vec<NodeChange>,
}

/// Injects the fault and returns once its effect is observed, or, if it has a duration, once it is healed.
pub fn inject_fault(request: &InjectRequest) -> Result<Exit, Failure> {
    require_link(&request.fault)?;
    if request.duration.is_none() {
        inject_in_process(request)
    } else if timed::is_child() {
        timed::run_detached(|| inject_in_process(request))
    } else {
        timed::spawn_and_wait(&request.clusters, request.cluster.as_deref())
    }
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

fn inject_in_process(request: &InjectRequest) -> Result<Exit, Failure> {
    let interrupt = Interrupt::install()?;
    let open = || ClusterHandle::open(&request.clusters, request.cluster.as_deref(), &interrupt);
    let mut session = open()?;
    let mut request = request.clone();
    request.fault.on = session.with_server_names(&request.fault.on);
    let duration = request
        .duration
        .as_ref()
        .map(|(key, length)| (*key, length.as_str()));
    let view = session.view()?;
    let fault = session.parse_fault(&request.fault, duration, &view)?;
    refuse_in_foreground(&session, &fault)?;
    let description = session.beginning.system().description();
    // An image's programs are not on this machine, so they cannot be checked.
    if description.is_none_or(|known| known.images().is_empty()) {
        require_program(&fault.spec)?;
    }
    require_disk_support(&session, &fault.spec)?;
    let mut view = session.view_for(&fault, view)?;
    let resolved = match resolve_target(&mut session, &fault, &mut view, &interrupt)? {
        Ok(resolved) => resolved,
        Err(reason) => {
            note(&format!("{}: nothing changed: {reason}", fault.spec));
            return Ok(Exit::Inconclusive);
        }
    };
    let injected = apply_fault(&mut session, &request, &fault, &view, resolved)?;
    require_restarted(&fault.spec, &injected.changes)?;
    if !injected.changes.iter().any(is_change) {
        note("nothing changed");
        return Ok(Exit::Inconclusive);
    }
    if let (FaultEffect::Machine(host_fault), None) = (fault.spec.effect(), fault.lasts)
        && host_fault.is_fatal()
    {
        await_crashes(
            &mut session,
            (&injected.fault, host_fault),
            &injected.nodes,
            &interrupt,
        )?;
    }
    let (name, supervisor) = (session.name.clone(), session.supervisor());
    drop(session);
    if let Some(duration) = fault.lasts {
        let length = request.duration.as_ref().map_or("", |(_, length)| length);
        note(&format!("healing in {length}; Ctrl-C heals it now"));
        let until = monotonic() + duration;
        let is_over = || {
            supervisor
                .as_ref()
                .is_some_and(|supervisor| !supervisor.is_alive())
        };
        while monotonic() < until && !interrupt.is_set() && !is_over() {
            thread::sleep(POLL_INTERVAL.min(until.saturating_sub(monotonic())));
        }
        let mut session =
            ClusterHandle::open(&request.clusters, Some(&name), &Interrupt::default())?;
        let healers = &mut session.in_force.healers;
        healers.retain(|healer| healer.pid != std::process::id());
        heal_fault(&mut session, &fault.spec, &injected)?;
        interrupt.check()?;
    }
    Ok(Exit::Success)
}

/// Rejects a fault that starts nodes of a foreground cluster: its nodes exit with `up`, but one started here would not.
fn refuse_in_foreground(session: &ClusterHandle, fault: &Fault) -> Result<(), Failure> {
    let effect = fault.spec.effect();
    let starts = match effect.heal_policy() {
        HealPolicy::AtOnce => effect == FaultEffect::Restart,
        HealPolicy::StartsAgain | HealPolicy::HealedAndStartsAgain => fault.lasts.is_some(),
        HealPolicy::Healed | HealPolicy::Never => false,
    };
    match starts {
        true => session.refuse_foreground(),
        false => Ok(()),
    }
}

/// # Errors
/// A server would be stopped for a program that cannot be started.
fn require_program(spec: &FaultSpec) -> Result<(), Failure> {
    match spec.effect() {
        FaultEffect::Upgrade(program) if !is_installed(&program) => Err(Failure::Usage(format!(
            "cannot find the executable {}; no server was stopped",
            message(&program)
        ))),
        _ => Ok(()),
    }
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
                let now = session.view()?;
                *view = session.view_for(fault, now)?;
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
        if foreign.parse::<ServerId>().is_ok() {
            return Err(Failure::Usage(format!(
                "{foreign} was removed from this cluster; `paxosctl members` lists the members"
            )));
        }
        let groups = shell_quote(&format!("{} | servers", name::quote_if_needed(foreign)));
        return Err(Failure::Usage(format!(
            "{foreign} is a chat client that this cluster did not start; it can only be partitioned: paxosctl partition {groups}"
        )));
    }
    Ok(resolved)
}

fn apply_fault(
    session: &mut ClusterHandle,
    request: &InjectRequest,
    fault: &Fault,
    view: &ClusterView,
    resolved: ResolvedTarget,
) -> Result<InjectedFault, Failure> {
    let id = session.in_force.next_fault_id();
    let label = fault.spec.to_string();
    let (names, (changes, times)) = match resolved {
        ResolvedTarget::Nodes(nodes) => {
            let files = fault.spec.files();
            let done = match fault.spec.effect() {
                FaultEffect::Machine(host_fault) => {
                    disks::add_host_fault(session, (&id, &label), host_fault, files, &nodes)
                }
                FaultEffect::Damage(damage) => disks::damage(session, damage, files, view, &nodes),
                effect => apply_process_fault(session, effect, view, &nodes),
            }?;
            (nodes, done)
        }
        links => {
            let rules = rules(&id, &fault.spec, &links);
            // The switch of an external system enforces every rule.
            if session.supervisor().is_none() {
                check_enforceable(session, &rules)?;
            }
            (links.names(), add_link_rules(session, &id, &label, rules)?)
        }
    };
    session.in_force.track_down_nodes(&changes);
    if fault.lasts.is_some() {
        session
            .in_force
            .healers
            .extend(Identity::from_pid(std::process::id()));
    }
    note(&describe_step(&label, &names, &changes));
    session.save(&FaultRecord::Break {
        at_us: times.at_us,
        done_us: times.done_us,
        fault: id.clone(),
        typed: request.fault.clone(),
        words: label.clone(),
        resolved: names.clone(),
        leader: view.leader.clone(),
        changes: changes.clone(),
    })?;
    Ok(InjectedFault {
        fault: id,
        label,
        nodes: names,
        changes,
    })
}

/// Adds link rules to those already active.
fn add_link_rules(
    session: &mut ClusterHandle,
    fault: &str,
    label: &str,
    rules: Vec<Rule>,
) -> Result<(Vec<NodeChange>, ActionTimes), Failure> {
    session.in_force.links.push(ActiveLinkFault {
        fault: fault.to_owned(),
        words: label.to_owned(),
        rules,
    });
    let rules = session.in_force.rules();
    session.apply([Action::Links { rules }])
}

/// Applies a process fault with the same actions as in a run. A paused node is resumed before it is stopped, because it
/// could not handle the signal.
fn apply_process_fault(
    session: &mut ClusterHandle,
    effect: FaultEffect,
    view: &ClusterView,
    nodes: &[String],
) -> Result<(Vec<NodeChange>, ActionTimes), Failure> {
    let select = |wanted: &dyn Fn(&&String) -> bool| -> Vec<String> {
        nodes.iter().filter(wanted).cloned().collect()
    };
    let resume = Action::Resume {
        nodes: select(&|node| view.paused.contains(*node)),
    };
    let all = nodes.to_vec();
    let actions = match effect {
        FaultEffect::Kill => vec![Action::Kill { nodes: all }],
        FaultEffect::Stop => vec![resume, Action::Stop { nodes: all }],
        FaultEffect::Restart => {
            let up = select(&|node| !view.down.contains(*node));
            vec![
                resume,
                Action::Stop { nodes: up },
                Action::Start { nodes: all },
            ]
        }
        FaultEffect::Upgrade(program) => {
            let nodes = all;
            vec![resume, Action::Upgrade { nodes, program }]
        }
        FaultEffect::Step(step) => vec![Action::Step { nodes: all, step }],
        FaultEffect::Pause => vec![Action::Pause { nodes: all }],
        FaultEffect::Links(_)
        | FaultEffect::Modes
        | FaultEffect::Machine(_)
        | FaultEffect::Damage(_)
        | FaultEffect::Members(_) => {
            unreachable!("not a process fault")
        }
    };
    session.apply(actions.into_iter().filter(|action| !action.has_no_nodes()))
}

/// # Errors
/// A rule could only be enforced by a chat client, which does not accept link rules. A cut is applied at both ends, and
/// one end is enough.
fn check_enforceable(session: &ClusterHandle, rules: &[Rule]) -> Result<(), Failure> {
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

/// # Errors
/// A restart or upgrade left a node down.
fn require_restarted(spec: &FaultSpec, changes: &[NodeChange]) -> Result<(), Failure> {
    if !matches!(
        spec.effect(),
        FaultEffect::Restart | FaultEffect::Upgrade(_)
    ) {
        return Ok(());
    }
    let failed = changes.iter().find_map(unchanged);
    match failed {
        None => Ok(()),
        Some(reason) => Err(Failure::Cluster(format!(
            "a node failed to restart: {reason}"
        ))),
    }
}

/// Heals one fault, unless another command has already healed it.
fn heal_fault(
    session: &mut ClusterHandle,
    spec: &FaultSpec,
    injected: &InjectedFault,
) -> Result<(), Failure> {
    let label = format!("heal {}", injected.label);
    match spec.effect() {
        FaultEffect::Pause => {
            let nodes = affected_nodes(&injected.changes, paused);
            heal_nodes(session, &label, Action::Resume { nodes })
        }
        FaultEffect::Machine(_) => {
            let fault = injected.fault.as_str();
            let nodes = session.in_force.crashed_by(fault);
            heal_disks(session, &label, |disks| disks.fault == fault)?;
            match nodes.is_empty() {
                true => Ok(()),
                false => heal_nodes(session, &label, Action::Start { nodes }),
            }
        }
        FaultEffect::Kill | FaultEffect::Stop | FaultEffect::Damage(_) => {
            let down = session.in_force.down.clone();
            let mut nodes = affected_nodes(&injected.changes, exited);
            nodes.retain(|node| down.contains(node));
            heal_nodes(session, &label, Action::Start { nodes })
        }
        // Nothing remains to heal once these complete.
        FaultEffect::Restart
        | FaultEffect::Upgrade(_)
        | FaultEffect::Step(_)
        | FaultEffect::Members(_) => Ok(()),
        FaultEffect::Links(_) | FaultEffect::Modes => {
            let fault = injected.fault.as_str();
            heal_links(session, &label, |links| links.fault == fault).map(drop)
        }
    }
}

fn heal_nodes(session: &mut ClusterHandle, label: &str, action: Action) -> Result<(), Failure> {
    if action.has_no_nodes() {
        note(&format!("{label}: already healed"));
        return Ok(());
    }
    super::heal::heal_with(session, label, action).map(drop)
}
