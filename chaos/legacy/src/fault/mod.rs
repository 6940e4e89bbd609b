//! Fault kinds, each declared in its own file.

mod effect;
mod kind;
mod selector;
mod spec;

pub use paxosctl_engine::fault::{
    DefaultInRandom, DelayBound, DiskDamage as Damage, ErrorLocation, FilePattern, HealPolicy,
    LogRegion, MembersChange, ParamError, ParamSpec, ParamType, ParamValue, Params, Pick,
    SelectorKind, SystemClass, UnsyncedPolicy, manual_table,
};

pub use effect::FaultEffect;
pub use kind::{FaultGenerator, FaultKind, GeneratedFault, KINDS};
pub use selector::{
    GroupMember, LinkSelector, NodeSelector, Partition, PartitionShape, RoleSelector, Selector,
    ServerMode,
};
pub use spec::FaultSpec;
