//! Validation of link rules before they are installed.

use std::time::Duration;

use thiserror::Error;

use super::decide::MAX_COPIES;
use super::{LinkFault, LinkRules, Rule};

/// Maximum delay of a message. A longer delay is taken as a mistake in the unit.
pub const MAX_DELAY: Duration = Duration::from_secs(3600);

/// Reason that link rules are rejected. `at` is the one-based position of the rule in the file.
#[derive(Debug, Clone, PartialEq, Error)]
#[expect(
    missing_docs,
    reason = "each message says what is wrong, and shows the fields"
)]
pub enum LinkRulesError {
    #[error("rule {at} of the link table has no id; give it the id of its fault")]
    NoId { at: usize },
    #[error(
        "rule {at} (`{id}`) of the link table has an empty `{side}`; name a node, or `*` for any"
    )]
    NoNode {
        at: usize,
        id: String,
        side: &'static str,
    },
    #[error(
        "rule {at} (`{id}`) of the link table has the probability {probability}; it must be from 0 to 1"
    )]
    Probability {
        at: usize,
        id: String,
        probability: f64,
    },
    #[error(
        "rule {at} (`{id}`) of the link table delays by up to {longest_us} µs; at most an hour ({} µs) is allowed",
        MAX_DELAY.as_micros()
    )]
    TooLong {
        at: usize,
        id: String,
        longest_us: u64,
    },
    #[error(
        "rule {at} (`{id}`) of the link table has a delay of 0; set `by_us` or `jitter_us`, or remove the rule"
    )]
    NoDelay { at: usize, id: String },
    #[error(
        "rule {at} (`{id}`) of the link table makes {copies} copies of a message; it must be from 2 to {MAX_COPIES}"
    )]
    Copies { at: usize, id: String, copies: u32 },
    #[error(
        "rule {at} (`{id}`) of the link table has a reordering window of 0; set `within_us`, or remove the rule"
    )]
    NoReorder { at: usize, id: String },
    #[error(
        "rule {at} (`{id}`) of the link table names message kinds, but this network carries only packets"
    )]
    Kinds { at: usize, id: String },
}

impl LinkRules {
    /// Validates every rule.
    ///
    /// # Errors
    /// The first invalid rule, with the reason.
    pub fn check(&self) -> Result<(), LinkRulesError> {
        (1..)
            .zip(&self.rules)
            .try_for_each(|(at, rule)| check_rule(at, rule))
    }
}

fn check_rule(at: usize, rule: &Rule) -> Result<(), LinkRulesError> {
    let id = || rule.id.clone();
    if rule.id.is_empty() {
        return Err(LinkRulesError::NoId { at });
    }
    for (side, name) in [("from", &rule.from), ("to", &rule.to)] {
        if name.is_empty() {
            return Err(LinkRulesError::NoNode { at, id: id(), side });
        }
    }
    // NaN is in no range, so it is rejected here too.
    if !(0.0..=1.0).contains(&rule.probability) {
        return Err(LinkRulesError::Probability {
            at,
            id: id(),
            probability: rule.probability,
        });
    }
    let longest_us = match rule.what {
        LinkFault::Drop | LinkFault::Refuse | LinkFault::Reset | LinkFault::Bandwidth { .. } => {
            return Ok(());
        }
        LinkFault::Duplicate { copies } if (2..=MAX_COPIES).contains(&copies) => return Ok(()),
        LinkFault::Duplicate { copies } => {
            return Err(LinkRulesError::Copies {
                at,
                id: id(),
                copies,
            });
        }
        LinkFault::Delay {
            by_us,
            jitter_us,
            distribution,
        } => match distribution.max_us(by_us, jitter_us) {
            0 => return Err(LinkRulesError::NoDelay { at, id: id() }),
            longest_us => longest_us,
        },
        LinkFault::Reorder { within_us: 0 } => {
            return Err(LinkRulesError::NoReorder { at, id: id() });
        }
        LinkFault::Reorder { within_us } => within_us,
    };
    if u128::from(longest_us) > MAX_DELAY.as_micros() {
        return Err(LinkRulesError::TooLong {
            at,
            id: id(),
            longest_us,
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::link::{Distribution, Side};

    fn rule(probability: f64, fault: LinkFault) -> Rule {
        Rule {
            id: "slow".into(),
            from: "s1".into(),
            to: "*".into(),
            kinds: Vec::new(),
            types: Vec::new(),
            ports: Vec::new(),
            on: Side::Send,
            probability,
            what: fault,
        }
    }

    fn check(rules: Vec<Rule>) -> Result<(), String> {
        let table = LinkRules {
            generation: 1,
            rules,
        };
        table.check().map_err(|error| error.to_string())
    }

    fn delay(by_us: u64, jitter_us: u64, distribution: Distribution) -> LinkFault {
        LinkFault::Delay {
            by_us,
            jitter_us,
            distribution,
        }
    }

    #[test]
    fn valid_tables_pass() {
        let hour = delay(3_599_000_000, 1_000_000, Distribution::Uniform);
        assert_eq!(check(vec![]), Ok(()));
        assert_eq!(
            check(vec![
                rule(0.0, LinkFault::Drop),
                rule(1.0, LinkFault::Duplicate { copies: 16 }),
                rule(
                    1.0,
                    LinkFault::Reorder {
                        within_us: 3_600_000_000
                    }
                ),
                rule(0.5, hour)
            ]),
            Ok(())
        );
    }

    #[test]
    fn a_probability_outside_0_to_1_is_refused_and_the_rule_is_named() {
        for (probability, text) in [(1.5, "1.5"), (-0.1, "-0.1"), (f64::NAN, "NaN")] {
            assert_eq!(
                check(vec![
                    rule(1.0, LinkFault::Drop),
                    rule(probability, LinkFault::Drop)
                ]),
                Err(format!(
                    "rule 2 (`slow`) of the link table has the probability {text}; it must be from 0 to 1"
                ))
            );
        }
    }

    #[test]
    fn a_delay_of_more_than_an_hour_or_of_nothing_is_refused() {
        let delay = |by_us, jitter_us| rule(1.0, delay(by_us, jitter_us, Distribution::Uniform));
        assert_eq!(
            check(vec![delay(3_600_000_000, 1)]),
            Err(
                "rule 1 (`slow`) of the link table delays by up to 3600000001 µs; \
                 at most an hour (3600000000 µs) is allowed"
                    .into()
            )
        );
        assert!(check(vec![delay(u64::MAX, u64::MAX)]).is_err());
        assert_eq!(
            check(vec![delay(0, 0)]),
            Err("rule 1 (`slow`) of the link table has a delay of 0; set `by_us` or `jitter_us`, or remove the rule"
                .into())
        );
    }

    #[test]
    fn the_tail_of_a_distribution_counts_too() {
        for (distribution, longest_us) in [
            (Distribution::Normal, 3_530_000_000_u64),
            (Distribution::Exponential, 3_600_000_000),
            (Distribution::Pareto, 4_000_000_000),
        ] {
            let result = check(vec![rule(
                1.0,
                delay(3_500_000_000, 10_000_000, distribution),
            )]);
            assert_eq!(result.is_ok(), longest_us <= 3_600_000_000, "{result:?}");
        }
    }

    #[test]
    fn copies_and_reordering_have_bounds() {
        for copies in [0, 1, 17] {
            assert_eq!(
                check(vec![rule(1.0, LinkFault::Duplicate { copies })]),
                Err(format!(
                    "rule 1 (`slow`) of the link table makes {copies} copies of a message; it must be from 2 to 16"
                ))
            );
        }
        assert_eq!(
            check(vec![rule(1.0, LinkFault::Reorder { within_us: 0 })]),
            Err(
                "rule 1 (`slow`) of the link table has a reordering window of 0; set `within_us`, or remove the rule"
                    .into()
            )
        );
        let day = 24 * 3_600_000_000;
        assert!(check(vec![rule(1.0, LinkFault::Reorder { within_us: day })]).is_err());
    }

    #[test]
    fn a_rule_without_an_id_or_a_node_is_refused() {
        let mut nameless = rule(1.0, LinkFault::Drop);
        nameless.id.clear();
        assert_eq!(
            check(vec![nameless]),
            Err("rule 1 of the link table has no id; give it the id of its fault".into())
        );
        let mut nowhere = rule(1.0, LinkFault::Drop);
        nowhere.to.clear();
        assert_eq!(
            check(vec![nowhere]),
            Err(
                "rule 1 (`slow`) of the link table has an empty `to`; name a node, or `*` for any"
                    .into()
            )
        );
    }
}
