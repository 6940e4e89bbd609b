//! Checks that a running server's chosen index never decreases, and that its durable chosen index survives a restart
//! (P2).

use std::collections::BTreeMap;

use paxosctl_text::count;

use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::ServerEventKind;
use crate::saved::result::{CheckId, CheckResult};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::ChosenIndex);
    let history = context.history;
    let mut records = 0;
    let (mut restarts, mut comparisons) = (0, 0);
    for (index, server) in history.servers.iter().enumerate() {
        let name = &history.header.servers[index];
        // Tracked per disk, because a new disk starts empty.
        let mut on_disk: BTreeMap<u64, u32> = BTreeMap::new();
        let mut disk = server.recoveries.first().map_or(0, |r| r.incarnation);
        let mut chosen = 0;
        for event in &server.events {
            let mut violate = |message| findings.violate_by(name, event.at_us, message);
            match event.what {
                ServerEventKind::Started => chosen = 0,
                ServerEventKind::Recovered(index) => {
                    let recovery = &server.recoveries[index as usize];
                    disk = recovery.incarnation;
                    chosen = recovery.chosen;
                    if recovery.is_older {
                        on_disk.remove(&disk);
                    }
                    if let Some(&written) = on_disk.get(&disk) {
                        restarts += 1;
                        comparisons += u64::from(written > 0);
                        if chosen < written {
                            violate(format!(
                                "{name} had persisted {} as chosen, but restarted with {chosen}: it forgot",
                                count(u64::from(written), "slot")
                            ));
                        }
                    }
                }
                ServerEventKind::Chosen(upto) => {
                    records += 1;
                    comparisons += u64::from(chosen > 0);
                    if upto < chosen {
                        violate(format!(
                            "{name} knew {} as chosen, and then only {upto}",
                            count(u64::from(chosen), "slot")
                        ));
                    }
                    chosen = upto;
                }
                ServerEventKind::ChosenOnDisk(upto) => {
                    let written = on_disk.entry(disk).or_default();
                    *written = upto.max(*written);
                }
                _ => {}
            }
        }
    }
    if records == 0 {
        return findings.skipped("no server reported a chosen slot");
    }
    findings.count_as(None, "report", "lowered a server's chosen index");
    findings.finish(
        comparisons,
        format!(
            "{} over {}",
            count(records, "record"),
            count(restarts, "restart")
        ),
    )
}
