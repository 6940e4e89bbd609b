//! Parsers and formatters for plan values: durations, numbers, sizes, rates and message kinds.
//!
//! Every parser is a pure function, and its error carries the span of the offending characters.

use std::time::Duration;

use paxosctl_faults::host::{ClockRate, FURTHEST_JUMP};
use paxosctl_faults::link::MessageKind;
use paxosctl_node::net_faults::{Mode, ModeError};

/// A parse error, with its span in the input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ParseError {
    /// Zero-based index of the first offending character.
    pub start: usize,
    /// Length of the span in characters.
    pub length: usize,
    pub message: String,
    /// Empty if the message says what to do.
    pub help: String,
}

impl ParseError {
    pub fn new(
        start: usize,
        length: usize,
        message: impl Into<String>,
        help: impl Into<String>,
    ) -> ParseError {
        ParseError {
            start,
            length,
            message: message.into(),
            help: help.into(),
        }
    }

    pub fn whole(text: &str, message: impl Into<String>, help: impl Into<String>) -> ParseError {
        ParseError::new(0, text.chars().count(), message, help)
    }
}

/// Converts to whole microseconds, the time unit of histories.
pub fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

/// In seconds.
const DAY: u64 = 24 * 60 * 60;
const YEAR: u64 = 365 * DAY;
/// The longest duration that a plan may name, except for the jump of a clock.
pub(crate) const MAX_DURATION: Duration = Duration::from_secs(DAY);

/// Parses a duration in plan syntax: `500ms`, `30m`, `1h30m`.
///
/// # Errors
/// The error message, followed by a hint.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    duration(text).map_err(|error| format!("{}: {}", error.message, error.help))
}

/// `250us`, `150ms`, `1.5s`, `2m`, `1h`, `1d`, `1m30s`; also `1 s`, `500 msec`, `2 minutes`.
pub(crate) fn duration(text: &str) -> Result<Duration, ParseError> {
    match unlimited_duration(text)? {
        duration if duration <= MAX_DURATION => Ok(duration),
        _ => Err(ParseError::whole(
            text,
            format!("`{text}` is too long"),
            "the longest duration in a plan is 24h",
        )),
    }
}

fn unlimited_duration(text: &str) -> Result<Duration, ParseError> {
    const HELP: &str = "write a number and a unit: 500us, 150ms, 2s, 1.5s, 1m30s";
    let trimmed = text.trim();
    if trimmed.starts_with('-') {
        return Err(ParseError::whole(text, "a time cannot be negative", HELP));
    }
    if let Ok(number) = trimmed.parse::<f64>()
        && trimmed.chars().all(|c| c.is_ascii_digit() || c == '.')
    {
        // Zero needs no unit.
        if number == 0.0 {
            return Ok(Duration::ZERO);
        }
        let help = format!("did you mean {trimmed}s or {trimmed}ms?");
        return Err(ParseError::whole(
            text,
            format!("`{text}` has no unit"),
            help,
        ));
    }
    let bad = || {
        let point = trimmed.replace(',', ".");
        let help = match trimmed.contains(',') && unlimited_duration(&point).is_ok() {
            true => format!("write {point}, with a decimal point"),
            false => HELP.to_owned(),
        };
        ParseError::whole(text, format!("`{text}` is not a duration"), help)
    };
    let mut total_seconds = 0.0;
    let mut rest = trimmed;
    let mut last_unit = f64::INFINITY;
    if rest.is_empty() {
        return Err(bad());
    }
    while !rest.is_empty() {
        let (number, unit, after) = quantity(rest).ok_or_else(bad)?;
        let unit = match unit.to_ascii_lowercase().as_str() {
            "us" | "usec" | "microsecond" | "microseconds" => 1e-6,
            "ms" | "msec" | "millisecond" | "milliseconds" => 1e-3,
            "s" | "sec" | "secs" | "second" | "seconds" => 1.0,
            "m" | "min" | "mins" | "minute" | "minutes" => 60.0,
            "h" | "hr" | "hour" | "hours" => 3600.0,
            "d" | "day" | "days" => DAY as f64,
            "w" | "week" | "weeks" => 7.0 * DAY as f64,
            "y" | "year" | "years" => YEAR as f64,
            _ => return Err(bad()),
        };
        // 30s1m or 1s1s is more likely a typo than a sum.
        if unit >= last_unit {
            return Err(bad());
        }
        last_unit = unit;
        total_seconds += number * unit;
        rest = after;
    }
    // Histories count in whole microseconds.
    if total_seconds > 0.0 && total_seconds < 1e-6 {
        let message = format!("`{text}` is too short");
        return Err(ParseError::whole(text, message, "the minimum is 1us"));
    }
    Ok(Duration::from_micros((total_seconds * 1e6).round() as u64))
}

/// Splits off a number and its optional unit, and returns them with the rest: `1 s`, `64KiB`, `1m30s`.
fn quantity(text: &str) -> Option<(f64, &str, &str)> {
    let is_digit = |c: char| c.is_ascii_digit() || c == '.';
    let digits = text.find(|c| !is_digit(c)).unwrap_or(text.len());
    let number = text[..digits].parse().ok()?;
    let rest = text[digits..].trim_start();
    let unit_end = rest.find(|c: char| !c.is_ascii_alphabetic());
    let (unit, rest) = rest.split_at(unit_end.unwrap_or(rest.len()));
    Some((number, unit, rest.trim_start()))
}

/// Parses an integer in the inclusive range.
pub(crate) fn whole_number(text: &str, min: u64, max: u64) -> Result<u64, ParseError> {
    let help = if max == u64::MAX {
        "write an integer".to_owned()
    } else {
        format!("write an integer from {min} to {max}")
    };
    let number: u64 = match text.trim().parse() {
        Ok(number) => number,
        Err(_) => {
            let message = format!("`{text}` is not an integer");
            return Err(ParseError::whole(text, message, help));
        }
    };
    if (min..=max).contains(&number) {
        Ok(number)
    } else {
        let message = format!("{number} is out of range");
        Err(ParseError::whole(text, message, help))
    }
}

/// Parses a fraction in (0, 1]: `99.9%` or `0.999`.
pub(crate) fn share(text: &str) -> Result<f64, ParseError> {
    const HELP: &str = "write a fraction above 0 and up to 100%, such as 25% or 0.25";
    let trimmed = text.trim();
    let value = match trimmed.strip_suffix('%') {
        Some(percent) => percent.trim().parse::<f64>().map(|percent| percent / 100.0),
        None => trimmed.parse::<f64>(),
    };
    let (message, suggestion) = match value {
        // Some probabilities are stored in parts per million.
        Ok(value) if value > 0.0 && value < 1e-6 => {
            let message = format!("`{text}` is too small");
            return Err(ParseError::whole(text, message, "the minimum is 0.0001%"));
        }
        Ok(value) if value > 0.0 && value <= 1.0 => return Ok(value),
        Ok(_) => ("is out of range", format!("{trimmed}%")),
        Err(_) => ("is not a fraction or percentage", trimmed.replace(',', ".")),
    };
    let has_suggestion =
        suggestion != trimmed && !suggestion.ends_with("%%") && share(&suggestion).is_ok();
    let help = match has_suggestion {
        true => format!("did you mean {suggestion}?"),
        false => HELP.to_owned(),
    };
    Err(ParseError::whole(text, format!("`{text}` {message}"), help))
}

/// Formats a fraction: `25%`, or `0.0123456` where a percentage would lose precision.
pub(crate) fn format_share(value: f64) -> String {
    // Round away floating-point artifacts such as 14.000000000000002.
    let percent = format!("{}%", (value * 1e5).round() / 1e3);
    match share(&percent) == Ok(value) {
        true => percent,
        false => value.to_string(),
    }
}

/// The most operations per second of a plan's loads.
pub(crate) const MAX_RATE: f64 = 1e6;

/// Parses a rate into messages per second: `200/s`, `0.5/s`, `50/sec`, `3000/min`.
pub(crate) fn rate(text: &str) -> Result<f64, ParseError> {
    let (number, time) = text.split_once('/').unwrap_or((text, ""));
    let seconds = match time.trim().to_ascii_lowercase().as_str() {
        "s" | "sec" | "second" => 1.0,
        "m" | "min" | "minute" => 60.0,
        "h" | "hr" | "hour" => 3600.0,
        _ => {
            let help = match text.trim().parse::<u32>() {
                Ok(number) => format!("write a rate per second: {number}/s"),
                Err(_) => "write a rate per second: 200/s".to_owned(),
            };
            let message = format!("`{text}` is not a rate");
            return Err(ParseError::whole(text, message, help));
        }
    };
    match number.trim().parse::<f64>() {
        Ok(number) if number > 0.0 && number / seconds <= MAX_RATE => Ok(number / seconds),
        _ => Err(ParseError::whole(
            text,
            format!("`{text}` is not a rate above 0 and up to 1000000/s"),
            "write a rate per second: 200/s",
        )),
    }
}

/// The longest text of one message, in bytes.
pub(crate) const MAX_TEXT_BYTES: u32 = 16 * 1024;

/// The longest value that a load writes to an external system.
const MAX_VALUE_BYTES: u32 = 1 << 20;

/// Splits a range into its bounds: `2s..4s`, also `2s-4s` and `2s … 4s`.
fn split_range(text: &str) -> Option<(&str, &str)> {
    let dots = text.split_once("..").or_else(|| text.split_once('…'));
    // A leading dash is a sign.
    let (min, max) = dots.or_else(|| text.split_once('-').filter(|(one, _)| !one.is_empty()))?;
    Some((min.trim(), max.trim()))
}

/// Parses an inclusive range such as `2s..4s`. `3s` means `3s..3s`.
pub(crate) fn duration_range(text: &str) -> Result<(Duration, Duration), ParseError> {
    let Some((min, max)) = split_range(text) else {
        return duration(text).map(|same| (same, same));
    };
    let (min, max) = (duration(min)?, duration(max)?);
    if min > max {
        let help = format!("write {}..{}", format_duration(max), format_duration(min));
        return Err(ParseError::whole(
            text,
            "the range ends before it begins",
            help,
        ));
    }
    Ok((min, max))
}

/// Formats a range in plan syntax: `2s..4s`, or `3s`.
pub(crate) fn format_duration_range((min, max): (Duration, Duration)) -> String {
    match min == max {
        true => format_duration(min),
        false => format!("{}..{}", format_duration(min), format_duration(max)),
    }
}

/// Parses `30s`, `+30s` or `-30s` into the magnitude and whether it is negative.
pub(crate) fn signed_duration(text: &str) -> Result<(Duration, bool), ParseError> {
    const HELP: &str = "write a signed offset, such as 30s or -30s";
    let trimmed = text.trim();
    let (back, rest) = match trimmed.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, trimmed.strip_prefix('+').unwrap_or(trimmed)),
    };
    let by =
        unlimited_duration(rest).map_err(|error| ParseError::whole(text, error.message, HELP))?;
    if by > FURTHEST_JUMP {
        let help = format!("a clock can jump by at most {}", show_jump(FURTHEST_JUMP));
        return Err(ParseError::whole(
            text,
            format!("`{text}` is too large"),
            help,
        ));
    }
    if by.is_zero() {
        return Err(ParseError::whole(text, "a clock jump cannot be 0", HELP));
    }
    Ok((by, back))
}

/// The distance of a jump as a plan writes it: `30s`, `15d`, `2y`.
pub(crate) fn show_jump(by: Duration) -> String {
    match (by.as_secs(), by.subsec_nanos()) {
        (seconds @ YEAR.., 0) if seconds.is_multiple_of(YEAR) => format!("{}y", seconds / YEAR),
        (seconds @ DAY.., 0) if seconds.is_multiple_of(DAY) => format!("{}d", seconds / DAY),
        _ => format_duration(by),
    }
}

/// Converts a magnitude and a direction to signed microseconds.
pub(crate) fn signed_micros(by: Duration, back: bool) -> i64 {
    let by_us = i64::try_from(micros(by)).unwrap_or(i64::MAX);
    if back { -by_us } else { by_us }
}

/// The rate of a clock, as a multiple of the true rate or as a drift: `1.5`, `1.0002`, `+200ppm`, `-50ppm`.
pub(crate) fn clock_rate(text: &str) -> Result<ClockRate, ParseError> {
    const HELP: &str = "write a multiple of real time from 0.01 to 100, such as 1.5 or 0.5";
    let error = |message: String| ParseError::whole(text, message, HELP);
    let input = text.trim().to_ascii_lowercase();
    let millionths = match input.strip_suffix("ppm") {
        Some(drift) => drift.trim().parse().map(|drift: f64| 1e6 + drift),
        None => (input.strip_suffix('×').unwrap_or(&input).parse()).map(|rate: f64| rate * 1e6),
    };
    let Ok(millionths) = millionths else {
        let help = format!("{HELP}, or a drift, such as +200ppm");
        return Err(ParseError::whole(
            text,
            format!("`{text}` is not a clock rate"),
            help,
        ));
    };
    // The cast saturates, and makes NaN 0.
    let rate = ClockRate::from_millionths(millionths.round() as u32);
    if !ClockRate::ALLOWED.contains(&rate) {
        return Err(error(format!("`{text}` is out of range")));
    }
    match rate {
        ClockRate::TRUE if millionths == 1e6 => {
            Err(error("a clock rate of 1 has no effect".to_owned()))
        }
        ClockRate::TRUE => Err(ParseError::whole(
            text,
            format!("`{text}` is too close to a rate of 1"),
            "the smallest drift is 1ppm, a rate of 1.000001",
        )),
        rate => Ok(rate),
    }
}

/// Parses a size: `512`, `64KiB`, `1.5MiB`, `64kB`. Units with an `i` are binary and the others decimal: `64k` and `64
/// KB` are 64,000.
pub(crate) fn bytes(text: &str) -> Result<u64, ParseError> {
    const HELP: &str = "write a size, such as 512, 64KiB or 1MiB";
    const MAX_BYTES: f64 = (1_u64 << 40) as f64;
    let bad = || ParseError::whole(text, format!("`{text}` is not a size in bytes"), HELP);
    let (number, unit, after) = quantity(text.trim()).ok_or_else(bad)?;
    let unit = match unit.to_ascii_lowercase().as_str() {
        "" | "b" | "byte" | "bytes" => 1.0,
        "k" | "kb" => 1e3,
        "m" | "mb" => 1e6,
        "g" | "gb" => 1e9,
        "ki" | "kib" => 1024.0,
        "mi" | "mib" => 1024.0 * 1024.0,
        "gi" | "gib" => 1024.0 * 1024.0 * 1024.0,
        _ => return Err(bad()),
    };
    if !after.is_empty() {
        return Err(bad());
    }
    let total = number * unit;
    if total > MAX_BYTES || total.fract() != 0.0 {
        let message = format!("`{text}` is out of range");
        return Err(ParseError::whole(text, message, HELP));
    }
    Ok(total as u64)
}

/// Formats a size in plan syntax: `64KiB`, `700B`.
pub(crate) fn format_bytes(bytes: u64) -> String {
    match bytes {
        0 => "0B".to_owned(),
        bytes if bytes.is_multiple_of(1 << 20) => format!("{}MiB", bytes >> 20),
        bytes if bytes.is_multiple_of(1 << 10) => format!("{}KiB", bytes >> 10),
        bytes => format!("{bytes}B"),
    }
}

/// Parses a bandwidth into bytes per second: `1MB/s`, `64KiB/s`, or in bits, `10Mbit/s` and `10Mbps`.
pub(crate) fn byte_rate(text: &str) -> Result<u64, ParseError> {
    let error = |problem: &str| {
        let help = "write bytes or bits per second, at least 1kB/s: 1MB/s, 64KiB/s or 10Mbit/s";
        ParseError::whole(text, format!("`{text}` is {problem}"), help)
    };
    let input = text.trim();
    let amount = ["/s", "/sec", "ps"]
        .iter()
        .find_map(|end| input.strip_suffix(end));
    // `tc` writes 10mbit.
    let amount = amount.or(input.ends_with("bit").then_some(input));
    let amount = amount.ok_or_else(|| error("not a bandwidth"))?.trim();
    let rate = match amount.strip_suffix("bit").or(amount.strip_suffix('b')) {
        Some(_) if input.contains("b/") => return Err(error("ambiguous: bits or bytes?")),
        Some(bits) => bytes(bits).map(|bits| bits / 8),
        None => bytes(amount),
    };
    match rate {
        Ok(rate @ 1000..) => Ok(rate),
        Ok(_) => Err(error("too low")),
        Err(_) => Err(error("not a bandwidth")),
    }
}

/// Formats bytes per second in plan syntax: `1MB/s`.
pub(crate) fn format_byte_rate(bytes: u64) -> String {
    match bytes {
        bytes if bytes.is_multiple_of(1_000_000) => format!("{}MB/s", bytes / 1_000_000),
        bytes if bytes.is_multiple_of(1000) => format!("{}kB/s", bytes / 1000),
        bytes => format!("{}/s", format_bytes(bytes)),
    }
}

/// Parses a YAML 1.2 boolean (`true`, `false`) or a YAML 1.1 boolean (`yes`, `off`).
pub(crate) fn boolean(text: &str) -> Result<bool, ParseError> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" => Ok(true),
        "false" | "no" | "off" => Ok(false),
        _ => Err(ParseError::whole(
            text,
            format!("`{text}` is neither true nor false"),
            "write true or false",
        )),
    }
}

/// Parses a length in bytes or an inclusive range of lengths: `64`, `32..256`, `4KiB`.
pub(crate) fn byte_range(text: &str) -> Result<(u32, u32), ParseError> {
    lengths_up_to(text, MAX_TEXT_BYTES)
}

/// Like [`byte_range`], for the values of an external system.
pub(crate) fn value_range(text: &str) -> Result<(u32, u32), ParseError> {
    lengths_up_to(text, MAX_VALUE_BYTES)
}

fn lengths_up_to(text: &str, max: u32) -> Result<(u32, u32), ParseError> {
    let help = format!("write a length or a range in bytes, up to {max}: 64 or 32..256");
    let error = |message: String| ParseError::whole(text, message, help.clone());
    let (low, high) = split_range(text.trim()).unwrap_or((text, text));
    let parse = |end: &str| bytes(end).map(|bytes| u32::try_from(bytes).unwrap_or(u32::MAX));
    match (parse(low), parse(high)) {
        (Ok(low), Ok(high)) if low > high => {
            Err(error(format!("the range `{text}` ends before it begins")))
        }
        (Ok(low), Ok(high)) if low >= 1 && high <= max => Ok((low, high)),
        (Ok(_), Ok(_)) => Err(error(format!("`{text}` is out of range"))),
        _ => Err(error(format!("`{text}` is not a length in bytes"))),
    }
}

/// Formats a length or range in plan syntax: `64`, `32..256`, `4KiB`.
pub(crate) fn format_byte_range((min, max): (u32, u32)) -> String {
    let show = |bytes: u32| match bytes.is_multiple_of(1024) {
        true => format_bytes(bytes.into()),
        false => bytes.to_string(),
    };
    match min == max {
        true => show(min),
        false => format!("{}..{}", show(min), show(max)),
    }
}

/// The names that plans use for message kinds, each with the kinds that it covers.
pub(crate) const KINDS: [(&str, &[MessageKind]); 13] = [
    ("prepare", &[MessageKind::Prepare]),
    ("promise", &[MessageKind::Promise]),
    ("accept", &[MessageKind::Accept]),
    ("accepted", &[MessageKind::Accepted]),
    ("commit", &[MessageKind::Commit]),
    ("heartbeat", &[MessageKind::Heartbeat]),
    ("catch-up", &[MessageKind::CatchUp, MessageKind::Learn]),
    ("learn", &[MessageKind::Learn]),
    ("forward", &[MessageKind::Forward]),
    (
        "client",
        &[
            MessageKind::Request,
            MessageKind::LogRead,
            MessageKind::Session,
        ],
    ),
    ("request", &[MessageKind::Request]),
    ("log-read", &[MessageKind::LogRead]),
    ("control", &[MessageKind::Control]),
];

/// Converts parsed kinds back to their plan names, covering each kind once.
pub(crate) fn kind_names(kinds: &[MessageKind]) -> Vec<&'static str> {
    let mut left = kinds.to_vec();
    let mut names = Vec::new();
    // Wider names come first and make the narrower ones unnecessary.
    for (name, covered) in KINDS {
        if covered.iter().all(|kind| left.contains(kind)) {
            left.retain(|kind| !covered.contains(kind));
            names.push(name);
        }
    }
    names
}

/// Returns the message kinds that a name covers.
pub(crate) fn kinds(text: &str) -> Result<&'static [MessageKind], ParseError> {
    let trimmed = text.trim();
    let found = KINDS.iter().find(|(name, _)| *name == trimmed);
    found.map(|(_, kinds)| *kinds).ok_or_else(|| {
        let names: Vec<&str> = KINDS.iter().map(|(name, _)| *name).collect();
        let help = match closest(trimmed, names.iter().copied()) {
            Some(name) => format!("did you mean `{name}`?"),
            None => format!("the kinds are {}", names.join(", ")),
        };
        ParseError::whole(text, format!("unknown message kind `{trimmed}`"), help)
    })
}

/// Parses a server mode in the original system's syntax: `p:10::a:20::c:30`.
pub(crate) fn mode(text: &str) -> Result<Mode, ParseError> {
    text.parse().map_err(|error: ModeError| {
        ParseError::new(error.start, error.length, error.message, error.help)
    })
}

/// Returns the candidate that the input is probably a typo of, at most two edits away.
pub fn closest<'a>(input: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    // The cost of a distance is the product of the two lengths.
    const MAX_COMPARED_CHARS: usize = 64;
    let comparable = |word: &str| {
        let start: String = word.chars().take(MAX_COMPARED_CHARS).collect();
        start.to_lowercase().replace('_', "-")
    };
    let input = comparable(input);
    let allowed = match input.chars().count() {
        0..=2 => 0,
        3..=5 => 1,
        _ => 2,
    };
    known
        .map(|name| (strsim::osa_distance(&input, &comparable(name)), name))
        .filter(|(distance, _)| *distance <= allowed)
        // Typos are rare in the first character.
        .min_by_key(|(distance, name)| (*distance, name.chars().next() != input.chars().next()))
        .map(|(_, name)| name)
}

/// Formats a duration in plan syntax: `1.5s`, `150ms`, `250us`.
pub fn format_duration(duration: Duration) -> String {
    let micros = duration.as_micros();
    if micros == 0 {
        "0s".to_owned()
    } else if micros >= 1_000_000 {
        format!("{}s", duration.as_micros() as f64 / 1e6)
    } else if micros.is_multiple_of(1000) {
        format!("{}ms", micros / 1000)
    } else {
        format!("{micros}us")
    }
}

#[cfg(test)]
#[path = "units_tests.rs"]
mod tests;
