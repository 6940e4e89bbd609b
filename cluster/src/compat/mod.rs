//! The released Rust API of the program: a frozen facade over the private modules.
//!
//! An unchanged type is re-exported, and this folder adds its released methods where they take other types than the
//! program's own. chaos/legacy/README.md has the rules.

mod active_faults;
mod aliases;
mod backends;
pub mod cli;
pub mod commands;
mod fault_records;
mod renamed_methods;
mod requests;

#[doc(hidden)]
pub use aliases::root::*;

/// Process backends: the implementations of the run loop's interface that start real processes.
pub mod backend {

    /// Backend that runs the built-in chat as a cluster of real processes.
    pub mod chat {
        pub use crate::program::backend::chat::{
            BALANCER, ChatBackend, ClusterSpec, HandedOver, StartError, has_copy, log_on_disk,
            notes_unsynced,
        };
    }

    /// Code shared by the external and Maelstrom backends: load generation, output capture and program lookup.
    pub mod common {

        /// Writes the timestamp index of an output log, in the format of `paxosctl_chaos::history::output_index`.
        pub mod output_timestamps {
            pub use crate::program::backend::common::output_timestamps::{
                TimestampIndex, record_run_start,
            };
        }
    }

    /// Backend for an external system under test, run from its description: unmodified programs in isolated
    /// hosts, clients that use JSON lines, and a switch between all of them.
    pub mod external {
        pub use crate::compat::backends::{
            check_pinned, missing_programs, pin_images, remove_data, restore_data,
        };
        pub use crate::program::backend::external::{
            Death, EnterInfo, ExternalBackend, InitialData, MALFORMED_PREFIX, NodeSummary,
            NotReadyInfo, ProcessStatus, ServerStatus, SmokeCluster, StartError, SystemStatus,
            find_program, is_installed, is_program, search_path, still_waiting,
        };
    }
}

/// `paxosctl chat`: a terminal or pipe client for the chat of a running cluster.
pub mod chat_ui {
    pub use crate::program::chat_ui::{ChatError, ChatOptions, run};
}

/// Clients for systems under test: the client protocol (`jsonl`) and the built-in clients of `paxosctl
/// speak`.
pub mod clients {
    pub use crate::program::clients::{EXAMPLE, ServeArgs, SpeakCommand, serve, speak};

    /// The JSON-lines protocol between paxosctl and the clients of a system under test.
    pub mod jsonl {
        pub use crate::program::clients::jsonl::{
            ClientLine, ClientResponse, LineSplitter, MAX_LINE_BYTES, Outcome, Reader, Request,
            SESSIONS_ENV, TooLong, write_ready, write_request,
        };
    }
}

/// Exit codes of commands, on which scripts and CI systems rely.
pub mod exit {
    pub use crate::program::exit::{Exit, Failure};

    #[doc(hidden)]
    pub use crate::compat::aliases::exit::*;
}

/// Pulls container images into the user's cache, with a progress display.
pub mod images {
    pub use crate::program::images::{get, pull};
}

/// Signal handling: records SIGINT, SIGTERM and SIGHUP, so that a command can heal and tear down its
/// cluster before exiting.
pub mod interrupt {
    pub use crate::program::interrupt::{Interrupt, die_of_ctrl_c, hangup_is_ignored};
}

/// Queries the membership of a running chat, and drives membership changes.
pub mod membership {
    pub use crate::program::membership::{
        MemberReport, MembershipGoal, MembershipView, ServerEndpoints,
    };

    #[doc(hidden)]
    pub use crate::compat::aliases::membership::*;
}

/// Output helpers: data goes to stdout and everything else to stderr, without panicking on a closed pipe.
pub mod output {
    pub use crate::program::output::{
        Stream, columns, command, in_ci, note, print, print_bytes, show, stdout_error,
        wide_columns, width,
    };

    #[doc(hidden)]
    pub use crate::compat::aliases::output::*;
}

/// The built-in plans, and the resolution of a plan argument to a file or a built-in plan.
pub mod plans {
    pub use crate::compat::backends::load;
    pub use crate::program::plans::{BUILT_IN, BuiltIn, stable_path, unknown_plan_hint};

    #[doc(hidden)]
    pub use crate::compat::aliases::plans::*;
}

/// Allocates ports for nodes outside the kernel's ephemeral range, so that a node that is down keeps its
/// port until it returns.
pub mod ports {
    pub use crate::program::ports::{FixedPorts, PortError, Ports};

    #[doc(hidden)]
    pub use crate::compat::aliases::ports::*;
}

/// Spawns, signals and watches the chat's node processes.
pub mod process {
    pub use crate::program::process::{
        DIE_WITH_PARENT, EVENTS_FILE, FileWatcher, Identity, LINKS_FILE, Leftover, MACHINE_FILE,
        MemoryUsage, NodeHosts, NodeSpec, ProcStat, Process, ProcessState, RELEASED_FILE, Runtime,
        RuntimeError, SIGNAL_TIMEOUT, STDERR_FILE, Tail, TieError, boot_id, close_inherited,
        die_with_parent, is_in_use, is_packet_rule, last_lines, lock_dir, nth_address, open_files,
        replace_file, runs_this_program, tear_down, tie_before_exec,
    };
}

/// On-disk state under `.paxosctl`: running clusters and saved runs.
pub mod state {
    pub use crate::compat::active_faults::{ActiveFaults, ActiveHostFault};
    pub use crate::compat::fault_records::{ExternalSystem, FaultRecord, RecordHeader};
    pub use crate::program::state::{
        ActiveLinkFault, AnyCluster, ChecksummedFile, Clusters, Formation, Lock, MESSAGES_FILE,
        RawFault, RunDir, RunLocation, RunningCluster, RunningNode, SECRET_FILE, SECRET_FLAG,
        SOCKET_FILE, SecretError, StoredSystem, SupervisedCluster, home, kill_healers,
        load_or_create_secret, read_secret,
    };

    #[doc(hidden)]
    pub use crate::compat::aliases::state::*;
}

/// Blocking client for a chat server's status interface.
pub mod status_client {
    pub use crate::program::status_client::{ObserverError, StatusClient};
}
