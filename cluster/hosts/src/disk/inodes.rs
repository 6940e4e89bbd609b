//! Inode table: maps the inodes that the kernel knows to paths in the backing directory, or in the scratch directory
//! once they are unlinked.

mod timestamps;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::errno::Errno;
use nix::libc;
use nix::sys::resource::{Resource, getrlimit};
use std::os::unix::fs::OpenOptionsExt;

use super::filesystem::NEW_FILE;
use super::fuse_protocol::ROOT;
pub use timestamps::Timestamp;
use timestamps::Timestamps;

/// One file or directory.
#[derive(Debug, Default)]
struct Inode {
    /// The inode's (directory, name) entries that the kernel has looked up.
    names: Vec<(u64, OsString)>,
    /// FUSE lookup count: lookups that the kernel has not yet forgotten.
    lookups: u64,
    /// Whether the inode also has a link in the scratch directory.
    is_held: bool,
    /// Number of unlinks that a power loss may still undo.
    pending_unlinks: u64,
    /// Bytes that the inode occupies only for that reason.
    retained_bytes: u64,
    is_dir: bool,
    /// The length that the kernel knows. `None` until first needed.
    length: Option<u64>,
    /// Number of open handles.
    opens: u64,
    /// Keeps a directory's inode number stable on overlayfs: see [`InodeTable::pins`].
    pin: Option<File>,
}

/// All known inodes, by a node ID derived from the backing inode number.
#[derive(Debug)]
pub struct InodeTable {
    live: PathBuf,
    scratch: PathBuf,
    device: u64,
    root_inode: u64,
    /// Whether the directories are on an overlayfs that spans several file systems. There a file has the device and
    /// inode number of its layer, and a directory's inode number lasts only while it is in use.
    pins: bool,
    nodes: BTreeMap<u64, Inode>,
    /// Inodes that the kernel has forgotten: candidates for garbage collection.
    idle: BTreeSet<u64>,
    /// Bounded cache of open files, and whether each is writable. Programs may have more files open than our own limit
    /// allows.
    open: BTreeMap<u64, (Arc<File>, bool)>,
    max_open: usize,
    /// The inode last evicted from that cache.
    closed: u64,
    /// Bytes occupied by unlinked files that no program has open.
    retained_bytes: u64,
    /// FUSE generation number. Incremented when node IDs may come to mean other files.
    pub generation: u64,
    pub timestamps: Timestamps,
}

impl InodeTable {
    /// # Errors
    /// Either directory is missing, or they are on different file systems.
    pub fn new(live: &Path, scratch: &Path) -> io::Result<InodeTable> {
        let found = fs::metadata(live)?;
        if fs::metadata(scratch)?.dev() != found.dev() {
            return Err(io::Error::from(Errno::EXDEV));
        }
        // Leave most descriptors to other disks and the rest of the process.
        let (soft, _) = getrlimit(Resource::RLIMIT_NOFILE)?;
        let file = tempfile::tempfile_in(scratch)?;
        let root = Inode {
            lookups: 1,
            is_dir: true,
            ..Inode::default()
        };
        Ok(InodeTable {
            live: live.to_owned(),
            scratch: scratch.to_owned(),
            device: found.dev(),
            root_inode: found.ino(),
            pins: file.metadata()?.dev() != found.dev(),
            nodes: BTreeMap::from([(ROOT, root)]),
            idle: BTreeSet::new(),
            open: BTreeMap::new(),
            max_open: usize::try_from(soft / 32).unwrap_or(1024).clamp(16, 1024),
            closed: 0,
            retained_bytes: 0,
            generation: 0,
            timestamps: Timestamps::default(),
        })
    }

    /// The backing directory, whose contents programs see.
    pub fn live(&self) -> &Path {
        &self.live
    }

    /// The FUSE node ID of an inode number. The root's ID is fixed; an inode that happens to have that number swaps
    /// with the root.
    pub fn number(&self, inode: u64) -> u64 {
        match inode {
            inode if inode == self.root_inode => ROOT,
            ROOT => self.root_inode,
            inode => inode,
        }
    }

    /// The FUSE node ID of a file.
    pub fn inode_number(&self, metadata: &Metadata) -> u64 {
        let other = metadata.dev() ^ self.device;
        // The low bits of a device number are stored in two places. Real inode numbers do not reach bit 48.
        let layer = (other ^ other >> 12) & 0xffff;
        self.number(metadata.ino() ^ layer << 48)
    }

    /// The real path of an inode.
    ///
    /// # Errors
    /// [`Errno::ESTALE`] if it is gone, so that the kernel repeats the lookup.
    pub fn path(&self, node: u64) -> Result<PathBuf, Errno> {
        let mut names = Vec::new();
        let mut at = node;
        while at != ROOT {
            let found = self.nodes.get(&at).ok_or(Errno::ESTALE)?;
            match found.names.first() {
                Some((dir, name)) => {
                    names.push(name);
                    at = *dir;
                }
                None if found.is_held => {
                    let mut path = self.held_path(at);
                    path.extend(names.iter().rev());
                    return Ok(path);
                }
                None => return Err(Errno::ESTALE),
            }
        }
        let mut path = self.live.clone();
        path.extend(names.iter().rev());
        Ok(path)
    }

    pub fn path_in(&self, dir: u64, name: &OsStr) -> Result<PathBuf, Errno> {
        Ok(self.path(dir)?.join(name))
    }

    /// The path of an unlinked inode in the scratch directory.
    pub fn held_path(&self, node: u64) -> PathBuf {
        self.scratch.join(node.to_string())
    }

    /// Temporary path in the scratch directory for a file whose inode number is not yet known.
    pub fn new_path(&self) -> PathBuf {
        self.scratch.join(NEW_FILE)
    }

    /// Number of links to subtract from `st_nlink`: the one in the scratch directory, if any.
    pub fn hidden_links(&self, node: u64) -> u64 {
        let held = self.nodes.get(&node).filter(|node| !node.is_dir);
        held.map_or(0, |node| u64::from(node.is_held))
    }

    /// Registers a directory entry and increments its lookup count.
    ///
    /// # Errors
    /// [`Errno::EXDEV`] if another file system is mounted there.
    pub fn lookup(&mut self, dir: u64, name: &OsStr, found: &Metadata) -> Result<u64, Errno> {
        let number = self.found(dir, name, found)?;
        if let Some(node) = self.nodes.get_mut(&number) {
            node.lookups += 1;
        }
        self.idle.remove(&number);
        Ok(number)
    }

    /// Registers a directory entry and returns its node ID.
    ///
    /// # Errors
    /// [`Errno::EXDEV`] if another file system is mounted there.
    pub fn found(&mut self, dir: u64, name: &OsStr, found: &Metadata) -> Result<u64, Errno> {
        let number = self.register(found)?;
        let pin = match self.pins && found.is_dir() {
            true => open_path(&self.path_in(dir, name)?).ok(),
            false => None,
        };
        let node = self.nodes.entry(number).or_default();
        node.pin = pin;
        let is_there = |(other, same): &(u64, OsString)| *other == dir && same == name;
        if !node.names.iter().any(is_there) {
            // A directory has only one name, so it was moved directly in the backing directory.
            if node.is_dir {
                node.names.clear();
            }
            node.names.push((dir, name.to_owned()));
        }
        Ok(number)
    }

    fn register(&mut self, found: &Metadata) -> Result<u64, Errno> {
        if found.is_dir() && found.dev() != self.device {
            return Err(Errno::EXDEV);
        }
        let number = self.inode_number(found);
        let node = self.nodes.entry(number).or_default();
        node.is_dir = found.is_dir();
        Ok(number)
    }

    /// Registers the file created at [`InodeTable::new_path`] and moves it to its held path.
    pub fn register_tmpfile(&mut self, found: &Metadata) -> Result<u64, Errno> {
        let number = self.register(found)?;
        fs::rename(self.new_path(), self.held_path(number)).map_err(errno)?;
        if let Some(node) = self.nodes.get_mut(&number) {
            node.is_held = true;
            node.lookups += 1;
        }
        Ok(number)
    }

    /// Unlinks an entry. The inode moves to the scratch directory, because programs may have it open and the unlink may
    /// be undone.
    pub fn remove(&mut self, dir: u64, name: &OsStr, number: u64) -> Result<(), Errno> {
        let path = self.path_in(dir, name)?;
        let held = self.held_path(number);
        let node = self.nodes.get_mut(&number).ok_or(Errno::ESTALE)?;
        match node.is_held {
            // Not a directory: directories have only one name.
            true => fs::remove_file(&path).map_err(errno)?,
            false => match fs::rename(&path, &held) {
                // Moving a directory to another parent needs write permission on it, unlike removing it.
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied && node.is_dir => {
                    let open = fs::Permissions::from_mode(0o700);
                    fs::set_permissions(&path, open).map_err(errno)?;
                    fs::rename(&path, &held).map_err(errno)?;
                }
                // Overlayfs cannot move a directory of a lower layer. It is empty, so recreate it.
                Err(error) if error.kind() == io::ErrorKind::CrossesDevices && node.is_dir => {
                    let mode = fs::metadata(&path).map_err(errno)?.permissions();
                    fs::create_dir(&held).map_err(errno)?;
                    fs::set_permissions(&held, mode).map_err(errno)?;
                    fs::remove_dir(&path).map_err(errno)?;
                }
                result => result.map_err(errno)?,
            },
        }
        node.is_held = true;
        node.pending_unlinks += 1;
        self.forget_name(number, dir, name);
        Ok(())
    }

    /// Like [`InodeTable::remove`], for a file that a rename is about to replace. The name must never be missing in between,
    /// because this process may be killed at any time.
    pub fn hold(&mut self, dir: u64, name: &OsStr, number: u64) -> Result<(), Errno> {
        let path = self.path_in(dir, name)?;
        let held = self.held_path(number);
        let node = self.nodes.get_mut(&number).ok_or(Errno::ESTALE)?;
        if !node.is_held {
            fs::hard_link(&path, &held).map_err(errno)?;
            node.is_held = true;
        }
        node.pending_unlinks += 1;
        Ok(())
    }

    pub fn forget_name(&mut self, number: u64, dir: u64, name: &OsStr) {
        if let Some(node) = self.nodes.get_mut(&number) {
            node.names
                .retain(|(other, same)| *other != dir || same != name);
        }
    }

    /// Records a rename.
    pub fn moved(&mut self, number: u64, from: (u64, &OsStr), to: (u64, &OsStr)) {
        self.forget_name(number, from.0, from.1);
        if let Some(node) = self.nodes.get_mut(&number) {
            node.names.push((to.0, to.1.to_owned()));
        }
    }

    pub fn opened(&mut self, number: u64, file: Option<File>) {
        if let Some(node) = self.nodes.get_mut(&number) {
            node.opens += 1;
        }
        if let Some(file) = file {
            self.keep_open(number, Arc::new(file), true);
        }
    }

    pub fn closed(&mut self, number: u64) {
        if let Some(node) = self.nodes.get_mut(&number) {
            node.opens = node.opens.saturating_sub(1);
        }
    }

    pub fn is_open(&self, number: u64) -> bool {
        self.nodes.get(&number).is_some_and(|node| node.opens > 0)
    }

    /// The files that programs have open or mapped.
    pub fn open_nodes(&self) -> impl Iterator<Item = u64> {
        let open = self.nodes.iter().filter(|(_, node)| node.opens > 0);
        open.map(|(number, _)| *number)
    }

    /// The file's length, cached: a `stat` each time would make the kernel take a fine-grained timestamp for every
    /// write, which slows fsyncs.
    pub fn length(&mut self, number: u64) -> Result<u64, Errno> {
        let known = self.nodes.get(&number).and_then(|node| node.length);
        match known {
            Some(length) => Ok(length),
            None => {
                let length = self.metadata(number)?.len();
                self.set_length(number, length);
                Ok(length)
            }
        }
    }

    pub fn set_length(&mut self, number: u64, length: u64) {
        if let Some(node) = self.nodes.get_mut(&number) {
            node.length = Some(length);
        }
    }

    /// Handles `FUSE_FORGET`: decrements the lookup count by `times`.
    pub fn forget(&mut self, number: u64, times: u64) {
        if let Some(node) = self.nodes.get_mut(&number) {
            node.lookups = node.lookups.saturating_sub(times);
        }
        self.mark_if_idle(number);
    }

    /// Resets all lookup counts after an unmount.
    pub fn forget_all(&mut self) {
        for (number, node) in &mut self.nodes {
            if *number != ROOT {
                (node.lookups, node.opens) = (0, 0);
                self.idle.insert(*number);
            }
        }
    }

    /// Records that an unlink became durable.
    pub fn commit_unlink(&mut self, number: u64) {
        if let Some(node) = self.nodes.get_mut(&number) {
            node.pending_unlinks = node.pending_unlinks.saturating_sub(1);
        }
        self.mark_if_idle(number);
    }

    /// Marks the inode for garbage collection if the kernel has forgotten it. Called when one of its changes becomes
    /// durable.
    pub fn mark_if_idle(&mut self, number: u64) {
        if (self.nodes.get(&number)).is_some_and(|node| node.lookups == 0) && number != ROOT {
            self.idle.insert(number);
        }
    }

    /// Bytes occupied by unlinked files only because the unlink may be undone.
    pub fn retained_bytes(&self) -> u64 {
        self.retained_bytes
    }

    /// Drops the inodes that are no longer needed, and returns those that are durably deleted. `is_dirty` says whether
    /// an inode has unsynced data.
    pub fn collect_garbage(&mut self, is_dirty: impl Fn(u64) -> bool) -> Vec<u64> {
        let mut gone = Vec::new();
        for number in std::mem::take(&mut self.idle) {
            let Some(node) = self.nodes.get_mut(&number) else {
                continue;
            };
            let held = || self.scratch.join(number.to_string());
            // Keep a directory while it has a name: its children's paths are resolved through it.
            let has_name = !node.names.is_empty();
            if node.pending_unlinks > 0 && !has_name && node.retained_bytes == 0 {
                node.retained_bytes =
                    fs::symlink_metadata(held()).map_or(0, |held| held.blocks() * 512);
                self.retained_bytes += node.retained_bytes;
            }
            if node.pending_unlinks > 0 || has_name && (node.is_dir || is_dirty(number)) {
                continue;
            }
            self.retained_bytes -= node.retained_bytes;
            self.open.remove(&number);
            if node.is_held {
                // Leftovers are removed before the scratch directory's next use.
                let _ = match node.is_dir {
                    true => fs::remove_dir(held()),
                    false => fs::remove_file(held()),
                };
            }
            if !has_name {
                gone.push(number);
            }
            self.nodes.remove(&number);
        }
        gone
    }

    /// Invalidates all names and open files. Lookup and open counts stay, because the kernel will still forget and
    /// release by node ID, which new files may have by then.
    pub fn clear(&mut self) {
        self.nodes
            .retain(|number, node| *number == ROOT || node.lookups > 0);
        for (number, node) in &mut self.nodes {
            *node = Inode {
                lookups: node.lookups,
                opens: node.opens,
                is_dir: *number == ROOT,
                ..Inode::default()
            };
        }
        self.idle.clear();
        self.open.clear();
        self.retained_bytes = 0;
        self.generation += 1;
    }

    pub fn metadata(&self, node: u64) -> Result<Metadata, Errno> {
        let found = match self.open.get(&node) {
            Some((file, _)) => file.metadata(),
            None => fs::symlink_metadata(self.path(node)?),
        };
        found.map_err(errno)
    }

    /// Opens the file for reading, and for writing if `writes`. The kernel checked the program's permissions when the
    /// program opened it.
    pub fn file(&mut self, node: u64, writes: bool) -> Result<Arc<File>, Errno> {
        if let Some((file, can_write)) = self.open.get(&node)
            && (*can_write || !writes)
        {
            return Ok(Arc::clone(file));
        }
        let path = self.path(node)?;
        let (file, can_write) = match self.open(&path, true) {
            Ok(file) => (file, true),
            Err(_) => match self.open(&path, false) {
                Ok(file) if !writes => (file, false),
                _ => (self.force_open(&path).map_err(errno)?, true),
            },
        };
        let file = Arc::new(file);
        self.keep_open(node, Arc::clone(&file), can_write);
        Ok(file)
    }

    fn keep_open(&mut self, node: u64, file: Arc<File>, can_write: bool) {
        while self.open.len() >= self.max_open {
            self.close_one();
        }
        self.open.insert(node, (file, can_write));
    }

    fn open(&mut self, path: &Path, writes: bool) -> io::Result<File> {
        let mut options = File::options();
        options
            .read(true)
            .write(writes)
            .custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK);
        loop {
            match options.open(path) {
                Err(error)
                    if error.raw_os_error() == Some(libc::EMFILE) && !self.open.is_empty() =>
                {
                    self.close_one();
                }
                result => return result,
            }
        }
    }

    /// Opens a file for writing despite its mode: a program may have opened it before the mode changed.
    fn force_open(&mut self, path: &Path) -> io::Result<File> {
        let before = fs::metadata(path)?.permissions();
        let open = fs::Permissions::from_mode(before.mode() | 0o600);
        fs::set_permissions(path, open)?;
        let file = self.open(path, true);
        fs::set_permissions(path, before)?;
        file
    }

    fn close_one(&mut self) {
        let next = self.open.range(self.closed + 1..).next();
        if let Some((&node, _)) = next.or_else(|| self.open.first_key_value()) {
            self.open.remove(&node);
            self.closed = node;
        }
    }
}

/// Opens an `O_PATH` descriptor, only to pin the inode.
fn open_path(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.read(true).custom_flags(libc::O_PATH);
    options.open(path)
}

/// The errno of an I/O error, or `EIO` if it has none.
pub fn errno(error: io::Error) -> Errno {
    Errno::from_raw(error.raw_os_error().unwrap_or(libc::EIO))
}
