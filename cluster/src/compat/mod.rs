//! The released Rust API of the program.

pub mod cli;
pub mod commands;
