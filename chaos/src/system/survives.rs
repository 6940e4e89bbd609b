//! The `survives` key of a description: the faults under which the system's claims are meant to hold.

use paxosctl_judge::OrderBy;
use serde::{Deserialize, Serialize};

use super::Description;
use crate::fault::kill::KILL;
use crate::fault::pause::PAUSE;
use crate::fault::stall::STALL;
use crate::fault::{FaultGroup, FaultKind, KINDS};

/// The faults that a system claims to survive, as its description states them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Survives {
    /// Names of fault kinds and of their groups; `None` for the default.
    pub faults: Option<Vec<String>>,
    /// Whether the claim holds only while a majority of the servers stays healthy.
    pub spare_majority: bool,
}

impl Description {
    /// Whether `may_lose` also applies to a kill, as for a store that buffers writes in its own memory.
    pub fn may_lose_in_kill(&self) -> bool {
        !self.crash.may_lose.is_zero() && !self.survives.claims(&KILL, true)
    }
}

impl Survives {
    /// Whether this fault kind is claimed. The default is every group, without `power` if a power loss may discard
    /// acknowledged writes.
    pub fn claims(&self, kind: &FaultKind, may_lose: bool) -> bool {
        let kind = if *kind == STALL { &PAUSE } else { kind };
        let group = kind.survives.and_then(|entry| entry.group);
        let is_named =
            |name: &String| name == kind.name || group.is_some_and(|it| name == it.name());
        match &self.faults {
            Some(names) => names.iter().any(is_named),
            None => group.is_some_and(|group| group != FaultGroup::Power || !may_lose),
        }
    }

    /// The names that `faults` can list: the groups, the kinds of each group, and the kinds without a group.
    pub(crate) fn valid_names() -> Vec<&'static str> {
        let kinds = KINDS
            .iter()
            .filter_map(|kind| Some((kind.name, kind.survives?)));
        let mut kinds: Vec<_> = kinds.collect();
        kinds.order_by(|(_, entry)| (entry.group.is_none(), entry.group, entry.list_rank));
        let groups = FaultGroup::ALL.into_iter().map(FaultGroup::name);
        groups
            .chain(kinds.into_iter().map(|(name, _)| name))
            .collect()
    }
}
