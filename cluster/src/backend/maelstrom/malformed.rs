//! Diagnostics for malformed and stray responses, shown at the end of a report.

use std::collections::BTreeMap;

use paxosctl_engine::saved::history::operation_error::{MALFORMED, RAISED};
use paxosctl_engine::under_test::Observation;
use paxosctl_engine::workload::Outcome;

use super::message::Message;

/// The first error message for each node and response type. Later ones reuse it, so that reports can count them
/// together.
#[derive(Debug, Default)]
pub struct MalformedResponses(BTreeMap<(String, String), String>);

impl MalformedResponses {
    /// Adds the node and the response body to the error of each operation that this response made indeterminate.
    pub fn annotate(&mut self, response: &Message, ended: &mut [Observation]) {
        // A well-formed indefinite error is a legitimate reason for an indeterminate outcome.
        if response.kind == "error" && response.body()["code"].is_u64() {
            return;
        }
        for observation in ended {
            let Observation::Return(ended) = observation else {
                continue;
            };
            if let (Outcome::Unknown, Some(reason)) = (ended.outcome, &mut ended.error) {
                let first = self.0.entry((response.src.clone(), response.kind.clone()));
                let first = first.or_insert_with(|| {
                    let body = response.body().to_string();
                    let quoted = match reason.contains(&body) {
                        true => String::new(),
                        false => format!(": {body}"),
                    };
                    format!("{MALFORMED}{}: {reason}{quoted}", response.src)
                });
                reason.clone_from(first);
            }
        }
    }
}

/// Explanations for client timeouts at nodes that did respond or that raised an error: the first of each kind per node.
#[derive(Debug, Default)]
pub struct StrayReasons(BTreeMap<(String, StrayKind), String>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum StrayKind {
    Unsolicited,
    Misaddressed,
    Raised,
}

impl StrayReasons {
    /// Describes a response that matches no request, while the request with `msg_id` `waiting` is open.
    pub fn unsolicited(&mut self, response: &Message, waiting: u64) -> String {
        let reason = match response.in_reply_to {
            None => "it has no `in_reply_to` with the request's `msg_id`".to_owned(),
            Some(id) => {
                format!("its `in_reply_to` is {id}, but the request's `msg_id` was {waiting}")
            }
        };
        self.first(&response.src, StrayKind::Unsolicited, || {
            format!("{MALFORMED}{}: {reason}: {}", response.src, response.body())
        })
    }

    /// Describes a response that this node sent to another address than `requester`.
    pub fn misaddressed(&mut self, node: &str, response: &Message, requester: &str) -> String {
        self.first(node, StrayKind::Misaddressed, || {
            let (dest, body) = (&response.dest, response.body());
            format!("{MALFORMED}{node}: its `dest` is {dest}, but the request came from {requester}: {body}")
        })
    }

    /// Describes an error that the node logged, as found by `find`.
    pub fn raised(&mut self, node: &str, find: impl FnOnce() -> Option<String>) -> Option<String> {
        let key = (node.to_owned(), StrayKind::Raised);
        if let Some(known) = self.0.get(&key) {
            return Some(known.clone());
        }
        let text = format!("{RAISED}{node}: {}", find()?);
        self.0.insert(key, text.clone());
        Some(text)
    }

    fn first(&mut self, node: &str, kind: StrayKind, describe: impl FnOnce() -> String) -> String {
        let first = self.0.entry((node.to_owned(), kind));
        first.or_insert_with(describe).clone()
    }
}

#[cfg(test)]
mod tests {
    use paxosctl_engine::workload::Return;
    use serde_json::json;

    use super::*;

    #[test]
    fn malformed_responses_share_the_first_message() {
        let mut malformed = MalformedResponses::default();
        let mut annotated = |kind: &str, number: u64, reason: &str| {
            let body = match kind {
                "error" => json!({"type": kind, "in_reply_to": number, "code": 13}),
                _ => json!({"type": kind, "in_reply_to": number}),
            };
            let ended = Return {
                at_us: 0,
                id: number,
                outcome: Outcome::Unknown,
                value: None,
                error: Some(reason.to_owned()),
                server: None,
                session: None,
                failure: None,
            };
            let mut ended = [Observation::Return(ended)];
            malformed.annotate(&Message::new("n1", "c1", &body), &mut ended);
            match &ended[0] {
                Observation::Return(ended) => ended.error.clone().expect("a reason"),
                other => panic!("{other:?}"),
            }
        };
        let first = "malformed answer of n1: not `echo_ok`: {\"in_reply_to\":2,\"type\":\"echo\"}";
        assert_eq!(annotated("echo", 2, "not `echo_ok`"), first);
        assert_eq!(annotated("echo", 4, "not `echo_ok`"), first);
        assert_eq!(
            annotated("error", 6, "error 13: crashed"),
            "error 13: crashed"
        );
    }
}
