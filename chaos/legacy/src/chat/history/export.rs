//! Exports a chat run for other checkers, as appends to a log and reads of its length.

pub use paxosctl_engine::chat::history::export::{lines, write};
