//! Tests other readings of a violation: that one write took effect twice, or that a failed write took effect.
//!
//! A reading adds an indeterminate copy of the write. It must explain the history until the state has been renewed after the stuck
//! operation, or another write fails, and not beyond, because the same bug may strike again later.

use super::check::is_linearizable;
use super::explain::{required_value, writes_value};
use super::history::{Call, ModelKind, Operation};
use super::violation_window::KeyHistory;

/// The writes that are tried for each reading, from the latest.
const MAX_CANDIDATES: usize = 4;

/// The readings that the history does not exclude.
#[derive(Default)]
pub(super) struct Readings<'a> {
    /// A write that may have taken effect twice.
    pub repeated: Option<&'a Operation>,
    /// A failed write that may have taken effect.
    pub failed: Option<&'a Operation>,
}

impl<'a> Readings<'a> {
    pub fn new(key: &KeyHistory<'a>, stuck: &Operation) -> Readings<'a> {
        let has_overwrites = match key.history.model {
            ModelKind::Register | ModelKind::CasRegister | ModelKind::KeyValue => true,
            ModelKind::Counter => false,
            // A log shows a repeated append by itself.
            ModelKind::Log | ModelKind::Mutex(_) => return Readings::default(),
        };
        let Some(stuck_at) = stuck.returned else {
            return Readings::default();
        };
        let wanted = required_value(stuck);
        let may_help = |write: &Operation| match write.call {
            Call::Write(_) | Call::Cas(..) => wanted.is_none() || writes_value(write, wanted),
            Call::Add(_) => true,
            _ => false,
        };
        let renews = |call: &Call| match call {
            Call::Write(_) => true,
            Call::Read(_) => !has_overwrites,
            _ => false,
        };
        let later = key
            .operations
            .iter()
            .filter(|other| other.called > stuck_at && renews(&other.call));
        let failed = key.failed.iter().map(|other| other.called);
        let horizon = later
            .filter_map(|other| other.returned)
            .chain(failed.filter(|&called| called > stuck_at))
            .min()
            .unwrap_or(u64::MAX);
        let prefix = Vec::from_iter(
            key.operations
                .iter()
                .filter_map(|operation| until(operation, horizon)),
        );
        let find = |writes: &[&'a Operation]| {
            let earlier = writes
                .iter()
                .rev()
                .filter(|write| write.called < stuck_at && may_help(write));
            earlier.take(MAX_CANDIDATES).copied().find(|write| {
                let copy = Operation {
                    returned: None,
                    ..(*write).clone()
                };
                let mut operations = Vec::from_iter(&prefix);
                operations.insert(
                    prefix.partition_point(|other| other.called <= copy.called),
                    &copy,
                );
                is_linearizable(key.history, &operations)
            })
        };
        Readings {
            repeated: find(&key.operations),
            failed: find(&key.failed),
        }
    }
}

/// The operation as it is known at a position of the history.
fn until(operation: &Operation, horizon: u64) -> Option<Operation> {
    let returned = operation.returned.filter(|returned| *returned <= horizon);
    let only_observes = matches!(operation.call, Call::Read(_) | Call::FailedCas(..));
    (operation.called <= horizon && (returned.is_some() || !only_observes)).then(|| Operation {
        returned,
        ..operation.clone()
    })
}
