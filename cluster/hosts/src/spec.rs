//! What a host is to be, and what its first process is told of that.

use std::ffi::OsString;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use paxosctl_tables::name::of_directory;

use super::disk::Disk;
use super::instance::{Access, Instance};
use super::orders::Setup;
use super::refused::Refused;

/// What a host is to be.
#[derive(Debug, Clone)]
pub struct HostSpec {
    /// How link rules know it. Its host name is the same where that is one: letters, digits, `-` and `_`.
    pub name: String,
    /// Its address, which no other host of the network has.
    pub address: Ipv4Addr,
    /// Its own directory, which must exist: the home of its programs, which know it as [`super::short_dir`].
    pub dir: PathBuf,
    /// A disk that the directory lies on, if it is to lose its power, fail or be damaged.
    pub disk: Option<Disk>,
    /// Whether its programs have a wall clock of their own, which [`Host::set_clock`](crate::Host::set_clock) sets.
    pub has_clock: bool,
    /// The names and addresses of all hosts of the network. One may have several names, and several the same.
    pub names: Vec<(String, Ipv4Addr)>,
    /// The directories of other hosts, which its programs can read by the short names that these have for them.
    pub dirs: Vec<(String, PathBuf)>,
    /// Further directories that its programs may write. They can read everything else that we can.
    pub writable: Vec<PathBuf>,
    /// Files and directories that they are to see even if these lie below `/tmp`, of which each host has its own.
    pub seen: Vec<PathBuf>,
}

impl HostSpec {
    /// A host on an ordinary directory that knows no other by its name.
    pub fn new(name: &str, address: Ipv4Addr, dir: &Path) -> HostSpec {
        HostSpec {
            name: name.to_owned(),
            address,
            dir: dir.to_owned(),
            disk: None,
            has_clock: false,
            names: Vec::new(),
            dirs: Vec::new(),
            writable: Vec::new(),
            seen: Vec::new(),
        }
    }
}

impl Setup {
    /// # Errors
    /// A directory is not there, or the image cannot be had as it is asked for.
    pub fn of(spec: &HostSpec, image: Option<&Instance>) -> Result<Setup, Refused> {
        let whole = |path: &Path| {
            let whole = fs::canonicalize(path).map(OsString::from);
            whole.map_err(|error| Refused::Other(format!("cannot use {}: {error}", path.display())))
        };
        let mut names = spec.names.clone();
        for (name, _) in &mut names {
            // Names as `kv1.local` stay.
            if !name.split('.').all(|label| of_directory(label) == label) {
                *name = of_directory(name);
            }
        }
        let own = of_directory(&spec.name);
        if !names.iter().any(|(name, _)| *name == own) {
            names.push((own.clone(), spec.address));
        }
        let image = image.map(|image| image.root(whole)).transpose()?;
        let mut writable = spec.writable.clone();
        // Where somebody works below /tmp, plans name programs and files beside them.
        let mut seen: Vec<PathBuf> = std::env::current_dir().into_iter().collect();
        seen.extend(spec.seen.iter().cloned());
        if let Some(image) = &image {
            writable.push(image.layer.clone());
            seen.push(image.lower.clone());
            for mount in &image.mounts {
                match mount.access {
                    Access::Write => writable.push(mount.from.clone()),
                    Access::Read | Access::Copy => seen.push(mount.from.clone()),
                }
            }
        }
        Ok(Setup {
            name: own,
            address: spec.address,
            names,
            dir: whole(&spec.dir)?,
            has_disk: spec.disk.is_some(),
            dirs: (spec.dirs.iter())
                .map(|(name, dir)| (of_directory(name), dir.into()))
                .collect(),
            writable: (writable.iter().map(|dir| whole(dir))).collect::<Result<_, _>>()?,
            seen: seen.into_iter().map(OsString::from).collect(),
            image,
        })
    }
}
