//! Acknowledgement gaps: periods with pending requests but no acknowledgement, and whether one was required.
//!
//! No acknowledgement is required while a quorum was impossible, or while the requester was down or could not reach a
//! serving server: the faults then exceeded what a cluster must survive.

use std::collections::BTreeSet;

/// A time interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Gap {
    pub from_us: u64,
    pub to_us: u64,
}

impl Gap {
    pub fn length_us(self) -> u64 {
        self.to_us - self.from_us
    }

    /// The parts that none of these spans covers. The spans must be sorted by their start.
    pub fn without(self, spans: &[(u64, u64)]) -> Vec<Gap> {
        let (mut parts, mut from_us) = (Vec::new(), self.from_us);
        for &(begun_us, ended_us) in spans.iter().chain([&(self.to_us, self.to_us)]) {
            let to_us = begun_us.min(self.to_us);
            parts.extend((from_us < to_us).then_some(Gap { from_us, to_us }));
            from_us = from_us.max(ended_us);
        }
        parts
    }

    pub fn total_us(gaps: &[Gap]) -> u64 {
        gaps.iter().map(|it| it.length_us()).sum()
    }
}

/// A request to the cluster that awaits an acknowledgement.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct OpenRequest {
    pub from_us: u64,
    /// Time of the acknowledgement, or at which the client stopped waiting.
    pub to_us: u64,
    pub acked: bool,
    /// The requester, as an index into the exemptions.
    pub requester: u32,
}

/// Shorter gaps are not reported.
pub(crate) const MIN_REPORTED_GAP_US: u64 = 500_000;

/// The acknowledgement gaps of a run.
#[derive(Debug, Default)]
pub(crate) struct AckGaps {
    /// The longest interval without an acknowledgement throughout which one was required. An exempt period restarts the
    /// count.
    pub longest: Option<Gap>,
    /// The gaps of at least [`MIN_REPORTED_GAP_US`], each with whether an acknowledgement was required.
    pub reported: Vec<(Gap, bool)>,
    /// Sorted, disjoint spans in which some pending request required an acknowledgement.
    pub ack_required: Vec<(u64, u64)>,
    /// Present if requests can fail, and the plan limits outages or recoveries.
    pub attempts: Option<Attempts>,
    /// The gaps that exempt periods interrupted, each as the parts in which an acknowledgement was required.
    pub interrupted: Vec<Vec<Gap>>,
    /// The time of every acknowledgement, ascending.
    pub acks: Vec<u64>,
    /// Spans in which no quorum was possible.
    pub no_quorum: Vec<(u64, u64)>,
    /// Per requester, the spans in which its requests required no response.
    exemptions: Vec<Vec<(u64, u64)>>,
}

/// The requests of clients that do not retry.
#[derive(Debug)]
pub(crate) struct Attempts {
    /// Like [`AckGaps::ack_required`], without the pauses between a failure and the next request.
    pub in_flight: Vec<(u64, u64)>,
    /// The time of each acknowledgement and of its invocation, ascending.
    pub acked: Vec<(u64, u64)>,
}

/// Kinds of sweep event, in the order in which they apply at equal times.
const OPENS: u64 = 0;
const OPENS_EXEMPT: u64 = 1;
const EXEMPTION_ENDS: u64 = 2;
const ACKED: u64 = 3;
const ACKED_EXEMPT: u64 = 4;
const CLOSES: u64 = 5;
const EXEMPTION_BEGINS: u64 = 6;
const CLOSES_EXEMPT: u64 = 7;
const KIND_BITS: u32 = 3;

impl AckGaps {
    /// `no_quorum` holds the spans without a quorum, and `exemptions` each requester's exempt spans, sorted and disjoint.
    pub fn new(
        request: impl Iterator<Item = OpenRequest> + Clone,
        no_quorum: Vec<(u64, u64)>,
        exemptions: Vec<Vec<(u64, u64)>>,
    ) -> AckGaps {
        let acked = request.clone().filter(|request| request.acked);
        let mut gaps = AckGaps {
            acks: acked.map(|request| request.to_us).collect(),
            no_quorum,
            exemptions,
            ..AckGaps::default()
        };
        gaps.acks.sort();
        gaps.sweep(steps(request, &gaps.exemptions));
        gaps
    }

    fn sweep(&mut self, steps: Vec<u64>) {
        let (mut open, mut required) = (0_u64, 0_u64);
        let mut since_us = 0;
        let mut parts = Vec::new();
        for step in steps {
            let (at_us, kind) = (step >> KIND_BITS, step & ((1 << KIND_BITS) - 1));
            let before = (open > 0, required > 0);
            match kind {
                OPENS => (open, required) = (open + 1, required + 1),
                OPENS_EXEMPT => open += 1,
                EXEMPTION_ENDS => required += 1,
                ACKED | CLOSES => (open, required) = (open - 1, required - 1),
                ACKED_EXEMPT | CLOSES_EXEMPT => open -= 1,
                _ => required -= 1,
            }
            let acked = matches!(kind, ACKED | ACKED_EXEMPT);
            let after = (open > 0, required > 0);
            if !acked && before == after {
                continue;
            }
            if before.0 {
                let gap = Gap {
                    from_us: since_us,
                    to_us: at_us,
                };
                self.record(gap, before.1);
                parts.extend(before.1.then_some(gap));
            }
            if acked || !after.0 {
                self.interrupted
                    .extend((parts.len() > 1).then(|| parts.clone()));
                parts.clear();
            }
            since_us = at_us;
        }
    }

    fn record(&mut self, gap: Gap, required: bool) {
        if required {
            if self
                .longest
                .is_none_or(|longest| gap.length_us() > longest.length_us())
            {
                self.longest = Some(gap);
            }
            match self.ack_required.last_mut() {
                Some(last) if last.1 == gap.from_us => last.1 = gap.to_us,
                _ => self.ack_required.push((gap.from_us, gap.to_us)),
            }
        }
        if gap.length_us() >= MIN_REPORTED_GAP_US {
            self.reported.push((gap, required));
        }
    }

    /// All gaps of more than `limit_us` throughout which an acknowledgement was required.
    pub fn longer_than(&self, limit_us: u64) -> Vec<Gap> {
        let mut gaps = Vec::new();
        for &(mut from_us, end_us) in &self.ack_required {
            let first = self.acks.partition_point(|&at_us| at_us <= from_us);
            let acks = self.acks[first..].iter().copied();
            for to_us in acks.take_while(|&at_us| at_us < end_us).chain([end_us]) {
                if to_us - from_us > limit_us {
                    gaps.push(Gap { from_us, to_us });
                }
                from_us = to_us;
            }
        }
        gaps
    }

    /// The first time at or after `from_us` at which a pending request required an acknowledgement.
    pub fn next_required_us(&self, from_us: u64) -> Option<u64> {
        let next = self
            .ack_required
            .partition_point(|&(_, to_us)| to_us <= from_us);
        self.ack_required
            .get(next)
            .map(|&(since_us, _)| since_us.max(from_us))
    }

    /// The time until which the requests within a gap show an outage: that of the last failure, plus the wait of the request that
    /// was pending at its end. The idle time between those two shows nothing.
    pub fn outage_end_us(&self, gap: Gap) -> u64 {
        let spans = self
            .attempts
            .as_ref()
            .map_or(&self.ack_required, |it| &it.in_flight);
        let (ended, later) = spans.split_at(spans.partition_point(|span| span.1 < gap.to_us));
        let failed_us = ended.last().map_or(0, |span| span.1).max(gap.from_us);
        failed_us
            + later
                .first()
                .map_or(0, |span| gap.to_us.saturating_sub(span.0.max(gap.from_us)))
    }

    /// The length of a stall, without the idle time after its last failure.
    pub fn proven_us(&self, stall: Gap) -> u64 {
        // A request that failed just as the stall ended is its last failure.
        let to_us = stall.to_us + u64::from(self.acks.binary_search(&stall.to_us).is_err());
        self.outage_end_us(Gap { to_us, ..stall }).min(stall.to_us) - stall.from_us
    }

    /// The parts of a gap that required no acknowledgement, because of an exemption that began in it. They are sorted and disjoint.
    pub fn exempt_parts(&self, gap: Gap) -> Vec<Gap> {
        let spans = self
            .no_quorum
            .iter()
            .chain(self.exemptions.iter().flatten())
            .copied();
        let mut spans = Vec::from_iter(spans.filter(|it| (gap.from_us..gap.to_us).contains(&it.0)));
        spans.sort_unstable();
        let (mut parts, mut covered_us) = (Vec::new(), 0);
        for (from_us, to_us) in spans {
            owed(
                from_us.max(covered_us),
                to_us.min(gap.to_us),
                &self.ack_required,
                |from_us, to_us| parts.push(Gap { from_us, to_us }),
            );
            covered_us = covered_us.max(to_us);
        }
        parts
    }

    /// The parts of a gap in which one of these requesters was not exempt. They are sorted and disjoint.
    pub fn required_parts(&self, gap: Gap, requesters: &BTreeSet<u32>) -> Vec<Gap> {
        let mut spans = Vec::new();
        for &requester in requesters {
            let exemptions = &self.exemptions[requester as usize];
            owed(gap.from_us, gap.to_us, exemptions, |from_us, to_us| {
                spans.push((from_us, to_us))
            });
        }
        spans.sort_unstable();
        let exempt = gap.without(&spans).into_iter();
        gap.without(&Vec::from_iter(exempt.map(|it| (it.from_us, it.to_us))))
    }

    /// Whether an acknowledgement was required at any time while this request was pending.
    pub fn required_ack(&self, request: &OpenRequest) -> bool {
        let exemptions = &self.exemptions[request.requester as usize];
        let mut is_required = false;
        owed(request.from_us, request.to_us, exemptions, |_, _| {
            is_required = true
        });
        is_required
    }

    /// Like [`AckGaps::next_ack_us`], for the requests that were invoked from `invoked_us` on.
    pub fn next_fresh_ack_us(&self, from_us: u64, invoked_us: impl FnOnce() -> u64) -> Option<u64> {
        let Some(Attempts { acked, .. }) = self.attempts.as_ref() else {
            return self.next_ack_us(from_us);
        };
        let invoked_us = invoked_us();
        acked[acked.partition_point(|it| it.0 < from_us)..]
            .iter()
            .find(|it| it.1 >= invoked_us)
            .map(|it| it.0)
    }

    /// The parts into which acknowledgements divide a gap.
    pub fn split_at_acks(&self, gap: Gap) -> Vec<Gap> {
        let later = self.acks[self.acks.partition_point(|it| *it < gap.from_us)..].iter();
        gap.without(&Vec::from_iter(
            later.take_while(|it| **it < gap.to_us).map(|it| (*it, *it)),
        ))
    }

    /// Time of the first acknowledgement at or after `from_us`.
    pub fn next_ack_us(&self, from_us: u64) -> Option<u64> {
        let next = self.acks.partition_point(|&at_us| at_us < from_us);
        self.acks.get(next).copied()
    }
}

/// All sweep events in ascending order, each a timestamp with its kind in the low bits.
fn steps(all: impl Iterator<Item = OpenRequest>, exemptions: &[Vec<(u64, u64)>]) -> Vec<u64> {
    let step = |at_us: u64, kind: u64| at_us << KIND_BITS | kind;
    let mut steps: Vec<u64> = Vec::with_capacity(all.size_hint().0 * 2);
    let mut ends = Vec::with_capacity(all.size_hint().0);
    for request in all {
        let (from_us, to_us) = (request.from_us, request.to_us);
        if to_us < from_us {
            continue;
        }
        let (closes, closes_exempt) = match request.acked {
            true => (ACKED, ACKED_EXEMPT),
            false => (CLOSES, CLOSES_EXEMPT),
        };
        let exemptions = &exemptions[request.requester as usize];
        let (mut at_first, mut at_last) = (false, false);
        owed(from_us, to_us, exemptions, |since_us, until_us| {
            if since_us == from_us {
                at_first = true;
            } else {
                steps.push(step(since_us, EXEMPTION_ENDS));
            }
            if until_us == to_us {
                at_last = true;
            } else {
                ends.push(step(until_us, EXEMPTION_BEGINS));
            }
        });
        steps.push(step(from_us, if at_first { OPENS } else { OPENS_EXEMPT }));
        ends.push(step(to_us, if at_last { closes } else { closes_exempt }));
    }
    // Starts and ends are each nearly sorted, which this sort exploits.
    steps.append(&mut ends);
    steps.sort();
    steps
}

/// Calls `each` with the parts of an interval that no exemption covers. Exemptions must be sorted and disjoint.
fn owed(from_us: u64, to_us: u64, exemptions: &[(u64, u64)], mut each: impl FnMut(u64, u64)) {
    let mut from_us = from_us;
    let first = exemptions.partition_point(|&(_, end_us)| end_us <= from_us);
    for &(exempt_from, exempt_to) in &exemptions[first..] {
        if exempt_from >= to_us {
            break;
        }
        if exempt_from > from_us {
            each(from_us, exempt_from);
        }
        from_us = from_us.max(exempt_to);
    }
    if from_us < to_us {
        each(from_us, to_us);
    }
}

#[cfg(test)]
mod tests {
    use super::owed;

    fn parts(from_us: u64, to_us: u64, exemptions: &[(u64, u64)]) -> Vec<(u64, u64)> {
        let mut parts = Vec::new();
        owed(from_us, to_us, exemptions, |from, to| {
            parts.push((from, to))
        });
        parts
    }

    #[test]
    fn excused_time_is_cut_out() {
        assert_eq!(parts(10, 20, &[]), [(10, 20)]);
        assert_eq!(parts(10, 20, &[(0, 5), (25, 30)]), [(10, 20)]);
        assert_eq!(parts(10, 20, &[(12, 15)]), [(10, 12), (15, 20)]);
        assert_eq!(parts(10, 20, &[(5, 12), (18, u64::MAX)]), [(12, 18)]);
        assert_eq!(parts(10, 20, &[(10, 20)]), []);
        assert_eq!(parts(10, 20, &[(0, 10), (20, 30)]), [(10, 20)]);
    }
}
