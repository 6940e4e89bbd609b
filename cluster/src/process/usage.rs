//! Measures the resources that the processes of a host use, from `/proc`, and the size of its directory.
//!
//! In a simulation the harness's reads take no virtual time, and every value must repeat in a replay. Memory is therefore
//! not measured there, and a file counts with its length, because the kernel decides when a mapped file gets its blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use paxosctl_engine::saved::record::Usage;
use paxosctl_sim::guest::is_simulated;

use super::tree::ProcessTree;

/// Unless its size has a limit, a directory is measured again only after this time for each of its entries.
const PAUSE_PER_ENTRY: Duration = Duration::from_millis(10);
/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// The processes and the directory of a server.
#[derive(Debug)]
pub struct Footprint {
    /// The host's first process, whose descendants are measured.
    pub init: u32,
    /// The harness's own commands in the host, such as probes. They and their descendants are left out.
    pub commands: Vec<u32>,
    pub dir: PathBuf,
}

#[derive(Debug)]
pub struct UsageMeter {
    tree: ProcessTree,
    has_disk_limit: bool,
    /// The last size of each directory, with the time until which it is reused.
    sizes: BTreeMap<PathBuf, (u64, Duration)>,
}

impl UsageMeter {
    pub fn new(has_disk_limit: bool) -> UsageMeter {
        UsageMeter {
            tree: ProcessTree::default(),
            has_disk_limit,
            sizes: BTreeMap::new(),
        }
    }

    /// The usage of each server; `None` if it has no process.
    pub fn measure(&mut self, servers: &[Footprint], now: Duration) -> Vec<Option<Usage>> {
        self.tree.refresh();
        servers
            .iter()
            .map(|server| self.measure_server(server, now))
            .collect()
    }

    fn measure_server(&mut self, server: &Footprint, now: Duration) -> Option<Usage> {
        let roots = [&server.commands[..], &[server.init]].concat();
        let members = self.tree.members(&roots).into_iter();
        let own = members.filter(|&(pid, root)| root == server.init && pid != root);
        let [memory, open_files, threads] = own
            .filter_map(|(pid, _)| process_usage(pid))
            .reduce(|sum, more| std::array::from_fn(|index| Some(sum[index]? + more[index]?)))?;
        Some([
            memory,
            open_files,
            threads,
            self.disk_space(&server.dir, now),
        ])
    }

    fn disk_space(&mut self, dir: &Path, now: Duration) -> Option<u64> {
        if let Some(&(bytes, until)) = self.sizes.get(dir)
            && now < until
            && !self.has_disk_limit
        {
            return Some(bytes);
        }
        let (bytes, entries) = directory_size(dir).ok()?;
        self.sizes
            .insert(dir.to_owned(), (bytes, now + PAUSE_PER_ENTRY * entries));
        Some(bytes)
    }
}

/// The memory, open files and threads of a process; `None` if it has exited.
fn process_usage(pid: u32) -> Option<[Option<u64>; 3]> {
    let status = fs::read(format!("/proc/{pid}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let field = |name: &str| {
        let value = status.lines().find_map(|line| line.strip_prefix(name))?;
        value.split_whitespace().next()
    };
    let number = |name| field(name)?.parse::<u64>().ok();
    if field("State:")? == "Z" {
        return None;
    }
    // Mapped files are left out: their pages are a cache, and several processes share them.
    let memory = (number("RssAnon:")? + number("VmSwap:").unwrap_or(0)) << 10;
    let descriptors = format!("/proc/{pid}/fd");
    let open_files = match fs::read_dir(&descriptors) {
        Ok(entries) => Some(entries.flatten().count() as u64),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            // The descriptors of a non-dumpable process cannot be listed. Since Linux 6.2, their number is the directory's size.
            Some(fs::metadata(&descriptors).ok()?.len()).filter(|count| *count > 0)
        }
        Err(_) => return None,
    };
    Some([
        (!is_simulated()).then_some(memory),
        open_files,
        number("Threads:"),
    ])
}

/// The bytes in the files below a directory, without holes, and the number of its entries. Follows no link.
fn directory_size(root: &Path) -> io::Result<(u64, u32)> {
    let (mut bytes, mut entries) = (0_u64, 0);
    let (mut dirs, mut linked) = (vec![root.to_owned()], BTreeSet::new());
    while let Some(dir) = dirs.pop() {
        for entry in unless_removed(fs::read_dir(dir))?
            .into_iter()
            .flatten()
            .flatten()
        {
            entries += 1;
            let Some(file) = unless_removed(entry.metadata())? else {
                continue;
            };
            if file.is_dir() {
                dirs.push(entry.path());
            } else if file.is_file() && (file.nlink() == 1 || linked.insert(file.ino())) {
                let allocated = if is_simulated() {
                    u64::MAX
                } else {
                    file.blocks() * BLOCK_BYTES
                };
                bytes = bytes.saturating_add(file.len().min(allocated));
            }
        }
    }
    Ok((bytes, entries))
}

/// A server may remove a file while its directory is being measured.
fn unless_removed<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_counts_once_and_without_its_holes() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = |name| dir.path().join(name);
        fs::create_dir(path("wal")).expect("a directory");
        fs::write(path("wal/1"), [7; 100]).expect("a file");
        fs::hard_link(path("wal/1"), path("backup")).expect("a link");
        std::os::unix::fs::symlink("wal", path("current")).expect("a link");
        let sparse = fs::File::create(path("index")).expect("a file");
        sparse.set_len(1 << 30).expect("a hole");
        assert_eq!(directory_size(dir.path()).ok(), Some((100, 5)));
    }
}
