//! The parts of a plan that only the deterministic supervisor can carry out.

use paxosctl_engine::plan::Plan;
use paxosctl_engine::system::{EventSource, Release};
use paxosctl_sim::code::Request;
use paxosctl_sim::guest::ask;

/// The reason that a plan cannot run in real time, if there is one.
pub(crate) fn real_time_refusal(plan: &Plan) -> Option<String> {
    if plan.has_failpoints() {
        return Some(
            "only a simulation can hold a thread at a failpoint: use `run --sim`".to_owned(),
        );
    }
    for (name, event) in plan.forbidden_events() {
        if event.is_some_and(|event| event.source == EventSource::Function) {
            let name = paxosctl_text::sanitize(name);
            return Some(format!(
                "only a simulation can observe the forbidden function of `{name}`: use `run --sim`"
            ));
        }
    }
    let mut kinds = plan.faults.iter().map(|fault| fault.spec.kind);
    let kind = kinds.find(|kind| kind.needs_simulation)?;
    Some(format!(
        "`{}` needs virtual time: use `run --sim`",
        kind.name
    ))
}

/// Tells the supervisor that the program which `spawn` starts belongs to a server, unlike probes and actions.
pub(super) fn launch<T>(server: &str, release: Release, spawn: impl FnOnce() -> T) -> T {
    ask(&Request::Launch(Some(server.to_owned())));
    if !release.is_current() {
        ask(&Request::PreviousRelease);
    }
    let spawned = spawn();
    ask(&Request::Launch(None));
    spawned
}
