//! `image`: the container images that are cached.

use crate::cli::ImageTyped;
use crate::exit::{Exit, Failure};

pub(super) fn image(typed: ImageTyped) -> Result<Exit, Failure> {
    match typed {}
}
