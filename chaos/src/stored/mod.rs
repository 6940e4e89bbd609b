//! Codecs of stored files, where a file's form differs from that of the working type.
//!
//! Earlier releases encoded some data in unrelated fields, or stored it only as text. Files keep that form, so that every
//! release reads them. Only these modules know it.

mod exit_status;
mod mount;

pub(crate) mod fault_label;
pub(crate) mod finding;
pub mod operation_error;
pub mod result;
mod result_rows;
pub mod trace;
