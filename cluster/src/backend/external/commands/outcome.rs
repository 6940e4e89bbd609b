//! Decides what the end of an execution means: a success, a failure, a violation, or a fault of the test.

use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{CommandFailure, FailureKind};
use paxosctl_engine::system::CommandRole;
use paxosctl_engine::under_test::ExitStatus;
use paxosctl_text::message;

use super::Commands;
use super::checks::Report;
use super::execution::{EndedExecution, Ending};
use super::test_fault::{lacks_program, test_fault};
use crate::backend::common::output_capture::without_escapes;
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;

/// A shell's exit codes for a program that is not executable, or not found.
const SHELL_ERRORS: [i32; 2] = [126, 127];

impl Commands {
    /// `None` for a success. A violation by a final check is subject to its retries and its control.
    pub(super) fn describe_failure(
        &mut self,
        ended: &EndedExecution,
        nodes: &Nodes,
        journal: &Journal,
    ) -> Option<CommandFailure> {
        let (attempt, ending, output) = (&ended.attempt, &ended.ending, &ended.output);
        let report = if attempt.is_final {
            self.take_report(ended.entry)
        } else {
            Report::default()
        };
        let objection = report.objection();
        let command = &self.entries[ended.entry].command;
        // A check may succeed only because a program that it runs has printed nothing.
        let is_vacuous =
            matches!(command.role, CommandRole::Check(_)) && output.lines().any(lacks_program);
        if matches!(ending, Ending::Exited(ExitStatus::Code(0)))
            && !is_vacuous
            && objection.is_none()
        {
            return None;
        }
        let output = String::from_utf8_lossy(&without_escapes(output.as_bytes())).into_owned();
        let mut lines = Vec::from_iter(output.lines().filter(|line| !line.trim().is_empty()));
        let hint = match ending {
            Ending::Exited(status) => {
                test_fault(command, &nodes.description().here, status, &lines)
            }
            _ => None,
        };
        let (kind, status) = match ending {
            Ending::Stopped => (FailureKind::Undecided, "stopped at the end".to_owned()),
            Ending::Cut(reason) => (FailureKind::Undecided, reason.to_string()),
            Ending::NotStarted(error) => (FailureKind::NotStarted, crate::redact::mask(error)),
            Ending::Exited(status) if hint.is_some() => {
                lines.extend(hint.as_deref());
                (FailureKind::NotStarted, status.to_string())
            }
            Ending::Exited(status @ ExitStatus::Code(0))
                if let Some((objection, has_failed)) = objection =>
            {
                let kind = if has_failed {
                    meaning(&command.role, status)
                } else {
                    FailureKind::Undecided
                };
                (kind, format!("{status}, but {objection}"))
            }
            Ending::Exited(status @ ExitStatus::Code(code))
                if command.settings.violating_codes.contains(code)
                    // A long load that fails at its start is restarted.
                    && (command.role == CommandRole::Load || self.has_been_answered()) =>
            {
                (FailureKind::Violation, status.to_string())
            }
            Ending::Exited(status) => (meaning(&command.role, status), status.to_string()),
        };
        let last_lines = &lines[lines.len().saturating_sub(CommandFailure::OUTPUT_LINES)..];
        Some(CommandFailure {
            name: command.name.clone(),
            kind,
            began_us: micros(ended.began.saturating_sub(journal.origin())),
            status,
            output: last_lines.iter().map(|line| message(line)).collect(),
            failed_tests: report.failed_tests,
        })
    }
}

/// The meaning of the exit status of a failed execution.
fn meaning(role: &CommandRole, status: &ExitStatus) -> FailureKind {
    let is_among = |codes: &[i32]| matches!(status, ExitStatus::Code(code) if codes.contains(code));
    match role {
        _ if is_among(&SHELL_ERRORS) => FailureKind::NotStarted,
        CommandRole::Check(rules)
            if !rules.violating_codes.is_empty() && !is_among(&rules.violating_codes) =>
        {
            FailureKind::Undecided
        }
        role if role.is_judged() => FailureKind::Violation,
        _ => FailureKind::Failed,
    }
}
