//! Generates chat plans that start from one to five founders, grow and shrink the cluster, and destroy disks.
//!
//! Lost disks are a minority of the current voters, in both memberships of a change, and a disk counts as lost until it
//! is replaced or removed. Each step waits for the one before it. A second fault may coincide with a change, but not with
//! a rollback: the chat cannot detect an older copy while the peers that know of it are silent.

use std::collections::BTreeSet;

use rand::seq::{IndexedRandom, IteratorRandom};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::generator::GeneratedPlan;

const MAX_VOTERS: usize = 7;
/// The time between two steps, in which the faults of the first end. All times here are in milliseconds.
const GAP_MS: u32 = 350;
/// The time reserved for a change.
const CHANGE_MS: u32 = 450;
/// Distances from the start of a change to a fault that meets it.
const OFFSETS_MS: [u32; 8] = [3, 8, 15, 25, 40, 60, 90, 130];

type Servers = BTreeSet<u16>;

struct Generator {
    random: ChaCha8Rng,
    voters: Servers,
    lost: Servers,
    last_id: u16,
    faults: Vec<String>,
    /// The number of the fault that the next step waits for; 0 at the start.
    previous: usize,
    length_ms: u32,
}

fn is_minority(lost: &Servers, voters: &Servers) -> bool {
    2 * lost.intersection(voters).count() < voters.len()
}

fn with(servers: &Servers, server: u16) -> Servers {
    servers | &Servers::from([server])
}

fn without(servers: &Servers, server: u16) -> Servers {
    servers - &Servers::from([server])
}

impl Generator {
    fn push(&mut self, offset_ms: u32, fault: String) {
        let delay_ms = GAP_MS + offset_ms;
        self.faults.push(match self.previous {
            0 => format!("  - {{at: {delay_ms}ms, {fault}}}\n"),
            number => format!("  - {{when: {{after: f{number}, and: {delay_ms}ms}}, {fault}}}\n"),
        });
    }

    /// A voter that satisfies the condition, and in half of the cases the oldest.
    fn voter(&mut self, condition: impl Fn(u16) -> bool) -> Option<u16> {
        let mut voters = self
            .voters
            .iter()
            .copied()
            .filter(|voter| condition(*voter));
        if self.random.random_bool(0.5) {
            return voters.next();
        }
        voters.choose(&mut self.random)
    }

    fn one_of(&mut self, kinds: &[&'static str]) -> &'static str {
        kinds.choose(&mut self.random).expect("a kind")
    }

    /// Adds a step of a random kind, unless that kind is impossible now.
    fn step(&mut self) -> Option<()> {
        let (voters, lost) = (self.voters.clone(), self.lost.clone());
        match self.one_of(&["add", "add", "remove", "replace", "destroy", "destroy"]) {
            "add" if voters.len() < MAX_VOTERS => {
                self.last_id += 1;
                self.change("add", self.last_id, with(&voters, self.last_id));
            }
            "remove" => {
                let server = self.voter(|server| is_minority(&lost, &without(&voters, server)))?;
                self.change("remove", server, without(&voters, server));
            }
            "replace" => {
                let server = self.voter(|server| is_minority(&with(&lost, server), &voters))?;
                self.lost.insert(server);
                self.change("replace", server, voters);
            }
            "destroy" => self.destroy()?,
            _ => return None,
        }
        Some(())
    }

    fn change(&mut self, kind: &str, server: u16, after: Servers) {
        self.push(0, format!("{kind}: s{server}"));
        let number = self.faults.len();
        if self.random.random_bool(0.6) {
            self.disturb(server, &after);
        }
        self.lost.remove(&server);
        (self.voters, self.previous) = (after, number);
        self.length_ms += GAP_MS + CHANGE_MS;
    }

    /// Adds a fault on another server during a change to the voters `after`.
    fn disturb(&mut self, changing: u16, after: &Servers) -> Option<()> {
        let victim = self.voter(|server| server != changing)?;
        let lost = with(&self.lost, victim);
        let may_lose = is_minority(&lost, &self.voters) && is_minority(&lost, after);
        let length_ms = self.random.random_range(20..150);
        let kind = self.one_of(&["kill", "power_off", "pause", "partition", "wipe"]);
        let fault = match kind {
            "pause" => format!("pause: s{victim}, for: {length_ms}ms"),
            "partition" if self.voters.len() == 1 => return None,
            "partition" => format!("partition: \"s{victim} | rest\", for: {}ms", length_ms + 50),
            "wipe" if !may_lose => return None,
            _ => format!("{kind}: s{victim}, restart_after: {length_ms}ms"),
        };
        if kind == "wipe" {
            self.lost = lost;
        }
        let offset_ms = *OFFSETS_MS.choose(&mut self.random).expect("an offset");
        self.push(offset_ms, fault);
        self.length_ms += length_ms;
        Some(())
    }

    /// Destroys the disks of one or more voters, which may restart without the others.
    fn destroy(&mut self) -> Option<()> {
        let mut victims = Vec::new();
        while victims.is_empty() || self.random.random_bool(0.7) {
            let (voters, lost) = (self.voters.clone(), self.lost.clone());
            let may_lose =
                |server| !lost.contains(&server) && is_minority(&with(&lost, server), &voters);
            let Some(victim) = self.voter(may_lose) else {
                break;
            };
            self.lost.insert(victim);
            victims.push(format!("s{victim}"));
        }
        victims.first()?;
        let (kind, victims) = (
            self.one_of(&["wipe", "roll_back", "flip_byte"]),
            victims.join(","),
        );
        let mut length_ms = self.random.random_range(1..200);
        self.push(
            0,
            format!("{kind}: \"{victims}\", restart_after: {length_ms}ms"),
        );
        if self.random.random_bool(0.6) {
            length_ms += self.random.random_range(300..900);
            self.push(
                0,
                format!("partition: \"{victims} | rest\", for: {length_ms}ms"),
            );
        }
        self.previous = self.faults.len();
        self.length_ms += GAP_MS + length_ms;
        Some(())
    }
}

/// The plan of a seed. Consecutive seeds have each number of founders in turn.
pub fn generate(seed: u64) -> GeneratedPlan {
    let founders = (seed % 5) as u16 + 1;
    let mut generator = Generator {
        random: ChaCha8Rng::seed_from_u64(seed),
        voters: (1..=founders).collect(),
        lost: Servers::new(),
        last_id: founders,
        faults: Vec::new(),
        previous: 0,
        length_ms: 2 * GAP_MS,
    };
    for _ in 0..generator.random.random_range(3..=6) {
        while generator.step().is_none() {}
    }
    let (length_ms, faults) = (generator.length_ms, generator.faults.concat());
    GeneratedPlan {
        text: format!(
            "version: 1\nseed: {seed}\ncluster: {{servers: {founders}}}\n\
             traffic: [{{at: 0s, for: {length_ms}ms, load: {{clients: 6, rate: 60/s}}}}]\nfaults:\n{faults}"
        ),
        is_unconstrained: false,
    }
}
