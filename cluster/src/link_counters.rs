//! Turns the switch's cumulative counters of link fault hits into increments.

use std::collections::HashMap;

use paxosctl_engine::name;
use paxosctl_engine::under_test;

use paxosctl_faults::link::LinkHits;

/// The counts already reported, by rule and directed link.
#[derive(Debug, Default)]
pub struct LinkCounters {
    reported: HashMap<(String, String, String), u64>,
}

impl LinkCounters {
    /// Returns the increase since the last call, grouped by rule.
    pub fn deltas(&mut self, counts: Vec<LinkHits>, at_us: u64) -> Vec<under_test::LinkHits> {
        let mut deltas: Vec<under_test::LinkHits> = Vec::new();
        for count in counts {
            let link = name::link(&count.from, &count.to);
            let key = (count.rule.clone(), count.from, count.to);
            let before = match count.is_final {
                true => self.reported.remove(&key),
                false => self.reported.insert(key, count.packets),
            };
            let new = count.packets - before.unwrap_or_default();
            if new == 0 {
                continue;
            }
            let known = |hits: &&mut under_test::LinkHits| {
                hits.rule == count.rule && hits.generation == count.generation
            };
            match deltas.iter_mut().find(known) {
                Some(hits) => hits.links.push((link, new)),
                None => deltas.push(under_test::LinkHits {
                    at_us,
                    generation: count.generation,
                    rule: count.rule,
                    links: vec![(link, new)],
                }),
            }
        }
        deltas
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(packets: u64, is_final: bool) -> LinkHits {
        LinkHits {
            generation: 1,
            rule: "f1".into(),
            from: "s1".into(),
            to: "s2".into(),
            packets,
            is_final,
        }
    }

    /// The total increase for each successive list of counts.
    fn deltas(samples: &[&[LinkHits]]) -> Vec<u64> {
        let mut hits = LinkCounters::default();
        let deltas = samples.iter().map(|counts| {
            let deltas = hits.deltas(counts.to_vec(), 7);
            let links = deltas.iter().flat_map(|one| &one.links);
            links.map(|(_, packets)| packets).sum()
        });
        deltas.collect()
    }

    #[test]
    fn each_packet_is_reported_once() {
        let samples = [
            &[count(2, false)][..],
            &[count(5, false)],
            &[count(5, false)],
        ];
        assert_eq!(deltas(&samples), [2, 3, 0]);
    }

    #[test]
    fn reactivated_rule_counts_from_zero() {
        for again in [1, 5, 9] {
            let later = [
                &[count(5, false)][..],
                &[count(6, true)],
                &[count(again, false)],
            ];
            assert_eq!(deltas(&later), [5, 1, again]);
            // The rule was reactivated between two polls.
            let same_poll = [
                &[count(5, false)][..],
                &[count(6, true), count(again, false)],
            ];
            assert_eq!(deltas(&same_poll), [5, 1 + again]);
        }
    }

    #[test]
    fn links_of_one_rule_are_reported_together() {
        let back = LinkHits {
            from: "s2".into(),
            to: "s1".into(),
            ..count(4, false)
        };
        // The rule was reactivated in a later generation.
        let again = LinkHits {
            generation: 2,
            ..count(5, false)
        };
        let ended = count(3, true);
        let deltas = LinkCounters::default().deltas(vec![ended, back, again], 7);
        let hits_of = |generation, links: &[(&str, u64)]| under_test::LinkHits {
            at_us: 7,
            generation,
            rule: "f1".into(),
            links: links
                .iter()
                .map(|&(link, hits)| (link.into(), hits))
                .collect(),
        };
        let first = hits_of(1, &[("s1->s2", 3), ("s2->s1", 4)]);
        assert_eq!(deltas, [first, hits_of(2, &[("s1->s2", 5)])]);
    }
}
