//! Shrinking pass that reduces loads and shortens messages.

use super::Shrinker;
use paxosctl_engine::plan::{Arrivals, Load, Mix, Plan, TrafficAction};
use paxosctl_engine::workload::KafkaOptions;

/// Default length of a load's messages.
const DEFAULT_BYTES: u32 = 64;
/// Longer messages are truncated to this many characters.
const MAX_TEXT_CHARS: usize = 32;

impl Shrinker<'_> {
    pub(super) fn shrink_loads(&mut self) {
        for index in 0..self.best.traffic.len() {
            match &self.best.traffic[index].what {
                TrafficAction::Load { name, load } => {
                    let (name, load) = (name.clone(), load.clone());
                    self.shrink_load(index, &name, &load);
                }
                TrafficAction::Say { text, .. } if text.chars().count() > MAX_TEXT_CHARS => {
                    let mut plan = self.best.clone();
                    if let TrafficAction::Say { text, .. } = &mut plan.traffic[index].what {
                        *text = text.chars().take(MAX_TEXT_CHARS).collect();
                    }
                    self.attempt("with a shorter message", plan);
                }
                _ => {}
            }
        }
    }

    fn shrink_load(&mut self, index: usize, name: &str, load: &Load) {
        self.minimize(load.clients.into(), 1, 1, &|plan, clients| {
            let plan = with_load(plan, index, |load| load.clients = clients as u32);
            (format!("{name} with fewer clients ({clients})"), plan)
        });
        if load.burst.is_some() {
            let plan = with_load(&self.best, index, |load| load.burst = None);
            self.attempt(&format!("{name} without bursts"), plan);
        }
        if let Some(burst) = load.burst {
            self.minimize(burst.of.into(), 1, 1, &|plan, of| {
                let plan = with_load(plan, index, |load| {
                    if let Some(burst) = &mut load.burst {
                        burst.of = of as u32;
                    }
                });
                (format!("{name} in bursts of {of}"), plan)
            });
        }
        if let Some(rate) = load.rate {
            self.minimize(rate.ceil() as u64, 1, 1, &|plan, rate| {
                let plan = with_load(plan, index, |load| {
                    load.rate = load.rate.map(|now| now.min(rate as f64));
                });
                (format!("{name} at {rate}/s"), plan)
            });
        }
        let steady = with_load(&self.best, index, |load| load.arrivals = Arrivals::Steady);
        self.attempt(&format!("{name} with steady arrivals"), steady);
        let messages = with_load(&self.best, index, |load| {
            (load.mix, load.kafka) = (Mix::default(), KafkaOptions::default());
        });
        self.attempt(&format!("{name} with messages only"), messages);
        let (min, max) = load.bytes;
        if (min, max) != (DEFAULT_BYTES, DEFAULT_BYTES) {
            let usual = max.min(DEFAULT_BYTES);
            for bytes in [(usual, usual), (min, min)] {
                if bytes.1 < max || bytes.0 > min {
                    let plan = with_load(&self.best, index, |load| load.bytes = bytes);
                    self.attempt(&format!("{name} with {} bytes", bytes.0), plan);
                }
            }
        }
    }
}

fn with_load(plan: &Plan, index: usize, change: impl FnOnce(&mut Load)) -> Plan {
    let mut plan = plan.clone();
    if let TrafficAction::Load { load, .. } = &mut plan.traffic[index].what {
        change(load);
    }
    plan
}
