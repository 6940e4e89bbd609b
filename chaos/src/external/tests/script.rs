//! Builds synthetic runs from short scripts, one operation per line:
//!
//! ```text
//! ann 10..20 append 1      acknowledged
//! ann 30..40! append 2     failed
//! ann 50..60? append 3     indeterminate
//! ann 70.. append 4        no response
//! bob 80..90 read [1]      the value read
//! ann 95..97 write x 3     with a key
//! ann 98..99 append k1 5   the key of a set, log or queue begins with k
//! final 200                start of the final reads
//! bob 210..220 read [1,4]
//! ```
//!
//! Times are milliseconds.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value as Json;

use crate::external::{OpHistory, check, read};
use crate::plan::{Cluster, Expect, Plan};
use crate::saved::history::{HistoryWriter, Line, Phase, RunHeader, VERSION};
use crate::saved::result::RunResult;
use crate::system::{Claim, Command, Description, ServerSpec, System};
use crate::workload::{Call, Model, OpKind, Operation, Outcome, Return};

/// A synthetic run, whose lines may be added and changed before it is checked.
#[derive(Clone)]
pub(crate) struct SyntheticRun {
    /// In any order; they are written in time order.
    pub lines: Vec<Line>,
    pub plan: Plan,
    pub servers: u16,
    pub final_ms: u64,
    /// The end of the traffic, unless it is just before the final reads.
    pub heal_ms: Option<u64>,
    pub circumstances: crate::saved::record::Circumstances,
}

/// Checks the run that a script describes.
pub(crate) fn check_script(model: Model, claim: Claim, script: &str) -> RunResult {
    synthetic_run(model, claim, script).check()
}

/// Builds the run that a script describes.
pub(crate) fn synthetic_run(model: Model, claim: Claim, script: &str) -> SyntheticRun {
    let mut run = SyntheticRun {
        lines: Vec::new(),
        plan: plan(model, claim),
        servers: 3,
        final_ms: 1_000,
        heal_ms: None,
        circumstances: Default::default(),
    };
    for (id, line) in (1..).zip(script.lines().map(str::trim)) {
        if line.is_empty() {
            continue;
        }
        let mut tokens = line.splitn(4, ' ');
        let mut next_token = || tokens.next().unwrap_or_default();
        let (client, times) = (next_token(), next_token());
        if client == "final" {
            run.final_ms = times.parse().expect("a time");
            continue;
        }
        let (from, to) = times.split_once("..").expect("two times");
        let function = function(next_token());
        let rest = next_token();
        let (key, value) = match rest.split_once(' ') {
            Some((key, value)) if model.has_keys() => (Some(key), value),
            None if model.has_keys() => (Some(rest), ""),
            Some((key, value)) if key.starts_with('k') => (Some(key), value),
            None if rest.starts_with('k') => (Some(rest), ""),
            _ => (None, rest),
        };
        let value = (!value.is_empty()).then(|| serde_json::from_str(value).expect("JSON"));
        run.add_scripted(
            (id, client),
            (from.parse().expect("a time"), to),
            Operation {
                function,
                key: key.map(Json::from),
                value,
            },
        );
    }
    run
}

fn function(name: &str) -> OpKind {
    OpKind::from_name(name).unwrap_or_else(|| panic!("{name} is no function"))
}

impl SyntheticRun {
    /// Adds an operation called at `from` and completed at `to`, in milliseconds. A suffix of `to` marks the outcome.
    fn add_scripted(
        &mut self,
        (id, client): (u64, &str),
        (from, to): (u64, &str),
        request: Operation,
    ) {
        let (outcome, to) = match to.strip_suffix('!') {
            Some(to) => (Outcome::Fail, to),
            None => match to.strip_suffix('?') {
                Some(to) => (Outcome::Unknown, to),
                None => (Outcome::Ok, to),
            },
        };
        let to = (!to.is_empty()).then(|| to.parse::<u64>().expect("a time") * 1_000);
        self.add((id, client), from * 1_000, to, outcome, request);
    }

    /// Adds an operation, with times in microseconds. A read's value is its result.
    pub fn add(
        &mut self,
        (id, client): (u64, &str),
        called_us: u64,
        returned_us: Option<u64>,
        outcome: Outcome,
        mut request: Operation,
    ) {
        let reads = request.function.returns_value();
        let value = match request.function {
            // A transaction's request also carries its writes.
            OpKind::Txn => request.value.clone(),
            // Without an acknowledgement, only the request names the value.
            OpKind::Send if outcome != Outcome::Ok => None,
            _ if reads => request.value.take(),
            _ => None,
        };
        self.lines.push(Line::Call(Call {
            at_us: called_us,
            id,
            client: client.to_owned(),
            process: id,
            operation: request,
        }));
        if let Some(at_us) = returned_us {
            self.lines.push(Line::Return(Return {
                at_us,
                id,
                outcome,
                value: value.filter(|_| outcome == Outcome::Ok),
                error: (outcome != Outcome::Ok).then(|| "no".to_owned()),
                server: Some(format!("s{}", id % 3 + 1)),
                session: None,
                failure: None,
            }));
        }
    }

    /// All lines, including the header, phases and end, in time order.
    pub fn all_lines(&self) -> Vec<Line> {
        let final_us = self.final_ms * 1_000;
        let mut lines = self.lines.clone();
        let phase = |at_us, phase| Line::Phase { at_us, phase };
        lines.extend([
            phase(0, Phase::Run),
            phase(
                self.heal_ms.map_or(final_us - 400, |it| it * 1_000),
                Phase::Heal,
            ),
            phase(final_us - 300, Phase::Drain),
            phase(final_us - 200, Phase::Settle),
            phase(final_us - 100, Phase::Converged),
            phase(final_us, Phase::FinalReads),
        ]);
        lines.sort_by_key(|line| match line {
            Line::Phase { at_us, .. } => (*at_us, 0),
            Line::Call(call) => (call.at_us, 1),
            Line::Return(response) => (response.at_us, 2),
            Line::Action(action) => (action.at_us, 1),
            Line::Leader { at_us, .. } | Line::Died { at_us, .. } => (*at_us, 1),
            Line::Hits(hits) => (hits.at_us, 1),
            Line::Readiness(readiness) => (readiness.at_us, 1),
            Line::Record(record) => (record.at_us, 1),
            _ => (0, 0),
        });
        let header = RunHeader {
            version: VERSION,
            plan: self.plan.name.clone(),
            seed: 7,
            servers: (1..=self.servers)
                .map(|number| format!("s{number}"))
                .collect(),
            formed_with: None,
            clients: self.plan.cluster.clients.clone(),
            command: "paxosctl run plans/toy.yaml --seed 7".to_owned(),
            world: Default::default(),
            system: Some("toy".to_owned()),
            planted: None,
        };
        lines.insert(0, Line::Run(header));
        lines.push(Line::End {
            at_us: final_us + 1_000_000,
            interrupted: false,
            circumstances: Box::new(self.circumstances.clone()),
        });
        lines
    }

    pub fn bytes(&self) -> Vec<u8> {
        let mut writer = HistoryWriter::new(Vec::new());
        for line in self.all_lines() {
            writer.write(&line).expect("memory");
        }
        writer.finish().expect("memory")
    }

    /// The history, serialized and parsed again as for a real run.
    pub fn parsed_history(&self) -> OpHistory {
        read(&self.bytes()[..]).expect("a history")
    }

    pub fn check(&self) -> RunResult {
        check::judge(&self.parsed_history(), &self.plan)
    }
}

fn plan(model: Model, claim: Claim) -> Plan {
    let description = Description {
        sidecars: Default::default(),
        commands: Default::default(),
        used: None,
        name: "toy".to_owned(),
        about: String::new(),
        here: PathBuf::new(),
        needs: Vec::new(),
        servers: ServerSpec::default(),
        only: BTreeMap::new(),
        lists: BTreeMap::new(),
        once_ready: None,
        leader: None,
        position: None,
        steps: BTreeMap::new(),
        client: Command(vec!["toy-client".to_owned()]),
        workloads: vec![model],
        claims: claim,
        sessions: Default::default(),
        crash: Default::default(),
        maelstrom: None,
        server_groups: Default::default(),
        list_scopes: Default::default(),
        client_access: Default::default(),
        operator: Default::default(),
        survives: Default::default(),
        events: Default::default(),
        previous: None,
        supports: Default::default(),
    };
    Plan {
        path: PathBuf::from("plans/toy.yaml"),
        source: String::new(),
        name: "toy".to_owned(),
        seed: Some(7),
        system: System::Described(Box::new(description)),
        workload: model,
        claims: None,
        cluster: Cluster {
            servers: 3,
            first_leader: None,
            clients: vec!["ann".to_owned(), "bob".to_owned()],
            own_servers: Default::default(),
            clocks: None,
            disk: None,
            balancer_port: None,
            server_port: None,
            is_dynamic: false,
            takes_shortcuts: false,
            members: None,
        },
        traffic: Vec::new(),
        faults: Vec::new(),
        random: Vec::new(),
        stalls: None,
        prepare_for: Vec::new(),
        regression: None,
        requests_calls: false,
        faults_until: None,
        events: Default::default(),
        release: Default::default(),
        fail_fast: false,
        probe: None,
        settle: Duration::from_secs(10),
        expect: Expect::default(),
        time_scale: 1.0,
    }
}
