//! Lowers the patterns and selectors of calls, and checks them against the fault's trigger.

use crate::fault::{
    CallFault, CallPattern, CallSelector, CallStage, FaultEffect, NodeSelector, ParamValue,
    Selector,
};
use crate::plan::Fault;
use crate::plan::error::suggest_or_list;
use crate::plan::node_names::NodeNames;
use crate::plan::raw::{KeyMap, RawEntry, RawFault};
use crate::plan::reader::Reader;

pub(super) const PATTERN_KEYS: [&str; 3] = ["to", "from", "name"];

const TRIGGER_HELP: &str = "add when: {request: {to: db}} or when: {response: {to: db}}";

/// Reads the [`PATTERN_KEYS`] of a map.
pub(super) fn read_pattern(
    reader: &mut Reader,
    keys: &KeyMap,
    names: &NodeNames,
) -> Option<CallPattern> {
    let errors_before = reader.errors.count();
    let mut party = |key, noun| read_party(reader, keys.get(key)?, names, noun);
    let pattern = CallPattern {
        from: party("from", "caller"),
        to: party("to", "callee"),
        name: (reader.text(keys.get("name"))).map(|name| name.trim().to_owned()),
    };
    (reader.errors.count() == errors_before).then_some(pattern)
}

/// `None` for `any`, and after an error. A load is a callee too, since a mock that the setup starts listens on its host.
fn read_party(
    reader: &mut Reader,
    entry: RawEntry,
    names: &NodeNames,
    noun: &str,
) -> Option<String> {
    let party = names.canonical_client(reader.text(entry)?);
    let (layout, servers) = (&names.layout, names.server_names());
    let groups = layout.roles.iter().chain(&layout.groups);
    let services = layout.services.iter().map(|(_, service)| service);
    let nodes = layout.sidecars.iter().chain(&servers).chain(&names.clients);
    let own = groups.map(|group| &group.name).chain(services).chain(nodes);
    let mut known = Vec::new();
    for name in own.map(String::as_str).chain(["servers", "clients"]) {
        if !known.contains(&name) {
            known.push(name);
        }
    }
    if known.contains(&party.as_str()) {
        return Some(party);
    }
    if party != "any" {
        let help = suggest_or_list(&party, &known, &format!("{} has", names.owner()));
        reader.error(entry.value.span, format!("unknown {noun} `{party}`"), help);
    }
    None
}

/// Parses `call()`.
pub(super) fn read_held_call(reader: &mut Reader, entry: RawEntry) -> Option<Selector> {
    if entry.value.text().map(str::trim) != Some("call()") {
        let message = format!("`{}` takes only `call()`", entry.name());
        let help = "the trigger selects the call: {when: {response: {to: db}}, lose: call()}; `drop` and `delay` act on links";
        reader.error(entry.value.span, message, help);
        return None;
    }
    Some(Selector::Calls(CallSelector::Held))
}

/// Reads either `call: call()` or a pattern.
pub(super) fn read_calls(
    reader: &mut Reader,
    keys: &KeyMap,
    names: &NodeNames,
) -> Option<Selector> {
    let Some(call) = keys.get("call") else {
        let pattern = read_pattern(reader, keys, names)?;
        return Some(Selector::Calls(CallSelector::Matching(pattern)));
    };
    let others = PATTERN_KEYS.into_iter().chain(["probability"]);
    for entry in others.filter_map(|key| keys.get(key)) {
        let message = format!("`{}` cannot be combined with `call`", entry.name());
        reader.error(entry.key.span, message, "move it to the trigger");
    }
    read_held_call(reader, call)
}

pub(super) fn read_headers(reader: &mut Reader, entry: RawEntry) -> Option<ParamValue> {
    let pairs = reader.pairs(entry, "headers: {Retry-After: 1}").into_iter();
    let headers = pairs.map(|(name, value)| Some((name.into(), reader.any_text(value)?.into())));
    headers.collect::<Option<_>>().map(ParamValue::Variables)
}

/// Checks `call()`, `caller()` and `callee()` against the fault's trigger. `kind` is the entry of the fault's kind.
pub(super) fn check_call_use(reader: &mut Reader, raw: &RawFault, kind: &RawEntry, fault: &Fault) {
    let (on, span) = (&fault.spec.on, kind.value.span);
    let Some(awaited) = fault.awaited_call() else {
        let has_invalid_trigger = raw.when.is_some() && fault.when.is_none();
        if on.uses_call() && !has_invalid_trigger {
            let message = format!("`{on}` needs a trigger that holds a call");
            reader.error(span, message, TRIGGER_HELP);
        }
        return;
    };
    if on.parts().contains(&NodeSelector::Trigger) {
        let message = "`trigger()` is ambiguous for a call";
        reader.error(span, message, "write caller() or callee()");
    }
    if *on == Selector::Calls(CallSelector::Matching(CallPattern::default())) {
        let message = "`respond` does not say which calls it answers";
        let help = "write call: call() for the call that fires the trigger, or `to` or `name` for the later calls";
        reader.error(span, message, help);
    }
    let FaultEffect::Call(effect) = fault.spec.effect() else {
        return;
    };
    if let Some(every) = raw.every {
        let help = "with `times` alone, the trigger is armed again after each firing";
        let message = "`every` cannot be combined with `call()`";
        reader.error(every.key.span, message, help);
    }
    // `times` without a duration has its own error.
    if effect.is_lasting() && raw.lasts.is_none() && !fault.rearms() {
        let message = format!("`{}` needs `for`", kind.name());
        reader.error(kind.key.span, message, "add a duration: for: 2s");
    }
    if matches!(effect, CallFault::Respond(_)) && awaited.stage == CallStage::Response {
        let message = "`respond` needs the trigger `request`";
        let help =
            "to replace the callee's own response, wait for the request and add execute: true";
        reader.error(kind.key.span, message, help);
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::plan::{Fault, Plan, PlanErrors, emit, parse};

    fn plan(system: &str, faults: &str) -> Result<Plan, PlanErrors> {
        let text = format!(
            "version: 1\n{system}\ncluster: {{servers: 3}}\n\
             traffic: [{{at: 0s, for: 9s, load: {{clients: 1}}}}]\nfaults: [{faults}]\n"
        );
        parse(Path::new("x.yaml"), &text)
    }

    fn messages(system: &str, fault: &str) -> Vec<String> {
        let errors = plan(system, fault).expect_err(fault).errors;
        errors.into_iter().map(|error| error.message).collect()
    }

    #[test]
    fn faults_at_calls_survive_emitting_and_saving() {
        for fault in [
            r#"{when: {response: {from: load1, to: s2, name: "INSERT a"}, nth: 2}, lose: call()}"#,
            r#"{when: {request: {}, probability: 10%}, times: 3, for: 1s, hold: call()}"#,
            r#"{when: {request: {from: clients, to: any}, from: 1s, until: 2s}, for: 1s, silence: call()}"#,
            r#"{when: {response: {to: servers}}, times: 3, kill: caller(), restart_after: 1s}"#,
            r#"{when: {request: {to: s1}}, for: 1s, partition: "caller() | callee()"}"#,
            r#"{when: {request: {to: s1}}, respond: {call: call(), status: 504, execute: true}}"#,
            r#"{when: {request: {to: s1}}, respond: {call: call()}}"#,
            r#"{when: {request: {to: s1}}, respond: call()}"#,
            r#"{when: {request: {from: s1, to: clients}}, lose: call()}"#,
            r#"{at: 1s, respond: {to: load1}}"#,
            r#"{at: 1s, respond: {}}"#,
            r#"{at: 1s, for: 3s, respond: {to: s1, name: "POST /a*", status: 200, headers: {Retry-After: 1, A: "b=c"}, body: "{“a”: 1}", probability: 50%}}"#,
        ] {
            let plan = plan("system: etcd", fault).unwrap_or_else(|errors| panic!("{errors}"));
            assert!(plan.observes_calls(), "{fault}");
            let emitted = parse(&plan.path, &emit::yaml(&plan)).expect(fault).faults;
            let line = plan.faults[0].line;
            assert_eq!(
                Fault {
                    line,
                    ..emitted[0].clone()
                },
                plan.faults[0]
            );
            let saved = serde_json::to_string(&plan.faults).expect("JSON");
            assert_eq!(
                serde_json::from_str::<Vec<Fault>>(&saved).expect(fault),
                plan.faults
            );
        }
    }

    #[test]
    fn misused_calls_are_errors() {
        for (fault, expected) in [
            (
                "{at: 1s, lose: call()}",
                "`call()` needs a trigger that holds a call",
            ),
            (
                "{when: {acked: 1}, kill: caller()}",
                "`caller()` needs a trigger that holds a call",
            ),
            (
                "{when: {request: {}}, kill: trigger()}",
                "`trigger()` is ambiguous for a call",
            ),
            (
                "{when: {request: {}}, kill: call()}",
                "`call()` is not a node",
            ),
            (
                "{when: {request: {}}, lose: s1}",
                "`lose` takes only `call()`",
            ),
            ("{when: {request: {}}, hold: call()}", "`hold` needs `for`"),
            (
                "{when: {request: {}}, for: 1s, lose: call()}",
                "`for` cannot be combined with `lose`",
            ),
            (
                "{when: {request: {}}, every: 1s, times: 2, lose: call()}",
                "`every` cannot be combined with `call()`",
            ),
            (
                "{when: {request: {from: app}}, lose: call()}",
                "unknown caller `app`",
            ),
            (
                "{when: {request: {to: load2}}, lose: call()}",
                "unknown callee `load2`",
            ),
            (
                "{when: {response: {}}, respond: {call: call()}}",
                "`respond` needs the trigger `request`",
            ),
            (
                "{when: {request: {}}, respond: {call: call(), to: s1}}",
                "`to` cannot be combined with `call`",
            ),
            (
                "{at: 1s, respond: {headers: {a b: c}}}",
                "`a b` is not a valid header",
            ),
            (
                r#"{at: 1s, respond: {headers: {a: "b\r\nc: d"}}}"#,
                "`a` is not a valid header",
            ),
            (
                "{when: {request: {}}, respond: {status: 500}}",
                "`respond` does not say which calls it answers",
            ),
        ] {
            assert_eq!(messages("system: etcd", fault), [expected]);
        }
    }

    #[test]
    fn the_chat_has_no_calls() {
        assert_eq!(
            messages("", "{when: {request: {}}, lose: call()}"),
            [
                "`request` works only for external systems that run in isolated hosts",
                "the chat does not support `lose`"
            ]
        );
    }
}
