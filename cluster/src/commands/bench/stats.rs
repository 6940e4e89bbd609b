//! Load statistics: acknowledgement counts, a latency histogram, and gaps between acknowledgements.

use std::time::Duration;

use hdrhistogram::Histogram;
use paxosctl_node::io::AckSample;

use crate::clock::monotonic;

/// Acknowledgements so far, and the latencies within the measurement window.
#[derive(Debug)]
pub struct LoadStats {
    /// Whether each client has received an acknowledgement.
    answered: Vec<bool>,
    unanswered: usize,
    /// Acknowledgements since the load started.
    pub acks: u64,
    measuring: Option<Measurement>,
    /// Monotonic time of the last acknowledgement. Set only while gaps are tracked.
    last_ack: Option<Duration>,
    /// Gaps between acknowledgements since tracking began.
    gaps: Option<Vec<AckGap>>,
}

/// The interval between two consecutive acknowledgements.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AckGap {
    pub from: Duration,
    pub to: Duration,
}

/// Shorter gaps are not recorded.
const MIN_GAP: Duration = Duration::from_millis(1);

/// Latencies recorded in a measurement window.
#[derive(Debug, Clone)]
pub struct Measurement {
    began: Duration,
    pub lasted: Duration,
    /// Latencies in nanoseconds.
    latencies: Histogram<u64>,
}

impl LoadStats {
    pub fn new(clients: u32) -> LoadStats {
        LoadStats {
            answered: vec![false; clients as usize],
            unanswered: clients as usize,
            acks: 0,
            measuring: None,
            last_ack: None,
            gaps: None,
        }
    }

    /// Starts recording gaps between acknowledgements.
    pub fn track_gaps(&mut self) {
        self.gaps = Some(Vec::new());
    }

    /// The longest completed gap that was in progress at `at` or began later.
    pub fn longest_gap_since(&self, at: Duration) -> Duration {
        let gaps = self.gaps.iter().flatten();
        let since = gaps.filter(|gap| gap.to > at);
        since.map(|gap| gap.to - gap.from).max().unwrap_or_default()
    }

    /// Monotonic time of the last acknowledgement since gap tracking began.
    pub fn last_ack(&self) -> Option<Duration> {
        self.last_ack
    }

    pub fn record(&mut self, sample: AckSample) {
        if self.gaps.is_some() {
            self.record_gap(monotonic());
        }
        self.acks += 1;
        if let Some(client) = self.answered.get_mut(sample.client as usize)
            && !*client
        {
            *client = true;
            self.unanswered -= 1;
        }
        if let Some(measured) = &mut self.measuring {
            measured.record(sample.after);
        }
    }

    /// Records an acknowledgement at `at`, and the gap before it.
    fn record_gap(&mut self, at: Duration) {
        if let (Some(gaps), Some(from)) = (&mut self.gaps, self.last_ack)
            && at.saturating_sub(from) >= MIN_GAP
        {
            gaps.push(AckGap { from, to: at });
        }
        self.last_ack = Some(at);
    }

    /// Number of clients without any acknowledgement yet.
    pub fn unanswered(&self) -> usize {
        self.unanswered
    }

    pub fn begin(&mut self) {
        self.measuring = Some(Measurement::new(monotonic()));
    }

    /// Ends the window started by [`LoadStats::begin`] and returns its measurement.
    pub fn end(&mut self) -> Option<Measurement> {
        let mut measured = self.measuring.take()?;
        measured.lasted = monotonic().saturating_sub(measured.began);
        Some(measured)
    }
}

impl Measurement {
    fn new(began: Duration) -> Measurement {
        Measurement {
            began,
            lasted: Duration::ZERO,
            // Three significant digits; the range resizes automatically.
            latencies: Histogram::new(3).expect("three digits are possible"),
        }
    }

    fn record(&mut self, latency: Duration) {
        let nanoseconds = u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX);
        (self.latencies.record(nanoseconds)).expect("a histogram that grows takes any value");
    }

    pub fn acks(&self) -> u64 {
        self.latencies.len()
    }

    pub fn acks_per_s(&self) -> f64 {
        self.acks() as f64 / self.lasted.as_secs_f64()
    }

    /// Latency at this percentile, in microseconds.
    pub fn percentile_us(&self, percent: f64) -> f64 {
        self.latencies.value_at_percentile(percent) as f64 / 1000.0
    }

    pub fn max_us(&self) -> f64 {
        self.latencies.max() as f64 / 1000.0
    }

    /// Merges two measurements.
    pub fn merge(mut self, other: &Measurement) -> Measurement {
        self.lasted += other.lasted;
        (self.latencies.add(&other.latencies)).expect("a histogram that grows takes any other");
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measurement_of(microseconds: impl IntoIterator<Item = u64>) -> Measurement {
        let mut measured = Measurement::new(Duration::ZERO);
        for us in microseconds {
            measured.record(Duration::from_micros(us));
        }
        measured.lasted = Duration::from_secs(2);
        measured
    }

    fn assert_near(value: f64, expected: f64) {
        assert!((value / expected - 1.0).abs() < 0.002, "{value} {expected}");
    }

    #[test]
    fn percentiles_match_recorded_latencies() {
        let measured = measurement_of(1..=10_000);
        assert_near(measured.percentile_us(50.0), 5_000.0);
        assert_near(measured.percentile_us(95.0), 9_500.0);
        assert_near(measured.percentile_us(99.9), 9_990.0);
        assert_near(measured.max_us(), 10_000.0);
        assert_eq!(measured.acks(), 10_000);
        assert_eq!(measured.acks_per_s(), 5_000.0);
    }

    #[test]
    fn one_slow_message_among_many_is_seen_in_the_maximum_alone() {
        let measured = measurement_of(std::iter::repeat_n(100, 9_999).chain([3_000_000]));
        assert_near(measured.percentile_us(99.9), 100.0);
        assert_near(measured.max_us(), 3_000_000.0);
    }

    #[test]
    fn two_rounds_count_as_one_that_lasted_as_long_as_both() {
        let both = measurement_of(1..=100).merge(&measurement_of(1_000_001..=1_000_300));
        assert_eq!(both.acks(), 400);
        assert_eq!(both.acks_per_s(), 100.0);
        assert_near(both.percentile_us(25.0), 100.0);
        assert_near(both.percentile_us(50.0), 1_000_100.0);
    }

    #[test]
    fn warm_up_is_excluded_and_each_client_counts_once() {
        let mut stats = LoadStats::new(2);
        let sample = |client| AckSample {
            client,
            after: Duration::from_micros(5),
        };
        stats.record(sample(0));
        stats.record(sample(0));
        assert_eq!(stats.unanswered(), 1);
        stats.begin();
        stats.record(sample(1));
        assert_eq!(stats.unanswered(), 0);
        let measured = stats.end().expect("it began");
        assert_eq!((measured.acks(), stats.acks), (1, 3));
        assert!(stats.end().is_none());
    }

    #[test]
    fn longest_gap_includes_gap_in_progress() {
        let mut stats = LoadStats::new(1);
        stats.track_gaps();
        for ms in [0, 500, 501, 505, 735, 736, 740] {
            stats.record_gap(Duration::from_millis(ms));
        }
        let since = |ms| {
            stats
                .longest_gap_since(Duration::from_millis(ms))
                .as_millis()
        };
        assert_eq!(since(0), 500);
        assert_eq!(since(500), 230);
        assert_eq!(since(600), 230);
        assert_eq!(since(735), 4);
        assert_eq!(since(740), 0);
    }
}
