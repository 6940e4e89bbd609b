//! The groups of fault kinds that the `survives` key of a description can name.

/// A name that stands for several fault kinds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultGroup {
    Process,
    Network,
    Power,
}

impl FaultGroup {
    pub(crate) const ALL: [FaultGroup; 3] =
        [FaultGroup::Process, FaultGroup::Network, FaultGroup::Power];

    /// The name in descriptions.
    pub(crate) fn name(self) -> &'static str {
        match self {
            FaultGroup::Process => "process",
            FaultGroup::Network => "network",
            FaultGroup::Power => "power",
        }
    }
}

/// The place of a fault kind in `survives`.
#[derive(Debug, Clone, Copy)]
pub struct SurvivesEntry {
    /// `None` if the kind is claimed only by its name.
    pub group: Option<FaultGroup>,
    /// The kind's position within its group, in messages that list the valid names.
    pub list_rank: u8,
}
