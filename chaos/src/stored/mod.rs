//! Codecs of stored files, and the only place that parses the project's own text.

pub(crate) mod fault_label;
pub(crate) mod finding;
pub mod operation_error;
pub mod result;
mod result_rows;
pub mod trace;
