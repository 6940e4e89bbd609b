//! Type erasure for the tasks of generic clients.

use std::pin::Pin;

/// Hides a future's type, so that Tokio's task code is compiled once per output type instead of once per protocol.
pub fn erased<T>(future: impl Future<Output = T> + 'static) -> Pin<Box<dyn Future<Output = T>>> {
    Box::pin(future)
}
