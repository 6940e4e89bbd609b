//! Equal final reads prove `agreement` only if different servers responded to them (P1, P6).
//!
//! A client that is given all addresses may send every final read to the same server. The history names the server of a
//! response if the client's command has `{server:…}`, or if the client reports it. Final reads that differ are a
//! violation whichever servers responded.

use std::collections::{HashMap, HashSet};

use paxosctl_judge::workloads::NO_SERVER;
use paxosctl_text::count;

use super::context::Context;
use crate::saved::result::{CheckResult, InconclusiveCause, Outcome};

/// Skips an `agreement` check that passed although no written key was read through two servers, and notes if only some
/// keys were. Each shard of a system has its own servers, so this differs from key to key.
pub(super) fn require_two_servers(context: &Context, check: &mut CheckResult) {
    let history = &context.history.asked;
    // An imported history has no servers: its author vouches for the reads that are marked as final.
    if check.outcome != Outcome::Holds || history.origin.is_some() {
        return;
    }
    let writes = history
        .operations
        .iter()
        .filter(|op| !op.function.is_read_only());
    let written: HashSet<_> = writes.map(|write| write.key).collect();
    let mut first_server = HashMap::new();
    let mut compared = HashSet::new();
    let reads = history.operations.iter();
    let reads = reads.filter(|read| read.is_ok() && context.workload.is_final(read));
    for read in reads.filter(|read| read.server != NO_SERVER && written.contains(&read.key)) {
        if *first_server.entry(read.key).or_insert(read.server) != read.server {
            compared.insert(read.key);
        }
    }
    if !compared.is_empty() {
        if compared.len() < written.len() {
            check.evidence += &format!(
                "; only {} of {} were read from two servers",
                compared.len(),
                count(written.len() as u64, "key")
            );
        }
        return;
    }
    let reason = match first_server.is_empty() {
        true => {
            "no final read names its server: the client's command has no `{server:…}`, and its answers have no `server`"
        }
        false => "the final reads of each key were all answered by the same server",
    };
    check.skip(reason.to_owned());
    check.cause = (!first_server.is_empty()).then_some(InconclusiveCause::FinalReads);
}
