//! Finds a series of failed writes that outlasts a limit, in the whole system or on one key of a sharded system.
//!
//! A violation needs failures that follow each other closely, and that no new fault explains. A pass needs more than their absence: if
//! no write succeeded between sparse failures, the system may have been down throughout.

use paxosctl_judge::OrderBy;
use paxosctl_judge::workloads::Operation;
use paxosctl_text::{count, sanitize, time, timestamp};

use super::context::{Context, RETRY_WINDOW_US, Selection, is_failed_cas};
use super::error_rate::{self, MAX_CHARS};
use super::key_writes::{
    KeyWrites, MIN_CONCLUSIVE, MIN_SUSPICIOUS, Outage, has_start_between, is_required,
    outside_faults,
};
use super::outage_limits::OutageLimit;
use super::{cas_errors, final_outage};
use crate::check::{Gap, unavailable};
use crate::history::Phase;
use crate::workload::OpKind;

/// Describes the first such series among the selected requests and the suspect `cas` operations.
pub(super) fn find(
    context: &Context,
    selects: Selection,
    limit: OutageLimit,
    limit_us: u64,
) -> Option<String> {
    let mut writes = cas_errors::suspects(context, limit_us);
    writes.extend((context.service_ops().map(|it| it.1)).filter(|it| selects(it)));
    writes.order_by(|it| it.called_us);
    // A held lock or an empty queue may refuse requests for any length of time.
    let is_failure = |it: &Operation| match it.function {
        OpKind::Acquire | OpKind::Release | OpKind::Dequeue => error_rate::is_error(context, it),
        _ => !it.is_ok(),
    };
    let mut keys = KeyWrites::of_system(writes.iter().copied(), &is_failure);
    keys.extend(KeyWrites::by_key(context, writes.into_iter(), &is_failure));
    let search = Search::new(context, limit_us);
    let mut all = keys.iter().flat_map(KeyWrites::series);
    let outage = all.find_map(|series| match limit {
        OutageLimit::Unavailable => search.long_outage(series),
        OutageLimit::Recovered => search
            .late_recovery(series)
            .or_else(|| search.final_outage(series)),
    })?;
    Some(describe(context, outage, search.end_us(outage)))
}

struct Search<'a> {
    context: &'a Context<'a>,
    limit_us: u64,
    faults_us: Vec<(u64, u64)>,
    /// For each fault, the time from which a recovery was required.
    heals_us: Vec<u64>,
}

impl<'a> Search<'a> {
    fn new(context: &'a Context<'a>, limit_us: u64) -> Search<'a> {
        let attempted = context.injections.iter().filter(|it| it.was_attempted());
        Search {
            context,
            limit_us,
            faults_us: context.history.fault_intervals_us(),
            heals_us: attempted
                .filter_map(|it| context.ack_recovery(it)?.required_from_us)
                .collect(),
        }
    }

    fn long_outage<'b>(&self, series: Outage<'b>) -> Option<Outage<'b>> {
        self.outages(series).find(|&outage| {
            let gap = Gap {
                from_us: outage.start_us(),
                to_us: self.end_us(outage),
            };
            gap.length_us() > self.limit_us
                && unavailable::may_hide_outage(
                    self.context,
                    &self.required_parts(outage, gap),
                    self.limit_us,
                )
        })
    }

    fn late_recovery<'b>(&self, series: Outage<'b>) -> Option<Outage<'b>> {
        self.outages(series).find(|&outage| {
            let to_us = self.end_us(outage);
            self.heals_us.iter().any(|&from_us| {
                let is_ongoing = outage.last_ack_us < Some(from_us)
                    && from_us <= outage.end_us()
                    && to_us > from_us.saturating_add(self.limit_us)
                    && !self.is_new_outage(from_us, outage.start_us());
                is_ongoing
                    && Gap::total_us(&self.required_parts(outage, Gap { from_us, to_us }))
                        > self.limit_us
            })
        })
    }

    /// An outage that never ended, and that outlasts the limit with no fault active.
    fn final_outage<'b>(&self, series: Outage<'b>) -> Option<Outage<'b>> {
        let history = self.context.history;
        let end_us = history.phase(Phase::Heal).unwrap_or(history.end_us);
        if series.next_ack_us.is_some_and(|it| it < end_us) {
            return None;
        }
        self.outages(series).find(|outage| {
            let gap = Gap {
                from_us: outage.start_us(),
                to_us: outage.last_return_us().min(end_us),
            };
            final_outage::outlasts_faults(&self.faults_us, gap, self.limit_us)
        })
    }

    /// The parts of a series that may each be one outage, if they have enough failures.
    fn outages<'b>(&self, series: Outage<'b>) -> impl Iterator<Item = Outage<'b>> {
        let is_persistent = series.failures.len() >= MIN_CONCLUSIVE
            && outside_faults(series.failures, &self.faults_us)
                .nth(MIN_CONCLUSIVE - 1)
                .is_some();
        let mut idle_from_us = 0;
        series
            .split(move |write, next| {
                idle_from_us = write.returned_us.max(idle_from_us);
                !is_persistent && self.is_new_outage(idle_from_us, next.called_us)
            })
            .filter_map(|it| self.trim_exempt(it))
            .filter(|it| self.is_suspicious(*it))
    }

    /// Drops the exempt failures at both ends. Those in the middle stay, because no recovery was observed at their time.
    fn trim_exempt<'b>(&self, outage: Outage<'b>) -> Option<Outage<'b>> {
        let counts = |it: &&Operation| is_required(self.context, it);
        let first = outage.failures.iter().position(counts)?;
        let last = outage.failures.iter().rposition(counts)?;
        Some(Outage {
            failures: &outage.failures[first..=last],
            ..outage
        })
    }

    /// Whether an outage has enough failures. A transaction may abort because of another of its keys, so one key needs many aborts.
    fn is_suspicious(&self, outage: Outage) -> bool {
        let required = (outage.failures.iter()).filter(|it| is_required(self.context, it));
        let errors = required.clone().filter(|it| {
            outage.key.is_null()
                || it.function != OpKind::Txn
                || error_rate::is_error(self.context, it)
        });
        required.count() >= MIN_CONCLUSIVE || errors.count() >= MIN_SUSPICIOUS
    }

    /// The time until which an outage was observed. A load may stop using a key while its writes hang, so only their calls count for a key.
    fn end_us(&self, outage: Outage) -> u64 {
        if !outage.key.is_null() {
            return outage.end_us();
        }
        let end_us = (self.context.history.end_us).min(self.context.workload.end.last_reads_us);
        (outage.last_return_us().min(end_us))
            .min(outage.next_ack_us.unwrap_or(u64::MAX))
            .max(outage.end_us())
    }

    /// Whether a new fault explains a failure at `to_us`, after a pause that left time for an unobserved recovery.
    fn is_new_outage(&self, from_us: u64, to_us: u64) -> bool {
        to_us.saturating_sub(from_us) > RETRY_WINDOW_US.max(self.limit_us / 2)
            && has_start_between(&self.faults_us, from_us, to_us)
    }

    /// The parts of a period that required a response to some client of this outage.
    fn required_parts(&self, outage: Outage, gap: Gap) -> Vec<Gap> {
        let history = &self.context.history.asked;
        let clients = outage.failures.iter().map(|it| history.client_index(it));
        self.context.gaps.required_parts(gap, &clients.collect())
    }
}

fn describe(context: &Context, outage: Outage, end_us: u64) -> String {
    let display = |id| sanitize(&context.history.asked.values.display_plain(id, MAX_CHARS));
    let mut text = format!(
        "no write was acknowledged from {} on",
        timestamp(outage.start_us())
    );
    if !outage.key.is_null() {
        text += &format!(" for the key {}", display(outage.key));
    }
    text += &format!(
        ", in {} over {}",
        count(outage.failures.len() as u64, "attempt"),
        time(end_us - outage.start_us())
    );
    if let Some(last) = outage.failures.iter().rfind(|it| !it.error.is_null()) {
        text += &format!("; the last error: {}", display(last.error));
    }
    if outage.failures.iter().all(|it| is_failed_cas(it)) {
        text += "; each attempt was a cas, which may have been a mismatch";
    }
    text
}
