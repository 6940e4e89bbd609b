//! Explains a pattern that matched no call, by the calls of the run that come nearest to it.

use std::collections::BTreeSet;

use paxosctl_judge::OrderBy;
use paxosctl_text::sanitize;

use super::CheckBase;
use crate::fault::{CallFault, CallPattern, CallSelector, FaultEffect, Selector};
use crate::saved::history::Injection;

const MAX_LISTED: usize = 3;

/// A clause that continues the injection's problem. Empty if its fault has no pattern.
pub(super) fn hint(base: &CheckBase, injection: &Injection) -> String {
    seen_calls(base, injection).unwrap_or_default()
}

fn seen_calls(base: &CheckBase, injection: &Injection) -> Option<String> {
    let fault = base.fault_of(injection)?;
    let pattern = match &fault.spec.on {
        Selector::Calls(CallSelector::Matching(pattern)) => pattern,
        _ => &fault.awaited_call()?.pattern,
    };
    let layout = &base.connectivity.layout;
    let kinds = base.circumstances.calls.as_ref()?.kinds.iter();
    let seen = kinds.filter_map(|kind| kind.pattern(layout));
    let nearest = nearest(pattern, seen.collect());
    let scope = match fault.spec.effect() {
        FaultEffect::Call(CallFault::Respond(_)) => "; `respond` waits only for plain HTTP calls",
        _ => "",
    };
    Some(match nearest.as_slice() {
        [] => "; the run made no call between two hosts".to_owned(),
        calls => sanitize(&format!(
            "{scope}; the nearest calls were {}",
            calls.join(", ")
        )),
    })
}

/// The calls whose names begin with the wanted name come first, then those between the same parties, by the similarity of their names.
fn nearest(pattern: &CallPattern, seen: BTreeSet<CallPattern>) -> Vec<String> {
    let mut ranked = Vec::from_iter(seen.into_iter().map(|call| {
        let parties = [(&pattern.from, &call.from), (&pattern.to, &call.to)];
        let differs = parties.map(|(wanted, own)| wanted.is_some() && wanted != own);
        let names = pattern.name.as_deref().zip(call.name.as_deref());
        let distance = names.map_or(0, |(wanted, own)| strsim::levenshtein(wanted, own));
        let is_prefix =
            names.is_none_or(|(wanted, own)| own.starts_with(wanted.trim_end_matches('*')));
        ((!is_prefix, differs.contains(&true), distance), call)
    }));
    ranked.order_by(|(rank, _)| *rank);
    let nearest = ranked.iter().take(MAX_LISTED);
    nearest.map(|(_, call)| call.to_string()).collect()
}
