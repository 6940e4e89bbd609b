//! *Disruptions*: the faults that a search injects at each call. A call and a disruption form a pair.

use serde::{Deserialize, Serialize};

use paxosctl_engine::fault::hold::HOLD;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::lose::LOSE;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::respond::RESPOND;
use paxosctl_engine::fault::silence::SILENCE;
use paxosctl_engine::fault::{CallStage, FaultKind, FaultSpec, NodeSelector, ParamValue, Selector};

/// The kinds that only a sweep of calls injects.
pub(crate) static CALL_KINDS: [&FaultKind; 4] = [&LOSE, &HOLD, &SILENCE, &RESPOND];

pub(super) const REPEATED_LOSSES: u32 = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Disruption {
    LostRequest,
    LostResponse,
    /// Many lost requests in a row. An error path that leaks a slot of a pool shows only once the pool is empty.
    RepeatedLoss,
    ShortHold,
    LongHold,
    Silence,
    /// Of the caller, before it sees the response.
    Kill,
    Pause,
    /// Forged responses. The callee executes the request only before a gateway timeout.
    Unavailable,
    TooManyRequests,
    GatewayTimeout,
}

/// The disruptions that share a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Batch {
    /// They affect one connection for a short time, and so overlap.
    Brief,
    /// They would make a run of brief disruptions much longer.
    Lasting,
    /// They leave no call of their name to any other trigger.
    Series,
    /// They take a whole server away. A restart must not meet the triggers of the others, which would break the calls of its start.
    Process,
}

/// The constants of a disruption.
pub(crate) struct DisruptionSpec {
    /// Its key in the ledger, and its column in reports. The columns must fit a terminal.
    pub name: &'static str,
    pub kind: &'static FaultKind,
    pub(super) batch: Batch,
    /// Among the disruptions of one call, the heaviest comes first.
    pub(super) weight: u32,
    /// Its seconds at a pair's first try, and their bounds in repetitions.
    pub(super) seconds: f64,
    pub(super) varied_seconds: (f64, f64),
}

impl Disruption {
    pub const ALL: [Disruption; 11] = [
        Disruption::LostRequest,
        Disruption::LostResponse,
        Disruption::RepeatedLoss,
        Disruption::ShortHold,
        Disruption::LongHold,
        Disruption::Silence,
        Disruption::Kill,
        Disruption::Pause,
        Disruption::Unavailable,
        Disruption::TooManyRequests,
        Disruption::GatewayTimeout,
    ];

    pub fn spec(self) -> DisruptionSpec {
        use Batch::{Brief, Lasting, Process, Series};
        const INSTANT: (f64, (f64, f64)) = (0.0, (0.0, 0.0));
        // A hold must outlast the caller's timeout, and a pause its lease. Both are unknown.
        let (name, kind, batch, weight, (seconds, varied_seconds)) = match self {
            Disruption::LostResponse => ("lost resp", &LOSE, Brief, 12, INSTANT),
            Disruption::GatewayTimeout => ("504", &RESPOND, Brief, 10, INSTANT),
            Disruption::LostRequest => ("lost req", &LOSE, Brief, 8, INSTANT),
            Disruption::Unavailable => ("503", &RESPOND, Brief, 8, INSTANT),
            Disruption::TooManyRequests => ("429", &RESPOND, Brief, 7, INSTANT),
            Disruption::ShortHold => ("hold", &HOLD, Brief, 7, (1.5, (0.3, 3.0))),
            Disruption::Pause => ("pause", &PAUSE, Process, 6, (3.0, (1.0, 12.0))),
            Disruption::Kill => ("kill", &KILL, Process, 6, (0.2, (0.1, 3.0))),
            Disruption::RepeatedLoss => ("20 lost", &LOSE, Series, 5, INSTANT),
            Disruption::Silence => ("silence", &SILENCE, Brief, 5, (3.0, (1.0, 12.0))),
            Disruption::LongHold => ("long hold", &HOLD, Lasting, 4, (6.0, (4.0, 35.0))),
        };
        DisruptionSpec {
            name,
            kind,
            batch,
            weight,
            seconds,
            varied_seconds,
        }
    }

    /// The message of the call at which it is injected.
    pub(super) fn stage(self) -> CallStage {
        if matches!(self, Disruption::LostRequest | Disruption::RepeatedLoss)
            || *self.spec().kind == RESPOND
        {
            CallStage::Request
        } else {
            CallStage::Response
        }
    }

    /// With `is_varied`, a forged response has another status of the same meaning.
    pub(super) fn fault(self, is_varied: bool) -> FaultSpec {
        let kind = self.spec().kind;
        let respond = |statuses: [u16; 2]| {
            let status = ParamValue::Count(statuses[usize::from(is_varied)].into());
            FaultSpec::on_held_call(kind).with_param("status", status)
        };
        match self {
            Disruption::Kill | Disruption::Pause => {
                FaultSpec::new(kind, Selector::Nodes(NodeSelector::Caller))
            }
            Disruption::Unavailable => respond([503, 500]),
            Disruption::TooManyRequests => {
                let headers = [("Retry-After".to_owned(), "1".to_owned())];
                respond([429; 2]).with_param("headers", ParamValue::Variables(headers.into()))
            }
            Disruption::GatewayTimeout => {
                respond([504, 502]).with_param("execute", ParamValue::flag(true))
            }
            _ => FaultSpec::on_held_call(kind),
        }
    }
}
