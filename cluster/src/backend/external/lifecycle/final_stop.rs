//! Stops the servers at the end of a run, in the reverse of their dependency order, and judges their crashes.

use std::time::Duration;

use paxosctl_engine::crash_report::Crash;
use paxosctl_engine::saved::record::{Circumstances, ProcessCrash};
use paxosctl_engine::under_test::ExitStatus;

use super::Lifecycle;
use crate::backend::external::faults::Faults;
use crate::backend::external::journal::Journal;
use crate::backend::external::monitors::Monitors;
use crate::backend::external::node_map::split_name;
use crate::backend::external::nodes::Nodes;
use crate::backend::external::server::Server;
use crate::clock::monotonic;
use crate::interrupt::Interrupt;

/// Polling interval for the servers' exits.
const FINAL_STOP_TICK: Duration = Duration::from_millis(5);
/// The wait for the peers of a server that has outlasted its own step. They will be as slow, but a signal handler may fail at once.
const SLOW_PEERS_TIMEOUT: Duration = Duration::from_millis(200);

impl Lifecycle {
    /// Stops all servers. Only their crashes enter the run's circumstances.
    pub fn stop_servers(
        &mut self,
        circumstances: &mut Circumstances,
        nodes: &mut Nodes,
        faults: &mut Faults,
        monitors: &mut Monitors,
        journal: &mut Journal,
        interrupt: &Interrupt,
    ) {
        let end_us = journal.now_us();
        let running = nodes.servers().iter().filter(|server| server.is_up(None));
        let running = Vec::from_iter(running.map(|server| server.name.clone()));
        // A server may react to the loss of another before its own turn.
        nodes.servers_mut().iter_mut().for_each(Server::expect_exit);
        self.collect_exits(nodes, faults, monitors, journal);
        let recorded = journal.circumstances_mut();
        circumstances.shutdown_crashes = std::mem::take(&mut recorded.shutdown_crashes);
        circumstances.child_crashes = std::mem::take(&mut recorded.child_crashes);
        let mut stopped: Vec<String> = Vec::new();
        for step in nodes.order().final_stop(&running) {
            let indexes = step.iter().filter_map(|name| nodes.server_index(name).ok());
            let mut open = Vec::from_iter(indexes);
            let has_slow_peer = stopped.iter().any(|other| {
                nodes.order().are_peers(&step[0], other)
                    && (nodes.node_mut(other)).is_some_and(|peer| peer.exit_status(None).is_none())
            });
            let deadline = has_slow_peer.then(|| monotonic() + SLOW_PEERS_TIMEOUT);
            for &index in &open {
                nodes.server_mut(index).shut_down();
            }
            stopped.extend(step);
            while !open.is_empty() && !interrupt.is_set() {
                // A crash is judged by what was stopped before it, so it must be collected before the next signal.
                let is_late = deadline.is_some_and(|deadline| monotonic() >= deadline);
                let over = open.extract_if(.., |index| {
                    is_late || nodes.server_mut(*index).is_stop_step_over()
                });
                let over = Vec::from_iter(over);
                std::thread::sleep(FINAL_STOP_TICK);
                self.collect_exits(nodes, faults, monitors, journal);
                let recorded = journal.circumstances_mut();
                let counts = |crash: &ProcessCrash| !is_exempt(crash, &stopped, nodes);
                (circumstances.shutdown_crashes)
                    .extend(recorded.shutdown_crashes.drain(..).filter(counts));
                (circumstances.child_crashes)
                    .extend(recorded.child_crashes.drain(..).filter(counts));
                let has_next = |index: &usize| nodes.server_mut(*index).stop_next_process();
                open.extend(over.into_iter().filter(has_next));
            }
        }
        let crashes = circumstances.shutdown_crashes.iter_mut();
        for crash in crashes.chain(&mut circumstances.child_crashes) {
            crash.at_us = crash.at_us.min(end_us);
        }
    }
}

/// Whether the loss of something that was stopped earlier may have caused a crash. No plan has asked a server to survive
/// that loss, and some abort by design then. It never excuses a memory error.
fn is_exempt(crash: &ProcessCrash, stopped: &[String], nodes: &Nodes) -> bool {
    let (name, process) = split_name(&crash.node);
    let has_lost_server = (stopped.iter()).any(|other| nodes.order().may_need(name, other));
    let has_lost_process =
        (nodes.all()).any(|server| server.name == name && server.has_stopped_other_than(process));
    (has_lost_server || has_lost_process)
        && ExitStatus::parse(&crash.status).crash(&crash.last_lines) != Some(Crash::Fault)
}
