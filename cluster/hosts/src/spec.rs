//! The specification of a host, and its conversion to the setup for init.

use std::ffi::OsString;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use paxosctl_faults::name::client_dir_name;

use super::disk::Disk;
use super::error::HostError;
use super::rootfs::{Access, RootFs};
use crate::sandbox::init_protocol::Setup;
use crate::sandbox::overlay::Overlay;

/// The specification of a host.
#[derive(Debug, Clone)]
pub struct HostSpec {
    /// The host's name in link rules. Also its hostname, if it consists of letters, digits, `-` and `_`.
    pub name: String,
    /// The host's address, unique in the network.
    pub address: Ipv4Addr,
    /// The host's own directory, which must exist. It is the home of its programs, which see it as
    /// [`super::short_dir`].
    pub dir: PathBuf,
    /// The simulated disk that the directory is on, needed for power loss and other disk faults.
    pub disk: Option<Disk>,
    /// Whether its programs have a wall clock of their own, which [`Host::set_clock`](crate::Host::set_clock) sets.
    pub has_clock: bool,
    /// Whether [`Host::take_child_crashes`](crate::Host::take_child_crashes) is to report the crashes of its programs' descendants.
    pub observes_children: bool,
    /// Whether C libraries flush each line that they print to a pipe with the sticky bit.
    pub flushes_lines: bool,
    /// The names and addresses of all hosts of the network. A host may have several names, and several hosts may share
    /// one.
    pub names: Vec<(String, Ipv4Addr)>,
    /// The directories of other hosts, which this host's programs can read under their short paths.
    pub dirs: Vec<(String, PathBuf)>,
    /// Further directories that its programs may write. They can read everything else that we can.
    pub writable: Vec<PathBuf>,
    /// Files and directories that must be visible even if they are below `/tmp`, which is private to each host.
    pub seen: Vec<PathBuf>,
    /// Directories that its programs may write without changing them on the machine.
    pub overlays: Vec<Overlay>,
}

impl HostSpec {
    /// A host on an ordinary directory that resolves no other host's name.
    pub fn new(name: &str, address: Ipv4Addr, dir: &Path) -> HostSpec {
        HostSpec {
            name: name.to_owned(),
            address,
            dir: dir.to_owned(),
            disk: None,
            has_clock: false,
            observes_children: false,
            flushes_lines: false,
            names: Vec::new(),
            dirs: Vec::new(),
            writable: Vec::new(),
            seen: Vec::new(),
            overlays: Vec::new(),
        }
    }
}

impl Setup {
    /// # Errors
    /// A directory is missing, or the image cannot be set up as requested.
    pub fn from_spec(spec: &HostSpec, image: Option<&RootFs>) -> Result<Setup, HostError> {
        let canonical = |path: &Path| {
            let canonical = fs::canonicalize(path).map(OsString::from);
            canonical.map_err(|error| {
                HostError::Other(format!("cannot use {}: {error}", path.display()))
            })
        };
        let mut names = spec.names.clone();
        for (name, _) in &mut names {
            // Names such as `kv1.local` are kept.
            if !name.split('.').all(|label| client_dir_name(label) == label) {
                *name = client_dir_name(name);
            }
        }
        let own = client_dir_name(&spec.name);
        if !names.iter().any(|(name, _)| *name == own) {
            names.push((own.clone(), spec.address));
        }
        let image = image.map(|image| image.setup(canonical)).transpose()?;
        let mut writable = spec.writable.clone();
        // If the working directory is below /tmp, plans may name programs and files in it.
        let mut seen: Vec<PathBuf> = std::env::current_dir().into_iter().collect();
        seen.extend(spec.seen.iter().cloned());
        let mut overlays = Vec::new();
        for overlay in &spec.overlays {
            let mut overlay = overlay.prepare().map_err(|error| {
                HostError::Other(format!("cannot use {}: {error}", overlay.dir.display()))
            })?;
            // The kernel limits the depth of stacked overlays.
            (overlay.excluded).extend(image.iter().map(|image| image.lower.clone()));
            writable.push(overlay.layer.clone());
            seen.push(overlay.dir.clone());
            overlays.push(overlay);
        }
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
            has_dynamic_names: false,
            dir: canonical(&spec.dir)?,
            flushes_lines: spec.flushes_lines,
            has_disk: spec.disk.is_some(),
            dirs: (spec.dirs.iter())
                .map(|(name, dir)| (client_dir_name(name), dir.into()))
                .collect(),
            writable: (writable.iter().map(|dir| canonical(dir))).collect::<Result<_, _>>()?,
            seen: seen.into_iter().map(OsString::from).collect(),
            overlays,
            image,
        })
    }
}
