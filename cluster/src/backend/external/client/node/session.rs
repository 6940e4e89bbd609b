//! Groups the responses of a client process into sessions.

use paxosctl_engine::system::SessionScope;
use serde_json::Value as Json;

/// Tracks the session of a process that runs one operation at a time.
#[derive(Debug)]
pub struct SessionTracker {
    scope: SessionScope,
    /// ID of the session's first operation.
    first_op: Option<u64>,
    /// The session name and the server in the last response.
    name: Option<Json>,
    server: Option<String>,
    /// Whether an operation has failed since, after which clients reconnect.
    had_error: bool,
}

impl SessionTracker {
    pub fn new(scope: SessionScope) -> SessionTracker {
        SessionTracker {
            scope,
            first_op: None,
            name: None,
            server: None,
            had_error: false,
        }
    }

    pub fn record_error(&mut self) {
        self.had_error = true;
    }

    /// Records a successful operation. Returns the ID of its session's first operation.
    pub fn record_ok(&mut self, id: u64, name: Option<Json>, server: Option<String>) -> u64 {
        let continues = match (self.scope, &name) {
            (SessionScope::Client, _) => true,
            (SessionScope::Connection, Some(_)) => name == self.name,
            (SessionScope::Connection, None) => !self.had_error && server == self.server,
        };
        (self.name, self.server, self.had_error) = (name, server, false);
        self.first_op.take_if(|_| !continues);
        *self.first_op.get_or_insert(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a response by a server, optionally with a session name, or `!` for an error.
    fn sessions(scope: SessionScope, responses: &str) -> Vec<u64> {
        let mut session = SessionTracker::new(scope);
        let mut found = Vec::new();
        for (id, token) in (0..).zip(responses.split(' ')) {
            match token {
                "!" => session.record_error(),
                _ => found.push(session.record_ok(
                    id,
                    token.get(3..).map(Json::from),
                    Some(token[..2].into()),
                )),
            }
        }
        found
    }

    #[test]
    fn a_session_ends_with_its_connection_unless_it_is_said_to_go_on() {
        assert_eq!(
            sessions(SessionScope::Connection, "s1 s1 ! s1 s2 s2"),
            [0, 0, 3, 4, 4]
        );
        assert_eq!(
            sessions(SessionScope::Connection, "s1:a ! s2:a s2:b"),
            [0, 0, 3]
        );
        assert_eq!(sessions(SessionScope::Client, "s1:a ! s2:b s3"), [0, 0, 0]);
    }
}
