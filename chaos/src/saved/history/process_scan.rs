//! The naive reference for the tests of `ProcessIndex`: lookups that scan all spans of a process.

use std::collections::BTreeMap;

use paxosctl_judge::OrderBy;

use crate::saved::history::{FaultSpan, ProcessStates};

impl ProcessStates {
    /// Whether the process may have been serving at some time in this interval, being neither down nor starting.
    pub(super) fn may_have_served(&self, node: &str, from_us: u64, to_us: u64) -> bool {
        let all = [&self.down, &self.starting];
        let spans = all.into_iter().filter_map(|all| all.get(node)).flatten();
        let mut spans: Vec<&FaultSpan> = spans.collect();
        spans.order_by(|span| span.from_us);
        // The process certainly did not serve up to this time.
        let mut until_us = from_us;
        for span in spans {
            if span.surely_from_us > until_us {
                break;
            }
            until_us = until_us.max(span.to_us);
        }
        until_us <= to_us
    }

    /// Whether the process was certainly down or paused.
    pub(super) fn surely_out(&self, node: &str, at_us: u64) -> bool {
        let surely = |span: &FaultSpan| span.surely(at_us);
        any_span(&self.down, node, surely) || any_span(&self.paused, node, surely)
    }

    /// Whether the process may have been down or paused.
    pub(super) fn maybe_out(&self, node: &str, at_us: u64) -> bool {
        let maybe = |span: &FaultSpan| span.maybe(at_us);
        any_span(&self.down, node, maybe) || any_span(&self.paused, node, maybe)
    }

    /// Whether the process may have been paused, and not down.
    pub(super) fn maybe_paused(&self, node: &str, at_us: u64) -> bool {
        any_span(&self.paused, node, |span| span.maybe(at_us))
    }
}

fn any_span(
    spans: &BTreeMap<String, Vec<FaultSpan>>,
    node: &str,
    predicate: impl Fn(&FaultSpan) -> bool,
) -> bool {
    spans.get(node).into_iter().flatten().any(predicate)
}
