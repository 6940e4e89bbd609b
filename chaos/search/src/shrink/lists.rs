//! Shrinking passes that remove faults, injections, traffic and clients by delta debugging.

use std::ops::Range;

use paxosctl_judge::OrderBy;

use super::nodes::{rename_nodes, without_clients};
use super::{Candidate, Shrinker};
use paxosctl_engine::plan::{Fault, Plan, Traffic, TrafficAction};

/// Maximum number of a fault's injections that are tried individually.
const MAX_SINGLE_INJECTIONS: u32 = 12;
/// Text of the message that replaces a load.
const ONE_MESSAGE: &str = "hello";

impl Shrinker<'_> {
    /// Removes chunks of a list, halving the chunk size down to single items. Later chunks go first, because they may
    /// depend on earlier ones.
    fn remove_chunks(
        &mut self,
        length: &dyn Fn(&Plan) -> usize,
        without: &dyn Fn(&Plan, Range<usize>) -> Candidate,
    ) {
        let mut chunk = length(&self.best);
        while chunk > 0 {
            let mut end = length(&self.best);
            while end > 0 {
                let start = end.saturating_sub(chunk);
                let (description, plan) = without(&self.best, start..end);
                self.attempt(&description, plan);
                end = start.min(length(&self.best));
            }
            chunk /= 2;
        }
    }

    pub(super) fn remove_faults(&mut self) {
        self.remove_chunks(&fault_count, &without_faults);
    }

    /// Reduces each repeated fault to one injection, or at least to fewer.
    pub(super) fn reduce_injections(&mut self) {
        for index in 0..self.best.faults.len() {
            let Fault { id, times, .. } = self.best.faults[index].clone();
            let alone = (1..=times.min(MAX_SINGLE_INJECTIONS)).any(|number| {
                let mut plan = self.best.clone();
                let fault = &mut plan.faults[index];
                (fault.at, fault.times, fault.every) = (fault.injection_time(number), 1, None);
                self.attempt(&format!("fault {id} once, at firing {number}"), plan)
            });
            if !alone && times > 2 {
                self.minimize(times.into(), 2, 1, &|plan, times| {
                    let mut plan = plan.clone();
                    plan.faults[index].times = times as u32;
                    (format!("fault {id} only {times} times"), plan)
                });
            }
        }
    }

    /// Tries loads first, since the rest of the traffic may be what keeps a plan valid.
    pub(super) fn remove_traffic(&mut self) {
        let is_load = |traffic: &Traffic| matches!(traffic.what, TrafficAction::Load { .. });
        for index in (0..self.best.traffic.len()).rev() {
            let Some(traffic) = self.best.traffic.get(index) else {
                continue;
            };
            if !is_load(traffic) {
                continue;
            }
            let (description, plan) = without_traffic(&self.best, index..index + 1);
            if !self.attempt(&description, plan)
                && let Some(plan) = replace_load_with_message(&self.best, index)
            {
                self.attempt(
                    &format!("{description}, but with one message at its end"),
                    plan,
                );
            }
        }
        self.remove_chunks(&|plan| plan.traffic.len(), &without_traffic);
    }

    pub(super) fn remove_clients(&mut self) {
        let mut clients = self.best.cluster.clients.clone();
        for traffic in &self.best.traffic {
            if let TrafficAction::Join { client } = &traffic.what
                && !clients.contains(client)
            {
                clients.push(client.clone());
            }
        }
        for client in clients.into_iter().rev() {
            let plan = without_clients(&self.best, &|name| name == client);
            self.attempt(&format!("without {client}"), plan);
        }
    }
}

/// Length of the fault list followed by the random-fault list.
fn fault_count(plan: &Plan) -> usize {
    plan.faults.len() + plan.random.len()
}

fn without_faults(plan: &Plan, range: Range<usize>) -> Candidate {
    let mut left = plan.clone();
    let ids = plan.faults.iter().map(|fault| &fault.id);
    let ids = ids.chain(plan.random.iter().map(|random| &random.id));
    let gone: Vec<&String> = ids.skip(range.start).take(range.len()).collect();
    left.faults.retain(|fault| !gone.contains(&&fault.id));
    left.random.retain(|random| !gone.contains(&&random.id));
    for named in [
        &mut left.expect.no_ack_during,
        &mut left.expect.nothing_chosen_during,
    ] {
        named.retain(|id| !gone.contains(&id));
    }
    let description = match gone.as_slice() {
        [one] => format!("without fault {one}"),
        [first, .., last] => format!("without {} faults, {first} to {last}", gone.len()),
        [] => String::new(),
    };
    (description, left)
}

pub(super) fn without_traffic(plan: &Plan, range: Range<usize>) -> Candidate {
    let of = |traffic: &Traffic| match &traffic.what {
        TrafficAction::Say { client, .. } => format!("a message from {client}"),
        TrafficAction::Read { client } => format!("a read by {client}"),
        TrafficAction::Join { client } => format!("{client} joining"),
        TrafficAction::Leave { client } => format!("{client} leaving"),
        TrafficAction::Do {
            client, operation, ..
        } => format!("a {} by {client}", operation.function.as_str()),
        TrafficAction::Load { name, .. } => name.clone(),
    };
    let description = match range.len() {
        1 => format!("without {}", of(&plan.traffic[range.start])),
        many => format!("without {many} traffic items"),
    };
    let mut left = plan.clone();
    left.traffic.drain(range);
    (description, renumber_loads(left))
}

/// Renames the loads, since a load's name is its position among them.
fn renumber_loads(plan: Plan) -> Plan {
    let loads = plan
        .traffic
        .iter()
        .filter_map(|traffic| match &traffic.what {
            TrafficAction::Load { name, .. } => Some(name.clone()),
            _ => None,
        });
    let mut loads: Vec<String> = loads.collect();
    loads.order_by(|name| name.trim_start_matches("load").parse::<u32>().ok());
    let is_load = |name: &str| {
        name.strip_prefix("load")
            .is_some_and(|number| number.parse::<u32>().is_ok())
    };
    rename_nodes(&plan, &|name| {
        if !is_load(name) {
            return Some(name.to_owned());
        }
        let position = loads.iter().position(|load| load == name)?;
        Some(format!("load{}", position + 1))
    })
}

/// The plan with a load replaced by one message from the first client.
fn replace_load_with_message(plan: &Plan, index: usize) -> Option<Plan> {
    let client = plan.cluster.clients.first()?.clone();
    let mut left = plan.clone();
    let load = left.traffic.remove(index);
    let at = load.ends();
    let position = left.traffic.partition_point(|other| other.at <= at);
    let description = TrafficAction::Say {
        client,
        text: ONE_MESSAGE.to_owned(),
        seen_by: Vec::new(),
        within: None,
        learned: Vec::new(),
    };
    left.traffic.insert(
        position,
        Traffic {
            at,
            what: description,
            ..load
        },
    );
    Some(renumber_loads(left))
}
