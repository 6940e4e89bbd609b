//! Seeded random generation of faults.

use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::{FaultKind, FaultSpec, LinkSelector, NodeSelector, ParamValue, Selector};

/// The random source and the cluster state from which a fault is generated.
#[derive(Debug, Clone)]
pub struct FaultGenerator {
    pub rng: ChaCha8Rng,
    /// The kind of fault to generate.
    pub kind: &'static FaultKind,
    pub servers: usize,
    /// Remaining fault budget: the number of servers that may still become unavailable.
    pub room: usize,
    /// Whether the system exposes its leader.
    pub has_leader: bool,
    /// The number of the next server that is added.
    pub next_server: usize,
    /// Number of added servers that remain, which limits the number of removals.
    pub added: usize,
}

/// A generated fault and its cost: the number of servers that it makes unavailable.
#[derive(Debug)]
pub struct GeneratedFault {
    pub spec: FaultSpec,
    pub cost: usize,
}

impl FaultGenerator {
    /// Generates a fault on servers, usually on one: the leader, a follower or a random server.
    pub fn on_servers(&mut self) -> Option<GeneratedFault> {
        self.on_servers_within(self.room)
    }

    pub fn on_one_server(&mut self) -> Option<GeneratedFault> {
        self.on_servers_within(self.room.min(1))
    }

    fn on_servers_within(&mut self, budget: usize) -> Option<GeneratedFault> {
        let (nodes, cost) = self.pick_servers(budget)?;
        let spec = FaultSpec::new(self.kind, Selector::Nodes(nodes));
        Some(GeneratedFault { spec, cost })
    }

    /// Generates a fault on all links between servers, so that it hits messages whichever servers are up.
    pub fn on_links(&mut self) -> Option<GeneratedFault> {
        let all = LinkSelector {
            from: NodeSelector::Servers,
            to: NodeSelector::Servers,
        };
        let spec = FaultSpec::new(self.kind, Selector::Links(vec![all]));
        Some(GeneratedFault { spec, cost: 0 })
    }

    /// Picks a selector within the budget. Returns it with the maximum number of servers that it selects.
    pub fn pick_servers(&mut self, budget: usize) -> Option<(NodeSelector, usize)> {
        let max = budget.min(self.servers);
        if max == 0 {
            return None;
        }
        Some(match self.rng.random_range(0..6) {
            0 | 1 => (self.leader(), 1),
            2 if self.servers > 1 && self.has_leader => (NodeSelector::Follower, 1),
            3 if max > 1 => {
                let count = self.rng.random_range(2..=max);
                (NodeSelector::Random(count as u16), count)
            }
            _ => (NodeSelector::Random(1), 1),
        })
    }

    /// Selects the leader, or a random server if the system exposes no leader.
    pub fn leader(&self) -> NodeSelector {
        match self.has_leader {
            true => NodeSelector::Leader,
            false => NodeSelector::Random(1),
        }
    }

    pub fn percent(&mut self, min: u32, max: u32) -> ParamValue {
        ParamValue::percent(self.rng.random_range(min..=max))
    }

    /// A random duration in this range of milliseconds.
    pub fn millis(&mut self, min: u64, max: u64) -> Duration {
        self.between((Duration::from_millis(min), Duration::from_millis(max)))
    }

    pub fn between(&mut self, (min, max): (Duration, Duration)) -> Duration {
        let micros = self
            .rng
            .random_range(min.as_micros() as u64..=max.as_micros() as u64);
        // Round to whole milliseconds for readability.
        let whole = Duration::from_millis(micros / 1000);
        if whole >= min { whole } else { min }
    }
}

impl GeneratedFault {
    /// Sets a parameter of the fault.
    pub fn with_param(mut self, key: &'static str, value: ParamValue) -> GeneratedFault {
        self.spec.params.set(key, value);
        self
    }
}
