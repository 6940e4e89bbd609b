//! Lets a minimized plan of registers pass on a corrected system.
//!
//! After a crash of most servers, a pass needs a *witness*: a key that was written before the crash, and read unchanged after it.
//! A failing run needs none, so minimization may leave a load that overwrites every key.

use std::time::Duration;

use super::flaky::Crash;
use crate::plan::{Plan, Traffic, TrafficAction};
use crate::system::Claim;
use crate::workload::{Model, OpKind, Operation};

const CLIENT: &str = "witness";

/// Whether the plan's writes may hide what its faults lose.
pub(super) fn needs_witness(plan: &Plan) -> bool {
    plan.workload == Model::Register
        && (Crash::harshest(plan).is_some()
            || plan.faults.iter().any(|it| it.spec.kind.may_lose_data))
}

/// Adds a first write to a key that no load uses, if the plan may need it. Returns false if that is unsafe, because the system may
/// have only one register.
pub fn add_witness(plan: &mut Plan) -> bool {
    let keys = plan.traffic.iter().map(|it| match &it.what {
        TrafficAction::Load { load, .. } => load.work.as_ref().map(|it| it.keys),
        _ => None,
    });
    // The author of single operations chooses their keys.
    let keys = keys
        .collect::<Option<Vec<u32>>>()
        .and_then(|it| it.into_iter().max());
    let is_described = plan
        .system
        .description()
        .is_some_and(|it| it.maelstrom.is_none());
    // Under a weak claim, the loads leave their own witnesses.
    let Some(keys) = keys.filter(|_| {
        is_described && needs_witness(plan) && !Claim::for_plan(plan).allows_stale_reads()
    }) else {
        return true;
    };
    if keys > 1 {
        let operation = Operation {
            function: OpKind::Write,
            key: Some(format!("k{keys}").into()),
            value: Some(1.into()),
        };
        plan.traffic.insert(
            0,
            Traffic {
                at: Duration::ZERO,
                line: 0,
                what: TrafficAction::Do {
                    client: CLIENT.to_owned(),
                    operation,
                    sees: None,
                    follows: false,
                },
            },
        );
    }
    keys > 1
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::plan::{emit, parse};

    #[test]
    fn only_a_crash_under_several_registers_gets_a_witness() {
        for (workload, keys, fault, expected) in [
            ("register", 3, "kill", (true, 2)),
            ("register", 1, "kill", (false, 1)),
            ("register", 3, "pause", (true, 1)),
            ("set", 3, "kill", (true, 1)),
        ] {
            let load = format!("{{at: 0s, for: 2s, load: {{clients: 1, keys: {keys}}}}}");
            let text = format!(
                "version: 1\nsystem: etcd\nworkload: {workload}\ntraffic: [{load}]\nfaults: [{{at: 1s, {fault}: s1}}]"
            );
            let mut plan = parse(Path::new("plan.yaml"), &text).unwrap();
            let can_pass = add_witness(&mut plan);
            let saved = parse(&plan.path, &emit::yaml(&plan)).unwrap();
            assert_eq!((can_pass, saved.traffic.len()), expected, "{text}");
        }
    }
}
