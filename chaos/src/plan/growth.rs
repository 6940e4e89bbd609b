//! Limits on the growth of the servers' resources: `expect.growth`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::check::spec::CheckId;

/// A resource that all processes of a server use together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Resource {
    Memory,
    OpenFiles,
    Threads,
    Disk,
}

impl Resource {
    /// In the order of the values of a stored sample.
    pub(crate) const ALL: [Resource; 4] = [
        Resource::Memory,
        Resource::OpenFiles,
        Resource::Threads,
        Resource::Disk,
    ];

    /// The key in `growth`.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Resource::Memory => "memory",
            Resource::OpenFiles => "open_files",
            Resource::Threads => "threads",
            Resource::Disk => "disk",
        }
    }

    /// The check of this resource's limit.
    pub(crate) fn check(self) -> CheckId {
        match self {
            Resource::Memory => CheckId::GrowthMemory,
            Resource::OpenFiles => CheckId::GrowthOpenFiles,
            Resource::Threads => CheckId::GrowthThreads,
            Resource::Disk => CheckId::GrowthDisk,
        }
    }

    pub(crate) fn is_in_bytes(self) -> bool {
        matches!(self, Resource::Memory | Resource::Disk)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Growth {
    /// The amount by which each server may exceed its baseline.
    pub limits: BTreeMap<Resource, u64>,
    /// The uptime in which a server's baseline is measured.
    pub warm_up: Option<Duration>,
}

impl Growth {
    pub(crate) const WARM_UP: &str = "warm_up";

    pub fn is_empty(&self) -> bool {
        self.limits.is_empty()
    }

    /// Only the limit that this check tests.
    pub(crate) fn for_check(mut self, check: &str) -> Growth {
        self.limits
            .retain(|resource, _| resource.check().name() == check);
        if self.is_empty() {
            Growth::default()
        } else {
            self
        }
    }
}
