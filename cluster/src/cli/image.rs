//! The arguments of `image`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub enum ImageTyped {}
