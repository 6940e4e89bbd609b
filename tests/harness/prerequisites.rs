//! Prerequisites of tests, and the outcome of a test when one is missing.
//!
//! Call these functions on the test's own thread: on any other, skipping fails the test.

use std::panic::resume_unwind;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;
use std::{env, fs};

use paxosctl_hosts::{Disk, Host, HostError, HostSpec, Network};

use super::{Skipped, is_full_tier};

#[derive(Clone, Copy)]
pub enum Need<'a> {
    /// User and mount namespaces, entered with `unshare`.
    Namespaces,
    /// Isolated hosts: user namespaces and `/dev/net/tun`.
    Hosts,
    /// Isolated hosts with breakable disks: also `/dev/fuse`.
    Disks,
    Python,
    /// A program that CI installs.
    Program(&'a str),
    /// A program that CI does not install, so that even the full tier skips without it.
    Optional(&'a str),
    /// The privilege to switch to another user. The full tier skips without it.
    Root,
    /// `TEST_ALL=1`, for an exhaustive variant, a costly test, or a plan that needs a race. The full tier skips without it.
    AllTests,
}

/// Returns only if every prerequisite is met.
pub fn require(needs: &[Need]) {
    for need in needs {
        match *need {
            Need::Namespaces => probed(&NAMESPACES, probe_namespaces),
            Need::Hosts => probed(&HOSTS, || probe_host(false)),
            Need::Disks => probed(&DISKS, || probe_host(true)),
            Need::Python => require(&[Need::Program("python3")]),
            Need::Program(name) if find_program(name).is_none() => unavailable(name),
            Need::Optional(name) if find_program(name).is_none() => skip(name),
            Need::Root if !nix::unistd::geteuid().is_root() => skip("root"),
            Need::AllTests if !test_settings::is_exhaustive() => skip("TEST_ALL=1"),
            Need::Program(_) | Need::Optional(_) | Need::Root | Need::AllTests => {}
        }
    }
}

/// Ends a test that lacks something which CI provides: skipped in the fast tier, failed in the full tier.
#[track_caller]
pub fn unavailable(needed: &str) -> ! {
    assert!(!is_full_tier(), "the full tier needs {needed}");
    skip(needed)
}

/// Ends a test as skipped, in either tier.
pub fn skip(needed: &str) -> ! {
    resume_unwind(Box::new(Skipped(format!("needs {needed}"))))
}

/// Searches `PATH`, then the directories in which Debian keeps servers.
pub fn find_program(name: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let postgres = fs::read_dir("/usr/lib/postgresql").into_iter().flatten();
    env::split_paths(&path)
        .chain(postgres.flatten().map(|version| version.path().join("bin")))
        .chain(["/usr/sbin".into()])
        .map(|dir| dir.join(name))
        .find(|file| file.is_file())
}

/// Cached result of a probe: the missing prerequisite, if any.
type Probe = OnceLock<Option<String>>;

static NAMESPACES: Probe = OnceLock::new();
static HOSTS: Probe = OnceLock::new();
static DISKS: Probe = OnceLock::new();

fn probed(cache: &Probe, probe: fn() -> Option<String>) {
    if let Some(needed) = cache.get_or_init(probe) {
        unavailable(needed);
    }
}

/// Mounts something, because AppArmor on Ubuntu allows the namespace and denies its capabilities.
fn probe_namespaces() -> Option<String> {
    let mount = ["-Urm", "mount", "-t", "tmpfs", "none", "/tmp"];
    let output = Command::new("unshare").args(mount).output();
    let works = output.is_ok_and(|output| output.status.success());
    (!works).then(|| "user namespaces".to_owned())
}

fn probe_host(with_disk: bool) -> Option<String> {
    let root = tempfile::tempdir().expect("a directory");
    let dir = root.path().join("s1");
    fs::create_dir(&dir).expect("a directory");
    let spec = HostSpec {
        disk: with_disk.then(|| Disk::new(&dir, &root.path().join("undo")).expect("a disk")),
        ..HostSpec::new("s1", [10, 20, 30, 1].into(), &dir)
    };
    let needed = match with_disk {
        true => "user namespaces, /dev/net/tun and /dev/fuse",
        false => "user namespaces and /dev/net/tun",
    };
    match Host::start(&Network::start(1).expect("a network"), &spec) {
        Ok(_) => None,
        Err(HostError::Machine { cause, .. }) => Some(format!("{needed}: {cause}")),
        // Any other error is a bug, and no reason to skip.
        Err(error) => panic!("{error}"),
    }
}
