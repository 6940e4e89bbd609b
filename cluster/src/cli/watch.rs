//! The arguments of `watch`.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Default, Args)]
pub struct WatchArgs {
    /// The directory of a saved run, to play it back; or the name of a cluster, needed when several run
    #[arg(value_name = "RUN_DIR|CLUSTER")]
    pub what: Option<PathBuf>,
    /// The port on 127.0.0.1 [default: any that is free]
    #[arg(long, value_name = "N")]
    pub port: Option<u16>,
    /// Print the address instead of opening a browser, as without a display
    #[arg(long)]
    pub no_open: bool,
}
