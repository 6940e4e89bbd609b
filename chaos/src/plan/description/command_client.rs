//! Lowers what is specific to `speaks: command`: its templates, and the workloads that they allow.

use super::commands::read_command;
use super::placeholders::PlaceholderScope;
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;
use crate::plan::shell::single_quoted;
use crate::system::{Description, ProtocolSpec};
use crate::workload::{Model, ModelExt, OpKind};

/// The placeholders that the client fills for each operation.
const OPERANDS: [&str; 4] = ["{key}", "{value}", "{from}", "{to}"];
/// The largest value that a search writes. Linux limits one argument to 128 KiB.
const MAX_VALUE_BYTES: u32 = 32 << 10;

/// Parses the command for an operation. Returns it with each word quoted, so that the client splits it in the same
/// way once the description's placeholders are expanded.
pub(super) fn operation_command(
    reader: &mut Reader,
    entry: RawEntry,
    known: &PlaceholderScope,
) -> Option<String> {
    let mut known = known.clone();
    (known.lists).extend(OPERANDS.map(|operand| operand.replace(['{', '}'], "")));
    let mut command = read_command(reader, entry, &known)?;
    let script = command.shell_script().map_or("", |(script, _)| script);
    let is_in_script = |operand: &&str| {
        let mut found = script.match_indices(operand);
        found.any(|(index, _)| !script[..index].ends_with('$'))
    };
    if let Some(operand) = OPERANDS.into_iter().find(is_in_script) {
        let message = format!("a shell would parse the text of `{operand}`");
        let help = format!("pass it as an argument: sh -c './cli \"$1\"' sh {operand}");
        reader.error(entry.value.span, message, help);
    }
    let operands: &[&str] = match entry.name() {
        "write" | "add" | "remove" | "append" | "enqueue" => &["{value}"],
        "cas" => &["{from}", "{to}"],
        _ => &[],
    };
    let is_absent = |operand: &&&str| command.0.iter().all(|word| !word.contains(**operand));
    if let Some(operand) = operands.iter().find(is_absent) {
        let message = format!("the command does not use `{operand}`");
        let help = "without it, the system does not get the value that the history records";
        reader.error(entry.value.span, message, help);
    }
    if command.in_image().is_some() {
        let message = "`exec` needs an image, and this command has none";
        let help = "the client runs outside the servers: use a program of this machine";
        reader.error(entry.value.span, message, help);
    }
    // The marker resolves a relative path, and makes the program a required one.
    let program = command.0.first_mut()?;
    if !program.contains(['{', '}']) {
        *program = format!("{{program:{program}}}");
    }
    Some(Vec::from_iter(command.0.iter().map(|word| single_quoted(word))).join(" "))
}

/// Limits a system with this client to what its commands can do.
pub(super) fn limit_to_commands(
    reader: &mut Reader,
    clients: RawEntry,
    description: &mut Description,
) {
    let client = &description.client;
    let Some(protocol) = ProtocolSpec::from_command(client).filter(|it| it.runs_commands()) else {
        return;
    };
    let is_unlisted = description.workloads.starts_with(&Model::ALL);
    if is_unlisted {
        description.workloads.push(Model::UniqueIds);
    }
    description.workloads.retain(|model| {
        let is_needed = |kind: &&OpKind| **kind != OpKind::Cas;
        let mut needed = model.functions().iter().filter(is_needed);
        // A counter has the operations of a set.
        let is_guess = is_unlisted && *model == Model::Counter;
        model.spec().runs_commands
            || (protocol.supports(*model)
                && !is_guess
                && needed.all(|kind| client.supports_op(*kind)))
    });
    if description.workloads.is_empty() {
        let message = "the client has the commands of none of the system's workloads";
        let help = "a register needs `read` and `write`, a set or a counter `read` and `add`, a log `read` and \
                    `append`, a queue `enqueue` and `dequeue`, and unique-ids `generate`; see also `workloads`";
        reader.error(clients.key.span, message, help);
        description.workloads.push(Model::default());
    }
    let bytes = &mut description.supports.bytes;
    *bytes = bytes.map(|bytes| bytes.min(MAX_VALUE_BYTES));
}

#[cfg(test)]
mod tests {
    use crate::plan::parse_description;
    use crate::system::ClientRoute;

    use super::*;

    fn with_client(keys: &str) -> Result<Description, String> {
        let text = format!("version: 1\nuse: etcd\nclients: {{speaks: command, {keys}}}");
        parse_description("/kv.yaml".as_ref(), &text).map_err(|errors| errors.to_string())
    }

    #[test]
    fn the_commands_decide_the_workloads_and_the_route() {
        let servers = ["s1".to_owned()];
        let own = with_client("read: 'cli -h {server.ip} get {key}', add: 'cli --model {value}'");
        let own = own.expect("it is valid");
        assert_eq!(own.workloads, [Model::Set]);
        assert_eq!(own.client_route(&servers), ClientRoute::Assigned);
        assert!(own.needs.iter().any(|need| need.program == "cli"));
        let any = with_client("read: 'cli {servers:1}', write: 'cli {servers:1} {value}'");
        assert_eq!(
            any.expect("it is valid").client_route(&servers),
            ClientRoute::Any
        );
    }

    #[test]
    fn mistakes_are_rejected() {
        for (keys, message) in [
            (
                "read: r, write: \"sh -c 'cli {value}'\"",
                "a shell would parse",
            ),
            ("read: r, write: 'cli {vaule}'", "did you mean {value}?"),
            ("read: r, write: 'a | b'", "sh -c"),
            ("read: r, write: 'cli {val}'", "does not use `{value}`"),
            ("read: r", "none of the system's workloads"),
            (
                "read: r, write: w, talk_to: leader",
                "unknown key `talk_to`",
            ),
            ("read: r, write: w, port: 1", "unknown key `port`"),
            (
                "read: r, write: w, failed: {status: 500}",
                "has no HTTP status",
            ),
            (
                "read: r, write: w}\nleader: {speaks: command",
                "only a client",
            ),
        ] {
            let errors = with_client(keys).expect_err(keys);
            assert!(errors.contains(message), "{keys}: {errors}");
        }
    }
}
