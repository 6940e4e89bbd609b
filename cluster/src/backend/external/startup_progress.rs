//! Progress messages for a system that is slow to start.

use std::collections::BTreeSet;
use std::time::Duration;

use paxosctl_text::{message, truncate};

use crate::clock::monotonic;

/// Characters shown of an output line. The error of a failed start quotes more.
const MAX_LINE_LENGTH: usize = 120;

/// Something that is not ready yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NotReadyInfo {
    /// The server, client or other thing that is waited for.
    pub server: String,
    /// The result of the last test of readiness.
    pub why: String,
    pub last_lines: Vec<String>,
    /// A hint from diagnosing the server, if there is one.
    pub help: Option<String>,
}

impl NotReadyInfo {
    /// An entry without output or hint.
    pub(super) fn new(name: &str, reason: &str) -> NotReadyInfo {
        NotReadyInfo {
            server: name.to_owned(),
            why: reason.to_owned(),
            last_lines: Vec::new(),
            help: None,
        }
    }
}

/// Periodically reports what the startup is waiting for.
pub struct ProgressReporter<'a> {
    first_delay: Duration,
    /// Start of the first phase, from which reported times count.
    origin: Duration,
    /// Start of the current phase, from which `next` counts.
    begun: Duration,
    next: Duration,
    /// The output that was last reported, which is not repeated.
    quoted: Vec<String>,
    report: &'a mut dyn FnMut(Duration, &[NotReadyInfo]),
}

impl<'a> ProgressReporter<'a> {
    /// Calls `report` with the elapsed time and the pending items, first after `first_delay` and then each time the wait has
    /// doubled.
    pub fn new(
        first_delay: Duration,
        report: &'a mut dyn FnMut(Duration, &[NotReadyInfo]),
    ) -> ProgressReporter<'a> {
        ProgressReporter {
            first_delay,
            origin: monotonic(),
            begun: monotonic(),
            quoted: Vec::new(),
            next: first_delay,
            report,
        }
    }

    /// Restarts the backoff for a new startup phase.
    pub(super) fn reset(&mut self) {
        (self.begun, self.next) = (monotonic(), self.first_delay);
    }

    /// Reports the result of `late` if a report is due.
    pub(super) fn report_if_due(&mut self, late: impl FnOnce() -> Vec<NotReadyInfo>) {
        let waited = monotonic().saturating_sub(self.begun);
        if waited >= self.next {
            self.next = waited * 2;
            let mut late = late();
            if let Some(first) = late.first_mut().filter(|it| !it.last_lines.is_empty()) {
                match first.last_lines == self.quoted {
                    true => first.last_lines.clear(),
                    false => self.quoted.clone_from(&first.last_lines),
                }
            }
            (self.report)(monotonic().saturating_sub(self.origin), &late);
        }
    }
}

/// Formats the pending items by their reasons, with the first one's last `lines` of output.
pub fn still_waiting(late: &[NotReadyInfo], lines: usize) -> String {
    let Some(first) = late.first() else {
        return "some servers are waiting for their dependencies".to_owned();
    };
    let describe = |why: &str| {
        let alike = late.iter().filter(|item| item.why == why);
        let names = Vec::from_iter(alike.map(|item| item.server.as_str())).join(", ");
        match why {
            "" => names,
            why => format!("{names}: {}", message(why)),
        }
    };
    let mut text = format!("still waiting for {}", describe(&first.why));
    let skipped = first.last_lines.len().saturating_sub(lines);
    for line in &first.last_lines[skipped..] {
        text.push_str(&format!("\n  | {}", truncate(line, MAX_LINE_LENGTH)));
    }
    if let Some(help) = &first.help {
        text.push_str(&format!("\n= help: {help}"));
    }
    let mut reasons = BTreeSet::from([&first.why]);
    for item in late.iter().filter(|item| reasons.insert(&item.why)) {
        text.push_str(&format!("\nand for {}", describe(&item.why)));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_has_reason_and_last_output() {
        let mut late = NotReadyInfo::new("s2", "port 7000: Connection refused");
        late.last_lines = vec!["one".into(), "two \u{1b}[1m".into()];
        late.help = Some("have it listen".into());
        let alike = NotReadyInfo::new("s3", &late.why);
        let worker = NotReadyInfo::new("s4", "it has not printed `up` yet");
        assert_eq!(
            still_waiting(&[late, worker, alike], 1),
            "still waiting for s2, s3: port 7000: Connection refused\n  | two \\u{1b}[1m\n= help: have it listen\n\
             and for s4: it has not printed `up` yet"
        );
        let leader = NotReadyInfo::new("a leader", "");
        assert_eq!(still_waiting(&[leader], 1), "still waiting for a leader");
    }

    #[test]
    fn phases_share_a_clock_and_quote_a_long_line_once() {
        let mut late = NotReadyInfo::new("s1", "");
        late.last_lines = vec!["x".repeat(350)];
        let mut reports = Vec::new();
        let mut report = |at, late: &[NotReadyInfo]| reports.push((at, still_waiting(late, 1)));
        let mut progress = ProgressReporter::new(Duration::ZERO, &mut report);
        let earlier = Duration::from_secs(5);
        progress.origin -= earlier;
        for _ in 0..2 {
            progress.reset();
            progress.report_if_due(|| vec![late.clone()]);
        }
        assert!(reports.iter().all(|(at, _)| *at >= earlier));
        assert!(reports[0].1.ends_with("x…"), "{reports:?}");
        assert_eq!(reports[1].1, "still waiting for s1");
    }

    #[test]
    fn progress_reports_back_off() {
        let mut reports = Vec::new();
        let mut report = |waited: Duration, _: &[NotReadyInfo]| reports.push(waited);
        let first_delay = Duration::from_secs(5);
        let mut progress = ProgressReporter::new(first_delay, &mut report);
        progress.report_if_due(|| unreachable!("it is too early"));
        progress.begun = monotonic().saturating_sub(first_delay);
        progress.report_if_due(Vec::new);
        progress.report_if_due(|| unreachable!("they were told just now"));
        assert!(progress.next >= first_delay * 2);
        progress.reset();
        assert_eq!(progress.next, first_delay);
        assert_eq!(reports.len(), 1);
    }
}
