//! The evidence that new servers have joined.

use paxosctl_faults::link::{LinkFault, Rule, Side};

use super::faults::{add_action, kill};
use super::{SyntheticRun, synthetic_run};
use crate::saved::history::{FaultStep, Line};
use crate::saved::record::{Digests, Fact, Record, Removal, Retries, Service, ShardDigests};
use crate::saved::result::Verdict;
use crate::system::Claim;
use crate::under_test::{Action, NodeChange};
use crate::workload::Model;

/// A run in which the servers beyond `members` were added at once, and no response names its server.
fn growth(members: u16) -> SyntheticRun {
    let appends = (1..90).map(|number| format!("ann {number}0..{number}5 append {number}\n"));
    let all = Vec::from_iter(1..=90);
    let script = format!(
        "{}ann 4500..4505 append 90\nfinal 5000\nbob 5010..5020 read {all:?}",
        String::from_iter(appends)
    );
    let mut run = synthetic_run(Model::Log, Claim::Linearizable, &script);
    run.plan.cluster.members = Some(members);
    let additions = run.plan.newcomers().into_iter().map(|server| Removal {
        server,
        is_new: true,
        may_vote_us: Some(1_000),
        to_us: Some(2_000),
        ..Removal::default()
    });
    run.circumstances.removals = additions.collect();
    name_server(&mut run, None);
    run
}

fn name_server(run: &mut SyntheticRun, server: Option<&str>) {
    for line in &mut run.lines {
        if let Line::Return(response) = line {
            response.server = server.map(str::to_owned);
        }
    }
}

fn print_digests(run: &mut SyntheticRun, digests: [&str; 3]) {
    let printed = (1..).zip(digests);
    let printed = printed.map(|(number, digest)| (format!("s{number}"), digest.to_owned()));
    let shard = ShardDigests {
        printed: printed.collect(),
        ..ShardDigests::default()
    };
    run.circumstances.digests = Some(Box::new(Digests {
        shards: vec![shard],
        ..Digests::default()
    }));
}

fn take_over(run: &mut SyntheticRun, has_recovered: bool) {
    let fact = Fact::Retries(Retries {
        service: Service::Takeover,
        attempts: 1,
        has_recovered,
        error: None,
    });
    let at_us = 5_100_000;
    run.lines.push(Line::Record(Record { at_us, fact }));
}

/// `None` if the run is inconclusive for lack of evidence. Otherwise the servers that a note calls unchecked.
fn unchecked(members: u16, change: impl FnOnce(&mut SyntheticRun)) -> Option<String> {
    let mut run = growth(members);
    change(&mut run);
    let result = run.check();
    if format!("{:?}", result.reasons).contains("nothing shows that s2, s3 joined") {
        assert_eq!(result.verdict, Verdict::Inconclusive);
        return None;
    }
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    let notes = result.notes.iter();
    let parts = notes.filter_map(|note| {
        note.strip_prefix("no answer is known to have come from ")?
            .split_once(';')
    });
    Some(parts.map(|(servers, _)| servers).collect())
}

#[test]
fn growth_from_one_member_needs_evidence() {
    assert_eq!(unchecked(1, |_| {}), None);
    assert_eq!(unchecked(1, |run| take_over(run, false)), None);
    // A server outside the cluster may forward requests.
    for server in ["s1", "s2"] {
        assert_eq!(unchecked(1, |run| name_server(run, Some(server))), None);
    }
    for digests in [["", "", ""], ["7", "-", "-"], ["-", "7", "7"]] {
        assert_eq!(unchecked(1, |run| print_digests(run, digests)), None);
    }
}

#[test]
fn the_initial_state_and_the_leader_probe_are_no_evidence() {
    let drain = |run: &mut SyntheticRun| {
        print_digests(run, ["7"; 3]);
        let digests = run.circumstances.digests.as_mut().expect("printed");
        digests.shards[0].is_unchanged = true;
    };
    assert_eq!(unchecked(1, drain), None);
    let elect = |run: &mut SyntheticRun| {
        run.lines.push(Line::Leader {
            at_us: 400_000,
            server: Some("s3".to_owned()),
        });
    };
    assert_eq!(unchecked(1, elect), None);
}

#[test]
fn one_piece_of_evidence_suffices_and_the_other_servers_are_noted() {
    for (actual, expected) in [
        (unchecked(1, |run| take_over(run, true)), "s2, s3"),
        (unchecked(1, |run| print_digests(run, ["7"; 3])), ""),
        (unchecked(1, kill), "s2, s3"),
        (unchecked(2, |_| {}), "s3"),
    ] {
        assert_eq!(actual.as_deref(), Some(expected));
    }
}

#[test]
fn service_without_the_first_server_is_evidence_only_if_nobody_can_reach_it() {
    for (peer, expected) in [("*", Some("s2, s3")), ("ann", None), ("s2", None)] {
        let cut = |run: &mut SyntheticRun| {
            let rule = Rule {
                id: "f1".to_owned(),
                from: "s1".to_owned(),
                to: peer.to_owned(),
                kinds: Vec::new(),
                types: Vec::new(),
                ports: Vec::new(),
                probability: 1.0,
                on: Side::Send,
                what: LinkFault::Drop,
            };
            let steps = [
                (FaultStep::Break, vec![rule]),
                (FaultStep::Heal, Vec::new()),
            ];
            for (generation, (step, rules)) in (1..).zip(steps) {
                let node = "s1".to_owned();
                let change = NodeChange::Links { node, generation };
                add_action(
                    run,
                    step,
                    200 * generation,
                    Action::Links { rules },
                    vec![change],
                );
            }
        };
        assert_eq!(unchecked(1, cut).as_deref(), expected, "{peer}");
    }
}

#[test]
fn the_answers_of_a_server_that_joins_several_members_get_a_note() {
    let mut run = growth(2);
    name_server(&mut run, Some("s3"));
    let is_noted = |run: &SyntheticRun| {
        run.check()
            .notes
            .concat()
            .contains("the join of s3 is not confirmed")
    };
    assert!(is_noted(&run));
    print_digests(&mut run, ["7"; 3]);
    assert!(!is_noted(&run));
}
