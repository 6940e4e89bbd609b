//! The time series behind a report's charts.
//!
//! Times are microseconds since the cluster was ready. Bulk data is stored in columns, delta-encoded where that is
//! shorter, so that a run of 200,000 operations makes a page of a few megabytes.

use std::borrow::Cow;
use std::collections::BTreeMap;

use paxosctl_judge::OrderBy;
use serde::Serialize;

use super::text::{sanitize, truncate};
use crate::saved::history::{Death, FaultSpan, Phase, ProcessStates};
use crate::saved::record::{CallBatch, CallKind, Uptime};
use crate::saved::result::{OpDamage, RunResult, Violation};

/// Message texts are included only up to this many messages, to limit the page size.
pub(crate) const MAX_TEXTS: usize = 5_000;
/// A replica's chosen index is exact up to this many steps. Beyond that it is downsampled to the first and last step in
/// each of half as many equal time buckets.
const MAX_STEPS: usize = 20_000;

/// The run over time.
#[derive(Debug, Serialize)]
pub struct Timeline {
    pub(crate) end_us: u64,
    pub(crate) phases: Vec<(u64, Phase)>,
    /// Servers, balancer, clients.
    pub(crate) lanes: Vec<Lane>,
    pub(crate) bands: Vec<FaultBand>,
    /// Periods in which no quorum of servers could communicate.
    pub(crate) no_majority: Vec<(u64, u64)>,
    /// Periods in which a quorum was running, but not yet ready.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) majority_starting: Vec<(u64, u64)>,
    /// Periods in which a quorum depended on partly up servers.
    pub(crate) majority_uncertain: Vec<(u64, u64)>,
    /// Periods in which possibly no quorum was available, so that the checks excuse an outage.
    pub(crate) majority_unassured: Vec<(u64, u64)>,
    /// Whether a majority of all servers is the system's quorum.
    pub(crate) has_majority: bool,
    /// The name of the probe's lane, if the traffic summary omits its operations.
    pub(crate) probe: Option<String>,
    pub(crate) operations: OpColumns,
    /// The chosen index of each server, in the plan's order.
    pub(crate) chosen: Vec<StepSeries>,
    pub(crate) marks: Vec<ViolationMark>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) resources: Vec<Uptime>,
    /// The calls that did not succeed, for the key events.
    #[serde(skip)]
    pub(crate) failed_calls: Vec<(CallKind, CallBatch)>,
}

/// Identifies an operation across a history and its timeline: invocation time, latency of at least 1, and client.
pub type OperationKey = (u64, u64, String);

impl Timeline {
    /// The operations that violations affect, each with its character in [`OpColumns::damage`].
    pub fn damaged_operations(&self) -> BTreeMap<OperationKey, char> {
        let (columns, mut called_us, mut found) = (&self.operations, 0, BTreeMap::new());
        for (index, code) in columns.damage.chars().enumerate() {
            called_us += columns.said_us[index];
            if code != OpDamage::None.code() {
                let client = self.lanes[columns.by[index]].node.clone();
                found.insert((called_us, columns.latency_us[index], client), code);
            }
        }
        found
    }
}

/// One process.
#[derive(Debug, Serialize)]
pub(crate) struct Lane {
    pub node: String,
    pub kind: LaneKind,
    /// The server's role or shard.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Number of sessions, for a client.
    pub sessions: usize,
    /// Periods in which the process ran, paused or not.
    pub up: Vec<(u64, u64)>,
    pub paused: Vec<(u64, u64)>,
    /// Periods in which a restarted server was not yet ready.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub starting: Vec<(u64, u64)>,
    /// Periods in which a server was partly up, by cause: `s2/redis down`.
    pub stopped: BTreeMap<String, Vec<(u64, u64)>>,
    /// Time and status of each unexpected exit.
    pub deaths: Vec<(u64, String)>,
    pub leads: Vec<LeaderTerm>,
    /// Periods in which a server was a member, each with another disk. Empty if the membership never changed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub member: Vec<(u64, u64)>,
    /// The connections of a client with one session: period, server, and reason for leaving.
    pub joined: Vec<Connection>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LaneKind {
    Server,
    Balancer,
    Client,
}

/// A period in which a server considered itself the leader.
#[derive(Debug, Serialize)]
pub(crate) struct LeaderTerm {
    pub from_us: u64,
    pub to_us: u64,
    /// Time from which another server led with a higher ballot, unknown to this server.
    pub superseded_us: Option<u64>,
    pub ballot: String,
}

#[derive(Debug, Serialize)]
pub(crate) struct Connection {
    pub from_us: u64,
    pub to_us: u64,
    pub server: String,
    pub left: Option<String>,
}

/// One injection of one fault.
#[derive(Debug, Serialize)]
pub(crate) struct FaultBand {
    pub fault: String,
    pub planned: String,
    pub target: String,
    pub effect: String,
    pub took_effect: bool,
    pub problem: Option<String>,
    pub from_us: u64,
    /// `None`: never healed.
    pub to_us: Option<u64>,
    /// Packets affected on each link, where they were counted: `s1->s2 7`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<String>,
}

/// Writes and reads in columns, ordered by invocation time.
#[derive(Debug, Default, Serialize)]
pub(crate) struct OpColumns {
    /// Invocation times, delta-encoded.
    pub said_us: Vec<u64>,
    /// 0 for operations without a response.
    pub latency_us: Vec<u64>,
    /// One digit per operation, see [`OpOutcome`]; plus 3 for a read. 6 is a refusal.
    pub fates: String,
    /// One character per operation: `.` if it is unaffected, `l` lost, `s` stale, `d` duplicated, and `x` for any other
    /// violation. Empty if no operation is affected.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub damage: String,
    /// Index of the client's lane.
    pub by: Vec<usize>,
    /// Number of the server that responded; 0 for none.
    pub via: Vec<u16>,
    /// Empty when there are too many.
    pub texts: Vec<String>,
    /// For an external system, the client and key of each operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rows: Option<OpRows>,
}

/// The rows in which operations can be drawn: one for each client, or one for each key.
#[derive(Debug, Default, Serialize)]
pub(crate) struct OpRows {
    /// `ann`, `load1/3`
    pub clients: Vec<String>,
    pub keys: Vec<String>,
    /// For each operation, its index in `clients` and in `keys`.
    pub client: Vec<u32>,
    pub key: Vec<u32>,
    /// The operations involved in violations.
    pub concerned: Vec<usize>,
}

/// The outcome of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OpOutcome {
    /// The operation got a response.
    Ok,
    /// No response, and the write is in the log, or may be because a log was unreadable.
    Unknown,
    /// No response, and the write is in no log; or a read without a response.
    Failed,
    /// The server refused the operation, as the workload intends.
    Refused = 6,
}

impl OpDamage {
    fn code(self) -> char {
        match self {
            OpDamage::None => '.',
            OpDamage::Other => 'x',
            OpDamage::Stale => 's',
            OpDamage::Duplicated => 'd',
            OpDamage::Lost => 'l',
        }
    }
}

/// A delta-encoded step function. A restart may step down.
#[derive(Debug, Default, Serialize)]
pub(crate) struct StepSeries {
    pub at_us: Vec<u64>,
    pub upto: Vec<i64>,
}

/// The position of a violation on the time axis.
#[derive(Debug, Serialize)]
pub(crate) struct ViolationMark {
    /// Index among all violations of the result.
    pub violation: usize,
    pub at_us: u64,
}

/// One operation, before its conversion to columns.
pub(crate) struct TimelineOp<'a> {
    pub called_us: u64,
    /// Time of the response and number of the responding server, which is 0 if unknown.
    pub response: Option<(u64, u16)>,
    pub outcome: OpOutcome,
    pub damage: OpDamage,
    pub is_read: bool,
    /// Index of the client's lane.
    pub lane: usize,
    pub text: Option<Cow<'a, str>>,
}

impl Lane {
    /// Builds the lane of a process that started and left at these times, with its downtime and pauses.
    pub fn new(
        name: &str,
        kind: LaneKind,
        (began_us, left_us): (u64, u64),
        lifetimes: &ProcessStates,
        deaths: &[Death],
        end_us: u64,
    ) -> Lane {
        let clamp = |spans: &Vec<FaultSpan>| {
            clamp_spans(spans.iter().map(|s| (s.from_us, s.to_us)).collect(), end_us)
        };
        let spans = |all: &BTreeMap<String, Vec<FaultSpan>>| all.get(name).map_or_default(clamp);
        let mut up = Vec::new();
        let mut from_us = began_us;
        for (down_us, up_us) in spans(&lifetimes.down) {
            if down_us > from_us {
                up.push((from_us, down_us));
            }
            from_us = from_us.max(up_us);
        }
        if left_us > from_us {
            up.push((from_us, left_us));
        }
        let deaths = deaths.iter().filter(|death| death.node == name);
        Lane {
            node: sanitize(name),
            kind,
            role: None,
            sessions: 0,
            up,
            paused: spans(&lifetimes.paused),
            starting: spans(&lifetimes.starting),
            stopped: (lifetimes.stopped_processes(name))
                .map(|(process, state, spans)| {
                    (format!("{} {state}", sanitize(process)), clamp(spans))
                })
                .collect(),
            deaths: deaths
                .map(|death| (death.at_us, truncate(&death.status, 200)))
                .collect(),
            leads: Vec::new(),
            member: Vec::new(),
            joined: Vec::new(),
        }
    }
}

impl OpColumns {
    pub fn new(mut rows: Vec<TimelineOp>) -> OpColumns {
        rows.order_by(|row| row.called_us);
        let with_texts = rows.len() <= MAX_TEXTS;
        let mut operations = OpColumns::default();
        if rows.iter().any(|row| row.damage != OpDamage::None) {
            operations.damage = rows.iter().map(|row| row.damage.code()).collect();
        }
        let mut before_us = 0;
        for row in rows {
            // Use at least 1, since 0 means no response.
            let latency_us =
                (row.response).map_or(0, |(at_us, _)| at_us.saturating_sub(row.called_us).max(1));
            operations.said_us.push(row.called_us - before_us);
            before_us = row.called_us;
            operations.latency_us.push(latency_us);
            let code = row.outcome as u8
                + if row.is_read && row.outcome != OpOutcome::Refused {
                    3
                } else {
                    0
                };
            operations.fates.push(char::from(b'0' + code));
            operations.by.push(row.lane);
            operations.via.push(row.response.map_or(0, |(_, via)| via));
            if with_texts {
                let text = row.text.as_deref();
                (operations.texts).push(text.map_or_else(String::new, |text| truncate(text, 60)));
            }
        }
        operations
    }
}

impl StepSeries {
    /// Encodes time-ordered steps, downsampling them if there are many.
    pub fn new(all: &[(u64, u32)], end_us: u64) -> StepSeries {
        let bucket =
            |at_us: u64| u128::from(at_us) * (MAX_STEPS as u128 / 2) / u128::from(end_us.max(1));
        let is_sampled = |index: usize| {
            all.len() <= MAX_STEPS
                || index == 0
                || index + 1 == all.len()
                || bucket(all[index].0) != bucket(all[index - 1].0)
                || bucket(all[index].0) != bucket(all[index + 1].0)
        };
        let mut steps = StepSeries::default();
        let mut before = (0, 0);
        for (_, &(at_us, upto)) in all
            .iter()
            .enumerate()
            .filter(|(index, _)| is_sampled(*index))
        {
            // Events from a restarted process may have earlier timestamps than those of its predecessor.
            let at_us = at_us.max(before.0);
            steps.at_us.push(at_us - before.0);
            steps.upto.push(i64::from(upto) - before.1);
            before = (at_us, i64::from(upto));
        }
        steps
    }
}

/// Keeps the spans that begin before `end_us`, and clamps them to it.
pub(crate) fn clamp_spans(spans: Vec<(u64, u64)>, end_us: u64) -> Vec<(u64, u64)> {
    spans
        .into_iter()
        .filter(|&(from_us, _)| from_us < end_us)
        .map(|(from_us, to_us)| (from_us, to_us.min(end_us)))
        .collect()
}

/// One band for each injection.
pub(crate) fn bands(result: &RunResult) -> Vec<FaultBand> {
    let bands = result.faults.iter().map(|row| FaultBand {
        fault: if row.firings > 1 {
            format!("{} {}/{}", sanitize(&row.fault), row.firing, row.firings)
        } else {
            sanitize(&row.fault)
        },
        planned: sanitize(&row.planned),
        target: truncate(
            &crate::name::links_of_one_node(&row.resolved)
                .unwrap_or_else(|| row.resolved.join(", ")),
            200,
        ),
        effect: sanitize(&row.effect.replace('\n', "; ")),
        took_effect: row.bit,
        problem: row.problem.as_deref().map(sanitize),
        from_us: row.fired_at_us,
        // A fault that was never injected affected no node and has no duration.
        to_us: match row.never_fired() {
            true => Some(row.fired_at_us),
            false => row.healed_at_us,
        },
        links: (row.links.iter())
            .map(|link| sanitize(&format!("{} {}", link.link, link.packets)))
            .collect(),
    });
    bands.collect()
}

impl RunResult {
    /// The time at which all pages show a violation. A lost or duplicated write was correct when it was acknowledged, so it
    /// counts from the read that reveals it.
    pub fn shown_us(&self, violation: &Violation) -> Option<u64> {
        let damage = self.damage(&violation.property);
        match violation.interval_us() {
            Some((_, to_us)) if damage.is_some_and(|damage| damage.acknowledged) => Some(to_us),
            _ => violation.at_us,
        }
    }
}

/// One mark for each violation with a known time.
pub(crate) fn marks(result: &RunResult, end_us: u64) -> Vec<ViolationMark> {
    let violations = result.violations().enumerate();
    violations
        .filter_map(|(violation, found)| {
            result.shown_us(found).map(|at_us| ViolationMark {
                violation,
                at_us: at_us.min(end_us),
            })
        })
        .collect()
}

/// The number of times that another server took over as the leader.
pub fn leader_changes(timeline: &Timeline) -> u64 {
    let terms = timeline.lanes.iter().flat_map(|lane| {
        lane.leads
            .iter()
            .map(move |term| (&lane.role, term.from_us, &lane.node))
    });
    let terms = Vec::from_iter(std::collections::BTreeSet::from_iter(terms));
    terms
        .windows(2)
        .filter(|pair| pair[0].0 == pair[1].0 && pair[0].2 != pair[1].2)
        .count() as u64
}
