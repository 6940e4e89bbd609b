//! Tests of the progress lines.

use paxosctl_engine::under_test::Action;

use super::*;

fn action(changes: Vec<NodeChange>) -> ActionLine {
    ActionLine {
        call: None,
        at_us: 3_200_000,
        done_us: 3_201_000,
        fault: "f1".into(),
        firing: 1,
        step: FaultStep::Break,
        planned: "kill leader".into(),
        resolved: vec!["s2".into()],
        action: Action::Kill {
            nodes: vec!["s2".into()],
        },
        changes,
        error: None,
    }
}

fn exited(node: &str) -> NodeChange {
    NodeChange::Exited {
        node: node.into(),
        status: "signal 9".into(),
    }
}

#[test]
fn an_action_is_one_line() {
    let killed = action(vec![exited("s2")]);
    assert_eq!(
        line(Progress::Action(&killed)).as_deref(),
        Some("  3.2s  kill leader → s2 (signal 9)")
    );
    let mut failed = action(Vec::new());
    failed.error = Some("no leader".into());
    failed.resolved.clear();
    assert_eq!(
        line(Progress::Action(&failed)).as_deref(),
        Some("  3.2s  kill leader (failed: no leader)")
    );
}

/// Otherwise events printed in the meantime would seem to precede the action.
#[test]
fn slow_action_shows_start_and_end_time() {
    let mut slow = action(vec![exited("s2")]);
    slow.done_us = 9_500_000;
    assert_eq!(
        line(Progress::Action(&slow)).as_deref(),
        Some("  9.5s  kill leader → s2 (signal 9), started at 3.2s")
    );
}

#[test]
fn many_links_are_counted_instead_of_named() {
    let mut cut = action(Vec::new());
    cut.planned = "partition servers | clients".into();
    cut.resolved = (1..=12).map(|n| format!("s1->c{n}")).collect();
    let all = cut.resolved.join(", ");
    assert_eq!(
        describe_action(&cut),
        format!("partition servers | clients → {all}")
    );
    cut.resolved.push("s1->c13".into());
    assert_eq!(
        describe_action(&cut),
        "partition servers | clients → s1->c1, s1->c2, s1->c3, s1->c4, s1->c5, s1->c6 and 7 more"
    );
}

#[test]
fn both_directions_of_a_link_are_shown_as_one() {
    let links = ["s3->s1", "s3->s2", "s1->s3"].map(String::from);
    assert_eq!(describe_step("drop", &links, &[]), "drop → s3<->s1, s3->s2");
}

#[test]
fn nodes_are_named_if_their_effects_differ() {
    assert_eq!(describe_changes(&[exited("s1"), exited("s2")]), "signal 9");
    let nothing = NodeChange::noop("s3", "it is already down");
    assert_eq!(
        describe_changes(&[exited("s1"), exited("s2"), nothing]),
        "s1, s2: signal 9; s3: no effect: it is already down"
    );
    let started = NodeChange::Started {
        node: "s1".into(),
        pid: 1,
    };
    assert_eq!(
        describe_changes(&[exited("s1"), started]),
        "signal 9, then started"
    );
}
