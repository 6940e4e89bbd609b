//! The table of all reasons for which a check is inconclusive.
//!
//! Codes appear in JSON, so a released code never changes. If several disturbances or gaps concern one check, the reason that comes first
//! in the table is reported.

use paxosctl_judge::txn;

/// Whether an overloaded machine is the cause of a reason. Of a run's reasons, the greatest value counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Overload {
    /// Waiting can cause the reason, but the plan or the description usually does.
    Possible,
    Likely,
    /// The reason itself names the machine.
    Stated,
    /// Waiting cannot cause the reason, so the run would be inconclusive on an idle machine too.
    Excluded,
}

macro_rules! reasons {
    ($($name:ident $code:literal $overload:ident $meaning:literal $remedy:literal;)*) => {
        /// Why a check is inconclusive. The check's evidence gives the details.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ReasonCode {
            $(#[doc = $meaning] $name,)*
        }

        /// Each reason with its code, meaning, remedy and relation to overload, in the order of the variants.
        const REASONS: &[(ReasonCode, &str, &str, &str, Overload)] = &[$((ReasonCode::$name, $code, $meaning, $remedy, Overload::$overload),)*];
    };
}

reasons! {
    AnswerUnmatched "answer-unmatched" Excluded "The HTTP client's `answer` pointer matched no response, so every read returned nothing."
        "Compare the pointer with the quoted body; it has no wildcards. If the pointer is right, the data may be lost: let the load read before the first fault.";
    SidecarExited "sidecar-exited" Excluded "A time limit was missed while a sidecar was down."
        "Find the cause of the exit in the sidecar's log.";
    FixedAddresses "fixed-addresses" Excluded "A server moved, and its peers were given its old address."
        "Write `{name_or_ip}` for `{ip}` in the description's lists and advertised addresses.";
    Deviation "deviation" Likely "A step waited for another, so the run did not follow its plan."
        "Leave more time between the steps that the report names, or let one follow the other with `when: {after: NAME}`.";
    OmittedFault "omitted-fault" Possible "The violated check may depend on a planned fault that was not injected, or whose command failed."
        "Resolve what `faults-bit` reports, or declare the operator action `safe` if it is.";
    Starved "starved" Stated "The machine was overloaded for long enough to explain a missed time limit."
        "Lower `--jobs`, then the loads' `clients` and `rate`, or use an idle machine.";
    DataOutsideDisk "data-outside-disk" Excluded "A server stored data outside its breakable disk."
        "Store the data in `{dir}` or, for an image, in an unshared directory of `volumes`.";
    SimulationLimit "simulation-limit" Excluded "A simulated program made a call that is not modelled, or was throttled."
        "Repeat the run without `--sim`.";
    ReplayDiverged "replay-diverged" Excluded "The replay of a simulated run differs from the saved run."
        "Use the same programs, files and release of paxosctl as the saved run.";
    HistoryModified "history-modified" Excluded "The history differs from the one that the run saved."
        "Restore the original `history.jsonl`, or repeat the run.";
    CommandNotStarted "command-not-started" Excluded "A command of the test, or a program that it runs, was not found."
        "Commands run in the shared directory: write `{here}/FILE` for your files, make scripts executable, and try `paxosctl system check --try`.";
    CommandIndependent "command-independent" Excluded "A check command fails in the same way without the network, the nodes' files and the load's files."
        "Fix the quoted error. Commands do not inherit your variables: pass addresses with `env` and placeholders. If a missing result is the bug, let the check print the data that it found.";
    FailedFast "failed-fast" Excluded "The run ended at its first violation."
        "Remove `fail_fast` to get the results of the remaining checks.";
    EndedEarly "ended-early" Likely "The run ended before the check had its evidence."
        "Let the run finish, with traffic that lasts beyond the plan's time limits.";
    FaultNotInjected "fault-not-injected" Likely "A fault's trigger never fired, or its target was not found."
        "Compare the trigger with the logs or the report's calls, and lengthen the traffic. If the leader was unknown, inject the fault later or name a server.";
    FaultIneffective "fault-ineffective" Likely "A fault failed or had no effect, or too few random faults had one."
        "If an action or a fault failed, fix the quoted error. If it had no effect, aim it at a running server, or at a link, port or file that is in use. For `random`, try another seed or a longer period.";
    JoinUnconfirmed "join-unconfirmed" Possible "Nothing shows that any server joined a cluster that began with one member."
        "Add a `digest` to the description (a `queue` must not be empty when the traffic ends), or kill the first server during the traffic, for longer than a failover takes. If every server should answer clients, read the new servers' logs.";
    SkewMissed "skew-missed" Excluded "A clock fault did not reach the server's own program."
        "Run a server program whose clock can be skewed, or remove the clock fault.";
    EventMissing "event-missing" Possible "A required event did not occur, or cannot be observed."
        "Compare the event's text with the logs, and configure the system to reach the event sooner.";
    EventsUnobserved "events-unobserved" Excluded "A forbidden event may have occurred without being observed."
        "Forbid a function only with `--sim`, and a file operation only on a breakable disk. Lower the log level if a log was truncated.";
    FewSamples "few-samples" Possible "A server's resources were not measured for long enough to judge their growth."
        "Let every server run for a second beyond `warm_up` without a restart. Its processes and its directory must be readable.";
    LoadNotRepeatable "load-not-repeatable" Excluded "A long load was restarted, which destroyed what a check needs or may explain its failure."
        "Make the load repeatable: append to its files as it goes, use new keys in each instance, and reset nothing at its start.";
    LoadIneffective "load-ineffective" Possible "A load command did not succeed, or did not reach the system."
        "Fix the quoted error. Give a command that keeps running `long: true`, one with a duration `{seconds}`, and a slow one a longer `timeout`.";
    CommandUndecided "command-undecided" Possible "A check command was cut short, exited with a code that `violates` does not list, skipped all its tests, or was not run."
        "Read the quoted output. Raise the check's `timeout`, or `settle` for a driver or a server that was still recovering. Tests that skip themselves may lack a variable: pass it with `env`. If faults kill drivers, check with `eventually_`.";
    CommandFlaky "command-flaky" Possible "A check command failed, and then succeeded, but never five times in a row."
        "Let the check examine all data and every server, not a sample. Raise `settle` if the system was still catching up.";
    CheckNotRepeatable "check-not-repeatable" Excluded "A check command failed and wrote to the system, so its retries may have seen other data."
        "Remove the check's teardown, since every run has a new cluster, or give the check `retry: false`.";
    NoChecks "no-checks" Excluded "Load commands ran, but no check command and no assertion judged the result."
        "Add `checks` to the description.";
    NoTraffic "no-traffic" Likely "Nothing was sent, acknowledged or read, in the run or by one load."
        "Give the plan a load that writes and reads. `paxosctl system check --try` tests the client.";
    NoTrafficAtFault "no-traffic-at-fault" Likely "There was too little traffic before, during or after a fault."
        "Start the load earlier, or let it continue until the system has recovered.";
    TooManyErrors "too-many-errors" Likely "Nearly all operations outside faults, or all writes to a key, ended in errors; or errors lasted after a server was removed."
        "Fix the quoted error. `paxosctl system check --try` tests the client.";
    WritesStalled "writes-stalled" Likely "Writes stopped succeeding, and no later write shows whether they came back."
        "Read the servers' logs, and lengthen the traffic to see whether the system recovers.";
    OutageUnclear "outage-unclear" Likely "An outage may have exceeded its limit, but is not proven to."
        "Move the limit out of the reported range. If there was no probe, allow one, or add a steady load of writes on all servers.";
    ScriptFailed "script-failed" Likely "A scripted operation or message with an expectation did not complete."
        "Move that line of the plan to a time at which its client can reach a quorum.";
    NothingCompared "nothing-compared" Possible "The history has nothing that could have violated the check."
        "Use several clients that both write and read the same keys, and check that their responses have the workload's form.";
    NoDataAcrossFault "no-data-across-fault" Possible "No data from before a fault was read after it, so a loss would not show."
        "Write a key before the fault and leave it unchanged, leave elements in the queue, or use the `set` workload.";
    FinalReads "final-reads" Likely "The final reads are missing or incomplete."
        "Read the servers' logs, and raise `settle` if they were still recovering. An imported history must end with reads of everything.";
    KeysUnread "keys-unread" Likely "The final read of a written key kept failing."
        "Read the logs of the servers that hold the key, and raise `settle` if they were still recovering.";
    StillConverging "still-converging" Likely "Replicas, watches or clients were still catching up at the end."
        "Raise `settle`, and leave state that keeps changing out of the digest.";
    DigestMissing "digest-missing" Possible "The digest command failed, or printed nothing for a replica."
        "Try the command with `paxosctl exec`, and read the log of that server.";
    LogsMissing "logs-missing" Possible "The logs or records of the chat's servers are missing or incomplete."
        "Read the servers' output in `nodes/`, and let the run finish with every server running.";
    DisksLost "disks-lost" Excluded "The faults damaged so many of the chat's disks that no quorum remembers the log."
        "Damage the disks of only a minority of the servers.";
    WatchCompacted "watch-compacted" Possible "Compactions ended the watches before they could be checked."
        "Compact less often, and check the revision that the client reports for a compaction.";
    MalformedResponse "malformed-response" Excluded "An operation or its response does not follow the workload's protocol."
        "Correct the client. `paxosctl system check --try` tests it.";
    KeyIgnored "key-ignored" Excluded "The client or the server keeps one collection for all keys."
        "Store a separate collection for each key, or set `keys: 1` in the load.";
    AmbiguousHistory "ambiguous-history" Possible "The checker cannot tell what some operations did."
        "Write unique values, and make the client report definite outcomes in the workload's form. Sets and logs reveal more than registers.";
    SearchLimit "search-limit" Possible "The checker reached a limit of its search."
        "Use more keys, fewer clients or a shorter load. For a history file, raise `--budget-seconds` if the time ran out.";
    UnclearExit "unclear-exit" Possible "A server that was being removed, or that its policy restarted, may have crashed."
        "Read its log. If it exits that way by design, quote its last message in `may_exit`, or for a removal set `may_abort: true` in the action.";
    AssertionsUnread "assertions-unread" Excluded "Some of the system's assertions could not be read."
        "Make each process append whole, valid lines to the file in `ANTITHESIS_SDK_LOCAL_OUTPUT`.";
    FewCrashStates "few-crash-states" Possible "Too few crash states were tested in which a write must survive."
        "Raise `--for`, and record a load with acknowledged writes that are older than `may_lose`. A queue must be drained at the end.";
    Unreproduced "unreproduced" Excluded "A crash state returned wrong data once, but not again."
        "Repeat the test with another `--seed`.";
}

impl ReasonCode {
    /// The reason with this code; `None` for a code of a later release.
    pub(crate) fn parse(code: &str) -> Option<ReasonCode> {
        REASONS.iter().find(|row| row.1 == code).map(|row| row.0)
    }

    /// The reason that applies if a check of transactions, with this many comparisons, is undecided.
    pub fn of_transactions(judgement: &txn::Judgement, comparisons: u64) -> ReasonCode {
        match comparisons {
            _ if judgement.unfit.is_some() => ReasonCode::MalformedResponse,
            0 => ReasonCode::NothingCompared,
            _ => ReasonCode::SearchLimit,
        }
    }

    /// The stable name in reports and JSON.
    pub fn code(self) -> &'static str {
        REASONS[self as usize].1
    }

    pub(crate) fn overload(self) -> Overload {
        REASONS[self as usize].4
    }

    /// Whether a system that has stopped serving causes this reason, however correct the test is.
    pub(crate) fn follows_from_lost_service(self) -> bool {
        use ReasonCode::*;
        let of_traffic = [
            LoadIneffective,
            NoTraffic,
            NoTrafficAtFault,
            TooManyErrors,
            WritesStalled,
            OutageUnclear,
        ];
        let of_ending = [
            CommandUndecided,
            FinalReads,
            KeysUnread,
            NoDataAcrossFault,
            StillConverging,
            DigestMissing,
        ];
        of_traffic.contains(&self) || of_ending.contains(&self)
    }

    /// The line that reports print under the verdict.
    pub(crate) fn remedy_line(self) -> String {
        format!("remedy ({}): {}", self.code(), REASONS[self as usize].3)
    }

    /// The table of reasons in `docs/reference/reasons.md`.
    pub fn manual_table() -> String {
        let rows = REASONS.iter();
        let rows = rows
            .map(|(_, code, meaning, remedy, _)| format!("| `{code}` | {meaning} | {remedy} |\n"));
        "| code | meaning | remedy |\n|---|---|---|\n".to_owned() + &rows.collect::<String>()
    }
}

#[cfg(test)]
mod tests {
    use super::{REASONS, ReasonCode};

    #[test]
    fn codes_are_unique_and_in_kebab_case() {
        for &(reason, code, ..) in REASONS {
            assert_eq!(ReasonCode::parse(code), Some(reason));
            assert!(code.chars().all(|c| c.is_ascii_lowercase() || c == '-'));
        }
    }
}
