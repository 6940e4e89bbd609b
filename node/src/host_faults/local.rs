//! Applies a server's disk and clock fault rules to its own disk and clock.

use std::sync::Arc;
use std::time::Duration;

use super::{ActiveDiskFaults, Clock, HostFaults};
use crate::event::Event;
use paxosctl_faults::host::ClockRate;

/// The clock and the disk faults of one server. Time counts from the server's start; real time is the reading of an
/// unskewed clock.
pub struct LocalHost {
    disk_faults: Arc<ActiveDiskFaults>,
    clock: Clock,
    /// Whether the clock has an offset or a wrong rate.
    clock_is_skewed: bool,
}

impl LocalHost {
    /// Creates a healthy host whose disk is subject to `disk_faults`.
    pub fn new(disk_faults: Arc<ActiveDiskFaults>) -> LocalHost {
        LocalHost {
            disk_faults,
            clock: Clock::default(),
            clock_is_skewed: false,
        }
    }

    pub fn disk_faults(&self) -> &Arc<ActiveDiskFaults> {
        &self.disk_faults
    }

    /// Installs a table and returns the events that report it: the totals of removed rules, any clock change, and the
    /// table's generation.
    pub fn set(&mut self, real_now: Duration, table: &HostFaults) -> Vec<Event> {
        let ended = self.disk_faults.set(table);
        let mut events: Vec<Event> = ended.into_iter().map(Event::from).collect();
        let before_us = self.clock.offset_us(real_now);
        self.clock.set(real_now, &table.rules);
        let (after_us, rate) = (self.clock.offset_us(real_now), self.clock.rate());
        let is_skewed = after_us != 0 || rate != ClockRate::TRUE;
        if is_skewed || self.clock_is_skewed {
            self.clock_is_skewed = is_skewed;
            events.push(Event::ClockSet {
                generation: table.generation,
                before_us,
                after_us,
                rate,
            });
        }
        events.push(Event::Machine {
            generation: table.generation,
        });
        events
    }

    /// The clock's reading at this real time.
    pub fn now(&self, real_now: Duration) -> Duration {
        self.clock.at(real_now)
    }

    /// Real time until the clock reads `reading`; zero if it already has.
    pub fn real_wait(&self, real_now: Duration, reading: Duration) -> Duration {
        self.clock
            .real_wait(reading.saturating_sub(self.now(real_now)))
    }

    /// Events with the totals of the active rules that hit more than once, for a server that is about to exit.
    pub fn hit_events(&self) -> Vec<Event> {
        let hits = self.disk_faults.hit_totals();
        hits.into_iter().map(Event::from).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host_faults::{DiskHooks, FaultHit, HostFault, HostFaultRule};

    struct NoopHooks;

    impl DiskHooks for NoopHooks {
        fn hold(&self, _: paxosctl_faults::Hold) {}

        fn strike(&self, _: FaultHit) {}
    }

    #[test]
    fn clock_skew_and_its_healing_are_reported() {
        let mut host = LocalHost::new(Arc::new(ActiveDiskFaults::new(1, Arc::new(NoopHooks))));
        let table = |generation, rules: &[HostFaultRule]| HostFaults {
            generation,
            rules: rules.to_vec(),
        };
        let ahead = HostFaultRule {
            id: "f1".into(),
            node: "s1".into(),
            files: None,
            what: HostFault::Clock {
                jump_us: 5_000_000,
                rate: ClockRate::TRUE,
            },
        };
        let second = Duration::from_secs(1);
        let set = |generation, before_us, after_us| Event::ClockSet {
            generation,
            before_us,
            after_us,
            rate: ClockRate::TRUE,
        };
        let loaded = |generation| Event::Machine { generation };
        assert_eq!(host.set(second, &table(1, &[])), [loaded(1)]);
        let unskewed = host.now(second);
        let events = host.set(second, &table(2, &[ahead]));
        assert_eq!(events, [set(2, 0, 5_000_000), loaded(2)]);
        assert_eq!(host.now(second), unskewed + Duration::from_secs(5));
        assert_eq!(host.real_wait(second, unskewed), Duration::ZERO);
        let events = host.set(second, &table(3, &[]));
        assert_eq!(events, [set(3, 5_000_000, 0), loaded(3)]);
        assert_eq!(host.set(second, &table(4, &[])), [loaded(4)]);
        assert_eq!(host.real_wait(second, unskewed + second), second);
    }
}
