//! What operations on locks say: who holds them, and fencing tokens.
//!
//! The holder is the process, unless a value names another: `{:client "c1", :fence 7}`, as in Jepsen's
//! tests of Hazelcast. Once a process named it, it acts for that one always.

use std::collections::HashMap;

use super::ImportError;
use super::lower::Does;
use super::pair::{Ended, Paired};
use crate::linear::history::{Call, Lock};
use crate::linear::value::Value;
use crate::values::Integer;

pub(crate) const HOLDER_FIELDS: [&str; 3] = ["client", "owner", "holder"];
pub(crate) const TOKEN_FIELDS: [&str; 2] = ["fence", "token"];

/// For whom processes act, where their values say so.
pub(super) struct Holders<'a> {
    processes: &'a [String],
    named: HashMap<u32, Value>,
    has_tokens: bool,
    /// All tokens in ascending order, if any does not fit into 64 bits. Calls then have their ranks in this list.
    ranked: Vec<(Integer, Value)>,
}

impl<'a> Holders<'a> {
    pub fn new(
        processes: &'a [String],
        operations: &[(Paired, Does)],
        has_tokens: bool,
    ) -> Holders<'a> {
        let mut named = HashMap::new();
        for (paired, _) in operations {
            let name =
                field(&paired.answered, &HOLDER_FIELDS).or(field(&paired.asked, &HOLDER_FIELDS));
            if let Some(name) = name {
                named.insert(paired.process, name.clone());
            }
        }
        let tokens = || {
            let acquires = operations
                .iter()
                .filter(|(_, does)| has_tokens && *does == Does::Acquire);
            acquires.filter_map(|(paired, _)| Some((integer(token(paired))?, token(paired))))
        };
        let mut ranked = Vec::new();
        if tokens().any(|(integer, _)| !matches!(integer, Integer::Small(_))) {
            ranked.extend(tokens().map(|(integer, token)| (integer, token.clone())));
            ranked.sort_unstable();
            ranked.dedup();
        }
        Holders {
            processes,
            named,
            has_tokens,
            ranked,
        }
    }

    /// The tokens that ranks stand for, as [`History::initial`](crate::linear::History::initial) keeps them.
    pub fn ranked_tokens(&self) -> Option<Value> {
        let tokens = self.ranked.iter().map(|(_, token)| token.clone());
        (!self.ranked.is_empty()).then(|| Value::List(tokens.collect()))
    }

    pub fn call(&self, lock: Lock, does: Does, paired: &Paired) -> Result<Call, ImportError> {
        let holder = match lock {
            Lock::Plain => Value::Nil,
            _ => self.named.get(&paired.process).cloned().unwrap_or_else(|| {
                let process = &self.processes[paired.process as usize];
                Value::symbol(format!("process {process}"))
            }),
        };
        if does == Does::Release {
            return Ok(Call::Release(holder));
        }
        let given = token(paired);
        let token = match integer(given) {
            _ if !self.has_tokens || paired.ended != Ended::Ok => None,
            Some(Integer::Small(token)) if self.ranked.is_empty() => Some(token),
            Some(token) => Some(self.ranked.partition_point(|(other, _)| *other < token) as i64),
            None => {
                return Err(ImportError::new(
                    paired.last_line(),
                    format!("this :acquire returned {given}, and a fencing token is wanted"),
                    "it is a whole number, :value 7 or :value {:token 7}; --model owner-mutex wants none",
                ));
            }
        };
        Ok(Call::Acquire(holder, token))
    }
}

/// What an acquire returned as its token.
fn token(acquire: &Paired) -> &Value {
    field(&acquire.answered, &TOKEN_FIELDS).unwrap_or(&acquire.answered)
}

fn integer(value: &Value) -> Option<Integer> {
    match value {
        Value::Int(number) => Some(Integer::Small(*number)),
        Value::Symbol(digits) => Integer::parse(digits),
        _ => None,
    }
}

fn field<'a>(value: &'a Value, names: &[&str]) -> Option<&'a Value> {
    let Value::Map(entries) = value else {
        return None;
    };
    let named = |(name, _): &&(Value, Value)| name.word().is_some_and(|name| names.contains(&name));
    entries.iter().find(named).map(|(_, value)| value)
}
