//! The evidence of the closing phase: the services that failed at the end of the traffic, and what their retries showed.

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::workload::OpKind;

/// Something that worked earlier in the run, and must work after it. The roll call covers the servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Service {
    /// The writes or the reads of one key. The key is `null` if the workload has none.
    Key { key: Json, is_write: bool },
    /// The deletions of keys or elements.
    Deletion { function: OpKind },
    /// A lock that is provably free.
    Lock { key: Json },
    /// The delivery from a queue in which an element provably waits, or from a partition.
    Delivery { key: Json },
    /// One kind of operation through one client process.
    Client {
        client: String,
        server: Option<String>,
        function: OpKind,
        is_write: bool,
    },
    /// The servers that joined a cluster of one member, without that member.
    Takeover,
}

/// The retries of one service. They ended at the time of the record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retries {
    pub service: Service,
    pub attempts: u64,
    pub has_recovered: bool,
    /// The last error.
    pub error: Option<String>,
}

/// The number of operations in a period, and of those that ended in errors.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorCount {
    pub operations: u64,
    pub errors: u64,
}

/// A load whose error rate stayed high when it was resumed after the run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastingErrors {
    pub client: String,
    pub earlier: ErrorCount,
    /// The second half of the resumed operations.
    pub latest: ErrorCount,
    /// Whether the client may have sent them to a removed server, since it chooses its server and names none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_be_misdirected: bool,
    /// The last error.
    pub error: Option<String>,
}

/// A client process that was replaced, because all its operations had timed out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StuckClient {
    pub client: String,
    pub server: Option<String>,
    /// The invocation of its last operation.
    pub from_us: u64,
    /// The last time at which it was known to be silent, while an answer was due.
    pub to_us: u64,
    /// Whether it was still silent at the end of the run.
    pub is_silent: bool,
}

impl ErrorCount {
    /// The rise of the error rate that counts as a failure.
    pub const MAX_RISE: f64 = 0.2;
    /// A rise is significant if the earlier rate is this many standard errors lower. Chance does that once in 4,000 runs.
    const SIGNIFICANT_Z: f64 = 3.5;

    pub fn rate(self) -> f64 {
        self.errors as f64 / self.operations.max(1) as f64
    }

    /// The count with one more error and one more success (Laplace's rule), since a slow load has only a few operations.
    pub fn smoothed(self) -> ErrorCount {
        ErrorCount {
            operations: self.operations + 2,
            errors: self.errors + 1,
        }
    }

    pub fn exceeds(self, earlier: ErrorCount) -> bool {
        self.rate() >= earlier.rate() + ErrorCount::MAX_RISE
    }

    /// The two-proportion z-test.
    pub(crate) fn differs_significantly(self, earlier: ErrorCount) -> bool {
        let pooled = ErrorCount {
            operations: self.operations + earlier.operations,
            errors: self.errors + earlier.errors,
        };
        let weight = 1.0 / self.operations as f64 + 1.0 / earlier.operations as f64;
        let standard_error = (pooled.rate() * (1.0 - pooled.rate()) * weight).sqrt();
        self.rate() - earlier.rate() >= ErrorCount::SIGNIFICANT_Z * standard_error
    }
}

/// Counts operations by whether each ended in an error.
impl FromIterator<bool> for ErrorCount {
    fn from_iter<I: IntoIterator<Item = bool>>(operations: I) -> ErrorCount {
        let add = |count: ErrorCount, is_error| ErrorCount {
            operations: count.operations + 1,
            errors: count.errors + u64::from(is_error),
        };
        operations.into_iter().fold(ErrorCount::default(), add)
    }
}
