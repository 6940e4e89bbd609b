//! The declaration of a workload: all that plans, runs, checks and the search need to know about it.
//!
//! Code outside this folder reads a [`WorkloadSpec`] instead of matching on [`Model`], so a new workload inherits the
//! handling of the properties that it declares. `Model` itself is the stored name, and tells the judge and the clients
//! what the operations mean.

use paxosctl_judge::txn;
use serde_json::Value as Json;

use super::{Model, OpGenerator, OpKind, Operation, SmokeTest};
use crate::check::spec::CheckId;

/// The number of keys of a load that spreads over several, unless the plan sets it.
pub(crate) const DEFAULT_KEYS: u32 = 10;

/// A workload's declaration. [`WorkloadSpec::new`] gives the defaults.
#[derive(Debug)]
pub struct WorkloadSpec {
    pub model: Model,
    /// The weights of a load without `mix`. Seeded schedules depend on their order.
    pub default_mix: &'static [(OpKind, u32)],
    /// All operations, if there are optional ones besides [`Model::functions`]. A client need not know those, so only a plan can
    /// ask for them.
    pub(super) extended_operations: Option<&'static [OpKind]>,

    pub default_keys: u32,
    /// Whether the built-in clients store all state under one key, the workload's name, and so on one shard.
    pub has_single_key: bool,
    /// Whether the description's own commands make the load, in place of clients.
    pub runs_commands: bool,
    pub argument: Argument,
    /// Converts the value of a successful response into its form in the history. A malformed value is an error, which
    /// makes the operation indeterminate.
    pub record: fn(&Operation, Option<Json>) -> Result<Option<Json>, String>,
    pub readback: Readback,
    pub session: SessionState,
    /// `None` if a write from outside the plan would disturb the workload.
    pub probe: Option<ProbeWrite>,
    pub smoke_test: fn() -> SmokeTest,
    /// The reason that `paxosctl crash` refuses the workload, with a remedy.
    pub crash_obstacle: Option<&'static str>,
    pub(crate) deciding_checks: DecidingChecks,
    pub checks: CheckProfile,
    pub search: SearchProfile,
}

/// The value that the workload's `write`, `add`, `append`, `enqueue`, `transfer` or `txn` takes.
#[derive(Debug)]
pub struct Argument {
    /// Draws the value for a load.
    pub(super) draw: fn(&mut OpGenerator) -> Json,
    /// Validates a value in a plan. The plan reader itself validates a `write` and a `txn`.
    pub(crate) is_valid: fn(&Json) -> bool,
    /// Completes the error "`add` needs …".
    pub(crate) expected: &'static str,
}

/// How a client reads the stored state, as the final reads do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readback {
    /// No operation reads the state.
    None,
    /// A `read` returns the latest value of one key, so an overwrite hides a lost write.
    Key,
    /// A `read` returns every element of a collection, so its cost grows with the writes.
    Collection,
    /// A `read` without a key returns the sum of all writes, in total or per account.
    Sum,
    /// A `dequeue` removes what it returns, so the state can be read only once.
    Drain,
    /// A read-only `txn` returns the keys that it names.
    Transaction,
    /// A `read` returns one page of a partition, from an offset.
    Partition,
    /// A `read` returns all keys as of one revision.
    Snapshot,
}

/// What a client's session holds between its operations. Unless that is nothing, each session needs its own process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionState {
    None,
    /// A lock, from its `acquire` to its `release`. It may stay taken after an indeterminate `acquire`.
    Lock,
    /// A consumer's partitions and offsets. The session's transactions consist of sends and polls.
    Consumer,
    /// Open watches, which the final polls drain after the load has ended.
    Watches,
}

/// The write by which the probe measures outages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeWrite {
    /// Overwrites a key that only the probe uses.
    OwnKey(OpKind),
    /// Adds a fresh element under one of the plan's keys.
    Element(OpKind),
    /// Adds 0 or 1 to the sum.
    Increment,
    /// Generates an id.
    Id,
    /// Writes a fresh key in a transaction.
    Transaction,
    /// Like `Transaction`, but a retry takes another key, because no key may be written twice.
    WriteOnceTransaction,
}

/// The checks that decide a claim about the workload. A run cannot pass unless one of them made a comparison.
#[derive(Debug)]
pub(crate) enum DecidingChecks {
    /// The same checks under every claim.
    Fixed(&'static [CheckId]),
    /// A session claim is decided by the checks of its guarantees instead.
    ByClaim {
        linearizable: &'static [CheckId],
        weaker: &'static [CheckId],
    },
}

/// What the checks of a run need to know beyond the judge's findings.
#[derive(Debug)]
pub struct CheckProfile {
    /// Whether the checks allow stale reads even under `claims: linearizable`.
    pub(crate) allows_stale_reads: bool,
    /// Whether later operations replace or consume data. A loss then shows only if some data spans the fault unchanged.
    pub replaces_data: bool,
    /// Whether the judge's `agreement` check can compare the servers' final reads.
    pub(crate) compares_final_reads: bool,
    /// Whether a run measures the time until an element appears in every read.
    pub(crate) has_stable_latency: bool,
}

/// How `explore` uses the workload.
#[derive(Debug)]
pub struct SearchProfile {
    /// The workload's share of the runs, from 1 to 12: the more anomalies it reveals, the higher.
    pub weight: u32,
    /// The unconditional write, if the workload also has plain reads. The search then adds loads of only one of them.
    pub plain_write: Option<OpKind>,
}

impl WorkloadSpec {
    /// A workload of stateless clients that write unique values, without a probe.
    pub(super) const fn new(
        model: Model,
        default_mix: &'static [(OpKind, u32)],
        readback: Readback,
        deciding_checks: DecidingChecks,
    ) -> WorkloadSpec {
        WorkloadSpec {
            model,
            default_mix,
            extended_operations: None,
            default_keys: 1,
            has_single_key: false,
            runs_commands: false,
            argument: Argument::UNIQUE_VALUE,
            record,
            readback,
            session: SessionState::None,
            probe: None,
            smoke_test: SmokeTest::of_empty_read,
            crash_obstacle: None,
            deciding_checks,
            checks: CheckProfile::DEFAULT,
            search: SearchProfile::DEFAULT,
        }
    }

    /// The operations that a plan can name, including the optional ones.
    pub fn operations(&self) -> &'static [OpKind] {
        self.extended_operations.unwrap_or(self.model.functions())
    }

    pub fn has(&self, kind: OpKind) -> bool {
        self.operations().contains(&kind)
    }

    /// Whether each write runs in a database transaction, to which an isolation level applies.
    pub(crate) fn uses_isolation(&self) -> bool {
        self.model.has_steps() || self.has(OpKind::Transfer)
    }

    /// Whether each write stores an element, which a retry could store twice.
    pub(crate) fn stores_elements(&self) -> bool {
        matches!(
            self.readback,
            Readback::Collection | Readback::Drain | Readback::Partition
        )
    }
}

/// Records a value unchanged, except that a transaction's must match its request.
fn record(operation: &Operation, response: Option<Json>) -> Result<Option<Json>, String> {
    if operation.function == OpKind::Txn {
        return txn::answer(operation.argument(), response).map(Some);
    }
    Ok(response)
}

impl Argument {
    /// Any value in a plan. A load never writes a value twice.
    pub(super) const UNIQUE_VALUE: Argument = Argument {
        draw: OpGenerator::fresh_value,
        is_valid: |value| !value.is_null(),
        expected: "a value",
    };

    /// Reads and writes of a few keys.
    pub(super) const TRANSACTION: Argument = Argument {
        draw: OpGenerator::transaction,
        ..Argument::UNIQUE_VALUE
    };
}

impl CheckProfile {
    pub(super) const DEFAULT: CheckProfile = CheckProfile {
        allows_stale_reads: false,
        replaces_data: false,
        compares_final_reads: true,
        has_stable_latency: false,
    };
}

impl SearchProfile {
    pub(super) const DEFAULT: SearchProfile = SearchProfile {
        weight: 1,
        plain_write: None,
    };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::ModelExt;

    #[test]
    fn each_declaration_agrees_with_its_model() {
        for model in Model::describable().chain([Model::Echo, Model::Commands]) {
            let spec = model.spec();
            assert_eq!(spec.model, model);
            let mixed: Vec<OpKind> = spec.default_mix.iter().map(|(kind, _)| *kind).collect();
            assert_eq!(mixed, model.functions());
            assert!(
                spec.operations().starts_with(model.functions()),
                "{model:?}"
            );
            let deletion = spec.operations().iter().find(|kind| kind.is_deletion());
            assert_eq!(deletion.copied(), model.deletion());
            assert_eq!(spec.readback == Readback::Transaction, model.has_steps());
        }
    }
}
