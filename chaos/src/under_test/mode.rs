//! The modes in which a cluster is executed.

use serde::{Deserialize, Serialize};

/// How the cluster under test is executed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[cfg_attr(test, schemars(rename = "World"))]
pub enum ExecutionMode {
    /// Real processes, in real time.
    #[default]
    Processes,
    /// Real processes, each in its own network namespace, connected by a virtual switch.
    Isolated,
    /// The same state machines in virtual time.
    Simulation,
    /// Unmodified programs in virtual time, under the deterministic supervisor.
    Deterministic,
}

impl ExecutionMode {
    pub fn is_virtual(self) -> bool {
        matches!(
            self,
            ExecutionMode::Simulation | ExecutionMode::Deterministic
        )
    }

    /// The option of `run` that selects the mode, with a leading space.
    pub fn option(self) -> &'static str {
        match self {
            ExecutionMode::Processes => "",
            ExecutionMode::Isolated => " --isolated",
            ExecutionMode::Simulation | ExecutionMode::Deterministic => " --sim",
        }
    }
}
