//! The events that a series requires. One decided run that reaches an event suffices.
//!
//! A plan's requirement must be met by that plan, and a description's by any plan of that system.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use paxosctl_engine::check::{Ending, conclude_unchecked};
use paxosctl_engine::plan::{Plan, shell_quote};
use paxosctl_engine::saved::result::{
    CheckId, CheckResult, Conclusion, ReasonCode, RunResult, Verdict,
};
use paxosctl_text::sanitize;
use serde::{Deserialize, Serialize};

use super::shard::system_checksum;

/// By a key that identifies the event and its owner.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct RequiredEvents(BTreeMap<String, RequiredEvent>);

#[derive(Debug, Clone, Serialize, Deserialize)]
struct RequiredEvent {
    name: String,
    /// The plan or the system that requires it.
    owner: String,
    is_required: bool,
    runs: u64,
}

impl RequiredEvents {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn record(&mut self, plan: &Plan, result: &RunResult) {
        let is_decided = matches!(result.verdict, Verdict::Pass | Verdict::Violated);
        let own = &plan.events.own;
        let inherited = plan
            .system
            .description()
            .into_iter()
            .flat_map(|it| &it.events.required);
        let system = LazyCell::new(|| checksum_without_claims(plan));
        for name in BTreeSet::from_iter(inherited.chain(&own.required)) {
            // A plan that expects violations never has the verdict PASS.
            let is_required =
                plan.expect.violated.is_empty() && plan.required_events().contains_key(name);
            // The previous release cannot vouch for the plans of the current one.
            let is_own = own.required.contains(name)
                || own.named.contains_key(name)
                || !plan.release.is_current();
            let (owner, source) = match is_own {
                true => (&*plan.name, &*plan.source),
                false => (plan.system.name(), ""),
            };
            let checksum = crc32c::crc32c_append(*system, source.as_bytes());
            let runs = u64::from(is_decided && result.events.get(name) > Some(&0));
            self.add(
                format!("{checksum:08x} {name}"),
                RequiredEvent {
                    name: name.clone(),
                    owner: owner.to_owned(),
                    is_required,
                    runs,
                },
            );
        }
    }

    fn add(&mut self, key: String, event: RequiredEvent) {
        self.0
            .entry(key)
            .and_modify(|it| {
                it.runs += event.runs;
                it.is_required |= event.is_required;
            })
            .or_insert(event);
    }

    pub fn merge(&mut self, other: RequiredEvents) {
        other
            .0
            .into_iter()
            .for_each(|(key, event)| self.add(key, event));
    }

    /// One sentence for each event that no decided run reached.
    pub fn missing(&self) -> Vec<String> {
        let missing = self.0.values().filter(|it| it.is_required && it.runs == 0);
        missing
            .map(|it| {
                sanitize(&format!(
                    "{} requires the event `{}`, which occurred in no decided run",
                    it.owner, it.name
                ))
            })
            .collect()
    }

    /// The missing events as a further result, for the reports that list results. `last` is the series' last run.
    pub fn shortfall(&self, last: &RunResult) -> Option<RunResult> {
        let reason = Some(self.missing().join("; ")).filter(|it| !it.is_empty())?;
        let arguments = Vec::from_iter(
            std::env::args_os()
                .skip(1)
                .map(|argument| shell_quote(&argument.to_string_lossy())),
        );
        let rows = RunResult::could_not_run(
            "required-events",
            last.seed,
            &format!("paxosctl {}", arguments.join(" ")),
            String::new(),
        );
        let mut result = conclude_unchecked(rows, Ending::CutShort, vec![reason.clone()]);
        (result.system, result.world) = (last.system.clone(), last.world);
        result.checks.extend([CheckResult::new(
            CheckId::Events,
            Conclusion::Inconclusive(ReasonCode::EventMissing),
            reason,
        )]);
        Some(result)
    }
}

/// Identifies a plan's system. The claims are left out, because they follow the plan's workload.
fn checksum_without_claims(plan: &Plan) -> u32 {
    let mut plan = plan.clone();
    if let Some(description) = plan.system.description_mut() {
        description.claims = Default::default();
    }
    system_checksum(&plan).unwrap_or(0)
}
