//! `watch`: a cluster or a run on a page.

use crate::cli::WatchArgs;
use crate::exit::{Exit, Failure};
use crate::state::Clusters;

pub(super) fn watch(_: Clusters, _: WatchArgs) -> Result<Exit, Failure> {
    Err(Failure::Usage("there is no page yet".to_owned()))
}
