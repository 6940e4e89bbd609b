//! Builds a host's mount namespace: the machine's file system read-only, with some private directories and files.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::libc;
use nix::mount::{MsFlags, mount};
use nix::sys::stat::{Mode, umask};
use nix::unistd::{getegid, geteuid};

use super::init_protocol::Setup;
use super::mounts::{
    PRIVATE_DIRS, bind, create_mount_point, fd_path, mount_table, mount_tmpfs, open,
    set_mount_flags,
};
use crate::error::{SetupFailure, SetupStep};

/// Devices in the private `/dev`, if the machine has them.
const DEVICES: [&str; 8] = [
    "null", "zero", "full", "random", "urandom", "tty", "net/tun", "fuse",
];
pub(crate) const SHARED_MEMORY: &str = "/dev/shm";
/// Parts of `/proc` that only root can write, and could do harm with.
const ROOT_WRITABLE_PROC: [&str; 5] = ["sys", "sysrq-trigger", "irq", "bus", "fs"];

/// The short path of this host's directory in every host of its network. It is needed because a Unix socket path is
/// limited to 107 bytes.
pub fn short_dir(host: &str) -> PathBuf {
    Path::new("/run").join(host)
}

/// Open handles to the machine's directories that the host's private ones hide.
#[derive(Debug)]
pub(crate) struct HiddenDirs {
    dirs: Vec<(PathBuf, File)>,
}

/// Sets up the host's mounts for this process and its children. `serve` gets the FUSE descriptor of the host's disk,
/// which blocks until it is served.
pub(crate) fn make(
    setup: &Setup,
    serve: impl FnOnce(File) -> Result<(), SetupFailure>,
) -> Result<HiddenDirs, SetupFailure> {
    // Mounts do not propagate out of the host, but unmounts propagate in.
    set_mount_flags("/", MsFlags::MS_SLAVE | MsFlags::MS_REC)?;
    let writable: Vec<&Path> = [&setup.dir]
        .into_iter()
        .chain(&setup.writable)
        .map(Path::new)
        .collect();
    for dir in &writable {
        bind(dir, dir)?;
    }
    if setup.has_disk {
        serve(mount_fuse(writable[0], "default_permissions,allow_other")?)?;
    }
    remount_read_only(&writable)?;

    let before = umask(Mode::empty());
    let mut hidden = HiddenDirs { dirs: Vec::new() };
    for private_dir in PRIVATE_DIRS {
        // The directory may be a symlink to another of these, or missing.
        let Ok(private_dir) = fs::canonicalize(private_dir) else {
            continue;
        };
        let taken = hidden.dirs.iter().any(|(other, _)| *other == private_dir);
        if !taken && !writable.contains(&private_dir.as_path()) {
            let machine = open(&private_dir)?;
            hidden.dirs.push((private_dir, machine));
        }
    }
    let devices = open(Path::new("/dev"))?;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), flags, None::<&str>)
        .map_err(|errno| SetupFailure::new(SetupStep::Proc, "/proc", errno))?;
    for (private_dir, _) in &hidden.dirs {
        mount_tmpfs(private_dir, "mode=1777")?;
    }
    let seen = writable
        .iter()
        .copied()
        .chain(setup.seen.iter().map(Path::new));
    for path in seen {
        hidden.expose(path)?;
    }
    // The real path stays valid too, because programs may have stored it.
    let own = short_dir(&setup.name);
    create_mount_point(&own, true)?;
    bind(writable[0], &own)?;
    for (name, dir) in &setup.dirs {
        let link = short_dir(name);
        if !link.exists() {
            symlink(dir, &link).map_err(|error| {
                SetupFailure::io(SetupStep::File, link.display().to_string(), &error)
            })?;
        }
    }
    make_devices(&devices)?;
    // If a host's directory is in `/dev/shm`, expose the top-level entry that contains it.
    for path in &writable {
        let mut inside = path.strip_prefix(SHARED_MEMORY).into_iter().flatten();
        if let Some(name) = inside.next() {
            let machine = fd_path(&devices).join("shm").join(name);
            expose(&machine, &Path::new(SHARED_MEMORY).join(name))?;
        }
    }
    make_etc_files(setup)?;
    make_boot_id()?;
    umask(before);
    for (index, overlay) in setup.overlays.iter().enumerate() {
        overlay.mount(index)?;
    }
    Ok(hidden)
}

/// Makes the root-writable parts of `/proc` read-only. Call it last: the network settings are there too.
pub(crate) fn protect_proc() -> Result<(), SetupFailure> {
    for name in ROOT_WRITABLE_PROC {
        let path = Path::new("/proc").join(name);
        if path.exists() {
            bind(&path, &path)?;
            set_mount_flags(
                &path,
                MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY,
            )?;
        }
    }
    Ok(())
}

impl HiddenDirs {
    /// Whether the path is an executable of the machine, hidden by a private directory.
    pub fn has_program(&self, path: &Path) -> bool {
        let mut dirs = self.dirs.iter();
        let inside = dirs.find_map(|(dir, machine)| {
            let rest = path.strip_prefix(dir).ok()?;
            fs::metadata(fd_path(machine).join(rest)).ok()
        });
        inside.is_some_and(|found| found.is_file() && found.permissions().mode() & 0o111 != 0)
    }

    /// Bind-mounts the hidden top-level entry that contains `path`: all of `/tmp/x` for `/tmp/x/y/z`, and every entry
    /// except dotfiles for `/tmp` itself.
    pub fn expose(&self, path: &Path) -> Result<(), SetupFailure> {
        let mut dirs = self.dirs.iter();
        let Some((dir, machine)) = dirs.find(|(dir, _)| path.starts_with(dir)) else {
            return Ok(());
        };
        let machine = fd_path(machine);
        if let Some(name) = path.iter().nth(dir.iter().count()) {
            return expose(&machine.join(name), &dir.join(name));
        }
        for entry in fs::read_dir(&machine).into_iter().flatten().flatten() {
            let name = entry.file_name();
            if !name.as_bytes().starts_with(b".") {
                // The entry may be gone by now.
                let _ = expose(&entry.path(), &dir.join(name));
            }
        }
        Ok(())
    }
}

/// Bind-mounts a file or directory. Other types are skipped: a socket of the machine would lead out of the host.
fn expose(machine: &Path, target: &Path) -> Result<(), SetupFailure> {
    match fs::metadata(machine) {
        Ok(found) if (found.is_file() || found.is_dir()) && !target.exists() => {
            create_mount_point(target, found.is_dir())?;
            bind(machine, target)
        }
        _ => Ok(()),
    }
}

/// Mounts a FUSE file system that the owner serves.
pub(super) fn mount_fuse(dir: &Path, access: &str) -> Result<File, SetupFailure> {
    const FUSE: &str = "/dev/fuse";
    let failure = |error: io::Error| SetupFailure::io(SetupStep::Disk, FUSE, &error);
    let fuse = File::options().read(true).write(true).open(FUSE);
    let fuse = fuse.map_err(failure)?;
    let options = format!(
        "fd={},rootmode=40000,user_id={},group_id={},{access}",
        fuse.as_raw_fd(),
        geteuid(),
        getegid()
    );
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    let kind = Some("fuse.paxosctl");
    mount(Some("paxosctl"), dir, kind, flags, Some(&*options))
        .map_err(|errno| SetupFailure::new(SetupStep::Disk, dir.display().to_string(), errno))?;
    Ok(fuse)
}

/// Makes every mount read-only except these. Otherwise root could write everywhere, and a system under test would work
/// for one user but not for another.
fn remount_read_only(writable: &[&Path]) -> Result<(), SetupFailure> {
    for (path, options) in mount_table()? {
        let has = |option: &[u8]| options.split(|&byte| byte == b',').any(|one| one == option);
        if has(b"ro") || writable.iter().any(|dir| path.starts_with(dir)) {
            continue;
        }
        // Repeat the existing flags: an ordinary user may not clear them.
        let mut flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
        for (option, flag) in [
            (&b"nosuid"[..], MsFlags::MS_NOSUID),
            (b"nodev", MsFlags::MS_NODEV),
            (b"noexec", MsFlags::MS_NOEXEC),
        ] {
            flags.set(flag, has(option));
        }
        match set_mount_flags(&path, flags) {
            // The mount is covered by another or belongs to another user, so the host cannot reach it.
            Err(failure)
                if [Errno::ENOENT, Errno::EINVAL, Errno::EACCES]
                    .contains(&Errno::from_raw(failure.errno)) => {}
            result => result?,
        }
    }
    Ok(())
}

/// Builds a `/dev` without block devices and other users' terminals.
fn make_devices(machine: &File) -> Result<(), SetupFailure> {
    mount_tmpfs(Path::new("/dev"), "mode=755")?;
    for name in DEVICES {
        let device = fd_path(machine).join(name);
        if device.exists() {
            let mount_point = Path::new("/dev").join(name);
            create_mount_point(&mount_point, false)?;
            bind(&device, &mount_point)?;
        }
    }
    create_mount_point(Path::new("/dev/pts"), true)?;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NOEXEC;
    let options = Some("newinstance,ptmxmode=0666,mode=620");
    mount(Some("devpts"), "/dev/pts", Some("devpts"), flags, options)
        .map_err(|errno| SetupFailure::new(SetupStep::Mount, "/dev/pts", errno))?;
    for (target, link) in [
        ("pts/ptmx", "/dev/ptmx"),
        ("/proc/self/fd", "/dev/fd"),
        ("/proc/self/fd/0", "/dev/stdin"),
        ("/proc/self/fd/1", "/dev/stdout"),
        ("/proc/self/fd/2", "/dev/stderr"),
    ] {
        symlink(target, link).map_err(|error| SetupFailure::io(SetupStep::File, link, &error))?;
    }
    fs::create_dir(SHARED_MEMORY)
        .and_then(|()| fs::set_permissions(SHARED_MEMORY, Permissions::from_mode(0o1777)))
        .map_err(|error| SetupFailure::io(SetupStep::File, SHARED_MEMORY, &error))
}

/// Writes the host's private name resolution and user files in `/etc`.
fn make_etc_files(setup: &Setup) -> Result<(), SetupFailure> {
    let mut hosts = "127.0.0.1\tlocalhost\n".to_owned();
    // A reverse lookup returns the first name.
    let own = setup.image.iter().flat_map(|image| image.hostname.clone());
    let own = own.map(|name| (name, setup.address));
    let mut written = BTreeSet::new();
    let is_foreign = |name: &String| {
        (setup.names.iter()).any(|(other, address)| other == name && *address != setup.address)
    };
    let mut names = setup.names.clone();
    names.retain(|(name, _)| !setup.has_dynamic_names || !is_foreign(name));
    for (name, address) in own.chain(names) {
        if written.insert((name.clone(), address)) {
            let _ = writeln!(hosts, "{address}\t{name}");
        }
    }
    let (user, group) = (geteuid(), getegid());
    let mut passwd = b"root:x:0:0:root:/root:/bin/sh\n".to_vec();
    let home = short_dir(&setup.name);
    let home = home.display();
    passwd.extend(format!("user:x:{user}:{group}:user:{home}:/bin/sh\n").bytes());
    passwd.extend(b"nobody:x:65534:65534:nobody:/nonexistent:/bin/false\n");
    let groups = format!("root:x:0:\nuser:x:{group}:\nnogroup:x:65534:\n");
    private_file("hosts", hosts.as_bytes())?;
    private_file("hostname", format!("{}\n", setup.name).as_bytes())?;
    // Without a name server, no lookup waits for one.
    let resolver = if setup.has_dynamic_names {
        crate::net::dns::RESOLV_CONF
    } else {
        ""
    };
    private_file("resolv.conf", resolver.as_bytes())?;
    private_file("passwd", &passwd)?;
    private_file("group", groups.as_bytes())
}

/// Gives the host a fresh `boot_id`, as after a reboot. Stores such as LMDB trust unsynced data while the boot ID is
/// unchanged, so with the machine's ID they would be blamed for what a power loss took.
///
/// They accept only a file on procfs, and without an ID treat every kill as a power loss. The only text there that a
/// host can set for itself is its NIS domain name, which nothing else uses.
fn make_boot_id() -> Result<(), SetupFailure> {
    let kernel = Path::new("/proc/sys/kernel");
    let Ok(id) = fs::read_to_string(kernel.join("random/uuid")) else {
        return Ok(());
    };
    let id = id.trim_end();
    // SAFETY: the call reads exactly `id.len()` bytes.
    let set = unsafe { libc::setdomainname(id.as_ptr().cast(), id.len()) };
    Errno::result(set).map_err(|errno| SetupFailure::new(SetupStep::File, "boot_id", errno))?;
    bind(&kernel.join("domainname"), &kernel.join("random/boot_id"))
}

/// Mounts a private file over one in `/etc`.
fn private_file(name: &str, text: &[u8]) -> Result<(), SetupFailure> {
    let etc_path = Path::new("/etc").join(name);
    let failed = |error: &io::Error| {
        SetupFailure::io(SetupStep::File, etc_path.display().to_string(), error)
    };
    let write = |path: &Path| {
        fs::write(path, text)
            .and_then(|()| fs::set_permissions(path, Permissions::from_mode(0o444)))
    };
    match fs::canonicalize(&etc_path) {
        Ok(machine) => {
            let own = Path::new("/dev").join(name);
            write(&own).map_err(|error| failed(&error))?;
            bind(&own, &machine)?;
            fs::remove_file(&own).map_err(|error| failed(&error))
        }
        // A dangling symlink into a now private directory, as with systemd.
        Err(_) if fs::symlink_metadata(&etc_path).is_ok() => {
            let target = fs::read_link(&etc_path).map_err(|error| failed(&error))?;
            let target = Path::new("/etc").join(target);
            let parent = target.parent().unwrap_or(Path::new("/"));
            fs::create_dir_all(parent)
                .and_then(|()| write(&target))
                .map_err(|error| failed(&error))
        }
        // Programs on this machine manage without a missing file, but hosts need these to find each other.
        Err(error) if ["hosts", "resolv.conf"].contains(&name) && !text.is_empty() => {
            Err(failed(&error))
        }
        Err(_) => Ok(()),
    }
}
