//! `image`: manages the cache of container images.

use std::path::Path;

use indicatif::DecimalBytes;
use paxosctl_hosts::image::{Cache, Listed};
use paxosctl_text::sanitize;

use crate::cli::ImageCommand;
use crate::exit::{Exit, Failure};
use crate::images;
use crate::interrupt::Interrupt;
use crate::output::{note, print, show, wide_columns};

pub(super) fn image(arg: ImageCommand) -> Result<Exit, Failure> {
    match arg {
        ImageCommand::Pull { images } => {
            // Handle Ctrl-C, so that the progress bar is cleared.
            let interrupt = Interrupt::install()?;
            for arg in images {
                let image = images::pull(&arg, Path::new("."))?;
                interrupt.check()?;
                show(&format!("{}\n", sanitize(&image.pinned)))?;
            }
        }
        ImageCommand::List => list(&Cache::of_user()?)?,
        ImageCommand::Remove { images } => {
            let cache = Cache::of_user()?;
            for arg in images {
                for removed in cache.remove(&arg)? {
                    show(&format!(
                        "removed {} {}\n",
                        sanitize(&removed.name),
                        short_digest(&removed)
                    ))?;
                }
            }
        }
    }
    Ok(Exit::Success)
}

fn list(cache: &Cache) -> Result<(), Failure> {
    let images = cache.list()?;
    if images.is_empty() {
        let dir = sanitize(&cache.dir().display().to_string());
        note(&format!(
            "no image is cached in {dir}; `paxosctl image pull NAME` pulls one"
        ));
        return Ok(());
    }
    let rows = images.iter().map(|image| {
        let remark = if image.is_current { "" } else { " (by digest)" };
        vec![
            sanitize(&image.name) + remark,
            short_digest(image),
            DecimalBytes(image.size_bytes).to_string(),
        ]
    });
    print(&wide_columns(&["IMAGE", "DIGEST", "SIZE"], rows))
}

/// `sha256:` and the first 12 digits, as Docker shows them.
fn short_digest(image: &Listed) -> String {
    image.digest.chars().take(19).collect()
}
