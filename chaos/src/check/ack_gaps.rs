//! Acknowledgement gaps: periods with pending requests but no acknowledgement, and whether one was required.
//!
//! No acknowledgement is required while a quorum was impossible, or while the requester was down or could not reach a
//! serving server: the faults then exceeded what a cluster must survive.

/// A time interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Gap {
    pub from_us: u64,
    pub to_us: u64,
}

impl Gap {
    pub const ALWAYS: Gap = Gap {
        from_us: 0,
        to_us: u64::MAX,
    };

    pub fn length_us(self) -> u64 {
        self.to_us - self.from_us
    }

    /// The parts that none of these spans covers. The spans must be sorted and disjoint.
    pub fn without(self, spans: &[(u64, u64)]) -> Vec<Gap> {
        let mut parts = Vec::new();
        owed(self.from_us, self.to_us, spans, |from_us, to_us| {
            parts.push(Gap { from_us, to_us })
        });
        parts
    }

    /// The parts that these spans cover, which may be instants. The spans must be sorted and disjoint.
    pub fn within(self, spans: &[(u64, u64)]) -> impl Iterator<Item = Gap> {
        let later = spans[spans.partition_point(|it| it.1 <= self.from_us)..].iter();
        later
            .take_while(move |it| it.0 < self.to_us)
            .map(move |it| Gap {
                from_us: it.0.max(self.from_us),
                to_us: it.1.min(self.to_us),
            })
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
    /// The time of every acknowledgement, ascending.
    pub acks: Vec<u64>,
    /// Spans in which no quorum was possible.
    pub no_quorum: Vec<(u64, u64)>,
    /// Per requester, the spans in which its requests required no response.
    exemptions: Vec<Vec<(u64, u64)>>,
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

    /// The first time at or after `from_us` at which a pending request required an acknowledgement.
    pub fn next_required_us(&self, from_us: u64) -> Option<u64> {
        let next = self
            .ack_required
            .partition_point(|&(_, to_us)| to_us <= from_us);
        self.ack_required
            .get(next)
            .map(|&(since_us, _)| since_us.max(from_us))
    }

    /// The parts of a request's wait in which an acknowledgement was required.
    pub fn required_parts(&self, request: &OpenRequest) -> Vec<Gap> {
        let wait = Gap {
            from_us: request.from_us,
            to_us: request.to_us,
        };
        wait.without(&self.exemptions[request.requester as usize])
    }

    /// Whether an acknowledgement was required at any time while this request was pending.
    pub fn required_ack(&self, request: &OpenRequest) -> bool {
        !self.required_parts(request).is_empty()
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
