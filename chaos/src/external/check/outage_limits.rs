//! The two checks that limit outages. Both excuse the periods in which no response was required, so they can be repeated under other
//! assumptions about a run.

use super::key_outages::KeyAvailability;
use super::{Context, write_stall};
use crate::check::{recovery, unavailable};
use crate::history::micros;
use crate::result::{CheckResult, Outcome};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum OutageLimit {
    Unavailable,
    Recovered,
}

impl OutageLimit {
    /// The limit that this check enforces, with its value in microseconds.
    pub fn of(context: &Context, check: &CheckResult) -> Option<(OutageLimit, u64)> {
        let expect = &context.plan.expect;
        match check.property.as_str() {
            "unavailable" => Some((Self::Unavailable, micros(expect.unavailable_max?))),
            "recovered" => Some((Self::Recovered, micros(expect.recovered_within?))),
            _ => None,
        }
    }

    pub fn check(self, context: &Context, keys: &KeyAvailability) -> Option<CheckResult> {
        Some(match self {
            Self::Unavailable => keys.refine_unavailable(unavailable::check(context)?),
            Self::Recovered => write_stall::refine_recovered(
                context,
                keys.refine_recovered(recovery::check(context)?),
            ),
        })
    }

    /// The check on a view of the run.
    pub fn recheck(self, view: &Context) -> Option<CheckResult> {
        self.check(view, &KeyAvailability::new(view))
    }

    /// The check, if it is violated.
    pub fn violation(self, context: &Context) -> Option<CheckResult> {
        self.recheck(context)
            .filter(|it| it.outcome == Outcome::Violated)
    }
}
