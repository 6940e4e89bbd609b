//! The kinds of operations that plans can request.
//!
//! The enum of `paxosctl-judge` is released and exhaustive, so the engine has its own. A kind that the judge lacks has a *base* there, under
//! which the checkers know it.

use paxosctl_judge::workloads as judge;
use serde::{Deserialize, Serialize};

/// Generates the enum and its conversions, given the variants that both enums have.
macro_rules! op_kinds {
    ($($kind:ident)*) => {
        /// The kind of an operation. [`judge::OpKind`] describes the variants that it shares.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum OpKind {
            $($kind,)*
            /// Makes a register absent.
            Delete,
            /// Removes an element from a set.
            Remove,
        }

        impl From<judge::OpKind> for OpKind {
            fn from(kind: judge::OpKind) -> OpKind {
                match kind {
                    $(judge::OpKind::$kind => OpKind::$kind,)*
                }
            }
        }

        impl OpKind {
            pub const ALL: [OpKind; 17] = [$(OpKind::$kind,)* OpKind::Delete, OpKind::Remove];

            /// The kind in the checkers' histories.
            pub fn base(self) -> judge::OpKind {
                match self {
                    $(OpKind::$kind => judge::OpKind::$kind,)*
                    OpKind::Delete | OpKind::Remove => judge::OpKind::Write,
                }
            }
        }
    };
}

op_kinds! {
    Read Write Cas Add Append Enqueue Dequeue Echo Generate Transfer Txn Send Poll Acquire Release
}

impl OpKind {
    /// The name used in plans, in histories and in requests to clients.
    pub fn as_str(self) -> &'static str {
        match self {
            OpKind::Delete => "delete",
            OpKind::Remove => "remove",
            _ => self.base().as_str(),
        }
    }

    pub fn from_name(name: &str) -> Option<OpKind> {
        OpKind::ALL.into_iter().find(|kind| kind.as_str() == name)
    }

    /// Whether the operation deletes a key or an element. A client of an earlier release does not know these kinds.
    pub fn is_deletion(self) -> bool {
        matches!(self, OpKind::Delete | OpKind::Remove)
    }

    /// See [`judge::OpKind::returns_value`].
    pub fn returns_value(self) -> bool {
        self.base().returns_value()
    }

    /// See [`judge::OpKind::is_read_only`].
    pub fn is_read_only(self) -> bool {
        self.base().is_read_only()
    }
}
