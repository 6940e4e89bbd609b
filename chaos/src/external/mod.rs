//! Runs of external systems under test: their parsed history, their checks, and their report data.

pub mod check;
pub mod crash;
pub mod export;
pub mod failure;
mod history;
pub mod import;
mod parse;
mod read;
mod run_state;
#[cfg(test)]
pub(crate) mod tests;
mod timeline;

pub use history::OpHistory;
pub use read::read;
pub(crate) use run_state::ExternalRunState;
pub use timeline::timeline;
