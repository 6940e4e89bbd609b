#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod cluster;
mod detect_container;
mod disk;
mod error;
#[cfg(feature = "images")]
pub mod image;
mod line_buffering;
mod net;
pub mod process;
mod program;
mod rootfs;
mod sandbox;
mod spec;
mod spin;
mod time_slice;
mod tmpfs;
mod tracer;
mod unpacked;

pub use cluster::{Cluster, ClusterBuilder, ClusterError, HostGroup};
pub use disk::{
    Condition, CrashChoice, CrashState, Disk, DiskSnapshot, FileEvent, FileOperation, Flipped,
    HeldOperation, LostChange, LostData, OptionalLoss, Recording, Replay, Scenario,
};
pub use error::HostError;
pub use net::link::{Count, LinkTraffic, OtherPortTraffic};
pub use net::network::{LinksError, Network};
pub use nix::{sys::signal::Signal, unistd::Pid};
pub use paxosctl_faults::host::{
    AddressFault, ClockRate, FaultHit, FilePattern, HostFault, HostFaultRule, HostFaults, IoFault,
    LogRegion, UnsyncedPolicy,
};
pub use paxosctl_faults::link::{
    Distribution, LinkFault, LinkHits, LinkRules, LinkRulesError, PortRange, PortRangeError, Rule,
    Side,
};
pub use paxosctl_sim::lineage::{ChildCrash, ChildEnd};
pub use rootfs::{Access, Mount, RootFs};
pub use sandbox::enter::{enter, enter_image};
pub use sandbox::filesystem::short_dir;
pub use sandbox::host::{Host, Program};
pub use sandbox::overlay::Overlay;
pub use sandbox::uid_map::remove_all;
pub use spec::HostSpec;
pub use tmpfs::Tmpfs;
pub use tracer::{ClockCoverage, ClockSet, ClockSetting};

/// Items that paxosctl's own crates share. **They are no part of the API.**
#[doc(hidden)]
pub mod internal {
    pub use crate::disk::{copy_as_own, release_killed_threads};
    pub use crate::line_buffering::line_buffered_channel;
    pub use crate::net::dns::{Directory, LookupFault, LookupHits};
    pub use crate::net::network::{
        address_of, catch_up, control_observer, observe_payload, observe_segments, probe_half_open,
        set_directory, take_lookup_hits, take_payload,
    };
    pub use crate::net::observer::{Effects, SegmentObserver, TcpSegment};
    pub use crate::process::unreaped_cpu_time;
    pub use crate::rootfs::{ROOTFS, list_in_image};
}
