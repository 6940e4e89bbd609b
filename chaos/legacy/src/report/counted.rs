//! Results with the number of comparisons of each check, and its damage.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use paxosctl_engine as engine;
use paxosctl_engine::stored;
use paxosctl_judge::workloads::NemesisOp;
use serde::{Deserialize, Serialize, Serializer};

use crate::history::RunRecord;
use crate::internal::{Convert, edit, released};
use crate::plan::Plan;
use crate::report::{
    Annotation, AssertionRow, CheckResult, Damage, Outcome, RunResult, TerminalStyle, Timeline,
};

/// The result of one check, with its number of comparisons.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CountedCheck {
    #[serde(flatten)]
    check: CheckResult,
    /// `None` only in a file from a release that did not count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    comparisons: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    damage: Option<Damage>,
}

impl Convert for CountedCheck {
    type Engine = engine::result::CheckResult;

    fn into_engine(self) -> Self::Engine {
        let CountedCheck {
            check,
            comparisons,
            damage,
        } = self;
        let mut check = Self::Engine {
            comparisons,
            damage,
            ..check.into_engine()
        };
        stored::result::restore_check(&mut check);
        check
    }

    fn from_engine(value: Self::Engine) -> CountedCheck {
        CountedCheck {
            comparisons: value.comparisons,
            damage: value.damage.clone(),
            check: released(value),
        }
    }
}

impl CountedCheck {
    /// Attaches the count. A check that passes without a comparison becomes `Outcome::NotJudged`.
    pub fn new(check: CheckResult, comparisons: u64) -> CountedCheck {
        released(check.into_engine().with_comparisons(comparisons))
    }

    /// Attaches the damage, if the check is violated.
    #[must_use]
    pub fn with_damage(self, damage: Damage) -> CountedCheck {
        CountedCheck {
            damage: (self.check.outcome == Outcome::Violated).then_some(damage),
            ..self
        }
    }

    /// Number of comparisons that could have failed; `None` in a result from a release that did not count.
    pub fn comparisons(&self) -> Option<u64> {
        self.comparisons
    }

    /// The result without the count.
    pub fn into_check(self) -> CheckResult {
        self.check
    }
}

impl Deref for CountedCheck {
    type Target = CheckResult;

    fn deref(&self) -> &CheckResult {
        &self.check
    }
}

/// The result of a run, with the number of comparisons of each check. It is serialized as a `RunResult` whose checks
/// have more fields: `comparisons`, `title` and `damage`. A system with roles or shards also has `groups`, and one
/// that uses Antithesis's SDKs has `assertions`.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct CountedResult {
    result: RunResult,
    /// Counts by check name, which is unique within a run.
    comparisons: BTreeMap<String, u64>,
    damages: BTreeMap<String, Damage>,
    assertions: Vec<AssertionRow>,
    groups: Vec<engine::result::GroupRow>,
}

impl Convert for CountedResult {
    type Engine = engine::result::RunResult;

    fn into_engine(self) -> Self::Engine {
        let CountedResult {
            result,
            comparisons,
            mut damages,
            assertions,
            groups,
        } = self;
        let mut result = Self::Engine {
            assertions,
            groups,
            ..result.into_engine()
        };
        for check in &mut result.checks {
            check.comparisons = comparisons.get(&check.property).copied();
            let damage = damages.remove(&check.property).or(check.damage.take());
            check.damage = damage.filter(|_| check.outcome == Outcome::Violated);
            stored::result::restore_check(check);
        }
        result
    }

    fn from_engine(value: Self::Engine) -> CountedResult {
        let checks = || value.checks.iter();
        CountedResult {
            comparisons: checks()
                .filter_map(|check| Some((check.property.clone(), check.comparisons?)))
                .collect(),
            damages: checks()
                .filter_map(|check| Some((check.property.clone(), check.damage.clone()?)))
                .collect(),
            assertions: value.assertions.clone(),
            groups: value.groups.clone(),
            result: released(value),
        }
    }
}

impl CountedResult {
    /// The engine's result without the fields that the release did not write.
    fn to_stored(&self) -> engine::result::RunResult {
        let mut result = self.to_engine();
        for check in &mut result.checks {
            (check.cause, check.plan_line) = (None, None);
            for violation in &mut check.violations {
                violation.kind = engine::result::ViolationKind::Property;
                (violation.plan_line, violation.storage_note) = (None, None);
            }
        }
        result
    }

    /// As `add`, and keeps the count of the check.
    pub fn add(&mut self, check: CountedCheck, record: &RunRecord, plan: &Plan) {
        edit(self, |this| {
            this.add(check.into_engine(), record, &plan.to_engine())
        })
    }

    /// As `add_changed`.
    pub fn add_changed(&mut self, record: &RunRecord, plan: &Plan) {
        edit(self, |this| this.add_changed(record, &plan.to_engine()))
    }

    /// As `annotations`. The annotation of a violated check starts with its damage.
    pub fn annotations(&self, plan: &Plan, file: &str) -> Vec<Annotation> {
        self.to_engine().annotations(&plan.to_engine(), file)
    }

    /// Reads a `result.json` of this release or an earlier one.
    pub fn from_json(text: &str) -> Result<CountedResult, serde_json::Error> {
        engine::result::RunResult::from_json(text).map(released)
    }

    /// Number of comparisons that the named check made; `None` if there is no such check or it was not counted.
    pub fn comparisons(&self, property: &str) -> Option<u64> {
        self.comparisons.get(property).copied()
    }

    /// The damage that the named check found; `None` unless it is violated.
    pub fn damage(&self, property: &str) -> Option<&Damage> {
        let is_violated = self.violated().any(|violated| violated == property);
        self.damages.get(property).filter(|_| is_violated)
    }

    /// The assertions that the system reported through Antithesis's SDKs, sorted by kind and id.
    pub fn assertions(&self) -> &[AssertionRow] {
        &self.assertions
    }

    /// As `RunResult::without_details`.
    #[must_use]
    pub fn without_details(self) -> CountedResult {
        released(self.into_engine().without_details())
    }

    /// The result without the counts.
    pub fn into_result(self) -> RunResult {
        self.result
    }

    /// The violated checks with their damage. Lost data comes first; otherwise the order is that of the checks, in which
    /// safety precedes liveness.
    pub fn damages(&self) -> Vec<(&CheckResult, &Damage)> {
        let converted = self.to_engine();
        let find = |name: &str| {
            let check = self.checks.iter().find(|check| check.property == name)?;
            Some((check, self.damage(name)?))
        };
        let damages = converted.damages().into_iter();
        damages
            .filter_map(|(check, _)| find(&check.property))
            .collect()
    }

    /// One line for each violated check, the gravest first: `lost: 40 of 79 acknowledged writes are missing from the
    /// final read, under f1 (wipe s1)`.
    pub fn headlines(&self) -> Vec<String> {
        self.to_engine().headlines()
    }

    /// Describes a check's damage in sanitized lines: the counts after the check's name, the faults, and the time span
    /// with the servers. Lines for which nothing is known are left out. Empty unless the check is violated.
    pub fn damage_lines(&self, check: &str) -> Vec<String> {
        self.to_engine().damage_lines(check)
    }

    /// As `footer`, with the damage of each violated check.
    pub fn footer(&self, page: Option<&str>, look: TerminalStyle) -> String {
        self.to_engine().footer(page, look)
    }

    /// As `html`, with the damage that each violated check found.
    pub fn html(&self, timeline: Option<&Timeline>, sequence: Option<&str>) -> String {
        self.to_engine().html(timeline, sequence)
    }

    /// As `junit_of`. The message of a failure is the check's damage.
    pub fn junit_of<'a>(runs: impl IntoIterator<Item = (&'a str, &'a CountedResult)>) -> String {
        let runs: Vec<_> = runs
            .into_iter()
            .map(|(title, result)| (title, result.to_engine()))
            .collect();
        engine::result::RunResult::junit_of(runs.iter().map(|(title, result)| (*title, result)))
    }

    /// As `markdown`, with the damage of each violated check.
    pub fn markdown(&self) -> String {
        self.to_engine().markdown()
    }

    /// As `markdown_of_all`, with the damage of each violated check.
    pub fn markdown_of_all(results: &[CountedResult], max_bytes: usize) -> String {
        engine::result::RunResult::markdown_of_all(&results.to_vec().into_engine(), max_bytes)
    }

    /// As `Damage::attribute`, for every violated check of an imported history.
    pub fn attribute(&mut self, nemesis: &[NemesisOp]) {
        edit(self, |this| this.attribute(nemesis))
    }

    /// As `json`.
    pub fn json(&self) -> String {
        self.to_stored().json()
    }

    /// As `json_of_all`.
    pub fn json_of_all<'a>(results: impl IntoIterator<Item = &'a CountedResult>) -> String {
        let results: Vec<_> = results.into_iter().map(Self::to_stored).collect();
        engine::result::RunResult::json_of_all(&results)
    }

    /// As `tables`.
    pub fn tables(&self, style: TerminalStyle) -> String {
        self.to_engine().tables(style)
    }

    /// As `details`. The counts are shown with `verbose`.
    pub fn details(&self, every_check: bool, style: TerminalStyle) -> String {
        self.to_engine().details(every_check, style)
    }
}

impl Deref for CountedResult {
    type Target = RunResult;

    fn deref(&self) -> &RunResult {
        &self.result
    }
}

impl DerefMut for CountedResult {
    fn deref_mut(&mut self) -> &mut RunResult {
        &mut self.result
    }
}

impl From<RunResult> for CountedResult {
    /// A result whose checks were not counted. Their damage is their number of violations.
    fn from(result: RunResult) -> CountedResult {
        released(result.into_engine())
    }
}

impl Serialize for CountedResult {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_stored().serialize(serializer)
    }
}
