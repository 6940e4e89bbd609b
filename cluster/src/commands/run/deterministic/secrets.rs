//! Keeps passwords that are part of a file name out of a saved simulation.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use paxosctl_engine::system::Description;
use paxosctl_sim::Summary;

use crate::program::redact::{self, LogMasker};

pub(super) fn remove(
    description: &Description,
    summary: &mut Summary,
    trace: &Path,
) -> io::Result<()> {
    redact::register(description);
    if !redact::has_passwords() {
        return Ok(());
    }
    let is_clean = |path: &String| redact::mask(path) == *path;
    summary.files.retain(|path, _| is_clean(path));
    summary
        .listings
        .retain(|path, listing| is_clean(path) && listing.keys().all(is_clean));
    let Ok(mut file) = File::options().read(true).write(true).open(trace) else {
        return Ok(());
    };
    let (mut masker, mut buffer, mut offset) = (LogMasker::default(), vec![0; 64 << 10], 0);
    while let length @ 1.. = file.read(&mut buffer)? {
        masker.append(&file, offset, &buffer[..length])?;
        offset += length as u64;
    }
    Ok(())
}
