//! Classifies the exits of the servers' processes, and reports those that nothing explains.

use paxosctl_engine::crash_report::Crash;
use paxosctl_engine::saved::record::ProcessCrash;
use paxosctl_engine::under_test::Observation;

use super::Lifecycle;
use crate::backend::external::faults::Faults;
use crate::backend::external::journal::Journal;
use crate::backend::external::monitors::Monitors;
use crate::backend::external::nodes::Nodes;
use crate::backend::external::server::UnexpectedExit;
use crate::redact::mask;

/// The crashes of child processes that a run records. A server may lose a child with every request.
const MAX_CHILD_CRASHES: usize = 50;

impl Lifecycle {
    pub fn collect_exits(
        &mut self,
        nodes: &mut Nodes,
        faults: &mut Faults,
        monitors: &mut Monitors,
        journal: &mut Journal,
    ) {
        faults.poll_disks(nodes, monitors, journal);
        for index in 0..nodes.servers().len() {
            let (server, map) = nodes.with_map(index);
            for ended in server.pump(map) {
                // The disk error that ended the process may have struck since the disks were polled.
                faults.poll_disks(nodes, monitors, journal);
                if let Some(fell) = faults.expected_crash(index, &ended, nodes) {
                    // That covers the server's other processes.
                    journal.push(fell);
                    break;
                }
                if self
                    .allowed_exits
                    .restart_if_allowed(index, &ended, nodes, journal)
                {
                    continue;
                }
                journal.push(Observation::Died {
                    last_lines: ended.last_lines,
                    node: ended.node,
                    status: ended.status.to_string(),
                });
            }
        }
        for index in 0..nodes.servers().len() {
            for exit in std::mem::take(&mut nodes.server_mut(index).shutdown_crashes) {
                faults.poll_disks(nodes, monitors, journal);
                let crash = unexcused_crash(index, exit, None, nodes, faults, journal);
                journal.circumstances_mut().shutdown_crashes.extend(crash);
            }
            let host = &mut nodes.server_mut(index).sandbox.host;
            journal.circumstances_mut().has_unobserved_children |= !host.observes_children();
            for crash in nodes.server_mut(index).take_child_crashes() {
                if journal.circumstances().child_crashes.len() < MAX_CHILD_CRASHES
                    && let Some(exit) = nodes.server(index).child_exit(&crash)
                {
                    faults.poll_disks(nodes, monitors, journal);
                    let child = Some(mask(&crash.name));
                    let crash = unexcused_crash(index, exit, child, nodes, faults, journal);
                    journal.circumstances_mut().child_crashes.extend(crash);
                }
            }
        }
    }
}

/// The record of a crash during a stop or in a child, unless a disk error, `may_exit` or a membership change explains it.
/// Poll the disks first.
fn unexcused_crash(
    index: usize,
    exit: UnexpectedExit,
    child: Option<String>,
    nodes: &Nodes,
    faults: &Faults,
    journal: &Journal,
) -> Option<ProcessCrash> {
    let server = nodes.server(index);
    let is_abort = exit.status.crash(&exit.last_lines) == Some(Crash::Abort);
    let is_absent = nodes.is_absent(&server.name);
    // A stop or a membership change is a likelier cause of a memory error than a fault that has been healed.
    let may_follow_heal = is_abort || (child.is_some() && !is_absent);
    let is_excused = exit.is_announced
        || (is_abort && is_absent)
        || faults.has_disk_error(server)
        || (may_follow_heal && faults.is_explained_by_fault(server, &exit));
    (!is_excused).then(|| ProcessCrash {
        at_us: journal.now_us(),
        node: exit.node,
        child,
        status: exit.status.to_string(),
        last_lines: exit.last_lines,
    })
}
