//! The state of a process at a given time, in logarithmic time.

use std::collections::BTreeMap;

use super::{FaultSpan, IntervalIndex, ProcessStates};

type SpansByNode = BTreeMap<String, IntervalIndex<FaultSpan>>;

/// An index of [`ProcessStates`]. The spans of one process can overlap, because actions on it overlap, as do thread holds.
#[derive(Debug)]
pub(crate) struct ProcessIndex {
    down_or_paused: SpansByNode,
    down_or_starting: SpansByNode,
    paused: SpansByNode,
}

impl ProcessIndex {
    pub fn new(states: &ProcessStates) -> ProcessIndex {
        let index = |kinds: &[&BTreeMap<String, Vec<FaultSpan>>]| {
            let mut all: BTreeMap<String, Vec<FaultSpan>> = BTreeMap::new();
            for (node, spans) in kinds.iter().copied().flatten() {
                all.entry(node.clone()).or_default().extend(spans);
            }
            // A span can end before it is observed, if its action waited for other nodes.
            let interval = |span: &FaultSpan| (span.from_us, span.to_us.max(span.surely_from_us));
            all.into_iter()
                .map(|(node, spans)| (node, IntervalIndex::new(spans, interval)))
                .collect()
        };
        ProcessIndex {
            down_or_paused: index(&[&states.down, &states.paused]),
            down_or_starting: index(&[&states.down, &states.starting]),
            paused: index(&[&states.paused]),
        }
    }

    /// Whether the process was certainly down or paused.
    pub fn surely_out(&self, node: &str, at_us: u64) -> bool {
        candidates(&self.down_or_paused, node, at_us, at_us).any(|span| span.surely(at_us))
    }

    /// Whether the process may have been down or paused.
    pub fn maybe_out(&self, node: &str, at_us: u64) -> bool {
        candidates(&self.down_or_paused, node, at_us, at_us).any(|span| span.maybe(at_us))
    }

    /// Whether the process may have been paused, and not down.
    pub fn maybe_paused(&self, node: &str, at_us: u64) -> bool {
        candidates(&self.paused, node, at_us, at_us).any(|span| span.maybe(at_us))
    }

    /// Whether the process may have been serving at some time in this interval, being neither down nor starting.
    pub fn may_have_served(&self, node: &str, from_us: u64, to_us: u64) -> bool {
        // The process certainly did not serve up to this time.
        let mut until_us = from_us;
        for span in candidates(&self.down_or_starting, node, from_us, to_us) {
            if span.surely_from_us > until_us {
                break;
            }
            until_us = until_us.max(span.to_us);
        }
        until_us <= to_us
    }
}

fn candidates<'a>(
    spans: &'a SpansByNode,
    node: &str,
    from_us: u64,
    to_us: u64,
) -> std::slice::Iter<'a, FaultSpan> {
    spans
        .get(node)
        .map_or(&[][..], |spans| spans.candidates(from_us, to_us))
        .iter()
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    /// The reference methods in `process_scan` scan all spans.
    #[test]
    fn lookups_match_a_scan_of_all_spans() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for _ in 0..500 {
            let mut states = ProcessStates::default();
            for kind in [&mut states.down, &mut states.paused, &mut states.starting] {
                for _ in 0..rng.random_range(0..5) {
                    let from_us = rng.random_range(0..40);
                    let surely_to_us = from_us + rng.random_range(0..12);
                    kind.entry("s1".to_owned()).or_default().push(FaultSpan {
                        from_us,
                        surely_from_us: from_us + rng.random_range(0..4),
                        surely_to_us,
                        to_us: surely_to_us + rng.random_range(0..4),
                    });
                }
            }
            let index = ProcessIndex::new(&states);
            for at_us in 0..60 {
                let to_us = at_us + rng.random_range(0..10);
                macro_rules! answers {
                    ($source:ident) => {
                        [
                            $source.surely_out("s1", at_us),
                            $source.maybe_out("s1", at_us),
                            $source.maybe_paused("s1", at_us),
                            $source.may_have_served("s1", at_us, to_us),
                        ]
                    };
                }
                assert_eq!(
                    answers!(index),
                    answers!(states),
                    "{at_us}..={to_us} in {states:?}"
                );
            }
        }
    }
}
