//! The paxosctl command line, and the backends that run clusters of real processes.
//!
//! **This crate offers no API.** Everything but [`main`] is exported only for the end-to-end tests.

// With `path`, the submodules are the files of this folder.
#[path = "program.rs"]
mod program;

pub use program::main;

#[doc(hidden)]
pub mod backend {
    pub mod chat {
        pub use crate::program::backend::chat::{ChatBackend, ClusterSpec, StartError};
    }
}

#[doc(hidden)]
pub mod cli {
    pub use crate::program::cli::Cli;
}

#[doc(hidden)]
pub mod clients {
    pub use crate::program::clients::jsonl;
}

#[doc(hidden)]
pub mod interrupt {
    pub use crate::program::interrupt::{Interrupt, hangup_is_ignored};
}

#[doc(hidden)]
pub mod plans {
    pub use crate::program::plans::{BUILT_IN, BuiltIn};
}

#[doc(hidden)]
pub mod process {
    pub use crate::program::process::{Identity, ProcStat, Runtime, die_with_parent};
}

#[doc(hidden)]
pub mod state {
    pub use crate::program::state::{Clusters, FaultRecord, read_secret};
}

#[doc(hidden)]
pub mod status_client {
    pub use crate::program::status_client::{ObserverError, StatusClient};
}
