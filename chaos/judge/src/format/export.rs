//! The fields that `paxosctl export` adds to a history, so that it can be checked exactly as its run was.
//!
//! They apply only in a file that has a `:run` field. Other tools use the same names for other things.

use std::collections::HashMap;

use crate::failure_class::FailureClass;
use crate::format::value::Value;

/// The export fields of one line.
#[derive(Debug, Clone, Default)]
pub(crate) struct Fields {
    pub session: Option<Value>,
    pub server: Option<Value>,
    pub failure: Option<Value>,
    /// The calling process, if `:process` is a spare number.
    pub for_process: Option<Value>,
}

/// The export fields of one operation: numbers assigned by [`Export`], a process index, and the class of a failure.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Attribution {
    pub session: Option<u32>,
    pub server: Option<u32>,
    pub process: Option<u32>,
    pub failure: Option<FailureClass>,
}

/// The export fields of a whole file.
#[derive(Debug, Default)]
pub(crate) struct Export {
    sessions: HashMap<Value, u32>,
    servers: HashMap<Value, u32>,
    /// The value of the last `:run` field.
    pub run: Option<Value>,
}

impl Export {
    /// Records the fields of a call or a return. `processes` maps names to indexes.
    pub(crate) fn record(
        &mut self,
        fields: Fields,
        processes: &HashMap<String, u32>,
        attribution: &mut Attribution,
    ) {
        let number = |known: &mut HashMap<Value, u32>, name| {
            let next = known.len() as u32;
            *known.entry(name).or_insert(next)
        };
        if let Some(session) = fields.session {
            attribution.session = Some(number(&mut self.sessions, session));
        }
        if let Some(server) = fields.server {
            attribution.server = Some(number(&mut self.servers, server));
        }
        if let Some(class) = fields.failure {
            attribution.failure = class.as_name().and_then(FailureClass::from_name);
        }
        if let Some(process) = fields.for_process {
            attribution.process = processes.get(&process.to_string()).copied();
        }
    }

    pub fn has_sessions(&self) -> bool {
        !self.sessions.is_empty()
    }

    /// Server names, ordered by number.
    pub fn servers(&self) -> Vec<String> {
        let mut names = vec![String::new(); self.servers.len()];
        for (name, &number) in &self.servers {
            names[number as usize] = match name {
                Value::Text(name) => name.to_string(),
                other => other.to_string(),
            };
        }
        names
    }
}

/// The `:run` field: how the run ended.
#[derive(Debug, Clone)]
pub(crate) struct ExportedRun {
    pub servers: usize,
    pub running: usize,
    pub is_complete: bool,
    /// `None` if the run never reached its final reads.
    pub final_reads_ns: Option<u64>,
    /// The start and the end of each fault.
    pub faults_us: Option<Vec<(u64, u64)>>,
}

impl ExportedRun {
    /// `None` if the value is not what `paxosctl export` writes.
    pub fn from_value(run: &Value) -> Option<ExportedRun> {
        let Value::Map(entries) = run else {
            return None;
        };
        let field = |wanted: &str| {
            let found = entries
                .iter()
                .find(|(name, _)| name.as_name() == Some(wanted));
            found.map(|(_, value)| value)
        };
        let number = |name| match field(name)? {
            Value::Int(number) => u64::try_from(*number).ok(),
            _ => None,
        };
        Some(ExportedRun {
            servers: number("servers")? as usize,
            running: number("running")? as usize,
            is_complete: *field("complete")? == Value::Bool(true),
            final_reads_ns: number("final_reads_ns"),
            faults_us: field("faults_ns").and_then(intervals_us),
        })
    }
}

/// Parses `[[start end] …]`, given in nanoseconds. A nil end means that the fault was never healed.
fn intervals_us(value: &Value) -> Option<Vec<(u64, u64)>> {
    let Value::List(intervals) = value else {
        return None;
    };
    let us = |time: &Value| match time {
        Value::Int(ns) => u64::try_from(ns / 1000).ok(),
        Value::Nil => Some(u64::MAX),
        _ => None,
    };
    let interval = |interval: &Value| {
        interval
            .pair()
            .and_then(|(start, end)| us(start).zip(us(end)))
    };
    intervals.iter().map(interval).collect()
}
