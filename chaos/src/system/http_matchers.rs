//! Matchers that classify an HTTP response, or the end of a command, as a success or a definite failure.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Value as Json, json};

/// A set of alternative matchers, such as `{status: [200, 201], has: /results/0}`. Its `Display` output is read back by
/// `parse_http_matchers`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ResponseMatchers {
    /// The default matchers, of which one must match.
    pub to_all: Vec<ResponseMatcher>,
    /// Matchers for single operations, by request name. They replace `to_all`.
    pub to: BTreeMap<String, Vec<ResponseMatcher>>,
}

/// Matches a response that meets all of these conditions.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ResponseMatcher {
    /// The accepted statuses; any status if empty.
    pub status: Vec<StatusPattern>,
    pub has: Vec<JsonCondition>,
    /// Text that the body must contain.
    pub contains: Option<String>,
}

/// One HTTP status, a class of statuses, or the exit code of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatusPattern {
    One(u16),
    /// `2xx` is 2.
    Class(u16),
    Exit(u8),
}

/// A condition on the value at a JSON pointer (RFC 6901) in the body. As in operations, `null` counts as absent.
#[derive(Debug, Clone, PartialEq)]
pub enum JsonCondition {
    Something(String),
    Value(String, Json),
}

impl ResponseMatchers {
    /// Whether any matcher applies to this operation.
    pub fn covers(&self, operation: &str) -> bool {
        !self.to.get(operation).unwrap_or(&self.to_all).is_empty()
    }

    /// Matches a response to this operation; `None` if there is no matcher for the operation.
    ///
    /// # Errors
    /// The response does not match; the text gives the reason.
    pub fn check(&self, operation: &str, status: u16, body: &[u8]) -> Option<Result<(), String>> {
        self.check_parts(operation, status, body, body)
    }

    /// Like [`ResponseMatchers::check`], for a response whose `json` is only a part of its `body`.
    pub fn check_parts(
        &self,
        operation: &str,
        status: u16,
        body: &[u8],
        json: &[u8],
    ) -> Option<Result<(), String>> {
        let wanted = self.to.get(operation).unwrap_or(&self.to_all);
        let json = serde_json::from_slice(json).unwrap_or_default();
        let mut first = None;
        for matcher in wanted {
            match matcher.mismatch(status, body, &json) {
                None => return Some(Ok(())),
                Some(mismatch) => first = first.or(Some(Err(mismatch))),
            }
        }
        first
    }

    pub(crate) fn statuses(&self) -> impl Iterator<Item = StatusPattern> {
        let matchers = self.to.values().flatten().chain(&self.to_all);
        matchers.flat_map(|matcher| matcher.status.iter().copied())
    }
}

impl ResponseMatcher {
    /// Reason that a response does not match, if any.
    fn mismatch(&self, status: u16, body: &[u8], json: &Json) -> Option<String> {
        if !self.status.is_empty() && !self.status.iter().any(|wanted| wanted.matches(status)) {
            let wanted: Vec<String> = self.status.iter().map(StatusPattern::to_string).collect();
            return Some(format!("its status is not {}", wanted.join(" or ")));
        }
        let text = String::from_utf8_lossy(body);
        if let Some(wanted) = &self.contains
            && !text.contains(wanted)
        {
            return Some(format!("it does not contain `{wanted}`"));
        }
        self.has.iter().find_map(|has| has.mismatch(json))
    }

    fn json(&self) -> Json {
        let mut map = serde_json::Map::new();
        if !self.status.is_empty() {
            let status = self.status.iter().map(|status| match status {
                StatusPattern::One(status) => json!(status),
                StatusPattern::Class(_) => json!(status.to_string()),
                StatusPattern::Exit(code) => json!(code),
            });
            let key = if self.status[0].is_exit() {
                "exit"
            } else {
                "status"
            };
            map.insert(key.into(), status.collect());
        }
        if !self.has.is_empty() {
            let has = self.has.iter().map(|has| match has {
                JsonCondition::Something(pointer) => json!(pointer),
                JsonCondition::Value(pointer, value) => json!({ pointer.as_str(): value }),
            });
            map.insert("has".into(), has.collect());
        }
        if let Some(text) = &self.contains {
            map.insert("contains".into(), json!(text));
        }
        Json::Object(map)
    }
}

impl StatusPattern {
    pub(crate) fn is_exit(self) -> bool {
        matches!(self, StatusPattern::Exit(_))
    }

    fn matches(self, status: u16) -> bool {
        match self {
            StatusPattern::One(one) => status == one,
            StatusPattern::Class(class) => status / 100 == class,
            StatusPattern::Exit(code) => status == u16::from(code),
        }
    }
}

impl fmt::Display for StatusPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StatusPattern::One(status) => write!(f, "{status}"),
            StatusPattern::Class(class) => write!(f, "{class}xx"),
            StatusPattern::Exit(code) => write!(f, "{code}"),
        }
    }
}

impl JsonCondition {
    fn mismatch(&self, json: &Json) -> Option<String> {
        let found = |pointer: &str| json.pointer(pointer).unwrap_or(&Json::Null).clone();
        match self {
            JsonCondition::Something(pointer) => {
                (found(pointer).is_null()).then(|| format!("it has no `{pointer}`"))
            }
            JsonCondition::Value(pointer, wanted) => {
                let found = found(pointer);
                (found != *wanted).then(|| format!("`{pointer}` is {found}, not {wanted}"))
            }
        }
    }
}

impl fmt::Display for ResponseMatchers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let several = |matchers: &[ResponseMatcher]| match matchers {
            [one] => one.json(),
            several => several.iter().map(ResponseMatcher::json).collect(),
        };
        if self.to.is_empty() {
            return write!(f, "{}", several(&self.to_all));
        }
        // The syntax allows only one default matcher next to per-operation matchers.
        let to_all = self.to_all.first().map(ResponseMatcher::json);
        let mut map = to_all.unwrap_or_else(|| json!({}));
        for (operation, matchers) in &self.to {
            map[operation] = several(matchers);
        }
        write!(f, "{map}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::parse_http_matchers;

    fn matchers(text: &str) -> ResponseMatchers {
        parse_http_matchers("ok", text).unwrap_or_else(|errors| panic!("{errors}"))
    }

    #[test]
    fn response_matches_if_all_conditions_hold() {
        let body = r#"{"results": [{"rows": 1, "error": null}], "state": "done"}"#;
        for (wanted, mismatch) in [
            ("{status: [200, 201], has: /results/0}", None),
            ("{status: 2xx, contains: done}", None),
            ("{has: [/state, {/results/0/rows: 1}]}", None),
            ("{has: {/results/0/error: null, /results/1: ~}}", None),
            ("[{status: 409}, {has: {/state: done}}]", None),
            ("{status: 201}", Some("its status is not 201")),
            ("{status: [404, 5xx]}", Some("its status is not 404 or 5xx")),
            ("{has: /results/1}", Some("it has no `/results/1`")),
            // `null` counts as absent.
            (
                "{has: /results/0/error}",
                Some("it has no `/results/0/error`"),
            ),
            (
                "{has: {/state: lost}}",
                Some(r#"`/state` is "done", not "lost""#),
            ),
            ("{contains: lost}", Some("it does not contain `lost`")),
        ] {
            let fit = matchers(wanted).check("write", 200, body.as_bytes());
            let mismatch = mismatch.map_or(Ok(()), |mismatch: &str| Err(mismatch.to_owned()));
            assert_eq!(fit, Some(mismatch), "{wanted}");
        }
    }

    #[test]
    fn operation_matchers_override_the_default() {
        let both = matchers("{status: 200, cas: {has: {/swapped: true}}}");
        let fit = |operation, status| both.check(operation, status, br#"{"swapped": true}"#);
        assert_eq!(fit("write", 200), Some(Ok(())));
        assert!(matches!(fit("write", 201), Some(Err(_))));
        assert_eq!(fit("cas", 201), Some(Ok(())));
        let only = matchers("{cas: [{status: 409}, {status: 412}]}");
        assert_eq!(only.check("write", 409, b""), None);
        assert_eq!(only.check("cas", 412, b""), Some(Ok(())));
    }

    #[test]
    fn matchers_round_trip() {
        for text in [
            "{status: [200, 3xx], has: [/a, {/b/0: [1, null]}, {/c: ~}], contains: \"a 'b' \\\"c\"}",
            "{has: /a, cas: {status: 1xx}, read: [{status: 200}, {has: \"\"}]}",
            "{write: {contains: x}}",
            "[{status: 200}, {status: 201}]",
        ] {
            let read = matchers(text);
            assert_eq!(matchers(&read.to_string()), read, "{read}");
        }
    }
}
