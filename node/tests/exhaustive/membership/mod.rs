//! Bounded model checking of who may vote: whole servers with their logs, from the formation of a cluster through growth,
//! removal, and the loss or rollback of disks.
//!
//! A change of members takes 64 slots, which is too many to interleave their messages. So a [`Step`] is coarse: an
//! operator's request, a fault, or a period in which messages flow within the two sides of a partition. A period may
//! end as soon as a server has formed or changed its membership, so that the next step meets that half done. Within a
//! [`Scope`], every order of steps is tried.
//!
//! Faults stay within the chat's guarantees. Lost disks are a minority of the voters, in both memberships of a change,
//! and a disk counts as lost until it is replaced. A log is rolled back only to a copy after which its peers have heard
//! of a write. The exception is the loss of every disk, after which a new cluster must form.
//!
//! Not modelled: the order of messages within a period, slow writes, and differences between states that agree in
//! [`World::fingerprint`].

mod host;
mod world;

use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};
use std::time::Instant;

use paxosctl_node::planted::{Bug, plant};
use stateright::{Checker, HasDiscoveries, Model, Property};

use world::{Scope, Step, Violation, World};

/// The smallest cluster in which a minority that has lost its disks can be all the founders.
const ONE_FOUNDER: Scope = Scope {
    name: "one founder",
    founders: 1,
    additions: 2,
    removals: 0,
    replacements: 1,
    wipes: 1,
    rollbacks: 0,
    restarts: 0,
    total_losses: 0,
    partitions: 1,
    interruptions: 0,
};

const OLDER_COPY: Scope = Scope {
    name: "an older copy of one founder",
    wipes: 0,
    rollbacks: 1,
    replacements: 0,
    ..ONE_FOUNDER
};

const NO_FOUNDER_LEFT: Scope = Scope {
    name: "every disk is lost",
    additions: 1,
    removals: 1,
    replacements: 0,
    wipes: 0,
    total_losses: 1,
    ..ONE_FOUNDER
};

/// A server cannot be cloned, so a state is the steps that lead to it.
#[derive(Debug, Clone)]
struct State {
    steps: Vec<Step>,
    enabled: Vec<Step>,
    violations: BTreeSet<Violation>,
    fingerprint: u64,
}

impl Hash for State {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.fingerprint.hash(hasher);
    }
}

impl PartialEq for State {
    fn eq(&self, other: &State) -> bool {
        self.fingerprint == other.fingerprint
    }
}

struct Cluster {
    scope: Scope,
    bug: Option<Bug>,
}

impl Cluster {
    fn replay(&self, steps: Vec<Step>) -> State {
        let _planted = plant(self.bug);
        let mut world = World::new(self.scope);
        steps.iter().for_each(|step| world.apply(*step));
        State {
            steps,
            enabled: world.enabled(),
            fingerprint: world.fingerprint(),
            violations: world.violations,
        }
    }
}

impl Model for Cluster {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![self.replay(Vec::new())]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Step>) {
        actions.extend(&state.enabled);
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        Some(self.replay([&state.steps[..], &[step]].concat()))
    }

    fn properties(&self) -> Vec<Property<Cluster>> {
        vec![
            Property::always(Violation::Agreement.property(), |_, state: &State| {
                !state.violations.contains(&Violation::Agreement)
            }),
            Property::always(Violation::LostVotes.property(), |_, state: &State| {
                !state.violations.contains(&Violation::LostVotes)
            }),
            Property::always(Violation::Progress.property(), |_, state: &State| {
                !state.violations.contains(&Violation::Progress)
            }),
        ]
    }
}

/// The shortest counterexample to a property that `wanted` selects.
fn search(
    scope: Scope,
    bug: Option<Bug>,
    wanted: HasDiscoveries,
) -> Vec<(&'static str, Vec<Step>)> {
    let started = Instant::now();
    let checker = Cluster { scope, bug }.checker().finish_when(wanted);
    let checker = checker.spawn_bfs().join();
    println!(
        "{}: {} states, {} transitions, {} deep, {:.1} s",
        scope.name,
        checker.unique_state_count(),
        checker.state_count(),
        checker.max_depth() - 1,
        started.elapsed().as_secs_f64()
    );
    let found = checker.discoveries().into_iter();
    Vec::from_iter(found.map(|(property, path)| (property, path.into_actions())))
}

fn assert_holds(scope: Scope) {
    assert_eq!(search(scope, None, HasDiscoveries::Any), [], "{scope:?}");
}

#[test]
#[ignore = "slow: full tier"]
fn only_one_cluster_forms_and_no_lost_disk_votes() {
    [ONE_FOUNDER, OLDER_COPY, NO_FOUNDER_LEFT]
        .into_iter()
        .for_each(assert_holds);
}

#[test]
#[ignore = "slow: full tier"]
fn a_server_that_asks_only_the_founders_is_found() {
    for (scope, violation) in [
        (ONE_FOUNDER, Violation::Agreement),
        (OLDER_COPY, Violation::LostVotes),
    ] {
        let wanted = HasDiscoveries::AnyOf([violation.property()].into());
        let found = search(scope, Some(Bug::AddedServersIgnored), wanted);
        let mut found = found.into_iter();
        let steps = found.find(|(property, _)| *property == violation.property());
        println!("{:?}", steps.expect("a counterexample"));
    }
}

#[test]
#[ignore = "slow: full tier"]
fn costly_steps_that_meet_a_change_half_done() {
    for scope in [ONE_FOUNDER, OLDER_COPY, NO_FOUNDER_LEFT] {
        assert_holds(Scope {
            interruptions: 1,
            restarts: 1,
            ..scope
        });
    }
}

#[test]
#[ignore = "slow: full tier"]
fn costly_three_founders() {
    let scopes = [
        Scope {
            name: "a formation of three that is interrupted",
            founders: 3,
            additions: 0,
            replacements: 0,
            interruptions: 1,
            restarts: 1,
            ..ONE_FOUNDER
        },
        Scope {
            name: "three founders grow and shrink",
            founders: 3,
            additions: 1,
            removals: 1,
            replacements: 0,
            ..ONE_FOUNDER
        },
        Scope {
            name: "three founders shrink, and every disk is lost",
            founders: 3,
            additions: 0,
            removals: 2,
            ..NO_FOUNDER_LEFT
        },
    ];
    scopes.into_iter().for_each(assert_holds);
}
