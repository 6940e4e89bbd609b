//! Finds the writes by which a check or a restarted load may have reset the system, and so changed what later checks see.
//!
//! A call's name does not say what it changes. A write is therefore suspect if it is no part of the load's steady work.
//! docs/design/check-commands.md and docs/design/load-restarts.md give the rules.

use std::collections::BTreeMap;

use paxosctl_text::sanitize;

use super::commands::{describe_cause, named, summary};
use super::context::Context;
use crate::check::Findings;
use crate::saved::record::{
    CallBatch, CallKind, CallLog, CallOrigin, CommandTally, Fact, FailureKind,
};
use crate::saved::result::{CheckId, CheckResult, ReasonCode};
use crate::system::CommandRole;

/// The verbs of SQL and Redis that only add to the data.
const ADDING_VERBS: [&str; 9] = [
    "CREATE", "INSERT", "INCR", "LPUSH", "PUBLISH", "RPUSH", "SADD", "SETNX", "XADD",
];
/// The last segments of the paths to which a POST conventionally changes no data. An omission makes a run inconclusive, never wrong.
const HARMLESS_POSTS: [&str; 8] = [
    "auth", "login", "logout", "search", "session", "sessions", "signin", "token",
];

/// Whether these calls may have removed or replaced data.
fn may_reset(kind: &CallKind) -> bool {
    let name = (kind.name.split_once(" after ")).map_or(kind.name.as_str(), |(_, write)| write);
    let (verb, object) = name.split_once(' ').unwrap_or((name, ""));
    let resource = object.rsplit('/').find(|segment| !segment.is_empty());
    let is_harmless = ADDING_VERBS.contains(&verb)
        || (verb == "POST" && resource.is_some_and(|last| HARMLESS_POSTS.contains(&last)));
    kind.is_write && kind.outcome.is_success() && !is_harmless
}

/// The number of writes with each name.
fn count_writes<'a>(
    batches: impl Iterator<Item = (&'a CallKind, &'a CallBatch)>,
) -> BTreeMap<&'a str, u64> {
    let mut counts = BTreeMap::new();
    for (kind, batch) in batches.filter(|(kind, _)| kind.is_write) {
        *counts.entry(kind.name.as_str()).or_default() += u64::from(batch.count);
    }
    counts
}

/// A write that the instances of a long load make only before their most frequent write, and which one of the `chosen` instances
/// has made. `restarts_us` has the start of each instance but the first, and `chosen` has some of those times.
pub(super) fn of_restart<'a>(
    log: &'a CallLog,
    restarts_us: &[u64],
    chosen: &[u64],
) -> Option<&'a str> {
    let start_of = |at_us| restarts_us.iter().rfind(|&&us| us <= at_us).copied();
    let counts = count_writes(log.of_load());
    let (&steady, _) = counts.iter().max_by_key(|(_, count)| **count)?;
    let mut steady_from_us = BTreeMap::new();
    for (_, batch) in log.of_load().filter(|(kind, _)| kind.name == steady) {
        let at_us = batch.first_end_us;
        steady_from_us.entry(start_of(at_us)).or_insert(at_us);
    }
    let mut starts_by_name = BTreeMap::<&str, Option<Vec<_>>>::new();
    for (kind, batch) in log.of_load().filter(|(kind, _)| may_reset(kind)) {
        let start = start_of(batch.last_end_us);
        let steady_us = steady_from_us.get(&start);
        let starts = starts_by_name.entry(&kind.name).or_insert(Some(Vec::new()));
        // Equal times give no order: all calls before the plan's time have the time zero.
        if kind.name == steady || steady_us.is_some_and(|&us| us < batch.last_end_us) {
            *starts = None;
        }
        starts.iter_mut().for_each(|starts| starts.push(start));
    }
    starts_by_name.into_iter().find_map(|(name, starts)| {
        let mut restarts = starts?.into_iter().flatten();
        restarts.any(|us| chosen.contains(&us)).then_some(name)
    })
}

/// A write by which an attempt of a check may have changed what it had examined.
#[derive(Debug, PartialEq, Eq)]
struct Reset<'a> {
    name: &'a str,
    /// Whether it is a POST that other calls followed, and so more likely a step of a test than its teardown. It may have hidden
    /// a violation, but is not taken to have caused one.
    is_test_step: bool,
}

/// The reset by the attempt that ran in this period. `instances` is the number of times that a long load has started.
fn of_attempt(log: &CallLog, (from_us, to_us): (u64, u64), instances: u64) -> Option<Reset<'_>> {
    let of_load = log.of_load().map(|(_, batch)| batch.last_end_us);
    let load_end_us = of_load.filter(|&us| us < from_us).max().unwrap_or(from_us);
    let beside_load = log
        .iter()
        .filter(|(_, own)| own.first_end_us <= load_end_us);
    let counts = count_writes(beside_load);
    let is_routine = |name: &str| counts.get(name).is_some_and(|&count| count > instances);
    let calls = Vec::from_iter(log.iter().filter(|(kind, batch)| {
        kind.origin == CallOrigin::Check
            && batch.last_end_us >= from_us
            && batch.first_end_us <= to_us
    }));
    let writes = calls
        .iter()
        .filter(|(kind, _)| may_reset(kind) && !is_routine(&kind.name));
    let resets = writes.filter_map(|(write, batch)| {
        // The probes have the same origin, and most run in other hosts.
        let mut others = (calls.iter())
            .filter(|(other, _)| other.caller == write.caller && other.name != write.name);
        let is_last = (others.clone()).all(|(_, other)| other.last_end_us <= batch.last_end_us);
        let is_first = others.all(|(_, other)| other.first_end_us > batch.last_end_us);
        let is_post = write.name.starts_with("POST ");
        // The later calls have seen the effect of a first write. A POST without others is the check's way to read.
        let is_harmless = is_first && (is_post || !is_last);
        (!is_harmless).then(|| Reset {
            name: &write.name,
            is_test_step: is_post && !is_last,
        })
    });
    resets.min_by_key(|reset| reset.is_test_step)
}

/// The result of a check command, if an attempt that was retried has reset the system.
pub(super) fn check(context: &Context, tally: &CommandTally) -> Option<CheckResult> {
    let log = context.circumstances.calls.as_deref()?;
    let is_violated = tally.last_failure.as_ref()?.kind == FailureKind::Violation;
    let is_final = matches!(&tally.role, CommandRole::Check(rules) if !rules.is_continuous);
    if !is_final || !(is_violated || tally.has_final_success) {
        return None;
    }
    let restarts = summary(context)?.restarts.as_ref();
    let instances = 1 + restarts.map_or(0, |own| own.count);
    let mut records = context.history.records.iter();
    let (failure, reset) = records.find_map(|record| match &record.fact {
        Fact::CommandFailure(failure) if failure.name == tally.name && !failure.is_decisive() => {
            let reset = of_attempt(log, (failure.began_us, record.at_us), instances)?;
            (!(is_violated && reset.is_test_step)).then_some((failure, reset))
        }
        _ => None,
    })?;
    let text = format!(
        "an attempt failed ({}) and called `{}`, which may have changed the data that its retries saw; remove that call, or give the check `retry: false`",
        describe_cause(failure),
        sanitize(reset.name)
    );
    let mut findings = Findings::new(context, CheckId::Command);
    findings.undecided(ReasonCode::CheckNotRepeatable, text);
    let check = findings.finish(tally.successes, String::new());
    Some(named(check, &sanitize(&tally.name)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::saved::record::{CallLevel, CallOutcome};

    /// A log with one successful call in each microsecond. All but `GET` are writes.
    fn log(of_load: &[&str], of_check: &[&str]) -> CallLog {
        let of_load = of_load.iter().map(|name| (CallOrigin::Load, name));
        let of_check = of_check.iter().map(|name| (CallOrigin::Check, name));
        let mut log = CallLog::default();
        for (index, (origin, name)) in (0..).zip(of_load.chain(of_check)) {
            log.kinds.push(CallKind {
                may_block: false,
                origin,
                caller: "load1".to_owned(),
                callee: "s1".to_owned(),
                port: 80,
                level: CallLevel::Request,
                name: (*name).to_owned(),
                is_write: !name.starts_with("GET"),
                outcome: CallOutcome::Succeeded,
                code: None,
            });
            log.batches.push((index, 1, index.into(), 0, 0).into());
        }
        log
    }

    const ORDER: &str = "POST /orders";
    const RESET: &str = "POST /reset";

    #[test]
    fn a_write_after_another_call_is_a_reset_unless_the_load_keeps_making_it() {
        for (calls, expected) in [
            (&["GET /", RESET][..], Some((RESET, false))),
            (&["POST /query", RESET], Some((RESET, false))),
            (&["GET /", "DELETE /", "GET /"], Some(("DELETE /", false))),
            (&["GET /", "POST /a", "GET /"], Some(("POST /a", true))),
            (&["LPOP", "LPOP"], Some(("LPOP", false))),
            (&["GET /", ORDER], None),
            (&["POST /query", "POST /query"], None),
            (&[RESET, "GET /"], None),
            (&["GET /", "POST /api/login/", "INSERT audits"], None),
        ] {
            let log = log(&[RESET, ORDER, ORDER], calls);
            let reset = of_attempt(&log, (3, 9), 1).map(|own| (own.name, own.is_test_step));
            assert_eq!(reset, expected, "{calls:?}");
        }
    }

    #[test]
    fn a_write_that_only_begins_instances_is_a_reset() {
        let find = |first, later, chosen: &[u64]| {
            let calls = [
                first, ORDER, ORDER, first, ORDER, ORDER, first, ORDER, later,
            ];
            of_restart(&log(&calls, &[]), &[3, 6], chosen).map(str::to_owned)
        };
        assert_eq!(find(RESET, ORDER, &[3]).as_deref(), Some(RESET));
        assert_eq!(find(RESET, ORDER, &[]), None);
        assert_eq!(find("PUT /cart", "PUT /cart", &[3]), None);
        assert_eq!(find("POST /login", ORDER, &[3]), None);
        assert_eq!(find("CREATE orders", ORDER, &[3]), None);

        let mut early = log(&[RESET, ORDER, ORDER, RESET, ORDER], &[]);
        early.batches[1] = (1, 1, 0, 0, 0).into();
        assert_eq!(of_restart(&early, &[3], &[3]), Some(RESET));
    }
}
