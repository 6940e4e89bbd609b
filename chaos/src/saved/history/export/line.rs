//! A line of an exported history.

use std::borrow::Cow;

use serde::{Serialize, Serializer};
use serde_json::Value as Json;

use crate::saved::history::{ActionLine, Death};
use crate::under_test::{Action, NodeChange};
use crate::workload::FailureClass;

/// One line; see the documentation of [`super`] for the fields.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Line<'a> {
    pub index: u64,
    pub time_ns: u64,
    pub process: Process,
    #[serde(rename = "type")]
    pub kind: Kind,
    #[serde(rename = "f")]
    pub function: Function<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<Json>,
    pub value: Value<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub position: Option<u64>,
    #[serde(rename = "final", skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub planned: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<&'a [NodeChange]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<FailureClass>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Process {
    Client(u32),
    Nemesis,
    Unexplained,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Invoke,
    Ok,
    Fail,
    Info,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Function<'a> {
    Append,
    Read,
    /// A nemesis action, under its name in the history.
    Action(&'a Action),
    /// Any other operation, nemesis event or unexplained acknowledgement.
    Other(&'static str),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Value<'a> {
    Nothing,
    Text(&'a str),
    Length(u64),
    Names(Vec<String>),
    Any(Json),
}

impl Kind {
    pub fn as_str(self) -> &'static str {
        match self {
            Kind::Invoke => "invoke",
            Kind::Ok => "ok",
            Kind::Fail => "fail",
            Kind::Info => "info",
        }
    }
}

impl Function<'_> {
    pub fn name(self) -> Cow<'static, str> {
        match self {
            Function::Append => "append".into(),
            Function::Read => "read".into(),
            Function::Other(name) => name.into(),
            Function::Action(action) => match serde_json::to_value(action) {
                Ok(serde_json::Value::String(name)) => name.into(),
                Ok(serde_json::Value::Object(fields)) => fields
                    .into_iter()
                    .next()
                    .map_or_else(Default::default, |(name, _)| name.into()),
                _ => "action".into(),
            },
        }
    }
}

impl Serialize for Process {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match self {
            Process::Client(number) => out.serialize_u32(*number),
            Process::Nemesis => out.serialize_str("nemesis"),
            Process::Unexplained => out.serialize_str("unexplained"),
        }
    }
}

impl Serialize for Kind {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(self.as_str())
    }
}

impl Serialize for Function<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(&self.name())
    }
}

pub(crate) fn blank(process: Process, function: Function<'_>) -> Line<'_> {
    Line {
        index: 0,
        time_ns: 0,
        process,
        kind: Kind::Info,
        function,
        key: None,
        value: Value::Nothing,
        position: None,
        is_final: false,
        client: None,
        session: None,
        server: None,
        fault: None,
        planned: None,
        effect: None,
        error: None,
        failure: None,
    }
}

/// Nemesis line for the start or the completion of a fault action.
pub(crate) fn action(line: &ActionLine, done: bool) -> Line<'_> {
    Line {
        value: Value::Names(line.resolved.clone()),
        fault: Some(&line.fault),
        planned: Some(&line.planned),
        effect: done.then_some(line.changes.as_slice()),
        error: line.error.as_deref().filter(|_| done).map(Cow::from),
        ..blank(Process::Nemesis, Function::Action(&line.action))
    }
}

/// Nemesis line for a process that exited unexpectedly.
pub(crate) fn died(death: &Death) -> Line<'_> {
    Line {
        value: Value::Names(vec![death.node.clone()]),
        error: Some(Cow::from(&death.status)),
        ..blank(Process::Nemesis, Function::Other("died"))
    }
}
