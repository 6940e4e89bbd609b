//! Virtual time, and the clocks that a node derives from it.

/// Nanoseconds. Virtual time starts at 0.
pub type Nanos = i64;

pub const MICROSECOND: Nanos = 1_000;
pub const MILLISECOND: Nanos = 1_000_000;
pub const SECOND: Nanos = 1_000_000_000;

/// The monotonic clock at the start. Programs subtract intervals from it, so it is not near zero.
pub const UPTIME: Nanos = 10_000 * SECOND;
const TRUE_RATE: i64 = 1_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClockKind {
    Monotonic,
    Wall,
}

/// A reading of one of a node's clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deadline(pub ClockKind, pub Nanos);

/// A clock that read `reading` at the virtual time `since`.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    pub since: Nanos,
    pub reading: Nanos,
    pub rate_ppm: i64,
}

impl Clock {
    fn read(self, now: Nanos) -> Nanos {
        self.reading
            .saturating_add(scale(now - self.since, self.rate_ppm, TRUE_RATE))
    }

    /// The virtual time by which the clock has reached `reading`.
    fn reaches(self, reading: Nanos) -> Nanos {
        let ahead = reading.saturating_sub(self.reading).max(0);
        self.since
            .saturating_add(scale(ahead, TRUE_RATE, self.rate_ppm.max(1)))
    }
}

/// Multiplies by a fraction, rounding up.
fn scale(duration: Nanos, numerator: i64, denominator: i64) -> Nanos {
    if numerator == denominator {
        return duration;
    }
    let scaled = (duration as u128 * numerator as u128).div_ceil(denominator as u128);
    scaled.try_into().unwrap_or(Nanos::MAX)
}

#[derive(Debug, Clone, Copy)]
pub struct Clocks {
    pub monotonic: Clock,
    pub wall: Clock,
}

impl Clocks {
    pub fn new(epoch: Nanos) -> Clocks {
        let [monotonic, wall] = [UPTIME, epoch].map(|reading| Clock {
            since: 0,
            reading,
            rate_ppm: TRUE_RATE,
        });
        Clocks { monotonic, wall }
    }

    fn get(&self, kind: ClockKind) -> Clock {
        match kind {
            ClockKind::Monotonic => self.monotonic,
            ClockKind::Wall => self.wall,
        }
    }

    pub fn read(&self, kind: ClockKind, now: Nanos) -> Nanos {
        self.get(kind).read(now)
    }

    pub fn due(&self, Deadline(kind, reading): Deadline) -> Nanos {
        self.get(kind).reaches(reading)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_is_never_early_at_any_rate() {
        for rate_ppm in [1, 333_333, TRUE_RATE, 1_000_001, 7_000_000] {
            let clock = Clock {
                since: 17,
                reading: UPTIME,
                rate_ppm,
            };
            for reading in [1, 999, SECOND + 1].map(|ahead| UPTIME + ahead) {
                let late = clock.read(clock.reaches(reading)) - reading;
                assert!((0..=7).contains(&late), "{rate_ppm}: {late}");
            }
        }
    }
}
