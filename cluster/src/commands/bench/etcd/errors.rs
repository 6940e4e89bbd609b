//! Counts the requests that etcd rejected, which the throughput alone would hide.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::grpc::CallError;
use crate::sync_util::lock;

/// Number of occurrences of each error response. Clones share the counts.
#[derive(Debug, Clone, Default)]
pub struct Rejections(Arc<Mutex<BTreeMap<String, u64>>>);

impl Rejections {
    /// Records a failed call that will be retried. Connection errors do not count as rejections.
    pub fn record(&self, error: &CallError) {
        if matches!(error, CallError::Grpc { .. }) {
            let mut refused = lock(&self.0);
            *refused.entry(error.to_string()).or_default() += 1;
        }
    }

    /// Returns a summary and resets the counts; `None` if nothing was rejected.
    pub fn take_summary(&self) -> Option<String> {
        let mut refused = lock(&self.0);
        let refused = std::mem::take(&mut *refused);
        let each = refused
            .iter()
            .map(|(response, count)| format!("{count} × {response}"));
        let each: Vec<String> = each.collect();
        (!each.is_empty()).then(|| {
            format!(
                "etcd rejected {} requests, which were retried: {}",
                refused.values().sum::<u64>(),
                each.join(", ")
            )
        })
    }
}
