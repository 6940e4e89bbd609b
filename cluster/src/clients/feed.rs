//! Parses the requests of the `watch` workload.

use paxosctl_engine::workload::watch::Poll;
use serde_json::Value;

use super::jsonl::Request;
use super::operation::Model;

#[derive(Debug, Clone, PartialEq)]
pub enum FeedRequest {
    /// Puts a value, or deletes the key.
    Send(String, Option<Value>),
    Poll(Poll),
    Read,
}

impl FeedRequest {
    /// # Errors
    /// The request is invalid. The message says what is expected.
    pub fn parse(request: Request) -> Result<FeedRequest, String> {
        match (request.f.as_str(), request.key) {
            ("send", Some(Value::String(key))) => Ok(FeedRequest::Send(key, request.value)),
            ("send", _) => Err("`send` needs a string as its `key`".into()),
            ("poll", _) => serde_json::from_value(request.value.unwrap_or_default())
                .map(FeedRequest::Poll)
                .map_err(|_| r#"the value of `poll` is {"watches":[{"id":1,"from":1}]}"#.into()),
            ("read", _) => Ok(FeedRequest::Read),
            (other, _) => Err(format!(
                "a watch has no `{other}`, but {}",
                Model::Watch.functions()
            )),
        }
    }
}
