//! Tracks whether the `answer` pointer of the HTTP client has matched. No single process can decide that it never does, so each
//! reports its evidence in the field `answer_pointer` of its responses, and the backend combines the reports.

use std::sync::{Arc, Mutex};

use paxosctl_engine::saved::record::UnmatchedAnswer;
use serde::{Deserialize, Serialize};

use crate::sync_util::lock;

/// The result of applying the pointer to the body of a successful read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum PointerResult {
    Matched,
    Unmatched(UnmatchedAnswer),
}

/// The strongest result so far. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct PointerEvidence(Arc<Mutex<Option<PointerResult>>>);

impl PointerEvidence {
    /// A match outweighs all other results. Of the bodies, the longest is the most likely to show where the value is.
    pub fn add(&self, result: Option<PointerResult>) {
        let mut strongest = lock(&self.0);
        let results = result.into_iter().chain(strongest.take());
        *strongest = results.max_by_key(|result| match result {
            PointerResult::Matched => usize::MAX,
            PointerResult::Unmatched(unmatched) => unmatched.body.len(),
        });
    }

    pub fn take(&self) -> Option<PointerResult> {
        lock(&self.0).take()
    }

    /// `None` if the pointer has matched, or was never applied.
    pub fn unmatched(&self) -> Option<UnmatchedAnswer> {
        match lock(&self.0).as_ref()? {
            PointerResult::Matched => None,
            PointerResult::Unmatched(unmatched) => Some(unmatched.clone()),
        }
    }
}
