//! Describes the servers and clients as data for the state machine.

use paxosctl_engine::run::closing::{ClientState, ServerState, SessionStatus, Snapshot};
use paxosctl_engine::saved::record::StuckClient;
use paxosctl_engine::workload::{ModelExt, SessionState};

use crate::backend::common::load::OpSource;
use crate::backend::external::client::{ClientPool, Worker};
use crate::backend::external::faults::Faults;
use crate::backend::external::node_map::NodeMap;
use crate::backend::external::nodes::Nodes;

pub(super) fn snapshot<'a>(
    nodes: &'a Nodes,
    clients: &ClientPool,
    probe: Option<&Worker>,
    faults: &Faults,
    stuck: &'a [StuckClient],
) -> Snapshot<'a> {
    let servers = nodes.servers().iter().map(|server| ServerState {
        name: server.name.clone(),
        is_up: server.is_up(None),
        is_paused: server.sandbox.is_paused(),
        is_absent: nodes.is_absent(&server.name),
        needs_operator: server.spec.options.needs_operator,
        has_disk_error: faults.has_disk_error(server),
    });
    let describe = |worker| client_state(worker, nodes.map());
    Snapshot {
        layout: &nodes.map().layout,
        servers: servers.collect(),
        clients: clients.iter().map(describe).collect(),
        probe: probe.map(describe),
        stuck,
        client_startup: clients.longest_startup(),
        is_simulated: paxosctl_sim::guest::is_simulated(),
    }
}

fn client_state(Worker { client, source, .. }: &Worker, map: &NodeMap) -> ClientState {
    let mut sessions = Vec::new();
    if map.workload.spec().session == SessionState::Watches {
        sessions.extend((0..client.wanted).map(|session| SessionStatus {
            server: client.session_server(session, map),
            accepts_operation: client.accepts(session),
        }));
    }
    ClientState {
        name: client.name.clone(),
        started_at: client.started,
        ready_at: client.ready,
        has_started: client.has_started(),
        has_given_up: client.gave_up(),
        has_load: matches!(source, OpSource::Load(_)),
        has_stuck_process: client.has_stuck_process(),
        has_idle_session: client.has_idle_session(),
        processes: client.process_states(),
        sessions,
    }
}
