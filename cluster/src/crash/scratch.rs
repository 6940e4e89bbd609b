//! Scratch directory for testing crash states, on tmpfs if it fits: a database syncs hundreds of files at startup, and
//! none of them needs to be durable.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use nix::sys::statvfs::statvfs;
use paxosctl_engine::plan::Plan;

use crate::state::private_dir;
use crate::{private_fs, redact};

const SHM_DIR: &str = "/dev/shm";
/// Free memory must be this multiple of the required size, to leave space for others.
const HEADROOM_FACTOR: u64 = 4;

/// A directory that is removed when its owning process exits, even if it is killed.
#[derive(Debug)]
pub struct ScratchDir {
    dir: PathBuf,
    /// Removes the directory when its stdin closes.
    remover: Child,
}

impl ScratchDir {
    /// Creates the directory on tmpfs if `bytes` fit comfortably, or else under a new name in `parent`.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn new(bytes: u64, parent: &Path) -> io::Result<ScratchDir> {
        let free =
            statvfs(SHM_DIR).map_or(0, |stats| stats.blocks_available() * stats.fragment_size());
        let create_in = |parent: &Path| private_fs::make_unique_dir(parent, "paxosctl-");
        let fits = bytes.saturating_mul(HEADROOM_FACTOR) <= free;
        let in_memory = fits.then(|| create_in(Path::new(SHM_DIR)).ok()).flatten();
        let dir = in_memory.map_or_else(|| create_in(parent), Ok)?;
        let remover = Command::new("sh")
            .args(["-c", "read -r nothing; rm -rf -- \"$0\""])
            .arg(&dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // Keep Ctrl-C from reaching the remover.
            .process_group(0)
            .spawn()?;
        Ok(ScratchDir { dir, remover })
    }

    /// Creates a directory on disk for the data of a plan's servers: in `parent`, unless the data may hold secrets.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn for_servers(plan: &Plan, parent: &Path) -> io::Result<ScratchDir> {
        let private = redact::needs_private_dir(plan).then(private_dir::root);
        ScratchDir::new(u64::MAX, private.as_deref().unwrap_or(parent))
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        drop(self.remover.stdin.take());
        // Ignore errors: leftover files do no harm.
        let _ = self.remover.wait();
    }
}
