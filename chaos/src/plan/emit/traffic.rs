//! Serializes the `traffic` section.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxosctl_judge::OrderBy;

use super::text::{YamlMap, list, quoted, scalar};
use crate::plan::lower::{default_keys, default_mix};
use crate::plan::{Arrivals, Learned, Load, Mix, Plan, Traffic, TrafficAction, json};
use crate::units::{format_byte_range, format_duration};
use crate::workload::{OpKind, Operation};

/// Maximum `times` of one item; further repetitions start another item.
const MAX_TIMES: usize = 10_000;

/// One emitted item: identical traffic entries at a constant interval.
struct EmittedItem {
    /// Indexes in the plan's traffic, in time order.
    indexes: Vec<usize>,
    every: Duration,
}

impl EmittedItem {
    fn once(index: usize) -> EmittedItem {
        EmittedItem {
            indexes: vec![index],
            every: Duration::ZERO,
        }
    }

    /// Adds the entry at `index` as the next repetition, if it keeps the interval.
    fn try_extend(&mut self, traffic: &[Traffic], index: usize) -> bool {
        let last = self.indexes[self.indexes.len() - 1];
        let interval = traffic[index].at.saturating_sub(traffic[last].at);
        let fits = match self.indexes.len() {
            1 => !interval.is_zero(),
            length => interval == self.every && length < MAX_TIMES,
        };
        if fits {
            self.every = interval;
            self.indexes.push(index);
        }
        fits
    }
}

pub(super) fn items(plan: &Plan) -> String {
    let traffic = &plan.traffic;
    let bodies = bodies(plan);
    let mut items = by_line(traffic, &bodies);
    if !round_trips(traffic, &items) {
        items = one_by_one(traffic);
    }
    let lines = items.iter().map(|item| {
        let first = item.indexes[0];
        let mut map = YamlMap::default();
        if !follows(&traffic[first]) {
            map.put("at", format_duration(traffic[first].at));
        }
        if item.indexes.len() > 1 {
            map.put("every", format_duration(item.every));
            map.put("times", item.indexes.len().to_string());
        }
        map.append(&bodies[first]);
        map.item(None)
    });
    lines.collect()
}

/// Orders entries by source line, and merges repetitions of one line into one item.
fn by_line(traffic: &[Traffic], bodies: &[YamlMap]) -> Vec<EmittedItem> {
    let mut items: Vec<EmittedItem> = Vec::new();
    let mut latest: BTreeMap<(usize, &YamlMap), usize> = BTreeMap::new();
    for (index, entry) in traffic.iter().enumerate() {
        let key = (entry.line, &bodies[index]);
        let is_load = matches!(entry.what, TrafficAction::Load { .. }) || follows(entry);
        if let Some(&item) = latest.get(&key)
            && !is_load
            && items[item].try_extend(traffic, index)
        {
            continue;
        }
        latest.insert(key, items.len());
        items.push(EmittedItem::once(index));
    }
    items.order_by(|item| traffic[item.indexes[0]].line);
    items
}

/// Whether the entry starts upon the response to the previous operation.
fn follows(traffic: &Traffic) -> bool {
    matches!(traffic.what, TrafficAction::Do { follows: true, .. })
}

/// Whether parsing the items yields this traffic: simultaneous entries in the same order, and loads in the order of
/// their names.
fn round_trips(traffic: &[Traffic], items: &[EmittedItem]) -> bool {
    let indexes = || items.iter().flat_map(|item| item.indexes.iter().copied());
    let mut read: Vec<usize> = indexes().collect();
    read.order_by(|index| traffic[*index].at);
    let loads = indexes().filter_map(|index| load_number(&traffic[index]));
    // A following operation must come directly after its predecessor.
    let mut pairs = indexes().zip(indexes().skip(1));
    let is_below = pairs.all(|(above, index)| !follows(&traffic[index]) || above + 1 == index);
    read.into_iter().eq(0..traffic.len()) && loads.is_sorted() && is_below
}

fn load_number(traffic: &Traffic) -> Option<u64> {
    match &traffic.what {
        TrafficAction::Load { name, .. } => name.strip_prefix("load")?.parse().ok(),
        _ => None,
    }
}

/// Emits every entry as its own item. A load that must be moved forward takes along the simultaneous entries that
/// precede it.
fn one_by_one(traffic: &[Traffic]) -> Vec<EmittedItem> {
    let loads = traffic.iter().enumerate();
    let mut loads: Vec<(u64, usize)> = loads
        .filter_map(|(index, traffic)| Some((load_number(traffic)?, index)))
        .collect();
    let are_in_order = loads.is_sorted();
    loads.sort_unstable();
    let mut left: BTreeSet<usize> = (0..traffic.len()).collect();
    let mut items = Vec::new();
    for &(_, load) in loads.iter().filter(|_| !are_in_order) {
        for index in 0..=load {
            let is_with_it = index == load
                || traffic[index].at == traffic[load].at && load_number(&traffic[index]).is_none();
            if is_with_it && left.remove(&index) {
                items.push(EmittedItem::once(index));
            }
        }
    }
    items.extend(left.into_iter().map(EmittedItem::once));
    items
}

/// The keys of each traffic entry, other than its time.
fn bodies(plan: &Plan) -> Vec<YamlMap> {
    let servers: Vec<String> = plan.servers();
    let mut present: BTreeSet<&str> = plan.cluster.clients.iter().map(String::as_str).collect();
    let mut bodies = Vec::new();
    for traffic in &plan.traffic {
        let mut map = YamlMap::default();
        match &traffic.what {
            TrafficAction::Join { client } => {
                present.insert(client);
                map.put("join", scalar(client));
            }
            TrafficAction::Leave { client } => {
                present.remove(client.as_str());
                map.put("leave", scalar(client));
            }
            TrafficAction::Read { client } => map.put("read", scalar(client)),
            TrafficAction::Do {
                client,
                operation,
                sees,
                ..
            } => {
                map.put("as", scalar(client));
                let mut operation = operation.clone();
                let collection = operation.key.take_if(|_| plan.workload.is_collection());
                map.put_some("key", collection.as_ref().map(json::written));
                let (key, value) = emit_operation(&operation);
                map.put(key, value);
                map.put_some("sees", sees.as_ref().map(json::written));
            }
            TrafficAction::Say {
                client,
                text,
                seen_by,
                within,
                learned,
            } => {
                map.put("as", scalar(client));
                map.put("say", quoted(text));
                let others = present.iter().filter(|other| **other != client.as_str());
                if seen_by.len() > 1 && others.eq(seen_by) {
                    map.put("seen_by", "all");
                } else if !seen_by.is_empty() || within.is_some() {
                    map.put("seen_by", list(seen_by));
                }
                map.put_some("within", within.map(format_duration));
                if !learned.is_empty() {
                    let demands: Vec<String> = learned
                        .iter()
                        .map(|bounds| learned_by(bounds, &servers))
                        .collect();
                    map.put("learned", format!("[{}]", demands.join(", ")));
                }
            }
            TrafficAction::Load { load, .. } => {
                map.put("for", format_duration(load.lasts));
                map.put("load", emit_load(load, plan));
            }
        }
        bodies.push(map);
    }
    bodies
}

fn learned_by(bounds: &Learned, servers: &[String]) -> String {
    let mut map = YamlMap::default();
    let by = match bounds.by == servers {
        true => "servers".to_owned(),
        false => scalar(&bounds.by.join(",")),
    };
    map.put("by", by);
    map.put_some("after", bounds.after.map(format_duration));
    map.put_some("within", bounds.within.map(format_duration));
    map.flow()
}

/// The key and value of an operation. An operation without a key gets the placeholder `one` or `all`.
fn emit_operation(operation: &Operation) -> (&'static str, String) {
    let value = match (&operation.key, &operation.value) {
        (Some(key), Some(value)) => format!("{{{}: {}}}", json::written(key), json::written(value)),
        (Some(one), None) | (None, Some(one)) => json::written(one),
        (None, None) if operation.function != OpKind::Read => "one".to_owned(),
        (None, None) => "all".to_owned(),
    };
    (operation.function.as_str(), value)
}

fn emit_load(load: &Load, plan: &Plan) -> String {
    let model = plan.workload;
    let mut map = YamlMap::default();
    map.put("clients", load.clients.to_string());
    map.put_some("rate", load.rate.map(|rate| format!("{rate}/s")));
    if load.arrivals == Arrivals::Poisson {
        map.put("arrivals", "poisson");
    }
    if let Some(burst) = load.burst {
        let every = format_duration(Duration::from_millis(burst.every_ms));
        map.put("burst", format!("{{of: {}, every: {every}}}", burst.of));
    }
    let default_bytes = if load.work.is_some() {
        (0, 0)
    } else {
        (64, 64)
    };
    if load.bytes != default_bytes {
        map.put("bytes", format_byte_range(load.bytes));
    }
    if let Some(work) = &load.work {
        let keys = work.keys.to_string();
        match work.zipf {
            Some(zipf) => map.put("keys", format!("{{count: {keys}, zipf: {zipf}}}")),
            None if work.keys != default_keys(model, plan.system.description()) => {
                map.put("keys", keys)
            }
            None => {}
        }
        if work.is_pinned || work.mix != default_mix(model, plan.system.description()) {
            let mut mix = YamlMap::default();
            for (function, weight) in &work.mix {
                mix.put(function.as_str(), weight.to_string());
            }
            map.put("mix", mix.flow());
        }
    }
    if load.work.is_some() {
        for (key, value) in load.kafka.plan_entries().chain(load.watch.plan_entries()) {
            map.put(key, value);
        }
    } else if load.mix != Mix::default() {
        let Mix {
            send,
            read,
            history,
            leave,
        } = load.mix;
        let mut mix = YamlMap::default();
        mix.put("send", send.to_string());
        for (key, weight) in [("read", read), ("history", history), ("leave", leave)] {
            if weight > 0 {
                mix.put(key, weight.to_string());
            }
        }
        map.put("mix", mix.flow());
    }
    map.flow()
}
