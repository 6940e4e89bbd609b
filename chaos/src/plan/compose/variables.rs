//! Variable interpolation in Compose files (`${X:-y}`), and parsing of `.env` files.
//!
//! <https://docs.docker.com/reference/compose-file/interpolation/>

use std::collections::{BTreeMap, BTreeSet};

use super::limits::Budget;
use crate::plan::yaml::NODE_BYTES;

/// Finds the value of a variable.
pub(super) type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Maximum nesting of default values.
const MAX_DEPTH: u8 = 16;

fn is_name_char(ch: char) -> bool {
    ch.is_ascii_alphanumeric() || ch == '_'
}

/// Interpolates the variables in `text`; an unset variable is empty.
///
/// # Errors
/// A required variable is unset, or a brace is not closed.
pub(super) fn interpolate(text: &str, lookup: Lookup) -> Result<String, String> {
    interpolate_at(text, lookup, 0)
}

/// The unset variables that `text` uses without a default.
pub(super) fn unset<'a>(text: &'a str, lookup: Lookup) -> Vec<&'a str> {
    let uses = text.split("$$").flat_map(|part| part.split('$').skip(1));
    let names = uses.filter_map(|after| match after.strip_prefix('{') {
        Some(inside) => Some(inside.split_once('}')?.0),
        None => after.split(|ch| !is_name_char(ch)).next(),
    });
    let is_name = |name: &&str| {
        name.starts_with(|ch: char| !ch.is_ascii_digit()) && name.chars().all(is_name_char)
    };
    let names = names.filter(is_name);
    names.filter(|name| lookup(name).is_none()).collect()
}

fn interpolate_at(text: &str, lookup: Lookup, depth: u8) -> Result<String, String> {
    let (mut filled, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('$') {
        filled.push_str(before);
        let length = after.find(|ch| !is_name_char(ch)).unwrap_or(after.len());
        rest = if let Some(inside) = after.strip_prefix('{') {
            if depth >= MAX_DEPTH {
                return Err(format!(
                    "variables are nested too deeply; the limit is {MAX_DEPTH}"
                ));
            }
            let end = closing_brace(inside).ok_or("unclosed `${`")?;
            filled += &expand_braced(&inside[..end], lookup, depth + 1)?;
            &inside[end + 1..]
        } else if length == 0 || after.starts_with(|ch: char| ch.is_ascii_digit()) {
            filled.push('$');
            after.strip_prefix('$').unwrap_or(after)
        } else {
            filled += &lookup(&after[..length]).unwrap_or_default();
            &after[length..]
        };
    }
    Ok(filled + rest)
}

/// Offset of the brace that closes a brace opened before this text. If the braces do not balance, Compose takes the last.
fn closing_brace(text: &str) -> Option<usize> {
    let mut open = 1;
    text.find(|ch| {
        open += i32::from(ch == '{') - i32::from(ch == '}');
        open == 0
    })
    .or_else(|| text.rfind('}'))
}

/// Expands the contents of `${…}`.
fn expand_braced(inside: &str, lookup: Lookup, depth: u8) -> Result<String, String> {
    let length = inside.find(|ch| !is_name_char(ch)).unwrap_or(inside.len());
    let (name, rest) = inside.split_at(length);
    // With a colon, an empty variable counts as unset.
    let operator = rest.strip_prefix(':').unwrap_or(rest);
    let value = lookup(name).filter(|value| operator == rest || !value.is_empty());
    let other = || interpolate_at(operator.get(1..).unwrap_or_default(), lookup, depth);
    match (operator.chars().next().filter(|_| !name.is_empty()), value) {
        (None, value) if rest.is_empty() && !name.is_empty() => Ok(value.unwrap_or_default()),
        (Some('-' | '?'), Some(value)) => Ok(value),
        (Some('-'), None) | (Some('+'), Some(_)) => other(),
        (Some('+'), None) => Ok(String::new()),
        (Some('?'), None) => {
            let text = format!("the variable {name} is not set: {}", other()?);
            Err(text.trim_end_matches([':', ' ']).to_owned())
        }
        _ => Err(format!("`${{{inside}}}` is not a valid variable reference")),
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum EnvFileError {
    Invalid(String),
    /// The budget is exceeded.
    TooLarge,
}

/// Adds the variables of a file such as `.env` to `all`. Values refer to `outer` first, and then to `all`. Returns the
/// unset variables that they use.
///
/// # Errors
/// The one-based number of an invalid line, and the reason.
pub(super) fn parse_env_file(
    text: &str,
    outer: Lookup,
    all: &mut BTreeMap<String, String>,
    budget: &Budget,
) -> Result<BTreeSet<String>, (usize, EnvFileError)> {
    let mut missing = BTreeSet::new();
    let (mut rest, mut number, mut counted) = (text.trim_start(), 1, 0);
    while !rest.is_empty() {
        let offset = text.len() - rest.len();
        number += text[counted..offset].matches('\n').count();
        counted = offset;
        let invalid = |reason| (number, EnvFileError::Invalid(reason));
        // A statement ends with its line, or with its closing quote.
        let from_line = rest;
        let line = rest.split('\n').next().unwrap_or(rest);
        rest = rest[line.len()..].trim_start();
        if line.starts_with('#') {
            continue;
        }
        let (name, value) = match line.split_once(['=', ':']) {
            Some((name, value)) => (name, Some(value.trim_start())),
            None => (line, None),
        };
        let exported = name.strip_prefix("export");
        let exported = exported.filter(|rest| rest.starts_with(char::is_whitespace));
        let name = exported.unwrap_or(name).trim();
        if name.is_empty() || name.contains(char::is_whitespace) {
            return Err(invalid(format!("`{name}` is not a valid variable name")));
        }
        let lookup = |name: &str| outer(name).or_else(|| Some(budget.copy(all.get(name)?)));
        let mut expand = |text: &str| {
            missing.extend(unset(text, &lookup).into_iter().map(str::to_owned));
            interpolate(text, &lookup)
        };
        let value = match value.map(|value| (value.chars().next(), value)) {
            None => outer(name).map(Ok),
            Some((Some(quote @ ('"' | '\'')), value)) => {
                let inside = &from_line[line.len() - value.len() + 1..];
                let closed = quoted(quote, inside);
                let (text, after) = closed.ok_or_else(|| invalid("unclosed quote".to_owned()))?;
                rest = after.trim_start();
                Some(if quote == '"' {
                    expand(&text)
                } else {
                    Ok(text)
                })
            }
            Some((_, value)) => {
                let value = value.split(" #").next().unwrap_or(value);
                Some(expand(value.trim_end()))
            }
        };
        budget.charge(NODE_BYTES);
        if budget.is_exceeded() {
            return Err((number, EnvFileError::TooLarge));
        }
        let value = value.transpose().map_err(invalid)?;
        all.extend(value.map(|value| (name.to_owned(), value)));
    }
    Ok(missing)
}

/// Reads a value up to its closing quote, which may be on a later line. Also returns the text after the quote.
fn quoted(quote: char, inside: &str) -> Option<(String, &str)> {
    let (mut text, mut rest) = (String::new(), inside);
    loop {
        let (plain, special) = rest.split_at(rest.find([quote, '\\'])?);
        text += plain;
        let Some(escaped) = special.strip_prefix('\\') else {
            return Some((text, &special[1..]));
        };
        let next = escaped.chars().next()?;
        rest = &escaped[next.len_utf8()..];
        match (next, unescape(next)) {
            _ if next == quote => text.push(quote),
            (_, Some(meaning)) if quote == '"' => text += meaning,
            ('0', _) if quote == '"' => match octal_byte(rest) {
                Some((byte, after)) => {
                    text.push(byte.into());
                    rest = after;
                }
                // Compose drops the zero of an invalid escape.
                None => text.push('\\'),
            },
            _ => text.extend(['\\', next]),
        }
    }
}

/// Splits three octal digits off a text.
fn octal_byte(text: &str) -> Option<(u8, &str)> {
    let (digits, rest) = text.split_at_checked(3)?;
    let byte = u8::from_str_radix(digits, 8).ok()?;
    (!digits.starts_with('+')).then_some((byte, rest))
}

/// The meaning of a character after a backslash, in double quotes. The result is still to be interpolated.
fn unescape(ch: char) -> Option<&'static str> {
    let meanings = ["\x07", "\x08", "\x0c", "\n", "\r", "\t", "\x0b", "\\", "$$"];
    Some(meanings["abfnrtv\\$".find(ch)?])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lookup(name: &str) -> Option<String> {
        let set = [("A", "a"), ("EMPTY", "")]
            .into_iter()
            .find(|(known, _)| *known == name);
        set.map(|(_, value)| value.to_owned())
    }

    #[test]
    fn variables_are_filled_in_as_compose_does_it() {
        for (text, filled) in [
            ("$A-${A}x $B.", "a-ax ."),
            ("$$A $${A} 5$ $1 $(date)", "$A ${A} 5$ $1 $(date)"),
            ("${B:-y} ${EMPTY:-y} [${EMPTY-y}] ${A:-y}", "y y [] a"),
            ("${A:+y} [${EMPTY:+y}] ${EMPTY+y} [${B+y}]", "y [] y []"),
            ("${B:-${C:-$A}é} ${A:?${B:?never}}", "aé a"),
            ("${B:-a{b}", "a{b"),
            ("${A:-a{b}.", "a."),
            ("${B:-{x}} ${A}", "{x} a"),
        ] {
            assert_eq!(interpolate(text, &lookup).as_deref(), Ok(filled), "{text}");
        }
        for (text, error) in [
            ("${B:?say it}", "the variable B is not set: say it"),
            ("${EMPTY:?}", "the variable EMPTY is not set"),
            ("${A", "unclosed `${`"),
            ("${B:-${A}", "unclosed `${`"),
            ("${A%x}", "`${A%x}` is not a valid variable reference"),
            ("${}", "`${}` is not a valid variable reference"),
        ] {
            assert_eq!(interpolate(text, &lookup), Err(error.to_owned()), "{text}");
        }
    }

    #[test]
    fn only_unset_variables_without_a_default_are_reported() {
        let text = "$A $B-${C} ${D:-x} $$E $${F} $1 $EMPTY 5$";
        assert_eq!(unset(text, &lookup), ["B", "C"]);
    }

    #[test]
    fn a_file_of_variables_is_read_as_compose_does_it() {
        let text = "# note\r\n\r\nexport B = b=c # note\r\nC=\"$B\\n\\$A \\\"x\\\"\" # note\nD='$A\\n\ntwo'\nA\nE\nF=a#b\nexport\tG=\"a\\r\\v\\q\"\nexported=1";
        let (mut all, budget) = (BTreeMap::new(), Budget::default());
        parse_env_file(text, &lookup, &mut all, &budget).expect("a sound file");
        let all: Vec<(&str, &str)> = all
            .iter()
            .map(|(name, value)| (&**name, &**value))
            .collect();
        let expected = [
            ("A", "a"),
            ("B", "b=c"),
            ("C", "b=c\n$A \"x\""),
            ("D", "$A\\n\ntwo"),
            ("F", "a#b"),
            ("G", "a\r\x0b\\q"),
            ("exported", "1"),
        ];
        assert_eq!(all, expected);
        assert_eq!(
            parse_env_file("A=1\nB=\"x\n", &lookup, &mut BTreeMap::new(), &budget),
            Err((2, EnvFileError::Invalid("unclosed quote".into())))
        );
    }

    #[test]
    fn quoted_values_are_read_as_compose_does_it() {
        let parse = |text: &str| {
            let mut all = BTreeMap::new();
            parse_env_file(text, &lookup, &mut all, &Budget::default())?;
            let pairs = all.iter().map(|(name, value)| format!("{name}={value}"));
            Ok(Vec::from_iter(pairs).join("|"))
        };
        for (text, variables) in [
            (r#"X="\0132\0351\01011""#, "X=ZéA1"),
            (r#"X="\012 \0400 \0189 \\0132""#, r"X=\12 \400 \189 \0132"),
            (r"X='\0132\'s'", r"X=\0132's"),
            ("X='1' Y=\"2\"\texport Z=3 4 # note", "X=1|Y=2|Z=3 4"),
            ("X=\"1\"# Y=2\nZ=\nW=", "W=|X=1|Z="),
            ("X='1\r\n2'\r\nY=3\r\n", "X=1\r\n2|Y=3"),
        ] {
            assert_eq!(parse(text), Ok(variables.to_owned()), "{text}");
        }
        let error = EnvFileError::Invalid("`two words` is not a valid variable name".into());
        assert_eq!(parse("\nX='1\n2' two words"), Err((3, error)));
    }
}
