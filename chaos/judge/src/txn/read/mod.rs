//! Reads a history of transactions from elsewhere, as [`crate::linear::import()`] does those of operations.

mod build;
mod lines;
mod lists;
mod steps;
mod versions;

use std::io::BufRead;

use super::history::{History, Model};
use crate::linear::ImportError;
use crate::linear::import::recognised;
use build::Builder;

/// Reads the whole of a history, using no more than about `memory_limit` bytes for it.
///
/// # Errors
/// It is no history of such transactions, or needs more memory.
pub fn read(
    mut input: impl BufRead,
    model: Model,
    memory_limit: usize,
) -> Result<History, ImportError> {
    read_any(&mut input, model, memory_limit)
}

/// Not generic, so that it is compiled once, and with this crate's optimisation whatever the caller's is.
fn read_any(
    input: &mut dyn BufRead,
    model: Model,
    memory_limit: usize,
) -> Result<History, ImportError> {
    let (form, input) = recognised(input)?;
    let mut builder = Builder::new(model, form.slack(), memory_limit);
    lines::read(input, form, model, &mut builder)?;
    builder.finish()
}
