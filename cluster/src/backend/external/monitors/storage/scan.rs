//! Finds the files in a directory tree that may hold a server's data.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io::Read;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use nix::libc;
use nix::sys::statvfs::{FsFlags, statvfs};
use nix::unistd::{Whence, lseek};

/// Candidates kept of one scan. Each holds a file descriptor.
const MAX_CANDIDATES: usize = 32;
/// Files of one scan whose contents are looked at.
const MAX_SAMPLED: usize = 512;
/// Bytes read to recognize a log.
const SAMPLE: u64 = 4096;
/// Bytes per read for a checksum.
const CHUNK_BYTES: usize = 256 << 10;
/// So many new empty files, links or subdirectories in one directory are data: the names are what is stored.
const MANY_NAMES: usize = 16;

/// Files that runtimes and supervisors leave beside the data, by extension, by prefix of a path component, and by name.
const CODE_EXTENSIONS: [&str; 3] = ["pyc", "so", "class"];
const INCIDENTAL_EXTENSIONS: [&str; 5] = ["pid", "lock", "lck", "sock", "prom"];
const INCIDENTAL_PREFIXES: [&str; 7] = [
    "hsperfdata_",
    "__pycache__",
    "node-compile-cache",
    ".cache",
    "PostgreSQL.",
    "sem.",
    "erl_crash.",
];
/// The history of a shell, and the index of SQLite's WAL, which also changes on reads.
const INCIDENTAL_SUFFIXES: [&str; 2] = ["_history", "-shm"];
const INCIDENTAL_STEMS: [&str; 9] = [
    "pid",
    "lock",
    "alive",
    "health",
    "healthy",
    "healthcheck",
    "heartbeat",
    "liveness",
    "ready",
];
const LOG_NAMES: [&str; 7] = ["log", "logs", "logfile", "out", "err", "stdout", "stderr"];
const LOG_LEVELS: [&str; 6] = ["trace", "debug", "info", "notice", "warn", "error"];

/// A directory tree outside a server's disk.
#[derive(Debug)]
pub struct Area {
    dir: PathBuf,
    /// Its path for the server.
    seen_as: PathBuf,
    /// Whether a read updates the access time.
    pub tracks_reads: bool,
    /// Whether the server seems to store nowhere else. Files named like logs, locks or health markers are then candidates.
    pub is_only_store: bool,
    /// Whether a restart will show which candidates are read back. A file that looks like a log is then a candidate, unless it
    /// is [followed](Serving::followed).
    pub awaits_restart: bool,
}

impl Area {
    pub fn new(dir: PathBuf, seen_as: PathBuf) -> Area {
        let flags = statvfs(&dir).map(|found| found.flags());
        Area {
            tracks_reads: flags.is_ok_and(|flags| !flags.contains(FsFlags::ST_NOATIME)),
            is_only_store: false,
            awaits_restart: false,
            dir,
            seen_as,
        }
    }
}

/// When a server served: since the run began, except while it was starting.
#[derive(Debug)]
pub struct Serving {
    pub since: SystemTime,
    pub startups: Vec<Range<SystemTime>>,
    /// The files that it had written when it last became ready.
    pub baseline: Fingerprints,
    /// The files that another process than their writer followed, as the server sees them.
    pub followed: BTreeSet<PathBuf>,
}

/// The modification time and the checksum of files, by path.
pub type Fingerprints = BTreeMap<PathBuf, (SystemTime, u32)>;

impl Serving {
    /// All the time since `since`.
    pub fn since(since: SystemTime) -> Serving {
        Serving {
            since,
            startups: Vec::new(),
            baseline: Fingerprints::new(),
            followed: BTreeSet::new(),
        }
    }

    /// Whether a file has new contents under its old modification time. Stores to a dirty mapped page leave that time alone.
    fn has_changed_silently(&self, file: &Path, modified: SystemTime) -> bool {
        self.baseline.get(file).is_some_and(|&(before, sum)| {
            before == modified && checksum(file).is_some_and(|now| now != sum)
        })
    }

    fn contains(&self, time: SystemTime) -> bool {
        time >= self.since && !self.startups.iter().any(|startup| startup.contains(&time))
    }
}

/// A file that may hold data.
#[derive(Debug)]
pub struct Candidate {
    /// As the server sees it.
    pub path: PathBuf,
    pub bytes: u64,
    modified: SystemTime,
    /// Keeps the inode, since a recovery may read the file and remove it. `None` where reads leave no trace.
    handle: Option<File>,
}

impl Candidate {
    /// Whether the file was read since the change that made it a candidate; true if that cannot be known.
    pub fn was_read(&self) -> bool {
        let accessed = |handle: &File| handle.metadata()?.accessed();
        let accessed = self
            .handle
            .as_ref()
            .and_then(|handle| accessed(handle).ok());
        accessed.is_none_or(|accessed| accessed > self.modified)
    }
}

/// A candidate whose contents have not been looked at, with the settings of its [`Area`].
struct Changed {
    candidate: Candidate,
    file: PathBuf,
    tracks_reads: bool,
    is_only_store: bool,
    /// Whether the restart decides, even if the file looks like a log.
    awaits_restart: bool,
}

impl Changed {
    /// Where reads are tracked, a log under an unusual name may stay a candidate: it is not read back.
    fn is_log(&self) -> bool {
        let path = &self.candidate.path;
        (has_log_name(path) || !self.tracks_reads) && is_log(path, sample(&self.file, SAMPLE))
    }
}

/// The largest files that changed while the server served and are not known to be incidental. Unreadable directories
/// are skipped.
pub fn candidates(areas: &[Area], serving: &Serving) -> Vec<Candidate> {
    let mut changed: Vec<Changed> = areas.iter().flat_map(|area| walk(area, serving)).collect();
    // Of equal files the newest are the most likely to be read back.
    changed.sort_by_key(|one| Reverse((one.candidate.bytes, one.candidate.modified)));
    let sampled = changed.into_iter().take(MAX_SAMPLED);
    let (data, logs): (Vec<_>, Vec<_>) =
        sampled.partition(|one| one.is_only_store || !one.is_log());
    let data = data
        .into_iter()
        .chain(logs.into_iter().filter(|log| log.awaits_restart));
    let opened = data.take(MAX_CANDIDATES).map(|one| Candidate {
        handle: open(&one.file, libc::O_PATH).filter(|_| one.tracks_reads),
        ..one.candidate
    });
    opened.collect()
}

/// The fingerprints of the files that changed since a time.
pub fn fingerprints(areas: &[Area], since: SystemTime) -> Fingerprints {
    let serving = Serving::since(since);
    let changed = areas.iter().flat_map(|area| walk(area, &serving));
    let sums = changed.take(MAX_SAMPLED).filter_map(|one| {
        let sum = checksum(&one.file)?;
        Some((one.file, (one.candidate.modified, sum)))
    });
    sums.collect()
}

/// Skips the holes, since a mapped file may be far larger than its data.
fn checksum(file: &Path) -> Option<u32> {
    let file = open(file, libc::O_NOATIME | libc::O_NONBLOCK)?;
    let (mut sum, mut offset, mut chunk) = (0, 0, vec![0; CHUNK_BYTES]);
    while let Ok(data) = lseek(&file, offset, Whence::SeekData)
        && let length @ 1.. = file.read_at(&mut chunk, data as u64).ok()?
    {
        // A mere read can turn a hole or a preallocated extent into zeros.
        let blocks = chunk[..length].chunks(SAMPLE as usize);
        sum = (blocks.filter(|block| **block != [0; SAMPLE as usize][..block.len()]))
            .fold(sum, crc32c::crc32c_append);
        offset = data + length as libc::off_t;
    }
    Some(sum)
}

/// Follows no link and stays on one file system.
fn walk(area: &Area, serving: &Serving) -> Vec<Changed> {
    let Ok(device) = fs::symlink_metadata(&area.dir).map(|dir| dir.dev()) else {
        return Vec::new();
    };
    let mut changed = Vec::new();
    let mut open = vec![(area.dir.clone(), area.seen_as.clone())];
    while let Some((dir, seen_as)) = open.pop() {
        let mut names = Vec::new();
        for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
            let name = entry.file_name();
            let on_device = |found: &Metadata| found.dev() == device;
            let Some(found) = entry.metadata().ok().filter(on_device) else {
                continue;
            };
            if is_incidental(&name.to_string_lossy(), found.is_dir(), area.is_only_store) {
                continue;
            }
            if found.is_dir() {
                open.push((entry.path(), seen_as.join(&name)));
            }
            let modified = found.modified().ok().filter(|&time| {
                serving.contains(time) || serving.has_changed_silently(&entry.path(), time)
            });
            let is_stored = found.is_file() || found.is_symlink() || found.is_dir();
            let Some(modified) = modified.filter(|_| is_stored) else {
                continue;
            };
            let has_contents = found.is_file() && found.len() > 0;
            let list = if has_contents {
                &mut changed
            } else {
                &mut names
            };
            let is_followed = serving.followed.contains(&seen_as.join(&name));
            list.push(Changed {
                candidate: Candidate {
                    path: seen_as.join(name),
                    bytes: found.len(),
                    modified,
                    handle: None,
                },
                file: entry.path(),
                // Looking up a name leaves no trace.
                tracks_reads: area.tracks_reads && has_contents,
                is_only_store: area.is_only_store,
                awaits_restart: area.awaits_restart
                    && area.tracks_reads
                    && has_contents
                    && !is_followed,
            });
        }
        if names.len() >= MANY_NAMES {
            changed.extend(names.pop());
        }
    }
    changed
}

fn is_incidental(name: &str, is_dir: bool, is_only_store: bool) -> bool {
    let mut prefixes = INCIDENTAL_PREFIXES.iter();
    if prefixes.any(|prefix| name.starts_with(prefix)) {
        return true;
    }
    let name = name.trim_start_matches('.').to_lowercase();
    let (stem, extension) = name.rsplit_once('.').unwrap_or((&name, ""));
    let is_marker = INCIDENTAL_EXTENSIONS.contains(&extension) || INCIDENTAL_STEMS.contains(&stem);
    !is_dir
        && (CODE_EXTENSIONS.contains(&extension)
            || INCIDENTAL_SUFFIXES
                .iter()
                .any(|suffix| name.ends_with(suffix))
            || (is_marker && !is_only_store))
}

fn has_log_name(path: &Path) -> bool {
    let path = path.to_string_lossy().to_lowercase();
    let mut words = path.split(|c: char| !c.is_ascii_alphabetic());
    words.any(|word| LOG_NAMES.contains(&word))
}

/// Whether a file with these first bytes is a diagnostic log. Its name does not tell: many write-ahead logs are called
/// `*.log`.
fn is_log(path: &Path, sample: Option<Vec<u8>>) -> bool {
    let is_in_var_log = path.starts_with("/var/log") && path.to_string_lossy().contains(".log");
    let Some(sample) = sample else {
        return is_in_var_log;
    };
    if sample.contains(&0) {
        return false;
    }
    let sample = String::from_utf8_lossy(&sample).to_lowercase();
    let marked = sample.lines().filter(|line| is_log_line(line)).count();
    // Banners and stack traces have no marks.
    is_in_var_log || (marked > 0 && marked * 4 >= sample.lines().count())
}

/// Whether a line in lower case has a time of day or a log level.
fn is_log_line(line: &str) -> bool {
    let is_time = |bytes: &[u8]| {
        let mut bytes = bytes.iter().zip(b"00:00:00");
        bytes.all(|(byte, like)| byte == like || (*like == b'0' && byte.is_ascii_digit()))
    };
    let mut words = line.split(|c: char| !c.is_ascii_alphabetic());
    line.as_bytes().windows(8).any(is_time) || words.any(|word| LOG_LEVELS.contains(&word))
}

/// The first bytes of a file, read without changing its access time. Only the owner may do that.
fn sample(file: &Path, length: u64) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let file = open(file, libc::O_NOATIME | libc::O_NONBLOCK)?;
    file.take(length).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

fn open(file: &Path, flags: i32) -> Option<File> {
    let mut options = File::options();
    options.read(true).custom_flags(flags | libc::O_NOFOLLOW);
    options.open(file).ok()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn write_ahead_logs_are_told_from_diagnostic_logs() {
        for (path, contents, expected) in [
            (
                "/tmp/redis.log",
                "7:M 01 Jan 2025 10:00:01.123 * Ready\n",
                true,
            ),
            ("/opt/kv/logs/gc.0", "[0.004s][info][gc] Using G1\n", true),
            ("/var/log/kv.log", "request 1\n", true),
            ("/tmp/log", "/k1 5\n/k2 6\n", false),
            ("/db/000003.log", "\u{1}\0\0info 10:00:01", false),
            (
                "/var/log/kv/appendonly.aof",
                "*2\r\n$6\r\nSELECT\r\n",
                false,
            ),
            ("/db/events.jsonl", "{\"at\": \"10:00:01\"}\n", false),
        ] {
            let file = Path::new(path);
            let found = has_log_name(file) && is_log(file, Some(contents.into()));
            assert_eq!(found, expected, "{path}");
        }
    }

    #[test]
    fn candidates_are_the_data_written_while_serving() {
        let dir = tempfile::tempdir().expect("a directory");
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let write = |name: &str, contents: &str, seconds| {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
            fs::write(&path, contents).expect("a file");
            let file = File::options().write(true).open(path).expect("the file");
            file.set_modified(at(seconds)).expect("a time");
        };
        write("db/wal", "data", 150);
        write("db/term", "7", 350);
        write("before-the-run", "x", 50);
        write("generated.conf", "x", 250);
        write("kv.pid", "7", 150);
        write("reference.db-shm", "index", 150);
        write("hsperfdata_kv/7", "x", 150);
        write("marker", "", 150);
        for name in 0..MANY_NAMES {
            write(&format!("set/{name}"), "", 150);
        }
        let serving = Serving {
            startups: vec![at(200)..at(300)],
            ..Serving::since(at(100))
        };
        let found = candidates(&[Area::new(dir.path().into(), "/x".into())], &serving);
        let paths: Vec<&Path> = found.iter().map(|file| file.path.as_path()).collect();
        assert_eq!(paths[..2], ["/x/db/wal", "/x/db/term"].map(Path::new));
        assert!(
            paths.len() == 3 && paths[2].starts_with("/x/set"),
            "{paths:?}"
        );
    }

    #[test]
    fn a_checksum_covers_all_data_of_a_sparse_file_and_no_zeros() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let sum_after = |bytes: &[u8], offset| {
            (file.as_file().write_all_at(bytes, offset)).expect("a write");
            checksum(file.path()).expect("a checksum")
        };
        let first = sum_after(b"a", 1 << 36);
        assert_eq!(sum_after(&[0; 100], 1 << 20), first);
        assert_ne!(sum_after(b"b", 1 << 30), first);
    }

    #[test]
    fn the_only_store_may_have_any_name_and_consist_of_directories() {
        let dir = tempfile::tempdir().expect("a directory");
        fs::write(dir.path().join("health.db"), "data").expect("a file");
        for name in 0..MANY_NAMES {
            fs::create_dir_all(dir.path().join(format!("set/{name}"))).expect("a directory");
        }
        let serving = Serving::since(SystemTime::UNIX_EPOCH);
        for is_only_store in [false, true] {
            let area = Area {
                is_only_store,
                ..Area::new(dir.path().into(), "/x".into())
            };
            let found = candidates(&[area], &serving);
            let has = |path| found.iter().any(|file| file.path.starts_with(path));
            assert_eq!((has("/x/health.db"), has("/x/set")), (is_only_store, true));
        }
    }
}
