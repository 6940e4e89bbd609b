//! Converts YAML values to JSON, for the values that clients write and expect to read.

use serde_json::{Map, Number, Value as Json};

use super::yaml::{Content, YamlNode};

impl YamlNode {
    /// The value, if it is any spelling of a boolean.
    pub(super) fn boolean(&self) -> Option<bool> {
        crate::units::boolean(self.text()?).ok()
    }

    /// Interprets the node by the YAML 1.2 core schema. Quoted scalars are strings, as are numbers that JSON cannot
    /// hold.
    pub fn json(&self) -> Json {
        match &self.content {
            Content::Empty => Json::Null,
            Content::Text(text) if text.is_plain => plain_scalar(text.original()),
            Content::Text(text) => text.original().into(),
            Content::List(nodes) => nodes.iter().map(YamlNode::json).collect(),
            Content::Map(entries) => {
                let entries = entries.iter().map(|(key, value)| {
                    let key = match &key.content {
                        Content::Text(text) => text.original().to_owned(),
                        _ => key.json().to_string(),
                    };
                    (key, value.json())
                });
                Json::Object(entries.collect::<Map<_, _>>())
            }
        }
    }
}

fn plain_scalar(text: &str) -> Json {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Json::Null,
        "true" | "True" | "TRUE" => true.into(),
        "false" | "False" | "FALSE" => false.into(),
        _ => number(text).map_or_else(|| text.into(), Json::Number),
    }
}

fn number(text: &str) -> Option<Number> {
    if let Some(digits) = text.strip_prefix("0x") {
        return u64::from_str_radix(digits, 16).ok().map(Number::from);
    }
    if let Some(digits) = text.strip_prefix("0o") {
        return u64::from_str_radix(digits, 8).ok().map(Number::from);
    }
    // Rust also parses `inf` and `nan`, which YAML spells `.inf` and JSON lacks.
    if !text
        .chars()
        .all(|c| c.is_ascii_digit() || "+-.eE".contains(c))
    {
        return None;
    }
    let unsigned = text.strip_prefix('+').unwrap_or(text);
    if let Ok(integer) = unsigned.parse::<i64>() {
        return Some(integer.into());
    }
    if let Ok(integer) = unsigned.parse::<u64>() {
        return Some(integer.into());
    }
    let is_integer_char = |c: char| c.is_ascii_digit() || c == '-';
    if unsigned.chars().all(is_integer_char) {
        // Too large to represent exactly.
        return None;
    }
    unsigned.parse().ok().and_then(Number::from_f64)
}

/// Formats a value as YAML. JSON is valid YAML, except for a few characters in strings.
pub(super) fn written(value: &Json) -> String {
    match value {
        Json::String(text) => super::emit::quoted(text),
        Json::Array(values) => {
            let values: Vec<String> = values.iter().map(written).collect();
            format!("[{}]", values.join(", "))
        }
        Json::Object(entries) => {
            let entries = entries.iter();
            let entries: Vec<String> = entries
                .map(|(key, value)| format!("{}: {}", super::emit::quoted(key), written(value)))
                .collect();
            format!("{{{}}}", entries.join(", "))
        }
        other => other.to_string(),
    }
}

/// Serde adapter that distinguishes a missing value from `null`.
pub(super) mod or_nothing {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use serde_json::Value as Json;

    pub fn serialize<S: Serializer>(value: &Option<Json>, to: S) -> Result<S::Ok, S::Error> {
        value.as_ref().map(|value| [value]).serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Json>, D::Error> {
        let wrapped = Option::<[Json; 1]>::deserialize(from)?;
        Ok(wrapped.map(|[value]| value))
    }
}
