//! State shared by the checks of an external system, computed once per run.

use std::collections::HashSet;
use std::ops::Deref;
use std::sync::{Mutex, OnceLock};

use paxosctl_judge::OrderBy;
use paxosctl_judge::workloads::{self, Checked, History, NEVER, Operation};
use paxosctl_text::sanitize;

use super::overtakers::Overtakers;
use crate::check::{self, AckGaps, Attempts, CheckBase, OpenRequest};
use crate::external::history::OpHistory;
use crate::history::Connectivity;
use crate::plan::Plan;
use crate::result::{
    self, CheckResult, InconclusiveCause, OpDamage, OperationRow, ReasonCode, Violation,
};
use crate::system::{Claim, Description};
use crate::workload::Model;
use crate::workload::interner::ValueId;
use crate::workload::{OpKind, Outcome};

/// If an unacknowledged operation is followed by another within this time, the interval between them counts as waiting:
/// the client is retrying.
pub(super) const RETRY_WINDOW_US: u64 = 1_000_000;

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
    /// The error texts of a `cas` that are no mismatch, once a check has needed them.
    pub(super) cas_errors: OnceLock<HashSet<ValueId>>,
}

/// Selects the requests that begin or end an outage.
pub(super) type Selection<'a> = &'a dyn Fn(&Operation) -> bool;

/// Overrides for measuring outages in a recheck.
#[derive(Default)]
struct Assumptions<'a> {
    /// The spans that required no response.
    exempt: &'a [(u64, u64)],
    unsent: &'a [OpenRequest],
    overtakers: Overtakers,
    only: Option<Selection<'a>>,
    /// Replaces [`RETRY_WINDOW_US`].
    retry_window_us: Option<u64>,
}

impl Assumptions<'_> {
    fn counts(&self, operation: &Operation) -> bool {
        self.only.is_none_or(|selects| selects(operation))
    }
}

impl<'a> Context<'a> {
    /// Computes the derived data.
    pub fn new(history: &'a OpHistory, plan: &'a Plan) -> Context<'a> {
        Context::with_exempt_spans(history, plan, &[])
    }

    /// Like [`Context::new`], but requires no response in these spans.
    pub(super) fn with_exempt_spans(
        history: &'a OpHistory,
        plan: &'a Plan,
        outages: &[(u64, u64)],
    ) -> Context<'a> {
        Context::build(
            history,
            plan,
            &Assumptions {
                exempt: outages,
                ..Default::default()
            },
        )
    }

    fn build(history: &'a OpHistory, plan: &'a Plan, assumptions: &Assumptions) -> Context<'a> {
        let mut reach = history.reach(plan.layout());
        reach.add_sidecar_outages(assumptions.exempt);
        let end = history.end(&reach);
        let with_window =
            |window_us| gaps(history, &reach, end.last_reads_us, assumptions, window_us);
        let mut gaps = with_window(assumptions.retry_window_us.unwrap_or(RETRY_WINDOW_US));
        let limit = plan.expect.recovered_within.or(plan.expect.unavailable_max);
        gaps.attempts = limit.map(|_| {
            let all = service_ops(&history.asked, end.last_reads_us).map(|it| it.1);
            let mut acked = Vec::from_iter(
                all.filter(|it| it.is_ok() && assumptions.counts(it))
                    .map(|it| (it.returned_us, it.called_us)),
            );
            acked.extend(
                assumptions
                    .unsent
                    .iter()
                    .filter(|it| it.acked)
                    .map(|it| (it.to_us, it.from_us)),
            );
            acked.sort_unstable();
            Attempts {
                in_flight: with_window(0).ack_required,
                acked,
            }
        });
        let claim = Claim::for_plan(plan);
        let is_linearizable = claim == Claim::Linearizable;
        let mut workload =
            workloads::Context::new(&history.asked, plan.workload.base(), is_linearizable, end);
        if claim.allows_dirty_reads() {
            workload.allow_dirty_reads();
        }
        Context {
            history,
            workload,
            base: CheckBase {
                circumstances: &history.circumstances,
                record: &history.course,
                plan,
                injections: history.injections(),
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
            cas_errors: OnceLock::new(),
        }
    }

    /// The same run with only the selected requests, if the `unsent` ones had been outstanding too.
    pub(super) fn with_requests(
        &self,
        selects: Selection,
        unsent: &[OpenRequest],
        retry_window_us: u64,
    ) -> Context<'a> {
        let assumptions = Assumptions {
            unsent,
            only: Some(selects),
            retry_window_us: Some(retry_window_us),
            ..Default::default()
        };
        Context {
            cas_errors: self.cas_errors.clone(),
            ..Context::build(self.history, self.plan, &assumptions)
        }
    }

    /// The same run, if writes stopped waiting once they were overtaken, and these spans required no response.
    pub(super) fn without_overtaken(&self, exempt: &[(u64, u64)]) -> Context<'a> {
        let overtakers = Overtakers::new(self.service_ops().map(|it| it.1));
        Context::build(
            self.history,
            self.plan,
            &Assumptions {
                exempt,
                overtakers,
                ..Default::default()
            },
        )
    }

    /// The skipped check, if the plan expects only other violations. A check that is newer than its workload must not change
    /// the result of such a plan.
    pub(super) fn omitted(&self, name: &'static str) -> Option<CheckResult> {
        self.plan
            .expect
            .omits(name)
            .then(|| check::Findings::new(self, name).skipped("the plan expects other violations"))
    }

    pub(super) fn is_sharded(&self) -> bool {
        let description = self.plan.system.description();
        description.is_some_and(Description::is_sharded)
    }

    /// Converts a workload checker's result, adding information from the run and its plan.
    pub(super) fn to_check(&self, checked: Checked) -> CheckResult {
        let comparisons = checked.comparisons();
        let mut findings = check::Findings::new(self, checked.property);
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
        let is_collection = matches!(self.plan.workload, Model::Set | Model::Log);
        match checked.property {
            _ if checked.lacks_final_reads() => ReasonCode::FinalReads,
            // A key whose final read failed, or a queue that was not drained.
            "lost" if !is_collection && self.claim != Claim::AtLeastOnce => ReasonCode::FinalReads,
            "poll-skip" | "aborted-read" => ReasonCode::NothingCompared,
            _ if checked.comparisons() == 0 => ReasonCode::NothingCompared,
            "linearizable" | "sequential" => ReasonCode::SearchLimit,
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
            let server = self.history.asked.server(self.workload.operation(index))?;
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

    /// The operations that measure availability, without the final reads. Reads count only if there is nothing else,
    /// because a server may serve them although it cannot store anything.
    pub(crate) fn service_ops(&self) -> impl DoubleEndedIterator<Item = (usize, &'a Operation)> {
        service_ops(&self.history.asked, self.workload.end.last_reads_us)
    }

    /// All requests before the final reads, including reads. A request that ended without a response was open until
    /// then.
    pub(super) fn all_requests(&self) -> impl Iterator<Item = OpenRequest> {
        let operations = self.history.asked.operations.iter();
        operations
            .filter(|operation| !self.workload.is_final(operation))
            .map(|operation| {
                let to_us = operation.returned_us.max(operation.called_us);
                self.history.open_request(operation, to_us)
            })
    }

    /// Whether the system ever had to respond to any of this client's requests.
    pub(super) fn was_response_due(&self, client: u32) -> bool {
        let request = self.service_ops().map(|(_, operation)| {
            let to_us = operation.returned_us.min(self.history.end_us);
            self.history.open_request(operation, to_us)
        });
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
    pub(crate) fn allows_lag(plan: &Plan) -> bool {
        let claim = Claim::for_plan(plan);
        match claim {
            Claim::Linearizable if plan.workload == Model::Watch => {
                plan.expect.omits("linearizable")
            }
            // The checks of these workloads allow stale reads under every claim.
            Claim::Linearizable => {
                matches!(plan.workload, Model::Bank | Model::LongFork | Model::Stream)
            }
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
) -> impl DoubleEndedIterator<Item = (usize, &Operation)> + Clone {
    let before = history.operations.iter().enumerate();
    let before = before.filter(move |(_, operation)| operation.called_us < last_reads_us);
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
    assumptions: &Assumptions,
    retry_window_us: u64,
) -> AckGaps {
    let wanted = || {
        service_ops(&history.asked, last_reads_us)
            .map(|it| it.1)
            .filter(|it| assumptions.counts(it))
    };
    let mut called_us: Vec<u64> = wanted().map(|operation| operation.called_us).collect();
    called_us.extend(assumptions.unsent.iter().map(|it| it.from_us));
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
        match next_us - returned_us <= retry_window_us {
            true => next_us,
            false => returned_us,
        }
    };
    let requests = wanted()
        .map(|operation| history.open_request(operation, until_us(operation)))
        .flat_map(|it| assumptions.overtakers.shorten(it))
        .flatten();
    let clients = history.asked.clients.iter();
    let exemptions = clients
        .map(|client| connectivity.unavailable_spans(client))
        .collect();
    AckGaps::new(
        requests.chain(assumptions.unsent.iter().copied()),
        connectivity.maybe_no_majority(),
        exemptions,
    )
}
