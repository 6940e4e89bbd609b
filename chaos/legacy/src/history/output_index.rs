//! Timestamp index for the output files of programs, which avoids parsing each program's own time format.

pub use paxosctl_engine::history::output_index::{
    IndexEntry, began_us, index_path, read_index, start_time_path, starts_stack_trace,
};
