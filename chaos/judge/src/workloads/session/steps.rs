//! The steps that the session checkers work on: operations that may have taken effect, each with its session.
//!
//! The session checks are closed under subsets: if all steps satisfy a guarantee, so does any subset that
//! [`SessionSteps::without`] leaves. A minimized violation is therefore a violation of the whole history.

use std::hash::Hash;
use std::ops::Range;

use paxosctl_text::{self as text, sanitize};

use crate::int_map::IntMap;
use crate::interner::ValueId;
use crate::workloads::context::Context;
use crate::workloads::findings::Violation;
use crate::workloads::history::Operation;
use crate::workloads::workload::{Model, OpKind, Outcome};

/// Maximum number of steps reported for a violation.
const MAX_REPORTED_STEPS: usize = 40;

/// An operation that took effect, or a write that may have.
#[derive(Debug, Clone, Copy)]
pub(super) struct SessionStep {
    /// Index in the history.
    pub index: u32,
    /// Dense ids from 0.
    pub session: usize,
    pub key: usize,
    /// A `cas` does both.
    pub reads: bool,
    pub writes: bool,
    pub read: ValueId,
    pub written: ValueId,
    /// Number of writes of `read`, and of `written`, to this key in the whole history.
    pub writers_of_read: usize,
    pub writers_of_written: usize,
    pub is_acked: bool,
}

impl SessionStep {
    /// Whether the step read a value that its register got more than once in the whole history, initially or by writes.
    pub fn has_several_sources(&self) -> bool {
        self.reads && self.writers_of_read + usize::from(self.read.is_null()) > 1
    }
}

#[derive(Clone)]
pub(super) struct SessionSteps<'a> {
    pub context: &'a Context<'a>,
    /// In call order.
    pub all: Vec<SessionStep>,
    pub sessions: usize,
    pub keys: usize,
}

/// Assigns dense ids from 0, in order of first appearance.
pub(super) fn dense_id<K: Hash + Eq>(known: &mut IntMap<K, usize>, item: K) -> usize {
    let next = known.len();
    *known.entry(item).or_insert(next)
}

impl<'a> SessionSteps<'a> {
    pub fn new(context: &'a Context<'a>) -> SessionSteps<'a> {
        let history = context.history;
        let is_relevant = |one: &Operation| match one.function {
            OpKind::Read => one.is_ok(),
            _ => one.outcome != Outcome::Fail,
        };
        let operations = (0..)
            .zip(&history.operations)
            .filter(|(_, one)| is_relevant(one));
        let last_of: IntMap<_, u32> = (operations.clone())
            .map(|(index, _)| (history.session(index), index))
            .collect();
        let (mut sessions, mut keys) = (IntMap::default(), IntMap::default());
        let mut writers: IntMap<(usize, ValueId), usize> = IntMap::default();
        let mut first_adders = IntMap::default();
        let mut all = Vec::new();
        for (index, one) in operations {
            let (read, written) = match (one.function, history.values.list(one.value)) {
                (OpKind::Cas, Some(&[from, to])) => (from, to),
                (OpKind::Cas, _) => continue,
                _ => (one.value, one.value),
            };
            // An indeterminate operation may take effect after its session's later ones, so it gets a session of its
            // own.
            let session = history
                .session(index)
                .filter(|&session_id| one.is_ok() || last_of[&Some(session_id)] == index);
            let key = dense_id(&mut keys, one.key);
            let writes = one.function != OpKind::Read;
            if writes && context.model == Model::Set {
                // A session that repeats its own acknowledged add changes nothing, wherever the repetition is placed.
                let adder = history.session(index);
                if adder.is_some() && first_adders.get(&(key, written)) == Some(&adder) {
                    continue;
                }
                if one.is_ok() {
                    first_adders.entry((key, written)).or_insert(adder);
                }
            }
            if writes {
                *writers.entry((key, written)).or_default() += 1;
            }
            all.push(SessionStep {
                index,
                session: dense_id(&mut sessions, session.ok_or(index)),
                key,
                reads: matches!(one.function, OpKind::Read | OpKind::Cas),
                writes,
                read,
                written,
                writers_of_read: 0,
                writers_of_written: 0,
                is_acked: one.is_ok(),
            });
        }
        for step in &mut all {
            let writers = |value| writers.get(&(step.key, value)).copied().unwrap_or(0);
            (step.writers_of_read, step.writers_of_written) =
                (writers(step.read), writers(step.written));
        }
        SessionSteps {
            context,
            all,
            sessions: sessions.len(),
            keys: keys.len(),
        }
    }

    /// A copy without the steps in `removed`. Reads of removed writes become unconstrained, so the rest satisfies whatever
    /// all steps satisfy.
    pub fn without(&self, removed: Range<usize>) -> SessionSteps<'a> {
        let (mut sessions, mut keys) = (IntMap::default(), IntMap::default());
        let others = self
            .all
            .iter()
            .enumerate()
            .filter(|(at, _)| !removed.contains(at));
        let all = others.map(|(_, step)| SessionStep {
            session: dense_id(&mut sessions, step.session),
            key: dense_id(&mut keys, step.key),
            ..*step
        });
        SessionSteps {
            context: self.context,
            all: all.collect(),
            sessions: sessions.len(),
            keys: keys.len(),
        }
    }

    /// Each step's predecessor in its session.
    pub fn previous(&self) -> Vec<Option<usize>> {
        let mut last = vec![None; self.sessions];
        let steps = self.all.iter().enumerate();
        steps
            .map(|(at, step)| last[step.session].replace(at))
            .collect()
    }

    /// Whether the step read a set or a log and got something other than its elements, such as a length.
    pub fn is_opaque(&self, step: &SessionStep) -> bool {
        step.reads
            && self.context.model != Model::Register
            && !step.read.is_null()
            && self.context.history.values.list(step.read).is_none()
    }

    /// Whether some value is written twice to one key, so that a read does not identify the write that it saw.
    pub fn has_repeated_values(&self) -> bool {
        let mut writes = self.all.iter().filter(|step| step.writes);
        writes.any(|write| write.writers_of_written > 1)
    }

    /// Reports these steps as a violation, with one line per session.
    pub fn violation(&self, headline: &str) -> Violation {
        let context = self.context;
        let (omitted, reported) = self
            .all
            .split_at(self.all.len().saturating_sub(MAX_REPORTED_STEPS));
        let mut message = headline.to_owned();
        for session in 0..self.sessions {
            let own: Vec<&SessionStep> = reported
                .iter()
                .filter(|step| step.session == session)
                .collect();
            let Some(first) = own.first() else { continue };
            let name = context.process_name(context.operation(first.index).process);
            let descriptions: Vec<String> = own
                .iter()
                .map(|step| self.format_step(step, reported))
                .collect();
            message += &format!("\n{name}: {}", descriptions.join(", then "));
        }
        if !omitted.is_empty() {
            message += &format!("\nafter {} more", omitted.len());
        }
        let indexes: Vec<u32> = reported.iter().rev().map(|step| step.index).collect();
        context.violation(message, &indexes)
    }

    /// Formats a step. For a read of a set or a log, lists only the elements that `others` add.
    fn format_step(&self, step: &SessionStep, others: &[SessionStep]) -> String {
        let context = self.context;
        let operation = context.operation(step.index);
        let mut description = context.format_op(operation);
        if step.reads && context.model != Model::Register && !self.is_opaque(step) {
            let adds = others
                .iter()
                .filter(|add| add.writes && add.key == step.key);
            let added: Vec<ValueId> = adds.map(|add| add.written).collect();
            let found = context.elements(step.read);
            let display = |element: &ValueId| sanitize(&context.format_value(*element));
            let has: Vec<String> = found
                .iter()
                .filter(|one| added.contains(one))
                .map(display)
                .collect();
            let lacks: Vec<String> = added
                .iter()
                .filter(|one| !found.contains(one))
                .map(display)
                .collect();
            description = "read".to_owned();
            let and = if context.model == Model::Log {
                " before "
            } else {
                " and "
            };
            for (how, elements) in [("with", has.join(and)), ("without", lacks.join(" and "))] {
                if !elements.is_empty() {
                    description += &format!(" {how} {elements}");
                }
            }
        }
        match context.history.lines(operation) {
            Some((called, last)) => {
                format!(
                    "{description} ({})",
                    text::lines(called.into(), last.into())
                )
            }
            None => description + &context.format_time(operation.called_us),
        }
    }
}
