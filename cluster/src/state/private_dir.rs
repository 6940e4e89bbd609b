//! The private directory of a run with secrets: the boundary between its servers and the directory that is saved.
//!
//! The servers work here, so a kill leaves no secret in the saved directory. Afterwards [`PrivateDir::publish`] moves in
//! what a search shows to hold none. The rest stays, unchanged and complete, and the saved run has its path.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::errno::Errno;
use nix::unistd::{Whence, lseek};
use paxosctl_engine::under_test::format_file_list;
use serde::{Deserialize, Serialize};

use super::packed::is_packed;
use super::{NODES_DIR, home, tree};
use crate::output::note;
use crate::process::is_in_use;
use crate::{private_fs, redact};

/// The file in a saved run that names its private directory.
const POINTER_FILE: &str = "private.json";
const PREFIX: &str = "paxosctl-private-";
/// A file is searched in chunks that fit the processor's cache, and overlap so that no secret is split.
const CHUNK_BYTES: usize = 128 << 10;
const OVERLAP_BYTES: usize = 1 << 10;
const MAX_LISTED_FILES: usize = 10;

/// Whether an output directory contains `.paxosctl`, as `--out .` does.
static IS_HOME_SAVED: AtomicBool = AtomicBool::new(false);

/// Keeps private directories out of an output directory.
pub(super) fn exclude(output: &Path) {
    if let (Ok(output), Ok(work_dir)) = (output.canonicalize(), std::env::current_dir()) {
        IS_HOME_SAVED.fetch_or(work_dir.join(home()).starts_with(output), Ordering::Relaxed);
    }
}

/// The parent of private directories.
pub(crate) fn root() -> PathBuf {
    let root = home().join("private");
    if IS_HOME_SAVED.load(Ordering::Relaxed) || private_fs::make_dir(&root).is_err() {
        return std::env::temp_dir();
    }
    root
}

#[derive(Debug, Serialize, Deserialize)]
struct Pointer {
    private_dir: PathBuf,
    /// The run for which it was created. A copy of that run does not own it.
    run: PathBuf,
}

impl Pointer {
    fn read(run: &Path) -> Option<Pointer> {
        let pointer: Pointer =
            serde_json::from_slice(&fs::read(run.join(POINTER_FILE)).ok()?).ok()?;
        let is_private = pointer
            .private_dir
            .file_name()?
            .to_str()?
            .starts_with(PREFIX);
        (is_private && pointer.private_dir.is_dir()).then_some(pointer)
    }
}

/// Deletes the private directory of a run that is being deleted.
pub(super) fn remove(run: &Path) -> io::Result<()> {
    let own =
        Pointer::read(run).filter(|pointer| run.canonicalize().is_ok_and(|run| run == pointer.run));
    own.map_or(Ok(()), |pointer| {
        paxosctl_hosts::remove_all(&pointer.private_dir)
    })
}

/// It has the layout of a run's directory, and is published at the latest when it is dropped.
#[derive(Debug)]
pub(super) struct PrivateDir {
    pub path: PathBuf,
    run: PathBuf,
    published: OnceLock<Option<String>>,
}

impl PrivateDir {
    /// The directory that a run has already, or else a new one if it `is_needed`.
    pub fn of(run: &Path, is_needed: bool) -> io::Result<Option<PrivateDir>> {
        let run = run.canonicalize()?;
        let path = match Pointer::read(&run) {
            Some(pointer) => pointer.private_dir,
            None if is_needed => {
                let private_dir = private_fs::make_unique_dir(&root(), PREFIX)?.canonicalize()?;
                let pointer = Pointer {
                    private_dir,
                    run: run.clone(),
                };
                private_fs::write(&run.join(POINTER_FILE), serde_json::to_vec(&pointer)?)?;
                pointer.private_dir
            }
            None => return Ok(None),
        };
        Ok(Some(PrivateDir {
            path,
            run,
            published: OnceLock::new(),
        }))
    }

    /// Moves all that holds no secret into the saved directory, once. Returns a note on the rest.
    pub fn publish(&self) -> Option<String> {
        let path = self.path.display();
        let describe = || match self.move_in() {
            Ok(files) if files.is_empty() => None,
            Ok(files) => Some(format!(
                "these files contain a secret or cannot be searched for one, so they are not saved with the run, but kept in {path}: {}",
                paxosctl_text::sanitize(&format_file_list(&files, MAX_LISTED_FILES))
            )),
            Err(error) => Some(format!("the servers' files remain in {path}: {error}")),
        };
        self.published.get_or_init(describe).clone()
    }

    /// Returns the masked names of the files that stay.
    fn move_in(&self) -> io::Result<Vec<String>> {
        let nodes = self.path.join(NODES_DIR);
        // A cluster that is kept goes on working here.
        if is_in_use(&nodes).unwrap_or(false) {
            return symlink(&nodes, self.run.join(NODES_DIR)).map(|()| Vec::new());
        }
        let (disks, mut withheld) = (self.path.join("disks"), Vec::new());
        let parts = [&self.path, &disks]
            .into_iter()
            .flat_map(fs::read_dir)
            .flatten();
        for from in Vec::from_iter(
            parts
                .flatten()
                .map(|entry| entry.path())
                .filter(|path| *path != disks),
        ) {
            let to = self
                .run
                .join(from.strip_prefix(&self.path).unwrap_or(&from));
            // paxosctl's own files are the trace, and those of the nodes down to `nodes/NODE/FILE`.
            let own_levels = if from == nodes {
                3
            } else {
                from.is_file().into()
            };
            let mut found = search(&from, own_levels);
            found.sort();
            if found.is_empty() {
                tree::rename(&from, &to)?;
            } else if from == nodes && !to.exists() {
                // A part of a recording or of a crash state would be of no use.
                tree::link_except(&from, &to, &found)?;
            }
            withheld.extend(found);
        }
        let _ = fs::remove_dir(disks);
        if fs::remove_dir(&self.path).is_ok() {
            fs::remove_file(self.run.join(POINTER_FILE))?;
        }
        let names = withheld
            .iter()
            .flat_map(|file| file.strip_prefix(&self.path));
        Ok(names
            .map(|name| redact::mask(&name.to_string_lossy()))
            .collect())
    }
}

impl Drop for PrivateDir {
    fn drop(&mut self) {
        if self.published.get().is_none() {
            self.publish()
                .inspect(|text| note(&format!("note: {text}")));
        }
    }
}

/// The entries at or below a path that have a secret in their name or content, or cannot be searched. In the first
/// `own_levels`, paxosctl chose the names and masked the texts, and a short secret is a coincidence.
fn search(path: &Path, own_levels: u32) -> Vec<PathBuf> {
    let is_data = own_levels == 0;
    let is_secret =
        |name: &Path| is_data && redact::has_secret(name.as_os_str().as_encoded_bytes(), true);
    let mut found = Vec::new();
    let mut is_withheld = || -> io::Result<bool> {
        let metadata = path.symlink_metadata()?;
        let kind = metadata.file_type();
        if is_secret(path.file_name().unwrap_or_default().as_ref()) {
            return Ok(true);
        } else if kind.is_symlink() {
            return Ok(is_secret(&path.read_link()?));
        } else if !kind.is_dir() {
            // An unreadable file holds no secret if it is empty, as the whiteout of overlayfs is.
            return Ok(kind.is_file()
                && metadata.len() > 0
                && may_have_secret(&File::open(path)?, is_data)?);
        }
        for entry in fs::read_dir(path)? {
            found.extend(search(&entry?.path(), own_levels.saturating_sub(1)));
        }
        Ok(false)
    };
    // It also leaves such a directory.
    if is_withheld().unwrap_or_else(|_| fs::remove_dir(path).is_err()) {
        found.push(path.to_owned());
    }
    found
}

/// Whether a file has a secret, or data that would hide one. Skips holes, which make up most of a preallocated log.
fn may_have_secret(file: &File, includes_short: bool) -> io::Result<bool> {
    let (mut chunk, mut offset) = (vec![0; CHUNK_BYTES], 0);
    loop {
        offset = match lseek(file, offset, Whence::SeekData) {
            Err(Errno::ENXIO) => return Ok(false),
            start => start?,
        };
        let length = file.read_at(&mut chunk, offset as u64)?;
        let data = &chunk[..length];
        if redact::has_secret(data, includes_short)
            || (redact::has_secrets() && is_packed(data, offset == 0))
        {
            return Ok(true);
        }
        // A short chunk is the last.
        offset += if length == CHUNK_BYTES {
            length - OVERLAP_BYTES
        } else {
            length.max(1)
        } as i64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_found_across_chunks_and_after_a_hole() {
        redact::register(&redact::tests::system_with_secret("split-by-a-chunk"));
        let offsets = (CHUNK_BYTES - 20..=CHUNK_BYTES).chain([0, 1 << 32]);
        for offset in offsets.map(|offset| offset as u64) {
            let file = tempfile::tempfile().expect("a file");
            file.write_all_at(&vec![b'-'; 2 * CHUNK_BYTES], 0)
                .expect("written");
            assert!(!may_have_secret(&file, true).expect("read"));
            file.write_all_at(b"split-by-a-chunk", offset)
                .expect("written");
            assert!(may_have_secret(&file, true).expect("read"), "{offset}");
        }
    }
}
