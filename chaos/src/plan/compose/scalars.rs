//! Scalars as Compose reads them: unquoted environment values, command lines and durations.
//!
//! The rules follow the output of `docker compose config`, version 5.5.1.

use std::time::Duration;

use crate::plan::yaml::{Content, YamlNode};

/// Rewrites the unquoted values of every `environment` map. Compose parses them as YAML numbers, booleans or
/// timestamps and prints them again, so that `0755` becomes `493`.
pub(super) fn normalize_environment(node: &mut YamlNode) {
    normalize_values(node, false);
}

fn normalize_values(node: &mut YamlNode, is_environment: bool) {
    match &mut node.content {
        Content::Text(text) if is_environment && text.is_plain => {
            if let Some(printed) = reprint(&text.text) {
                text.replace(printed);
            }
        }
        Content::Empty | Content::Text(_) => {}
        Content::List(items) => {
            for item in items {
                normalize_values(item, false);
            }
        }
        Content::Map(all) => {
            for (key, value) in all {
                let opens = key.text() == Some("environment") && value.is_map();
                normalize_values(value, is_environment || opens);
            }
        }
    }
}

/// The way Go prints the value of a plain scalar; `None` if the value is a string.
fn reprint(plain: &str) -> Option<String> {
    if ["True", "TRUE", "False", "FALSE"].contains(&plain) {
        return Some(plain.to_lowercase());
    }
    if !plain.starts_with(|ch: char| ch.is_ascii_digit() || "+-.".contains(ch)) {
        return None;
    }
    let number = match plain.starts_with('.') {
        true => plain.to_owned(),
        false => plain.replace('_', ""),
    };
    let printed = timestamp(plain).or_else(|| integer(&number));
    printed.or_else(|| float(&number))
}

/// A date, or a time in UTC.
fn timestamp(plain: &str) -> Option<String> {
    let shape = plain.replace(|ch: char| ch.is_ascii_digit(), "0");
    let time = match shape.as_str() {
        "0000-00-00" => "00:00:00",
        "0000-00-00T00:00:00Z" | "0000-00-00 00:00:00" => &plain[11..19],
        _ => return None,
    };
    let is_date = ("01"..="12").contains(&&plain[5..7]) && ("01"..="31").contains(&&plain[8..10]);
    is_date.then(|| format!("{} {time} +0000 UTC", &plain[..10]))
}

fn integer(number: &str) -> Option<String> {
    let digits = number.strip_prefix(['+', '-']).unwrap_or(number);
    let (radix, digits) = match digits.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, &digits[2..]),
        [b'0', b'o' | b'O', ..] => (8, &digits[2..]),
        [b'0', b'b' | b'B', ..] => (2, &digits[2..]),
        [b'0', _, ..] => (8, &digits[1..]),
        _ => (10, digits),
    };
    let value = u64::from_str_radix(digits, radix).ok();
    let value = value.filter(|_| !digits.starts_with('+'))?;
    let sign = if number.starts_with('-') { "-" } else { "" };
    Some(format!("{sign}{value}"))
}

/// Go's `%g`: the shortest digits, with an exponent outside of 0.0001 to 999999.
fn float(number: &str) -> Option<String> {
    let value: f64 = number.parse().ok().filter(|it: &f64| it.is_finite())?;
    let scientific = format!("{value:e}");
    let (mantissa, exponent) = scientific.split_once('e')?;
    Some(match exponent.parse::<i32>().ok()? {
        -4..6 => value.to_string(),
        exponent => format!("{mantissa}e{exponent:+03}"),
    })
}

/// A command line, split into words.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Words {
    pub words: Vec<String>,
    /// The shell operator at which Compose ends the command, dropping the rest.
    pub cut_at: Option<char>,
}

/// Splits a command line as Compose does. `None` if a quote is not closed.
pub(super) fn split_command(line: &str) -> Option<Words> {
    let (mut words, mut cut_at) = (Vec::new(), None);
    let mut word: Option<String> = None;
    let mut quote: Option<char> = None;
    // The character that ends a command substitution, which stays in one word and is not run.
    let mut closing: Option<char> = None;
    let mut chars = line.chars();
    while let Some(ch) = chars.next() {
        let is_bare = quote.is_none() && closing.is_none();
        let literal = match ch {
            '\\' if quote != Some('\'') => match chars.next() {
                Some('n') => '\n',
                Some('t') => '\t',
                next => next.unwrap_or(ch),
            },
            ' ' | '\t' | '\r' | '\n' if is_bare => {
                words.extend(word.take());
                continue;
            }
            ';' | '&' | '|' | '<' | '>' if is_bare => {
                // In `2>&1`, the digits are a file descriptor.
                word.take_if(|word| ch == '>' && word.parse::<u64>().is_ok());
                cut_at = Some(ch);
                break;
            }
            '"' | '\'' if closing != Some(')') && quote.is_none_or(|open| open == ch) => {
                quote = quote.xor(Some(ch));
                word.get_or_insert_default();
                continue;
            }
            _ => {
                if is_bare && ch == '`' {
                    closing = Some('`');
                } else if is_bare && ch == '(' && word.as_ref().is_some_and(|it| it.ends_with('$'))
                {
                    closing = Some(')');
                } else if quote.is_none() && closing == Some(ch) {
                    closing = None;
                }
                ch
            }
        };
        word.get_or_insert_default().push(literal);
    }
    words.extend(word);
    (quote.is_none() && closing.is_none()).then_some(Words { words, cut_at })
}

/// Parses a duration such as `1m30s`.
pub(super) fn duration(text: &str) -> Option<Duration> {
    let is_number = |ch: char| ch.is_ascii_digit() || ch == '.';
    let (mut rest, mut nanos) = (text.trim(), 0.0);
    while !["", "0"].contains(&rest) {
        let (number, after) = rest.split_at(rest.find(|ch| !is_number(ch))?);
        let (unit, after) = after.split_at(after.find(is_number).unwrap_or(after.len()));
        let unit = match unit {
            "ns" => 1.0,
            "us" | "µs" => 1e3,
            "ms" => 1e6,
            "s" => 1e9,
            "m" => 60e9,
            "h" => 3600e9,
            "d" => 86_400e9,
            "w" => 604_800e9,
            _ => return None,
        };
        nanos += number.parse::<f64>().ok()? * unit;
        rest = after;
    }
    // Descriptions have a resolution of microseconds.
    Some(Duration::from_micros((nanos / 1e3).round() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unquoted_values_are_printed_as_by_compose() {
        for (written, printed) in [
            ("0755", "493"),
            ("089", "89"),
            ("0x1F", "31"),
            ("0b11", "3"),
            ("1_000", "1000"),
            ("+12", "12"),
            ("-7", "-7"),
            ("1.10", "1.1"),
            ("1.0", "1"),
            (".5", "0.5"),
            ("1e3", "1000"),
            ("0.00001", "1e-05"),
            ("1234567.5", "1.2345675e+06"),
            ("12345678901234567890123", "1.2345678901234568e+22"),
            ("True", "true"),
            ("2001-01-01", "2001-01-01 00:00:00 +0000 UTC"),
        ] {
            assert_eq!(reprint(written).as_deref(), Some(printed), "{written}");
        }
        for text in [
            "yes", "1:30", "1.2.3", "-inf", "10s", "-Xmx1g", "0.0.0.0", "-",
        ] {
            assert_eq!(reprint(text), None, "{text}");
        }
    }

    #[test]
    fn commands_are_split_as_by_compose() {
        for (line, words, cut_at) in [
            ("a b 2>&1 c", &["a", "b"][..], Some('>')),
            ("a b2>x", &["a", "b2"], Some('>')),
            ("a 'b && c' && d", &["a", "b && c"], Some('&')),
            (
                r#"a "b\nc\"d" 'g\h' "" x;y"#,
                &["a", "b\nc\"d", r"g\h", "", "x"],
                Some(';'),
            ),
            (
                "a `b c` $(d e) # f",
                &["a", "`b c`", "$(d e)", "#", "f"],
                None,
            ),
            ("a \\\n b", &["a", "\n", "b"], None),
        ] {
            let words = words.iter().map(|word| (*word).to_owned()).collect();
            assert_eq!(split_command(line), Some(Words { words, cut_at }), "{line}");
        }
        assert_eq!(split_command("a 'b"), None);
    }

    #[test]
    fn durations_have_several_units() {
        for (text, millis) in [("1m30s", 90_000), ("1.5s", 1500), ("250ms", 250), ("0", 0)] {
            assert_eq!(duration(text), Some(Duration::from_millis(millis)));
        }
        for text in ["10", "s", "5 s", "-1s"] {
            assert_eq!(duration(text), None, "{text}");
        }
    }
}
