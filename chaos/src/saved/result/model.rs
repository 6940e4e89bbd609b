//! The result model of one run, which every report format shows and `result.json` holds.
//!
//! Within one schema version, fields are only added. Times are microseconds since the cluster was ready; durations are
//! microseconds.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    AssertionRow, ClientRow, Damage, ErrorRow, KeyEvent, MachineDelays, Reason, TrafficSummary,
    ViolationKind, WriteStall,
};
use crate::under_test::ExecutionMode;

/// Schema version of `result.json`. It increases when a field is removed or changes its meaning.
pub const SCHEMA_VERSION: u32 = 1;

/// A JSON report of several runs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RunResults {
    /// The schema version, as in each run.
    pub schema_version: u32,
    /// The runs, in the order in which they ended.
    pub runs: Vec<RunResult>,
}

/// The result of one run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(remote = "RunResult")] // Completed by `stored/result.rs`.
pub struct RunResult {
    /// The schema version. It increases when a field is removed or changes its meaning; within a version, fields are
    /// only added.
    pub schema_version: u32,
    /// The plan's name.
    pub plan: String,
    /// The seed of the run's random choices.
    pub seed: u64,
    pub verdict: Verdict,
    /// The exit code of `paxosctl`: that of the verdict, or 0 if the plan expects the violations.
    pub exit_code: u8,
    /// Whether exactly the checks that the plan expects to fail are violated, as in a plan that reproduces a known bug.
    #[serde(default)]
    pub expected: bool,
    /// The system under test; null for the built-in chat and for imported histories.
    #[serde(default)]
    pub system: Option<String>,
    /// The settings in which the plan departs from the system's description, such as `reads: serializable`, with
    /// passwords masked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<String>,
    /// The reasons for the verdict, one sentence each; empty for a pass. The reason for a violated check gives its
    /// damage and then an example.
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub reasons: Vec<Reason>,
    /// The time from when the cluster was ready to the last line of the history.
    pub duration_us: u64,
    /// The number of servers in the plan; 0 for an imported history.
    pub servers: usize,
    pub checks: Vec<CheckResult>,
    pub replicas: Vec<ReplicaRow>,
    /// The roles and shards. Absent if all servers are alike.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<GroupRow>,
    /// The groups in which `led_us` refers only to one key, each with that key.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub leader_keys: BTreeMap<String, String>,
    /// Every injection of every fault, in time order.
    pub faults: Vec<FaultRow>,
    pub traffic: TrafficSummary,
    /// The periods of at least 500 ms in which requests were outstanding and none was acknowledged.
    #[serde(default)]
    pub windows: Vec<WindowRow>,
    /// One row for each client process.
    pub clients: Vec<ClientRow>,
    /// For an external system, the errors of failed and indeterminate operations, the most frequent first. A `cas` that
    /// found a different value is not an error.
    #[serde(default)]
    pub errors: Vec<ErrorRow>,
    /// The observed calls, those with failures first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<super::CallRow>,
    /// The directory with the history, the result and the node logs, if they were saved.
    pub run_dir: Option<String>,
    /// The command that reproduces the run.
    pub command: String,
    /// The execution mode. In a simulation, all times are virtual.
    #[serde(default)]
    pub world: ExecutionMode,
    /// Present if `world` is `deterministic`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "super::Simulation"))]
    pub simulation: Option<super::Simulation>,
    /// The bug that was injected into the simulated cluster.
    #[serde(default)]
    pub planted: Option<String>,
    /// Present if the system reported assertions through Antithesis's SDKs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<AssertionRow>,
    /// Present if the run was delayed notably.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "MachineDelays"))]
    pub machine: Option<MachineDelays>,
    /// In time order. Present for a violated run whose logs were saved.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub key_events: Vec<KeyEvent>,
    /// Present in the saved run of a minimized plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "super::Explanation"))]
    pub explanation: Option<super::Explanation>,
    /// Present if the last writes to an external system all failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "WriteStall"))]
    pub write_stall: Option<WriteStall>,
    /// Whether a write succeeded in the closing phase.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_closing_write: bool,
    /// The occurrences of each named event that the run could observe.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub events: BTreeMap<String, u64>,
    /// The panics and uncaught exceptions that their processes outlived, in time order, whether or not they are forbidden.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub panics: Vec<super::PanicRow>,
    /// The seed and the reason of each inconclusive run that this one replaced under `--regression`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced_runs: Vec<String>,
    /// Present if the plan is a regression test, and its command makes fewer runs than it needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shortfall: Option<super::Shortfall>,
    /// Describes the longest delay of a planned fault, or else of traffic, if that is notable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "String"))]
    pub longest_delay: Option<String>,
    /// Remarks on what the run did not exercise or limit, such as a limit that was judged without a probe.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// The servers of one role or shard.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GroupRow {
    /// A role such as `brokers`, or a shard such as `data.2`.
    pub name: String,
    pub servers: Vec<String>,
}

/// The overall outcome of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// Every check passed, and every fault took effect.
    Pass,
    /// At least one check is violated.
    Violated,
    /// No check is violated, but there is too little evidence for a pass.
    Inconclusive,
    /// The cluster could not be started or controlled.
    CouldNotRun,
    /// The run was stopped by a signal.
    Interrupted,
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(remote = "CheckResult")] // Completed by `stored/result.rs`.
pub struct CheckResult {
    /// The check's name: `agreement`, `lost`, …
    pub property: String,
    pub outcome: Outcome,
    /// What was examined, such as `412 slots × 3 replicas`; this is never a count of damage. For a skipped or
    /// inconclusive check, the reason.
    pub evidence: String,
    /// The first few violations.
    pub violations: Vec<Violation>,
    /// The number of further violations, which are not listed.
    pub more_violations: u64,
    /// How many comparisons the check made that could have failed. A check that holds made at least one. Absent in
    /// results of releases that did not count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "u64"))]
    pub comparisons: Option<u64>,
    /// The property in words, such as `faults took effect` for `faults-bit`. It may change between releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "String"))]
    pub title: Option<String>,
    /// Present if the check is violated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Damage"))]
    pub damage: Option<Damage>,
    /// Present for lost elements, if it is known which survived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "super::Loss"))]
    pub loss: Option<super::Loss>,
    /// Why an inconclusive or skipped check could not decide, if the cause is one of the known ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "InconclusiveCause"))]
    pub cause: Option<InconclusiveCause>,
    /// The line of the plan with the expectation that an inconclusive check could not decide.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "usize"))]
    pub plan_line: Option<usize>,
    /// Why the check is inconclusive, such as `starved`. The manual lists the codes; later releases may add more. Absent in
    /// results of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "String"))]
    pub reason_code: Option<String>,
    /// Present if the check is inconclusive because its violations were withdrawn. They do not count as violations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Withdrawn"))]
    pub withdrawn: Option<Box<Withdrawn>>,
    /// For `unavailable` and `recovered`, the longest outage that the limit covers, if there was any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "OutageBounds"))]
    pub outage: Option<OutageBounds>,
}

/// The bounds on the length of an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OutageBounds {
    /// The earliest time at which it may have begun.
    pub at_us: u64,
    /// The time for which writes kept failing or waiting.
    pub proven_us: u64,
    /// The time without an acknowledgement.
    pub possible_us: u64,
}

/// The violations of a check that something other than a bug may explain.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Withdrawn {
    /// The first few violations.
    pub violations: Vec<Violation>,
    /// The number of further violations, which are not listed.
    pub more_violations: u64,
    pub damage: Damage,
}

/// Why a check could not decide.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum InconclusiveCause {
    /// The final reads are missing or incomplete, or leave nothing to compare.
    FinalReads,
    /// A time limit was missed, but the run's processes waited for a processor for long enough to explain that.
    Starved,
    /// The check failed in a simulation, but a program used a system call that is not modelled, or was throttled.
    Unmodelled,
    /// The run ended early, after a violation of another check.
    FailedFast,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Holds,
    Violated,
    Inconclusive,
    /// Skipped: the run gave the check nothing to examine.
    NotJudged,
}

/// One violation of a property.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Violation {
    pub property: String,
    /// A human-readable description.
    pub message: String,
    /// The affected slot of the chat's log, if any.
    pub slot: Option<u64>,
    /// The servers involved.
    pub servers: Vec<String>,
    /// The value that each of those servers holds in the slot.
    pub values: Vec<HeldValue>,
    /// For a disagreement, the first slot in which the logs differ.
    pub first_divergence: Option<u64>,
    /// The time of the violation, if the history shows it.
    pub at_us: Option<u64>,
    /// The faults that were active between the violation's first and last relevant operation, such as `f1 (kill leader:
    /// s2)`. For a lost write, that is between its acknowledgement and the read that missed it.
    pub active_faults: Vec<String>,
    /// The command that reproduces the run.
    pub command: String,
    /// The operations that show the violation and their neighbours, in invocation order.
    #[serde(default)]
    pub operations: Vec<OperationRow>,
    /// The kind and the subject, for the checks that cover unrelated bugs.
    #[serde(default, skip_serializing_if = "ViolationKind::is_property")]
    pub kind: ViolationKind,
    /// The line of the plan with the expectation that is violated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "usize"))]
    pub plan_line: Option<usize>,
    /// The evidence of the `storage` check, if it qualifies this violation. The message ends with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "String"))]
    pub storage_note: Option<String>,
}

/// A client operation in the timeline of a violation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OperationRow {
    /// The client, with the process number if it runs several: `load1/3`.
    pub client: String,
    /// `write x 3`, `read x → 4`
    pub what: String,
    /// The invocation time.
    pub called_us: u64,
    /// The completion time; null if the operation never completed.
    pub returned_us: Option<u64>,
    /// `ok`, `fail` or `unknown`.
    pub outcome: String,
    /// The server that responded, if the client reported it.
    pub server: Option<String>,
    /// The 1-based position in the longest linearizable prefix, if the operation is part of it.
    pub place: Option<u64>,
    /// Whether this is the operation that cannot be linearized.
    pub stuck: bool,
    /// The relevance rank, starting at 0. If space is short, the lowest ranks are shown.
    pub nearness: u32,
}

/// The value that one server holds in a slot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HeldValue {
    pub server: String,
    pub value: String,
}

/// One server at the end of the run. Slots, messages, digest and lag apply only to the chat.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReplicaRow {
    pub server: String,
    /// `up`, `down`, `paused`, `not voting`, `unreadable` if its log could not be read, or `log not read` if the run
    /// ended before that.
    pub state: String,
    /// The number of chosen slots in its log.
    pub slots: u64,
    /// The number of chat messages in its log, without duplicates.
    pub messages: u64,
    /// FNV-1a, 64 bits, in hexadecimal, over the messages in their order: for each the client id
    /// and the sequence number (8 bytes each) and the CRC32C of the text (4 bytes), all little
    /// endian. Equal chats have equal digests. `None` when the log could not be read.
    pub digest: Option<String>,
    /// The number of restarts of its process.
    pub restarts: u64,
    /// The maximum number of chosen slots by which it lagged behind another server, including while it was down.
    pub worst_lag_slots: u64,
    /// For an external system with a leader, the total time for which this server led.
    #[serde(default)]
    pub led_us: Option<u64>,
    /// The number of successful operations that it answered, if clients report the server.
    #[serde(default)]
    pub answered: Option<u64>,
    /// Its membership periods, each with a different disk. Absent if the membership never changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub member: Vec<MemberRow>,
}

/// A period in which a server was a member with one disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MemberRow {
    /// The start; 0 for a founding member.
    pub from_us: u64,
    /// The end; null if it was a member until the end of the run.
    pub to_us: Option<u64>,
}

/// One injection of one fault.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FaultRow {
    /// `f1`, `f2`, … in the order of the plan.
    pub fault: String,
    /// The number of this injection, from 1.
    pub firing: u32,
    /// The number of planned injections of this fault.
    pub firings: u32,
    /// The fault as written in the plan.
    pub planned: String,
    /// The time of the injection. If `resolved` is empty and `bit` is false, the fault never fired, and this is when it
    /// was given up.
    pub fired_at_us: u64,
    /// The nodes or links that the target resolved to.
    pub resolved: Vec<String>,
    /// The observed effect. A power loss on several servers has one line for each.
    pub effect: String,
    /// When the fault was healed; null if it never was. For a membership change, which is permanent, when it completed.
    pub healed_at_us: Option<u64>,
    /// The time to the next acknowledgement, from the heal or from the first later moment with an outstanding request;
    /// null if there was none.
    #[serde(default)]
    pub recovery_us: Option<u64>,
    /// The time from the heal until all servers that the fault took down passed their readiness check. Absent if that
    /// was not observed, and for the chat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_us: Option<u64>,
    /// The servers that were restarted after the fault, but never became ready.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub never_ready: Vec<String>,
    /// For the chat, the time from the heal until every running server had caught up with the slots chosen by then;
    /// null if that was not observed.
    #[serde(default)]
    pub level_us: Option<u64>,
    /// Whether the fault took effect.
    pub bit: bool,
    /// Why the fault counts as having had no effect. Null for an action that failed, which may have had some: see `effect`.
    pub problem: Option<String>,
    /// The packets that its rules affected on each link, if they were counted per link.
    #[serde(default)]
    pub links: Vec<LinkRow>,
    /// The call that triggered the injection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<crate::saved::record::HeldCall>,
}

/// The packets that a fault's rules affected on one link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LinkRow {
    /// `s1->s2`
    pub link: String,
    pub packets: u64,
}

/// A period in which requests were outstanding and none was acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WindowRow {
    pub from_us: u64,
    pub to_us: u64,
    /// Whether an acknowledgement was required: a quorum was available, and a waiting client could reach a server that
    /// was serving.
    pub owed: bool,
    /// The reason that an acknowledgement was or was not required.
    pub why: String,
    /// The faults that were active in this period, such as `f1 (kill leader: s2)`.
    pub faults: Vec<String>,
}

impl FaultRow {
    /// Whether nothing was injected, because the fault's trigger never occurred or its target matched no node.
    pub fn never_fired(&self) -> bool {
        self.resolved.is_empty() && !self.bit
    }
}

impl Verdict {
    /// The exit code of `paxosctl` for this verdict.
    pub fn exit_code(self) -> u8 {
        match self {
            Verdict::Pass => 0,
            Verdict::Violated => 1,
            Verdict::CouldNotRun => 3,
            Verdict::Inconclusive => 4,
            Verdict::Interrupted => 130,
        }
    }

    /// The verdict as printed on the verdict line.
    pub fn label(self) -> &'static str {
        match self {
            Verdict::Pass => "PASS",
            Verdict::Violated => "VIOLATED",
            Verdict::Inconclusive => "INCONCLUSIVE",
            Verdict::CouldNotRun => "COULD NOT RUN",
            Verdict::Interrupted => "INTERRUPTED",
        }
    }
}

/// The one-word name of an execution mode, for tables.
pub fn mode_name(world: ExecutionMode) -> &'static str {
    match world {
        ExecutionMode::Processes => "processes",
        ExecutionMode::Isolated => "isolated",
        ExecutionMode::Simulation => "simulation",
        ExecutionMode::Deterministic => "deterministic",
    }
}

impl RunResult {
    /// Drops the large parts of the result, keeping its verdict, reasons, faults, traffic and assertions.
    pub fn without_details(mut self) -> RunResult {
        self.replicas.clear();
        self.groups.clear();
        self.windows.clear();
        self.clients.clear();
        self.calls.clear();
        self.checks.clear();
        self.key_events.clear();
        self
    }

    /// Sets the verdict and the exit code.
    pub fn set_verdict(&mut self, verdict: Verdict) {
        self.verdict = verdict;
        self.exit_code = verdict.exit_code();
    }

    /// The result of a run whose cluster could not be started or controlled.
    pub fn could_not_run(plan: &str, seed: u64, command: &str, reason: String) -> RunResult {
        RunResult {
            schema_version: SCHEMA_VERSION,
            plan: plan.to_string(),
            seed,
            verdict: Verdict::CouldNotRun,
            exit_code: Verdict::CouldNotRun.exit_code(),
            expected: false,
            system: None,
            overrides: Vec::new(),
            reasons: vec![Reason::Aborted(reason)],
            duration_us: 0,
            servers: 0,
            checks: Vec::new(),
            replicas: Vec::new(),
            faults: Vec::new(),
            traffic: TrafficSummary::default(),
            windows: Vec::new(),
            clients: Vec::new(),
            errors: Vec::new(),
            calls: Vec::new(),
            run_dir: None,
            command: command.to_string(),
            world: ExecutionMode::default(),
            simulation: None,
            planted: None,
            groups: Vec::new(),
            leader_keys: BTreeMap::new(),
            assertions: Vec::new(),
            machine: None,
            key_events: Vec::new(),
            explanation: None,
            replaced_runs: Vec::new(),
            shortfall: None,
            longest_delay: None,
            panics: Vec::new(),
            notes: Vec::new(),
            write_stall: None,
            has_closing_write: false,
            events: BTreeMap::new(),
        }
    }

    /// Whether the system under test is the built-in chat. An imported history names no system either, but has no
    /// servers.
    pub fn is_chat(&self) -> bool {
        self.system.is_none() && self.servers > 0
    }

    /// Whether the run passed, or violated exactly the checks that the plan expects.
    pub fn passed(&self) -> bool {
        self.effective_verdict() == Verdict::Pass
    }

    /// The verdict for counting runs: an expected violation counts as a pass.
    pub fn effective_verdict(&self) -> Verdict {
        match self.expected {
            true => Verdict::Pass,
            false => self.verdict,
        }
    }

    /// The verdict as displayed, including `VIOLATED AS EXPECTED`.
    pub fn verdict_label(&self) -> &'static str {
        match self.expected {
            true => "VIOLATED AS EXPECTED",
            false => self.verdict.label(),
        }
    }

    /// The properties that are violated, in the order of the checks.
    pub fn violated(&self) -> impl Iterator<Item = &str> {
        let violated = |check: &&CheckResult| check.outcome == Outcome::Violated;
        let checks = self.checks.iter().filter(violated);
        checks.map(|check| check.property.as_str())
    }

    /// The retained violations of all checks.
    pub fn violations(&self) -> impl Iterator<Item = &Violation> {
        self.checks.iter().flat_map(|check| &check.violations)
    }
}
