//! Lowers the load options and single operations of the `kafka` workload on an external system.

use paxosctl_judge::workloads::kafka;
use serde_json::Value as Json;

use super::operations::key_and_value;
use super::system_choice::SystemChoice;
use crate::plan::raw::{RawEntry, RawLoad};
use crate::plan::reader::Reader;
use crate::units;
use crate::workload::{KafkaOptions, ModelExt, OpKind, OpMix, Operation, SessionState};

/// Every poll of a subscribed consumer lists all keys.
const MAX_SUBSCRIBED_KEYS: u32 = 1_000;

/// Whether the plan runs the `kafka` workload with consumers, which Maelstrom's nodes do not have.
fn has_consumers(choice: &SystemChoice) -> bool {
    choice.workload.spec().session == SessionState::Consumer && !choice.is_maelstrom()
}

/// The kinds of operations that the plan can name.
pub(super) fn offered_functions(choice: &SystemChoice) -> &'static [OpKind] {
    if choice.is_maelstrom() {
        return choice.workload.functions();
    }
    choice.workload.spec().operations()
}

/// Parses `consumers` and `aborts`.
pub(super) fn kafka_options(
    reader: &mut Reader,
    raw: &RawLoad,
    work: Option<&OpMix>,
    choice: &SystemChoice,
) -> Option<KafkaOptions> {
    if !has_consumers(choice) {
        let given = [raw.consumers, raw.aborts].into_iter().flatten();
        for entry in given
            .filter(|_| choice.is_workload_known)
            .collect::<Vec<_>>()
        {
            let key = entry.name();
            let message =
                format!("`{key}` applies only to the kafka workload of a described system");
            reader.error(entry.key.span, message, format!("remove `{key}`"));
        }
        return Some(KafkaOptions::default());
    }
    let has = |wanted: &[OpKind]| {
        work.is_none_or(|work| work.mix.iter().any(|(kind, _)| wanted.contains(kind)))
    };
    let mut options = KafkaOptions::default();
    if let Some(entry) = raw.consumers {
        let names = [("assign", false), ("subscribe", true)];
        let (problem, help) = ("no way to bind consumers", "write assign or subscribe");
        options.subscribes = reader.one_of(entry, &names, problem, help)?;
        if !has(&[OpKind::Poll, OpKind::Txn]) {
            let (message, help) = (
                "this load never polls",
                "add polls: mix: {send: 1, poll: 1}",
            );
            reader.error(entry.key.span, message, help);
        }
        if options.subscribes && work.is_some_and(|work| work.keys > MAX_SUBSCRIBED_KEYS) {
            let message = format!("consumers subscribe to at most {MAX_SUBSCRIBED_KEYS} keys");
            let help = "use fewer keys, or consumers: assign";
            reader.error(entry.value.span, message, help);
        }
    }
    if let Some(entry) = raw.aborts {
        let share = reader.parse_scalar(entry, |text| match text.trim() {
            "0" | "0%" => Ok(0.0),
            _ => units::share(text),
        })?;
        options.abort_ppm = Some((share * f64::from(KafkaOptions::MILLION)).round() as u32);
        if !has(&[OpKind::Txn]) {
            let message = "this load has no transactions to abort";
            let help = "add transactions: mix: {send: 1, poll: 1, txn: 1}";
            reader.error(entry.key.span, message, help);
        }
    }
    Some(options)
}

/// Lowers a `send`, a `poll` or a `txn`.
pub(super) fn kafka_operation(
    reader: &mut Reader,
    function: OpKind,
    entry: RawEntry,
    choice: &SystemChoice,
) -> Option<Operation> {
    let name = function.as_str();
    if !has_consumers(choice) {
        let message = format!("Maelstrom nodes do not support a single `{name}`");
        reader.error(entry.key.span, message, "use a load");
        return None;
    }
    let (key, value) = match function {
        OpKind::Send => {
            let (key, value) = key_and_value(reader, function, entry)?;
            (Some(key), value.json())
        }
        _ => (None, entry.value.json()),
    };
    let (is_valid, help) = match function {
        OpKind::Send => (
            key.as_ref().is_some_and(Json::is_string) && !value.is_null(),
            "write a partition's name and a value other than null: send: {k0: 7}",
        ),
        OpKind::Poll => (
            kafka::is_binding(&value),
            "name the consumer's partitions: poll: {assign: [k0, k1]}, or poll: {subscribe: [k0, k1]}",
        ),
        _ => (
            kafka::is_transaction(&value),
            "write sends and polls, and optionally a final abort: txn: [[poll, {assign: [k0]}], [send, k1, 8], [abort]]",
        ),
    };
    if !is_valid {
        let message = format!("invalid `{name}` for the kafka workload");
        reader.error(entry.value.span, message, help);
        return None;
    }
    Some(Operation {
        function,
        key,
        value: Some(value),
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::plan::{Plan, PlanErrors, emit, parse};

    fn plan(workload: &str, item: &str) -> Result<Plan, PlanErrors> {
        let text = format!(
            "version: 1\ncluster: {{servers: 1}}\nsystem:\n  name: broker\n  servers: {{start: ./broker, ready: {{tcp: 7000}}}}\n  \
             clients: {{run: ./client}}\n  workloads: [{workload}]\ntraffic: [{{at: 0s, {item}}}]\n"
        );
        parse(Path::new("x.yaml"), &text)
    }

    #[test]
    fn options_and_operations_survive_emitting() {
        let mut actions = Vec::new();
        for item in [
            "for: 1s, load: {clients: 1, mix: {txn: 1}}",
            "for: 1s, load: {clients: 1, mix: {txn: 1}, aborts: 0%}",
            "for: 1s, load: {clients: 1, mix: {txn: 1}, aborts: 12.5%}",
            "for: 1s, load: {clients: 1, mix: {txn: 1}, consumers: subscribe}",
            "as: ann, send: {k0: [1, 2]}",
            "as: ann, poll: {subscribe: [k0]}",
            "as: ann, txn: [[poll, {assign: [k0]}], [send, k1, 8], [abort]]",
        ] {
            let first = plan("kafka", item).unwrap_or_else(|errors| panic!("{errors}"));
            let again = parse(Path::new("x.yaml"), &emit::yaml(&first));
            let action = again
                .unwrap_or_else(|errors| panic!("{errors}"))
                .traffic
                .remove(0)
                .what;
            assert_eq!(action, first.traffic[0].what);
            assert!(!actions.contains(&action), "{item}");
            actions.push(action);
        }
    }

    #[test]
    fn what_would_have_no_effect_is_refused() {
        for (workload, item, message) in [
            (
                "log",
                "for: 1s, load: {clients: 1, aborts: 5%}",
                "applies only to the kafka",
            ),
            ("log", "as: ann, send: {k0: 1}", "has no `send` operation"),
            (
                "kafka",
                "for: 1s, load: {clients: 1, aborts: 5%}",
                "no transactions",
            ),
            (
                "kafka",
                "for: 1s, load: {clients: 1, mix: {send: 1}, consumers: assign}",
                "never polls",
            ),
            (
                "kafka",
                "for: 1s, load: {clients: 1, consumers: group}",
                "`group` is",
            ),
            ("kafka", "as: ann, send: {k0: null}", "invalid `send`"),
            ("kafka", "as: ann, poll: k0", "invalid `poll`"),
            (
                "kafka",
                "as: ann, poll: {assign: [k0]}, sees: 1",
                "`sees` cannot be combined",
            ),
            (
                "kafka",
                "as: ann, txn: [[abort], [send, k0, 1]]",
                "invalid `txn`",
            ),
            ("kafka", "as: ann, read: k0", "has no `read` operation"),
        ] {
            let errors = plan(workload, item).expect_err(item).errors;
            assert!(
                errors.len() == 1 && errors[0].message.contains(message),
                "{item}: {errors:?}"
            );
        }
    }
}
