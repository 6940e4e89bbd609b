//! Grows and shrinks the chat, and destroys the disks of a minority of its current voters.
//!
//! Each step waits for the one before it, so the voters are known whatever the steps take. A lost disk counts against
//! the minority until it is replaced or removed, in both memberships of a change.

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};

use super::schedule::Schedule;
use super::specs;
use crate::explore::kinds::weighted;
use paxosctl_engine::fault::NodeSelector;
use paxosctl_engine::fault::add::ADD;
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::fault::remove::REMOVE;
use paxosctl_engine::fault::replace::REPLACE;

pub(super) const MAX_FOUNDERS: usize = 5;
const MAX_VOTERS: usize = 7;
/// Seconds that are reserved for a change of members, and the least seconds between two steps. In that time every
/// peer hears of a write that an older copy lacks.
const CHANGE_SECONDS: f64 = 0.8;
const GAP_SECONDS: f64 = 0.4;

#[derive(Clone, Copy)]
enum Step {
    Add,
    Remove,
    Replace,
    Destroy,
}

/// The current voters, in the order in which they first joined.
struct Voters {
    intact: Vec<String>,
    lost: Vec<String>,
}

impl Voters {
    /// The number of further disks that may be lost.
    fn spare(&self) -> usize {
        (self.intact.len() - self.lost.len() - 1) / 2
    }

    fn removable(&self) -> Vec<String> {
        let keeps_majority = self.intact.len() > self.lost.len() + 1;
        let intact = if keeps_majority {
            &self.intact[..]
        } else {
            &[]
        };
        [intact, &self.lost].concat()
    }

    fn forget(&mut self, server: &str) {
        self.intact.retain(|other| other != server);
        self.lost.retain(|other| other != server);
    }
}

impl Schedule {
    pub(super) fn membership(&mut self, founders: usize) {
        self.servers = Vec::from_iter((1..=founders).map(|number| format!("s{number}")));
        let destructive = weighted(true);
        let kinds = destructive.iter().map(|(kind, _)| *kind);
        self.kinds.extend(kinds.chain([&ADD, &REMOVE, &REPLACE]));
        let mut voters = Voters {
            intact: self.servers.clone(),
            lost: Vec::new(),
        };
        let (mut last_id, mut previous, mut now) = (founders, 0, 0.0);
        self.end = f64::INFINITY;
        for _ in 0..self.rng.random_range(4..=7) {
            let (spare, removable) = (voters.spare(), voters.removable());
            let has_room = voters.intact.len() + voters.lost.len() < MAX_VOTERS;
            let step = self.pick(&[
                (
                    Step::Add,
                    u32::from(has_room) * if spare == 0 { 8 } else { 3 },
                ),
                (Step::Remove, u32::from(!removable.is_empty()) * 2),
                (
                    Step::Replace,
                    voters.lost.len() as u32 * 3 + spare.min(1) as u32,
                ),
                (Step::Destroy, spare.min(1) as u32 * 6),
            ]);
            let gap = self.between(1.0, 2.0) * GAP_SECONDS / self.pace;
            let bystander = voters.intact.choose(&mut self.rng).cloned();
            let (kind, server) = match step {
                Step::Destroy => {
                    now += gap + self.destroy(&mut voters, previous, gap);
                    previous = self.len();
                    continue;
                }
                Step::Add => {
                    last_id += 1;
                    (&ADD, format!("s{last_id}"))
                }
                Step::Remove => (&REMOVE, self.choose(&removable)),
                Step::Replace if voters.lost.is_empty() => (&REPLACE, self.choose(&voters.intact)),
                Step::Replace => (&REPLACE, self.choose(&voters.lost)),
            };
            if let Some(bystander) = bystander.filter(|bystander| *bystander != server)
                && self.chance(0.4)
            {
                let crash = self.crash(&NodeSelector::node(&bystander));
                let delay = self.between(0.03, 0.15);
                self.add_after(previous, gap + delay / self.pace, 0.05 / self.pace, crash);
            }
            let change = specs::on(kind, &NodeSelector::node(&server));
            self.add_after(previous, gap, 0.0, change);
            previous = self.len();
            now += gap + CHANGE_SECONDS / self.pace;
            voters.forget(&server);
            if *kind != REMOVE {
                voters.intact.push(server);
            }
        }
        self.end = now;
    }

    fn choose(&mut self, servers: &[String]) -> String {
        servers.choose(&mut self.rng).expect("a server").clone()
    }

    /// Destroys some disks, and mostly lets their servers restart without the others. Returns the paces that it takes.
    fn destroy(&mut self, voters: &mut Voters, previous: usize, gap: f64) -> f64 {
        // The oldest voters are the only members that an empty or older log knows of.
        let mut victims = voters.intact.clone();
        if self.chance(0.4) {
            victims.shuffle(&mut self.rng);
        }
        victims.truncate(self.rng.random_range(1..=voters.spare()));
        voters.intact.retain(|server| !victims.contains(server));
        let target = NodeSelector::nodes(&victims);
        voters.lost.extend(victims);
        let (kind, mut lasts) = (self.pick_kind(&weighted(true)), self.instant());
        self.add_after(previous, gap, lasts, specs::on(kind, &target));
        if self.kinds.contains(&PARTITION) && self.chance(0.7) {
            lasts += self.between(0.5, 1.5) / self.pace;
            self.accompany_last(lasts, specs::on(&PARTITION, &target));
        }
        lasts + self.restart
    }
}
