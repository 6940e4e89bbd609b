//! The rows and columns of the matrix, taken from the product's tables, and the order of claims.

use paxosctl_judge::txn::Level;
use paxosctl_judge::workloads::SessionOrder;

use crate::system::{self, Claim};
use crate::workload::Model;

/// Every workload that a plan can name, for external systems and for Maelstrom nodes, except `watch`, which has
/// its own store.
pub fn models() -> Vec<Model> {
    let maelstrom = system::MaelstromWorkload::NAMES.map(|(_, workload)| workload.model());
    let mut models: Vec<Model> = maelstrom.into();
    models.extend(Model::describable().filter(|model| *model != Model::Watch));
    models.sort();
    models.dedup();
    models
}

/// Every claim that a plan can make about this workload.
pub fn claims(model: Model) -> Vec<Claim> {
    let all = Claim::all().chain(Level::all().map(Claim::Isolation));
    all.filter(|claim| claim.applies_to(model)).collect()
}

pub fn level(name: &str) -> Claim {
    Claim::Isolation(Level::named(name).expect("an isolation level"))
}

/// Whether every history that satisfies `stronger` satisfies `weaker`: the order that docs/reference/checks.md gives.
pub fn implies(model: Model, stronger: Claim, weaker: Claim) -> bool {
    use SessionOrder::{Only, Sequential, Session};
    let ignores_claims = model.has_fixed_claim() || model == Model::Echo;
    // For `kafka`, `linearizable` is checked as `durable` is.
    if stronger == weaker || ignores_claims || (model, stronger) == (Model::Stream, Claim::Durable)
    {
        return true;
    }
    match (stronger, weaker) {
        (Claim::Linearizable, _) | (Claim::Durable, Claim::AtLeastOnce) => true,
        (Claim::Ordered(Sequential), Claim::Ordered(Session | Only(_))) => true,
        (Claim::Ordered(Session), Claim::Ordered(Only(_))) => true,
        // `durable` orders the writes of a register and the entries of a log by time. A set has no order.
        (Claim::Ordered(_), Claim::Durable | Claim::AtLeastOnce) => model == Model::Set,
        (Claim::Isolation(stronger), Claim::Isolation(weaker)) => stronger.includes(weaker),
        _ => false,
    }
}
