//! Who answered the last reads. What these miss is gone only if it cannot be anywhere else: if the server that
//! had acknowledged it answered them, or a majority of the servers (P9).

use paxosctl_text::count;

use super::appended::steps;
use super::context::Context;
use super::findings::Findings;
use super::history::{NOBODY, Operation};
use super::workload::{Function, Outcome};
use crate::numbers::ByNumber;
use crate::values::Datum;

/// The last reads of one key.
#[derive(Debug, Default)]
struct Answers {
    /// Each server that runs is asked until it answers, or is given up.
    number: usize,
    servers: Vec<u16>,
    /// Some server may have been given up.
    is_partly: bool,
}

/// The last reads of all keys, and what they miss that may be elsewhere.
#[derive(Debug)]
pub(super) struct Heard {
    of: ByNumber<Datum, Answers>,
    elsewhere: u64,
    first: Option<u32>,
}

impl Heard {
    pub fn of(context: &Context) -> Heard {
        let mut of: ByNumber<Datum, Answers> = ByNumber::default();
        let operations = context.history.operations.iter();
        let is_read = |one: &&Operation| context.is_last(one) && one.function.reads();
        for operation in operations.filter(is_read) {
            let is_transaction = operation.function == Function::Txn;
            let keys: Vec<Datum> = match is_transaction {
                true => steps(context, operation).map(|(_, key, _)| key).collect(),
                false => vec![operation.key],
            };
            for key in keys {
                let answers = of.entry(key).or_default();
                match operation.outcome {
                    Outcome::Ok => {
                        answers.number += 1;
                        answers.servers.push(operation.server);
                    }
                    // A queue is emptied through one server.
                    _ => answers.is_partly |= operation.function != Function::Dequeue,
                }
            }
        }
        Heard {
            of,
            elsewhere: 0,
            first: None,
        }
    }

    /// Whether what this operation put under a key is gone, as the last reads miss it. If not, that is noted.
    pub fn is_gone(&mut self, context: &Context, key: Datum, by: u32) -> bool {
        let is_gone = self.speaks_for(context, key, context.operation(by));
        if !is_gone {
            self.elsewhere += 1;
            self.first.get_or_insert(by);
        }
        is_gone
    }

    /// Whether the last reads of a key would show what this operation put there, if any server had it.
    fn speaks_for(&self, context: &Context, key: Datum, acked: &Operation) -> bool {
        let is_majority = |number: usize| 2 * number > context.end.servers;
        let answers = self.of.get(&key);
        let by_itself = acked.server != NOBODY
            && answers.is_some_and(|answers| answers.servers.contains(&acked.server));
        let by_most = is_majority(context.end.running)
            && answers.is_none_or(|answers| !answers.is_partly || is_majority(answers.number));
        // Of a history from elsewhere nobody knows the servers.
        by_itself || by_most || !context.is_run()
    }

    /// Leaves open what may be elsewhere.
    pub fn tell(&self, context: &Context, findings: &mut Findings) {
        let Some(first) = self.first else { return };
        findings.undecided(format!(
            "{} missing in the last reads may be on servers that did not answer them, as {}",
            count(self.elsewhere, "acknowledged change"),
            context.told_at(first)
        ));
    }
}
