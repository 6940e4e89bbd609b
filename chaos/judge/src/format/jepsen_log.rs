//! Parser for Jepsen's log lines, such as `INFO [2024-01-31 10:00:00,123] jepsen worker 4 - jepsen.util 4 :invoke :cas
//! [1 3]`, and for its `history.txt`, which has no log prefix.
//!
//! A line is an operation if it contains a process number, a type, a function and a value in sequence. The prefix is
//! ignored, unless it ends in a word of prose. The text after the value is a free-form error, which may span several
//! lines. All other lines are ignored, including those of the nemesis.

use std::borrow::Cow;
use std::io::BufRead;

use super::ImportError;
use super::event::{Event, EventType, parse_datetime};
use crate::format::edn::Reader;
use crate::format::value::Value;

pub(crate) fn read(
    input: impl BufRead,
    on_event: &mut dyn FnMut(Event) -> Result<(), ImportError>,
) -> Result<(), ImportError> {
    for_each_event(input, &mut |line, fields| on_event(event(line, fields)?))
}

/// Passes each call and return to the callback, with its line number.
pub(crate) fn for_each_event(
    mut input: impl BufRead,
    on_event: &mut dyn FnMut(u64, &LogFields) -> Result<(), ImportError>,
) -> Result<(), ImportError> {
    let mut bytes = Vec::new();
    let mut line = 0;
    let mut first_is_bare = None;
    loop {
        bytes.clear();
        line += 1;
        let length = input
            .read_until(b'\n', &mut bytes)
            .map_err(|error| ImportError::new(line, format!("cannot be read: {error}"), ""))?;
        if length == 0 {
            break;
        }
        let text = String::from_utf8_lossy(&bytes);
        let Some(mut fields) = parse_fields(&text) else {
            continue;
        };
        fields.is_utf8 = matches!(text, Cow::Borrowed(_));
        // If operations have a log prefix, a line without one continues an error message.
        let is_bare = fields.prefix.trim().is_empty();
        if *first_is_bare.get_or_insert(is_bare) || !is_bare {
            on_event(line, &fields)?;
        }
    }
    if first_is_bare.is_none() && line > 1 {
        return Err(ImportError::new(
            0,
            "it contains no operation",
            "a history has one map per line ({:process 0, :type :invoke, :f :read, :value nil}, or the \
             same in JSON), or Jepsen's log lines (INFO  jepsen.util - 0 :invoke :read nil)",
        ));
    }
    Ok(())
}

/// Whether the line is the call or return of a client's operation.
pub(crate) fn is_operation(line: &str) -> bool {
    parse_fields(line).is_some()
}

/// The fields of a call or return line.
pub(crate) struct LogFields<'a> {
    /// The log prefix before the process number.
    prefix: &'a str,
    pub process: &'a str,
    pub kind: EventType,
    function: &'a str,
    /// The value and the rest of the line.
    pub rest: &'a str,
    /// If not, the line's invalid bytes have become U+FFFD.
    is_utf8: bool,
}

impl LogFields<'_> {
    /// The first date and time in the log prefix.
    pub fn time(&self) -> Option<i128> {
        let digits = self
            .prefix
            .char_indices()
            .filter(|(_, ch)| ch.is_ascii_digit());
        let mut moments = digits.filter_map(|(offset, _)| parse_datetime(&self.prefix[offset..]));
        moments.next().map(|(moment, _)| moment)
    }
}

fn parse_fields(line: &str) -> Option<LogFields<'_>> {
    let (mut before, mut rest) = ("", line);
    loop {
        let (process, after) = next_token(rest)?;
        let is_number = process.bytes().all(|byte| byte.is_ascii_digit());
        let in_sentence = !before.is_empty() && before.chars().all(char::is_lowercase);
        if is_number
            && !in_sentence
            && let Some((kind, function, value)) = parse_operation(after)
        {
            return Some(LogFields {
                prefix: &line[..line.len() - rest.len()],
                process,
                kind,
                function,
                rest: value.trim_start(),
                is_utf8: true,
            });
        }
        (before, rest) = (process, after);
    }
}

/// Parses the type and the function, and returns the rest of the text.
fn parse_operation(text: &str) -> Option<(EventType, &str, &str)> {
    let (kind, rest) = next_token(text)?;
    let kind = EventType::parse(kind.strip_prefix(':')?)?;
    let (function, rest) = next_token(rest)?;
    let quoted = || function.strip_prefix('"')?.strip_suffix('"');
    let function = function.strip_prefix(':').or_else(quoted)?;
    let is_plain = function.chars().all(|ch| ch.is_ascii_graphic());
    is_plain.then_some((kind, function, rest))
}

fn next_token(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start();
    let end = text.find(char::is_whitespace).unwrap_or(text.len());
    (end > 0).then(|| text.split_at(end))
}

fn event(line: u64, fields: &LogFields) -> Result<Event, ImportError> {
    let mut reader = Reader::new(fields.rest.as_bytes(), false);
    let value = match reader.bare_form() {
        Ok(Some(value)) => value,
        // The call already has the argument.
        _ if matches!(fields.kind, EventType::Fail | EventType::Info) => Value::Nil,
        other => {
            let reason = other
                .err()
                .map_or("there is none".into(), |error| error.reason);
            return Err(ImportError::new(
                line,
                format!("the value of this operation cannot be read: {reason}"),
                "it must be one value, such as nil, 3 or [1 3]: \
                 INFO  jepsen.util - 4 :invoke :cas [1 3]",
            ));
        }
    };
    let error = String::from_utf8_lossy(reader.unread());
    // Replacement would make different values equal. It does no harm in the log prefix or the error.
    let replaced = |text: &str| text.matches(char::REPLACEMENT_CHARACTER).count();
    if !fields.is_utf8 && value != Value::Nil && replaced(fields.rest) > replaced(&error) {
        return Err(ImportError::new(
            line,
            "the value of this operation is not UTF-8",
            "convert the file, as in: iconv -f WINDOWS-1252 -t UTF-8",
        ));
    }
    let error = error.trim();
    Ok(Event {
        line,
        process: fields.process.to_string(),
        kind: fields.kind,
        function: fields.function.into(),
        key: None,
        value,
        error: (!error.is_empty()).then(|| Value::text(error)),
        position: None,
        is_final: false,
        time: fields.time(),
        export: Default::default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Option<(String, EventType, String, Value, Option<Value>)> {
        let event = event(1, &parse_fields(line)?).expect("well-formed");
        Some((
            event.process,
            event.kind,
            event.function.to_string(),
            event.value,
            event.error,
        ))
    }

    #[test]
    fn fields_are_split_on_whitespace_after_any_prefix() {
        let cas = Some((
            "4".to_string(),
            EventType::Invoke,
            "cas".to_string(),
            Value::List(vec![Value::Int(1), Value::Int(3)]),
            None,
        ));
        for line in [
            "INFO  jepsen.util - 4 :invoke :cas [1 3]",
            "INFO  jepsen.util - 4\t:invoke\t:cas\t[1 3]\r\n",
            "2014-06-01 12:00:00,123{GMT}\tINFO\t[worker 0] jepsen.util: 4\t:invoke\t:cas\t[1, 3]",
            "12:00:01.5 INFO jepsen.util - 4   :invoke :cas (1 3)",
            "4\t:invoke\t:cas\t[1 3]",
            "INFO [2017-03-30 15:28:17,423] jepsen worker 2 - jepsen.util 4  :invoke :cas [1 3]",
            "INFO [2026-09-27 10:00:02,000] jepsen worker 0 - jepsen.print 4\t:invoke\t:cas\t[1 3]",
            "2026-09-27 10:00:02,000{GMT}\tINFO\t[jepsen worker 0] j.print: 4\t:invoke\t\"cas\"\t[1 3]",
            "INFO 4 :invoke :cas [1 3]",
            "4\u{a0}:invoke\u{a0}:cas\u{a0} [1 3]",
            "client-7 | 4 :invoke :cas [1 3]",
        ] {
            assert_eq!(parsed(line), cas, "{line}");
        }
        let (_, kind, _, value, error) =
            parsed("INFO jepsen.util - 7 :fail :cas [1 2] :timed-out").expect("an operation");
        assert_eq!(kind, EventType::Fail);
        assert_eq!(value.to_string(), "[1 2]");
        assert_eq!(error, Some(Value::text(":timed-out")));
    }

    #[test]
    fn a_value_must_be_utf8() {
        let reads = |bytes: &[u8]| read(bytes, &mut |_| Ok(())).is_ok();
        assert!(!reads(b"0 :ok :read \"\xe8\"\n"));
        assert!(reads(b"\xe8 - 0 :fail :write 3 \xe8\n"));
        assert!(reads("0 :ok :read \"\u{fffd}\"\n".as_bytes()));
    }

    #[test]
    fn what_follows_the_value_is_text() {
        let text = "\
            INFO jepsen.util - 7 :invoke :write 3\n\
            INFO jepsen.util - 7 :info :write 3 java.io.IOException: \"unclosed ] } ( #< \\q {:a\n\
            7 :ok :write 4\n\
            \tat 7 :ok :read 5 (client.clj:8)\n\
            INFO jepsen.util - 8 :fail :read indeterminate: ] 9 :ok :read 1\n";
        let mut taken = Vec::new();
        let mut on_event = |event: Event| {
            taken.push((
                event.line,
                event.process,
                event.kind,
                event.value.to_string(),
            ));
            Ok(())
        };
        read(text.as_bytes(), &mut on_event).expect("a log");
        let taken: Vec<_> = taken
            .iter()
            .map(|(line, process, kind, value)| (*line, &**process, *kind, &**value))
            .collect();
        assert_eq!(
            taken,
            [
                (1, "7", EventType::Invoke, "3"),
                (2, "7", EventType::Info, "3"),
                (5, "8", EventType::Fail, "indeterminate:"),
            ]
        );
    }

    #[test]
    fn other_lines_are_ignored() {
        for line in [
            "",
            "INFO  jepsen.util - :nemesis\t:info\t:start\t\"Cut off\"",
            "INFO  jepsen.core - Worker 4 starting",
            "INFO  jepsen.util - 4 :crash :read nil",
            "at 4 :invoke :read",
            "   at clojure.core$eval.invoke(core.clj)",
        ] {
            assert_eq!(parsed(line), None, "{line}");
        }
    }

    #[test]
    fn truncated_value_is_an_error() {
        for line in ["4 :invoke :cas [1 3", "4 :invoke :read", "4 :ok :read \"x"] {
            let fields = parse_fields(line).expect("an operation");
            assert!(event(7, &fields).is_err(), "{line}");
        }
    }
}
