//! Checks a history for linearizability, key by key, within a budget.

use serde::Serialize;

use super::explain::{self, Violation};
use super::history::{History, Lock, ModelKind, Operation};
use super::longest_prefix::longest_prefix;
use super::model::{Counter, KeyValue, Log, Model, Mutex, Register};
use super::search::{Entry, Exhausted, Limits, SearchResult, search};
use super::violation_window::ViolationWindow;

/// Resource limits for a check.
pub struct Budget<'a> {
    /// Memory limit in bytes for one key's search, excluding the history itself.
    pub bytes: usize,
    /// Polled periodically. Once it returns true, the remaining keys are inconclusive.
    pub give_up: &'a dyn Fn() -> bool,
}

impl Default for Budget<'_> {
    /// 1 GiB of memory and no time limit.
    fn default() -> Self {
        Budget {
            bytes: 1 << 30,
            give_up: &|| false,
        }
    }
}

/// The outcome of a linearizability check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// A linearization exists.
    Linearizable,
    /// No linearization exists.
    NotLinearizable,
    /// Inconclusive: the budget ran out.
    Unknown,
}

/// The result of a linearizability check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Judgement {
    /// The overall outcome.
    pub verdict: Verdict,
    /// The model's name on the command line.
    pub model: &'static str,
    /// Number of keys.
    pub keys: usize,
    /// Number of operations checked.
    pub operations: usize,
    /// Number of checked operations that are indeterminate.
    pub unknown_operations: usize,
    /// Number of omitted operations: failed ones, and reads without a response.
    pub left_out_operations: usize,
    /// Whether the file's lines were out of order and had to be sorted by timestamp.
    pub ordered_by_time: bool,
    /// Whether the violation may only be due to `[key value]` pairs that were taken literally.
    pub perhaps_keyed: bool,
    /// Whether the check was vacuous, because no response could be compared with another operation.
    pub says_nothing: bool,
    /// The first few keys that are not linearizable.
    pub violations: Vec<Violation>,
    /// Number of keys that are not linearizable. The search stops after the first round that finds any.
    pub violated_keys: usize,
    /// The first few keys for which the budget ran out.
    pub undecided: Vec<Undecided>,
    /// Number of inconclusive keys.
    pub undecided_keys: usize,
    /// The end of a linearization of the key with the most operations, if it has one.
    #[serde(skip)]
    pub example: Option<ViolationWindow>,
}

impl Judgement {
    /// An inconclusive result, for a history that could not be read to its end.
    #[must_use]
    pub fn undecided(model: ModelKind) -> Judgement {
        Judgement {
            verdict: Verdict::Unknown,
            model: model.as_str(),
            keys: 0,
            operations: 0,
            unknown_operations: 0,
            left_out_operations: 0,
            ordered_by_time: false,
            perhaps_keyed: false,
            says_nothing: false,
            violations: Vec::new(),
            violated_keys: 0,
            undecided: Vec::new(),
            undecided_keys: 0,
            example: None,
        }
    }
}

/// A key for which the budget ran out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Undecided {
    /// The key as EDN; `None` if operations have no key.
    pub key: Option<String>,
    /// Number of operations on the key.
    pub operations: usize,
    /// The resource that ran out.
    pub why: ExhaustedResource,
    /// The line of the latest return up to which a linearization was found.
    pub reached_line: Option<u64>,
}

/// The resource that a search ran out of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ExhaustedResource {
    /// [`Budget::give_up`] returned true.
    Time,
    /// The search reached the budget's memory limit.
    Memory,
}

/// Number of violations and inconclusive keys reported in full.
const MAX_REPORTED: usize = 3;

/// Step limit per key in the first round, so that the many easy keys are decided before the few hard ones use up the
/// time.
pub(super) const FIRST_ROUND_STEPS: u64 = 2_000_000;

/// Checks a history for linearizability.
///
/// One non-linearizable key fails the history, even if other keys are inconclusive.
pub fn judge(history: &History, budget: &Budget) -> Judgement {
    check_in_rounds(history, budget, &[FIRST_ROUND_STEPS, u64::MAX])
}

/// Like [`judge`], for a whole imported history: without any [comparison](History::comparisons), the verdict is
/// unknown.
pub fn check_standalone(history: &History, budget: &Budget) -> Judgement {
    let result = judge(history, budget);
    if result.verdict != Verdict::Linearizable || history.comparisons() > 0 {
        return result;
    }
    Judgement {
        verdict: Verdict::Unknown,
        says_nothing: true,
        example: None,
        ..result
    }
}

/// Like [`judge`], but runs only the first round and leaves hard keys inconclusive.
pub(crate) fn quick_check(history: &History, budget: &Budget) -> Judgement {
    check_in_rounds(history, budget, &[FIRST_ROUND_STEPS])
}

/// `rounds` holds the step limit per key for each round.
fn check_in_rounds(history: &History, budget: &Budget, rounds: &[u64]) -> Judgement {
    match history.model {
        ModelKind::Register | ModelKind::CasRegister => {
            check_keys::<Register>(history, budget, rounds)
        }
        ModelKind::KeyValue => check_keys::<KeyValue>(history, budget, rounds),
        ModelKind::Log => check_keys::<Log>(history, budget, rounds),
        ModelKind::Counter => check_keys::<Counter>(history, budget, rounds),
        ModelKind::Mutex(Lock::Reentrant) => check_keys::<Mutex<true>>(history, budget, rounds),
        ModelKind::Mutex(_) => check_keys::<Mutex<false>>(history, budget, rounds),
    }
}

fn check_keys<M: Model>(history: &History, budget: &Budget, rounds: &[u64]) -> Judgement {
    let mut by_key: Vec<Vec<u32>> = vec![Vec::new(); history.keys.len()];
    for (index, operation) in (0..).zip(&history.operations) {
        by_key[operation.key as usize].push(index);
    }
    let is_unknown = |operation: &&Operation| operation.returned.is_none();
    let mut result = Judgement {
        verdict: Verdict::Linearizable,
        keys: history.keys.len(),
        operations: history.operations.len(),
        unknown_operations: history.operations.iter().filter(is_unknown).count(),
        left_out_operations: history.left_out,
        ordered_by_time: history.ordered_by_time,
        model: history.model_name(),
        ..Judgement::undecided(history.model)
    };
    let max_ops = by_key.iter().map(Vec::len).max().unwrap_or_default();
    let mut open: Vec<u32> = (0..history.keys.len() as u32).collect();
    // The violations that showed first, in the order of their keys.
    let mut earliest = Vec::new();
    for &steps in rounds {
        let mut left = Vec::new();
        result.undecided.clear();
        for key in open {
            let indexes = &by_key[key as usize];
            match check_key::<M>(history, indexes, steps, budget) {
                SearchResult::Linearizable { order } => {
                    if indexes.len() == max_ops && result.example.is_none() {
                        result.example = Some(ViolationWindow::from_tail(history, indexes, &order));
                    }
                }
                SearchResult::NotLinearizable { prefix, stuck } => {
                    result.violated_keys += 1;
                    let returned = history.operations[indexes[stuck as usize] as usize].returned;
                    earliest.push((returned, indexes, prefix, stuck));
                    if earliest.len() > MAX_REPORTED
                        && let Some(latest) = (0..earliest.len()).max_by_key(|it| earliest[*it].0)
                    {
                        earliest.remove(latest);
                    }
                }
                SearchResult::Unknown {
                    exhausted: why,
                    reached,
                } => {
                    left.push(key);
                    if result.undecided.len() < MAX_REPORTED {
                        result.undecided.push(Undecided {
                            key: history.keys[key as usize].as_ref().map(ToString::to_string),
                            operations: indexes.len(),
                            why: match why {
                                Exhausted::Memory => ExhaustedResource::Memory,
                                Exhausted::Steps | Exhausted::GivenUp => ExhaustedResource::Time,
                            },
                            reached_line: reached
                                .and_then(|operation| indexes.get(operation as usize))
                                .and_then(|&index| {
                                    history.operations[index as usize].returned_line
                                }),
                        });
                    }
                }
            }
        }
        open = left;
        if open.is_empty() || result.violated_keys > 0 {
            break;
        }
    }
    for (_, indexes, prefix, stuck) in earliest {
        result
            .violations
            .push(explain::violation(history, indexes, &prefix, stuck));
    }
    result.perhaps_keyed = history.perhaps_keyed && result.violated_keys > 0;
    result.undecided_keys = open.len();
    result.verdict = if result.violated_keys > 0 {
        Verdict::NotLinearizable
    } else if result.undecided_keys > 0 {
        Verdict::Unknown
    } else {
        Verdict::Linearizable
    };
    result
}

/// Operations in the result are indexes into `indexes`.
fn check_key<M: Model>(
    history: &History,
    indexes: &[u32],
    steps: u64,
    budget: &Budget,
) -> SearchResult {
    if (budget.give_up)() {
        return SearchResult::Unknown {
            exhausted: Exhausted::GivenUp,
            reached: None,
        };
    }
    let operations: Vec<&Operation> = indexes
        .iter()
        .map(|&index| &history.operations[index as usize])
        .collect();
    check_operations::<M>(history, &operations, steps, budget)
}

/// Whether a short search linearizes these operations on one register, key or counter.
pub(super) fn is_linearizable(history: &History, operations: &[&Operation]) -> bool {
    let check = match history.model {
        ModelKind::KeyValue => check_operations::<KeyValue>,
        ModelKind::Counter => check_operations::<Counter>,
        _ => check_operations::<Register>,
    };
    let result = check(history, operations, FIRST_ROUND_STEPS, &Budget::default());
    matches!(result, SearchResult::Linearizable { .. })
}

/// Operations in the result are indexes into `operations`.
fn check_operations<M: Model>(
    history: &History,
    operations: &[&Operation],
    steps: u64,
    budget: &Budget,
) -> SearchResult {
    let (mut model, ops) = M::new(operations, &history.initial);
    let mut op_indexes = Vec::new();
    let mut entries = Vec::new();
    for (index, (operation, op)) in (0..).zip(operations.iter().zip(ops)) {
        if let Some(op) = op {
            op_indexes.push(index);
            entries.push(Entry {
                op,
                called: operation.called,
                returned: operation.returned,
            });
        }
    }
    let limits = Limits {
        steps,
        bytes: budget.bytes,
        give_up: budget.give_up,
    };
    let index = |operation: u32| -> u32 { op_indexes[operation as usize] };
    let found = search(&mut model, &entries, &limits);
    let limits = Limits {
        steps: FIRST_ROUND_STEPS,
        ..limits
    };
    match longest_prefix(&mut model, &entries, &limits, found) {
        found @ SearchResult::Linearizable { .. } => found,
        SearchResult::NotLinearizable { prefix, stuck } => SearchResult::NotLinearizable {
            prefix: prefix.into_iter().map(index).collect(),
            stuck: index(stuck),
        },
        SearchResult::Unknown {
            exhausted: why,
            reached,
        } => SearchResult::Unknown {
            exhausted: why,
            reached: reached.map(index),
        },
    }
}
