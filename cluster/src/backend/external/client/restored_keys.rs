//! Keeps the loads from overwriting a register before it was read after a restore, since a write would hide that the backup lacked it.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_engine::plan::Plan;
use paxosctl_engine::under_test::Observation;
use paxosctl_engine::workload::{ModelExt, OpKind, Operation, Outcome};

use crate::backend::external::nodes::Nodes;

#[derive(Debug)]
pub struct RestoredKeys {
    /// Whether the plan restores a backup, and its writes replace data.
    is_needed: bool,
    is_restoring: bool,
    is_down: bool,
    written: BTreeSet<String>,
    /// The keys that were written before the last restore or outage began, and have not been read since it ended.
    unread: BTreeSet<String>,
    /// The key of each read in flight that began after the restore, by its id.
    reads: BTreeMap<u64, String>,
}

impl RestoredKeys {
    pub fn new(plan: &Plan) -> RestoredKeys {
        let restores = plan.faults.iter().any(|fault| fault.restores.is_some());
        RestoredKeys {
            is_needed: restores && plan.workload.spec().checks.replaces_data,
            is_restoring: false,
            is_down: false,
            written: BTreeSet::new(),
            unread: BTreeSet::new(),
            reads: BTreeMap::new(),
        }
    }

    pub fn set_restoring(&mut self, is_restoring: bool) {
        self.update(is_restoring, self.is_down);
    }

    /// Notes whether a whole role or shard is down, as it is before most restores.
    pub fn observe_nodes(&mut self, nodes: &Nodes) {
        if self.is_needed {
            let mut groups = nodes.map().layout.groups.iter();
            let is_down =
                groups.any(|group| !group.servers.iter().any(|server| nodes.is_running(server)));
            self.update(self.is_restoring, is_down);
        }
    }

    fn update(&mut self, is_restoring: bool, is_down: bool) {
        if (is_restoring || is_down) && !self.is_unsettled() {
            self.unread.clone_from(&self.written);
            self.reads.clear();
        }
        (self.is_restoring, self.is_down) = (is_restoring, is_down);
    }

    /// Whether a write that begins now may wait, and take effect only after a restore.
    fn is_unsettled(&self) -> bool {
        self.is_restoring || self.is_down
    }

    /// A load's operation, or a read in its place if its key is still unread.
    pub fn admit(&self, operation: Operation) -> Operation {
        if !key(&operation).is_some_and(|key| self.unread.contains(key)) {
            return operation;
        }
        Operation {
            function: OpKind::Read,
            key: operation.key,
            value: None,
        }
    }

    pub fn observe(&mut self, observed: &[Observation]) {
        if !self.is_needed {
            return;
        }
        for observation in observed {
            match observation {
                Observation::Call(call) if let Some(key) = key(&call.operation) => {
                    if !call.operation.only_reads() {
                        self.written.insert(key.to_owned());
                    } else if !self.is_unsettled() && self.unread.contains(key) {
                        self.reads.insert(call.id, key.to_owned());
                    }
                }
                Observation::Return(returned)
                    if let Some(key) = self.reads.remove(&returned.id)
                        && returned.outcome == Outcome::Ok =>
                {
                    self.unread.remove(&key);
                }
                _ => {}
            }
        }
    }
}

fn key(operation: &Operation) -> Option<&str> {
    operation.key.as_ref()?.as_str()
}
