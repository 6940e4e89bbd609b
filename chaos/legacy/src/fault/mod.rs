//! Fault kinds, each declared in its own file.

mod kind;
mod selector;
mod spec;

pub use paxosctl_engine::fault::{
    DefaultInRandom, DelayBound, DiskDamage as Damage, ErrorLocation, FaultEffect, FilePattern,
    HealPolicy, LogRegion, MembersChange, ParamError, ParamSpec, ParamType, ParamValue, Params,
    Pick, SelectorKind, SystemClass, UnsyncedPolicy, manual_table,
};

pub use kind::{FaultGenerator, FaultKind, GeneratedFault, KINDS};
pub use selector::{
    GroupMember, LinkSelector, NodeSelector, Partition, PartitionShape, RoleSelector, Selector,
    ServerMode,
};
pub use spec::FaultSpec;
