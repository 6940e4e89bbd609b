//! On-disk state under `.paxosctl`: running clusters and saved runs.

pub(crate) mod bench_dir;
mod checksummed;
mod cluster;
pub(crate) mod code;
mod execution;
mod external;
mod fault_id;
mod inputs;
mod lookup;
mod manual_faults;
pub(crate) mod output_dir;
mod packed;
mod pid_space;
pub(crate) mod private_dir;
mod run_dir;
mod secret;
pub(crate) mod tree;

pub use checksummed::ChecksummedFile;
pub use cluster::{Clusters, Formation, RunningCluster, RunningNode};
pub use execution::Execution;
pub use external::{SOCKET_FILE, StoredSystem, SupervisedCluster};
pub use fault_id::FaultId;
pub use inputs::{Checkout, Inputs, Platform};
pub use lookup::AnyCluster;
pub use manual_faults::{ExternalSystem, FaultRecord, RawFault, RecordHeader};
pub use run_dir::{MESSAGES_FILE, NODES_DIR, RunDir, RunLocation};
pub use secret::{SECRET_FILE, SECRET_FLAG, SecretError, load_or_create_secret, read_secret};

use std::path::PathBuf;

/// The root state directory, relative to the working directory.
pub fn home() -> PathBuf {
    PathBuf::from(crate::private_fs::HOME)
}
