//! Exports a run's history in formats that other tools read: Jepsen's EDN, or JSON lines.

pub use paxosctl_engine::history::export::{Format, Function, Kind, Line, Process, Value};
