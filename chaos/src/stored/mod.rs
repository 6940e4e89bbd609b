//! Codecs of stored files, where a file's form differs from that of the working type.
//!
//! Earlier releases encoded some data in unrelated fields, or stored it only as text. Files keep that form, so that every
//! release reads them. Only these modules know it.

pub mod description;
mod exit_status;
pub mod history;
pub mod load;
mod mount;
pub mod plan;
pub mod selector;
pub mod trigger;

pub(crate) mod fault_label;
pub(crate) mod finding;
pub mod operation_error;
pub mod result;
mod result_rows;
pub mod trace;
