//! Samples of the resources that servers use.

use serde::{Deserialize, Serialize};

/// The amount of each [`Resource`](crate::plan::Resource), in the order of its variants. `None` if it could not be measured.
pub type Usage = [Option<u64>; 4];

/// A time in microseconds, with the usage at that time.
pub type Sample = (u64, Usage);

/// The number of samples at each end of an uptime that are never dropped.
pub(crate) const EDGE_SAMPLES: usize = 5;
/// Other samples are at least this fraction of their time apart, so that an hour has about a thousand.
const SPACING_DIVISOR: u64 = 200;

/// The samples of a server from when it was ready until one of its processes exited or was asked to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uptime {
    pub server: String,
    /// In time order.
    pub samples: Vec<Sample>,
}

impl Uptime {
    /// Appends a sample, and thins out the earlier samples.
    pub fn push(&mut self, sample: Sample) {
        self.samples.push(sample);
        let index = self.samples.len().saturating_sub(EDGE_SAMPLES + 1);
        if index >= EDGE_SAMPLES {
            let (previous_us, at_us) = (self.samples[index - 1].0, self.samples[index].0);
            if at_us - previous_us < at_us / SPACING_DIVISOR {
                self.samples.remove(index);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_hour_keeps_few_samples_and_both_ends() {
        let all = Vec::from_iter((0..18_000).map(|number| (number * 200_000, [Some(number); 4])));
        let mut uptime = Uptime {
            server: "s1".to_owned(),
            samples: Vec::new(),
        };
        all.iter().for_each(|sample| uptime.push(*sample));
        let kept = &uptime.samples;
        assert!(kept.len() < 1_100, "{}", kept.len());
        assert!(
            kept.starts_with(&all[..EDGE_SAMPLES])
                && kept.ends_with(&all[all.len() - EDGE_SAMPLES..])
        );
        assert!(
            kept.windows(2)
                .all(|pair| pair[1].0 - pair[0].0 < 20_000_000)
        );
    }
}
