//! Lists the files that commands have written, and keeps their contents so that they can be written again.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Bounds the time of a listing.
const MAX_ENTRIES: usize = 200_000;
/// The part of a budget that each file takes besides its contents, which stands for the time to open it.
const FILE_OVERHEAD_BYTES: u64 = 8 << 10;

/// The version of a directory entry. A restored entry has its former version.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    Directory {
        mode: u32,
    },
    Link(PathBuf),
    File {
        length: u64,
        modified: SystemTime,
        mode: u32,
    },
}

impl Version {
    /// `None` for a missing entry, and for a socket, pipe or device.
    fn of(path: &Path) -> Option<Version> {
        Version::from_metadata(path, &fs::symlink_metadata(path).ok()?)
    }

    fn from_metadata(path: &Path, metadata: &Metadata) -> Option<Version> {
        let (length, mode) = (metadata.len(), metadata.permissions().mode());
        if metadata.is_dir() {
            Some(Version::Directory { mode })
        } else if metadata.is_symlink() {
            fs::read_link(path).ok().map(Version::Link)
        } else {
            let modified = metadata.modified().ok()?;
            metadata.is_file().then_some(Version::File {
                length,
                modified,
                mode,
            })
        }
    }

    /// The same entry without a file's contents.
    pub fn emptied(&self) -> Version {
        let mut version = self.clone();
        if let Version::File { length, .. } = &mut version {
            *length = 0;
        }
        version
    }

    /// The length of a regular file.
    pub fn length(&self) -> Option<u64> {
        match self {
            Version::File { length, .. } => Some(*length),
            _ => None,
        }
    }
}

/// The entries below some directories at one moment. A directory precedes its entries.
#[derive(Debug, Clone, Default)]
pub struct Listing {
    pub entries: BTreeMap<PathBuf, Version>,
    pub taken_at: Option<SystemTime>,
}

impl Listing {
    pub fn of(dirs: impl IntoIterator<Item = PathBuf>) -> Listing {
        let (mut entries, mut open) = (Vec::new(), VecDeque::from_iter(dirs));
        while let Some(dir) = open.pop_front() {
            let device = fs::metadata(&dir).map(|own| own.dev()).ok();
            let found = fs::read_dir(dir).into_iter().flatten().flatten();
            let mut found = Vec::from_iter(
                found
                    .take(MAX_ENTRIES - entries.len())
                    .map(|entry| entry.path()),
            );
            // The order of a directory depends on the file system, and a simulation must not.
            found.sort_unstable_by(|left, right| left.as_os_str().cmp(right.as_os_str()));
            for path in found {
                // A host's /tmp has mounts of the machine's files.
                let metadata = fs::symlink_metadata(&path)
                    .ok()
                    .filter(|own| Some(own.dev()) == device);
                let version = metadata.and_then(|own| Version::from_metadata(&path, &own));
                if matches!(version, Some(Version::Directory { .. })) {
                    open.push_back(path.clone());
                }
                entries.extend(version.map(|version| (path, version)));
            }
        }
        Listing {
            entries: BTreeMap::from_iter(entries),
            taken_at: Some(SystemTime::now()),
        }
    }

    /// The entries that `other` lacks, or has in another version.
    pub fn difference<'a>(
        &'a self,
        other: &'a Listing,
    ) -> impl Iterator<Item = (&'a PathBuf, &'a Version)> {
        // Both are sorted, and a search for each path would take much longer than the listing.
        let mut others = other.entries.iter().peekable();
        self.entries.iter().filter(move |&(path, version)| {
            let is_before = |own: &PathBuf| own.as_os_str() != path.as_os_str() && own < path;
            while others.next_if(|(own, _)| is_before(own)).is_some() {}
            let same = others.next_if(|(own, _)| own.as_os_str() == path.as_os_str());
            same.is_none_or(|(_, own)| own != version)
        })
    }
}

/// The contents of versions of files. They stay in memory, so that no secret in them is left on the disk.
#[derive(Debug, Default)]
pub(super) struct Contents(BTreeMap<(PathBuf, Version), Vec<u8>>);

impl Contents {
    /// Keeps as many of the listed files as fit into `budget` bytes: those near the top first, and among them the small ones.
    pub fn save(&mut self, listing: &Listing, mut budget: u64) {
        let files = listing.entries.iter();
        let mut files = Vec::from_iter(
            files.filter_map(|(path, version)| Some((version.length()?, path, version))),
        );
        let depth =
            |path: &Path| memchr::memchr_iter(b'/', path.as_os_str().as_encoded_bytes()).count();
        files.sort_by_cached_key(|(length, path, _)| (depth(path), *length));
        for (length, path, version) in files {
            let Some(rest) = budget.checked_sub(length + FILE_OVERHEAD_BYTES) else {
                continue;
            };
            budget = rest;
            if let Entry::Vacant(entry) = self.0.entry((path.clone(), version.clone()))
                && let Ok(bytes) = fs::read(path)
            {
                entry.insert(bytes);
            }
        }
    }

    fn get(&self, path: &Path, version: &Version) -> Option<&[u8]> {
        self.0
            .get(&(path.to_owned(), version.clone()))
            .map(Vec::as_slice)
    }

    /// Whether the file still begins with the contents of this version.
    pub fn is_prefix(&self, path: &Path, version: &Version) -> bool {
        let length = Version::of(path).and_then(|now| now.length());
        length.is_some()
            && self.get(path, version).is_some_and(|saved| {
                let mut start = vec![0; saved.len()];
                File::open(path)
                    .and_then(|mut file| file.read_exact(&mut start))
                    .is_ok()
                    && start == saved
            })
    }

    /// Writes a version of `path` to `relative` below `dir`. It follows no link that a command has put there.
    ///
    /// # Errors
    /// The version is neither saved nor current, or cannot be written.
    pub fn write(
        &self,
        path: &Path,
        version: &Version,
        dir: &Path,
        relative: &Path,
    ) -> io::Result<()> {
        let mut target = dir.to_owned();
        for name in relative.parent().into_iter().flatten() {
            target.push(name);
            make_directory(&target)?;
        }
        let target = dir.join(relative);
        match version {
            Version::Directory { mode } => {
                make_directory(&target)?;
                fs::set_permissions(&target, Permissions::from_mode(*mode))
            }
            Version::Link(to) => remove(&target).and_then(|()| symlink(to, &target)),
            Version::File { modified, mode, .. } => {
                let mut source: Box<dyn Read> = match self.get(path, version) {
                    Some(bytes) => Box::new(bytes),
                    None if version.length() == Some(0) => Box::new(io::empty()),
                    None if Version::of(path).as_ref() == Some(version) => {
                        Box::new(File::open(path)?)
                    }
                    None => {
                        return Err(io::Error::other("it was too large to copy, or unreadable"));
                    }
                };
                remove(&target)?;
                let mut file = File::create_new(&target)?;
                io::copy(&mut source, &mut file)?;
                file.set_permissions(Permissions::from_mode(*mode))?;
                file.set_modified(*modified)
            }
        }
    }
}

fn make_directory(path: &Path) -> io::Result<()> {
    if fs::symlink_metadata(path).is_ok_and(|found| found.is_dir()) {
        return Ok(());
    }
    remove(path).and_then(|()| fs::create_dir(path))
}

pub(super) fn remove(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restored_file_has_its_version_and_no_link_is_followed() -> io::Result<()> {
        let (dir, outside) = (tempfile::tempdir()?, tempfile::tempdir()?);
        let (dir, relative) = (dir.path(), Path::new("orders/7"));
        let (file, list) = (dir.join(relative), || Listing::of([dir.to_owned()]));
        fs::create_dir(dir.join("orders"))?;
        fs::write(&file, "paid")?;
        let (before, mut contents) = (list(), Contents::default());
        contents.save(&before, 1 << 20);

        fs::remove_dir_all(dir.join("orders"))?;
        symlink(outside.path(), dir.join("orders"))?;
        assert_eq!(before.difference(&list()).count(), 2);
        assert!(
            Contents::default()
                .write(&file, &before.entries[&file], dir, relative)
                .is_err()
        );
        contents.write(&file, &before.entries[&file], dir, relative)?;
        assert_eq!(before.difference(&list()).count(), 0);
        assert_eq!(fs::read_to_string(&file)?, "paid");
        assert_eq!(fs::read_dir(outside.path())?.count(), 0);
        Ok(())
    }
}
