//! Paths of releases before 819984cc.
//!
//! Each submodule is named after the module that re-exports it, hidden from the documentation.

pub(crate) mod root {

    pub mod described {
        pub use crate::external::{OpHistory as Evidence, read, timeline};

        pub mod check {
            pub use crate::external::check::{Context, judge, judge_context, judge_operations};
        }

        pub mod export {
            pub use crate::external::export::write;
        }

        pub mod import {
            pub use crate::external::import::{import, plan};
        }
    }

    pub mod evidence {
        pub use crate::checker::{
            ParsedHistory as Evidence, RunChecker as Context, state_tracker as watch,
        };
    }

    pub mod figures {
        pub use crate::bench::{
            BENCH_SIZES as SET, LinearizabilityRun as LinearRun, TransactionsRun, linear,
            transactions,
        };
    }

    pub mod linear {
        pub use paxosctl_judge::linearizability::{
            Budget, Call, ExhaustedResource as Why, FailedCas, History, ImportError, Judgement,
            LinearizedOp as Placed, Lock, ModelKind, ModelOptions as Meaning, NilRead,
            OpSummary as Operand, Operation, Undecided, Value, Verdict, Violation,
            ViolationWindow as Around, WindowOp as Drawn, import, initial, judge, quoted,
        };

        pub mod figures {
            pub use crate::bench::{BENCH_SIZES as SET, LinearizabilityRun as LinearRun, linear};
        }
    }

    pub mod target {
        pub use crate::under_test::{
            Action, Backend as Target, BackendError as TargetError, Effect, ExecutionMode as World,
            ExpectedExit as Ending, HostFaultTables as Machines, LinkHits as Hits, LogSource,
            MessageCounts as Messages, NodeAction as Attempt, NodeChange as Change,
            NodeState as Found, Observation, Op, ReplicaLog, describe_unsynced as unsynced, flip,
            why_no_roll_back as hinders_roll_back, written_bytes,
        };
        pub use paxosctl_tables::host::Flip;
    }

    pub mod txn {
        pub use paxosctl_judge::txn::{
            Anomaly, AnomalyReport as Found, Assumed, DependencyEdge as Precedes, Example,
            Expected, History, Judgement, Level, Model, TxnSummary as Told, Verdict, judge, read,
        };

        pub mod figures {
            pub use crate::bench::{TransactionsRun, transactions};
        }
    }

    pub mod verb {
        pub use crate::fault::{
            Damage, DefaultInRandom as Unpicked, DelayBound as HoldUp, ErrorLocation as At,
            FaultEffect as Does, FaultGenerator as Draw, FaultKind as Kind, FaultSpec as Verb,
            FilePattern, GeneratedFault as Drawn, GroupMember as Member, HealPolicy as Ends, KINDS,
            LinkSelector as Link, LogRegion as Place, MembersChange, NodeSelector as Nodes,
            ParamError as Mistake, ParamSpec as Key, ParamType as Takes, ParamValue as Value,
            Params as Says, Partition, PartitionShape as Shape, Selector as On,
            SelectorKind as Target, ServerMode, SystemClass as Who, UnsyncedPolicy as Keep,
            manual_table as table,
        };
    }
}

pub(crate) mod chat {

    pub mod figures {
        pub use crate::chat::bench::{
            CheckBench as CheckFigures, CheckRun, PartTime, SimulationBench as SimulationFigures,
            SimulationLoad, checks, simulation,
        };
    }
}

pub(crate) mod chat_check {
    pub use crate::chat::check::{
        ChatContext as Context, check_run as judge, check_timed as judge_observed,
    };
}

pub(crate) mod chat_history {
    pub use crate::chat::history::{
        AppliedMessage as Applied, ChatHistory as Evidence, ConfigChange as Change,
        DiskFaultHit as DiskStrike, HistoryBuilder as Builder, HostFaultRecord as MachineRecord,
        NodeRecord as Node, PageRead as Page, QuorumNotice as Told, ServerEventKind as What,
        ServerRecord as Server,
    };
}

pub(crate) mod chat_selftest {
    pub use crate::chat::selftest::{
        Detection as Caught, SeedSearch as Hunt, failure_reasons as accusations,
        false_alarms as alarms, search_seeds_with as hunt_by,
    };
}

pub(crate) mod chat_sim {
    pub use crate::chat::sim::{
        PlantError as NoSuchPlant, PlantedBug as Plant, SimBackend as SimTarget,
        SimOptions as Setting, SimStep as Step, SimulatedRun as Simulated, run_and_check as judged,
    };
}

pub(crate) mod chat_trace {
    pub use crate::chat::trace::{MessageOutcome as Fate, TraceEvent as TraceWhat};
}

pub(crate) mod check {
    pub use crate::check::CheckBase as Ground;
}

pub(crate) mod history {
    pub use crate::history::{
        Connectivity as Reach, FaultSpan as Span, FaultStep as Step, HistoryEnding as Ending,
        HistoryWriter as Writer, Injection as Firing, ProcessState as State,
        ProcessStates as Lifetimes, RunRecord as Course, VoterSet as Electorate,
        injections as firings,
    };

    pub mod printed {
        pub use crate::history::output_index::{
            IndexEntry as Moment, began_us, index_path as index_of, read_index as moments,
            start_time_path as beginning_of, starts_stack_trace as begins_trace,
        };
    }
}

pub(crate) mod name {
    pub use crate::name::{
        client_dir_name as of_directory, normalize as spelt, parse_client_name as of_person,
        parse_link as ends_of_link, quote_if_needed as in_target, runs_dir_name as of_runs,
    };
}

pub(crate) mod plan {
    pub use crate::fault::{
        Damage, FaultSpec as Verb, GroupMember as Member, LinkSelector as Link, LogRegion as Place,
        MembersChange, NodeSelector as Nodes, Partition, PartitionShape as Shape, ServerMode,
        UnsyncedPolicy as Keep,
    };
    pub use crate::plan::{
        EXAMPLE_EXTERNAL as EXAMPLE_DESCRIBED, Lint as Doubt, MAX_SCALE as LARGEST_SCALE,
        MIN_SCALE as SMALLEST_SCALE, MinTraffic as LeastTraffic, Scaffold as FirstFiles,
        TrafficAction as Say, Trigger as When, join_words as joined, lints as doubts,
        parse_duration as read_duration, parse_http_matchers as parse_answers,
    };

    pub mod written {
        pub use crate::plan::emit::{PlanComments as Notes, quoted, yaml, yaml_with};
    }
}

pub(crate) mod report {
    pub use crate::report::{
        COMPARISON_HEADER as WORLDS_HEADER, FailureGroups as Alike, ModeComparison as WorldsRow,
        Render as Renders, TerminalStyle as Look, compare_modes as worlds,
        describe_repeats as the_same, escape_ci_commands as no_command,
        explain_violation as explained, footer as ending, format_seeds as seeds_named,
        mode_name as world_in_short, sanitize as plain, truncate as clip,
    };
}

pub(crate) mod run {
    pub use crate::run::{QUIET_PERIOD as QUIET, StateTracker as Watch, shell_quote as quoted};
}

pub(crate) mod schedule {
    pub use crate::schedule::{
        ClusterView as View, DryRunRow as Row, ResolveError as Unresolved,
        ResolvedTarget as Resolved, expand_random as drawn, injection_rng as firing_rng,
    };

    pub fn servers(plan: &crate::plan::Plan) -> Vec<String> {
        plan.servers()
    }
}

pub(crate) mod shrink {
    pub use crate::shrink::{
        FailureRate as Reproduction, RetryOracle as Repeated, ShrinkAttempt as Attempt,
        ShrinkResult as Shrunk, StopReason as Ending, measure_failure_rate as reproduction,
    };
}

pub(crate) mod system {
    pub use crate::plan::{load_description, parse_description};
    pub use crate::system::{
        CrashSettings as Crash, FileTemplate as FileText, HttpProbe as Http, JsonCondition as Has,
        LatencyDistribution as Spread, LeaderProbe as Leader, ListTemplate as ListText,
        LogKind as Logged, MaelstromConfig as Maelstrom, MaelstromWorkload as Workload,
        MountMode as Mounted, Overrides as Changes, PROTOCOLS as SPEAKERS, Placeholders as Places,
        ProtocolSpec as Speaker, ReadinessProbe as Ready, RequiredProgram as Need,
        ResponseMatcher as Answer, ResponseMatchers as Answers, ServerSpec as Recipe,
        SessionScope as Sessions, Sidecar as Service, SidecarLifetime as Runs,
        StartCondition as Until, StatusPattern as Statuses, UidMode as Ids,
        UnmarkedProgram as Unmarked, escape_braces as literal,
    };
}

pub(crate) mod under_test {
    pub use crate::under_test::{
        Backend as Target, BackendError as TargetError, ExecutionMode as World,
        ExpectedExit as Ending, HostFaultTables as Machines, LinkHits as Hits, LostData as Lost,
        MAX_WRITEBACK_DELAY as WRITTEN_OUT_AFTER, MessageCounts as Messages, NodeAction as Attempt,
        NodeChange as Change, NodeState as Found, ScheduledOp as Due,
        describe_clock_change as clock_was_set, describe_unsynced as unsynced,
        describe_unsynced_with_failed as unsynced_with_failed, format_file_list as some_files,
        why_no_roll_back as hinders_roll_back,
    };
}

pub(crate) mod workload {
    pub use crate::external::{OpHistory as Evidence, read, timeline};
    pub use crate::workload::{
        JepsenWorkload as Foreign, OpGenerator as Draws, OpKind as Function, OpMix as Work,
    };

    pub mod check {
        pub use crate::external::check::{Context, judge, judge_context, judge_operations};
    }

    pub mod evidence {
        pub use crate::external::OpHistory as Evidence;
        pub use paxosctl_judge::workloads::{NEVER, NO_SERVER as NOBODY, Operation, Process};
    }

    pub mod export {
        pub use crate::external::export::write;
    }

    pub mod import {
        pub use crate::external::import::{import, plan};
    }

    pub mod values {
        pub use paxosctl_judge::interner::{
            ValueId as Datum, ValueRemapper as Mover, Values, canonicalize as alike,
        };
    }
}
