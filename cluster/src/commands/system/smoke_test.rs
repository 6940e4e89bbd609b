//! `system check --try`: a smoke test of a system description. Starts the system, runs each operation, kills and
//! restarts a server, and reports each step.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use paxosctl_engine::name::server_of;
use paxosctl_engine::saved::result::Outcome as CheckOutcome;
use paxosctl_engine::system::{Description, ProtocolSpec};
use paxosctl_engine::workload::{Model, ModelExt, OpKind, Outcome, SessionState, SmokeOp};
use paxosctl_text::{count, message, sanitize};

use super::hints::hint;
use super::smoke_response::{Problem, check_response};
use super::try_commands;
use crate::backend::external::{SmokeCluster, StartError, malformed_log, still_waiting};
use crate::clients::login;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::print;

/// Servers that are not ready after this time are reported, but may take longer.
const SLOW_START_NOTICE: Duration = Duration::from_secs(5);
/// Time allowed for a system to respond to a read-only operation, after its servers report ready or one of them was
/// killed.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Delay between retries.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// If the first response takes longer, the readiness probe succeeded too early.
const MAX_FIRST_RESPONSE: Duration = Duration::from_secs(1);
/// Lines of each server's output that are quoted after a failed operation.
const SERVER_LINES: usize = 4;
const ANSWER_HELP: &str = "set `answer` to the JSON pointer of the value in that response, such as /node/value; a pointer has no wildcards";

/// Reason that the smoke test cannot continue.
enum Abort {
    /// The system does not start.
    Start(StartError),
    Failed(Failure),
}

impl From<StartError> for Abort {
    fn from(error: StartError) -> Abort {
        Abort::Start(error)
    }
}

impl From<Failure> for Abort {
    fn from(failure: Failure) -> Abort {
        Abort::Failed(failure)
    }
}

/// Smoke-tests a description and reports what works.
///
/// # Errors
/// A step failed, or the test could not run.
pub fn attempt(description: &Description) -> Result<Exit, Failure> {
    let interrupt = Interrupt::install()?;
    let dir = tempfile::Builder::new().prefix("paxosctl-try-").tempdir();
    let dir = dir.map_err(|error| Failure::file("make", &std::env::temp_dir(), error))?;
    let trial = SmokeCluster::from_description(description, dir.path(), interrupt.clone())?;
    let mut test = SmokeTest {
        description,
        trial,
        begun: Instant::now(),
        connected: None,
        wrong: 0,
    };
    let commands_dir = dir.path().join("commands");
    match (test.execute()).and_then(|()| test.commands(&commands_dir, &interrupt)) {
        Ok(()) => {}
        Err(Abort::Failed(failure)) => return Err(failure),
        Err(Abort::Start(error @ (StartError::Interrupted { .. } | StartError::Refused(_)))) => {
            return Err(error.into());
        }
        Err(Abort::Start(error)) => {
            let text = error.to_string();
            test.wrong(&text, hint(description, &text).as_deref())?;
        }
    }
    let name = sanitize(&description.name);
    if test.wrong == 0 {
        let has_clients = !description.client.0.is_empty();
        if has_clients && description.operator.digest.is_none() && test.trial.servers().len() > 1 {
            test.step("note: without `digest`, runs do not compare the replicas' states")?;
        }
        test.step(&format!("`{name}` works"))?;
        return Ok(Exit::Success);
    }
    let mut reason = format!("`{name}` failed the smoke test");
    if test.trial.remove_data() {
        let dir = dir.keep();
        reason += &format!("; the logs of its nodes are in {}", dir.display());
    }
    Err(Failure::Cluster(reason))
}

struct SmokeTest<'a> {
    description: &'a Description,
    trial: SmokeCluster,
    begun: Instant,
    /// The workload of the most recently started client.
    connected: Option<Model>,
    /// Number of problems found.
    wrong: usize,
}

impl SmokeTest<'_> {
    fn execute(&mut self) -> Result<(), Abort> {
        let servers = self.trial.servers();
        let layout = self.description.layout(servers.len() as u16);
        let commands = layout.roles.iter().filter_map(|role| {
            let first = role.servers.first()?;
            let command = message(&self.trial.command(first));
            Some(match layout.label(first) {
                Some(label) => format!("{first} ({label}) is\n{command}"),
                None => format!("{first} is\n{command}"),
            })
        });
        let commands = commands.collect::<Vec<_>>().join("\n");
        self.step(&format!(
            "starting {}; {commands}",
            count(servers.len() as u64, "server")
        ))?;
        let begun = self.begun;
        self.trial.start_servers(SLOW_START_NOTICE, |late| {
            // Ignore errors: the next step notices a closed stdout.
            let _ = print_step(begun, &still_waiting(late, usize::MAX));
        })?;
        self.step("all servers are ready")?;
        let working = self.workloads()?;
        let leader = self.trial.find_leader()?;
        if let Some(leader) = &leader {
            self.step(&format!("{leader} leads"))?;
        }
        for (group, leader) in self.trial.find_group_leaders()? {
            self.step(&format!("{leader} leads {group}"))?;
        }
        if working.is_empty() {
            return Ok(());
        }
        self.restart(&working, leader.as_deref())?;
        if self
            .description
            .operator
            .digest
            .as_ref()
            .is_some_and(|it| !it.is_built_in())
        {
            self.step("`digest` was not tried; `run` and `explore` compare the replicas with it")?;
        }
        self.report_exits()
    }

    /// Runs the description's own commands on new servers.
    fn commands(&mut self, dir: &Path, interrupt: &Interrupt) -> Result<(), Abort> {
        if self.description.commands.is_empty() || self.wrong > 0 {
            return Ok(());
        }
        self.trial.kill_servers();
        self.step("running the commands on new servers, for 2 s without faults")?;
        for check in try_commands::run(self.description, dir, interrupt)? {
            let violation = check.violations.first().map(|first| &first.message);
            let text = format!(
                "{}: {}",
                check.property,
                violation.unwrap_or(&check.evidence)
            );
            match check.outcome {
                CheckOutcome::Holds | CheckOutcome::NotJudged => self.step(&text)?,
                CheckOutcome::Violated | CheckOutcome::Inconclusive => self.wrong(&text, None)?,
            }
        }
        Ok(())
    }

    /// Reports servers that exited unexpectedly, which is a problem even if the others serve every request.
    fn report_exits(&mut self) -> Result<(), Abort> {
        let servers = self.trial.servers();
        for exit in std::mem::take(&mut self.trial.died) {
            if servers.iter().any(|name| name == server_of(&exit.node)) {
                let (node, status) = (&exit.node, &exit.status);
                let stderr = quote_output(&exit.last_lines);
                self.wrong(
                    &format!("{node} exited unexpectedly ({status}){stderr}"),
                    None,
                )?;
            }
        }
        Ok(())
    }

    /// Runs every operation once. Returns the workloads that work.
    fn workloads(&mut self) -> Result<Vec<Model>, Abort> {
        if self.description.lacks_traffic() {
            return Ok(Vec::new());
        }
        // A description that lists no workloads may support any of them.
        let is_unrestricted = self.description.workloads.starts_with(&Model::ALL);
        let mut working = Vec::new();
        let mut failed: Vec<(Model, Problem)> = Vec::new();
        let models = self.description.workloads.iter().copied();
        for model in models.filter(|model| !model.spec().runs_commands) {
            let timeout = match working.is_empty() && failed.is_empty() {
                true => RESPONSE_TIMEOUT,
                false if model.spec().session == SessionState::Consumer => RESPONSE_TIMEOUT,
                false if is_unrestricted => Duration::ZERO,
                false => MAX_FIRST_RESPONSE,
            };
            match self.workload(model, timeout) {
                Ok(None) => working.push(model),
                Ok(Some(problem)) => failed.push((model, problem)),
                // The client does not support this workload.
                Err(Abort::Start(error @ StartError::NotReady { .. })) if !working.is_empty() => {
                    let message = error.to_string();
                    failed.push((
                        model,
                        Problem {
                            message,
                            help: None,
                        },
                    ));
                }
                Err(abort) => return Err(abort),
            }
        }
        if !is_unrestricted {
            for (_, problem) in &failed {
                self.wrong(&problem.message, problem.help.as_deref())?;
            }
        } else if working.is_empty() {
            let (_, problem) = &failed[0];
            self.wrong(&problem.message, problem.help.as_deref())?;
        } else if !failed.is_empty() {
            let list = |models: &mut dyn Iterator<Item = Model>| {
                models.map(Model::as_str).collect::<Vec<_>>().join(", ")
            };
            let unsupported = list(&mut failed.iter().map(|(model, _)| *model));
            let supported = list(&mut working.iter().copied());
            self.step(&format!(
                "the client does not support {unsupported}; list the others in the description: workloads: [{supported}]"
            ))?;
        }
        Ok(working)
    }

    /// Runs every operation of a workload once. Returns the first problem.
    fn workload(&mut self, model: Model, timeout: Duration) -> Result<Option<Problem>, Abort> {
        self.connected = Some(model);
        self.trial.start_client(model)?;
        let mut without_cas = false;
        let started = Instant::now();
        let mut slowest = Duration::ZERO;
        for (index, op) in (model.spec().smoke_test)().steps.iter().enumerate() {
            let begun = Instant::now();
            let (response, checked) = self.invoke(op, timeout)?;
            if index == 0 && started.elapsed() > MAX_FIRST_RESPONSE && checked.is_ok() {
                self.step(&format!(
                    "the first response took {:.1}s: `ready` succeeds too early, so the first operations of a plan may \
                     fail",
                    started.elapsed().as_secs_f64()
                ))?;
            } else {
                slowest = slowest.max(begun.elapsed());
            }
            let Err(mut problem) = checked else { continue };
            if op.operation.function == OpKind::Cas && response == Outcome::Fail {
                without_cas = true;
                continue;
            }
            if response == Outcome::Ok
                && let Some(unmatched) = self.trial.unmatched_answer()
            {
                problem.message += &format!(": {unmatched}");
                problem.help = Some(ANSWER_HELP.to_owned());
            }
            return Ok(Some(self.with_context(model, op, response, problem)));
        }
        let functions = model.functions().iter();
        let functions = functions.filter(|f| !(without_cas && **f == OpKind::Cas));
        let functions: Vec<&str> = functions.map(|f| f.as_str()).collect();
        self.step(&format!(
            "{}: {} returned the expected results within {} ms",
            model.as_str(),
            functions.join(" and "),
            slowest.as_millis().max(1)
        ))?;
        if without_cas {
            self.step("cas is not supported; leave it out of loads: mix: {read: 1, write: 1}")?;
        }
        Ok(None)
    }

    /// Invokes an operation and checks the response. A read-only operation is retried until the timeout.
    fn invoke(
        &mut self,
        op: &SmokeOp,
        timeout: Duration,
    ) -> Result<(Outcome, Result<(), Problem>), Abort> {
        let mut operation = op.operation.clone();
        // Plans give a sharded system keys. Each workload gets its own, since Kafka stores all of them in one way.
        if let Some(model) = self.connected
            && model.is_collection()
            && self.description.is_sharded()
        {
            operation.key = Some(model.as_str().into());
        }
        let begun = Instant::now();
        loop {
            let response = self.trial.perform(operation.clone())?;
            let checked = check_response(op, &response);
            // If reads may be stale, a later read can return the right value.
            let may_change = response.outcome != Outcome::Ok
                || op.awaits_record()
                || self.description.claims.allows_stale_reads();
            let is_refused = response.error.as_deref().is_some_and(login::is_refusal);
            let is_final = checked.is_ok() || is_refused || !may_change || self.is_malformed();
            if is_final || !op.is_repeatable() || begun.elapsed() > timeout {
                return Ok((response.outcome, checked));
            }
            thread::sleep(RETRY_INTERVAL);
        }
    }

    /// Whether the client printed something that is not a valid response.
    fn is_malformed(&self) -> bool {
        let stderr = self.trial.client_stderr();
        stderr.iter().any(|line| malformed_log::is_entry(line))
    }

    /// Adds the operation and the client's stderr to a problem, and the servers' output if they may have caused an error.
    fn with_context(
        &self,
        model: Model,
        op: &SmokeOp,
        outcome: Outcome,
        problem: Problem,
    ) -> Problem {
        let mut message = format!(
            "{}: `{}`: {}",
            model.as_str(),
            op.operation,
            problem.message
        );
        let stderr = self.trial.client_stderr();
        let protocol = ProtocolSpec::from_command(&self.description.client);
        let runs_commands = protocol.is_some_and(|protocol| protocol.runs_commands());
        let mut help = match self.is_malformed() {
            true => Some(
                "stdout is only for responses, one JSON object per line: \
                 {\"id\":7,\"type\":\"ok\"}; write everything else to stderr"
                    .to_owned(),
            ),
            false if runs_commands => Some(
                "a command succeeds if it exits with 0; if its program reports errors, mismatches or absent keys in another way, \
                 set the matchers `ok` and `failed`"
                    .to_owned(),
            ),
            false => (problem.help).or_else(|| hint(self.description, &stderr.join("\n"))),
        };
        message += &quote_output(&stderr);
        if outcome != Outcome::Ok && !self.is_malformed() {
            for (server, lines) in self.trial.output_by_server() {
                let last = &lines[lines.len().saturating_sub(SERVER_LINES)..];
                if !last.is_empty() {
                    message += &format!("\nlast output of {server}:{}", quote_output(last));
                }
            }
            help.get_or_insert_with(|| {
                "if the servers were still starting or electing a leader, make `ready` or `once_ready` wait for that".into()
            });
        }
        Problem { message, help }
    }

    /// Kills and restarts a server, and checks that the data survived.
    fn restart(&mut self, working: &[Model], leader: Option<&str>) -> Result<(), Abort> {
        let server = self.trial.pick_victim(leader);
        if let Err(reason) = self.trial.kill(&server) {
            self.wrong(&format!("{server} cannot be killed: {reason}"), None)?;
            return Ok(());
        }
        self.step(&format!("{server} was killed with SIGKILL"))?;
        self.report_exits()?;
        if let Err(reason) = self.trial.restart(&server) {
            let died = self.trial.died.drain(..);
            let lines: Vec<String> = died.flat_map(|exit| exit.last_lines).collect();
            self.wrong(
                &format!("{server} did not restart: {reason}{}", quote_output(&lines)),
                Some(
                    "a restart runs `start` again on the existing data; if it needs another command, write it as `restart` \
                     beside `start`",
                ),
            )?;
            return Ok(());
        }
        self.step(&format!("{server} restarted and is ready"))?;
        // Reuse the last workload's client if that workload works, to test that it reconnects.
        for (index, model) in working.iter().rev().enumerate() {
            if index > 0 || self.connected != Some(*model) {
                self.connected = Some(*model);
                self.trial.start_client(*model)?;
            }
            let test = (model.spec().smoke_test)();
            if let Some(operation) = test.reconnect {
                let begun = Instant::now();
                while self.trial.perform(operation.clone())?.outcome != Outcome::Ok
                    && begun.elapsed() < RESPONSE_TIMEOUT
                {
                    thread::sleep(RETRY_INTERVAL);
                }
            }
            let op = test.final_op;
            let (response, checked) = self.invoke(&op, RESPONSE_TIMEOUT)?;
            let Err(problem) = checked else { continue };
            let mut problem = self.with_context(*model, &op, response, problem);
            problem.message = format!("after the restart, {}", problem.message);
            if response != Outcome::Ok && index == 0 {
                problem.help = Some("a client must reconnect after its connection breaks".into());
            }
            self.wrong(&problem.message, problem.help.as_deref())?;
        }
        if self.wrong == 0 {
            self.step("the written data survived the restart")?;
        }
        Ok(())
    }

    fn step(&self, text: &str) -> Result<(), Failure> {
        print_step(self.begun, text)
    }

    fn wrong(&mut self, text: &str, help: Option<&str>) -> Result<(), Failure> {
        self.wrong += 1;
        let help = help.map_or(String::new(), |help| format!("\n= help: {help}"));
        self.step(&format!("problem: {text}{help}"))
    }
}

/// Formats program output as quoted lines below a message.
fn quote_output(lines: &[String]) -> String {
    let lines = lines.iter();
    lines
        .map(|line| format!("\n  | {}", message(line)))
        .collect()
}

/// Prints a line with the elapsed time. Continuation lines are indented.
fn print_step(begun: Instant, text: &str) -> Result<(), Failure> {
    let elapsed = begun.elapsed().as_secs_f64();
    let text = text.replace('\n', "\n         ");
    print(&format!("{elapsed:6.1}s  {text}\n"))
}
