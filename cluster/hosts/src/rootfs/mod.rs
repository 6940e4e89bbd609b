//! A container image as the overlayfs root file system of some programs of a host.
//!
//! The host itself is unchanged: its other programs see the machine's files, and all programs share the network,
//! processes, clock and disk. Changes made by the image's programs go to an upper layer, and their writes to volumes go
//! to the host's own directory. They run in a nested user namespace that maps our user to the image's user, so the
//! image's files belong to that user without a `chown`, and no privileges are needed.

mod etc;
mod files;
mod root;
mod switches;
mod users;

use std::ffi::OsString;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::error::HostError;
use crate::sandbox::overlay::UPPER;
use crate::sandbox::uid_map::SubIdRanges;
use crate::unpacked::Image;
pub use root::ROOTFS;
pub(crate) use root::{enter, make, path_of};
use switches::Switch;
pub(crate) use users::User;

/// Default `PATH` for an image that sets none.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Larger files are not taken for scripts.
const MAX_SCRIPT_BYTES: u64 = 256 << 10;
/// The PAM configuration of `su`.
const PAM_SU: &str = "/etc/pam.d/su";

/// An image mounted as the root file system in one host: see [`Host::start_with`](crate::Host::start_with).
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct RootFs {
    /// The image, which is the read-only lower layer.
    pub image: Image,
    /// The upper layer, for changes outside of volumes: an empty directory, or one that an earlier host left. Only
    /// [`remove_all`](crate::remove_all) is sure to remove it.
    pub layer: PathBuf,
    /// Directories that are stored under the same path in the host's own directory, and so on its disk. Each starts as
    /// a copy of the image's directory.
    pub volumes: Vec<PathBuf>,
    /// Files and directories of the machine to mount in the image.
    pub mounts: Vec<Mount>,
    /// Directories that are in memory and empty in a new host. Each takes the place of a volume with its path.
    pub tmpfs: Vec<PathBuf>,
    /// `name`, `1000` or `name:group`. By default programs run as the owner of a volume, or else as root.
    pub user: Option<String>,
    /// The hostname, if it differs from the name used in link rules.
    pub hostname: Option<String>,
    /// Whether programs can switch users, and start as root unless [`RootFs::user`] says otherwise. That needs IDs
    /// from `/etc/subuid` and the program `newuidmap`, or root. Without it, `chown` succeeds but does nothing.
    pub has_many_ids: bool,
    /// The DNS domain that `hostname -f` appends to the hostname.
    pub domainname: Option<String>,
    /// Additional entries of the image's `/etc/hosts`. They replace the network's entries with the same names.
    pub extra_hosts: Vec<(String, IpAddr)>,
    /// Directories of the machine, by canonical path, that the copy of a mounted directory leaves out.
    pub not_copied: Vec<PathBuf>,
    /// The user switches of the container's command. `None` until [`RootFs::adapt_to`] has found them.
    switches: Option<Vec<Switch>>,
}

/// A file or directory of the machine, mounted in an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// Source path on the machine.
    pub from: PathBuf,
    /// Target path in the image.
    pub to: PathBuf,
    /// The access that programs get.
    pub access: Access,
}

/// Access mode of a [`Mount`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Access {
    /// Read-only.
    Read,
    /// Programs change a copy, which is made once. The copy of a directory is a volume.
    Copy,
    /// Programs change the original directory.
    Write,
}

/// The part that a program plays in an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ImageRole {
    /// The container's main process, whose standard streams are `/proc/1/fd`.
    Entrypoint,
    /// A further program, as with `docker exec`.
    Exec,
    /// A further program that runs as this user.
    AsUser(User),
}

/// The root file system's setup, as sent to the host's init process. Paths of the machine are canonical.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RootSetup {
    pub lower: PathBuf,
    pub layer: PathBuf,
    volumes: Vec<PathBuf>,
    pub mounts: Vec<Mount>,
    tmpfs: Vec<PathBuf>,
    pub hostname: Option<String>,
    domainname: Option<String>,
    extra_hosts: Vec<(String, IpAddr)>,
    not_copied: Vec<PathBuf>,
    /// The UID and GID that we have in the image.
    own: (u32, u32),
    /// Whether `setuid` and its relatives report success without effect.
    fakes_setuid: bool,
    /// Whether `su` must accept a caller other than root.
    permits_su: bool,
    /// With subordinate IDs: the initial user, and the files owned by neither root nor us.
    many: Option<MultiUser>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct MultiUser {
    first: User,
    owners: Vec<(PathBuf, u32, u32)>,
}

/// The names in a directory of an image, with what is mounted there, before any program has changed it.
pub fn list_in_image(rootfs: &RootFs, dir: &Path) -> Vec<String> {
    let entries = rootfs.locate(dir).and_then(|dir| fs::read_dir(dir).ok());
    let own = entries
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.file_name());
    let mounts = rootfs.mounts.iter();
    let mounted = mounts.filter_map(|mount| mount.to.strip_prefix(dir).ok()?.iter().next());
    let names = own.chain(mounted.map(OsString::from));
    let names =
        std::collections::BTreeSet::from_iter(names.filter_map(|name| name.into_string().ok()));
    names.into_iter().collect()
}

impl RootFs {
    /// A root file system with the image's own volumes and user.
    pub fn new(image: Image, layer: &Path) -> RootFs {
        RootFs {
            layer: layer.to_owned(),
            volumes: image.config.volumes.iter().map(PathBuf::from).collect(),
            mounts: Vec::new(),
            tmpfs: Vec::new(),
            user: image.config.user.clone().filter(|user| !user.is_empty()),
            hostname: None,
            has_many_ids: false,
            domainname: None,
            extra_hosts: Vec::new(),
            not_copied: Vec::new(),
            switches: None,
            image,
        }
    }

    /// Lets a command that starts as root and switches to another user run with a single user ID. Call it after
    /// setting the mounts; `env` is the command's environment in addition to the image's.
    ///
    /// If the command or a script that it runs calls `gosu`, `su-exec`, `setpriv`, `chroot --userspec` or `su`, programs
    /// start as that user instead of root. For programs that still start as root, `setuid` succeeds without effect.
    pub fn adapt_to(&mut self, command: &[String], env: &[(String, String)]) {
        let variable = |name: &str| {
            let mut all = self.image.config.env.iter().chain(env);
            let found = all.rfind(|(known, _)| known == name);
            found.map(|(_, value)| value.clone())
        };
        let path = variable("PATH").unwrap_or(DEFAULT_PATH.to_owned());
        let workdir = self.image.config.working_dir.as_deref().unwrap_or("/");
        let read_script = |name: &str| {
            let mut dirs = path.split(':').chain([workdir]);
            dirs.find_map(|dir| self.read_script(&Path::new(dir).join(name)))
        };
        self.switches = Some(switches::find(command, read_script, variable));
    }

    /// Whether [`RootFs::adapt_to`] found a switch to a user other than the one that programs run as.
    pub fn needs_other_user(&self) -> bool {
        !self.has_many_ids && self.foreign_switches().next().is_some()
    }

    /// Copies a directory of the machine to the new path `to`, without [`RootFs::not_copied`].
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn copy_from_machine(&self, from: &Path, to: &Path) -> io::Result<()> {
        files::copy_except(&fs::canonicalize(from)?, to, false, &self.not_copied)
    }

    /// Copies the contents of a directory of the image, if it has one at `path`, into the empty directory `to`.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn copy_from_image(&self, path: &Path, to: &Path) -> io::Result<()> {
        let from = files::resolve_in(&self.image.root, path)?;
        for entry in fs::read_dir(from).into_iter().flatten() {
            let entry = entry?;
            files::copy(&entry.path(), &to.join(entry.file_name()), false)?;
        }
        Ok(())
    }

    /// The machine's path of a file of the image or of a mount.
    fn locate(&self, path: &Path) -> Option<PathBuf> {
        let mounts = self.mounts.iter();
        let mounts = mounts.filter(|mount| path.starts_with(&mount.to));
        match mounts.max_by_key(|mount| mount.to.as_os_str().len()) {
            Some(mount) if mount.to == path => Some(mount.from.clone()),
            Some(mount) => Some(mount.from.join(path.strip_prefix(&mount.to).ok()?)),
            None => files::resolve_in(&self.image.root, path).ok(),
        }
    }

    /// The text of a file of the image or of a mount, if it is small and valid UTF-8.
    pub fn read_script(&self, path: &Path) -> Option<String> {
        let file = self.locate(path)?;
        let metadata = fs::metadata(&file).ok()?;
        let is_small = metadata.is_file() && metadata.len() <= MAX_SCRIPT_BYTES;
        is_small.then(|| fs::read_to_string(file).ok())?
    }

    /// The switches to an unknown user, or to one other than the user that our ID maps to.
    fn foreign_switches(&self) -> impl Iterator<Item = &Switch> {
        let own = self.own_user().ok().map(|user| user.uid);
        self.switches.iter().flatten().filter(move |switch| {
            let user = User::parse(&self.image.root, &switch.user);
            user.ok().map(|user| user.uid) != own
        })
    }

    /// The first user other than root that the command switches to, and can switch to when it already is that user.
    fn switch_target(&self) -> Option<User> {
        let switches = self.switches.iter().flatten();
        let usable = switches.filter(|switch| !switch.is_su || self.has_pam_su());
        let mut users =
            usable.filter_map(|switch| User::parse(&self.image.root, &switch.user).ok());
        users.find(|user| user.uid != 0 && !self.has_many_ids)
    }

    /// Whether the image's `su` uses PAM. BusyBox's refuses every caller but root.
    fn has_pam_su(&self) -> bool {
        files::resolve_in(&self.image.root, Path::new(PAM_SU)).is_ok_and(|path| path.is_file())
    }

    /// The image's environment, with defaults for `PATH` and `HOME`.
    ///
    /// # Errors
    /// The image has no such user.
    pub fn env(&self) -> Result<Vec<(OsString, OsString)>, HostError> {
        let home = self.initial_user()?.home;
        let usual = [
            ("PATH".into(), DEFAULT_PATH.into()),
            ("HOME".into(), home.into()),
        ];
        let own = self.image.config.env.iter();
        let own = own.map(|(name, value)| (name.into(), value.into()));
        Ok(usual.into_iter().chain(own).collect())
    }

    /// The directory within [`RootFs::layer`] that holds the files which programs changed, by their paths in the image,
    /// and whether it is the upper directory of an overlay. Otherwise it is a copy of the whole image.
    pub fn changes(&self) -> (PathBuf, bool) {
        let copy = self.layer.join(root::COPY);
        match copy.exists() {
            true => (copy, false),
            false => (self.layer.join(UPPER), true),
        }
    }

    /// The user that programs start as.
    fn initial_user(&self) -> Result<User, HostError> {
        match self.has_many_ids && self.user.is_none() {
            true => Ok(User::from_ids(&self.image.root, 0, Some(0))),
            false => self.own_user(),
        }
    }

    /// The image's user that our ID maps to. Database entry points switch to the owner of their volume anyway.
    fn own_user(&self) -> Result<User, HostError> {
        let user = self.configured_user()?;
        let target = (user.uid == 0).then(|| self.switch_target());
        Ok(target.flatten().unwrap_or(user))
    }

    /// [`RootFs::user`], or else the owner of a volume, or else root.
    fn configured_user(&self) -> Result<User, HostError> {
        let root = &self.image.root;
        if let Some(user) = &self.user {
            return User::parse(root, user);
        }
        let owner = self.volumes.iter().find_map(|volume| {
            let resolved = files::resolve_in(root, volume).ok()?;
            let path = Path::new("/").join(resolved.strip_prefix(root).ok()?);
            let mut owners = self.image.owners.iter();
            owners.find(|owner| owner.path == path && owner.uid != 0)
        });
        let (uid, gid) = owner.map_or((0, 0), |owner| (owner.uid, owner.gid));
        Ok(User::from_ids(root, uid, Some(gid)))
    }

    /// Builds the setup for init. `canonicalize` canonicalizes a path of the machine.
    pub(crate) fn setup(
        &self,
        canonicalize: impl Fn(&Path) -> Result<OsString, HostError>,
    ) -> Result<RootSetup, HostError> {
        let own = self.own_user()?;
        let own = (own.uid, own.gid);
        let mut many = None;
        if self.has_many_ids {
            SubIdRanges::for_current_user()?;
            let owners = self.image.owners.iter();
            let owners = owners.filter(|owner| (owner.uid, owner.gid) != own);
            many = Some(MultiUser {
                first: self.initial_user()?,
                owners: (owners.map(|owner| (owner.path.clone(), owner.uid, owner.gid))).collect(),
            });
        }
        let mut mounts = self.mounts.clone();
        for mount in &mut mounts {
            mount.from = canonicalize(&mount.from)?.into();
        }
        Ok(RootSetup {
            lower: canonicalize(&self.image.root)?.into(),
            layer: canonicalize(&self.layer)?.into(),
            volumes: self.volumes.clone(),
            mounts,
            tmpfs: self.tmpfs.clone(),
            hostname: self.hostname.clone(),
            domainname: self.domainname.clone(),
            extra_hosts: self.extra_hosts.clone(),
            not_copied: self.not_copied.clone(),
            own,
            fakes_setuid: own.0 == 0
                && self.switches.is_some()
                && !self.foreign_switches().any(|switch| switch.is_reexec),
            permits_su: own.0 != 0
                && many.is_none()
                && self.has_pam_su()
                && self.switches.iter().flatten().any(|switch| switch.is_su),
            many,
        })
    }
}
