//! A scripted driver, which writes each request into a trace.
//!
//! The cluster has the servers s1 to s3, and process N of each client uses the server N + 1. Time advances in steps of 100 ms.
//! An answer takes one step, and an error nine, so that a failing operation is retried once a second.

use std::time::Duration;

use serde_json::Value as Json;

use super::super::*;
use crate::plan::{TrafficAction, parse};
use crate::saved::record::{Answers, RollCall, StuckClient};
use crate::system::Layout;
use crate::workload::Outcome;

const TIME_STEP: Duration = Duration::from_millis(100);
const ERROR_LATENCY: Duration = Duration::from_millis(900);
/// No script takes this long.
const MAX_TIME: Duration = Duration::from_secs(60);

/// A client command that is told its server, and one that chooses among all.
pub const PINNED: &str = "client {server:1}";
pub const ROAMING: &str = "client {servers:1}";

#[derive(Clone)]
pub enum Response {
    Ok(Json),
    Refused,
    Error,
    Silence,
}

pub const OK: Response = Response::Ok(Json::Null);

/// An operation that the cluster has received.
pub struct Sent {
    id: u64,
    pub client: String,
    pub process: usize,
    pub server: String,
    pub operation: Operation,
    /// The time since the trace began.
    pub at_ms: u128,
}

type Responder<'a> = &'a dyn Fn(&Sent) -> Response;

pub fn healthy(_: &Sent) -> Response {
    OK
}

/// Answers every operation, except that those which `is_broken` end in errors.
pub fn errors_if(is_broken: impl Fn(&Sent) -> bool) -> impl Fn(&Sent) -> Response {
    move |sent| if is_broken(sent) { Response::Error } else { OK }
}

pub struct Script {
    pub closing: Closing,
    pub servers: Vec<ServerState>,
    pub clients: Vec<ClientState>,
    pub stuck: Vec<StuckClient>,
    /// The time limit of each stage.
    pub limit: Duration,
    plan: Plan,
    layout: Layout,
    lanes: usize,
    probe: Option<ClientState>,
    reader_server: String,
    resumed: Option<String>,
    now: Duration,
    last_id: u64,
    /// The operations in flight, with the times and contents of their responses.
    open: Vec<(Duration, Sent, Response)>,
    trace: Vec<String>,
    trace_began: Duration,
    has_read_all: bool,
}

impl Script {
    /// A cluster before the run, with the loads `load1` and `load2`. `rest` are further lines of the plan.
    pub fn new(workload: &str, client: &str, rest: &str) -> Script {
        let load = "{at: 0s, for: 5s, load: {clients: 3}}";
        let text = format!(
            "version: 1\nsystem: {{name: kv, servers: {{start: kv, ready: {{tcp: 1}}}}, clients: {{run: '{client}'}}, workloads: [{workload}]}}\n\
             workload: {workload}\ncluster: {{servers: 3}}\ntraffic: [{load}, {load}]\nsettle: 1s\n{rest}"
        );
        let plan = parse("plan.yaml".as_ref(), &text).unwrap_or_else(|errors| panic!("{errors}"));
        let lanes = match client {
            PINNED => plan.servers().into_iter().map(Some).collect(),
            _ => vec![None],
        };
        let servers = plan.servers().into_iter().map(|name| ServerState {
            name,
            is_up: true,
            is_paused: false,
            is_absent: false,
            needs_operator: false,
            has_disk_error: false,
        });
        let now = Duration::from_secs(1000);
        let load = |name| ClientState {
            has_load: true,
            ..ready_client(name, 3, 1, now)
        };
        Script {
            lanes: lanes.len(),
            closing: Closing::new(&plan, plan.system.description().expect("inline"), lanes),
            servers: servers.collect(),
            clients: vec![load("load1"), load("load2")],
            stuck: Vec::new(),
            limit: Duration::from_secs(3),
            layout: plan.layout(),
            plan,
            probe: None,
            reader_server: String::new(),
            resumed: None,
            now,
            last_id: 0,
            open: Vec::new(),
            trace: Vec::new(),
            trace_began: now,
            has_read_all: false,
        }
    }

    /// A run with a fault in its plan, whose first roll call all servers have answered.
    pub fn started(workload: &str, client: &str, rest: &str) -> Script {
        let rest = format!("faults: [{{at: 1s, for: 1s, pause: s1}}]\n{rest}");
        let mut script = Script::new(workload, client, &rest);
        script.start(&healthy);
        script
    }

    /// Performs the startup, and begins the run and its loads.
    pub fn start(&mut self, respond: Responder) -> String {
        let trace = self.stage(ClosingStage::Startup, respond);
        self.closing.begin_run(self.now);
        for traffic in &self.plan.traffic {
            if let TrafficAction::Load { name, load } = &traffic.what {
                self.closing.on_load(name, load);
            }
        }
        trace
    }

    /// Plays the plan's operations. Each is `fault`, or `CLIENT/PROCESS FUNCTION KEY RESULT` with the result `ok`, `refused`, `error` or a JSON value.
    pub fn traffic(&mut self, operations: &str) {
        for text in operations.split(", ") {
            let [sender, function, key, result] = text.split(' ').collect::<Vec<_>>()[..] else {
                assert_eq!(text, "fault");
                self.closing.on_fault(self.now);
                continue;
            };
            let (client, process) = sender.split_once('/').expect("a process");
            let operation = Operation {
                function: serde_json::from_value(function.into()).expect("a function"),
                key: Some(key.into()),
                value: None,
            };
            let response = match result {
                "ok" => OK,
                "refused" => Response::Refused,
                "error" => Response::Error,
                value => Response::Ok(value.parse().expect("JSON")),
            };
            self.play(
                client,
                process.parse().expect("a number"),
                operation,
                response,
            );
        }
    }

    /// Plays one operation of the plan.
    pub fn play(&mut self, client: &str, process: usize, operation: Operation, response: Response) {
        self.closing.on_invocation(&operation);
        let sent = self.receive(0, client, process, operation);
        self.complete(sent, response);
    }

    /// Performs a stage, and returns its trace.
    pub fn stage(&mut self, stage: ClosingStage, respond: Responder) -> String {
        loop {
            let is_late = self.now >= self.trace_began + self.limit;
            if let StageStatus::Over { .. } = self.call(respond, |closing, input| {
                closing.advance(stage, is_late, input)
            }) {
                return self.end_trace();
            }
            self.step(respond);
        }
    }

    /// Performs a round of final reads, with one read of this kind for each key.
    pub fn final_reads(
        &mut self,
        function: OpKind,
        keys: &[&str],
        value: Option<Json>,
        respond: Responder,
    ) -> String {
        let reads = keys.iter().map(|key| Operation {
            function,
            key: Some((*key).into()),
            value: value.clone(),
        });
        self.call(respond, |closing, input| {
            closing.begin_final_reads(&reads.collect(), input)
        });
        while !self.has_read_all {
            self.step(respond);
        }
        self.end_trace()
    }

    /// Lets time pass outside any stage.
    pub fn wait(&mut self, milliseconds: u64, respond: Responder) -> String {
        let until = self.now + Duration::from_millis(milliseconds);
        while self.now < until {
            self.step(respond);
        }
        self.end_trace()
    }

    fn end_trace(&mut self) -> String {
        self.log("over".into());
        self.trace_began = self.now;
        std::mem::take(&mut self.trace).join("\n")
    }

    fn step(&mut self, respond: Responder) {
        self.now += TIME_STEP;
        assert!(self.now < self.trace_began + MAX_TIME, "{:#?}", self.trace);
        let now = self.now;
        for (_, sent, response) in Vec::from_iter(self.open.extract_if(.., |(due, ..)| *due <= now))
        {
            self.complete(sent, response);
        }
        // A resumed load completes a write in each step.
        if let Some(client) = self.resumed.clone() {
            let write = Operation {
                function: OpKind::Write,
                key: Some("k".into()),
                value: None,
            };
            let sent = self.receive(0, &client, 0, write);
            let response = respond(&sent);
            self.complete(sent, response);
        }
        if self.closing.needs_tick(now) {
            self.call(respond, Closing::tick);
        }
    }

    fn receive(&self, id: u64, client: &str, process: usize, operation: Operation) -> Sent {
        let server = match client {
            READER => self.reader_server.clone(),
            _ => format!("s{}", process + 1),
        };
        let at_ms = (self.now - self.trace_began).as_millis();
        Sent {
            id,
            client: client.to_owned(),
            process,
            server,
            operation,
            at_ms,
        }
    }

    fn complete(&mut self, sent: Sent, response: Response) {
        let (outcome, value, error) = match response.clone() {
            Response::Ok(value) => (Outcome::Ok, value, None),
            Response::Refused => (Outcome::Fail, Json::Null, Some("refused")),
            Response::Error => (Outcome::Fail, Json::Null, Some("broken")),
            Response::Silence => (Outcome::Unknown, Json::Null, Some("timeout")),
        };
        let done = Completion {
            id: sent.id,
            session: sent.process as u32,
            process: sent.process,
            operation: sent.operation,
            outcome,
            has_value: !value.is_null(),
            response: value,
            is_error: matches!(response, Response::Error | Response::Silence),
            is_unreached: false,
            error: error.map(str::to_owned),
            server: Some(sent.server),
        };
        let absent = self.servers.iter().filter(|server| server.is_absent);
        let absent = Vec::from_iter(absent.map(|server| server.name.clone()));
        self.closing
            .on_completion(self.now, &sent.client, done, &absent);
    }

    fn call<T>(&mut self, respond: Responder, method: impl FnOnce(&mut Closing, Input) -> T) -> T {
        for client in self.clients.iter_mut().chain(&mut self.probe) {
            for process in &mut client.processes {
                let open = self.open.iter().filter(|(_, sent, _)| {
                    sent.client == client.name && sent.process == process.number
                });
                process.free_slots = process.concurrency as usize - open.count();
            }
        }
        let cluster = Snapshot {
            layout: &self.layout,
            servers: self.servers.clone(),
            clients: self.clients.clone(),
            probe: self.probe.clone(),
            stuck: &self.stuck,
            client_startup: Duration::ZERO,
            is_simulated: false,
        };
        let mut requests = Vec::new();
        let next_id = &mut || {
            self.last_id += 1;
            self.last_id
        };
        let input = Input {
            now: self.now,
            cluster: &cluster,
            next_id,
            requests: &mut requests,
        };
        let result = method(&mut self.closing, input);
        for request in requests {
            self.log(describe(&request));
            self.execute(request, respond);
        }
        result
    }

    fn execute(&mut self, request: Request, respond: Responder) {
        match request {
            Request::Send {
                id,
                client,
                recipient,
                operation,
            } => {
                let sent = self.receive(id, &client, process_of(recipient), operation);
                let response = respond(&sent);
                let latency = match response {
                    Response::Ok(_) => TIME_STEP,
                    Response::Refused | Response::Error => ERROR_LATENCY,
                    Response::Silence => OP_TIMEOUT,
                };
                self.open.push((self.now + latency, sent, response));
            }
            Request::StartProbe(kind) => {
                let concurrency = if kind == ProbeKind::Stream { 8 } else { 1 };
                self.probe = Some(ready_client("probe", self.lanes, concurrency, self.now));
            }
            Request::StartReader { server, sessions } => {
                self.reader_server = server.to_string();
                self.clients
                    .push(ready_client(READER, 1, sessions, self.now));
            }
            Request::StopClient(name) => {
                self.probe.take_if(|probe| probe.name == name);
                self.clients.retain(|client| client.name != name);
                self.open.retain(|(_, sent, _)| sent.client != name);
            }
            Request::ResumeLoad { client, .. } => self.resumed = Some(client),
            Request::StopLoad(client) => drop(self.resumed.take_if(|resumed| *resumed == client)),
            Request::EndFinalReads => self.has_read_all = true,
            _ => {}
        }
    }

    /// Adds a request to the trace, which has a line for each point in time.
    fn log(&mut self, text: String) {
        let time = format!("{:.1}", (self.now - self.trace_began).as_secs_f64());
        match self.trace.last_mut() {
            Some(line) if line.starts_with(&time) && line.len() + text.len() < 100 => {
                *line += &format!("; {text}")
            }
            _ => self.trace.push(format!("{time} {text}")),
        }
    }
}

fn ready_client(name: &str, processes: usize, concurrency: u32, now: Duration) -> ClientState {
    let process = |number| ProcessState {
        number,
        concurrency,
        free_slots: 0,
    };
    ClientState {
        name: name.to_owned(),
        started_at: now,
        ready_at: Some(now),
        has_started: true,
        has_idle_session: true,
        processes: (0..processes).map(process).collect(),
        ..ClientState::default()
    }
}

fn process_of(recipient: Recipient) -> usize {
    match recipient {
        Recipient::Process(number) | Recipient::Lane(number) => number,
        Recipient::Session(session) => session as usize,
    }
}

/// A request as a part of the trace. It omits the values of writes, which are arbitrary.
fn describe(request: &Request) -> String {
    let text = match request {
        Request::Send {
            client,
            recipient,
            operation,
            ..
        } => {
            let mut words = vec![
                format!("{client}/{}", process_of(*recipient)),
                operation.function.as_str().to_owned(),
            ];
            words.extend(operation.key.iter().map(Json::to_string));
            if matches!(operation.function, OpKind::Read | OpKind::Poll) {
                words.extend(operation.value.iter().map(Json::to_string));
            }
            words.join(" ")
        }
        Request::StartProbe(kind) => format!("start probe {kind:?}"),
        Request::StartReader { server, .. } => format!("start reader on {server}"),
        Request::StopClient(client) => format!("stop {client}"),
        Request::ResumeLoad { client, .. } => format!("resume {client}"),
        Request::StopLoad(client) => format!("halt {client}"),
        Request::KillAbsent(server) => format!("kill {server}"),
        Request::KillFounder => "kill founder".to_owned(),
        Request::Backdate { id, key } => {
            format!("backdate {id} {}", key.clone().unwrap_or_default())
        }
        Request::EndFinalReads => "all read".to_owned(),
        Request::CloseHistory => "close history".to_owned(),
        Request::Report(fact) => describe_fact(fact),
        Request::ReportRollCall(record) => describe_roll_call(record),
    };
    text.replace('"', "")
}

fn describe_fact(fact: &Fact) -> String {
    match fact {
        Fact::Retries(retries) => {
            let result = if retries.has_recovered {
                "recovered"
            } else {
                "FAILED"
            };
            format!(
                "{result} after {}: {}",
                retries.attempts,
                serde_json::json!(retries.service)
            )
        }
        Fact::LastingErrors(load) => {
            let (earlier, latest) = (load.earlier, load.latest);
            format!(
                "ERRORS of {}: {}/{}, earlier {}/{}",
                load.client, latest.errors, latest.operations, earlier.errors, earlier.operations
            )
        }
        Fact::StuckClient(stuck) => format!("stuck {}, silent: {}", stuck.client, stuck.is_silent),
        other => panic!("{other:?}"),
    }
}

/// For each server, the kinds of operation that it answered before the run and after it: `s1 rw>r`.
fn describe_roll_call(record: &RollCall) -> String {
    let servers = record.servers.iter().map(|server| {
        let kinds = |has_answered: fn(&Answers) -> bool| {
            let kinds = [('r', &server.read), ('w', &server.write)].into_iter();
            String::from_iter(
                kinds
                    .filter(|(_, answers)| has_answered(answers))
                    .map(|(letter, _)| letter),
            )
        };
        let name = server.server.as_deref().unwrap_or("any");
        let exempt = if server.is_exempt { " exempt" } else { "" };
        format!(
            "{name} {}>{}{exempt}",
            kinds(|answers| answers.before),
            kinds(|answers| answers.after)
        )
    });
    format!("roll call: {}", Vec::from_iter(servers).join(", "))
}

/// Compares a trace with the expected lines, which may be indented.
#[track_caller]
pub fn assert_trace(actual: String, expected: &str) {
    let expected = Vec::from_iter(expected.trim().lines().map(str::trim)).join("\n");
    assert!(actual == expected, "the trace is:\n{actual}");
}
