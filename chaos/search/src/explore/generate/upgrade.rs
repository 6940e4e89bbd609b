//! Rolling upgrades from the previous release.
//!
//! All servers end on one release, because digests need not be comparable between two.

use rand::RngExt;
use rand::seq::SliceRandom;

use super::schedule::Schedule;
use super::specs;
use paxosctl_engine::fault::restart::RESTART;
use paxosctl_engine::fault::{FaultKind, FaultSpec, NodeSelector, Selector};
use paxosctl_engine::system::Release;

/// The seconds that a graceful stop may take, and the factor for the second and the third attempt at the upgrade.
const STOP_TIME: f64 = 1.0;
const STOP_TIME_FACTOR: f64 = 4.0;

impl Schedule {
    /// The restarts of an upgrade, in order. Unless it `is_plain`, a rollback may begin early, and servers may restart twice.
    pub(super) fn upgrade_steps(
        &mut self,
        mut servers: Vec<String>,
        rolls_back: bool,
        is_plain: bool,
    ) -> Vec<FaultSpec> {
        self.kinds.insert(&RESTART);
        servers.shuffle(&mut self.rng);
        if rolls_back && !is_plain {
            servers.truncate(self.rng.random_range(1..=servers.len() + 1));
        }
        let restart = |server: &String, release| {
            specs::restart(Selector::Nodes(NodeSelector::node(server)), release)
        };
        let mut steps = Vec::new();
        for (index, server) in servers.iter().enumerate() {
            steps.push(restart(server, Release::Current));
            if !is_plain && self.chance(0.4) {
                // The new release reads what it has itself written in a mixed cluster.
                steps.push(restart(
                    &servers[self.rng.random_range(0..=index)],
                    Release::Current,
                ));
            }
        }
        steps.extend(
            servers
                .iter()
                .filter(|_| rolls_back)
                .map(|it| restart(it, Release::Previous)),
        );
        steps
    }

    /// Spreads the steps over the run, which is extended if they need more time.
    pub(super) fn upgrade(&mut self, steps: Vec<FaultSpec>) {
        let count = steps.len() as f64 + 1.0;
        let interval = (self.end / count).max(self.restart + 0.7);
        self.end = interval * count;
        for (number, step) in (1..).zip(steps) {
            self.add(interval * f64::from(number), 0.0, step);
        }
    }

    /// Each step waits until the system has recovered. A fault of this kind follows some of them.
    pub(super) fn upgrade_in_turn(
        &mut self,
        steps: Vec<FaultSpec>,
        kind: Option<&'static FaultKind>,
        attempt: u32,
    ) {
        let stop_time = STOP_TIME * STOP_TIME_FACTOR.powf(f64::from(attempt.min(2)));
        let mut now = 0.0;
        for step in steps {
            now += self.add_in_turn(0.0, step) + stop_time / self.pace;
            if let Some(kind) = kind.filter(|_| self.chance(0.5)) {
                let target = self.one_target();
                let (action, lasts) = (self.action(kind, &target), self.between(0.1, 3.0));
                now += self.add_in_turn(lasts, action);
            }
        }
        self.end = now;
    }
}
