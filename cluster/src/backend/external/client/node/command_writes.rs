//! With `speaks: command`, keeps an exit code of 0 from acknowledging a write whose calls did not succeed.

use paxosctl_engine::saved::record::CallOrigin;
use paxosctl_engine::system::ProtocolSpec;

use crate::backend::external::calls::Calls;
use crate::backend::external::host::Sandbox;
use crate::backend::external::nodes::Nodes;
use crate::clients::jsonl::{ClientLine, Outcome};

#[derive(Debug)]
pub(super) struct CommandWrites {
    client: String,
    calls: Calls,
}

impl CommandWrites {
    /// `None` for a client of any other protocol.
    pub fn observe(client: &str, sandbox: &Sandbox, nodes: &Nodes) -> Option<CommandWrites> {
        if !ProtocolSpec::from_command(&nodes.description().client)?.runs_commands() {
            return None;
        }
        let calls = nodes.calls().clone();
        calls.set_origin(client, CallOrigin::Client, Some(sandbox.host.init_pid()));
        let client = client.to_owned();
        Some(CommandWrites { client, calls })
    }

    pub fn review(&self, line: &mut ClientLine) {
        if let ClientLine::Answer(response) = line
            && let Some(doubt) = self.calls.take_doubt(&self.client, response.id)
            && matches!(response.outcome, Outcome::Ok { .. })
        {
            let error = format!("exit 0, but {doubt}");
            response.outcome = Outcome::Info { error };
        }
    }
}
