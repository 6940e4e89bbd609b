//! Node output: events as JSON lines on stdout, log messages on stderr.

use std::io::Write;

use paxosctl_faults::monotonic;

use crate::event::{Event, NodeEvent};

/// Writes a node's events. Each call is one unbuffered write, so the events survive a SIGKILL once it returns.
#[derive(Debug, Clone, Copy, Default)]
pub struct Reporter;

impl Reporter {
    pub fn event(self, event: Event) {
        self.events(vec![event]);
    }

    /// Writes events in order, all with the same timestamp.
    pub fn events(self, events: Vec<Event>) {
        if events.is_empty() {
            return;
        }
        let at_us = monotonic().as_micros() as u64;
        let mut lines = Vec::new();
        for event in events {
            let line = NodeEvent { at_us, event };
            if serde_json::to_writer(&mut lines, &line).is_ok() {
                lines.push(b'\n');
            }
        }
        let mut stdout = std::io::stdout().lock();
        // Ignore write errors: the reader has gone.
        let _ = stdout.write_all(&lines).and_then(|()| stdout.flush());
    }

    /// Writes a log message to stderr. It may quote untrusted input, so it is kept to one line and terminal escapes are
    /// neutralized.
    pub fn log(self, message: impl std::fmt::Display) {
        let since_boot = monotonic().as_secs_f64();
        let message = one_line(&message.to_string());
        let _ = writeln!(std::io::stderr(), "{since_boot:.6} {message}");
    }
}

/// Escapes control characters and truncates very long text.
fn one_line(text: &str) -> String {
    const MAX_CHARS: usize = 1000;
    let mut line = String::with_capacity(text.len());
    for ch in text.chars().take(MAX_CHARS) {
        if ch.is_control() {
            line.extend(ch.escape_default());
        } else {
            line.push(ch);
        }
    }
    if text.chars().nth(MAX_CHARS).is_some() {
        line.push('…');
    }
    line
}

#[cfg(test)]
mod tests {
    use super::one_line;

    #[test]
    fn untrusted_text_stays_on_one_line() {
        assert_eq!(
            one_line("refused é\n1.0 forged\u{1b}[2J"),
            "refused é\\n1.0 forged\\u{1b}[2J"
        );
        assert_eq!(one_line(&"x".repeat(5000)).chars().count(), 1001);
    }
}
