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

/// The execution mode, as a history records it. The history also names the system, and that decides
/// between the two simulators.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordedMode {
    /// Real processes, in real time.
    #[default]
    Processes,
    /// Real processes, each in its own network namespace, connected by a virtual switch.
    Isolated,
    /// In virtual time.
    #[serde(alias = "deterministic")]
    Simulation,
}

pub fn recorded_mode(mode: ExecutionMode) -> RecordedMode {
    match mode {
        ExecutionMode::Processes => RecordedMode::Processes,
        ExecutionMode::Isolated => RecordedMode::Isolated,
        ExecutionMode::Simulation | ExecutionMode::Deterministic => RecordedMode::Simulation,
    }
}

pub fn execution_mode(recorded: RecordedMode, is_chat: bool) -> ExecutionMode {
    match recorded {
        RecordedMode::Processes => ExecutionMode::Processes,
        RecordedMode::Isolated => ExecutionMode::Isolated,
        RecordedMode::Simulation if is_chat => ExecutionMode::Simulation,
        RecordedMode::Simulation => ExecutionMode::Deterministic,
    }
}
