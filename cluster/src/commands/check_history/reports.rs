//! Writes the reports of a checked history.

use std::ffi::OsString;
use std::path::Path;

use paxosctl_engine::report::Render;
use paxosctl_engine::run::shell_quote;
use paxosctl_engine::saved::result::Damage;
use paxosctl_text::{escape_ci_commands, sanitize};
use serde::Serialize;

use super::OutputStyle;
use crate::cli::{Report, ReportKind};
use crate::commands::github::GitHub;
use crate::commands::reporting::write;
use crate::exit::{Exit, Failure};
use crate::output::{note, show, width};

/// Width of a table written to a file.
const FILE_WIDTH: u16 = 120;

/// A report, with the number of comparisons by its checker that could have failed, and its damage.
#[derive(Debug, Serialize)]
pub struct CountedReport<R> {
    #[serde(flatten)]
    pub report: R,
    pub comparisons: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub damage: Option<Damage>,
    /// Why the check is inconclusive, if it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason_code: Option<&'static str>,
}

/// Writes the requested reports for a file and its outcome: JSON from `counted`, and all others from `history`.
///
/// # Errors
/// A file cannot be written.
pub fn write_reports(
    requested: &[Report],
    (counted, history): (&CountedReport<impl Serialize>, &impl Render),
    (file, outcome): (&Path, Exit),
    style: OutputStyle,
) -> Result<Exit, Failure> {
    for report in requested {
        if let Some(path) = &report.path {
            write(path, &render(report.kind, (counted, history), FILE_WIDTH))?;
        }
    }
    let on_screen = requested.iter().filter(|report| report.path.is_none());
    let on_screen: Vec<ReportKind> = on_screen.map(|report| report.kind).collect();
    for kind in &on_screen {
        show(&render(*kind, (counted, history), width()))?;
    }
    match style {
        _ if !on_screen.is_empty() => {}
        OutputStyle::Table => {
            show(&history.table(width()))?;
            print_verdict_line(file, outcome)?;
        }
        OutputStyle::Lines => {
            print_verdict_line(file, outcome)?;
            if outcome != Exit::Success {
                note(history.table(width()).trim_end());
            }
        }
    }
    GitHub::from_env().report_history(history, file)?;
    Ok(outcome)
}

/// Prints a file's verdict as elle-cli does.
pub fn print_verdict_line(file: &Path, outcome: Exit) -> Result<(), Failure> {
    let verdict = match outcome {
        Exit::Success => "true",
        Exit::Violated => "false",
        Exit::Inconclusive => "unknown",
    };
    let file = sanitize(&file.display().to_string());
    show(&escape_ci_commands(&format!("{file} \t {verdict}\n")))
}

fn render(
    kind: ReportKind,
    (counted, history): (&CountedReport<impl Serialize>, &impl Render),
    width: u16,
) -> String {
    match kind {
        ReportKind::Table => history.table(width),
        ReportKind::Json => {
            serde_json::to_string_pretty(counted).expect("all keys are strings") + "\n"
        }
        ReportKind::Junit => history.junit(),
        ReportKind::Markdown => history.markdown(),
        ReportKind::Html => history.html(),
    }
}

/// The user's command line, shell-quoted and without its `--report` options.
pub fn command(arguments: impl Iterator<Item = OsString>) -> String {
    let mut command = "paxosctl".to_string();
    let mut arguments = arguments.map(|argument| argument.to_string_lossy().into_owned());
    while let Some(argument) = arguments.next() {
        if argument == "--report" {
            arguments.next();
        } else if !argument.starts_with("--report=") {
            command += " ";
            command += &shell_quote(&argument);
        }
    }
    command
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::command;

    #[test]
    fn the_command_is_repeated_without_its_reports() {
        let args = [
            "check",
            "--model",
            "kv",
            "--report",
            "html=a.html",
            "--report=json",
            "my history.edn",
        ];
        assert_eq!(
            command(args.into_iter().map(OsString::from)),
            "paxosctl check --model kv 'my history.edn'"
        );
    }
}
