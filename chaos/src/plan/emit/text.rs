//! Emits YAML scalars, lists and maps in a hand-written style.

/// Plain scalars that YAML does not read as strings.
const KEYWORDS: [&str; 5] = ["null", "true", "false", "yes", "no"];
/// Longer items are written over several lines.
const MAX_WIDTH: usize = 110;

/// Emits a scalar, quoted if YAML or the plan parser could misread it.
pub(in crate::plan) fn scalar(text: &str) -> String {
    let mut chars = text.chars();
    let has_plain_start = match chars.next() {
        Some('-') => chars.next().is_some_and(|next| next.is_ascii_digit()),
        Some(first) => first.is_alphanumeric(),
        None => false,
    };
    let plain = |ch: char| ch.is_alphanumeric() || "_-./%()".contains(ch);
    let is_keyword = KEYWORDS.contains(&text.to_ascii_lowercase().as_str());
    if has_plain_start && text.chars().all(plain) && !is_keyword {
        return text.to_owned();
    }
    quoted(text)
}

/// Emits a double-quoted string: like JSON, but control characters other than newline are escaped numerically.
pub fn quoted(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len() + 2);
    escaped.push('"');
    for ch in text.chars() {
        match ch {
            '"' | '\\' => escaped.extend(['\\', ch]),
            '\n' => escaped.push_str("\\n"),
            // YAML also interprets Unicode line separators and byte-order marks.
            ch if ch.is_control()
                || matches!(
                    ch,
                    '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}'
                ) =>
            {
                escaped.push_str(&format!("\\u{:04x}", u32::from(ch)));
            }
            ch => escaped.push(ch),
        }
    }
    escaped.push('"');
    escaped
}

/// `[one, two]`
pub(super) fn list<T: AsRef<str>>(items: &[T]) -> String {
    let items: Vec<String> = items.iter().map(|item| scalar(item.as_ref())).collect();
    format!("[{}]", items.join(", "))
}

/// One value alone, several as a list.
pub(super) fn one_or_list<T: AsRef<str>>(items: &[T]) -> String {
    match items {
        [one] => scalar(one.as_ref()),
        several => list(several),
    }
}

/// Collapses text to one line without control characters, for a comment.
pub(super) fn comment(text: &str) -> String {
    let words: Vec<&str> = text.split_whitespace().collect();
    let joined = words.join(" ");
    joined.chars().filter(|ch| !ch.is_control()).collect()
}

/// An ordered map whose values are already serialized YAML.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct YamlMap(Vec<(String, String)>);

impl YamlMap {
    pub fn put(&mut self, key: &str, value: impl Into<String>) {
        self.0.push((key.to_owned(), value.into()));
    }

    pub fn put_some(&mut self, key: &str, value: Option<impl Into<String>>) {
        if let Some(value) = value {
            self.put(key, value);
        }
    }

    /// Appends the entries of `other`.
    pub fn append(&mut self, other: &YamlMap) {
        self.0.extend(other.0.iter().cloned());
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// `{at: 2s, kill: leader}`
    pub fn flow(&self) -> String {
        let pairs = self.0.iter().map(|(key, value)| format!("{key}: {value}"));
        format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
    }

    /// Emits block style, one key per line, indented under a top-level key.
    pub fn block(&self) -> String {
        let lines = self.0.iter();
        // No space after the colon if the value starts on the next line.
        let space = |value: &str| if value.starts_with('\n') { "" } else { " " };
        lines
            .map(|(key, value)| format!("  {key}:{}{value}\n", space(value)))
            .collect()
    }

    /// Emits a list item, on one line if it fits, with an optional trailing comment.
    pub fn item(&self, note: Option<&str>) -> String {
        let note = note.map_or(String::new(), |note| format!("   # {}", comment(note)));
        let line = format!("  - {}", self.flow());
        if line.chars().count() <= MAX_WIDTH || self.0.len() == 1 {
            return format!("{line}{note}\n");
        }
        let mut text = String::new();
        for (index, (key, value)) in self.0.iter().enumerate() {
            let (dash, note) = match index {
                0 => ("-", note.as_str()),
                _ => (" ", ""),
            };
            text += &format!("  {dash} {key}: {value}{note}\n");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_quoted_only_where_they_must_be() {
        for plain in [
            "s1",
            "200/s",
            "32..256",
            "50%",
            "-30s",
            "random(1)",
            "0.5",
            "a_b-c",
        ] {
            assert_eq!(scalar(plain), plain);
        }
        for other in [
            "", "-", "-x", "s1,s2", "a -> b", "p:10", "null", "True", ".5", "%", "#",
        ] {
            assert_eq!(scalar(other), format!("\"{other}\""));
        }
        assert_eq!(
            quoted("a \"b\"\\\n\u{7}\u{2028}"),
            r#""a \"b\"\\\n\u0007\u2028""#
        );
        assert_eq!(one_or_list(&["s1"]), "s1");
        assert_eq!(one_or_list(&["s1", "a,b"]), "[s1, \"a,b\"]");
    }

    #[test]
    fn an_item_that_does_not_fit_is_written_over_several_lines() {
        let mut map = YamlMap::default();
        map.put("at", "2s");
        map.put("kill", "leader");
        assert_eq!(map.item(None), "  - {at: 2s, kill: leader}\n");
        assert_eq!(
            map.item(Some("a\nb")),
            "  - {at: 2s, kill: leader}   # a b\n"
        );
        map.put("say", quoted(&"x".repeat(100)));
        let lines = map.item(Some("why"));
        assert!(lines.starts_with("  - at: 2s   # why\n    kill: leader\n    say: \"xxx"));
    }
}
