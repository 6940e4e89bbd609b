//! The `expect` section: requirements beyond safety, which is always checked. Declares each key with its type.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Growth, Plan, TrafficAction};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Expect {
    pub converged_within: Option<Duration>,
    /// Minimum fraction of messages that must be acknowledged by the end, from 0 to 1.
    pub acked: Option<f64>,
    /// Maximum length of an outage.
    pub unavailable_max: Option<Duration>,
    pub ack_latency: AckLatency,
    /// The ids of faults during which no message that was sent may be acknowledged.
    pub no_ack_during: Vec<String>,
    /// Clients that must have been notified that there is no quorum.
    pub told_no_majority: Vec<String>,
    /// Clients that must have been rerouted at least once.
    pub rerouted: Vec<String>,
    /// Maximum time from a heal to the next acknowledgement.
    #[serde(default)]
    pub recovered_within: Option<Duration>,
    #[serde(default)]
    pub traffic: MinTraffic,
    /// The ids of faults during which no message that was sent may be chosen.
    #[serde(default)]
    pub nothing_chosen_during: Vec<String>,
    /// The checks that are to be violated, because the plan shows a known fault of its system: then
    /// the run passes if exactly these are. An entry such as `agreement or lost` asks for at least one of its checks.
    #[serde(default)]
    pub violated: Vec<String>,
    /// The anomalies that the transactions must show. No other anomaly that the claim forbids may occur.
    #[serde(default)]
    pub anomalies: Vec<String>,
    /// Limits on the time until an element of a set is in every read.
    #[serde(default)]
    pub stable_latency: AckLatency,
    /// Maximum average number of server-to-server messages per operation.
    #[serde(default)]
    pub messages_per_op: Option<f64>,
    /// Maximum fraction of the operations after the last recovery that end in errors, from 0 to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_rate: Option<f64>,
    #[serde(default, skip_serializing_if = "Growth::is_empty")]
    pub growth: Growth,
}

/// Minimum traffic around each injection of each fault; with less the run is inconclusive. `None` uses the check's
/// default: 1 where traffic is possible.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct MinTraffic {
    /// Messages acknowledged before the injection.
    pub before: Option<u64>,
    /// Messages sent or pending while the fault lasted.
    pub during: Option<u64>,
    /// Messages acknowledged after the heal.
    pub after: Option<u64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct AckLatency {
    pub p50: Option<Duration>,
    pub p95: Option<Duration>,
    pub p99: Option<Duration>,
    pub max: Option<Duration>,
}

/// The key of `expect` for optional violations. It is shorthand for an entry of `violated`.
pub(crate) const MAY_VIOLATE: &str = "may_violate";

/// Every other key of `expect`.
pub const EXPECTATIONS: [(&str, ExpectationType); 17] = {
    use ExpectationType::*;
    [
        ("agreement", True),
        ("converged_within", Time(|e| &mut e.converged_within)),
        ("acked", Share(|e| &mut e.acked)),
        ("unavailable", Max(|e| &mut e.unavailable_max)),
        ("ack_latency", Latency(|e| &mut e.ack_latency)),
        ("no_ack_during", Faults(|e| &mut e.no_ack_during)),
        ("told_no_majority", Clients(|e| &mut e.told_no_majority)),
        ("rerouted", Clients(|e| &mut e.rerouted)),
        ("recovered_within", Time(|e| &mut e.recovered_within)),
        ("traffic", Traffic(|e| &mut e.traffic)),
        (
            "nothing_chosen_during",
            Faults(|e| &mut e.nothing_chosen_during),
        ),
        ("violated", Checks(|e| &mut e.violated)),
        ("anomalies", Anomalies(|e| &mut e.anomalies)),
        ("stable_latency", Latency(|e| &mut e.stable_latency)),
        ("messages_per_op", Messages(|e| &mut e.messages_per_op)),
        ("error_rate", Share(|e| &mut e.error_rate)),
        ("growth", Resources(|e| &mut e.growth)),
    ]
};

impl Expect {
    /// Separates the checks of one entry of [`Expect::violated`].
    pub(crate) const OR: &str = " or ";

    /// Splits [`Expect::violated`] into the entries of the keys `violated` and `may_violate`.
    pub(crate) fn required_and_optional(&self) -> (&[String], Vec<String>) {
        if let Some((last, required @ [first, ..])) = self.violated.split_last()
            && let Some(optional) = last.strip_prefix(&format!("{first}{}", Expect::OR))
        {
            return (
                required,
                optional.split(Expect::OR).map(str::to_owned).collect(),
            );
        }
        (&self.violated, Vec::new())
    }

    /// Whether the plan expects or accepts a violation of this check.
    pub fn accepts(&self, check: impl AsRef<str>) -> bool {
        let mut names = self.violated.iter().flat_map(|one| one.split(Expect::OR));
        names.any(|name| name == check.as_ref())
    }

    /// Whether the plan expects violations, but not of this check.
    pub fn omits(&self, check: impl AsRef<str>) -> bool {
        !self.violated.is_empty() && !self.accepts(check)
    }
}

/// The value type of an `expect` key, with the accessor of its field.
pub enum ExpectationType {
    /// Only `true`: the property is always checked.
    True,
    Time(Field<Option<Duration>>),
    /// `{max: 3s}`
    Max(Field<Option<Duration>>),
    Share(Field<Option<f64>>),
    /// A number of messages per operation.
    Messages(Field<Option<f64>>),
    Latency(Field<AckLatency>),
    Traffic(Field<MinTraffic>),
    Resources(Field<Growth>),
    Faults(Field<Vec<String>>),
    Clients(Field<Vec<String>>),
    Checks(Field<Vec<String>>),
    Anomalies(Field<Vec<String>>),
}

type Field<T> = fn(&mut Expect) -> &mut T;

/// Limits by their keys.
pub(super) type Limits<'a, T, const N: usize> = [(&'static str, &'a mut Option<T>); N];

impl AckLatency {
    pub(super) fn limits(&mut self) -> Limits<'_, Duration, 4> {
        let AckLatency { p50, p95, p99, max } = self;
        [("p50", p50), ("p95", p95), ("p99", p99), ("max", max)]
    }
}

impl MinTraffic {
    pub(super) fn limits(&mut self) -> Limits<'_, u64, 3> {
        [
            ("before", &mut self.before),
            ("during", &mut self.during),
            ("after", &mut self.after),
        ]
    }
}

impl Plan {
    /// Whether a scripted read has `sees`.
    pub(crate) fn expects_reads(&self) -> bool {
        let mut traffic = self.traffic.iter();
        traffic.any(|it| matches!(it.what, TrafficAction::Do { sees: Some(_), .. }))
    }
}
