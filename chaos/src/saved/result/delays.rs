//! The time that a run lost to its system or to its machine.

use serde::{Deserialize, Serialize};

/// A period at the end of the traffic in which writes were invoked, and none of them was acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WriteStall {
    /// The invocation of the first such write.
    pub from_us: u64,
    /// The completion of the last.
    pub to_us: u64,
}

/// The delays of a run on real processes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MachineDelays {
    /// The time for which the run's processes waited for a processor because of other work on the machine.
    pub cpu_wait_us: u64,
    /// The longest time by which a fault missed its planned time; 0 if that is under 500 ms.
    pub fault_delay_us: u64,
}
