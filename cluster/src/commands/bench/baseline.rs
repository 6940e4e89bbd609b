//! Selects the baseline systems for `--compare`.

use super::cluster::System;
use super::etcd::Program;
use crate::backend::common::programs::search_path;
use crate::cli::{Baseline, CompareArgs};
use crate::exit::Failure;

/// Returns the built-in cluster, followed by the requested baselines.
///
/// # Errors
/// A baseline is not installed.
pub fn systems(args: &CompareArgs) -> Result<Vec<System>, Failure> {
    let mut systems = vec![System::Paxosctl];
    if let Some(Baseline::Etcd) = args.compare {
        systems.push(System::Etcd(Program::find(
            args.etcd.as_deref(),
            &search_path(),
        )?));
    }
    Ok(systems)
}
