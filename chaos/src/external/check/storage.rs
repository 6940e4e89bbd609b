//! `storage`: disk faults reached the servers' data (P6). Only runs in which a server stored outside its breakable disk
//! have this check.
//!
//! Data that survived there makes a run inconclusive unless something is violated. Data in a tmpfs that a fault emptied
//! changes no verdict, since the fault did reach it, but it is the likely cause of a violation.

use std::collections::BTreeMap;

use paxosctl_text::sanitize;

use super::Condition;
use super::context::Context;
use crate::check::{CheckReport, Disturbance, EvidenceGap, Relevance};
use crate::name::server_of;
use crate::saved::history::Injection;
use crate::saved::record::{Fact, Fate, OutsideData};
use crate::saved::result::{CheckId, CheckResult, Conclusion, FaultRow, Outcome, ReasonCode};
use crate::under_test::{Action, format_file_list};

const ADVICE: &str = "store the data in {dir} or, for an image, in an unshared directory of `volumes`; do the same with a diagnostic \
                      log that is read back";
const UNREAL_CRASH_STATES: &str = "the crash states lack the data outside the breakable disk";

/// Directories named in one sentence.
const MAX_DIRECTORIES: usize = 3;

fn records(context: &Context) -> Vec<OutsideData> {
    let records = (context.history.records.iter()).filter_map(|record| match &record.fact {
        Fact::OutsideData(data) => Some(data.clone()),
        _ => None,
    });
    records.collect()
}

/// `others` are the other checks of the run.
pub(super) fn check(context: &Context, others: &[CheckReport]) -> Option<Condition> {
    let is_ineffective = |check: &CheckReport| {
        check.id() == CheckId::FaultsBit && check.outcome == Outcome::Inconclusive
    };
    let mut records = records(context);
    // Without a restart nothing shows that these files are data, so they only explain a fault that did not bite.
    records.retain(|record| record.fate != Fate::Bypassed || others.iter().any(is_ineffective));
    if records.is_empty() {
        return None;
    }
    let mut sentences = Vec::new();
    for fate in [Fate::Survived, Fate::Bypassed, Fate::Emptied] {
        let of_fate: Vec<&OutsideData> = records.iter().filter(|one| one.fate == fate).collect();
        if of_fate.is_empty() {
            continue;
        }
        let mut servers: Vec<String> = of_fate.iter().map(|one| one.server.clone()).collect();
        servers.sort();
        servers.dedup();
        let servers = format_file_list(&servers, usize::MAX);
        sentences.push(format!("{servers} {}", predicate(fate, &of_fate)));
    }
    let evidence = sentences.join("; ");
    let gap = |check, text| EvidenceGap {
        check,
        reason: ReasonCode::DataOutsideDisk,
        text,
        relevance: Relevance::Always,
    };
    let mut gaps = Vec::new();
    if records.iter().any(|record| record.fate != Fate::Emptied) {
        gaps.push(gap(CheckId::Storage, format!("{evidence}; {ADVICE}")));
        gaps.push(gap(CheckId::PowerCuts, UNREAL_CRASH_STATES.to_owned()));
    }
    let check =
        CheckResult::new(CheckId::Storage, Conclusion::Skipped, evidence).with_comparisons(0);
    Some(Condition { check, gaps })
}

/// Crash states hold only the disks. If data survives elsewhere, no power loss leaves such a state, and a server that
/// fails on it is not at fault.
pub(super) fn disturbance(storage: &Condition) -> Option<Disturbance<'static>> {
    let explain = |check: &CheckResult| {
        (check.id() == CheckId::PowerCuts).then(|| UNREAL_CRASH_STATES.to_owned())
    };
    (!storage.gaps.is_empty())
        .then(|| Disturbance::new(ReasonCode::DataOutsideDisk, explain).sparing_accompanied())
}

/// Adds to the rows of the faults, one for each firing, what happened outside the disks.
pub(super) fn annotate(context: &Context, rows: &mut [FaultRow]) {
    for record in records(context) {
        let Some(row) = causing_injection(context, &record).map(|index| &mut rows[index]) else {
            continue;
        };
        let server = sanitize(&record.server);
        let directories = directories(&[&record]);
        if record.fate == Fate::Emptied {
            row.effect += &format!(", {directories} of {server} emptied");
        } else if row.problem.is_none() {
            row.bit = false;
            row.problem = Some(format!("{server} kept its data in {directories}"));
        }
    }
}

/// The index of the firing that had last killed the server or damaged its disk when the record was taken.
fn causing_injection(context: &Context, record: &OutsideData) -> Option<usize> {
    let fault_us = record.fault_us?;
    let hit_us = |injection: &Injection| {
        let lines = injection.breaks.iter().filter(|line| {
            let mut nodes = line.action.nodes().unwrap_or_default().iter();
            !matches!(line.action, Action::Pause { .. } | Action::Step { .. })
                && nodes.any(|node| server_of(node) == record.server)
        });
        let times = lines.map(|line| match line.action {
            // The end of a server by a torn write is written down after the record was taken.
            Action::Fall { .. } => injection.begun_us(),
            _ => line.at_us,
        });
        times.filter(|at_us| *at_us <= fault_us).max()
    };
    let injections = context.injections.iter().enumerate();
    let hits = injections.filter_map(|(index, injection)| Some((hit_us(injection)?, index)));
    hits.max().map(|(_, index)| index)
}

fn predicate(fate: Fate, records: &[&OutsideData]) -> String {
    let directories = directories(records);
    match fate {
        Fate::Survived => format!(
            "stored data in {directories}, outside the breakable disk, where it survived the fault"
        ),
        Fate::Bypassed => format!("wrote to {directories}, outside the breakable disk"),
        Fate::Emptied => format!("stored data in {directories}, on a tmpfs that the fault emptied"),
    }
}

/// `/tmp/db (wal), /store (a.sst)`: each directory with its largest file, without directories below another.
fn directories(records: &[&OutsideData]) -> String {
    let mut largest: BTreeMap<&str, (u64, &str)> = BTreeMap::new();
    for (path, bytes) in records.iter().flat_map(|record| &record.files) {
        let (dir, name) = path.rsplit_once('/').unwrap_or(("", path));
        let known = largest.entry(dir).or_default();
        *known = (*known).max((*bytes, name));
    }
    let is_nested = |dir: &str| {
        let mut above = dir.match_indices('/').map(|(end, _)| &dir[..end]);
        above.any(|above| !above.is_empty() && largest.contains_key(above))
    };
    let outermost = largest.iter().filter(|(dir, _)| !is_nested(dir));
    let named = outermost.map(|(dir, (_, name))| match *dir {
        "" => format!("/ ({name})"),
        dir => format!("{dir} ({name})"),
    });
    format_file_list(&named.collect::<Vec<_>>(), MAX_DIRECTORIES)
}
