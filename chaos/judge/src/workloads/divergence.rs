//! Replicas that differ for good in writes of unknown outcome.
//!
//! An indeterminate write may take effect between two final reads, so one difference proves nothing. Final reads that
//! alternate do: if they return v, w, v and w in this order, no late write explains them. A run records a second
//! round of final reads for this purpose.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use super::context::Context;
use super::lost_appends::{MicroOpDecoder, steps};
use super::op_findings::OpFindings;
use super::workload::{Model, OpKind};
use crate::int_map::IntMap;
use crate::interner::{ValueId, as_i128};

/// The final reads of one key: the index of each in the history, and a fingerprint of its value.
type Reads = Vec<(u32, u64)>;

/// Whether two final reads of one key returned different values, for whatever reason.
pub fn final_reads_differ(context: &Context) -> bool {
    let differ = |(_, reads): &(ValueId, Reads)| reads.iter().any(|read| read.1 != reads[0].1);
    final_reads(context).iter().any(differ)
}

/// Reports each key whose final reads alternate. Returns the number of reads of such keys.
pub(super) fn check(context: &Context, findings: &mut OpFindings) -> u64 {
    let mut compared = 0;
    for (key, reads) in final_reads(context) {
        let Some([one, other]) = alternation(context, &reads) else {
            continue;
        };
        compared += reads.len() as u64;
        findings.violate(&[other, one], || {
            let subject = match key.is_null() {
                true => String::new(),
                false => format!(" about {}", context.format_value(key)),
            };
            let message = format!(
                "the final reads disagree{subject}, also when repeated: {}, and {}",
                context.describe_op_at(one),
                context.describe_op_at(other)
            );
            context.violation(message, &[other, one])
        });
    }
    compared
}

/// The first two of four successive reads that return v, w, v and w.
fn alternation(context: &Context, reads: &Reads) -> Option<[u32; 2]> {
    let mut rest = reads.iter().copied();
    let first = rest.next()?;
    let mut after = |(earlier, _): (u32, u64), is_wanted: &dyn Fn(u64) -> bool| {
        let returned_us = context.operation(earlier).returned_us;
        rest.find(|&(read, value)| {
            is_wanted(value) && context.operation(read).called_us > returned_us
        })
    };
    let second = after(first, &|value| value != first.1)?;
    let third = after(second, &|value| value == first.1)?;
    after(third, &|value| value == second.1)?;
    Some([first.0, second.0])
}

fn final_reads(context: &Context) -> Vec<(ValueId, Reads)> {
    let mut keys: Vec<(ValueId, Reads)> = Vec::new();
    let mut index_of: IntMap<ValueId, usize> = IntMap::default();
    let mut record = |read, key, value| {
        let index = *index_of.entry(key).or_insert_with(|| {
            keys.push((key, Vec::new()));
            keys.len() - 1
        });
        keys[index]
            .1
            .extend(fingerprint(context, value).map(|value| (read, value)));
    };
    let mut decoder = MicroOpDecoder::default();
    let operations = (0..).zip(&context.history.operations);
    for (read, operation) in operations.filter(|(_, one)| one.is_ok() && context.is_final(one)) {
        match operation.function {
            OpKind::Read => record(read, operation.key, operation.value),
            OpKind::Txn => steps(context, operation)
                .filter(|&(op_name, ..)| decoder.is_read(context, op_name))
                .for_each(|(_, key, value)| record(read, key, value)),
            _ => {}
        }
    }
    keys
}

/// A hash that is equal for equivalent values: the order of elements and empty accounts do not count, and duplicates in a
/// set or a log are left to `doubled`. `None` for a value that does not show the state, such as the length of a log.
fn fingerprint(context: &Context, value: ValueId) -> Option<u64> {
    let values = &context.history.values;
    Some(match context.model {
        Model::Set | Model::Log | Model::ListAppend if value.is_null() => 0,
        Model::Set | Model::Log => sum_of_hashes(HashSet::<_>::from_iter(values.list(value)?)),
        Model::ListAppend => sum_of_hashes(values.list(value)?),
        Model::Counter if value.is_null() => 0,
        Model::Counter => value.as_int()?.cast_unsigned(),
        Model::Bank => {
            let accounts = values.json(value);
            let accounts = accounts.as_object()?.iter();
            let balances = accounts.map(|(account, amount)| (account, as_i128(amount)));
            sum_of_hashes(balances.filter(|&(_, amount)| amount != Some(0)))
        }
        _ => sum_of_hashes([value]),
    })
}

fn sum_of_hashes(items: impl IntoIterator<Item = impl Hash>) -> u64 {
    items.into_iter().fold(0, |sum, item| {
        let mut hasher = DefaultHasher::new();
        item.hash(&mut hasher);
        sum.wrapping_add(hasher.finish())
    })
}
