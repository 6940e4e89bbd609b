//! Server test modes in the original system's syntax: the number of seconds by which a server delays each kind of call,
//! such as `p:10::a:20::c:30`.
//!
//! | letter | delays |
//! |---|---|
//! | `p` | prepares and pre-votes |
//! | `a` | accepts |
//! | `c` | commits and catch-up entries, pushed or requested |
//! | `g` | log reads |
//! | `r` | client requests: writes and linearizable reads |
//! | `s` | all of these and everything else that a server handles |
//! | `d` | the server is dead: it handles nothing and sends nothing |
//!
//! No letter affects connection handshakes or balancer traffic, so slow and dead servers register like any other. A
//! message that two letters match gets both delays.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::MAX_DELAY;
use super::{Distribution, LinkFault, MessageKind, Rule, Side};

/// Rule id for a process's own mode.
pub const MODE_RULE: &str = "mode";

const MODE_LETTERS: &str = "p, a, c, g, r, s (a delay in seconds) and d (dead)";

/// A server's call delays, and whether it is dead. Its text form is `p:10::a:20::c:30`.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Mode {
    /// Delays in input order, without duplicates.
    delays: Vec<(CallKind, Duration)>,
    dead: bool,
}

/// A kind of call that a mode can delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CallKind {
    Prepare,
    Accept,
    Commit,
    LogRead,
    Request,
    All,
}

impl CallKind {
    const ALL: [(char, CallKind); 6] = [
        ('p', CallKind::Prepare),
        ('a', CallKind::Accept),
        ('c', CallKind::Commit),
        ('g', CallKind::LogRead),
        ('r', CallKind::Request),
        ('s', CallKind::All),
    ];

    fn character(self) -> char {
        let known = CallKind::ALL.iter().find(|(_, kind)| *kind == self);
        known.map_or('?', |(character, _)| *character)
    }

    fn kinds(self) -> Vec<MessageKind> {
        match self {
            CallKind::Prepare => vec![MessageKind::Prepare],
            CallKind::Accept => vec![MessageKind::Accept],
            CallKind::Commit => vec![MessageKind::Commit, MessageKind::Learn],
            CallKind::LogRead => vec![MessageKind::LogRead],
            CallKind::Request => vec![MessageKind::Request],
            CallKind::All => MessageKind::all_service(),
        }
    }
}

/// A parse error in a mode, with its span.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}; {help}")]
pub struct ModeError {
    /// Zero-based index of the first offending character.
    pub start: usize,
    /// Length of the span in characters.
    pub length: usize,
    pub message: String,
    pub help: String,
}

impl Mode {
    /// Returns the link rules that put `server` into this mode, all with the same id.
    pub fn rules(&self, id: &str, server: &str) -> Vec<Rule> {
        let rule = |from: &str, to: &str, on, kinds, fault| Rule {
            id: id.to_owned(),
            from: from.to_owned(),
            to: to.to_owned(),
            kinds,
            types: Vec::new(),
            ports: Vec::new(),
            on,
            probability: 1.0,
            what: fault,
        };
        let mut rules = Vec::new();
        if self.dead {
            let kinds = MessageKind::all_service();
            rules.push(rule(
                "*",
                server,
                Side::Receive,
                kinds.clone(),
                LinkFault::Drop,
            ));
            rules.push(rule(server, "*", Side::Send, kinds, LinkFault::Drop));
        }
        for (call, by) in &self.delays {
            let by_us = by.as_micros() as u64;
            if by_us > 0 {
                let fault = LinkFault::Delay {
                    by_us,
                    jitter_us: 0,
                    distribution: Distribution::Uniform,
                };
                rules.push(rule("*", server, Side::Receive, call.kinds(), fault));
            }
        }
        rules
    }

    /// Multiplies every delay by `factor`, rounding to whole microseconds but never to zero.
    pub fn scaled(&self, factor: f64) -> Mode {
        let scale = |by: Duration| match by.is_zero() {
            true => by,
            false => {
                Duration::from_micros(((by.as_micros() as f64 * factor).round() as u64).max(1))
                    .min(MAX_DELAY)
            }
        };
        let delays = self.delays.iter();
        Mode {
            delays: delays.map(|(kind, by)| (*kind, scale(*by))).collect(),
            dead: self.dead,
        }
    }
}

impl FromStr for Mode {
    type Err = ModeError;

    fn from_str(text: &str) -> Result<Mode, ModeError> {
        let mut mode = Mode {
            delays: Vec::new(),
            dead: false,
        };
        let mut start = 0;
        for part in text.split("::") {
            let length = part.chars().count();
            mode.parse_part(part).map_err(|(message, help)| ModeError {
                start,
                length: length.max(1),
                message,
                help,
            })?;
            start += length + 2;
        }
        if !mode.dead && mode.delays.iter().all(|(_, by)| by.is_zero()) {
            return Err(ModeError {
                start: 0,
                length: text.chars().count(),
                message: format!("the mode `{text}` delays nothing"),
                help: "give a number of seconds above 0, such as p:10, or d for a dead server"
                    .into(),
            });
        }
        Ok(mode)
    }
}

impl Mode {
    /// Parses one `::`-separated part. An error is a message and a hint.
    fn parse_part(&mut self, part: &str) -> Result<(), (String, String)> {
        let (name, number) = match part.split_once(':') {
            Some((name, number)) => (name.trim(), Some(number.trim())),
            None => (part.trim(), None),
        };
        if name == "d" {
            if self.dead {
                return Err(duplicate_error("d"));
            }
            if number.is_some_and(|number| seconds(number) != Ok(Duration::ZERO)) {
                let message = format!("`{}`: `d` takes no duration", part.trim());
                return Err((message, "write d or d:0".into()));
            }
            self.dead = true;
            return Ok(());
        }
        let known = CallKind::ALL
            .iter()
            .find(|(character, _)| name.chars().eq([*character]));
        let Some((_, kind)) = known else {
            let message = match name {
                "" => "a letter is missing here".into(),
                name => format!("unknown letter `{name}` in a mode"),
            };
            return Err((message, format!("the letters are {MODE_LETTERS}")));
        };
        if self.delays.iter().any(|(earlier, _)| earlier == kind) {
            return Err(duplicate_error(name));
        }
        let Some(number) = number else {
            let message = format!("`{name}` needs a number of seconds");
            return Err((message, format!("write {name}:10")));
        };
        let by = seconds(number)?;
        self.delays.push((*kind, by));
        Ok(())
    }
}

fn duplicate_error(letter: &str) -> (String, String) {
    (
        format!("`{letter}` is given twice"),
        "use each letter once, and join the parts of a mode with `::`".into(),
    )
}

/// Parses a decimal number of seconds.
fn seconds(text: &str) -> Result<Duration, (String, String)> {
    let plain = text.chars().all(|c| c.is_ascii_digit() || c == '.')
        && text.starts_with(|c: char| c.is_ascii_digit());
    let number: Option<f64> = text.parse().ok().filter(|_| plain);
    let Some(number) = number else {
        return Err((
            format!("`{text}` is not a number of seconds"),
            "write it without a unit: p:10 or p:0.5".into(),
        ));
    };
    if number > MAX_DELAY.as_secs_f64() {
        return Err((
            format!("`{text}` seconds is too long"),
            format!("the maximum is {}", MAX_DELAY.as_secs()),
        ));
    }
    Ok(Duration::from_micros((number * 1e6).round() as u64))
}

impl TryFrom<String> for Mode {
    type Error = <Mode as FromStr>::Err;

    fn try_from(text: String) -> Result<Mode, Self::Error> {
        text.parse()
    }
}

impl From<Mode> for String {
    fn from(mode: Mode) -> String {
        mode.to_string()
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        if self.dead {
            f.write_str("d:0")?;
            separator = "::";
        }
        for (kind, by) in &self.delays {
            let kind = kind.character();
            write!(f, "{separator}{kind}:{}", by.as_micros() as f64 / 1e6)?;
            separator = "::";
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::net_faults::{LinkRules, Links, Verdict};

    fn mode(text: &str) -> Mode {
        text.parse().expect("a mode")
    }

    fn parse_error(text: &str) -> (usize, usize, String, String) {
        let error = text.parse::<Mode>().expect_err("not a mode");
        (error.start, error.length, error.message, error.help)
    }

    /// The links of s1 in this mode.
    fn links(text: &str) -> Links {
        let table = LinkRules {
            generation: 1,
            rules: mode(text).rules("mode", "s1"),
        };
        assert_eq!(table.check(), Ok(()));
        let mut links = Links::new(1);
        links.load(table);
        links
    }

    fn seconds_at_s1(links: &mut Links, kind: MessageKind) -> f64 {
        let verdict = links.pass(Side::Receive, "s2", "s1", kind);
        verdict.copies()[0].as_secs_f64()
    }

    #[test]
    fn each_letter_delays_its_kinds_on_receipt() {
        let mut links = links("p:10::a:20::c:30::g:4::r:0.5");
        let expected = [
            (MessageKind::Prepare, 10.0),
            (MessageKind::Promise, 0.0),
            (MessageKind::Accept, 20.0),
            (MessageKind::Accepted, 0.0),
            (MessageKind::Commit, 30.0),
            (MessageKind::Heartbeat, 0.0),
            (MessageKind::CatchUp, 0.0),
            (MessageKind::Learn, 30.0),
            (MessageKind::Forward, 0.0),
            (MessageKind::Request, 0.5),
            (MessageKind::LogRead, 4.0),
            (MessageKind::Session, 0.0),
            (MessageKind::Control, 0.0),
        ];
        assert_eq!(expected.len(), MessageKind::ALL.len());
        for (kind, seconds) in expected {
            assert_eq!(seconds_at_s1(&mut links, kind), seconds, "{kind:?}");
            let sent = links.pass(Side::Send, "s1", "s2", kind);
            assert_eq!(sent, Verdict::Untouched);
            let elsewhere = links.pass(Side::Receive, "s1", "s2", kind);
            assert_eq!(elsewhere, Verdict::Untouched);
        }
    }

    #[test]
    fn s_delays_all_but_control_and_adds_up() {
        let mut links = links("s:2::p:1");
        for kind in MessageKind::ALL {
            let expected = match kind {
                MessageKind::Control => 0.0,
                MessageKind::Prepare => 3.0,
                _ => 2.0,
            };
            assert_eq!(seconds_at_s1(&mut links, kind), expected, "{kind:?}");
        }
    }

    #[test]
    fn dead_server_drops_all_but_control_messages() {
        for text in ["d", "d:0", "p:10::d"] {
            let mut links = links(text);
            for kind in MessageKind::ALL {
                let expected = match kind {
                    MessageKind::Control => Verdict::Untouched,
                    _ => Verdict::Dropped,
                };
                for (side, from, to) in [(Side::Receive, "ann", "s1"), (Side::Send, "s1", "ann")] {
                    assert_eq!(links.pass(side, from, to, kind), expected, "{kind:?}");
                }
            }
        }
    }

    #[test]
    fn order_is_free_and_zero_adds_no_delay() {
        assert_eq!(mode("c:30::p:10").to_string(), "c:30::p:10");
        assert_eq!(mode(" p : 1.5 ::a:0").to_string(), "p:1.5::a:0");
        assert_eq!(mode("p:10::d").to_string(), "d:0::p:10");
        assert_eq!(mode("p:1::a:0").rules("mode", "s1").len(), 1);
    }

    #[test]
    fn errors_carry_their_span() {
        let cases = [
            ("p:10::x:2", 6, 3, "unknown letter `x` in a mode"),
            ("p:10::", 6, 1, "a letter is missing here"),
            ("", 0, 1, "a letter is missing here"),
            ("p:10::a:2::p:1", 11, 3, "`p` is given twice"),
            ("d::d", 3, 1, "`d` is given twice"),
            ("p", 0, 1, "`p` needs a number of seconds"),
            ("p:10s", 0, 5, "`10s` is not a number of seconds"),
            ("p:-1", 0, 4, "`-1` is not a number of seconds"),
            ("p:1e3", 0, 5, "`1e3` is not a number of seconds"),
            ("p:inf", 0, 5, "`inf` is not a number of seconds"),
            ("p:", 0, 2, "`` is not a number of seconds"),
            ("p:10:a:20", 0, 9, "`10:a:20` is not a number of seconds"),
            ("p:3601", 0, 6, "`3601` seconds is too long"),
            ("p:1::d:5", 5, 3, "`d:5`: `d` takes no duration"),
            ("p:0::a:0", 0, 8, "the mode `p:0::a:0` delays nothing"),
        ];
        for (text, start, length, message) in cases {
            let (found_start, found_length, found, help) = parse_error(text);
            let found = (found_start, found_length, found.as_str());
            assert_eq!(found, (start, length, message), "{text}");
            assert!(!help.is_empty());
        }
    }

    #[test]
    fn scaling_never_rounds_a_delay_to_zero() {
        assert_eq!(
            mode("p:10::a:0::c:0.00001::d").scaled(0.1).to_string(),
            "d:0::p:1::a:0::c:0.000001"
        );
        assert_eq!(mode("p:0.000001").scaled(0.01).to_string(), "p:0.000001");
        assert_eq!(mode("s:3000").scaled(100.0).to_string(), "s:3600");
    }

    proptest! {
        #![proptest_config(test_settings::seeded(256))]

        #[test]
        fn display_round_trips(
            numbers in prop::collection::vec(prop::option::of(1..3_600_000_000_u64), 6),
            dead: bool,
        ) {
            let delays = CallKind::ALL.iter().zip(numbers).filter_map(|((_, letter), number)| {
                Some((*letter, Duration::from_micros(number?)))
            });
            let mode = Mode { delays: delays.collect(), dead };
            prop_assume!(dead || !mode.delays.is_empty());
            prop_assert_eq!(mode.to_string().parse(), Ok(mode));
        }

        #[test]
        fn error_spans_stay_in_bounds(text in "[pacgrsd:. 0-9é]{0,12}") {
            if let Err(error) = text.parse::<Mode>() {
                prop_assert!(error.start + error.length <= text.chars().count().max(1) + 1);
            }
        }
    }
}
