//! Bugs that can be planted in this crate, to prove that the checkers detect them.
//!
//! Each is a mistake that real systems have made. Its hook is a line next to the correct code: `if
//! planted::is(Bug::…)`. In a release build [`is`] is always false, and the hooks are compiled out. A planted bug makes
//! a node misbehave, but its events still report truthfully what it did.

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

/// Whether this build can have planted bugs: a debug build.
pub const AVAILABLE: bool = cfg!(debug_assertions);

macro_rules! bugs {
    ($(#[doc = $what:literal] $bug:ident = $name:literal,)+) => {
        /// A bug that can be injected. Written in kebab-case.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Bug {
            $(#[doc = $what] $bug,)+
        }

        impl Bug {
            pub const ALL: &[Bug] = &[$(Bug::$bug),+];

            pub fn name(self) -> &'static str {
                match self { $(Bug::$bug => $name),+ }
            }

            /// One-sentence description of the behaviour that the bug breaks.
            pub fn what(self) -> &'static str {
                match self { $(Bug::$bug => $what.trim_ascii()),+ }
            }
        }
    };
}

bugs! {
    // The acceptor.
    /// Accepting a value does not raise the promise, so a lower ballot can be promised afterwards.
    AcceptDoesNotRaisePromise = "accept-does-not-raise-promise",
    /// An Accept below the promise is accepted, and lowers the promise: the ballots are not compared.
    OlderBallotAccepted = "older-ballot-accepted",
    /// A promise is sent without being written to the log.
    PromiseNotPersisted = "promise-not-persisted",
    /// A response is sent before the write that it depends on is durable.
    AckBeforeFsync = "ack-before-fsync",

    // Quorums and phase 1.
    /// N/2 servers count as a majority: the +1 is missing.
    QuorumOfHalf = "quorum-of-half",
    /// A duplicated promise counts as another server's: votes are counted instead of voters.
    DuplicatePromiseCounted = "duplicate-promise-counted",
    /// A promise for a candidate's older ballot counts for its new one: responses are not matched to requests.
    StalePromiseCounted = "stale-promise-counted",
    /// A new leader ignores the values that the promises report: phase 1 is treated as only an election.
    AcceptedValuesIgnored = "accepted-values-ignored",
    /// A new leader proposes the value with the lowest ballot in each slot: the comparison is reversed.
    LowestBallotWins = "lowest-ballot-wins",
    /// A new leader puts a no-op in every slot that not all promises report, assuming that it was not chosen.
    NoOpOverChosen = "no-op-over-chosen",
    /// A restarted server reuses its last ballot: the round is incremented only in memory.
    BallotReused = "ballot-reused",

    // Membership changes.
    /// A membership change applies from the next slot, without waiting for slots in flight.
    ChangeCountsAtOnce = "change-counts-at-once",
    /// After a membership change, quorums still have the old size.
    OldMajorityCounted = "old-majority-counted",
    /// The vote of a removed server still counts in place of a member's.
    RemovedServerVotes = "removed-server-votes",
    /// A new server becomes a member immediately, before it has caught up.
    LearnerNotAwaited = "learner-not-awaited",
    /// A server's new disk votes in slots where its old disk voted: votes are counted by name.
    ReplacedDiskVotes = "replaced-disk-votes",

    // The leader.
    /// A leader treats its own acceptance as a quorum, and keeps leading after it has lost its majority.
    AcksWithoutMajority = "acks-without-majority",
    /// A leader serves reads locally under a lease, and trusts its clock even when the clock jumps back.
    ClockLease = "clock-lease",
    /// A leader serves reads locally without confirming that it still leads.
    UnconfirmedReads = "unconfirmed-reads",

    // The learner.
    /// A follower applies the leader's chosen index to slots that it accepted in another ballot.
    ChosenIndexOfAnotherBallot = "chosen-index-of-another-ballot",
    /// A follower whose acceptance completes a majority marks the slot as chosen before that acceptance is durable.
    ChosenBeforeFsync = "chosen-before-fsync",
    /// A chosen slot is applied although an earlier slot is missing: the hole is treated as empty.
    GapApplied = "gap-applied",

    // Sessions and the chat.
    /// Sessions are lost on restart: the session table is kept only in memory.
    SessionTableLost = "session-table-lost",
    /// A message with the same text as the client's previous one is dropped: deduplication by content.
    DedupByText = "dedup-by-text",
    /// After a restart, subscribers receive the last message again under a new index: it is applied twice.
    ReapplyAfterRestart = "reapply-after-restart",
    /// A message is delivered to subscribers when it is accepted, before it is chosen.
    DeliveredBeforeChosen = "delivered-before-chosen",

    // The client.
    /// A reconnecting client resends unacknowledged messages with new sequence numbers.
    RetryUnderNewSession = "retry-under-new-session",
    /// A client that changes servers skips one message: the offset is one too high.
    RerouteSkips = "reroute-skips",
    /// A client that changes servers shows one message twice: the offset is one too low.
    RerouteRepeats = "reroute-repeats",

    // The WAL and recovery.
    /// Recovery accepts the readable part of the log's last group although its checksum is wrong.
    TornRecordAccepted = "torn-record-accepted",
    /// Corruption in the middle of the log is treated as a torn write, and the log is truncated there.
    MiddleDamageCut = "middle-damage-cut",
    /// A failed fsync is ignored.
    FsyncErrorIgnored = "fsync-error-ignored",
    /// A server whose disk was wiped votes again: its peers accept any disk.
    WipedServerVotes = "wiped-server-votes",
    /// A server whose log was rolled back votes: its peers track its disk, but not its progress.
    OlderCopyVotes = "older-copy-votes",
    /// A server with an empty or older disk asks only the founders about it, and not the servers that were added.
    AddedServersIgnored = "added-servers-ignored",
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// Error for an unknown bug name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{name}` is not a bug that can be injected; the bugs are: {}",
    names()
)]
pub struct UnknownBug {
    name: String,
}

fn names() -> String {
    let names: Vec<&str> = Bug::ALL.iter().map(|bug| bug.name()).collect();
    names.join(", ")
}

impl FromStr for Bug {
    type Err = UnknownBug;

    fn from_str(name: &str) -> Result<Bug, UnknownBug> {
        let named = Bug::ALL.iter().find(|bug| bug.name() == name);
        named
            .copied()
            .ok_or_else(|| UnknownBug { name: name.into() })
    }
}

/// Error for planting a bug in a release build.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("bugs cannot be injected into a release build. What to do: build it without `--release`")]
pub struct BugsUnavailable;

/// Whether `bug` is planted for the current thread.
#[cfg(debug_assertions)]
pub fn is(bug: Bug) -> bool {
    plants::planted() == Some(bug)
}

/// Whether `bug` is planted: never, in this build.
#[cfg(not(debug_assertions))]
pub const fn is(_: Bug) -> bool {
    false
}

/// Whether any bug is planted for the current thread. If so, assertions that another node's bug would trip are skipped,
/// leaving detection to the checkers.
#[cfg(debug_assertions)]
pub fn any() -> bool {
    plants::planted().is_some()
}

/// Whether any bug is planted: never, in this build.
#[cfg(not(debug_assertions))]
pub const fn any() -> bool {
    false
}

/// Plants `bug` on the current thread only, until the guard is dropped and restores the previous setting. `None`
/// disables all bugs on the thread, including a process-wide one.
///
/// # Errors
/// In a build without planted bugs, for any bug.
pub fn plant(bug: Option<Bug>) -> Result<PlantGuard, BugsUnavailable> {
    match bug {
        Some(_) if !AVAILABLE => Err(BugsUnavailable),
        _ => Ok(PlantGuard {
            previous: plants::on_thread(Some(bug)),
            not_send: PhantomData,
        }),
    }
}

/// Permanently plants `bug` on all threads that have no setting of their own. Only the first call takes effect.
///
/// # Errors
/// In a build without planted bugs.
pub fn plant_in_process(bug: Bug) -> Result<(), BugsUnavailable> {
    if !AVAILABLE {
        return Err(BugsUnavailable);
    }
    plants::in_process(bug);
    Ok(())
}

/// Restores the thread's previous bug setting on drop. Guards must be dropped in reverse order of creation.
#[must_use = "the injected bug is removed when this guard is dropped"]
#[derive(Debug)]
pub struct PlantGuard {
    previous: Option<Option<Bug>>,
    /// The guard must stay on its thread.
    not_send: PhantomData<*const ()>,
}

impl Drop for PlantGuard {
    fn drop(&mut self) {
        plants::on_thread(self.previous);
    }
}

#[cfg(debug_assertions)]
mod plants {
    use std::cell::Cell;
    use std::sync::OnceLock;

    use super::Bug;

    thread_local! {
        /// Per-thread override; `None` if there is none.
        static ON_THREAD: Cell<Option<Option<Bug>>> = const { Cell::new(None) };
    }
    static IN_PROCESS: OnceLock<Bug> = OnceLock::new();

    pub fn planted() -> Option<Bug> {
        let in_process = || IN_PROCESS.get().copied();
        ON_THREAD.get().unwrap_or_else(in_process)
    }

    pub fn on_thread(bug: Option<Option<Bug>>) -> Option<Option<Bug>> {
        ON_THREAD.replace(bug)
    }

    pub fn in_process(bug: Bug) {
        // Only the first call takes effect.
        let _ = IN_PROCESS.set(bug);
    }
}

#[cfg(not(debug_assertions))]
mod plants {
    use super::Bug;

    pub fn on_thread(_: Option<Option<Bug>>) -> Option<Option<Bug>> {
        None
    }

    pub fn in_process(_: Bug) {}
}
