//! Evicts the bytes of a refused write from the page cache, before the writer learns of the error.
//!
//! The kernel copies a write into the page cache before it sends the request, and newer kernels leave it there after an error. An
//! eviction waits for each locked page, and the writer may keep its last page locked until the response. A separate thread therefore
//! evicts, and the response is sent once that thread has finished or is blocked. A page that the writer keeps locked is not valid, so
//! nobody can read the refused bytes from it.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Sender, TryRecvError};
use std::sync::{Arc, OnceLock};
use std::thread;

use paxosctl_sim::guest;

/// Bound on the polls of one eviction: about a second. A device of a simulation has no real clock.
const MAX_POLLS: u32 = 10_000;

pub(super) struct Evictor {
    /// Each notice comes with a sender, which the thread drops when the kernel has handled the notice.
    notices: Sender<([u8; 40], Sender<()>)>,
    /// The thread's `stat` file in `/proc`.
    stat: Arc<OnceLock<PathBuf>>,
}

impl Evictor {
    /// Starts the thread, which ends with this value.
    pub fn start(fuse: Arc<File>) -> io::Result<Evictor> {
        let (notices, queue) = mpsc::channel::<([u8; 40], _)>();
        let stat = Arc::new(OnceLock::new());
        let own_stat = Arc::clone(&stat);
        spawn_service("evictor", move || {
            if let Ok(task) = fs::read_link("/proc/thread-self") {
                own_stat.get_or_init(|| Path::new("/proc").join(task).join("stat"));
            }
            for (notice, _pending) in queue {
                // This fails if the kernel has forgotten the file, and its pages with it.
                let _ = (&*fuse).write(&notice);
            }
        })?;
        Ok(Evictor { notices, stat })
    }

    pub fn evict(&self, notice: [u8; 40]) {
        let (pending, done) = mpsc::channel();
        let _ = self.notices.send((notice, pending));
        for _ in 0..MAX_POLLS {
            guest::yield_to_devices();
            if done.try_recv() != Err(TryRecvError::Empty) || self.is_blocked() {
                return;
            }
        }
    }

    /// Whether the thread is in uninterruptible sleep, as in the wait for a page.
    fn is_blocked(&self) -> bool {
        let stat = self
            .stat
            .get()
            .and_then(|path| fs::read_to_string(path).ok());
        stat.is_some_and(|stat| stat.contains(") D "))
    }
}

/// Starts a thread that may wait in the kernel. In a simulation, that is a device.
pub(super) fn spawn_service(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    if guest::is_simulated() {
        guest::spawn_device(work);
        return Ok(());
    }
    thread::Builder::new()
        .name(name.into())
        .spawn(work)
        .map(drop)
}
