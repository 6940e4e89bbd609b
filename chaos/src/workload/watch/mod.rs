//! The `watch` workload, for stores with a change feed: its client protocol and its generator.
//!
//! Each change has its own *revision*, a positive integer. Revisions need not be consecutive. A *watch* delivers the
//! changes of one key or of all keys from a revision on, and a client process has one *stream* that carries its watches.
//!
//! Every poll lists the watches that the stream must have, each with the first revision that it still needs. A client
//! therefore never resumes on its own, a new process continues where its predecessor stopped, and each response can be
//! checked without knowing what became of earlier polls.

mod final_polls;
mod generator;
mod protocol;

pub use final_polls::{FinalPolls, LastAcks};
pub use generator::{WatchGenerator, WatchOptions};
pub use protocol::{Batch, Event, FinalMark, Poll, Snapshot, Watch, record};
pub(crate) use protocol::{Delivery, RecordedPoll};
