//! Tests that the checks count quorums per role and shard.

use super::faults::add_action;
use super::{SyntheticRun, synthetic_run};
use crate::plan::roles_tests::{SHARDED, plan};
use crate::saved::history::FaultStep;
use crate::system::Claim;
use crate::under_test::{Action, NodeChange};
use crate::workload::Model;

/// A run of the sharded store in which these nodes are down from 300 ms on.
fn with_down(nodes: &[&str]) -> SyntheticRun {
    let mut run = synthetic_run(Model::Register, Claim::Durable, "ann 10..20 write x 1");
    run.plan.system = plan(SHARDED, "").system;
    (run.plan.cluster.servers, run.servers) = (11, 11);
    let nodes: Vec<String> = nodes.iter().map(|node| (*node).to_owned()).collect();
    let exited = nodes.iter().map(|node| NodeChange::Exited {
        node: node.clone(),
        status: "signal 9".to_owned(),
    });
    let changes = exited.collect();
    add_action(
        &mut run,
        FaultStep::Break,
        300,
        Action::Kill { nodes },
        changes,
    );
    run
}

#[test]
fn progress_is_required_only_while_every_group_has_its_quorum() {
    for (down, is_required) in [
        (&["s1", "s4", "s7", "s10"][..], true),
        (&["s1", "s2"], false),
        (&["s8", "s9"], false),
        (&["s10", "s11"], false),
        (&["proxy"], false),
    ] {
        let run = with_down(down);
        let reach = run.parsed_history().reach(run.plan.layout());
        let excused = if is_required {
            vec![]
        } else {
            vec![(300_000, u64::MAX)]
        };
        assert_eq!(reach.maybe_no_majority(), excused, "{down:?}");
        assert_eq!(reach.unavailable_spans("ann"), excused, "{down:?}");
    }
}

#[test]
fn final_reads_are_conclusive_by_the_servers_that_clients_use() {
    let end = |down: &[&str]| {
        let run = with_down(down);
        let history = run.parsed_history();
        let end = history.end(&history.reach(run.plan.layout()));
        (end.running, end.servers)
    };
    assert_eq!(end(&["s1", "s4"]), (2, 2));
    assert_eq!(end(&["s10"]), (1, 2));
    assert_eq!(end(&["s4", "s5"]), (0, 2));
}

#[test]
fn reports_show_each_server_with_its_role() {
    let run = with_down(&[]);
    let history = run.parsed_history();
    let context = crate::external::check::Context::new(&history, &run.plan);
    let result = crate::external::check::judge_context(&context);
    let saved = crate::saved::result::RunResult::from_json(&result.json()).expect("a result");
    assert!(
        saved.markdown().contains("| s7 | data.2 |"),
        "{}",
        saved.markdown()
    );
}
