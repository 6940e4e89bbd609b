//! Shows files at other paths, in a private mount namespace and without writing to the machine.
//!
//! To gain or lose an entry, a directory is covered by a tmpfs into which its entries are bound.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use nix::fcntl::{OFlag, open};
use nix::mount::{MsFlags, mount};
use nix::sys::stat::Mode;
use serde::{Deserialize, Serialize};

/// The thing that a path is to show.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Placement {
    /// This file or directory, as it was before all placements.
    Bind(PathBuf),
    Link(PathBuf),
    /// The file that is there, with this text.
    Text(String),
    /// Any directory.
    Directory,
    Nothing,
}

const NONE: Option<&str> = None;

fn pin(path: &Path) -> io::Result<OwnedFd> {
    Ok(open(path, OFlag::O_PATH | OFlag::O_CLOEXEC, Mode::empty())?)
}

fn path_of(fd: &OwnedFd) -> PathBuf {
    format!("/proc/self/fd/{}", fd.as_raw_fd()).into()
}

fn bind(from: &Path, to: &Path) -> io::Result<()> {
    match from.is_dir() {
        _ if to.exists() => {}
        true => fs::create_dir(to)?,
        false => drop(File::create(to)?),
    }
    Ok(mount(
        Some(from),
        to,
        NONE,
        MsFlags::MS_BIND | MsFlags::MS_REC,
        NONE,
    )?)
}

/// An empty file system in which a placement is prepared.
fn mount_staging() -> io::Result<&'static Path> {
    let staging = Path::new(crate::PRIVATE_DIR);
    mount(
        Some("tmpfs"),
        staging,
        Some("tmpfs"),
        MsFlags::empty(),
        Some("mode=755"),
    )?;
    Ok(staging)
}

fn replace_text(path: &Path, text: &str) -> io::Result<()> {
    let staging = mount_staging()?;
    let copy = staging.join("copy");
    fs::write(&copy, text)?;
    fs::set_permissions(&copy, path.metadata()?.permissions())?;
    bind(&copy, path)?;
    Ok(nix::mount::umount(staging)?)
}

/// The devices of the covering file systems. Nothing else is written to.
#[derive(Default)]
struct Covers(BTreeSet<u64>);

impl Covers {
    /// Covers a directory, and leaves out one of its entries.
    fn cover(&mut self, dir: &Path, omitted: &Path) -> io::Result<()> {
        let staging = mount_staging()?;
        // Otherwise the copy of `/dev` would contain it.
        mount(NONE, staging, NONE, MsFlags::MS_UNBINDABLE, NONE)?;
        self.0.insert(staging.metadata()?.dev());
        for entry in fs::read_dir(dir)
            .into_iter()
            .flatten()
            .flatten()
            .filter(|it| it.path() != omitted)
        {
            let copy = staging.join(entry.file_name());
            // An entry may have vanished, or be out of this user's reach.
            let _ = match fs::read_link(entry.path()) {
                Ok(target) => symlink(target, copy),
                Err(_) => bind(&entry.path(), &copy),
            };
        }
        mount(NONE, staging, NONE, MsFlags::MS_PRIVATE, NONE)?;
        let cover = pin(staging)?;
        mount(Some(staging), dir, NONE, MsFlags::MS_MOVE, NONE)?;
        if dir.canonicalize()?.parent().is_none() {
            nix::unistd::fchdir(cover)?;
            nix::unistd::chroot(".")?;
        }
        Ok(())
    }

    /// Makes `path` a free name in a covered directory.
    fn vacate(&mut self, path: &Path) -> io::Result<()> {
        let parent = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
        self.provide_dir(parent)?;
        match self.0.contains(&parent.metadata()?.dev()) && path.symlink_metadata().is_err() {
            true => Ok(()),
            false => self.cover(parent, path),
        }
    }

    fn provide_dir(&mut self, path: &Path) -> io::Result<()> {
        match path.is_dir() {
            true => Ok(()),
            false => self.vacate(path).and_then(|()| fs::create_dir(path)),
        }
    }

    fn show(&mut self, from: &Path, path: &Path) -> io::Result<()> {
        let fits = path
            .symlink_metadata()
            .is_ok_and(|it| !it.is_symlink() && it.is_dir() == from.is_dir());
        if !fits {
            self.vacate(path)?;
        }
        bind(from, path)
    }
}

/// Carries out the placements in order. The supervisor is proof of the private namespace.
///
/// # Errors
/// A source is missing, or a mount is refused.
pub fn place(_: &crate::Supervisor, placements: &[(PathBuf, Placement)]) -> io::Result<()> {
    let mut sources = std::collections::BTreeMap::new();
    for (_, placement) in placements {
        if let Placement::Bind(from) = placement {
            sources.insert(from, pin(from)?);
        }
    }
    let mut covers = Covers::default();
    for (path, placement) in placements {
        let done = match placement {
            Placement::Bind(from) => covers.show(&path_of(&sources[from]), path),
            Placement::Link(target) if path.canonicalize().is_ok_and(|it| it == *target) => Ok(()),
            Placement::Link(target) => covers.vacate(path).and_then(|()| symlink(target, path)),
            Placement::Text(text) => replace_text(path, text),
            Placement::Directory => covers.provide_dir(path),
            Placement::Nothing if !path.exists() => Ok(()),
            Placement::Nothing => covers.vacate(path),
        };
        done.map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
    }
    Ok(())
}
