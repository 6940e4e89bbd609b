//! Turns a line of any log format into readable text, a severity and a template.

use std::fmt::Write;

use anstream::adapter::strip_str;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::crash_report::{is_trace_heading, starts_stack_trace};
use crate::fnv::fnv1a;
use crate::report::text::truncate;

/// Longer lines are truncated.
const MAX_CHARS: usize = 500;
/// Number of words that make a template. Later words are mostly arguments.
const TEMPLATE_WORDS: usize = 12;
/// A timestamp or a level is looked for among this many leading tokens.
const HEADER_TOKENS: usize = 6;
/// A leading decimal number in this range is a Unix time.
const UNIX_SECONDS: std::ops::Range<f64> = 1e9..4e9;

/// The customary keys of structured logs.
const MESSAGE_KEYS: [&str; 5] = ["msg", "message", "@message", "event", "MESSAGE"];
const LEVEL_KEYS: [&str; 6] = ["level", "severity", "lvl", "@level", "levelname", "s"];
const TIME_KEYS: [&str; 5] = ["t", "ts", "time", "timestamp", "@timestamp"];
const ORIGIN_KEYS: [&str; 4] = ["caller", "logger", "source", "stacktrace"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    Debug,
    Info,
    Warning,
    Error,
}

#[derive(Debug)]
pub struct Message {
    /// Sanitized, and without the line's own timestamp.
    pub text: String,
    /// The length of the text before the fields of a structured line.
    headline_bytes: usize,
    pub severity: Severity,
    /// Whether the line begins an entry of its log: it is structured, or starts with a time, a level or an exception.
    pub has_header: bool,
    /// A hash that lines share if they differ only in numbers, ids and addresses.
    pub template: u64,
}

impl Message {
    /// `None` for a blank line.
    pub fn parse(line: &str) -> Option<Message> {
        let line = strip_str(line.trim_end()).to_string().replace('\t', "    ");
        let mut has_header = true;
        let (headline, fields, severity) = structured(&line).unwrap_or_else(|| {
            let text = without_timestamp(&line);
            has_header = text.len() < line.len()
                || words(text).next().and_then(severity_of).is_some()
                || words(text).take(HEADER_TOKENS).any(is_exception);
            (text.to_owned(), String::new(), plain_severity(&line, text))
        });
        let mut text = truncate(&headline, MAX_CHARS);
        let headline_bytes = text.len();
        if headline_bytes < MAX_CHARS {
            text += &truncate(&fields, MAX_CHARS - headline_bytes);
        }
        // A group of a UUID may happen to have no digit.
        let tokens =
            text[..headline_bytes].split(|c: char| !c.is_alphanumeric() && !"/-".contains(c));
        let tokens = tokens.filter(|token| !token.contains(char::is_numeric));
        let constant = tokens.flat_map(words).take(TEMPLATE_WORDS);
        let template = fnv1a(constant.flat_map(|word| word.bytes().chain(*b" ")));
        (!text.trim().is_empty()).then_some(Message {
            text,
            headline_bytes,
            severity,
            has_header,
            template,
        })
    }

    pub fn is_in_stack_trace(&self) -> bool {
        is_trace_heading(&self.text) || self.text.starts_with("  ")
    }

    /// The text without the fields of a structured line.
    pub fn headline(&self) -> &str {
        &self.text[..self.headline_bytes]
    }
}

/// The constant words of a text. A word with a digit is variable, and so is a path.
pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    let tokens = text.split(|c: char| !c.is_alphanumeric() && c != '/');
    tokens.filter(|token| token.len() > 1 && token.chars().all(char::is_alphabetic))
}

/// Drops a leading time of day, with the date and process id before it. A word before it is content, and keeps it.
fn without_timestamp(line: &str) -> &str {
    let is_time = |bytes: &[u8]| {
        let mut pairs = bytes.iter().zip(b"00:00:00");
        pairs.all(|(byte, shape)| byte == shape || (*shape == b'0' && byte.is_ascii_digit()))
    };
    if let Some((first, rest)) = line.split_once(' ')
        && first.contains('.')
        && first
            .parse()
            .is_ok_and(|seconds| UNIX_SECONDS.contains(&seconds))
    {
        return rest.trim_start();
    }
    let mut end = 0;
    for token in line.split_inclusive(' ').take(HEADER_TOKENS) {
        end += token.len();
        if token.as_bytes().windows(8).any(is_time) && words(token).count() <= 1 {
            let rest = &line[end..];
            let rest = rest.strip_prefix("UTC ").unwrap_or(rest).trim_start();
            return if rest.is_empty() { line } else { rest };
        }
        // The names of months and days have three letters.
        if words(token).any(|word| word.len() != 3 || severity_of(word).is_some()) {
            break;
        }
    }
    line
}

fn severity_of(level: &str) -> Option<Severity> {
    Some(match level.to_ascii_lowercase().as_str() {
        "d" | "dbg" | "debug" | "trc" | "trace" => Severity::Debug,
        "i" | "inf" | "info" | "log" | "note" | "notice" => Severity::Info,
        "w" | "wrn" | "warn" | "warning" => Severity::Warning,
        "c" | "crit" | "e" | "err" | "error" | "f" | "ftl" | "fatal" | "panic" | "critical"
        | "severe" => Severity::Error,
        _ => return None,
    })
}

fn is_exception(word: &str) -> bool {
    word.ends_with("Error") || word.ends_with("Exception")
}

/// `text` is the line without its timestamp.
fn plain_severity(line: &str, text: &str) -> Severity {
    // glog's lines begin with the level and the date: `E0102`.
    let first = line.split(' ').next().and_then(|it| it.split_at_checked(1));
    let glog = first.filter(|(_, date)| date.len() >= 4 && date.parse::<u32>().is_ok());
    let levels = glog.map(|(level, _)| level).into_iter();
    let initial = text
        .split(' ')
        .next()
        .filter(|it| ["C", "E", "F", "W"].contains(it));
    let mut levels = levels.chain(initial).chain(words(text).take(HEADER_TOKENS));
    match starts_stack_trace(line) || words(text).next().is_some_and(is_exception) {
        true => Severity::Error,
        false => levels.find_map(severity_of).unwrap_or(Severity::Info),
    }
}

/// The message, the other fields and the severity of a JSON line.
fn structured(line: &str) -> Option<(String, String, Severity)> {
    let line = Some(line).filter(|line| line.starts_with('{'))?;
    let mut object: Map<String, Value> = serde_json::from_slice(line.as_bytes()).ok()?;
    let level = LEVEL_KEYS.iter().find_map(|key| {
        let severity = severity_of(object.get(*key)?.as_str()?)?;
        object.remove(*key).map(|_| severity)
    });
    object.retain(|key, _| !TIME_KEYS.contains(&key.as_str()));
    let message = take_message(&mut object).or_else(|| {
        let mut nested = object.values_mut().filter_map(Value::as_object_mut);
        nested.find_map(take_message)
    })?;
    // Loggers nest the arguments of a message, which say more than its origin.
    let mut entries: Vec<_> = object.iter().collect();
    entries.sort_by_key(|(key, value)| (ORIGIN_KEYS.contains(&key.as_str()), !value.is_object()));
    let mut fields = String::new();
    for (key, value) in entries {
        match value {
            Value::Object(arguments) => {
                (arguments.iter()).for_each(|(key, value)| write_field(&mut fields, key, value));
            }
            value => write_field(&mut fields, key, value),
        }
    }
    if !fields.is_empty() {
        fields.insert_str(0, " ·");
    }
    Some((message, fields, level.unwrap_or(Severity::Info)))
}

fn take_message(object: &mut Map<String, Value>) -> Option<String> {
    MESSAGE_KEYS.iter().find_map(|key| {
        let message = object.get(*key)?.as_str()?.trim_end().to_owned();
        object.remove(*key).map(|_| message)
    })
}

/// Appends ` key=value`, or ` key.inner=value` for each field of an object.
fn write_field(out: &mut String, key: &str, value: &Value) {
    match value {
        Value::Object(fields) => {
            for (inner, value) in fields {
                if out.len() <= MAX_CHARS {
                    write_field(out, &format!("{key}.{inner}"), value);
                }
            }
        }
        Value::String(text) if !text.contains(' ') => _ = write!(out, " {key}={text}"),
        value => _ = write!(out, " {key}={value}"),
    }
}
