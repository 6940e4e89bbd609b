//! Consistency claims: the guarantees that a system promises.

use paxosctl_judge::txn::{Anomaly, Level};
use paxosctl_judge::workloads::{Guarantee, SessionOrder};
use serde::{Deserialize, Serialize};

use crate::check::spec::CheckId;
use crate::workload::{DecidingChecks, Model, ModelExt, SessionState};

/// The guarantee that a system promises its clients, and is checked against.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Claim {
    /// Each operation takes effect at one moment between its invocation and its response (Herlihy and Wing 1990).
    #[default]
    Linearizable,
    /// Acknowledged writes are present at the end, exactly once, and nothing else is; reads may be stale.
    Durable,
    /// Transactions have no anomaly that this isolation level forbids.
    Isolation(Level),
    /// Durable, and each session sees operations in some order.
    Ordered(SessionOrder),
    /// For a queue: durable, but an element may be delivered more than once. For a set, a log or `kafka`: it may
    /// be stored more than once.
    AtLeastOnce,
    /// For a lock: two clients may both believe that they hold it, but the later holder has the higher fencing token.
    Fenced,
}

impl Claim {
    /// All but the isolation levels.
    pub fn all() -> impl Iterator<Item = Claim> {
        let orders = [SessionOrder::Sequential, SessionOrder::Session].into_iter();
        let orders = orders.chain(Guarantee::ALL.map(SessionOrder::Only));
        let others = [
            Claim::Linearizable,
            Claim::Durable,
            Claim::AtLeastOnce,
            Claim::Fenced,
        ];
        others.into_iter().chain(orders.map(Claim::Ordered))
    }

    /// The name used in plans.
    pub fn as_str(self) -> &'static str {
        match self {
            Claim::Linearizable => "linearizable",
            Claim::Durable => "durable",
            Claim::Isolation(level) => level.name(),
            Claim::Ordered(order) => order.as_str(),
            Claim::AtLeastOnce => "at-least-once",
            Claim::Fenced => "fenced",
        }
    }

    /// Whether a read may miss what was acknowledged before it.
    pub fn allows_stale_reads(self) -> bool {
        matches!(
            self,
            Claim::Durable | Claim::Ordered(_) | Claim::AtLeastOnce
        )
    }

    /// Whether it is an anomaly if a transaction misses one that was acknowledged before it began. A claim that names no
    /// isolation level stands for the strictest.
    pub(crate) fn forbids_stale_transactions(self) -> bool {
        let Claim::Isolation(level) = self else {
            return true;
        };
        Level::named("strong-snapshot-isolation").is_some_and(|weakest| level.includes(weakest))
    }

    /// Whether a transaction may read uncommitted writes.
    pub(crate) fn allows_dirty_reads(self) -> bool {
        matches!(self, Claim::Isolation(level) if !level.forbids(Anomaly::G1a))
    }

    /// Whether the claim is meaningful for this workload.
    pub fn applies_to(self, model: Model) -> bool {
        match self {
            Claim::Linearizable => !model.has_transactions(),
            Claim::Durable => !model.has_transactions() && !Claim::Fenced.applies_to(model),
            Claim::Isolation(_) => model.has_transactions(),
            Claim::Ordered(_) => SessionOrder::supports(model),
            Claim::AtLeastOnce => model.spec().stores_elements(),
            Claim::Fenced => model.spec().session == SessionState::Lock,
        }
    }

    /// The checks that decide this claim about a workload. At least one of them must make a comparison.
    pub(crate) fn deciding_checks(self, model: Model) -> Vec<CheckId> {
        let (linearizable, weaker) = match model.spec().deciding_checks {
            DecidingChecks::Fixed(checks) => return checks.to_vec(),
            DecidingChecks::ByClaim {
                linearizable,
                weaker,
            } => (linearizable, weaker),
        };
        match self {
            Claim::Linearizable => linearizable.to_vec(),
            Claim::Ordered(SessionOrder::Session) => Guarantee::ALL
                .map(|guarantee| CheckId::named(guarantee.as_str()))
                .to_vec(),
            Claim::Ordered(order) => vec![CheckId::named(order.as_str())],
            Claim::Durable | Claim::AtLeastOnce | Claim::Fenced | Claim::Isolation(_) => {
                weaker.to_vec()
            }
        }
    }

    /// The claim as it applies to this workload. A claim that does not fit becomes the workload's weakest claim, except
    /// that linearizable transactions are checked for strict serializability.
    pub fn for_workload(self, model: Model) -> Claim {
        match self {
            claim if claim.applies_to(model) || claim == Claim::Linearizable => claim,
            _ if Claim::Fenced.applies_to(model) => Claim::Fenced,
            _ if !model.has_transactions() => Claim::Durable,
            claim => Level::all().next().map_or(claim, Claim::Isolation),
        }
    }
}

/// The scope of a session, for session guarantees.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SessionScope {
    /// A session ends with its connection, unless the client's responses say that it continues.
    #[default]
    Connection,
    /// A session lasts as long as the client's process.
    Client,
}
