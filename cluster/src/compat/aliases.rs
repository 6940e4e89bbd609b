//! Paths of releases before 819984cc.
//!
//! Each submodule is named after the module that re-exports it, hidden from the documentation.

pub(crate) mod root {

    pub mod chat {
        pub use crate::chat_ui::{ChatError, ChatOptions, run};
    }

    pub mod described {
        pub use crate::backend::external::{
            Death, EnterInfo as WayIn, ExternalBackend as Described, InitialData as Disks,
            MALFORMED_PREFIX as NO_ANSWER, NotReadyInfo as Late, ProcessStatus, ServerStatus,
            SmokeCluster as Trial, StartError, SystemStatus as Status, check_pinned, find_program,
            is_installed as is_there, is_program, missing_programs, pin_images,
            remove_data as forget_data, restore_data as lay_data, search_path, still_waiting,
        };

        pub mod times {
            pub use crate::backend::common::output_timestamps::{
                TimestampIndex as Times, record_run_start as note_beginning,
            };
        }
    }

    pub mod disk {
        pub use paxosctl_hosts::{Disk, Flipped, LostData as Lost};
    }

    pub mod isolation {
        pub use paxosctl_hosts::{
            Count, Host, HostError as Refused, HostSpec, LinkHits, LinkTraffic, Network, Program,
            enter,
        };

        pub use crate::program::commands::bench::peer_server::{
            command as partner_command, serve_in_host as play_role,
        };
        pub use crate::program::link_counters::LinkCounters as Hits;

        pub mod partner {
            pub use crate::program::commands::bench::peer_server::{COUNT, ECHO, serve};
        }
    }

    pub mod observer {
        pub use crate::status_client::{ObserverError, StatusClient as Observer};
    }

    pub mod real {
        pub use crate::backend::chat::{
            BALANCER, ChatBackend as RealTarget, ClusterSpec, HandedOver, StartError, has_copy,
            log_on_disk, notes_unsynced,
        };
    }

    pub mod runtime {
        pub use crate::process::{
            DIE_WITH_PARENT, EVENTS_FILE, FileWatcher as Watcher, Identity, LINKS_FILE, Leftover,
            MACHINE_FILE, MemoryUsage as Memory, NodeHosts as Hosts, NodeSpec, ProcStat, Process,
            ProcessState as State, RELEASED_FILE, Runtime, RuntimeError,
            SIGNAL_TIMEOUT as SIGNALLED_WITHIN, STDERR_FILE, Tail, TieError as ParentGone, boot_id,
            close_inherited, die_with_parent, is_in_use, is_packet_rule as is_for_packets,
            last_lines, lock_dir as use_dir, nth_address, open_files, replace_file,
            runs_this_program, tear_down, tie_before_exec as become_tied,
        };
    }

    pub mod speakers {
        pub use crate::clients::{EXAMPLE, ServeArgs, SpeakCommand as SpeakTyped, serve, speak};

        pub mod lines {
            pub use crate::clients::jsonl::{
                ClientLine as Said, ClientResponse as Answer, LineSplitter as Lines,
                MAX_LINE_BYTES as LONGEST_LINE, Outcome, Reader, Request,
                SESSIONS_ENV as NAME_SESSIONS, TooLong, write_ready, write_request,
            };
        }
    }
}

pub(crate) mod exit {
    pub use crate::exit::Exit as Outcome;

    pub fn exit(result: Result<crate::exit::Exit, crate::exit::Failure>) -> std::process::ExitCode {
        use crate::exit::Failure;
        // The program adds the prefix to every message.
        crate::program::exit_code(result.map_err(|failure| match failure {
            Failure::Usage(text) => {
                Failure::Usage(text.strip_prefix("error: ").unwrap_or(&text).to_owned())
            }
            other => other,
        }))
    }
}

pub(crate) mod membership {
    pub use crate::membership::{
        MemberReport as Answer, MembershipGoal as Wanted, MembershipView as Roll,
        ServerEndpoints as Doors,
    };
}

pub(crate) mod output {
    pub use crate::output::stdout_error as not_printed;
}

pub(crate) mod plans {
    pub use crate::plans::{stable_path as lasting, unknown_plan_hint as unknown};
}

pub(crate) mod ports {
    pub use crate::ports::FixedPorts as Wishes;
}

pub(crate) mod state {
    pub use crate::state::{
        ActiveFaults as InForce, ActiveHostFault as BrokenDisks, ActiveLinkFault as DisturbedLinks,
        ChecksummedFile as Summed, ExternalSystem as Subject, FaultRecord as Record,
        MESSAGES_FILE as MESSAGES, RawFault as TypedFault, RecordHeader as Beginning,
        RunLocation as RunPlace, StoredSystem as Disks, SupervisedCluster as KeptCluster,
        kill_healers as end_healers, load_or_create_secret as keep_secret,
    };
}
