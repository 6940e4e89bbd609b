//! Injects disk and clock faults into a server, from the rule file in its directory. The file is loaded at startup and
//! on request.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, raise};
use paxosctl_faults::Hold;
use paxosctl_faults::host::ActiveDiskFaults;
use tokio::time::Instant;

use super::reporter::Reporter;
use super::rule_file;
use crate::event::Event;
use crate::host_faults::{DiskHooks, FaultHit, FaultyDisk, HostFault, HostFaults, LocalHost};
use crate::wal::Disk;

/// Name of the host fault rule file in a server's directory.
pub const MACHINE_FILE: &str = "machine.json";

/// Interval at which a sync that is held checks whether its fault was healed.
const HEAL_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Applies the effects of disk faults to this process.
struct ThisProcess {
    reporter: Reporter,
    has_recovered: AtomicBool,
}

impl DiskHooks for ThisProcess {
    fn hold(&self, hold: Hold) {
        // No heal could release a sync of the recovery, because a server that is starting reloads no rules.
        if !self.has_recovered.load(Ordering::Relaxed) {
            return;
        }
        let began = Instant::now();
        while let Some(left) = hold.total().checked_sub(began.elapsed()) {
            thread::sleep(left.min(HEAL_POLL_INTERVAL));
        }
    }

    fn strike(&self, strike: FaultHit) {
        let kills = strike.kills;
        self.reporter.event(strike.into());
        if kills {
            // If the signal cannot be raised, the write still fails, which ends the process.
            let _ = raise(Signal::SIGKILL);
        }
    }
}

pub struct HostFaultInjector {
    file: PathBuf,
    reporter: Reporter,
    machine: LocalHost,
    started: Instant,
    hooks: Arc<ThisProcess>,
    slows_syncs: bool,
}

impl HostFaultInjector {
    /// Loads a starting server's rule file, if any.
    pub fn load(name: &str, dir: &Path, reporter: Reporter) -> HostFaultInjector {
        let seed = name
            .bytes()
            .fold(u64::from(std::process::id()), |seed, byte| {
                seed.wrapping_mul(31).wrapping_add(byte.into())
            });
        let hooks = Arc::new(ThisProcess {
            reporter,
            has_recovered: AtomicBool::new(false),
        });
        let mut machine = HostFaultInjector {
            file: dir.join(MACHINE_FILE),
            reporter,
            machine: LocalHost::new(Arc::new(ActiveDiskFaults::new(seed, hooks.clone()))),
            hooks,
            slows_syncs: false,
            started: Instant::now(),
        };
        match read(&machine.file) {
            Ok(Some(table)) => machine.set(&table),
            Ok(None) => {}
            Err(reason) => reporter.event(Event::MachineRefused { reason }),
        }
        machine
    }

    /// Applies the rule file.
    pub fn reload(&mut self) {
        match read(&self.file) {
            Ok(Some(table)) => self.set(&table),
            // The file never existed or was removed: no faults.
            Ok(None) => self.set(&HostFaults::default()),
            Err(reason) => self.reporter.event(Event::MachineRefused { reason }),
        }
    }

    fn set(&mut self, table: &HostFaults) {
        let events = self.machine.set(self.started.elapsed(), table);
        self.reporter.events(events);
        self.slows_syncs =
            (table.rules.iter()).any(|rule| matches!(rule.what, HostFault::SlowSync { .. }));
    }

    /// Lets rules hold syncs from now on.
    pub fn end_recovery(&self) {
        self.hooks.has_recovered.store(true, Ordering::Relaxed);
    }

    /// Whether a rule may hold a sync. The thread that reloads the rules must then leave syncs to other threads.
    pub fn slows_syncs(&self) -> bool {
        self.slows_syncs
    }

    /// Wraps `disk` so that the active disk faults apply to it.
    pub fn disk<D: Disk>(&self, disk: D) -> FaultyDisk<D> {
        FaultyDisk::new(disk, self.machine.disk_faults().clone())
    }

    /// Reading of the server's clock, including clock faults.
    pub fn now(&self) -> Duration {
        self.machine.now(self.started.elapsed())
    }

    /// Time since the server started, unaffected by clock faults.
    pub fn true_elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Real instant at which the server's clock will read `clock_time`.
    pub fn to_instant(&self, clock_time: Duration) -> Instant {
        Instant::now() + self.machine.real_wait(self.started.elapsed(), clock_time)
    }

    /// Reports the effects of the active rules so far. Called before the server exits.
    pub fn report_so_far(&self) {
        self.reporter.events(self.machine.hit_events());
    }
}

fn read(path: &Path) -> Result<Option<HostFaults>, String> {
    let table: Option<HostFaults> = rule_file::read(path)?;
    if let Some(table) = &table {
        let validation = table.check();
        validation.map_err(|error| format!("{}: {error}", path.display()))?;
    }
    Ok(table)
}
