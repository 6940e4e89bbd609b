//! Mounts an image's root file system in a host's init process, and moves programs into it with `chroot`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{chown, lchown, symlink};
use std::path::{Path, PathBuf};

use nix::libc;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::{Signal, kill};
use nix::sys::stat::{Mode, umask};
use nix::sys::statfs::{FUSE_SUPER_MAGIC, statfs};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Gid, Uid, chroot, fork, pause, setgid, setgroups, setuid};

use super::files::{copy, copy_except, create_in, remove_if_exists, resolve_in};
use super::users::User;
use super::{Access, ImageRole, Mount, RootSetup, etc};
use crate::disk::copy_exactly;
use crate::error::{SetupFailure, SetupStep};
use crate::sandbox::mounts::{bind, mount_tmpfs};
use crate::sandbox::overlay::{UPPER, has_xattrs, mount_layer};
use crate::sandbox::uid_map::{image_id_map, to_host_id};
use crate::tracer::{ABI, fake_success};

/// Paths in the host of the image's root, its user namespace and, with subordinate IDs, its initial user.
pub const ROOTFS: &str = "/run/.image/files";
const USER_NS: &str = "/run/.image/users";
const FIRST_USER: &str = "/run/.image/first-user";
/// Links to the standard streams of the entry point.
const ENTRYPOINT_FDS: &str = "/run/.image/entrypoint-fds";
/// Exists if [`SETUID_SYSCALLS`] are faked.
const FAKES_SETUID: &str = "/run/.image/fakes-setuid";
const PAM_SU_OVERRIDE: &str = "/run/.image/pam-su";

/// In the layer: a copy of the image, where the kernel cannot mount an overlay.
pub const COPY: &str = "copy";

/// Antithesis's SDKs send their assertions to this library if it exists, and not to the file that we read.
const ANTITHESIS_LIBRARY: &str = "/usr/lib/libvoidstar.so";

/// The usual umask of containers, independent of ours.
const UMASK: Mode = Mode::from_bits_truncate(0o022);

/// System calls that entry points make as any user, but that cannot succeed with a single mapped ID.
const FAKED_SYSCALLS: &[i64] = &[libc::SYS_fchown, libc::SYS_fchownat, libc::SYS_setgroups];

/// System calls with which a server that starts as root drops its privileges.
const SETUID_SYSCALLS: &[i64] = &[
    libc::SYS_setuid,
    libc::SYS_setgid,
    libc::SYS_setreuid,
    libc::SYS_setregid,
    libc::SYS_setresuid,
    libc::SYS_setresgid,
];

/// The path under which the host's other programs see a file of the image.
pub fn path_of(path: &Path) -> PathBuf {
    resolve_in(Path::new(ROOTFS), path).unwrap_or_default()
}

/// Mounts the root file system in an otherwise complete host whose directory is `dir`. The process must be
/// single-threaded.
pub fn make(root: &RootSetup, dir: &Path) -> Result<(), SetupFailure> {
    let before = umask(UMASK);
    let made = mount_all(root, dir);
    umask(before);
    made
}

fn mount_all(root: &RootSetup, dir: &Path) -> Result<(), SetupFailure> {
    let files = Path::new(ROOTFS);
    let at = |path: &Path| {
        let about = format!("{} in the image", path.display());
        move |error: io::Error| SetupFailure::io(SetupStep::Mount, about, &error)
    };
    let is_new = mount_overlay(root).map_err(at(Path::new("/")))?;
    let owners =
        Owners::make(root).map_err(|error| SetupFailure::io(SetupStep::Users, "", &error))?;
    if is_new {
        owners.chown_below(Path::new("/"));
        move_antithesis_library().map_err(at(Path::new(ANTITHESIS_LIBRARY)))?;
    }
    for path in [
        Path::new("/proc"),
        Path::new("/sys"),
        Path::new("/dev"),
        dir,
    ] {
        bind(path, &create_in(files, path, true).map_err(at(path))?)?;
    }
    redirect_pid1_fds().map_err(at(Path::new("/proc/1/fd")))?;
    etc::write_name_files(files, root).map_err(at(Path::new("/etc")))?;
    if root.permits_su {
        etc::permit_su(files, Path::new(PAM_SU_OVERRIDE))?;
    }
    if root.fakes_setuid {
        File::create(FAKES_SETUID).map_err(at(Path::new("/")))?;
    }
    // Only a simulated disk can lose what was not synced.
    let durable = statfs(dir).is_ok_and(|fs| fs.filesystem_type() == FUSE_SUPER_MAGIC);
    let volumes = root.volumes.iter().chain(&root.tmpfs);
    let volumes = volumes.map(|path| (path, None));
    let mounts = root.mounts.iter().map(|mount| (&mount.to, Some(mount)));
    // Sorted so that parents come first. A mount overrides a volume at the same path.
    let all: BTreeMap<&PathBuf, Option<&Mount>> = volumes.chain(mounts).collect();
    // The directories mounted so far, each with whether it is new.
    let mut made = vec![(Path::new("/"), is_new)];
    for (path, mount) in all {
        if mount.is_none() && root.tmpfs.contains(path) {
            let target = create_in(files, path, true).map_err(at(path))?;
            mount_tmpfs(&target, "mode=1777")?;
            // A tmpfs at /run has covered the host's directory.
            if resolve_in(files, dir).is_ok_and(|own| own.starts_with(&target)) {
                bind(dir, &create_in(files, dir, true).map_err(at(dir))?)?;
            }
            continue;
        }
        let above = made.iter().rfind(|(dir, _)| path.starts_with(dir));
        let is_in_new = above.is_some_and(|(_, is_new)| *is_new);
        let is_in_volume = above.is_some_and(|(dir, _)| dir.parent().is_some());
        let is_new = match mount {
            Some(mount) if mount.access != Access::Copy => {
                let target = create_in(files, path, mount.from.is_dir()).map_err(at(path))?;
                bind(&mount.from, &target)?;
                false
            }
            Some(mount) if !mount.from.is_dir() => {
                copy_file(mount, is_in_new).map_err(at(path))?;
                continue;
            }
            _ => {
                let volume = resolve_in(dir, path).map_err(at(path))?;
                let is_new = !volume.exists() || is_in_volume && is_in_new;
                let target = create_in(files, path, true).map_err(at(path))?;
                if is_new {
                    populate_volume(&volume, &target, mount, durable, &root.not_copied)
                        .map_err(at(path))?;
                }
                bind(&volume, &target)?;
                if is_new && mount.is_none() {
                    owners.chown_below(path);
                }
                is_new
            }
        };
        made.push((path, is_new));
    }
    Ok(())
}

/// Moves [`ANTITHESIS_LIBRARY`] to another directory of the dynamic loader, where programs that are linked with it still find it.
fn move_antithesis_library() -> io::Result<()> {
    let library = path_of(Path::new("/usr/lib")).join("libvoidstar.so");
    let multiarch = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let dirs = [&multiarch, "/usr/lib64", "/usr/local/lib"].map(|dir| path_of(Path::new(dir)));
    let is_other = |dir: &&PathBuf| dir.is_dir() && Some(dir.as_path()) != library.parent();
    let source = path_of(Path::new(ANTITHESIS_LIBRARY));
    if !source.is_file() {
        return Ok(());
    }
    if let Some(dir) = dirs.iter().find(is_other) {
        let target = dir.join("libvoidstar.so");
        if target != source {
            remove_if_exists(&target)?;
            fs::copy(source, target)?;
        }
    }
    fs::remove_file(library)
}

/// Copies the file instead of mounting it, so that programs can rename another file over it, as Redis does. An existing
/// file is kept.
fn copy_file(mount: &Mount, is_in_new: bool) -> io::Result<()> {
    if is_in_new || !path_of(&mount.to).exists() {
        let target = create_in(Path::new(ROOTFS), &mount.to, false)?;
        remove_if_exists(&target)?;
        copy(&mount.from, &target, true)?;
    }
    Ok(())
}

/// Creates a volume as a copy of a mount, or of its `target` in the image, unless a parent volume already contains it.
/// `durable` fsyncs the copy, which predates every program.
fn populate_volume(
    volume: &Path,
    target: &Path,
    mount: Option<&Mount>,
    durable: bool,
    skipped: &[PathBuf],
) -> io::Result<()> {
    match (mount, volume.exists()) {
        (None, true) => return Ok(()),
        (Some(_), true) => fs::remove_dir_all(volume)?,
        (_, false) => fs::create_dir_all(volume.parent().unwrap_or(volume))?,
    }
    copy_except(
        mount.map_or(target, |mount| &mount.from),
        volume,
        durable,
        skipped,
    )
}

/// Mounts an overlay on the image, or a full copy where the kernel cannot: before Linux 5.11, and on some file systems.
/// Returns whether the layer is new.
fn mount_overlay(root: &RootSetup) -> io::Result<bool> {
    let [upper, whole] = [UPPER, COPY].map(|name| root.layer.join(name));
    let is_new = !upper.exists();
    paxosctl_sim::guest::declare_layer(upper.as_os_str(), whole.as_os_str());
    fs::create_dir_all(ROOTFS)?;
    if !whole.exists() {
        fs::create_dir_all(&upper)?;
        if has_xattrs(&root.layer) && mount_layer(&root.lower, &root.layer, Path::new(ROOTFS))? {
            return Ok(is_new);
        }
        let part = root.layer.join("part");
        let _ = fs::remove_dir_all(&part);
        // Programs compare times with those in their caches, and only a later time marks a file as written.
        copy_exactly(&root.lower, &part)?;
        fs::rename(&part, &whole)?;
    }
    let flags = MsFlags::MS_BIND;
    mount(Some(&whole), ROOTFS, None::<&str>, flags, None::<&str>)?;
    Ok(is_new)
}

/// Covers the image's `/proc/1/fd` with [`ENTRYPOINT_FDS`]. Scripts write to `/proc/1/fd/1` to reach the container's
/// log, but PID 1 is the host's init process, whose descriptors they may not open.
fn redirect_pid1_fds() -> io::Result<()> {
    fs::create_dir(ENTRYPOINT_FDS)?;
    // A kernel that refuses the mount only fails those writes.
    let _ = bind(Path::new(ENTRYPOINT_FDS), &path_of(Path::new("/proc/1/fd")));
    Ok(())
}

/// Points the links in [`ENTRYPOINT_FDS`] to the standard streams of this process.
fn link_entrypoint_fds() -> io::Result<()> {
    for fd in 0..=2 {
        let link = Path::new(ENTRYPOINT_FDS).join(fd.to_string());
        remove_if_exists(&link)?;
        symlink(format!("/proc/{}/fd/{fd}", std::process::id()), link)?;
    }
    Ok(())
}

/// Files owned by neither root nor us, with their owners' IDs in the host.
struct Owners<'a>(Vec<(&'a Path, Option<u32>, Option<u32>)>);

impl Owners<'_> {
    /// Creates the image's user namespace.
    fn make(root: &RootSetup) -> io::Result<Owners<'_>> {
        let users = image_id_map(&fs::read_to_string("/proc/self/uid_map")?, root.own.0);
        let groups = image_id_map(&fs::read_to_string("/proc/self/gid_map")?, root.own.1);
        let (mut reader, mut writer) = io::pipe()?;
        // SAFETY: this process has one thread.
        let ForkResult::Parent { child } = (unsafe { fork() })? else {
            let errno = unshare(CloneFlags::CLONE_NEWUSER).err();
            let _ = writer.write_all(&errno.map_or(0, |errno| errno as i32).to_ne_bytes());
            loop {
                pause();
            }
        };
        let mut persist_namespace = || -> io::Result<()> {
            let mut errno = [0; 4];
            reader.read_exact(&mut errno)?;
            if errno != [0; 4] {
                return Err(io::Error::from_raw_os_error(i32::from_ne_bytes(errno)));
            }
            fs::write(format!("/proc/{child}/uid_map"), &users)?;
            fs::write(format!("/proc/{child}/gid_map"), &groups)?;
            File::create(USER_NS)?;
            let (namespace, none) = (format!("/proc/{child}/ns/user"), None::<&str>);
            Ok(mount(
                Some(&*namespace),
                USER_NS,
                none,
                MsFlags::MS_BIND,
                none,
            )?)
        };
        let persisted = persist_namespace();
        kill(child, Signal::SIGKILL)?;
        waitpid(child, None)?;
        persisted?;
        let Some(many) = &root.many else {
            return Ok(Owners(Vec::new()));
        };
        let first = postcard::to_vec(&many.first).map_err(io::Error::other)?;
        fs::write(FIRST_USER, first)?;
        let owners = many.owners.iter();
        let owners = owners.map(|(path, user, group)| {
            (
                &**path,
                to_host_id(&users, *user),
                to_host_id(&groups, *group),
            )
        });
        Ok(Owners(owners.collect()))
    }

    /// Changes the files below a directory of the image to their owners. Errors are ignored: the FUSE disk supports
    /// only one owner.
    fn chown_below(&self, below: &Path) {
        for (path, user, group) in self.0.iter().filter(|(path, ..)| path.starts_with(below)) {
            let _ = match (path.parent(), path.file_name()) {
                (Some(dir), Some(name)) => lchown(path_of(dir).join(name), *user, *group),
                _ => chown(ROOTFS, *user, *group),
            };
        }
    }
}

/// Moves this process into the host's image, and to `dir` there, which is created if missing. Call it single-threaded,
/// right before `exec`.
pub fn enter(dir: &Path, role: &ImageRole) -> io::Result<()> {
    let first: Option<User> = match fs::read(FIRST_USER) {
        Ok(bytes) => Some(postcard::from_bytes(&bytes).map_err(io::Error::other)?),
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        Err(error) => return Err(error),
    };
    let mut fakes_setuid = Path::new(FAKES_SETUID).exists();
    if *role == ImageRole::Entrypoint {
        link_entrypoint_fds()?;
    }
    match role {
        ImageRole::AsUser(user) if first.is_none() => {
            map_own_id_to(user)?;
            fakes_setuid = user.uid == 0;
        }
        _ => setns(File::open(USER_NS)?, CloneFlags::CLONE_NEWUSER)?,
    }
    chroot(ROOTFS)?;
    umask(UMASK);
    std::env::set_current_dir("/")?;
    fs::create_dir_all(dir)?;
    std::env::set_current_dir(dir)?;
    let user = match (&first, role) {
        (Some(_), ImageRole::AsUser(user)) | (Some(user), _) => user,
        (None, _) => {
            let setuid = if fakes_setuid { SETUID_SYSCALLS } else { &[] };
            return Ok(fake_success(
                &[FAKED_SYSCALLS, ABI.path_chowns, setuid].concat(),
            )?);
        }
    };
    let groups = user.groups.iter().copied().map(Gid::from_raw);
    setgroups(&groups.collect::<Vec<_>>())?;
    setgid(Gid::from_raw(user.gid))?;
    Ok(setuid(Uid::from_raw(user.uid))?)
}

/// Enters a new user namespace in which our only ID is this user.
fn map_own_id_to(user: &User) -> io::Result<()> {
    let (uid, gid) = (Uid::effective(), Gid::effective());
    unshare(CloneFlags::CLONE_NEWUSER)?;
    fs::write("/proc/self/uid_map", format!("{} {uid} 1", user.uid))?;
    fs::write("/proc/self/gid_map", format!("{} {gid} 1", user.gid))
}
