//! A delay that shrinks when the rules that caused it are removed.
//!
//! The delays of overlapping rules add up. A hold keeps each rule's share, so that a heal ends only its own. Whatever waits for
//! a hold must read [`Hold::total`] again after each change of the rules.

use std::ops::Add;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Owned by a rule for as long as it is in force.
#[derive(Debug, Default)]
pub(crate) struct RuleToken(Arc<()>);

/// The time for which a message or a sync is held. Adding the time at which it began makes it a deadline.
#[derive(Debug, Clone, Default)]
pub struct Hold {
    /// The part that no heal shortens.
    fixed: Duration,
    shares: Vec<(Weak<()>, Duration)>,
}

impl Hold {
    pub(crate) fn add_share(&mut self, rule: &RuleToken, delay: Duration) {
        self.shares.push((Arc::downgrade(&rule.0), delay));
    }

    /// The fixed part, plus the shares of the rules that are still in force.
    pub fn total(&self) -> Duration {
        let in_force = (self.shares.iter()).filter(|(rule, _)| rule.strong_count() > 0);
        in_force.fold(self.fixed, |total, (_, delay)| total.saturating_add(*delay))
    }
}

impl Add<Duration> for Hold {
    type Output = Hold;

    fn add(mut self, fixed: Duration) -> Hold {
        self.fixed += fixed;
        self
    }
}

impl Add for Hold {
    type Output = Hold;

    fn add(mut self, other: Hold) -> Hold {
        self.shares.extend(other.shares);
        self + other.fixed
    }
}

impl From<Duration> for Hold {
    fn from(fixed: Duration) -> Hold {
        Hold::default() + fixed
    }
}
