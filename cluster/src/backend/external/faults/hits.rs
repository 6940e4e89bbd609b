//! Reports the hits of the rules for disks and addresses.

use paxosctl_engine::saved::record::CutWrite;
use paxosctl_engine::under_test::{HostFaultTables, LinkHits, Observation};
use paxosctl_faults::host::FaultHit;

use crate::backend::external::journal::Journal;
use crate::backend::external::server::Server;

/// Reports the increase of each count. A hit that kills powers the server off.
pub(super) fn report_hits(
    server: &mut Server,
    strikes: Vec<FaultHit>,
    at_us: u64,
    tables: &HostFaultTables,
    journal: &mut Journal,
) {
    for hit in strikes {
        if hit.kills {
            // A new host turns the disk's power on again.
            server.sandbox.power_off();
        }
        let before = server.fault_hits.insert(hit.rule.clone(), hit.hits);
        let new = hit.hits.saturating_sub(before.unwrap_or_default());
        if new > 0 {
            if tables
                .fatal_rule(&server.name, std::slice::from_ref(&hit.rule))
                .is_some()
            {
                let is_move = tables
                    .rules(&server.name)
                    .iter()
                    .any(|rule| rule.id == hit.rule && !rule.what.is_disk_fault());
                server.disk_recovery.restart(!is_move);
            }
            if hit.kills {
                journal.circumstances_mut().cut_writes.push(CutWrite {
                    at_us,
                    fault: hit.rule.clone(),
                    server: server.name.clone(),
                    description: hit.what,
                });
            }
            journal.push(Observation::Hits(LinkHits {
                at_us,
                generation: hit.generation,
                rule: hit.rule,
                links: vec![(server.name.clone(), new)],
            }));
        }
    }
}
