//! Exit statuses as text, as histories store them and as hosts and processes report them.

use std::fmt;

use crate::under_test::ExitStatus;

impl fmt::Display for ExitStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ExitStatus::Code(code) => write!(f, "exit {code}"),
            ExitStatus::Signal(signal) => write!(f, "signal {signal}"),
            ExitStatus::TimedOut => f.write_str("timed out"),
            ExitStatus::DaemonGone => f.write_str("gone"),
            ExitStatus::Stopping => f.write_str("still shutting down"),
            ExitStatus::Other(text) => f.write_str(text),
        }
    }
}

impl ExitStatus {
    /// The status whose text this is.
    pub fn parse(text: &str) -> ExitStatus {
        let number = text.rsplit(' ').next().and_then(|word| word.parse().ok());
        let number = number.unwrap_or(0);
        let mut candidates = [
            ExitStatus::Code(number),
            ExitStatus::Signal(number),
            ExitStatus::TimedOut,
            ExitStatus::DaemonGone,
            ExitStatus::Stopping,
        ]
        .into_iter();
        let known = candidates.find(|status| status.to_string() == text);
        known.unwrap_or_else(|| ExitStatus::Other(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::ExitStatus::{self, *};

    #[test]
    fn stored_statuses_are_parsed() {
        for (text, status) in [
            ("exit 0", Code(0)),
            ("exit 255", Code(255)),
            ("signal 9", Signal(9)),
            ("gone", DaemonGone),
            ("still shutting down", Stopping),
            (
                "signal 9, still exiting",
                Other("signal 9, still exiting".into()),
            ),
        ] {
            assert_eq!(ExitStatus::parse(text), status);
            assert_eq!(status.to_string(), text);
        }
    }
}
