//! Data that a server keeps outside its breakable disk, as the history records it.

use serde::{Deserialize, Serialize};

/// Files that a server wrote outside its breakable disk while it served, and what a fault did to them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutsideData {
    pub server: String,
    pub fate: Fate,
    /// When the fault struck; `None` if the files were found at the end of the run.
    pub fault_us: Option<u64>,
    /// Paths as the server sees them, with sizes in bytes, largest first.
    pub files: Vec<(String, u64)>,
}

/// Effect of a fault on [`OutsideData`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fate {
    /// The files outlived a disk fault, and the server read them back.
    Survived,
    /// The files were in a tmpfs, which the fault emptied.
    Emptied,
    /// The files were out of reach of a fault that slows or fails disk requests.
    Bypassed,
}

impl OutsideData {
    /// A record with these fields.
    pub fn new(
        server: &str,
        fate: Fate,
        fault_us: Option<u64>,
        files: Vec<(String, u64)>,
    ) -> OutsideData {
        OutsideData {
            server: server.to_owned(),
            fate,
            fault_us,
            files,
        }
    }
}
