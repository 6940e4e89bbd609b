//! The loads of a candidate.

use std::time::Duration;

use crate::explore::modes::Mode;
use crate::fault::search::millis;

#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) struct Load {
    pub(in crate::explore) clients: u16,
    /// Operations per second.
    pub(in crate::explore) rate: f64,
    pub(in crate::explore) keys: Option<Keys>,
    pub(in crate::explore) operations: Operations,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::explore) enum Keys {
    Uniform(i32),
    Zipf(i32),
}

/// The operations of a load. The default is that of the workload.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::explore) struct Operations {
    pub(in crate::explore) mix: Vec<(&'static str, u32)>,
    pub(in crate::explore) mode: Mode,
    pub(in crate::explore) watches: Option<u32>,
}

impl Operations {
    pub(in crate::explore) fn mix(weights: &[(&'static str, u32)]) -> Operations {
        Operations {
            mix: weights.to_vec(),
            ..Operations::default()
        }
    }

    pub(in crate::explore) fn only(function: &'static str) -> Operations {
        Operations::mix(&[(function, 1)])
    }
}

impl Load {
    pub(in crate::explore) fn new(
        clients: u16,
        rate: f64,
        keys: Option<Keys>,
        operations: Operations,
    ) -> Load {
        Load {
            clients,
            rate,
            keys,
            operations,
        }
    }

    /// An item of `traffic`.
    pub(super) fn yaml(&self, at: Duration, length: Duration) -> String {
        let mut entries = format!("clients: {}, rate: {}/s", self.clients, self.rate);
        entries.extend(self.keys.map(|keys| match keys {
            Keys::Uniform(count) => format!(", keys: {count}"),
            Keys::Zipf(count) => format!(", keys: {{count: {count}, zipf: 0.9}}"),
        }));
        let mix = self
            .operations
            .mix
            .iter()
            .map(|(name, weight)| format!("{name}: {weight}"));
        let mix = Vec::from_iter(mix).join(", ");
        entries.extend((!mix.is_empty()).then(|| format!(", mix: {{{mix}}}")));
        entries.extend(self.operations.watches.map(|it| format!(", watches: {it}")));
        entries += match self.operations.mode {
            Mode::Plain => "",
            Mode::Transactions => ", aborts: 25%",
            Mode::Groups => ", consumers: subscribe",
            Mode::Progress => ", progress: true",
        };
        format!(
            "  - {{at: {}ms, for: {}, load: {{{entries}}}}}\n",
            at.as_millis(),
            millis(length.as_secs_f64())
        )
    }
}
