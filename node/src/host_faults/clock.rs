//! A clock with injected skew: jumps and drift.

use std::time::Duration;

use super::{ClockRate, FURTHEST_JUMP, HostFault, HostFaultRule};

/// The clock's reading at real time zero, large enough to allow long backward jumps.
const EPOCH_OFFSET: Duration = Duration::from_secs(30 * 24 * 3600).saturating_add(FURTHEST_JUMP);

/// A server's clock: real time plus the skew of the active rules. Removing a rule removes all its skew, which is itself
/// a jump.
#[derive(Debug, Clone)]
pub struct Clock {
    /// Real time at which the current rules were set.
    set_at: Duration,
    /// The sum of all jumps in force, in microseconds.
    jumps_us: i64,
    /// Drift accumulated up to `set_at`, in microseconds.
    drift_us: i64,
    rate: ClockRate,
}

impl Default for Clock {
    fn default() -> Clock {
        Clock {
            set_at: Duration::ZERO,
            jumps_us: 0,
            drift_us: 0,
            rate: ClockRate::TRUE,
        }
    }
}

impl Clock {
    /// Applies the clock rules among `rules` at the real time `real_now`. Jumps add up; the last rate wins.
    pub fn set(&mut self, real_now: Duration, rules: &[HostFaultRule]) {
        let (mut jumps_us, mut rate) = (0_i64, ClockRate::TRUE);
        for rule in rules {
            if let HostFault::Clock {
                jump_us,
                rate: new_rate,
            } = rule.what
            {
                jumps_us = jumps_us.saturating_add(jump_us);
                if new_rate != ClockRate::TRUE {
                    rate = new_rate;
                }
            }
        }
        self.drift_us = match rate {
            ClockRate::TRUE => 0,
            _ => self.drift_us(real_now),
        };
        self.set_at = real_now;
        self.jumps_us = jumps_us;
        self.rate = rate;
    }

    /// The clock's reading at the real time `real_now`.
    pub fn at(&self, real_now: Duration) -> Duration {
        let offset_us = self.offset_us(real_now);
        if offset_us == 0 {
            return EPOCH_OFFSET + real_now;
        }
        let ahead = Duration::from_micros(offset_us.unsigned_abs());
        match offset_us < 0 {
            true => (EPOCH_OFFSET + real_now).saturating_sub(ahead),
            false => EPOCH_OFFSET + real_now + ahead,
        }
    }

    /// Offset from real time in microseconds; negative if the clock is behind.
    pub fn offset_us(&self, real_now: Duration) -> i64 {
        self.jumps_us.saturating_add(self.drift_us(real_now))
    }

    pub fn rate(&self) -> ClockRate {
        self.rate
    }

    /// Real time that the clock takes to advance by `wait`, rounded up.
    pub fn real_wait(&self, wait: Duration) -> Duration {
        if self.rate == ClockRate::TRUE {
            return wait;
        }
        let nanos = (wait.as_nanos() * 1_000_000).div_ceil(self.rate.millionths().into());
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    fn drift_us(&self, real_now: Duration) -> i64 {
        if self.rate == ClockRate::TRUE {
            return self.drift_us;
        }
        let since_us = real_now.saturating_sub(self.set_at).as_micros() as i128;
        let gained = since_us * (i128::from(self.rate.millionths()) - 1_000_000) / 1_000_000;
        (self.drift_us).saturating_add(gained.clamp(i64::MIN.into(), i64::MAX.into()) as i64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(jump_ms: i64, millionths: u32) -> HostFaultRule {
        let rate = ClockRate::from_millionths(millionths);
        HostFaultRule {
            id: "f1".into(),
            node: "s1".into(),
            files: None,
            what: HostFault::Clock {
                jump_us: jump_ms * 1000,
                rate,
            },
        }
    }

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn healthy_clock_shows_real_time_plus_epoch_offset() {
        let clock = Clock::default();
        assert_eq!(clock.at(ms(0)), EPOCH_OFFSET);
        assert_eq!(clock.at(ms(1500)), EPOCH_OFFSET + ms(1500));
        assert_eq!(clock.real_wait(ms(70)), ms(70));
    }

    #[test]
    fn jumps_both_ways_and_heals() {
        let mut clock = Clock::default();
        clock.set(ms(1000), &[rule(30_000, 1_000_000)]);
        assert_eq!(clock.at(ms(1000)), EPOCH_OFFSET + ms(31_000));
        clock.set(
            ms(2000),
            &[rule(30_000, 1_000_000), rule(-40_000, 1_000_000)],
        );
        assert_eq!(clock.at(ms(2000)), EPOCH_OFFSET + ms(2000) - ms(10_000));
        assert_eq!(clock.offset_us(ms(9000)), -10_000_000);
        clock.set(ms(3000), &[]);
        assert_eq!(clock.at(ms(3000)), EPOCH_OFFSET + ms(3000));
    }

    #[test]
    fn runs_fast_and_slow() {
        let mut clock = Clock::default();
        clock.set(ms(1000), &[rule(0, 1_500_000)]);
        assert_eq!(clock.at(ms(1000)), EPOCH_OFFSET + ms(1000));
        assert_eq!(clock.at(ms(3000)), EPOCH_OFFSET + ms(4000));
        assert_eq!(clock.real_wait(ms(300)), ms(200));
        // Adding a rule keeps the drift accumulated by the first.
        clock.set(ms(3000), &[rule(0, 1_500_000), rule(5000, 1_000_000)]);
        assert_eq!(clock.at(ms(3000)), EPOCH_OFFSET + ms(9000));
        assert_eq!(clock.at(ms(5000)), EPOCH_OFFSET + ms(12_000));
        clock.set(ms(5000), &[rule(0, 500_000)]);
        assert_eq!(clock.at(ms(5000)), EPOCH_OFFSET + ms(7000));
        assert_eq!(clock.at(ms(7000)), EPOCH_OFFSET + ms(8000));
        assert_eq!(clock.real_wait(ms(100)), ms(200));
        clock.set(ms(7000), &[]);
        assert_eq!(clock.at(ms(7000)), EPOCH_OFFSET + ms(7000));
    }

    #[test]
    fn it_drifts_by_parts_per_million() {
        let mut clock = Clock::default();
        let rate = ClockRate::from_millionths(1_000_200);
        clock.set(ms(0), &[rule(0, rate.millionths())]);
        assert_eq!(clock.offset_us(ms(10_000)), 2000);
        assert_eq!(clock.real_wait(ms(10_002)), ms(10_000));
    }

    #[test]
    fn nothing_overflows() {
        let mut clock = Clock::default();
        let far = rule(i64::MIN / 1000, 10);
        clock.set(ms(0), &[far.clone(), far]);
        assert_eq!(clock.at(ms(5)), Duration::ZERO);
        assert!(clock.real_wait(Duration::MAX) > ms(1));
    }
}
