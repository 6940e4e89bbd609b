//! Periods in which servers count as down although they may run.

use crate::saved::history::IntervalIndex;

/// Each period is a server with a start and an end, in microseconds. The end is excluded.
#[derive(Debug, Default)]
pub(super) struct ServerPeriods(IntervalIndex<(String, u64, u64)>);

impl ServerPeriods {
    /// A period without an end lasts forever.
    pub fn new<'a>(periods: impl Iterator<Item = (&'a String, u64, Option<u64>)>) -> ServerPeriods {
        let periods = periods
            .map(|(server, from_us, to_us)| (server.clone(), from_us, to_us.unwrap_or(u64::MAX)));
        ServerPeriods(IntervalIndex::new(periods.collect(), |period| {
            (period.1, period.2)
        }))
    }

    pub fn contains(&self, server: &str, at_us: u64) -> bool {
        let mut periods = self.0.candidates(at_us, at_us).iter();
        periods.any(|(name, from_us, to_us)| {
            name == server && *from_us <= at_us && (at_us < *to_us || *to_us == u64::MAX)
        })
    }

    /// The times at which a period begins or ends.
    pub fn change_times(&self) -> impl Iterator<Item = u64> {
        let periods = self.0.candidates(0, u64::MAX).iter();
        let times = periods.flat_map(|period| [period.1, period.2]);
        times.filter(|&at_us| at_us != u64::MAX)
    }
}
