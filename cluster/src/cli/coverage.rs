//! The arguments of `coverage`.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Args)]
pub struct CoverageArgs {
    /// Directories of `explore --sim` or `run --sim --coverage`, or their parent; several are merged
    #[arg(required = true, value_name = "DIR")]
    pub dirs: Vec<PathBuf>,
    /// List the functions whose name or file contains this text, in any case
    #[arg(long, value_name = "TEXT")]
    pub function: Option<String>,
    /// List only the functions that were never reached
    #[arg(long)]
    pub never: bool,
    /// Write all functions with a source location to an LCOV tracefile
    #[arg(long, value_name = "FILE", conflicts_with_all = ["function", "never"])]
    pub lcov: Option<PathBuf>,
}
