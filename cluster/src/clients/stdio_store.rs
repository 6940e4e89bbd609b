//! Client for a store behind `paxosctl serve`, using the JSON-lines client protocol over TCP.

use std::cell::Cell;
use std::rc::Rc;

use paxosctl_engine::workload::FailureClass;
use serde_json::{Value, json};

use super::address::Address;
use super::jsonl::{ClientLine, Outcome, Reader, write_request};
use super::operation::{Action, Model, Operation};
use super::protocol::Protocol;
use super::stream::{BufferedStream, OpError, protocol_error};
use super::transaction::TxnStep;

#[derive(Default)]
pub struct StdioStore {
    last_id: Cell<u64>,
    /// Whether a server that refuses an operation may not be the leader, which the client should then look for.
    follows_leader: bool,
}

impl StdioStore {
    pub fn new(follows_leader: bool) -> StdioStore {
        StdioStore {
            follows_leader,
            ..StdioStore::default()
        }
    }

    /// Sends a request and waits for its response.
    async fn call(
        &self,
        wire: &mut BufferedStream,
        function: &str,
        key: Option<&Value>,
        value: Option<&Value>,
    ) -> Result<Option<Value>, OpError> {
        let mut line = Vec::new();
        let id = self.last_id.get() + 1;
        self.last_id.set(id);
        write_request(&mut line, id, function, key, value);
        wire.send(&line).await?;
        loop {
            let line = wire.read_line().await?;
            let (mut reader, mut parsed) = (Reader::new(), Vec::new());
            reader.feed(&line, &mut parsed);
            reader.end(&mut parsed);
            let Some(ClientLine::Answer(response)) = parsed.pop() else {
                return Err(protocol_error("a store", &line));
            };
            if response.id == id {
                return match response.outcome {
                    Outcome::Ok { value } => Ok(value),
                    Outcome::Fail { error, class } => Err(OpError::Relayed {
                        keeps_connection: !self.follows_leader || is_from_leader(&error, class),
                        reason: error,
                        class,
                    }),
                    Outcome::Info { error } => Err(OpError::Indeterminate(error)),
                };
            }
        }
    }
}

/// Whether a failure shows that the server has evaluated the operation, as only the leader does.
fn is_from_leader(error: &str, class: Option<FailureClass>) -> bool {
    match class {
        Some(class) => matches!(class, FailureClass::Refused | FailureClass::Aborted),
        None => error.contains("cas mismatch"),
    }
}

/// Returns the function name and value of the request for `action`.
fn encode_action(action: &Action) -> (&'static str, Option<Value>) {
    match action {
        Action::Read | Action::Elements | Action::Entries | Action::Total | Action::Balances => {
            ("read", None)
        }
        Action::Write(value) => ("write", value.clone()),
        Action::Cas { from, to } => ("cas", Some(json!([from, to]))),
        Action::Add(value) => ("add", Some(value.clone())),
        Action::Delete => ("delete", None),
        Action::Remove(value) => ("remove", Some(value.clone())),
        Action::Increase(by) => ("add", Some((*by).into())),
        Action::Append(value) => ("append", Some(value.clone())),
        Action::Enqueue(value) => ("enqueue", Some(value.clone())),
        Action::Acquire => ("acquire", None),
        Action::Release => ("release", None),
        Action::Generate => ("generate", None),
        Action::Transfer(transfer) => ("transfer", Some(json!(transfer))),
        Action::Dequeue => ("dequeue", None),
    }
}

impl Protocol for StdioStore {
    type Connection = BufferedStream;
    const DEFAULT_PORT: u16 = 7000;

    fn supports(model: Model) -> bool {
        !matches!(model, Model::Mutex | Model::Watch)
    }

    async fn handshake(
        &self,
        wire: BufferedStream,
        _address: &Address,
    ) -> Result<BufferedStream, OpError> {
        Ok(wire)
    }

    /// The protocol names no leader, so the servers take turns.
    async fn find_leader(
        _this: &Rc<Self>,
        servers: &Rc<[Address]>,
        last: Option<usize>,
    ) -> Result<usize, String> {
        Ok(last.map_or(0, |last| (last + 1) % servers.len()))
    }

    async fn is_open(&self, wire: &mut BufferedStream) -> bool {
        wire.is_idle()
    }

    async fn perform(
        &self,
        wire: &mut BufferedStream,
        operation: &Operation,
    ) -> Result<Option<Value>, OpError> {
        let (function, value) = encode_action(&operation.action);
        self.call(wire, function, Some(&operation.key), value.as_ref())
            .await
    }

    async fn transact(
        &self,
        wire: &mut BufferedStream,
        steps: &[TxnStep],
    ) -> Result<Value, OpError> {
        let steps: Value = steps.iter().map(|step| step.to_result(None)).collect();
        let response = self.call(wire, "txn", None, Some(&steps)).await?;
        response.ok_or_else(|| {
            OpError::Indeterminate("the response to a transaction lacks its steps".into())
        })
    }

    async fn ready(&self, servers: &[Address]) -> Result<(), String> {
        for server in servers {
            self.connect(server).await?;
        }
        Ok(())
    }
}
