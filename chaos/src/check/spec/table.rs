//! The table of all checks.

use super::{CheckSpec, ExpectedBy, Subject, Tag, Timing};

macro_rules! checks {
    ($($id:ident $name:literal $expected_by:ident $subject:ident $timing:ident $title:literal $([$($tag:ident),*])?;)*) => {
        /// Identifies a check. Plans and stored results have its name instead.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum CheckId {
            $(#[doc = $title] $id,)*
            /// Any of the description's commands, each of which has a name of its own.
            Command,
        }

        /// The built-in checks, in the order of the variants.
        pub(super) static CHECKS: &[CheckSpec] = &[$(CheckSpec {
            id: CheckId::$id,
            name: $name,
            title: $title,
            expected_by: ExpectedBy::$expected_by,
            subject: Subject::$subject,
            timing: Timing::$timing,
            tags: &[$($(Tag::$tag),*)?],
        },)*];

        impl CheckId {
            /// The check that a plan, a stored result or the judge names.
            pub fn named(name: &str) -> CheckId {
                match name {
                    $($name => CheckId::$id,)*
                    _ => CheckId::Command,
                }
            }
        }
    };
}

pub(super) static COMMAND: CheckSpec = CheckSpec {
    id: CheckId::Command,
    name: "command",
    title: "",
    expected_by: ExpectedBy::Never,
    subject: Subject::Data,
    timing: Timing::Retries,
    tags: &[],
};

checks! {
    Convergence         "convergence"           Chat     Health      Readiness     "replicas converge" [PlanSensitive];
    Disks               "disks"                 Chat     Data        Untimed       "logs on disk match the served logs" [AfterRun];
    AckedPresent        "acked-present"         Chat     Data        Untimed       "no acknowledged message lost" [Loss];
    NoDuplicates        "no-duplicates"         Chat     Data        Untimed       "no message applied twice";
    NothingInvented     "nothing-invented"      Chat     Data        Untimed       "no unexpected messages";
    RealTimeOrder       "real-time-order"       Chat     Data        Untimed       "log order respects real time";
    ClientOrder         "client-order"          Chat     Data        Untimed       "each client's messages in order";
    Prefix              "prefix"                Chat     Data        Untimed       "clients see a prefix of the log";
    Pages               "pages"                 Chat     Data        Untimed       "history pages match the log";
    Sessions            "sessions"              Chat     Data        Untimed       "session guarantees";
    Reads               "reads"                 Chat     Data        Untimed       "linearizable reads";
    AckMajority         "ack-majority"          Chat     Data        Untimed       "acknowledged only when durable on a quorum";
    ChosenMajority      "chosen-majority"       Chat     Protocol    Untimed       "chosen only when accepted by a quorum";
    Ballots             "ballots"               Chat     Protocol    Untimed       "ballots are never reused";
    Promises            "promises"              Chat     Protocol    Untimed       "acceptors keep their promises";
    Proposals           "proposals"             Chat     Protocol    Untimed       "leaders propose safe values";
    OneValue            "one-value"             Chat     Protocol    Untimed       "one value per ballot and slot";
    AcceptancesKept     "acceptances-kept"      Chat     Protocol    Untimed       "accepted values survive restarts";
    ChosenIndex         "chosen-index"          Chat     Protocol    Untimed       "chosen index never regresses";
    Voters              "voters"                Chat     Protocol    Untimed       "no vote after losing a disk";
    Members             "members"               Chat     Data        Untimed       "safe membership changes";
    FailedDisk          "failed-disk"           Chat     Protocol    Untimed       "servers stop after a disk error";
    SeenBy              "seen-by"               Chat     Expectation Scripted      "messages delivered in time" [CitesPlanLine];
    Learned             "learned"               Chat     Expectation Scripted      "servers learn messages in time" [CitesPlanLine];
    NothingChosenDuring "nothing-chosen-during" Chat     Expectation Untimed       "no value chosen during a fault";
    ToldNoMajority      "told-no-majority"      Chat     Expectation Scripted      "clients notified of quorum loss";
    Rerouted            "rerouted"              Chat     Expectation Scripted      "clients fail over";

    Linearizable        "linearizable"          External Data        Untimed       "linearizability" [ShowsDivergence];
    Lost                "lost"                  External Data        Lag           "no acknowledged write lost" [Loss];
    Removals            "removals"              External Data        Lag           "removed elements stay removed";
    Invented            "invented"              External Data        Untimed       "no unexpected values";
    Doubled             "doubled"               External Data        Untimed       "no duplicates" [Duplicate];
    Reordered           "reordered"             External Data        Lag           "one order of log entries";
    Stale               "stale"                 External Data        Untimed       "no stale reads" [StaleRead, ShowsDivergence];
    Settled             "settled"               External Health      Readiness     "servers ready after healing" [OpaqueName];
    Converged           "converged"             External Health      Digests       "replicas reach the same state";
    Sees                "sees"                  External Expectation ScriptedRead  "reads return the expected values" [CitesPlanLine];
    Assertions          "assertions"            External Assertions  Untimed       "the system's own assertions";
    ForbiddenEvents     "forbidden-events"      External Health      Untimed       "no forbidden event occurred";
    Echoed              "echoed"                External Data        Untimed       "responses echo their requests";
    Unique              "unique"                External Data        Untimed       "unique ids" [Duplicate];
    Isolation           "isolation"             External Data        Untimed       "transaction isolation" [ShowsDivergence];
    Offsets             "offsets"               External Data        Untimed       "consistent log offsets";
    AbortedRead         "aborted-read"          External Data        Untimed       "no aborted record is read";
    PollSkip            "poll-skip"             External Data        Untimed       "polls skip no record";
    NonmonotonicPoll    "nonmonotonic-poll"     External Data        Untimed       "polls never go back";
    Revisions           "revisions"             External Data        Untimed       "one revision for each change";
    WatchOrder          "watch-order"           External Data        Untimed       "events arrive in order, and once";
    WatchGap            "watch-gap"             External Data        Untimed       "watches miss no event";
    WatchProgress       "watch-progress"        External Data        Untimed       "progress never overtakes events";
    WatchStall          "watch-stall"           External Health      Watches       "watches catch up after healing";
    Sequential          "sequential"            External Sessions    Untimed       "sequential consistency";
    ReadYourWrites      "read-your-writes"      External Sessions    Untimed       "a session reads its own writes" [StaleRead];
    MonotonicReads      "monotonic-reads"       External Sessions    Untimed       "a session's reads never go back" [StaleRead];
    MonotonicWrites     "monotonic-writes"      External Sessions    Untimed       "a session's writes apply in order";
    WritesFollowReads   "writes-follow-reads"   External Sessions    Untimed       "a write follows its session's reads";
    Exclusive           "exclusive"             External Data        Untimed       "mutual exclusion";
    Fencing             "fencing"               External Data        Untimed       "fencing tokens increase";
    Total               "total"                 External Data        Untimed       "total balance is constant";
    Balances            "balances"              External Data        Untimed       "balances match the transfers";
    LongFork            "long-fork"             External Data        Untimed       "no long forks";
    StableLatencyP50    "stable-latency-p50"    External Expectation StableLatency "median stable latency within its limit";
    StableLatencyP95    "stable-latency-p95"    External Expectation StableLatency "p95 stable latency within its limit";
    StableLatencyP99    "stable-latency-p99"    External Expectation StableLatency "p99 stable latency within its limit";
    StableLatencyMax    "stable-latency-max"    External Expectation StableLatency "maximum stable latency within its limit";
    ErrorRate           "error-rate"            External Expectation Service       "error rate within its limit";
    MessagesPerOp       "messages-per-op"       External Expectation Untimed       "message cost within its limit";
    GrowthMemory        "growth-memory"         External Expectation Untimed       "growth of memory within its limit";
    GrowthOpenFiles     "growth-open-files"     External Expectation Untimed       "growth of open files within its limit";
    GrowthThreads       "growth-threads"        External Expectation Untimed       "growth of threads within its limit";
    GrowthDisk          "growth-disk"           External Expectation Untimed       "growth of disk space within its limit";

    Agreement           "agreement"             Any      Data        Lag           "replicas agree";
    Acked               "acked"                 Any      Expectation Service       "enough requests acknowledged";
    Unavailable         "unavailable"           Any      Expectation Outage        "downtime within its limit";
    AckLatencyP50       "ack-latency-p50"       Any      Expectation AckLatency    "median latency within its limit";
    AckLatencyP95       "ack-latency-p95"       Any      Expectation AckLatency    "p95 latency within its limit";
    AckLatencyP99       "ack-latency-p99"       Any      Expectation AckLatency    "p99 latency within its limit";
    AckLatencyMax       "ack-latency-max"       Any      Expectation AckLatency    "maximum latency within its limit";
    Recovered           "recovered"             Any      Expectation Recovery      "recovery time within its limit";
    NoAckDuring         "no-ack-during"         Any      Expectation Untimed       "no acknowledgement during a fault";
    NodesAlive          "nodes-alive"           Any      Health      Watchdog      "no unexpected process exit";

    Anomalies           "anomalies"             Never    Expectation Untimed       "only the expected anomalies";
    ClockSkew           "clock-skew"            Never    Harness     Untimed       "clock skew reached the servers";
    Comments            "comments"              Never    Data        Untimed       "writes become visible in real-time order";
    Events              "events"                Never    Harness     Untimed       "required events occurred";
    FaultsBit           "faults-bit"            Never    Harness     Untimed       "faults took effect" [OpaqueName, Precondition];
    Fifo                "fifo"                  Never    Data        Untimed       "first in, first out";
    History             "history"               Never    Harness     Untimed       "history file unmodified" [Precondition];
    PowerCuts           "power-cuts"            Never    Data        Untimed       "crash consistency" [Loss, AfterRun];
    Replay              "replay"                Never    Harness     Untimed       "replay matches the saved run" [Precondition];
    Storage             "storage"               Never    Harness     Untimed       "disk faults reached the data";
    Traffic             "traffic"               Never    Harness     Untimed       "enough traffic around faults";
}
