//! Disk and clock fault injection inside a server. [`LocalHost`] and [`FaultyDisk`] apply the rules, and [`MonotonicClock`]
//! derives monotonic time from the skewed clock.

mod clock;
mod faulty_disk;
mod local;
mod monotonic;

pub use clock::Clock;
pub use faulty_disk::FaultyDisk;
pub use local::LocalHost;
pub use monotonic::MonotonicClock;
pub use paxosctl_faults::host::{
    ActiveDiskFaults, ClockRate, DiskHooks, FURTHEST_JUMP, FaultHit, HostFault, HostFaultRule,
    HostFaults, HostFaultsError, MAX_SYNC_DELAY,
};
