//! The kernel that programs see: its version, and a tmpfs in place of `/sys` and `/proc/sys`.
//!
//! Real files, unlike intercepted reads, also agree on which of them exist.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use nix::mount::{MsFlags, mount};

use crate::platform::page_size;

/// The oldest kernel that can simulate, so that no program relies on what the real one may lack.
pub const RELEASE: &str = "5.14.0";
pub const VERSION: &str = "#1 SMP";

const FILES: &str = include_str!("kernel_files.txt");
const SYSCTLS: &str = "/proc/sys";
/// The copy of [`SYSCTLS`]. A sandbox can mount its own `/proc` only while no part of the supervisor's is covered.
const FIXED_SYSCTLS: &str = "/sys/.sysctls";
const NONE: Option<&str> = None;

/// The size of a transparent huge page, which one entry of the second-lowest page table maps.
pub fn huge_page_size() -> u64 {
    page_size() * page_size() / 8
}

/// Covers `/sys` in this mount namespace, and prepares [`cover_sysctls`].
pub(crate) fn cover_sysfs() -> io::Result<()> {
    let kind = Some("tmpfs");
    mount(kind, "/sys", kind, MsFlags::empty(), Some("mode=755"))?;
    let files = FILES
        .replace(SYSCTLS, FIXED_SYSCTLS)
        .replace("{release}", RELEASE)
        .replace("{version}", VERSION)
        .replace("{huge_page}", &huge_page_size().to_string());
    for line in files.lines().filter(|line| !line.starts_with('#')) {
        let Some((path, value)) = line.split_once(' ') else {
            fs::create_dir_all(line)?;
            continue;
        };
        fs::create_dir_all(Path::new(path).parent().unwrap_or(path.as_ref()))?;
        fs::write(path, format!("{value}\n"))?;
        fs::set_permissions(path, fs::Permissions::from_mode(0o444))?;
    }
    let flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
    Ok(mount(NONE, "/sys", NONE, flags, NONE)?)
}

/// Covers `/proc/sys` in this mount namespace, which belongs to a simulation. No sandbox can be created inside it afterwards.
///
/// The names of the UTS namespace stay real. The domain name also serves as the boot ID, which some programs accept only from procfs.
///
/// # Errors
/// A mount is refused.
pub fn cover_sysctls() -> io::Result<()> {
    let bind = |from: &str, to: &str| mount(Some(from), to, NONE, MsFlags::MS_BIND, NONE);
    let real = File::open(format!("{SYSCTLS}/kernel"))?;
    bind(FIXED_SYSCTLS, SYSCTLS)?;
    for (from, to) in [
        ("hostname", "hostname"),
        ("domainname", "domainname"),
        ("domainname", "random/boot_id"),
    ] {
        let from = format!("/proc/self/fd/{}/{from}", real.as_raw_fd());
        bind(&from, &format!("{SYSCTLS}/kernel/{to}"))?;
    }
    Ok(())
}
