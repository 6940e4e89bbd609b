//! Follows the commands' files through a round of checks, and gives a retry the files of the load and of earlier checks as its first attempt found them.
//!
//! The kernel does not tell an ordinary user which process changed a file. Unless a node or a background process can write
//! there, every change is a check's. Otherwise a file that changed between two attempts, or only grew, is left alone.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::junit::Report;
use super::round::Purpose;
use super::snapshot::{Contents, Listing, Version, remove};
use crate::backend::external::commands::workspace::StateDir;
use crate::private_fs;

/// The memory for the files from before the load. Most of those never change, and so need no copy.
const INITIAL_BYTES: u64 = 8 << 20;
/// The memory for the load's files.
const LOAD_BYTES: u64 = 128 << 20;

#[derive(Debug, Default)]
pub(super) struct Files {
    dirs: Vec<StateDir>,
    contents: Contents,
    /// The listing from before the load, once that has begun.
    initial: Option<Listing>,
    /// The listing from the latest start or end of an attempt.
    latest: Listing,
    /// The entries that were created or changed while the load ran.
    of_load: BTreeSet<PathBuf>,
    /// The entries that the attempts of this round have created or changed. A later check takes them as input, like the load's.
    of_checks: BTreeSet<PathBuf>,
    has_other_writers: bool,
    /// The entries that changed between two attempts.
    of_others: BTreeSet<PathBuf>,
    /// The entries of the load and of earlier checks before each check's first attempt, by the check's index.
    baselines: BTreeMap<usize, Listing>,
    /// The entries that the attempts of each check have created.
    created: BTreeMap<usize, Created>,
    /// The directory of a node that runs both a check and the load, with its listing before the check's first attempt.
    node_dirs: BTreeMap<usize, (PathBuf, Listing)>,
    /// The entries that were restored for a check, and that its next attempt did not change again.
    unattributed: BTreeMap<usize, BTreeSet<PathBuf>>,
}

/// The entries that the attempts of one check have created.
#[derive(Debug, Default)]
struct Created {
    paths: BTreeSet<PathBuf>,
    /// Their size after its first attempt.
    first_bytes: Option<u64>,
    was_removed: bool,
}

impl Created {
    fn bytes(&self, listing: &Listing) -> u64 {
        let lengths = self
            .paths
            .iter()
            .filter_map(|path| listing.entries.get(path)?.length());
        lengths.sum()
    }
}

impl Files {
    /// Saves the state before the load. Later calls do nothing.
    pub fn save_initial(&mut self, dirs: Vec<StateDir>) {
        if self.initial.is_none() {
            self.dirs = dirs;
            self.latest = self.list();
            self.contents.save(&self.latest, INITIAL_BYTES);
            self.initial = Some(self.latest.clone());
        }
    }

    /// `has_other_writers` says whether processes other than the checks may write the files.
    pub fn begin_round(&mut self, dirs: Vec<StateDir>, has_other_writers: bool) {
        (self.dirs, self.has_other_writers) = (dirs, has_other_writers);
        let now = self.list();
        self.of_load.extend(paths(now.difference(&self.latest)));
        self.latest = now;
        self.of_checks.clear();
        self.baselines.clear();
        self.created.clear();
        self.node_dirs.clear();
        self.unattributed.clear();
    }

    /// Saves the load's files before a check's first attempt, and restores them before a later one.
    ///
    /// # Errors
    /// Describes a file that cannot be restored.
    pub fn begin_attempt(&mut self, check: usize, may_be_retried: bool) -> Result<(), String> {
        if self.has_other_writers {
            let now = self.list();
            self.of_others.extend(paths(self.latest.difference(&now)));
            self.latest = now;
        }
        let Some(baseline) = self.baselines.get(&check) else {
            let mut baseline = Listing::default();
            if may_be_retried {
                let current =
                    |path| Some((PathBuf::clone(path), self.latest.entries.get(path)?.clone()));
                baseline.entries = self
                    .of_load
                    .union(&self.of_checks)
                    .filter_map(current)
                    .collect();
            }
            self.contents.save(&baseline, LOAD_BYTES);
            self.baselines.insert(check, baseline);
            return Ok(());
        };
        let mut restored = Vec::new();
        for (path, version) in baseline.difference(&self.latest) {
            let is_left = self.has_other_writers
                && (self.of_others.contains(path) || self.contents.is_prefix(path, version));
            if !is_left && let Some((dir, relative)) = self.locate(path) {
                let written = self.contents.write(path, version, &dir.view, relative);
                written.map_err(|error| {
                    format!(
                        "{} cannot be restored for a retry: {error}",
                        relative.display()
                    )
                })?;
                restored.push(path.clone());
            }
        }
        if !restored.is_empty() {
            self.latest = self.list();
            self.unattributed.entry(check).or_default().extend(restored);
        }
        Ok(())
    }

    /// Removes what the earlier attempts of a check have created, so that neither a leftover causes its failure nor a cursor its success.
    ///
    /// Files that have grown until a success may hold what the check has consumed from the system, and stay. So do all files if
    /// another process may have created them.
    pub fn remove_created(&mut self, check: usize, purpose: Purpose) {
        let Some(created) = self.created.get_mut(&check) else {
            return;
        };
        let has_grown =
            !created.was_removed && Some(created.bytes(&self.latest)) > created.first_bytes;
        if self.has_other_writers || (purpose == Purpose::Confirmation && has_grown) {
            return;
        }
        created.was_removed = true;
        let created = std::mem::take(&mut created.paths);
        // Another check may have replaced a directory by a link, which a listing does not follow.
        for path in created
            .iter()
            .filter(|path| self.latest.entries.contains_key(*path))
        {
            // A layer also gains an entry when a command changes one of the user's files, or writes into one of the user's directories.
            if let Some((dir, relative)) = self.locate(path)
                && dir
                    .lower
                    .as_ref()
                    .is_none_or(|lower| !lower.join(relative).exists())
            {
                let _ = remove(&dir.view.join(relative));
            }
        }
        self.latest = self.list();
    }

    /// Returns the JUnit report that the attempt has written.
    pub fn end_attempt(&mut self, check: usize) -> Report {
        let now = self.list();
        let before = std::mem::replace(&mut self.latest, now);
        if let Some(restored) = self.unattributed.get_mut(&check) {
            restored.retain(|path| before.entries.get(path) == self.latest.entries.get(path));
        }
        let changed = Vec::from_iter(paths(self.latest.difference(&before)));
        self.of_checks.extend(changed.iter().cloned());
        let new = changed
            .into_iter()
            .filter(|path| !before.entries.contains_key(path));
        let created = self.created.entry(check).or_default();
        created.paths.extend(new);
        created.first_bytes = created.first_bytes.or(Some(created.bytes(&self.latest)));
        Report::read(&self.latest, &before)
    }

    /// Lists a node's directory before a check's first attempt. The load's files are mixed with the system's there, and are not restored.
    pub fn watch_node(&mut self, check: usize, dir: PathBuf) {
        let listing = || (dir.clone(), Listing::of([dir]));
        self.node_dirs.entry(check).or_insert_with(listing);
    }

    /// A file of the watched node that was removed or shortened since the check's first attempt began.
    pub fn erased_node_file(&self, check: usize) -> Option<&Path> {
        let (dir, before) = self.node_dirs.get(&check)?;
        let now = Listing::of([dir.clone()]);
        let length = |path: &Path| now.entries.get(path).and_then(Version::length);
        let (path, _) =
            (before.entries.iter()).find(|(path, version)| length(path) < version.length())?;
        path.strip_prefix(dir).ok()
    }

    /// A restored file whose change may have been another process's, so that the check may fail for the lack of that change.
    pub fn doubtful_restoration(&self, check: usize) -> Option<&Path> {
        if !self.has_other_writers {
            return None;
        }
        let (_, relative) = self.locate(self.unattributed.get(&check)?.first()?)?;
        Some(relative)
    }

    /// The entries from before the load.
    pub fn initial(&self) -> Listing {
        self.initial.clone().unwrap_or_default()
    }

    /// The entries from before the load, and empty files in place of those that it has created.
    pub fn initial_with_empty_files(&self, check: usize) -> Listing {
        let mut listing = self.initial();
        for path in &self.of_load {
            let mut listings = self.baselines.get(&check).into_iter().chain([&self.latest]);
            if let Some(version) = listings.find_map(|own| own.entries.get(path)) {
                listing
                    .entries
                    .entry(path.clone())
                    .or_insert(version.emptied());
            }
        }
        listing
    }

    /// Copies the listed entries to the places below `twin` that correspond to those below `root`. An entry that cannot be
    /// copied is omitted.
    pub fn copy(&self, listing: &Listing, root: &Path, twin: &Path) {
        for dir in &self.dirs {
            let copy = dir
                .stored
                .strip_prefix(root)
                .map(|stored| twin.join(stored));
            let Some(copy) = copy.ok().filter(|copy| private_fs::make_dir(copy).is_ok()) else {
                continue;
            };
            for (path, version) in &listing.entries {
                if let Ok(relative) = path.strip_prefix(&dir.written) {
                    let _ = self.contents.write(path, version, &copy, relative);
                }
            }
        }
    }

    fn list(&self) -> Listing {
        Listing::of(self.dirs.iter().map(|dir| dir.written.clone()))
    }

    /// The directory of a listed entry, and the entry's path in it.
    fn locate<'a>(&self, path: &'a Path) -> Option<(&StateDir, &'a Path)> {
        let mut dirs = self.dirs.iter();
        dirs.find_map(|dir| Some((dir, path.strip_prefix(&dir.written).ok()?)))
    }
}

fn paths<'a, T>(entries: impl Iterator<Item = (&'a PathBuf, T)>) -> impl Iterator<Item = PathBuf> {
    entries.map(|(path, _)| path.clone())
}
