//! Detects overwritten assertions in ordinary files, which hosts use where they cannot mount an append-only directory.
//!
//! Each file starts as a single line feed. A writer that appends keeps that marker, and any other writer destroys it.
//! Nothing was overwritten if the marker is intact, or if programs opened the file only once.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{File, Permissions};
use std::io::Read;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::{fs, io};

use nix::libc;
use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify};

pub const MARKER: &[u8] = b"\n";

#[derive(Debug, Default)]
pub struct PlainFiles {
    inotify: Option<Inotify>,
    files: BTreeMap<OsString, PlainFile>,
    has_missed_events: bool,
}

#[derive(Debug)]
struct PlainFile {
    path: PathBuf,
    /// The opens by any process, less those that [`PlainFiles::record_own_open`] was told of.
    opens: i64,
}

impl PlainFiles {
    /// Creates a file with the marker, and starts counting its opens.
    pub fn create(&mut self, dir: &Path, name: &str) -> io::Result<()> {
        let flags = InitFlags::IN_CLOEXEC | InitFlags::IN_NONBLOCK;
        let inotify = match &self.inotify {
            Some(inotify) => inotify,
            None => self.inotify.insert(Inotify::init(flags)?),
        };
        inotify.add_watch(dir, AddWatchFlags::IN_OPEN)?;
        let path = dir.join(name);
        File::create_new(&path).and_then(|mut file| io::Write::write_all(&mut file, MARKER))?;
        fs::set_permissions(&path, Permissions::from_mode(0o666))?;
        // The kernel merges identical consecutive events. Those of a second watch separate the directory's.
        inotify.add_watch(&path, AddWatchFlags::IN_OPEN)?;
        // Discards the event of the creation, with which the next would be merged.
        self.count_opens();
        let file = PlainFile { path, opens: 0 };
        self.files.insert(name.into(), file);
        Ok(())
    }

    pub fn record_own_open(&mut self, name: &OsStr) {
        if let Some(file) = self.files.get_mut(name) {
            file.opens -= 1;
        }
    }

    /// The number of times that programs have opened a file. `None` if it is no ordinary file.
    pub fn opens(&mut self, name: &OsStr) -> Option<i64> {
        self.count_opens();
        Some(self.files.get(name)?.opens)
    }

    fn count_opens(&mut self) {
        while let Some(Ok(events)) = self.inotify.as_ref().map(Inotify::read_events) {
            for event in events {
                self.has_missed_events |= event.mask.contains(AddWatchFlags::IN_Q_OVERFLOW);
                if let Some(file) = event.name.and_then(|name| self.files.get_mut(&name)) {
                    file.opens += 1;
                }
            }
        }
    }

    /// Whether a program may have overwritten the lines of another in this file.
    pub fn may_be_overwritten(&mut self, name: &OsStr) -> bool {
        self.count_opens();
        let is_shared = |file: &&mut PlainFile| file.opens > 1 || self.has_missed_events;
        let Some(file) = self.files.get_mut(name).filter(is_shared) else {
            return false;
        };
        let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
        let opened = (File::options().read(true).custom_flags(flags)).open(&file.path);
        file.opens -= i64::from(opened.is_ok());
        let mut start = [0; MARKER.len()];
        let read = opened.and_then(|mut opened| opened.read_exact(&mut start));
        read.is_err() || start != MARKER
    }

    /// Removes the files that no program has used.
    pub fn remove_unused(&self) {
        for file in self.files.values() {
            if fs::symlink_metadata(&file.path).is_ok_and(|it| it.len() <= MARKER.len() as u64) {
                let _ = fs::remove_file(&file.path);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn only_several_writers_that_do_not_all_append_are_suspect() {
        for (appends, is_suspect) in [
            (&[false][..], false),
            (&[true, true, true], false),
            (&[false, false], true),
            (&[true, false], true),
        ] {
            let dir = tempfile::tempdir().expect("a directory");
            let mut files = PlainFiles::default();
            files.create(dir.path(), "out").expect("a file");
            for &append in appends {
                let mut options = File::options();
                options.write(true).append(append).truncate(!append);
                let mut file = options.open(dir.path().join("out")).expect("a file");
                file.write_all(b"{}\n").expect("a write");
            }
            for _ in 0..3 {
                let found = files.may_be_overwritten("out".as_ref());
                assert_eq!(found, is_suspect, "{appends:?}");
            }
        }
    }
}
