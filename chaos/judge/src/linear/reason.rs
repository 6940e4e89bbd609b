//! Why an operation fits nowhere, in one sentence where one is enough.

use paxosctl_text::count;

use super::around::Key;
use super::explain::{Plain, within, words};
use super::history::{Call, ModelKind, Operation};
use super::value::Value;

/// The longest value that the sentence tells whole, in characters.
const CLIP: usize = 40;

/// When the state was last as an operation needs it: after which operations of the prefix.
#[derive(Default)]
pub(super) struct Fitted {
    last: Option<Span>,
}

struct Span {
    /// 0 is before all of them.
    from: usize,
    until: usize,
    state: String,
}

impl Fitted {
    /// Notes the state after so many operations of the prefix.
    pub fn note(&mut self, place: usize, state: &Plain, needs: &Operation) {
        if !state.fits(&needs.call) {
            return;
        }
        match &mut self.last {
            Some(last) if last.until + 1 == place => last.until = place,
            last => {
                *last = Some(Span {
                    from: place,
                    until: place,
                    state: state.shown(),
                });
            }
        }
    }

    /// After which operation it became so, and after which it was so last.
    pub fn span(&self) -> Option<(usize, usize)> {
        self.last.as_ref().map(|last| (last.from, last.until))
    }
}

/// `state` is the one after the prefix.
pub(super) fn reason(
    key: &Key,
    stuck: &Operation,
    fitted: &Fitted,
    state: &Plain,
) -> Option<String> {
    let told = |operation: &Operation| {
        format!(
            "{} by process {}",
            words(key.history, &operation.call, CLIP),
            key.history.processes[operation.process as usize]
        )
    };
    if let Plain::Lock { holders, token, .. } = state {
        return lock(key, stuck, holders.last(), *token, &told);
    }
    if let Some(Span { from, until, state }) = &fitted.last {
        let changed = key.at(until + 1)?;
        let changed = format!("operation {}, {}, changed it", until + 1, told(changed));
        let Some(made) = key.at(*from) else {
            return Some(format!("The state was {state} only at first; {changed}."));
        };
        let stale = newer(key, stuck, *until).map_or_else(String::new, |newer| {
            let newer = told(newer);
            format!("This is a stale read: {newer} was acknowledged before it began. ")
        });
        return Some(format!(
            "{stale}The state was last {state} after operation {from}, {}; {changed}.",
            told(made)
        ));
    }
    if key.history.model == ModelKind::Counter {
        let sum = within(needed(stuck)?, CLIP);
        return Some(format!(
            "No order of the additions gives {sum} here and every answer before it."
        ));
    }
    let wanted = needed(stuck)?;
    // Strings and logs grow piece by piece: nobody need have written the whole.
    let grows = |operation: &&Operation| matches!(operation.call, Call::Append(..));
    if key.operations.iter().any(grows) {
        return difference(state, wanted);
    }
    let returned = stuck.returned?;
    let leaves = |operation: &&&Operation| leaves(operation, Some(wanted));
    match key.operations.iter().find(leaves) {
        None => Some(match key.failed.iter().find(leaves) {
            Some(failed) => format!(
                "Only {} would leave the state that it needs, and that failed: it did not happen.",
                told(failed)
            ),
            None => "No operation leaves the state that it needs.".to_string(),
        }),
        Some(first) if first.called > returned => Some(format!(
            "What it needs is left only later, first by {}.",
            told(first)
        )),
        Some(_) => None,
    }
}

/// What had replaced the value that a register was read with, and was acknowledged before that read began. `until`:
/// how many operations of the prefix take effect while the value is there.
fn newer<'a>(key: &Key<'a>, read: &Operation, until: usize) -> Option<&'a Operation> {
    let replaces = |call: &Call| matches!(call, Call::Write(_) | Call::Cas(..) | Call::Append(..));
    let is_register = !matches!(key.history.model, ModelKind::Log | ModelKind::Counter);
    if !is_register || !matches!(read.call, Call::Read(_)) {
        return None;
    }
    let after = key.prefix[until..].iter();
    let mut after = after.map(|&place| key.operations[place as usize]);
    after.find(|one| {
        replaces(&one.call) && one.returned.is_some_and(|returned| returned < read.called)
    })
}

/// Why a lock cannot be acquired or released: who holds it, or was given a token that is as high.
fn lock(
    key: &Key,
    stuck: &Operation,
    holder: Option<&Value>,
    highest: Option<i64>,
    told: &dyn Fn(&Operation) -> String,
) -> Option<String> {
    let last = |wanted: &dyn Fn(&Call) -> bool| {
        let places = key.prefix.iter().rev();
        let mut operations = places.map(|&place| key.operations[place as usize]);
        let found = operations.find(|operation| wanted(&operation.call))?;
        Some(format!("{} ({})", told(found), lines(found)))
    };
    let acquired = || last(&|call| matches!(call, Call::Acquire(..)));
    match (&stuck.call, holder) {
        (Call::Acquire(by, Some(token)), _)
            if holder.map_or(Some(*token) <= highest, |holder| {
                holder == by && Some(*token) < highest
            }) =>
        {
            let given = last(&|call| matches!(call, Call::Acquire(_, Some(_))))?;
            Some(format!(
                "Its token {} is not higher than that of {given}.",
                key.history.token(*token)
            ))
        }
        (Call::Acquire(..), Some(_)) => Some(format!(
            "The lock was held already: {} had taken effect, and no release after it.",
            acquired()?
        )),
        (Call::Release(_), None) => Some(match last(&|call| matches!(call, Call::Release(_))) {
            Some(released) => format!("Nobody held the lock: {released} had released it."),
            None => "Nobody held the lock.".to_owned(),
        }),
        (Call::Release(_), Some(_)) => Some(format!("Another held the lock: {}.", acquired()?)),
        _ => None,
    }
}

fn lines(operation: &Operation) -> String {
    let called = operation.called_line;
    paxosctl_text::lines(called, operation.returned_line.unwrap_or(called))
}

/// Where an answer that tells the whole state departs from it.
fn difference(state: &Plain, answer: &Value) -> Option<String> {
    match (state, answer) {
        (Plain::Log(log), Value::List(read)) => {
            let same = common(log, read);
            let at = |elements: &[Value]| match elements.get(same) {
                Some(element) => within(element, CLIP),
                None => "nothing more".to_string(),
            };
            Some(format!(
                "In place {} the log then has {}, and the answer {}.",
                same + 1,
                at(log),
                at(read)
            ))
        }
        (Plain::Text(text), Value::Text(read)) => {
            let text: Vec<char> = text.chars().collect();
            let read: Vec<char> = read.chars().collect();
            let same = common(&text, &read);
            let rest = |letters: &[char]| match &letters[same..] {
                [] => "ends".to_string(),
                rest => {
                    let rest: String = rest.iter().collect();
                    format!("goes on with {}", within(&Value::text(&rest), CLIP))
                }
            };
            Some(format!(
                "After {} the state then {}, and the answer {}.",
                count(same as u64, "letter"),
                rest(&text),
                rest(&read)
            ))
        }
        _ => None,
    }
}

/// How many elements both begin with.
fn common<T: PartialEq>(one: &[T], other: &[T]) -> usize {
    let pairs = one.iter().zip(other);
    pairs.take_while(|(one, other)| one == other).count()
}

/// The state that an operation of a register needs to be answered as it was.
pub(super) fn needed(operation: &Operation) -> Option<&Value> {
    match &operation.call {
        Call::Read(value) | Call::Cas(value, _) => Some(value),
        _ => None,
    }
}

/// Whether the operation leaves this state, whatever was there before.
pub(super) fn leaves(operation: &Operation, wanted: Option<&Value>) -> bool {
    match &operation.call {
        Call::Write(value) | Call::Cas(_, value) => Some(value) == wanted,
        _ => false,
    }
}
