//! The rate of a clock, exact to one part per million.

use std::fmt;
use std::ops::RangeInclusive;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The rate of a clock as a multiple of the true rate.
///
/// JSON has it in thousandths: as an integer where that is exact, else as a fraction such as `1000.2`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClockRate(u32);

impl ClockRate {
    /// The rate of a correct clock.
    pub const TRUE: ClockRate = ClockRate(1_000_000);

    /// The rates that a rule may have.
    pub const ALLOWED: RangeInclusive<ClockRate> = ClockRate(10_000)..=ClockRate(100_000_000);

    /// The inverse of [`ClockRate::millionths`].
    pub const fn from_millionths(millionths: u32) -> ClockRate {
        ClockRate(millionths)
    }

    /// 1,000,000 for a correct clock.
    pub fn millionths(self) -> u32 {
        self.0
    }
}

/// `1.5`, `1.0002`.
impl fmt::Display for ClockRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (f64::from(self.0) / 1e6).fmt(f)
    }
}

impl Serialize for ClockRate {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !serializer.is_human_readable() {
            serializer.serialize_u32(self.0)
        } else if self.0.is_multiple_of(1000) {
            serializer.serialize_u32(self.0 / 1000)
        } else {
            serializer.serialize_f64(f64::from(self.0) / 1e3)
        }
    }
}

impl<'de> Deserialize<'de> for ClockRate {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ClockRate, D::Error> {
        if !deserializer.is_human_readable() {
            return u32::deserialize(deserializer).map(ClockRate);
        }
        match f64::deserialize(deserializer)? {
            permille if permille < 0.0 => Err(D::Error::custom("a negative clock rate")),
            permille => Ok(ClockRate((permille * 1e3).round() as u32)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::HostFault;
    use super::*;

    #[test]
    fn rates_survive_json() {
        for (millionths, json, display) in [
            (1_500_000, "1500", "1.5"),
            (1_000_200, "1000.2", "1.0002"),
            (999_999, "999.999", "0.999999"),
            (99_999_999, "99999.999", "99.999999"),
        ] {
            let rate = ClockRate::from_millionths(millionths);
            assert_eq!(rate.to_string(), display);
            let fault = HostFault::Clock { jump_us: 0, rate };
            let text = format!(r#"{{"clock":{{"jump_us":0,"rate_permille":{json}}}}}"#);
            assert_eq!(serde_json::to_string(&fault).unwrap(), text);
            assert_eq!(serde_json::from_str::<HostFault>(&text).unwrap(), fault);
        }
    }
}
