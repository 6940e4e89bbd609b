//! An isolated host with a FUSE disk that simulates power loss.

use std::path::PathBuf;

use paxosctl_engine::fault::UnsyncedPolicy;
use paxosctl_hosts::{Disk, Host, HostError, HostSpec, LostData};

use super::hosts::{Lan, shell, wait_for_program};
use crate::harness::{Need, require};

pub struct DiskHost {
    pub lan: Lan,
    pub disk: Disk,
    host: Option<Host>,
    /// The disk's backing directory.
    pub dir: PathBuf,
}

impl DiskHost {
    /// Requires [`Need::Disks`].
    pub fn new() -> DiskHost {
        require(&[Need::Disks]);
        let lan = Lan::new(1);
        let dir = lan.spec(1).dir;
        let disk = Disk::new(&dir, &lan.workdir.path().join("beside")).expect("a disk");
        let mut machine = DiskHost {
            lan,
            disk,
            host: None,
            dir,
        };
        machine.boot();
        machine
    }

    fn start(&self) -> Result<Host, HostError> {
        let spec = HostSpec {
            disk: Some(self.disk.clone()),
            ..self.lan.spec(1)
        };
        Host::start(&self.lan.network, &spec)
    }

    /// Starts the host, killing it first if it is running.
    pub fn boot(&mut self) {
        self.host = None;
        self.host = Some(self.start().unwrap_or_else(|error| panic!("{error}")));
    }

    /// Restarts the host directly on the backing directory.
    pub fn boot_without_fuse(&mut self) {
        self.host = None;
        self.host = Some(self.lan.start(1));
    }

    pub fn host(&mut self) -> &mut Host {
        self.host.as_mut().expect("it is up")
    }

    /// Cuts the power, drops unsynced data according to `keep`, and reboots.
    pub fn power_cycle(&mut self, keep: UnsyncedPolicy) -> LostData {
        self.disk.power_off();
        self.host = None;
        let lost = self.disk.lose_unsynced(1, keep, false).expect("a loss");
        self.boot();
        lost
    }

    /// Kills the processes first, as a run does. They would outlive the host's init, and so its disk, for a moment.
    pub fn kill_host(&mut self) {
        self.host().signal_all(nix::sys::signal::Signal::SIGKILL);
        self.host = None;
    }

    /// Runs a shell command that must succeed, and returns its output.
    #[track_caller]
    pub fn run_shell(&mut self, line: &str) -> String {
        let dir = self.dir.clone();
        let pid = shell(self.host(), &dir, line);
        let (status, out) = wait_for_program(self.host(), &dir, pid);
        assert_eq!(status, "exit 0", "{out}");
        out
    }
}
