//! The bounded table of a run's kinds of call, and their names.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use paxosctl_calls::{Call, End, Name, NameId, Names, Reply, Subject, may_block};
use paxosctl_engine::saved::record::{CallKind, CallLevel, CallOrigin, CallOutcome};

use super::batches::Role;
use crate::redact::mask;

/// Further kinds lose their port, name and code.
const MAX_KINDS: usize = 10_000;

/// What all calls of a connection share. Hosts are given by their numbers in the switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Route {
    pub origin: CallOrigin,
    pub caller: usize,
    pub callee: Callee,
    pub port: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Callee {
    Host(usize),
    /// No host had the address.
    Address(Ipv4Addr),
    Other,
}

impl Callee {
    /// `hosts` are the names by number.
    pub fn name(self, hosts: &[String]) -> String {
        match self {
            Callee::Host(host) => hosts[host].clone(),
            Callee::Address(address) => address.to_string(),
            Callee::Other => CallKind::OTHER.to_owned(),
        }
    }
}

/// A [`CallKind`] without its texts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind {
    label: Label,
    pub route: Route,
    pub level: CallLevel,
    pub outcome: CallOutcome,
    pub is_write: bool,
    code: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Label {
    Request(NameId),
    Connect,
    Login,
    Turn,
    Other,
}

#[derive(Debug, Default)]
pub(super) struct Kinds {
    names: Names,
    kinds: Vec<Kind>,
    indices: BTreeMap<Kind, u32>,
}

impl Kinds {
    fn label(&mut self, name: Name) -> (CallLevel, Label) {
        match name {
            Name::Login => (CallLevel::Connection, Label::Login),
            Name::Turn => (CallLevel::Turn, Label::Turn),
            Name::Undecoded => (CallLevel::Undecoded, Label::Turn),
            Name::Request(template) => (
                CallLevel::Request,
                Label::Request(self.names.intern(&template)),
            ),
        }
    }

    fn text(&self, label: Label, port: u16) -> String {
        match label {
            Label::Request(name) => mask(&self.names.text(name)),
            Label::Connect => format!("connect :{port}"),
            Label::Login => format!("login :{port}"),
            Label::Turn => format!("turn :{port}"),
            Label::Other => CallKind::OTHER.to_owned(),
        }
    }

    /// The masked name of a call to a port, by what is known now.
    pub fn name_of(&mut self, name: Name, port: u16) -> String {
        let (_, label) = self.label(name);
        self.text(label, port)
    }

    pub fn classify(&mut self, route: Route, call: Call) -> Kind {
        let (level, label) = match call.subject {
            Subject::Connect => (CallLevel::Connection, Label::Connect),
            Subject::Request(name) => self.label(name),
        };
        let (outcome, code) = match call.end {
            End::Response(Reply::Success, code) => (CallOutcome::Succeeded, code),
            End::Response(Reply::Opaque, code) => (CallOutcome::Answered, code),
            End::Response(Reply::Refusal, code) => (CallOutcome::Refused, code),
            End::Response(Reply::Failure, code) => (CallOutcome::Failed, code),
            End::Broken(code) => (CallOutcome::Failed, Some(code.to_owned())),
            End::Unanswered => (CallOutcome::Unanswered, None),
        };
        Kind {
            label,
            route,
            level,
            outcome,
            is_write: call.is_write,
            code,
        }
    }

    /// The index of a kind, which is added if it is new.
    pub fn index_of(&mut self, mut kind: Kind) -> u32 {
        if let Some(&index) = self.indices.get(&kind) {
            return index;
        }
        if self.kinds.len() >= MAX_KINDS {
            (kind.label, kind.route.port, kind.code) = (Label::Other, 0, None);
            if matches!(kind.route.callee, Callee::Address(_)) {
                kind.route.callee = Callee::Other;
            }
        }
        *self.indices.entry(kind).or_insert_with_key(|kind| {
            self.kinds.push(kind.clone());
            self.kinds.len() as u32 - 1
        })
    }

    pub fn role(&self, index: u32) -> Role {
        let kind = &self.kinds[index as usize];
        match kind.route.origin {
            CallOrigin::Load if kind.outcome.is_success() => Role::LoadSuccess,
            // A batch must not span two attempts of a check.
            CallOrigin::Load | CallOrigin::Check => Role::Load,
            _ => Role::Other,
        }
    }

    pub fn count(&self) -> usize {
        self.kinds.len()
    }

    /// A kind with its masked texts. `hosts` are the names by number.
    pub fn describe(&self, index: u32, hosts: &[String]) -> CallKind {
        let kind = &self.kinds[index as usize];
        let Route {
            origin,
            caller,
            callee,
            port,
        } = kind.route;
        CallKind {
            origin,
            caller: hosts[caller].clone(),
            callee: callee.name(hosts),
            port,
            level: kind.level,
            name: self.text(kind.label, port),
            is_write: kind.is_write,
            may_block: matches!(kind.label, Label::Request(name) if may_block(&self.names.text(name))),
            outcome: kind.outcome,
            code: kind.code.as_deref().map(mask),
        }
    }
}
