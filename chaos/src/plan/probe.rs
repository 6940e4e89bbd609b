//! The probe: the client through which paxosctl sends operations of its own, to measure outages and to ask each server whether it serves.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::{AckLatency, Plan, TrafficAction};
use crate::check::spec::CheckId;
use crate::workload::{ModelExt, OpKind, Operation, ProbeWrite, Readback, WorkloadSpec};

/// Bounds of the interval between two operations.
const MIN_INTERVAL: Duration = Duration::from_millis(10);
const MAX_INTERVAL: Duration = Duration::from_millis(100);
/// Time for which the probe goes on beyond the limit, so that it proves a recovery to be late.
const OVERTIME: Duration = Duration::from_secs(2);
/// Number of keys of a sharded system that the probe visits.
const MAX_KEYS: u32 = 16;
/// Number of registers of its own that it writes there.
const MAX_OWN_KEYS: usize = 8;
/// The first value that the probe writes. No load counts that far, and the following values fit into 32 bits.
const FIRST_VALUE: u64 = 1_000_000_000;

/// The longest pause between two failed writes that still proves one outage.
pub(crate) fn resolution(limit: Duration) -> Duration {
    (limit / 4).min(Duration::from_secs(1))
}

/// The plan's limits on outages.
fn limits(plan: &Plan) -> impl Iterator<Item = Duration> {
    let expect = &plan.expect;
    expect
        .unavailable_max
        .into_iter()
        .chain(expect.recovered_within)
}

/// Whether the probe writes throughout the run.
pub fn is_active(plan: &Plan) -> bool {
    let is_wanted = plan.probe == Some(true) || limits(plan).next().is_some();
    is_wanted && obstacle(plan).is_none()
}

/// The reason that the probe must not write.
pub fn obstacle(plan: &Plan) -> Option<&'static str> {
    let spec = plan.workload.spec();
    if plan.probe == Some(false) {
        Some("the plan has `probe: false`")
    } else if plan.traffic.is_empty() {
        Some("the plan has no traffic")
    } else if plan.system.maelstrom().is_some() {
        Some("Maelstrom nodes get none")
    } else if spec.runs_commands {
        Some("the load consists of commands")
    } else if spec.probe.is_none() {
        Some("the workload allows no further write")
    } else if plan.expects_reads() && shares_data(spec) {
        Some("`sees` would notice its writes")
    } else if plan.expect.stable_latency != AckLatency::default() {
        Some("`stable_latency` would measure its writes")
    } else {
        None
    }
}

/// Whether the plan's reads can return what the probe wrote.
fn shares_data(spec: &WorkloadSpec) -> bool {
    !matches!(spec.readback, Readback::Key | Readback::Transaction)
}

/// Whether the services that worked in the run must work after it.
pub fn has_closing_phase(plan: &Plan) -> bool {
    !plan.traffic.is_empty() && !plan.expect.omits(CheckId::Settled)
}

/// The interval between two operations, with which the probe visits each of its `targets` within the resolution.
pub fn interval(plan: &Plan, targets: usize) -> Duration {
    let visits = targets.max(4) as u32;
    let interval = limits(plan).map(|limit| resolution(limit) / visits).min();
    interval.map_or(MAX_INTERVAL, |it| it.clamp(MIN_INTERVAL, MAX_INTERVAL))
}

/// The least time before a server whose latest operation is outstanding gets another. A slow server must not build up a queue.
pub fn retry_delay(plan: &Plan) -> Duration {
    limits(plan)
        .map(|limit| limit / 3)
        .fold(Duration::from_secs(1), Duration::min)
}

/// The longest time for which the probe waits for an acknowledgement after the final heal.
pub fn patience(plan: &Plan) -> Duration {
    limits(plan).max().unwrap_or_default() + OVERTIME
}

/// The probe's node name: `probe`, unless the plan has a node of that name.
pub fn client_name(plan: &Plan) -> String {
    let joins = plan
        .traffic
        .iter()
        .filter_map(|traffic| match &traffic.what {
            TrafficAction::Join { client } => Some(client),
            _ => None,
        });
    let sidecars = plan
        .system
        .description()
        .into_iter()
        .flat_map(|it| it.sidecars.keys());
    let taken = Vec::from_iter(plan.cluster.clients.iter().chain(joins).chain(sidecars));
    unused_name("probe", |name| taken.iter().any(|it| *it == name))
}

fn unused_name(stem: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut name = stem.to_owned();
    while is_taken(&name) {
        name.push('0');
    }
    name
}

/// What an operation of the probe does. The index selects one of the plan's keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    Read(usize),
    Write(usize),
}

/// Generates the probe's operations on an external system.
#[derive(Debug)]
pub struct ProbeOps {
    spec: &'static WorkloadSpec,
    /// The plan's first key or collection, or in a sharded system its first few.
    keys: Vec<Option<Json>>,
    /// The registers of the stream of writes, and of the roll calls.
    own_keys: [String; 2],
    writes_strings: bool,
    /// The amount to add to a counter. With 0, an unknown outcome widens no range of sums; but a client may know only 1.
    increment: u64,
    /// The keys and values of the plan's single operations, as JSON.
    scripted: BTreeSet<String>,
    next_value: u64,
}

impl ProbeOps {
    pub fn new(plan: &Plan) -> ProbeOps {
        let spec = plan.workload.spec();
        let is_sharded = plan.system.description().is_some_and(|it| it.is_sharded());
        let (mut scripted, mut has_amounts) = (BTreeSet::new(), false);
        // The keys and the type of value of each entry, and whether it writes.
        let mut forms = Vec::new();
        for traffic in &plan.traffic {
            match &traffic.what {
                TrafficAction::Do { operation, .. } => {
                    let parts = operation.key.iter().chain(&operation.value);
                    scripted.extend(parts.map(Json::to_string));
                    has_amounts |= operation.value.as_ref().is_some_and(|it| *it != 1);
                    let is_string = operation.value.as_ref().is_some_and(Json::is_string);
                    forms.push((
                        vec![operation.key.clone()],
                        is_string,
                        !operation.only_reads(),
                    ));
                }
                TrafficAction::Load { load, .. } => {
                    has_amounts = true;
                    let count = load.work.as_ref().map_or(1, |work| work.keys);
                    let has_keys = matches!(spec.readback, Readback::Key | Readback::Partition)
                        || (spec.model.is_collection() && (is_sharded || count > 1));
                    let visited = if is_sharded && has_keys {
                        count.min(MAX_KEYS)
                    } else {
                        1
                    };
                    let keys = (0..visited).map(|key| has_keys.then(|| format!("k{key}").into()));
                    forms.push((keys.collect(), load.bytes.1 > 0, true));
                }
                _ => {}
            }
        }
        let form = forms
            .into_iter()
            .rev()
            .max_by_key(|(keys, _, writes)| (*writes, keys.len()));
        let (keys, writes_strings, _) = form.unwrap_or((vec![None], false, false));
        let own_key = |stem| unused_name(stem, |key| scripted.contains(&json!(key).to_string()));
        ProbeOps {
            spec,
            keys,
            own_keys: ["probe", "rollcall"].map(own_key),
            writes_strings,
            increment: u64::from(!has_amounts),
            scripted,
            next_value: FIRST_VALUE,
        }
    }

    /// Whether the plan's own operations can observe the writes of a roll call, so that the history must hold them.
    pub fn shares_data(&self) -> bool {
        shares_data(self.spec)
    }

    /// The targets that the probe visits in turn. It only reads the plan's registers, since a write would replace data that
    /// spans a fault.
    pub fn targets(&self) -> Vec<Target> {
        let keys = 0..self.keys.len();
        match self.spec.readback {
            Readback::Key if keys.len() > 1 => {
                let writes = keys.clone().take(MAX_OWN_KEYS).map(Target::Write);
                writes.chain(keys.map(Target::Read)).collect()
            }
            _ => keys.map(Target::Write).collect(),
        }
    }

    /// Number of the plan's keys that targets can select.
    pub fn key_count(&self) -> usize {
        self.keys.len()
    }

    /// The next operation. Returns `None` if the workload has no such operation.
    pub fn generate(&mut self, target: Target, is_roll_call: bool) -> Option<Operation> {
        let (Target::Read(index) | Target::Write(index)) = target;
        let (number, value) = self.fresh_value();
        let key = self.keys[index].clone();
        let stem = &self.own_keys[usize::from(is_roll_call)];
        let own_key = Some(if index == 0 {
            json!(stem)
        } else {
            json!(format!("{stem}-{index}"))
        });
        // A transaction has a fresh key, so that it conflicts with no other.
        let txn = |name, value: Json| (OpKind::Txn, None, Some(json!([[name, number, value]])));
        let (function, key, value) = match target {
            Target::Read(_) => match self.spec.readback {
                // A dequeue with an unknown outcome would excuse a lost element.
                Readback::None | Readback::Drain => return None,
                Readback::Transaction => txn("r", Json::Null),
                Readback::Partition => (OpKind::Read, key, Some(0.into())),
                Readback::Key | Readback::Collection | Readback::Sum | Readback::Snapshot => {
                    (OpKind::Read, key, None)
                }
            },
            Target::Write(_) => match self.spec.probe? {
                ProbeWrite::OwnKey(function) => (function, own_key, Some(value)),
                ProbeWrite::Element(function) => (function, key, Some(value)),
                ProbeWrite::Increment => (OpKind::Add, key, Some(self.increment.into())),
                ProbeWrite::Id => (OpKind::Generate, None, None),
                ProbeWrite::Transaction | ProbeWrite::WriteOnceTransaction => {
                    txn(self.spec.model.write_op_name(), 1.into())
                }
            },
        };

        Some(Operation {
            function,
            key,
            value,
        })
    }

    /// Prepares an operation for a retry. A store may refuse an element that it already has, so that gets a fresh value.
    pub fn renew(&mut self, mut operation: Operation) -> Operation {
        let write = self.spec.probe;
        let element = match (operation.function, &mut operation.value) {
            (OpKind::Add, _) if write == Some(ProbeWrite::Increment) => None,
            (OpKind::Add | OpKind::Append | OpKind::Enqueue | OpKind::Send, Some(element)) => {
                Some(element)
            }
            (OpKind::Txn, Some(steps)) if steps[0][0] == "append" => steps[0].get_mut(2),
            (OpKind::Txn, Some(steps))
                if write == Some(ProbeWrite::WriteOnceTransaction) && steps[0][0] == "w" =>
            {
                steps[0].get_mut(1)
            }
            _ => None,
        };
        if let Some(element) = element {
            let (number, value) = self.fresh_value();
            *element = if element.is_string() {
                value
            } else {
                number.into()
            };
        }
        operation
    }

    /// A number that neither the plan nor the probe has used, and its form as a value.
    fn fresh_value(&mut self) -> (u64, Json) {
        loop {
            self.next_value += 1;
            let value = match self.writes_strings {
                true => json!(self.next_value.to_string()),
                false => json!(self.next_value),
            };
            if !self.scripted.contains(&value.to_string()) {
                return (self.next_value, value);
            }
        }
    }
}
