//! Decides whether the final reads are conclusive. A write that they miss is lost only if they include the server that
//! acknowledged it, or a quorum of the servers (P9).
//!
//! In a sharded system, a majority of all servers need not include a majority of the key's shard. There the quorum
//! counts only if every server was running.

use std::collections::BTreeSet;

use paxosctl_text::count;

use super::context::Context;
use super::history::{NO_SERVER, Operation};
use super::lost_appends::steps;
use super::op_findings::OpFindings;
use super::workload::{OpKind, Outcome};
use crate::int_map::IntMap;
use crate::interner::ValueId;

/// The final reads of one key.
#[derive(Debug, Default)]
struct KeyResponses {
    /// Number of responses. Each running server is queried until it responds or the harness gives up.
    count: usize,
    servers: Vec<u16>,
    /// Whether the harness may have given up on some server.
    is_partial: bool,
}

/// The final reads of all keys, and the missing writes that may survive on other servers.
#[derive(Debug)]
pub(super) struct FinalReadQuorum {
    of: IntMap<ValueId, KeyResponses>,
    /// Whether two keys were answered by disjoint sets of servers.
    is_sharded: bool,
    unconfirmed: u64,
    first: Option<u32>,
}

impl FinalReadQuorum {
    pub fn of(context: &Context) -> FinalReadQuorum {
        let mut by_key: IntMap<ValueId, KeyResponses> = IntMap::default();
        let operations = context.history.operations.iter();
        let is_read = |op: &&Operation| context.is_final(op) && op.function.returns_value();
        for operation in operations.filter(is_read) {
            let is_transaction = operation.function == OpKind::Txn;
            let keys: Vec<ValueId> = match is_transaction {
                true => steps(context, operation).map(|(_, key, _)| key).collect(),
                false => vec![operation.key],
            };
            for key in keys {
                let responses = by_key.entry(key).or_default();
                match operation.outcome {
                    Outcome::Ok => {
                        responses.count += 1;
                        responses.servers.push(operation.server);
                    }
                    // A queue is drained through a single server.
                    _ => responses.is_partial |= operation.function != OpKind::Dequeue,
                }
            }
        }
        FinalReadQuorum {
            is_sharded: has_disjoint_servers(&by_key),
            of: by_key,
            unconfirmed: 0,
            first: None,
        }
    }

    /// Given that the final reads miss this operation's write to `key`, returns whether it is definitely lost.
    /// Otherwise records it as unconfirmed.
    pub fn confirm_lost(&mut self, context: &Context, key: ValueId, by: u32) -> bool {
        let is_lost = self.is_conclusive(context, key, context.operation(by));
        if !is_lost {
            self.unconfirmed += 1;
            self.first.get_or_insert(by);
        }
        is_lost
    }

    /// Whether the final reads of a key would show this operation's write if any server had it.
    fn is_conclusive(&self, context: &Context, key: ValueId, acked: &Operation) -> bool {
        let is_majority = |number: usize| 2 * number > context.end.servers;
        let responses = self.of.get(&key);
        let by_acking_server = acked.server != NO_SERVER
            && responses.is_some_and(|responses| responses.servers.contains(&acked.server));
        let by_majority = is_majority(context.end.running)
            && (!self.is_sharded || context.end.running >= context.end.servers)
            && responses
                .is_none_or(|responses| !responses.is_partial || is_majority(responses.count));
        // The servers of an imported history are unknown.
        by_acking_server || by_majority || !context.is_run()
    }

    /// Makes the check inconclusive if any loss is unconfirmed.
    pub fn report_unconfirmed(&self, context: &Context, findings: &mut OpFindings) {
        let Some(first) = self.first else { return };
        findings.lack_final_reads(format!(
            "{} missing from the final reads may survive on servers that did not answer, such as {}",
            count(self.unconfirmed, "acknowledged write"),
            context.describe_op_at(first)
        ));
    }
}

fn has_disjoint_servers(by_key: &IntMap<ValueId, KeyResponses>) -> bool {
    let named = |responses: &KeyResponses| {
        let servers = responses.servers.iter().copied();
        servers.filter(|&server| server != NO_SERVER).collect()
    };
    let mut groups: BTreeSet<BTreeSet<u16>> = by_key.values().map(named).collect();
    groups.remove(&BTreeSet::new());
    (groups.iter()).any(|one| groups.iter().any(|other| one.is_disjoint(other)))
}
