//! Serializes the `faults` section.

use std::collections::BTreeMap;
use std::time::Duration;

use super::system::put_map;
use super::text::{YamlMap, list, one_or_list, quoted, scalar};
use crate::fault::{
    CallPattern, CallSelector, FaultEffect, FaultKind, FaultSpec, HealPolicy, NodeSelector,
    ParamType, ParamValue, Partition, PartitionShape, Selector, SelectorKind, SystemClass,
    format_links, ports,
};
use crate::plan::{Activity, Arming, Fault, Match, Plan, RandomFaults, Trigger, TriggerEvent};
use crate::units::{format_duration, format_duration_range, format_share};

/// Emits explicit and random faults, in the order of their source lines.
pub(super) fn items(plan: &Plan, notes: &BTreeMap<String, String>) -> String {
    let mut text = String::new();
    let mut number = 0;
    let mut add = |id: &str, item: &dyn Fn(Option<&str>) -> YamlMap| {
        number += 1;
        // An unnamed fault gets its id from its position.
        let name = (id != format!("f{number}")).then_some(id);
        text += &item(name).item(notes.get(id).map(String::as_str));
    };
    let mut random = plan.random.iter().peekable();
    for fault in &plan.faults {
        while let Some(random) = random.next_if(|random| random.line < fault.line) {
            add(&random.id, &|name| random_map(random, plan, name));
        }
        add(&fault.id, &|name| fault_map(fault, name));
    }
    for random in random {
        add(&random.id, &|name| random_map(random, plan, name));
    }
    text
}

fn fault_map(fault: &Fault, name: Option<&str>) -> YamlMap {
    let mut map = YamlMap::default();
    match &fault.when {
        None => map.put("at", format_duration(fault.at)),
        Some(when) => map.put("when", trigger_map(when, fault.at).flow()),
    }
    if let Some(every) = fault.every {
        map.put("every", format_duration(every));
    }
    if fault.every.is_some() || fault.rearms() {
        map.put("times", fault.times.to_string());
    }
    let key = match fault.spec.effect().heal_policy() {
        HealPolicy::StartsAgain => "restart_after",
        _ => "for",
    };
    let lasts = fault.lasts.map(format_duration);
    map.put_some(key, lasts.as_deref().filter(|_| key == "for"));
    map.put_some("name", name.map(scalar));
    map.put(fault.spec.kind.name, emit_spec(&fault.spec));
    map.put_some(key, lasts.filter(|_| key != "for"));
    map.put_some("restores", fault.restores.as_deref().map(scalar));
    map
}

fn trigger_map(when: &Trigger, and: Duration) -> YamlMap {
    let mut map = event_map(&when.event);
    let from = when.from.as_ref().map(|from| match from {
        Arming::Time(time) => format_duration(*time),
        Arming::Fault(fault) => scalar(fault),
    });
    map.put_some("from", from);
    map.put_some("until", when.until.map(format_duration));
    map.put_some("and", (!and.is_zero()).then(|| format_duration(and)));
    map
}

fn match_map(wanted: &Match) -> YamlMap {
    let (mut map, server) = (YamlMap::default(), wanted.server.to_string());
    let watched = |text: &str| format!("{{{server}: {}}}", quoted(text));
    match &wanted.activity {
        Activity::Prints(text) => map.put("prints", watched(text)),
        Activity::Reaches(id) => map.put("reaches", watched(id)),
        Activity::Call(call) => map.put(call.stage.key(), pattern_map(&call.pattern).flow()),
        Activity::File(file) => {
            map.put(&file.event, watched(&file.pattern.to_string()));
            map.put_some("stage", file.is_before.then_some("before"));
        }
        Activity::Failpoint(failpoint) => failpoint
            .entries(&server)
            .into_iter()
            .for_each(|(key, value)| map.put(key, value)),
    }

    map.put_some("nth", (wanted.nth > 1).then(|| wanted.nth.to_string()));
    let probability = Some(wanted.probability).filter(|share| *share < 1.0);
    map.put_some("probability", probability.map(format_share));
    map
}

fn pattern_map(pattern: &CallPattern) -> YamlMap {
    let mut map = YamlMap::default();
    map.put_some("from", pattern.from.as_deref().map(scalar));
    map.put_some("to", pattern.to.as_deref().map(scalar));
    map.put_some("name", pattern.name.as_deref().map(quoted));
    map
}

fn event_map(event: &TriggerEvent) -> YamlMap {
    let mut map = YamlMap::default();
    match event {
        TriggerEvent::Match(wanted) => return match_map(wanted),
        TriggerEvent::Acked(count) => map.put("acked", count.to_string()),
        TriggerEvent::LeaderChanged(count) => map.put("leader_changed", count.to_string()),
        TriggerEvent::Ready(server) => {
            let server = server.map(|server| server.to_string());
            map.put("ready", server.unwrap_or_else(|| "all".to_owned()));
        }
        TriggerEvent::After(fault) => map.put("after", scalar(fault)),
        TriggerEvent::Command(event) => map.put(event.key(), scalar(&event.name)),
        TriggerEvent::Prints { server, text } => {
            let mut printed = YamlMap::default();
            printed.put(&server.to_string(), quoted(text));
            map.put("prints", printed.flow());
        }
    }
    map
}

/// Emits the value of a fault's key: its selector and parameters.
fn emit_spec(spec: &FaultSpec) -> String {
    let mut map = YamlMap::default();
    let on = match &spec.on {
        Selector::Nodes(nodes) => emit_nodes(nodes),
        Selector::Links(links) => one_or_list(&format_links(links)),
        Selector::Partition(Partition::Shape(PartitionShape::Isolate(nodes))) => emit_nodes(nodes),
        Selector::Partition(partition) => scalar(&partition.to_string()),
        Selector::Calls(CallSelector::Held) => scalar(&spec.on.to_string()),
        Selector::Calls(CallSelector::Matching(pattern)) => {
            return with_params(pattern_map(pattern), spec);
        }
        Selector::Modes(modes) => {
            for mode in modes {
                map.put(&emit_nodes(&mode.servers), quoted(&mode.mode.to_string()));
            }
            return map.flow();
        }
    };
    if let FaultEffect::Step(step) = spec.effect() {
        map.put(&scalar(&step), on);
        return map.flow();
    }
    let needs_map = matches!(spec.kind.target, SelectorKind::Links | SelectorKind::Calls);
    if spec.non_default_params().next().is_none() && !needs_map {
        return on;
    }
    map.put(spec.kind.target_key(), on);
    with_params(map, spec)
}

/// Emits the map of a fault's selector, followed by its parameters.
fn with_params(mut map: YamlMap, spec: &FaultSpec) -> String {
    for (key, value) in spec.non_default_params() {
        match value {
            ParamValue::Variables(env) => {
                let env = env.iter().map(|(name, text)| (name, quoted(text)));
                put_map(&mut map, key.name, env);
            }
            ParamValue::Word(word) if matches!(key.takes, ParamType::Flag) => {
                map.put(key.name, *word)
            }
            value => map.put(key.name, one_or_list(&value.texts())),
        }
    }
    map.flow()
}

fn emit_nodes(nodes: &NodeSelector) -> String {
    scalar(&nodes.to_string())
}

pub(super) fn name_in<T: PartialEq>(
    names: &[(&'static str, T)],
    wanted: T,
) -> Option<&'static str> {
    let found = names.iter().find(|(_, known)| *known == wanted);
    found.map(|(name, _)| *name)
}

fn random_map(random: &RandomFaults, plan: &Plan, name: Option<&str>) -> YamlMap {
    let mut inner = YamlMap::default();
    let kinds: Vec<&FaultKind> = random.pick.iter().map(|(kind, _)| *kind).collect();
    let is_chat = plan.system.classes().contains(&SystemClass::TheChat);
    let servers = plan.layout().equivalent_size(plan.cluster.servers);
    let defaults = FaultKind::random_defaults(is_chat, servers, random.spare_majority);
    if kinds != defaults {
        let names: Vec<&str> = kinds.iter().map(|kind| kind.name).collect();
        inner.put("pick", list(&names));
    }
    let mut weights = YamlMap::default();
    for (kind, weight) in random.pick.iter().filter(|(_, weight)| *weight != 1) {
        weights.put(kind.name, weight.to_string());
    }
    if !weights.is_empty() {
        inner.put("weights", weights.flow());
    }
    inner.put("every", format_duration_range(random.every));
    if random.each_lasts != RandomFaults::default_duration(random.every) {
        inner.put("lasts", format_duration_range(random.each_lasts));
    }
    if !random.spare_majority {
        inner.put("spare", "none");
    }
    if !random.ports.is_empty() {
        inner.put("port", one_or_list(&ports::value(&random.ports).texts()));
    }
    if random.swarm {
        inner.put("swarm", "true");
    }
    let mut map = YamlMap::default();
    map.put("at", format_duration(random.at));
    map.put("for", format_duration(random.lasts));
    map.put_some("name", name.map(scalar));
    map.put("random", inner.flow());
    map
}
