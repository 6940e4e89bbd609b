//! The classes of failed operations.

use serde::{Deserialize, Serialize};

/// The class of an operation's failure. It tells a healthy system's response from a symptom, and has no bearing on safety.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureClass {
    /// The stored data did not allow the operation: a `cas` found another value, a lock was held, or a deletion found nothing.
    Refused,
    /// The system rolled the operation back, because it conflicted with another one or because the client asked for it.
    Aborted,
    /// The client had no connection to a server.
    Unreached,
    /// Any other failure, such as a follower that rejects a write, or a server that is still loading.
    Error,
}

impl FailureClass {
    /// All classes.
    pub const ALL: [FailureClass; 4] = [
        FailureClass::Refused,
        FailureClass::Aborted,
        FailureClass::Unreached,
        FailureClass::Error,
    ];

    /// The name in histories and in the client protocol.
    pub fn as_str(self) -> &'static str {
        match self {
            FailureClass::Refused => "refused",
            FailureClass::Aborted => "aborted",
            FailureClass::Unreached => "unreached",
            FailureClass::Error => "error",
        }
    }

    /// Looks up a class by name.
    pub fn from_name(name: &str) -> Option<FailureClass> {
        let mut all = FailureClass::ALL.into_iter();
        all.find(|class| class.as_str() == name)
    }
}
