//! Keeps passwords that are part of the name of a file or a thread out of a saved simulation.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use crate::redact::{self, LogMasker};
use crate::state::Execution;

pub(super) fn has_password(path: &str) -> bool {
    redact::mask(path) != path
}

pub(super) fn remove(
    Execution {
        summary,
        masked_files,
        ..
    }: &mut Execution,
    trace: &Path,
) -> io::Result<()> {
    if !redact::has_passwords() {
        return Ok(());
    }
    for firing in &mut summary.firings {
        firing.thread = redact::mask(&firing.thread);
    }
    let mut withhold = |path: &str, sum: u32| {
        has_password(path)
            .then(|| masked_files.insert(redact::mask(path), sum))
            .is_some()
    };
    summary.programs.retain(|path, sum| {
        summary.commands.values().any(|it| it == path) || !withhold(path, *sum)
    });
    summary
        .files
        .retain(|path, sum| !withhold(path, (*sum).into()));
    summary
        .listings
        .retain(|path, listing| !listing.keys().chain([path]).any(|it| has_password(it)));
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
