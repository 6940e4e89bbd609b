//! The mark by which the observer of calls tells whose process has opened a connection.

use std::fmt;
use std::os::fd::OwnedFd;

use paxosctl_hosts::Program;

/// The environment variable that holds the mark. All processes of a command inherit it.
pub(crate) const CALLER_ENV: &str = "PAXOSCTL_CALLER";

const CHECK: &str = "check";
const LOAD: &str = "load";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caller {
    /// A command that is no load, or a probe inside a node.
    Check,
    /// A load command inside a node.
    Load,
    /// The command of the write with this id, whose success no matcher proves.
    Write(u64),
}

impl Caller {
    /// The mark in the contents of `/proc/PID/environ`.
    pub fn of_environment(environment: &[u8]) -> Option<Caller> {
        let mut variables = environment.split(|byte| *byte == 0);
        let value = variables.find_map(|variable| {
            (variable.strip_prefix(CALLER_ENV.as_bytes()))?.strip_prefix(b"=")
        })?;
        match str::from_utf8(value).ok()? {
            CHECK => Some(Caller::Check),
            LOAD => Some(Caller::Load),
            id => id.parse().ok().map(Caller::Write),
        }
    }
}

/// Gives the mark [`Caller::Check`] to the program that `build` makes from a stdout and a stderr.
pub(crate) fn as_check(
    build: impl FnOnce(OwnedFd, OwnedFd) -> Program,
) -> impl FnOnce(OwnedFd, OwnedFd) -> Program {
    |stdout, stderr| {
        let mut program = build(stdout, stderr);
        program.env.push((CALLER_ENV.into(), CHECK.into()));
        program
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Caller::Check => f.write_str(CHECK),
            Caller::Load => f.write_str(LOAD),
            Caller::Write(id) => write!(f, "{id}"),
        }
    }
}
