//! The arguments of `watch`.

use clap::Args;

#[derive(Debug, Args)]
pub struct WatchArgs {}
