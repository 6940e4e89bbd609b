//! Code shared by the external and Maelstrom backends: load generation, output capture and program lookup.

pub(crate) mod dequeue;
pub(crate) mod final_read_ops;
pub mod installations;
pub(crate) mod load;
pub(crate) mod output_capture;
pub mod output_timestamps;
pub(crate) mod programs;
