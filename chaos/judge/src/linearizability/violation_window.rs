//! Selects the window of operations to render from a history of any length: those around the operation that cannot be
//! linearized, or else the last ones.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use serde::Serialize;

use super::explain::{CLIP_OTHERS, ConcreteState, LinearizedOp, summarize_op};
use super::explain::{required_value, writes_value};
use super::history::{History, Operation};

/// Limits on the operations and processes in a window.
const MAX_OPERATIONS: usize = 60;
const MAX_PROCESSES: usize = 24;

/// A window of one key's operations, selected for rendering.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ViolationWindow {
    /// The key as EDN; `None` if operations have no key.
    #[serde(skip)]
    pub key: Option<String>,
    /// The operations, in call order.
    pub operations: Vec<WindowOp>,
    /// Index in `operations` of the operation that cannot be linearized.
    pub stuck: Option<usize>,
    /// 1-based prefix position of the operation that last established the state the stuck operation needs; 0 is the
    /// initial state.
    pub fitted: Option<usize>,
    /// Number of the key's operations outside the window.
    pub left_out: usize,
    /// The state after the whole prefix, including operations outside the window.
    #[serde(skip)]
    pub state: String,
}

/// An operation in the window.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct WindowOp {
    /// The operation and its position in the linearization.
    #[serde(flatten)]
    pub placed: LinearizedOp,
    /// The state before the operation, if it is in the prefix.
    #[serde(skip)]
    pub state_before: Option<String>,
    /// Rank by distance from the stuck operation, which has rank 0. A smaller rendering keeps the lowest ranks.
    #[serde(skip)]
    pub rank: usize,
}

/// One key's operations and their longest linearizable prefix.
pub(super) struct KeyHistory<'a> {
    pub history: &'a History,
    /// In call order.
    pub operations: Vec<&'a Operation>,
    /// Operations that definitely failed.
    pub failed: Vec<&'a Operation>,
    /// Indexes into `operations`, in linearization order.
    pub prefix: &'a [u32],
    stuck: Option<u32>,
    /// Each operation's 1-based position in the prefix; 0 if it is not in the prefix.
    positions: Vec<u32>,
}

impl<'a> KeyHistory<'a> {
    /// `indexes` are the indexes of the key's operations in the history; `prefix` and `stuck` index into `indexes`.
    pub fn new(
        history: &'a History,
        indexes: &[u32],
        prefix: &'a [u32],
        stuck: Option<u32>,
    ) -> KeyHistory<'a> {
        let mut positions = vec![0; indexes.len()];
        for (position, &operation) in (1..).zip(prefix) {
            positions[operation as usize] = position;
        }
        let number = indexes
            .first()
            .map(|&first| history.operations[first as usize].key);
        KeyHistory {
            history,
            failed: history
                .failed
                .iter()
                .filter(|failed| Some(failed.key) == number)
                .collect(),
            operations: indexes
                .iter()
                .map(|&position| &history.operations[position as usize])
                .collect(),
            prefix,
            stuck,
            positions,
        }
    }

    /// 1-based; `None` if the operation is not in the prefix.
    pub fn prefix_position(&self, operation: u32) -> Option<usize> {
        match self.positions.get(operation as usize) {
            None | Some(0) => None,
            Some(&position) => Some(position as usize),
        }
    }

    /// Indexes `operations` followed by `failed`. Also returns whether the operation failed.
    fn op_or_failed(&self, number: u32) -> (&'a Operation, bool) {
        let number = number as usize;
        match number.checked_sub(self.operations.len()) {
            None => (self.operations[number], false),
            Some(number) => (self.failed[number], true),
        }
    }

    /// The operation at a 1-based prefix position.
    pub fn at(&self, position: usize) -> Option<&'a Operation> {
        let operation = *self.prefix.get(position.checked_sub(1)?)?;
        Some(self.operations[operation as usize])
    }
}

impl ViolationWindow {
    /// Window for a linearizable history: the last operations of `order`.
    pub(super) fn from_tail(history: &History, indexes: &[u32], order: &[u32]) -> ViolationWindow {
        ViolationWindow::new(&KeyHistory::new(history, indexes, order, None), None)
    }

    /// Selects the window. `fitted` holds the prefix positions at which the state that the stuck operation needs began
    /// and last held. The operations that established and overwrote that state are always included, however old they
    /// are.
    pub(super) fn new(key: &KeyHistory, fitted: Option<(usize, usize)>) -> ViolationWindow {
        let nearest_ops = nearest_ops(key, fitted);
        let mut chosen: Vec<(u32, usize)> = nearest_ops
            .iter()
            .enumerate()
            .map(|(rank, &operation)| (operation, rank))
            .collect();
        chosen.sort_unstable_by_key(|&(number, _)| key.op_or_failed(number).0.called);
        let (states, state) = states(key, &nearest_ops);
        let operations: Vec<WindowOp> = chosen
            .iter()
            .map(|&(number, rank)| {
                let position = key.prefix_position(number);
                let (operation, failed) = key.op_or_failed(number);
                let mut summary = summarize_op(key.history, operation, CLIP_OTHERS);
                if failed {
                    summary.failed = true;
                    summary.what += " → failed";
                }
                let (before, after) = position
                    .and_then(|position| states.get(&position).cloned())
                    .unzip();
                WindowOp {
                    placed: LinearizedOp {
                        place: position,
                        operation: summary,
                        state: after,
                    },
                    state_before: before,
                    rank,
                }
            })
            .collect();
        let key_index = key.operations.first().map(|first| first.key as usize);
        ViolationWindow {
            key: key_index
                .and_then(|key_number| key.history.keys[key_number].as_ref())
                .map(ToString::to_string),
            stuck: key
                .stuck
                .and_then(|_| chosen.iter().position(|&(_, rank)| rank == 0)),
            fitted: fitted.map(|(from, _)| from),
            left_out: key.operations.len() + key.failed.len() - operations.len(),
            operations,
            state,
        }
    }
}

/// The stuck operation and its nearest neighbours; without a stuck operation, those nearest to the end.
fn nearest_ops(key: &KeyHistory, fitted: Option<(usize, usize)>) -> Vec<u32> {
    let stuck = key.stuck.map(|stuck| key.operations[stuck as usize]);
    let called = stuck.map_or(u64::MAX, |stuck| stuck.called);
    let end = stuck.and_then(|stuck| stuck.returned).unwrap_or(u64::MAX);
    // If an indeterminate operation overwrote the state, the next completed one proves that it is gone.
    let proof = fitted.and_then(|(_, until)| {
        (until + 1..=key.prefix.len())
            .find(|it| key.at(*it).is_some_and(|op| op.returned.is_some()))
    });
    // Distance is the number of calls and returns in between. Among concurrent operations, the one linearized last is
    // the most informative.
    let mut candidates: Vec<(u64, Reverse<usize>, Reverse<u64>, u32)> = (0..)
        .zip(key.operations.iter().chain(&key.failed))
        .filter(|(_, operation)| operation.called < end)
        .map(|(number, operation)| {
            let position = key.prefix_position(number).unwrap_or_default();
            let is_cause = match fitted {
                Some((from, until)) => {
                    position > 0 && [from, until + 1, proof.unwrap_or(0)].contains(&position)
                }
                // No successful operation explains the needed state; a failed one might.
                None => {
                    key.op_or_failed(number).1
                        && stuck.is_some_and(|stuck| writes_value(operation, required_value(stuck)))
                }
            };
            // An indeterminate operation stays open forever, so measure from its call.
            let until = operation.returned.unwrap_or(operation.called);
            let distance = match number {
                _ if Some(number) == key.stuck => 0,
                _ if is_cause => 1,
                _ => called.saturating_sub(until).saturating_add(2),
            };
            (
                distance,
                Reverse(position),
                Reverse(operation.called),
                number,
            )
        })
        .collect();
    if candidates.len() > MAX_OPERATIONS {
        candidates.select_nth_unstable(MAX_OPERATIONS);
        candidates.truncate(MAX_OPERATIONS);
    }
    candidates.sort_unstable();
    let mut processes = HashSet::new();
    candidates
        .into_iter()
        .map(|(.., number)| number)
        .take_while(|&number| {
            processes.insert(key.op_or_failed(number).0.process);
            processes.len() <= MAX_PROCESSES
        })
        .collect()
}

/// The states before and after an operation, by prefix position.
type States = HashMap<usize, (String, String)>;

/// The states before and after each chosen operation in the prefix, and the final state.
fn states(key: &KeyHistory, chosen: &[u32]) -> (States, String) {
    let mut positions: Vec<usize> = chosen
        .iter()
        .filter_map(|&operation| key.prefix_position(operation))
        .collect();
    positions.sort_unstable();
    let mut state = ConcreteState::initial(key.history);
    let mut done = 0;
    let mut apply = |until: usize| {
        for operation in &key.prefix[done..until] {
            state.apply(&key.operations[*operation as usize].call);
        }
        done = until;
        state.display()
    };
    let mut by_position = HashMap::new();
    for position in positions {
        let before = apply(position - 1);
        let after = apply(position);
        by_position.insert(position, (before, after));
    }
    let last = apply(key.prefix.len());
    (by_position, last)
}
