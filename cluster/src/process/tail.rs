//! Follows growing files line by line, like `tail -f`, with one inotify thread.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::thread::{self, JoinHandle};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify, WatchDescriptor};

use crate::private_fs;

/// A file that is read line by line as it grows.
#[derive(Debug)]
pub struct Tail {
    file: File,
    /// The incomplete last line.
    partial: Vec<u8>,
    /// Read buffer. Reused, because a busy node's file grows many times a second.
    chunk: Vec<u8>,
}

/// Bytes per read.
const CHUNK_BYTES: usize = 256 * 1024;

impl Tail {
    /// # Errors
    /// The file cannot be opened.
    pub fn from_start(path: &Path) -> io::Result<Tail> {
        Ok(Tail {
            file: File::open(path)?,
            partial: Vec::new(),
            chunk: Vec::new(),
        })
    }

    /// Opens a file at its end, and creates it if it is missing.
    ///
    /// # Errors
    /// The file or its directory cannot be made or opened.
    pub fn from_end(path: &Path) -> io::Result<Tail> {
        if let Some(dir) = path.parent() {
            private_fs::make_dir(dir)?;
        }
        let mut file = private_fs::options().read(true).append(true).open(path)?;
        file.seek(SeekFrom::End(0))?;
        Ok(Tail {
            file,
            partial: Vec::new(),
            chunk: Vec::new(),
        })
    }

    /// Calls `each` with every line that was completed since the last call, without its line feed.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read(&mut self, mut each: impl FnMut(&[u8])) -> io::Result<()> {
        self.chunk.resize(CHUNK_BYTES, 0);
        loop {
            let count = self.file.read(&mut self.chunk)?;
            if count == 0 {
                return Ok(());
            }
            let mut rest = &self.chunk[..count];
            while let Some(end) = rest.iter().position(|&byte| byte == b'\n') {
                if self.partial.is_empty() {
                    each(&rest[..end]);
                } else {
                    self.partial.extend_from_slice(&rest[..end]);
                    each(&self.partial);
                    self.partial.clear();
                }
                rest = &rest[end + 1..];
            }
            self.partial.extend_from_slice(rest);
        }
    }
}

/// The last `count` non-blank lines of a text file. Empty if it cannot be read.
pub fn last_lines(path: &Path, count: usize) -> Vec<String> {
    let mut lines = lines_from(path, 0, 64 << 10);
    lines.split_off(lines.len().saturating_sub(count))
}

/// The non-blank lines near the end of a text file, from `offset` on unless the file has become shorter.
pub fn lines_from(path: &Path, offset: u64, max_bytes: u64) -> Vec<String> {
    let read = || -> io::Result<Vec<u8>> {
        let mut file = File::open(path)?;
        let length = file.metadata()?.len();
        let offset = if offset > length { 0 } else { offset };
        file.seek(SeekFrom::Start(
            length.saturating_sub(max_bytes).max(offset),
        ))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    let bytes = read().unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    text.lines()
        .filter(|line| !line.trim().is_empty())
        .map(str::to_owned)
        .collect()
}

/// A request to the watcher's thread.
enum Request<Key> {
    Follow(Key, Tail, Option<WatchDescriptor>),
    /// Read every file, and then drop the sender.
    CatchUp(Sender<()>),
    StopWatching,
}

/// One thread that follows any number of growing files.
#[derive(Debug)]
pub struct FileWatcher<Key> {
    /// `None` once files are read only on demand.
    inotify: Option<Arc<Inotify>>,
    requests: Option<Sender<Request<Key>>>,
    wake: UnixStream,
    thread: Option<JoinHandle<()>>,
}

impl<Key: Clone + Send + 'static> FileWatcher<Key> {
    /// Starts the thread. It calls `lines` with the key and tail of each file that grew, until the watcher is dropped
    /// or `lines` returns false.
    ///
    /// # Errors
    /// The system has no inotify instance left, or this process may open no more files.
    pub fn start(
        mut lines: impl FnMut(&Key, &mut Tail) -> bool + Send + 'static,
    ) -> io::Result<FileWatcher<Key>> {
        let inotify = Inotify::init(InitFlags::IN_CLOEXEC | InitFlags::IN_NONBLOCK)
            .map(Arc::new)
            .map_err(explain_limit)?;
        let watching = inotify.clone();
        let (wake, woken) = UnixStream::pair()?;
        woken.set_nonblocking(true)?;
        let (requests, incoming) = channel();
        let thread = thread::Builder::new()
            .name("watcher".into())
            .spawn(move || {
                if let Err(error) = watch(watching, woken, &incoming, &mut lines) {
                    crate::output::note(&format!(
                        "warning: the nodes' files are no longer watched: {error}"
                    ));
                }
            })?;
        Ok(FileWatcher {
            inotify: Some(inotify),
            requests: Some(requests),
            wake,
            thread: Some(thread),
        })
    }

    /// Follows one more file. Lines already past the tail's position are delivered at once.
    ///
    /// # Errors
    /// The system has no inotify watch left, or the file is gone.
    pub fn follow(&mut self, key: Key, tail: Tail, path: &Path) -> io::Result<()> {
        // Add the watch before the first read, so that no write is missed.
        let watch = (self.inotify.as_ref())
            .map(|inotify| inotify.add_watch(path, AddWatchFlags::IN_MODIFY))
            .transpose()
            .map_err(explain_limit)?;
        self.request(Request::Follow(key, tail, watch));
        Ok(())
    }

    /// Returns once every line that was written before this call has been delivered.
    pub(crate) fn catch_up(&mut self) {
        let (done, is_done) = channel();
        self.request(Request::CatchUp(done));
        let _ = is_done.recv();
    }

    /// Removes the inotify watches, so that a write wakes no thread. Only [`FileWatcher::catch_up`] then reads the files.
    pub fn stop_watching(&mut self) {
        self.inotify = None;
        self.request(Request::StopWatching);
    }

    pub fn is_watching(&self) -> bool {
        self.inotify.is_some()
    }

    fn request(&mut self, request: Request<Key>) {
        // If the thread has exited, nobody is listening either.
        if let Some(requests) = &self.requests
            && requests.send(request).is_ok()
        {
            let _ = self.wake.write_all(b"!");
        }
    }
}

/// Names the inotify limit that was reached. The plain errno would mention open files or disk space.
fn explain_limit(error: Errno) -> io::Error {
    let more = match error {
        // If a file can still be opened, the exhausted limit is inotify's.
        Errno::EMFILE if File::open("/dev/null").is_ok() => "max_user_instances=1024",
        Errno::ENOSPC => "max_user_watches=1048576",
        other => return other.into(),
    };
    io::Error::other(format!(
        "this user's inotify limit is reached; close some programs, or raise it: `sudo sysctl fs.inotify.{more}`"
    ))
}

impl<Key> Drop for FileWatcher<Key> {
    fn drop(&mut self) {
        self.requests = None;
        let _ = self.wake.write_all(b"!");
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn watch<Key>(
    inotify: Arc<Inotify>,
    mut woken: UnixStream,
    incoming: &Receiver<Request<Key>>,
    lines: &mut impl FnMut(&Key, &mut Tail) -> bool,
) -> io::Result<()> {
    let mut inotify = Some(inotify);
    let mut files: Vec<(Key, Tail)> = Vec::new();
    // Watch descriptors are assigned in ascending order, one per file.
    let mut watches = Vec::new();
    loop {
        let fds = inotify.iter().map(AsFd::as_fd).chain([woken.as_fd()]);
        let mut ready = Vec::from_iter(fds.map(|fd| PollFd::new(fd, PollFlags::POLLIN)));
        match poll(&mut ready, PollTimeout::NONE) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(error) => return Err(error.into()),
        }

        let mut scratch = [0; 64];
        while woken.read(&mut scratch).is_ok_and(|count| count > 0) {}
        loop {
            match incoming.try_recv() {
                Ok(Request::CatchUp(_done)) => {
                    if !files.iter_mut().all(|(key, tail)| lines(key, tail)) {
                        return Ok(());
                    }
                }
                Ok(Request::Follow(key, mut tail, watch)) => {
                    if !lines(&key, &mut tail) {
                        return Ok(());
                    }
                    watches.extend(watch);
                    files.push((key, tail));
                }
                Ok(Request::StopWatching) => inotify = None,
                Err(TryRecvError::Empty) => break,
                Err(TryRecvError::Disconnected) => return Ok(()),
            }
        }

        let Some(inotify) = &inotify else {
            continue;
        };
        let events = match inotify.read_events() {
            Ok(events) => events,
            Err(Errno::EAGAIN | Errno::EINTR) => continue,
            Err(error) => return Err(error.into()),
        };
        let overflowed = events
            .iter()
            .any(|event| event.mask.contains(AddWatchFlags::IN_Q_OVERFLOW));
        for (watch, (key, tail)) in watches.iter().zip(&mut files) {
            if (overflowed || events.iter().any(|event| event.wd == *watch)) && !lines(key, tail) {
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use std::fs::OpenOptions;

    use super::*;

    fn append(path: &Path, text: &str) {
        let mut file = OpenOptions::new()
            .append(true)
            .create(true)
            .open(path)
            .expect("open");
        file.write_all(text.as_bytes()).expect("write");
    }

    fn texts(tail: &mut Tail) -> Vec<String> {
        let mut lines = Vec::new();
        tail.read(|line| lines.push(String::from_utf8_lossy(line).into_owned()))
            .expect("read");
        lines
    }

    #[test]
    fn lines_come_when_they_are_complete() {
        let dir = tempfile::tempdir().expect("temp dir");
        let path = dir.path().join("events.jsonl");
        append(&path, "one\ntw");
        let mut tail = Tail::from_start(&path).expect("open");
        assert_eq!(texts(&mut tail), ["one"]);
        append(&path, "o\n\nthree\n");
        assert_eq!(texts(&mut tail), ["two", "", "three"]);
        assert_eq!(texts(&mut tail), [""; 0]);
        append(&path, "four\n");
        assert_eq!(
            texts(&mut Tail::from_end(&path).expect("open")),
            Vec::<String>::new()
        );
    }

    #[test]
    fn the_watcher_sees_old_and_new_lines_of_all_files() {
        let dir = tempfile::tempdir().expect("temp dir");
        let (first, second) = (dir.path().join("a"), dir.path().join("b"));
        append(&first, "a1\n");
        append(&second, "");
        let (sender, seen) = channel();
        let mut watcher = FileWatcher::start(move |key: &&str, tail| {
            for line in texts(tail) {
                let _ = sender.send(format!("{key} {line}"));
            }
            true
        })
        .expect("watcher");
        let next = || seen.recv_timeout(Duration::from_secs(10)).expect("a line");
        watcher
            .follow("first", Tail::from_start(&first).expect("open"), &first)
            .expect("watched");
        assert_eq!(next(), "first a1");
        watcher
            .follow("second", Tail::from_start(&second).expect("open"), &second)
            .expect("watched");
        append(&second, "b1\nb2\n");
        assert_eq!(next(), "second b1");
        assert_eq!(next(), "second b2");
        append(&first, "a2\n");
        assert_eq!(next(), "first a2");
        drop(watcher);
        assert!(seen.recv().is_err(), "the thread exited with the watcher");
    }

    #[test]
    fn the_last_lines_of_a_file() {
        let dir = tempfile::tempdir().expect("temp dir");
        let path = dir.path().join("stderr.log");
        assert_eq!(last_lines(&path, 2), Vec::<String>::new());
        append(&path, "one\ntwo\n\nthree");
        assert_eq!(last_lines(&path, 2), ["two", "three"]);
    }
}
