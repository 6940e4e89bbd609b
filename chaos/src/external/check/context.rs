//! State shared by the checks of an external system, computed once per run.
//!
//! The probe satisfies no requirement on traffic. Those requirements count only [`Context::own_ops`], which omits the
//! probe's operations and the final reads.

use std::ops::Deref;
use std::sync::Mutex;

use paxosctl_judge::OrderBy;
use paxosctl_judge::workloads::{self, Checked, History, NEVER, OpKind, Operation};
use paxosctl_text::sanitize;

use crate::check::{self, AckGaps, CheckBase, CheckReport, OpenRequest, starvation};
use crate::external::history::OpHistory;
use crate::load_calls::LoadCalls;
use crate::plan::{Plan, probe};
use crate::run::restores;
use crate::saved::history::{Connectivity, Phase};
use crate::saved::result::{
    self, CheckId, CheckResult, InconclusiveCause, OpDamage, OperationRow, ReasonCode, Violation,
};
use crate::system::{Claim, Description};
use crate::workload::Outcome;
use crate::workload::{ModelExt, Readback, SessionState};

/// If an unacknowledged operation is followed by another within this time, the interval between them counts as waiting:
/// the client is retrying.
const RETRY_WINDOW_US: u64 = 1_000_000;

/// The history and the plan, with derived data, shared by the checks and the report.
pub struct Context<'a> {
    pub(crate) history: &'a OpHistory,
    base: CheckBase<'a>,
    /// The context of the workload checkers, which do not use the plan.
    pub(crate) workload: workloads::Context<'a>,
    pub(crate) claim: Claim,
    /// For an exported run, the start and the end of each fault, in microseconds.
    pub(crate) exported_faults_us: Option<Vec<(u64, u64)>>,
    /// The damage of each operation, once a check has found any.
    pub(super) marks: Mutex<Option<Vec<OpDamage>>>,
    /// `None` if no call of a load was seen.
    pub(super) load_calls: Option<LoadCalls<'a>>,
    /// The index of the probe among the history's clients.
    probe: Option<u32>,
}

impl<'a> Context<'a> {
    /// Computes the derived data.
    pub fn new(history: &'a OpHistory, plan: &'a Plan) -> Context<'a> {
        let reach = history.reach(plan.layout());
        let end = history.end(&reach);
        let name = probe::client_name(plan);
        let probe = (0..)
            .zip(&history.asked.clients)
            .find_map(|(index, client)| (*client == name).then_some(index));
        let gaps = gaps(history, &reach, end.last_reads_us, probe);
        let claim = Claim::for_plan(plan);
        let is_linearizable = claim == Claim::Linearizable;
        let mut workload =
            workloads::Context::new(&history.asked, plan.workload, is_linearizable, end);
        if claim.allows_dirty_reads() {
            workload.allow_dirty_reads();
        }
        let injections = history.injections();
        let attempted = injections
            .iter()
            .filter(|injection| injection.was_attempted());
        let first_fault_us = attempted.map(|injection| injection.begun_us()).min();
        let traffic_end_us = history.phase(Phase::Heal).unwrap_or(history.end_us);
        let log = history.circumstances.calls.as_deref();
        let load_calls = log.and_then(|log| LoadCalls::new(log, first_fault_us, traffic_end_us));
        let commands = history.circumstances.commands.as_deref();
        let narrowed_us = commands.and_then(|commands| commands.services.as_ref()?.narrowed_us);
        Context {
            history,
            load_calls: load_calls.map(|load| load.until(narrowed_us.unwrap_or(u64::MAX))),
            workload,
            base: CheckBase {
                circumstances: &history.circumstances,
                record: &history.course,
                plan,
                faults: plan.faults.iter().map(|it| (&*it.id, it)).collect(),
                injections,
                failed_disks: super::fault_impact::disk_failure_spans(
                    history,
                    plan,
                    &reach.lifetimes,
                ),
                connectivity: reach,
                gaps,
                request_noun: "operation",
                request_verb: "invoked",
            },
            claim,
            exported_faults_us: None,
            marks: Mutex::default(),
            probe,
        }
    }

    /// The skipped check, if the plan expects only other violations. A check that is newer than its workload must not change
    /// the result of such a plan.
    pub(super) fn omitted(&self, check: CheckId) -> Option<CheckResult> {
        self.plan
            .expect
            .omits(check)
            .then(|| check::Findings::new(self, check).skipped("the plan expects other violations"))
    }

    /// The result of a check without the missed deadlines that the machine explains.
    pub(super) fn weigh(&self, report: &CheckReport) -> CheckResult {
        starvation::lost_time(self, self).excuse_deadlines(report, &self.plan.expect)
    }

    /// The restores that may have undone writes.
    pub(super) fn restores(&self) -> Vec<workloads::Restore> {
        let completed = restores::completed(self.plan, &self.injections);
        completed.into_iter().map(|(_, times)| times).collect()
    }

    pub(super) fn is_sharded(&self) -> bool {
        let description = self.plan.system.description();
        description.is_some_and(Description::is_sharded)
    }

    /// Converts a workload checker's result, adding information from the run and its plan.
    pub(super) fn to_check(&self, checked: Checked) -> CheckResult {
        let comparisons = checked.comparisons();
        let mut findings = check::Findings::new(self, CheckId::named(checked.property));
        if let Some(impact) = checked.impact() {
            self.record_impact(impact, &mut findings);
        }
        let loss = super::loss::find(self, &checked);
        let cause = (checked.lacks_final_reads()).then_some(InconclusiveCause::FinalReads);
        let code = self.undecided_reason(&checked);
        let found = checked.into_findings();
        for violation in found.violations {
            findings.list(None, || self.to_violation(violation));
        }
        findings.and_more(found.more);
        for evidence in found.undecided {
            findings.undecided(code, evidence);
        }
        let mut check = match found.is_judged {
            true => CheckResult {
                loss,
                ..findings.finish(comparisons, found.evidence)
            },
            false => findings.skipped(&found.evidence),
        };
        if check.reason().is_some() || check.outcome == result::Outcome::NotJudged {
            check.cause = cause;
        }
        check
    }

    /// The reason that applies if a workload checker is undecided. The library gives only text, so the reason follows from the check and its counts.
    fn undecided_reason(&self, checked: &Checked) -> ReasonCode {
        let is_collection = self.plan.workload.spec().readback == Readback::Collection;
        match CheckId::named(checked.property) {
            _ if checked.lacks_final_reads() => ReasonCode::FinalReads,
            // A key whose final read failed, or a queue that was not drained.
            CheckId::Lost if !is_collection && self.claim != Claim::AtLeastOnce => {
                ReasonCode::FinalReads
            }
            CheckId::PollSkip | CheckId::AbortedRead => ReasonCode::NothingCompared,
            _ if checked.comparisons() == 0 => ReasonCode::NothingCompared,
            CheckId::Linearizable | CheckId::Sequential => ReasonCode::SearchLimit,
            _ => ReasonCode::AmbiguousHistory,
        }
    }

    fn to_violation(&self, found: workloads::Violation) -> Violation {
        let violation = self.violation(found.message, &found.operations);
        let Some(window) = found.around else {
            return violation;
        };
        if window.fitted.is_some()
            && found
                .operations
                .iter()
                .all(|it| self.workload.operation(*it).function == OpKind::Read)
        {
            self.mark(&found.operations, OpDamage::Stale);
        }
        let rows = window.operations.iter().enumerate();
        let rows = rows.map(|(number, window_op)| OperationRow {
            place: window_op.placed.place.map(|index| index as u64),
            stuck: Some(number) == window.stuck,
            nearness: window_op.rank as u32,
            ..self.row(window_op.placed.operation.called_line as u32 - 1)
        });
        Violation {
            operations: rows.collect(),
            ..violation
        }
    }

    /// Builds a violation. The most relevant operation comes first.
    pub(super) fn violation(&self, message: String, operations: &[u32]) -> Violation {
        let first = operations
            .first()
            .map(|&index| self.workload.operation(index));
        let servers = operations.iter().filter_map(|&index| {
            let operation = self.workload.operation(index);
            let server = self
                .history
                .asked
                .server(operation)
                .filter(|_| operation.is_ok())?;
            Some(sanitize(server))
        });
        let mut servers: Vec<String> = servers.collect();
        crate::name::sort(&mut servers);
        servers.dedup();
        let mut rows: Vec<OperationRow> = (0..)
            .zip(operations)
            .map(|(nearness, &index)| OperationRow {
                nearness,
                ..self.row(index)
            })
            .collect();
        rows.order_by(|row| row.called_us);
        Violation {
            message,
            at_us: first.map(|operation| operation.called_us),
            servers,
            operations: rows,
            ..Violation::default()
        }
    }

    /// An operation as a row of a violation's timeline.
    pub(super) fn row(&self, index: u32) -> OperationRow {
        let operation = self.workload.operation(index);
        OperationRow {
            client: self.workload.process_name(operation.process),
            what: self.workload.format_op(operation),
            called_us: operation.called_us,
            returned_us: (operation.returned_us != NEVER).then_some(operation.returned_us),
            outcome: operation.outcome.as_str().to_owned(),
            server: self.history.asked.server(operation).map(sanitize),
            place: None,
            stuck: false,
            nearness: 0,
        }
    }

    /// The plan's operations that count as service. Reads count only if there is nothing else, because a server may serve them
    /// although it cannot store anything.
    pub(crate) fn service_ops(&self) -> impl DoubleEndedIterator<Item = (usize, &'a Operation)> {
        service_ops(
            &self.history.asked,
            self.workload.end.last_reads_us,
            self.probe,
        )
    }

    pub(super) fn is_probe(&self, operation: &Operation) -> bool {
        self.probe == Some(self.history.asked.client_index(operation))
    }

    /// The operations of the plan's clients: neither the probe's, nor the final reads.
    pub(super) fn own_ops(&self) -> impl DoubleEndedIterator<Item = &'a Operation> {
        let operations = self.history.asked.operations.iter();
        operations.filter(|it| !self.workload.is_final(it) && !self.is_probe(it))
    }

    /// An operation as a request. Without a response, it was open until the end of the run.
    pub(super) fn request(&self, operation: &Operation) -> OpenRequest {
        let to_us = operation.returned_us.min(self.history.end_us);
        self.history
            .open_request(operation, to_us.max(operation.called_us))
    }

    /// Whether the system ever had to respond to any of this client's requests.
    pub(super) fn was_response_due(&self, client: u32) -> bool {
        let request = self.service_ops().map(|(_, it)| self.request(it));
        let mut own = request.filter(|request| request.requester == client);
        own.any(|request| self.gaps.required_ack(&request))
    }

    /// All latencies from call to acknowledgement, ascending.
    pub(crate) fn latencies(&self) -> Vec<u64> {
        let acked = self
            .service_ops()
            .filter(|(_, operation)| operation.is_ok());
        let mut sorted: Vec<u64> = acked
            .map(|(_, operation)| operation.returned_us - operation.called_us)
            .collect();
        sorted.sort_unstable();
        sorted
    }
}

impl Plan {
    /// Whether a write may become visible as late as the end of `settle`, even on a single server.
    pub fn allows_late_writes(&self) -> bool {
        Claim::for_plan(self) != Claim::Linearizable && Claim::allows_lag(self)
    }
}

impl Claim {
    /// Whether the plan's checks allow replicas to lag until `settle` is over.
    pub fn allows_lag(plan: &Plan) -> bool {
        let claim = Claim::for_plan(plan);
        match claim {
            Claim::Linearizable if plan.workload.spec().session == SessionState::Watches => {
                plan.expect.omits(CheckId::Linearizable)
            }
            Claim::Linearizable => plan.workload.spec().checks.allows_stale_reads,
            Claim::Isolation(_) => !claim.forbids_stale_transactions(),
            _ => true,
        }
    }

    /// The claim that a run is checked against: the plan's, or else that of the system's description.
    pub fn for_plan(plan: &Plan) -> Claim {
        let description = plan.system.description();
        let claimed = description.map(|description| description.claims.for_workload(plan.workload));
        plan.claims.or(claimed).unwrap_or_default()
    }
}

/// Gives access to the state that is common to all systems.
impl<'a> Deref for Context<'a> {
    type Target = CheckBase<'a>;

    fn deref(&self) -> &CheckBase<'a> {
        &self.base
    }
}

fn service_ops(
    history: &History,
    last_reads_us: u64,
    probe: Option<u32>,
) -> impl DoubleEndedIterator<Item = (usize, &Operation)> + Clone {
    let before = history.operations.iter().enumerate();
    let before = before.filter(move |(_, operation)| {
        operation.called_us < last_reads_us && probe != Some(history.client_index(operation))
    });
    let is_passive = |op: &Operation| {
        op.function.is_read_only() || workloads::kafka::is_availability_neutral(history, op)
    };
    let changes = before.clone().any(|(_, op)| !is_passive(op));
    // A failed cas may have observed a different value, so it proves no outage.
    before.filter(move |(_, operation)| {
        !is_failed_cas(operation) && (!changes || !is_passive(operation))
    })
}

pub(super) fn is_failed_cas(operation: &Operation) -> bool {
    operation.function == OpKind::Cas && operation.outcome == Outcome::Fail
}

fn gaps(
    history: &OpHistory,
    connectivity: &Connectivity,
    last_reads_us: u64,
    probe: Option<u32>,
) -> AckGaps {
    let wanted = || service_ops(&history.asked, last_reads_us, probe).map(|it| it.1);
    let mut called_us: Vec<u64> = wanted().map(|operation| operation.called_us).collect();
    called_us.sort_unstable();
    let end_us = history.end_us.min(last_reads_us);
    let until_us = |operation: &Operation| {
        let returned_us = operation.returned_us.min(end_us).max(operation.called_us);
        if operation.is_ok() {
            return returned_us;
        }
        // In a simulation, a failure may take no time.
        let returned_us = returned_us.max(operation.called_us + 1);
        let next = called_us.partition_point(|&at_us| at_us < returned_us);
        let next_us = called_us.get(next).copied().unwrap_or(returned_us);
        match next_us - returned_us <= RETRY_WINDOW_US {
            true => next_us,
            false => returned_us,
        }
    };
    let requests = wanted().map(|operation| history.open_request(operation, until_us(operation)));
    let clients = history.asked.clients.iter();
    let exemptions = clients
        .map(|client| connectivity.unavailable_spans(client))
        .collect();
    AckGaps::new(requests, connectivity.maybe_no_majority(), exemptions)
}
