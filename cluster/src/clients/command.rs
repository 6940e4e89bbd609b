//! Client that runs a command for each operation: `--read 'kvctl get {key}' --write 'kvctl put {key} {value}'`.
//!
//! A template is split into words before the values are substituted, and no shell runs it, so a value is never parsed.

use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use paxosctl_engine::plan::split_words;
use paxosctl_engine::saved::record::UnmatchedAnswer;
use paxosctl_engine::system::ResponseMatchers;
use serde_json::Value;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;

use super::address::Address;
use super::answer_pointer::{PointerEvidence, PointerResult};
use super::args::CommandTemplates;
use super::caller::{CALLER_ENV, Caller};
use super::http::{placeholders, returns_value, substitute};
use super::operation::{Action, Model, Operation};
use super::protocol::Protocol;
use super::stream::{BufferedStream, MAX_RESPONSE_BYTES, OpError, excerpt};
use super::value_codec::{decode_value, encode_value};

/// Marks an error as the test's fault, because its command cannot run at all.
pub(crate) const CANNOT_START: &str = "cannot start the command: ";
/// The exit codes with which a shell reports a program that is not executable, or not found.
const NOT_STARTED_CODES: [i32; 2] = [126, 127];
/// Bytes of output that a message quotes.
const MAX_QUOTED_BYTES: usize = 300;
/// Polling interval for the exit of a command that has closed its output.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(1);

pub struct CommandClient {
    args: CommandTemplates,
    pointer_evidence: PointerEvidence,
}

struct Output {
    status: ExitStatus,
    stdout: Vec<u8>,
    stderr: Vec<u8>,
}

/// A running command. Dropping it kills all its processes, as after a timeout.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // The group keeps its id for as long as it has a process, even after its leader was reaped.
        let _ = killpg(Pid::from_raw(self.0.id().cast_signed()), Signal::SIGKILL);
        let _ = self.0.wait();
    }
}

impl Running {
    async fn output(mut self) -> io::Result<Output> {
        let stdout = read_all(self.0.stdout.take().expect("it is piped").into());
        let stderr = read_all(self.0.stderr.take().expect("it is piped").into());
        let (stdout, stderr) = tokio::try_join!(stdout, stderr)?;
        loop {
            if let Some(status) = self.0.try_wait()? {
                return Ok(Output {
                    status,
                    stdout,
                    stderr,
                });
            }
            tokio::time::sleep(EXIT_POLL_INTERVAL).await;
        }
    }
}

async fn read_all(pipe: OwnedFd) -> io::Result<Vec<u8>> {
    let mut pipe = Receiver::from_owned_fd(pipe)?.take(MAX_RESPONSE_BYTES as u64);
    let mut bytes = Vec::new();
    pipe.read_to_end(&mut bytes).await?;
    if pipe.limit() == 0 {
        return Err(io::Error::other("the command's output is too long"));
    }
    Ok(bytes)
}

fn spawn(words: &[String], caller: Option<Caller>) -> Result<Running, OpError> {
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).process_group(0);
    command.envs(caller.map(|caller| (CALLER_ENV, caller.to_string())));
    command.stdin(Stdio::null());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command.spawn().map(Running).map_err(|error| {
        let is_transient = matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::OutOfMemory)
            || error.raw_os_error() == Some(Errno::EMFILE as i32);
        let marker = if is_transient { "" } else { CANNOT_START };
        OpError::Failed(format!("{marker}{}: {error}", words[0]))
    })
}

impl CommandClient {
    /// # Errors
    /// A template is not a command.
    pub fn new(args: CommandTemplates) -> Result<CommandClient, String> {
        let templates = args.by_name().into_iter();
        for (name, text) in templates.filter_map(|(name, text)| Some((name, text?))) {
            words(text).map_err(|reason| format!("--{name}: {reason}"))?;
        }
        Ok(CommandClient {
            args,
            pointer_evidence: PointerEvidence::default(),
        })
    }

    /// Classifies a command's end by the matchers, and otherwise by its exit code.
    fn outcome(&self, name: &str, action: &Action, output: &Output) -> Result<(), OpError> {
        let printed = [output.stderr.trim_ascii(), output.stdout.trim_ascii()].join(&b'\n');
        let quoted = excerpt(printed.trim_ascii(), MAX_QUOTED_BYTES);
        let describe = |end: String| match quoted.is_empty() {
            true => end,
            false => format!("{end}: {quoted}"),
        };
        let Some(code) = output.status.code() else {
            return Err(OpError::Indeterminate(describe(output.status.to_string())));
        };
        let check = |matchers: &Option<ResponseMatchers>| {
            (matchers.as_ref()?).check_parts(name, code as u16, &printed, &output.stdout)
        };
        let exit = format!("exit {code}");
        if let Some(Ok(())) = check(&self.args.failed) {
            return Err(OpError::matched_failure(action, describe(exit)));
        }
        let reason = match (check(&self.args.ok), code) {
            (Some(Ok(())), _) | (None, 0) => return Ok(()),
            (Some(Err(lack)), 0) => format!("{exit}, but {lack}"),
            _ if NOT_STARTED_CODES.contains(&code) => format!("{CANNOT_START}{exit}"),
            _ => exit,
        };
        Err(OpError::Indeterminate(describe(reason)))
    }

    /// The value that a command printed. The elements of a collection are a JSON array, or one on each line.
    fn value(&self, action: &Action, stdout: &[u8]) -> Option<Value> {
        let (stdout, pointer) = (stdout.trim_ascii(), &self.args.answer);
        let whole = (!stdout.is_empty()).then(|| decode_value(stdout));
        if let Some(whole) = whole.as_ref().filter(|_| !pointer.is_empty()) {
            let found = whole.pointer(pointer);
            self.pointer_evidence.add(Some(match found {
                Some(_) => PointerResult::Matched,
                None => PointerResult::Unmatched(UnmatchedAnswer {
                    pointer: pointer.clone(),
                    body: excerpt(stdout, MAX_QUOTED_BYTES),
                }),
            }));
            return found.cloned();
        }
        let is_collection = matches!(action, Action::Elements | Action::Entries);
        if !is_collection || matches!(whole, Some(Value::Array(_) | Value::Null)) {
            return whole;
        }
        let lines = stdout.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
        Some(
            lines
                .filter(|line| !line.is_empty())
                .map(decode_value)
                .collect(),
        )
    }
}

fn words(template: &str) -> Result<Vec<String>, String> {
    let words = split_words(template)?;
    if words.is_empty() {
        return Err("the command is empty".into());
    }
    Ok(words)
}

impl Protocol for CommandClient {
    /// The id of the current request.
    type Connection = u64;
    const DEFAULT_PORT: u16 = 0;
    const CLOSES_IDLE_CONNECTIONS: bool = true;

    fn supports(model: Model) -> bool {
        use Model::{Counter, Log, Queue, Register, Set, UniqueIds};
        matches!(model, Register | Set | Log | Queue | Counter | UniqueIds)
    }

    async fn connect(&self, _address: &Address) -> Result<u64, String> {
        Ok(0)
    }

    async fn handshake(&self, _wire: BufferedStream, _address: &Address) -> Result<u64, OpError> {
        Ok(0)
    }

    /// Each command makes its own connection, and so is a session of its own.
    async fn is_open(&self, _id: &mut u64) -> bool {
        false
    }

    fn begin_request(&self, current: &mut u64, id: u64) {
        *current = id;
    }

    async fn perform(&self, id: &mut u64, operation: &Operation) -> Result<Option<Value>, OpError> {
        let action = &operation.action;
        let name = action.template_name(self.args.delete.is_some());
        let mut templates = self.args.by_name().into_iter();
        let template = templates.find_map(|(known, text)| text.filter(|_| known == name));
        let missing = || format!("no command is configured for this operation: set `{name}`");
        let template = template.ok_or_else(|| OpError::Rejected(missing()))?;
        let values = placeholders(operation);
        let words = words(template).map_err(OpError::Rejected)?.into_iter();
        let words = Vec::from_iter(words.map(|word| substitute(&word, &values, encode_value)));
        // An exit code alone is weak evidence of a write, so the harness also looks at the command's calls.
        let has_matcher = (self.args.ok.iter()).any(|matchers| matchers.covers(name));
        let caller = (!action.is_read_only() && !has_matcher).then_some(Caller::Write(*id));
        let output = spawn(&words, caller)?.output().await?;
        self.outcome(name, action, &output)?;
        if !returns_value(action) {
            return Ok(None);
        }
        // A failure that a matcher accepts means that there is no value, and its output is a message.
        let stdout = if output.status.success() {
            &output.stdout[..]
        } else {
            &[]
        };
        let value = self.value(action, stdout);
        match value.filter(|value| !value.is_null()) {
            None if *action == Action::Generate => {
                Err(OpError::Indeterminate("the command printed no id".into()))
            }
            value => Ok(value),
        }
    }

    fn take_pointer_result(&self) -> Option<PointerResult> {
        self.pointer_evidence.take()
    }

    async fn ready(&self, _servers: &[Address]) -> Result<(), String> {
        Err("this client does not support --ready".into())
    }
}

#[cfg(test)]
mod tests {
    use paxosctl_engine::plan::parse_http_matchers;
    use serde_json::json;

    use super::*;

    /// Performs an operation whose command is `template`, and describes the result.
    fn perform(template: &str, matchers: [&str; 2], action: Action) -> String {
        let text = || Some(template.to_owned());
        let [ok, failed] = matchers.map(|text| parse_http_matchers("ok", text).ok());
        let client = CommandClient::new(CommandTemplates {
            read: text(),
            write: text(),
            cas: text(),
            ok,
            failed,
            ..CommandTemplates::default()
        });
        let key = json!("a b; $(c) {value}");
        let (client, operation) = (client.expect("a command"), Operation { key, action });
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        match (runtime.expect("a runtime")).block_on(client.perform(&mut 0, &operation)) {
            Ok(value) => value.unwrap_or_default().to_string(),
            Err(error) => format!("{error:?}"),
        }
    }

    #[test]
    fn a_value_is_one_argument_and_output_is_a_value() {
        for (template, action, value) in [
            ("printf %s| {key}", Action::Read, None),
            (
                "printf %s, {key}",
                Action::Read,
                Some(json!("a b; $(c) {value},")),
            ),
            ("echo 5", Action::Read, Some(json!(5))),
            ("true", Action::Read, Some(Value::Null)),
            ("true", Action::Elements, Some(json!([]))),
            ("echo 5", Action::Elements, Some(json!([5]))),
            ("printf '5\\nx\\n'", Action::Entries, Some(json!([5, "x"]))),
            ("echo '[5, 6]'", Action::Elements, Some(json!([5, 6]))),
        ] {
            match value {
                Some(value) => assert_eq!(perform(template, ["", ""], action), value.to_string()),
                None => assert!(words(template).is_err(), "no shell runs {template}"),
            }
        }
    }

    #[test]
    fn an_accepted_failure_reads_an_absent_value() {
        let absent = "sh -c 'echo not found; exit 22'";
        assert_eq!(perform(absent, ["{exit: 22}", ""], Action::Read), "null");
    }

    #[test]
    fn a_failed_write_is_unknown_unless_a_matcher_says_otherwise() {
        let refused = "sh -c 'echo refused >&2; exit 3'";
        for (template, matchers, outcome) in [
            ("true", ["", ""], "null"),
            (refused, ["", ""], "Indeterminate(\"exit 3: refused"),
            (refused, ["", "{exit: 3, contains: refused}"], "Relayed"),
            (refused, ["", "{exit: 4}"], "Indeterminate"),
            (refused, ["", "{read: {exit: 3}}"], "Indeterminate"),
            (refused, ["{exit: [0, 3]}", ""], "null"),
            ("echo ERR", ["{contains: OK}", ""], "Indeterminate"),
            (
                "sh -c 'echo refused; kill -9 $$'",
                ["", "{contains: refused}"],
                "Indeterminate",
            ),
            ("/no/such/program", ["", ""], "Failed(\"cannot start"),
            (
                "sh -c /no/such/program",
                ["", ""],
                "Indeterminate(\"cannot start",
            ),
        ] {
            let found = perform(template, matchers, Action::Write(Some(json!(1))));
            assert!(
                found.starts_with(outcome),
                "{template} {matchers:?}: {found}"
            );
        }
    }
}
