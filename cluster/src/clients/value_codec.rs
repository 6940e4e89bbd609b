//! Encodes JSON values as the text that a system stores, and decodes them.

use paxosctl_judge::interner;
use serde::de::IgnoredAny;
use serde_json::{Number, Value};

/// Encodes a value. The encoding is canonical, injective and never empty. A string is stored unquoted, so that the
/// system's own tools can find it, unless it would parse as JSON.
pub fn encode_value(value: &Value) -> String {
    match value {
        Value::String(text) if !text.is_empty() && !is_json(text) => text.clone(),
        other => canonical_json(other),
    }
}

/// Decodes stored bytes, whoever wrote them. Anything that is not JSON becomes a string.
pub fn decode_value(bytes: &[u8]) -> Value {
    interner::parse(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into())
}

/// Serializes a value as canonical JSON: object keys are sorted, and 3.0 is written as 3.
pub fn canonical_json(value: &Value) -> String {
    match has_float(value) {
        true => interner::to_text(&normalize_numbers(value.clone())),
        false => interner::to_text(value),
    }
}

/// Escapes a key for use in names where dots, stars or slashes are special.
pub fn token(key: &str) -> String {
    let mut token = String::with_capacity(key.len());
    for byte in key.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'_' | b'-' => token.push(byte.into()),
            _ => token += &format!("={byte:02X}"),
        }
    }
    token
}

fn is_json(text: &str) -> bool {
    let begins = text.trim_ascii_start().bytes().next();
    begins.is_some_and(|byte| {
        matches!(
            byte,
            b'"' | b'{' | b'[' | b'-' | b'0'..=b'9' | b't' | b'f' | b'n'
        )
    }) && serde_json::from_slice::<IgnoredAny>(text.as_bytes()).is_ok()
}

fn has_float(value: &Value) -> bool {
    match value {
        Value::Number(number) => number.is_f64(),
        Value::Array(items) => items.iter().any(has_float),
        Value::Object(items) => items.values().any(has_float),
        _ => false,
    }
}

fn normalize_numbers(value: Value) -> Value {
    match value {
        Value::Number(number) => Value::Number(as_integer(&number).unwrap_or(number)),
        Value::Array(items) => items.into_iter().map(normalize_numbers).collect(),
        Value::Object(items) => {
            let items = items.into_iter();
            Value::Object(
                items
                    .map(|(name, value)| (name, normalize_numbers(value)))
                    .collect(),
            )
        }
        other => other,
    }
}

/// Converts a float to an integer if it is integral and within the exactly representable range.
fn as_integer(number: &Number) -> Option<Number> {
    let float = number.as_f64().filter(|_| number.is_f64())?;
    (float.fract() == 0.0 && float.abs() < 2f64.powi(53)).then(|| Number::from(float as i64))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn strings_are_unquoted_unless_they_look_like_json() {
        for (value, text) in [
            (json!("x"), "x"),
            (json!("5"), "\"5\""),
            (json!(5), "5"),
            (json!(" 5"), "\" 5\""),
            (json!("null"), "\"null\""),
            (json!("nobody"), "nobody"),
            (json!(""), "\"\""),
            (json!(5.0), "5"),
            (json!([1.5, {"b": 2.0, "a": 1}]), r#"[1.5,{"a":1,"b":2}]"#),
        ] {
            assert_eq!(encode_value(&value), text);
        }
        assert_eq!(decode_value(b"by hand \xff"), json!("by hand \u{fffd}"));
    }

    proptest! {
        #![proptest_config(test_settings::seeded(256))]

        #[test]
        fn strings_round_trip(text in prop_oneof![any::<String>(), "[\\[\\]{}\", 0-9nulltrefas:-]{0,8}"]) {
            let value = Value::String(text);
            prop_assert_eq!(decode_value(encode_value(&value).as_bytes()), value);
        }

        #[test]
        fn numbers_round_trip(number: f64) {
            let value = json!(number);
            let back = decode_value(encode_value(&value).as_bytes());
            prop_assert_eq!(back.as_f64(), value.as_f64());
        }
    }
}
