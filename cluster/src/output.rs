//! Output helpers: data goes to stdout and everything else to stderr, without panicking on a closed pipe.

use std::io::{ErrorKind, IsTerminal, Write};

use comfy_table::{ContentArrangement, Table, presets};

use paxosctl_text::escape_ci_commands;

use crate::exit::Failure;

/// Writes data to stdout.
///
/// # Errors
/// [`Failure::OutputClosed`] if the reader has closed the pipe.
pub fn print(text: &str) -> Result<(), Failure> {
    print_bytes(text.as_bytes())
}

/// # Errors
/// As for [`print()`].
pub fn print_bytes(bytes: &[u8]) -> Result<(), Failure> {
    let mut out = std::io::stdout().lock();
    let printed = out.write_all(bytes).and_then(|()| out.flush());
    printed.map_err(stdout_error)
}

/// Like [`print()`], but ignores a closed pipe, so that the exit code still gives the verdict.
///
/// # Errors
/// Writing to stdout failed for another reason.
pub fn show(text: &str) -> Result<(), Failure> {
    match print(text) {
        Err(Failure::OutputClosed) => Ok(()),
        other => other,
    }
}

/// Converts an error from writing to stdout.
pub fn stdout_error(error: std::io::Error) -> Failure {
    match error.kind() {
        ErrorKind::BrokenPipe => Failure::OutputClosed,
        _ => Failure::Cluster(format!("cannot write to standard output: {error}")),
    }
}

/// Writes a line of progress or advice to stderr, ignoring errors. CI workflow commands in it are escaped.
pub fn note(line: &str) {
    command(&escape_ci_commands(line));
}

/// Writes a CI workflow command to stderr, unescaped.
pub fn command(line: &str) {
    crate::stderr_queue::write_line(line);
}

/// stdout or stderr.
#[derive(Debug, Clone, Copy)]
pub enum Stream {
    Out,
    Err,
}

impl Stream {
    pub fn is_terminal(self) -> bool {
        match self {
            Stream::Out => std::io::stdout().is_terminal(),
            Stream::Err => std::io::stderr().is_terminal(),
        }
    }

    /// Whether colours and bold may be written to the stream.
    pub fn styled(self) -> bool {
        styled(self.is_terminal(), |name| std::env::var(name).ok())
    }
}

/// Maximum width of a table on stdout: the terminal's, else `COLUMNS`, else 100, so that a piped table is bounded too.
pub fn width() -> u16 {
    let terminal = terminal_size::terminal_size().map(|(width, _)| width.0);
    let from_env = std::env::var("COLUMNS")
        .ok()
        .and_then(|text| text.parse().ok());
    terminal.or(from_env).unwrap_or(100).clamp(40, 400)
}

/// Formats a table without borders or escape sequences, at most [`width`] wide.
pub fn columns(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    render_table(header, rows, Some(width()))
}

/// Formats a table of unlimited width with one line per row, so that paths are not broken and can be copied.
pub fn wide_columns(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    render_table(header, rows, None)
}

fn render_table(
    header: &[&str],
    rows: impl IntoIterator<Item = Vec<String>>,
    width: Option<u16>,
) -> String {
    let mut table = Table::new();
    table
        .load_style(presets::NOTHING)
        .force_no_tty()
        .set_header(header)
        .add_rows(rows);
    match width {
        Some(width) => table
            .set_content_arrangement(ContentArrangement::Dynamic)
            .set_width(width),
        None => table.set_content_arrangement(ContentArrangement::Disabled),
    };
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    let mut text = table.trim_fmt();
    text.push('\n');
    text
}

/// Whether this process runs in CI. Some CI systems provide a terminal anyway.
pub fn in_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| !value.is_empty() && value != "false" && value != "0")
}

/// Follows <https://no-color.org> first, then <https://bixense.com/clicolors>.
fn styled(terminal: bool, variable: impl Fn(&str) -> Option<String>) -> bool {
    let set = |name: &str| variable(name).is_some_and(|value| !value.is_empty());
    if set("NO_COLOR") {
        return false;
    }
    if variable("CLICOLOR_FORCE").is_some_and(|value| !value.is_empty() && value != "0") {
        return true;
    }
    terminal
        && variable("CLICOLOR").as_deref() != Some("0")
        && variable("TERM").as_deref() != Some("dumb")
}

/// Whether stdout and stderr lead to the same terminal, pipe or file.
pub(crate) fn streams_are_merged() -> bool {
    use std::os::unix::fs::MetadataExt;
    let identity = |path| {
        std::fs::metadata(path)
            .ok()
            .map(|file| (file.dev(), file.ino()))
    };
    let [stdout, stderr] = ["/proc/self/fd/1", "/proc/self/fd/2"].map(identity);
    stdout.is_some() && stdout == stderr
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_begin_at_the_left_and_end_without_spaces() {
        let rows = [
            vec!["s1".into(), "up".into()],
            vec!["balancer".into(), "-".into()],
        ];
        assert_eq!(
            columns(&["NODE", "STATE"], rows),
            "NODE      STATE\ns1        up\nbalancer  -\n"
        );
    }

    fn with(terminal: bool, set: &[(&str, &str)]) -> bool {
        styled(terminal, |name| {
            set.iter()
                .find(|(key, _)| *key == name)
                .map(|(_, value)| value.to_string())
        })
    }

    #[test]
    fn colour_follows_terminal_and_environment() {
        assert!(with(true, &[]));
        assert!(!with(false, &[]));
        assert!(!with(true, &[("NO_COLOR", "1")]));
        assert!(with(true, &[("NO_COLOR", "")]));
        assert!(!with(true, &[("CLICOLOR", "0")]));
        assert!(!with(true, &[("TERM", "dumb")]));
        assert!(with(false, &[("CLICOLOR_FORCE", "1")]));
        assert!(!with(false, &[("CLICOLOR_FORCE", "1"), ("NO_COLOR", "1")]));
    }
}
