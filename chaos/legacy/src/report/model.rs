//! The result of a run.

use paxosctl_engine as engine;
use paxosctl_engine::stored;
use serde::{Deserialize, Serialize};

use crate::internal::{Convert, released};
use crate::report::{
    ClientRow, ErrorRow, FaultRow, HeldValue, OperationRow, Outcome, ReplicaRow, TrafficSummary,
    Verdict, WindowRow,
};
use crate::under_test::ExecutionMode;

/// A JSON report of several runs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunResults {
    /// The schema version, as in each run.
    pub schema_version: u32,
    /// The runs, in the order in which they ended.
    pub runs: Vec<RunResult>,
}

/// The result of one run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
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
    /// The reasons for the verdict, one sentence each; empty for a pass. The reason for a violated check gives its
    /// damage and then an example.
    pub reasons: Vec<String>,
    /// The time from when the cluster was ready to the last line of the history.
    pub duration_us: u64,
    /// The number of servers in the plan; 0 for an imported history.
    pub servers: usize,
    pub checks: Vec<CheckResult>,
    pub replicas: Vec<ReplicaRow>,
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
    /// The directory with the history, the result and the node logs, if they were saved.
    pub run_dir: Option<String>,
    /// The command that reproduces the run.
    pub command: String,
    /// The execution mode. In a simulation, all times are virtual.
    #[serde(default)]
    pub world: ExecutionMode,
    /// The bug that was injected into the simulated cluster.
    #[serde(default)]
    pub planted: Option<String>,
}

impl Convert for RunResult {
    type Engine = engine::result::RunResult;

    fn into_engine(self) -> Self::Engine {
        let RunResult {
            schema_version,
            plan,
            seed,
            verdict,
            exit_code,
            expected,
            system,
            duration_us,
            servers,
            replicas,
            faults,
            traffic,
            windows,
            clients,
            errors,
            run_dir,
            command,
            world,
            planted,
            reasons,
            checks,
        } = self;
        let mut result = Self::Engine {
            schema_version,
            plan,
            seed,
            verdict,
            exit_code,
            expected,
            system,
            duration_us,
            servers,
            replicas,
            faults,
            traffic,
            windows,
            clients,
            errors,
            run_dir,
            command,
            world: engine::under_test::execution_mode(world, true),
            simulation: None,
            planted,
            reasons: reasons
                .into_iter()
                .map(engine::result::Reason::Aborted)
                .collect(),
            checks: checks.into_engine(),
            groups: Vec::new(),
            assertions: Vec::new(),
            machine: None,
            leader_keys: Default::default(),
            overrides: Vec::new(),
            key_events: Vec::new(),
            explanation: None,
            replaced_runs: Vec::new(),
            shortfall: None,
            longest_delay: None,
            notes: Vec::new(),
            write_stall: None,
            events: Default::default(),
            panics: Vec::new(),
        };
        stored::result::restore(&mut result);
        result
    }

    fn from_engine(value: Self::Engine) -> RunResult {
        let Self::Engine {
            schema_version,
            plan,
            seed,
            verdict,
            exit_code,
            expected,
            system,
            duration_us,
            servers,
            replicas,
            faults,
            traffic,
            windows,
            clients,
            errors,
            run_dir,
            command,
            world,
            simulation: _,
            planted,
            reasons,
            checks,
            // `CountedResult` keeps these.
            groups: _,
            assertions: _,
            machine: _,
            leader_keys: _,
            overrides: _,
            key_events: _,
            explanation: _,
            replaced_runs: _,
            shortfall: _,
            longest_delay: _,
            notes: _,
            write_stall: _,
            events: _,
            panics: _,
        } = value;
        RunResult {
            schema_version,
            plan,
            seed,
            verdict,
            exit_code,
            expected,
            system,
            duration_us,
            servers,
            replicas,
            faults,
            traffic,
            windows,
            clients,
            errors,
            run_dir,
            command,
            world: engine::under_test::recorded_mode(world),
            planted,
            reasons: reasons.iter().map(ToString::to_string).collect(),
            checks: released(checks),
        }
    }
}

impl RunResult {
    /// Drops the large parts of the result, keeping its verdict, reasons and counts.
    pub fn without_details(mut self) -> RunResult {
        self.replicas.clear();
        self.faults.clear();
        self.windows.clear();
        self.clients.clear();
        self.checks.clear();
        self
    }

    /// Sets the verdict and the exit code.
    pub fn set_verdict(&mut self, verdict: Verdict) {
        self.verdict = verdict;
        self.exit_code = verdict.exit_code();
    }

    /// The result of a run whose cluster could not be started or controlled.
    pub fn could_not_run(plan: &str, seed: u64, command: &str, reason: String) -> RunResult {
        released(engine::result::RunResult::could_not_run(
            plan, seed, command, reason,
        ))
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

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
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
}

impl Convert for CheckResult {
    type Engine = engine::result::CheckResult;

    fn into_engine(self) -> Self::Engine {
        let CheckResult {
            property,
            outcome,
            evidence,
            violations,
            more_violations,
        } = self;
        let mut check = Self::Engine {
            violations: violations.into_engine(),
            more_violations,
            ..Self::Engine::stored(&property, outcome, evidence)
        };
        stored::result::restore_check(&mut check);
        check
    }

    fn from_engine(value: Self::Engine) -> CheckResult {
        let Self::Engine {
            property,
            outcome,
            evidence,
            violations,
            more_violations,
            // `CountedCheck` keeps these.
            comparisons: _,
            damage: _,
            // The name and the evidence determine these.
            title: _,
            cause: _,
            plan_line: _,
            // Newer than the release.
            loss: _,
            reason_code: _,
            withdrawn: _,
            outage: _,
        } = value;
        CheckResult {
            property,
            outcome,
            evidence,
            violations: released(violations),
            more_violations,
        }
    }
}

/// One violation of a property.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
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
}

impl Convert for Violation {
    type Engine = engine::result::Violation;

    fn into_engine(self) -> Self::Engine {
        let Violation {
            property,
            message,
            slot,
            servers,
            values,
            first_divergence,
            at_us,
            active_faults,
            command,
            operations,
        } = self;
        let mut violation = Self::Engine {
            property,
            message,
            slot,
            servers,
            values,
            first_divergence,
            at_us,
            active_faults,
            command,
            operations,
            ..Default::default()
        };
        stored::result::restore_violation(&mut violation);
        violation
    }

    fn from_engine(value: Self::Engine) -> Violation {
        let Self::Engine {
            property,
            message,
            slot,
            servers,
            values,
            first_divergence,
            at_us,
            active_faults,
            command,
            operations,
            // The message states these too.
            kind: _,
            plan_line: _,
            storage_note: _,
        } = value;
        Violation {
            property,
            message,
            slot,
            servers,
            values,
            first_divergence,
            at_us,
            active_faults,
            command,
            operations,
        }
    }
}
