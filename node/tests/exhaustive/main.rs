//! Bounded model checking of every state that a small cluster can reach: three real replicas, the records on their
//! disks, and all messages ever sent between them. In each state agreement and the other invariants of
//! [`invariants::Violation`] must hold.
//!
//! ```text
//! TEST_ALL=1 cargo test -p paxosctl-node --config tests/full.toml --test exhaustive -- --nocapture --include-ignored --skip manual_   # a minute
//! cargo test -p paxosctl-node --config tests/full.toml --test exhaustive -- --nocapture --ignored manual_   # a quarter of an hour
//! ```
//!
//! Each search has a [`Scope`]: how many ballots, client messages, crashes and slow writes. Within it every order is
//! tried. The network has no bound: a sent message is never removed from it, so it arrives late, out of order, again,
//! or never.
//!
//! Not modelled, besides what is beyond the bounds:
//!
//! - Time. A server's clock moves only when the server campaigns, and then by more than any timeout. So only the
//!   servers that the search picks time out, leaders send one round of heartbeats, nothing is repeated by a timer (the
//!   network repeats everything), and a leader that is refused gives up instead of renewing its ballot. All timeouts
//!   have one length, so that randomization does not matter. For the same reason leaders ask everybody to accept a
//!   value at once, except in scopes where they ask only a majority (`Scope::thrifty`).
//! - Pre-votes. A server that times out is granted its pre-votes at once, by a voter that promised nothing or what some
//!   server has promised by now: pre-votes only keep servers from campaigning.
//! - A chunk limit: a catch-up request is sent all chosen slots.
//! - Reads, leadership transfer, full queues. Formation and lost disks have a coarser model, in [`membership`].
//! - Batching: the host takes the effects out after every call, so a batch is one message.
//! - States whose 64-bit fingerprints collide.
//! - Corruption: of the records in flight when a server crashes, a prefix is on the disk.
//!
//! Reductions that lose no behaviour:
//!
//! - A message whose arrival changes nothing at its receiver is answered at once. With the responses in the network
//!   everything is possible that was possible without them.
//! - A write becomes durable right after the call that made it, or stays in flight until something else happened to its
//!   server (`Scope::waits` says how often), or a crash cuts it short. Where it becomes durable later, but before
//!   anything else happens to the server, no other server can observe the difference: its messages are only late.
//! - A crash and the restart after it are one step: a server that is down gets no messages, like one whose messages are
//!   lost.

mod cluster;
mod invariants;
mod membership;
#[path = "../support/recovery.rs"]
mod recovery;
mod scope;
mod server;
#[path = "../support/text.rs"]
#[allow(dead_code)] // Only the message formatters are used.
mod text;

use std::time::Instant;

use cluster::Cluster;
use invariants::{CoverageGoal, Violation};
use paxosctl_node::planted::Bug;
use scope::Scope;
use stateright::{Checker, HasDiscoveries, Model};

/// Searches the whole scope. No invariant may be violated, and all of `goals` must be reached.
fn search(scope: Scope, goals: &[CoverageGoal]) {
    let started = Instant::now();
    let checker = Cluster::new(scope, None).checker().spawn_bfs().join();
    println!("{}", summary(scope.name, &checker, started));
    if let Some((property, path)) = checker.discoveries().into_iter().next() {
        let steps = path.into_actions();
        panic!("not so: {property}\nin {scope:?}, after\n{steps:#?}");
    }
    for goal in goals {
        let (name, description) = (scope.name, goal.description());
        assert!(
            checker.model().has_covered(*goal),
            "{name}: never, that {description}"
        );
    }
}

/// Searches for the shortest counterexample with the bug planted.
fn find_bug(bug: Bug, violation: Violation, scope: Scope) {
    let started = Instant::now();
    let checker = Cluster::new(scope, Some(bug)).checker();
    let found = HasDiscoveries::AnyOf([violation.property()].into());
    let checker = checker.finish_when(found).spawn_bfs().join();
    let summary = summary(scope.name, &checker, started);
    let path = checker.discovery(violation.property());
    let path = path.unwrap_or_else(|| panic!("{bug} is not found: {summary}"));
    let steps = path.into_actions().len();
    println!("{bug}: {violation:?} is broken in {steps} steps, {summary}");
}

fn summary(scope: &str, checker: &impl Checker<Cluster>, started: Instant) -> String {
    format!(
        "{scope}: {} states ({} of single servers), {} transitions, {} deep, {:.1} s",
        checker.unique_state_count(),
        checker.model().server_states(),
        checker.state_count(),
        // The first state is not a step.
        checker.max_depth() - 1,
        started.elapsed().as_secs_f64()
    )
}

#[test]
#[ignore = "slow: full tier"]
fn no_invariant_is_violated_within_the_scopes() {
    // The smallest scopes come first, and are the sample.
    let searches = [
        server_outside_the_quorum_receives_the_value,
        a_server_leaves,
        disks_are_slow,
        followers_complete_majorities,
        a_candidate_campaigns_again,
        two_candidates_and_a_crash,
        a_leader_finds_holes,
        servers_learn_and_one_crashes,
    ];
    for search in &searches[..test_settings::sample_or_all(2, searches.len())] {
        search();
    }
}

fn two_candidates_and_a_crash() {
    search(
        scope::ELECTIONS,
        &[
            CoverageGoal::SecondLeader,
            CoverageGoal::ProposedAgain,
            CoverageGoal::TwoLeaders,
            CoverageGoal::CrashBeforeAnswer,
        ],
    );
}

fn a_leader_finds_holes() {
    search(
        scope::HOLES,
        &[CoverageGoal::NoopChosen, CoverageGoal::SecondLeader],
    );
}

fn a_candidate_campaigns_again() {
    search(
        scope::SECOND_CAMPAIGN,
        &[CoverageGoal::ProposedAgain, CoverageGoal::TwoLeaders],
    );
}

fn disks_are_slow() {
    search(scope::SLOW_DISKS, &[CoverageGoal::CrashBeforeAnswer]);
}

fn servers_learn_and_one_crashes() {
    search(
        scope::LEARNING,
        &[CoverageGoal::Learned, CoverageGoal::CrashBeforeAnswer],
    );
}

fn server_outside_the_quorum_receives_the_value() {
    search(
        scope::THRIFTY,
        &[
            CoverageGoal::AskedLater,
            CoverageGoal::SecondLeader,
            CoverageGoal::ProposedAgain,
        ],
    );
}

fn followers_complete_majorities() {
    search(
        scope::OWN_VOTES,
        &[
            CoverageGoal::SecondLeader,
            CoverageGoal::ProposedAgain,
            CoverageGoal::TwoLeaders,
        ],
    );
    // Both the leader and the follower receive events while their writes are in flight.
    let one_leader = Scope {
        name: "own votes on slow disks",
        campaigns: [1, 0, 0],
        waits: 3,
        ..scope::OWN_VOTES
    };
    search(one_leader, &[]);
}

#[test]
fn a_server_joins() {
    search(
        scope::JOINING,
        &[CoverageGoal::VotesAfterChange, CoverageGoal::SecondLeader],
    );
}

fn a_server_leaves() {
    search(
        scope::LEAVING,
        &[CoverageGoal::VotesAfterChange, CoverageGoal::SecondLeader],
    );
}

/// A search that finds nothing proves little unless it can find bugs. Of the planted bugs in the core,
/// [`Bug::DuplicatePromiseCounted`] is out of reach: among three servers, the candidate and any other server are a
/// quorum.
#[test]
#[ignore = "slow: full tier"]
fn planted_bugs_are_found() {
    let one_leader = Scope {
        campaigns: [2, 0, 0],
        commands: [2, 0, 0],
        ..scope::ELECTIONS
    };
    let no_crash = Scope {
        crashes: 0,
        ..scope::ELECTIONS
    };
    let learning = Scope {
        commands: [2, 1, 0],
        crashes: 0,
        ..scope::LEARNING
    };
    let two_candidacies = Scope {
        commands: [1, 1, 0],
        ..scope::SECOND_CAMPAIGN
    };
    let slow_votes = Scope {
        waits: 2,
        ..scope::OWN_VOTES
    };
    find_bug(
        Bug::PromiseNotPersisted,
        Violation::Memory,
        scope::ELECTIONS,
    );
    find_bug(Bug::AckBeforeFsync, Violation::Durability, scope::ELECTIONS);
    find_bug(Bug::BallotReused, Violation::Durability, one_leader);
    for (bug, violation) in [
        (Bug::AcceptDoesNotRaisePromise, Violation::Promise),
        (Bug::OlderBallotAccepted, Violation::Agreement),
        (Bug::QuorumOfHalf, Violation::Agreement),
        (Bug::AcceptedValuesIgnored, Violation::Agreement),
        (Bug::NoOpOverChosen, Violation::Agreement),
        (Bug::AcksWithoutMajority, Violation::Agreement),
    ] {
        find_bug(bug, violation, no_crash);
    }
    if test_settings::is_exhaustive() {
        find_bug(
            Bug::StalePromiseCounted,
            Violation::Agreement,
            two_candidacies,
        );
        find_bug(Bug::LowestBallotWins, Violation::Agreement, two_candidacies);
        find_bug(
            Bug::ChosenIndexOfAnotherBallot,
            Violation::Agreement,
            learning,
        );
        find_bug(Bug::GapApplied, Violation::Agreement, learning);
    }
    find_bug(Bug::ChosenBeforeFsync, Violation::Durability, slow_votes);
}

/// [`Bug::ChangeCountsAtOnce`] is out of reach: with so few servers, all quorums still intersect after one change.
#[test]
fn planted_reconfiguration_bugs_are_found() {
    find_bug(
        Bug::OldMajorityCounted,
        Violation::Durability,
        scope::LEAVING,
    );
    find_bug(
        Bug::RemovedServerVotes,
        Violation::Durability,
        scope::LEAVING,
    );
}

#[test]
#[ignore = "manual: minutes"]
fn manual_larger_scopes() {
    use scope::{
        ELECTIONS, HOLES, JOINING, LEARNING, LEAVING, OWN_VOTES, SECOND_CAMPAIGN, SLOW_DISKS,
    };

    let scopes = [
        Scope {
            name: "two crashes",
            crashes: 2,
            ..ELECTIONS
        },
        Scope {
            name: "slow disks of two that speak",
            commands: [1, 1, 0],
            waits: 1,
            ..SLOW_DISKS
        },
        Scope {
            name: "three candidates",
            campaigns: [1, 1, 1],
            commands: [1, 0, 0],
            ..ELECTIONS
        },
        Scope {
            name: "holes and a crash",
            crashes: 1,
            ..HOLES
        },
        Scope {
            name: "again, and both speak",
            commands: [1, 1, 0],
            ..SECOND_CAMPAIGN
        },
        Scope {
            name: "learning of two that speak",
            commands: [1, 1, 0],
            crashes: 0,
            ..LEARNING
        },
        Scope {
            name: "own votes and a crash",
            crashes: 1,
            ..OWN_VOTES
        },
        Scope {
            name: "leaving, with slots in flight",
            window: 2,
            ..LEAVING
        },
        Scope {
            name: "joining, and a crash",
            crashes: 1,
            ..JOINING
        },
        Scope {
            name: "no kind of message is always lost",
            crashes: 0,
            lost: &[],
            ..LEARNING
        },
    ];
    for scope in scopes {
        search(
            scope,
            &[CoverageGoal::SecondLeader, CoverageGoal::ProposedAgain],
        );
    }
}
