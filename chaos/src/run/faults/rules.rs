//! Translates a link fault into the nodes' link rules.

use paxosctl_faults::link::{LinkFault, Rule, Side};

use crate::fault::{FaultEffect, FaultSpec, ParamValue};
use crate::name;
use crate::schedule::ResolvedTarget;

/// Builds the link rules of the fault named `fault`. A cut applies at both ends unless the plan names a side, so that
/// it takes effect at once, even while one end cannot load its rules. Other faults apply at one end only.
pub fn rules(fault: &str, spec: &FaultSpec, resolved: &ResolvedTarget) -> Vec<Rule> {
    let links = match resolved {
        ResolvedTarget::Nodes(_) => return Vec::new(),
        ResolvedTarget::Modes(modes) => {
            let of_each = modes.iter();
            return of_each
                .flat_map(|(server, mode)| mode.rules(fault, server))
                .collect();
        }
        ResolvedTarget::Links(links) => links,
    };
    let FaultEffect::Links(link_fault) = spec.effect() else {
        return Vec::new();
    };
    let (kinds, types) = match spec.params.get("kinds") {
        Some(ParamValue::Kinds(kinds)) => (kinds.clone(), Vec::new()),
        Some(ParamValue::Types(types)) => (Vec::new(), types.clone()),
        _ => (Vec::new(), Vec::new()),
    };
    let probability = spec.params.share("probability");
    let side: Option<Side> = spec.params.variant("side");
    let sides = match side {
        Some(side) => vec![side],
        None if link_fault == LinkFault::Drop && probability >= 1.0 => {
            vec![Side::Send, Side::Receive]
        }
        None => vec![Side::Send],
    };
    let mut rules = Vec::new();
    for (from, to) in links {
        for side in &sides {
            rules.push(Rule {
                id: fault.to_owned(),
                from: from.clone(),
                to: to.clone(),
                kinds: kinds.clone(),
                types: types.clone(),
                ports: spec.ports(),
                on: *side,
                probability,
                what: link_fault,
            });
        }
    }
    rules
}

/// Names of the links that the rules affect, without duplicates. A rule for all links of a node yields the node's name.
pub(super) fn target_names(rules: &[Rule]) -> Vec<String> {
    let mut names = Vec::new();
    for rule in rules {
        let name = match (rule.from.as_str(), rule.to.as_str()) {
            ("*", node) | (node, "*") => node.to_owned(),
            (from, to) => name::link(from, to),
        };
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}
