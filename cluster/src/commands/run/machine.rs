//! Tests the kernel's features.

use paxosctl_hosts::{ClockSetting, Disk, Host, HostError, HostSpec, Network};

use crate::process::nth_address;

/// The setting of this machine that keeps a host from starting, with or without a breakable disk and a clock of its own.
pub(in crate::commands) fn problem(has_disk: bool, has_clock: bool) -> Option<HostError> {
    let root = tempfile::tempdir().ok()?;
    let dir = root.path().join("s1");
    std::fs::create_dir(&dir).ok()?;
    let mut spec = HostSpec::new("s1", nth_address(0, 0), &dir);
    spec.disk = has_disk
        .then(|| Disk::new(&dir, &root.path().join("undo")))
        .transpose()
        .ok()?;
    spec.has_clock = has_clock;
    let started = Network::start(0).and_then(|network| {
        let mut host = Host::start(&network, &spec)?;
        if has_clock {
            host.set_clock(ClockSetting::RIGHT)?;
        }
        Ok(())
    });
    started
        .err()
        .filter(|error| matches!(error, HostError::Machine { .. }))
}
