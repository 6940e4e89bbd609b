//! Selects the calls that are intercepted.

use std::collections::BTreeSet;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::response::ForgedResponse;
use crate::event::Direction;

/// Selects calls. `None` stands for any.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CallFilter {
    /// The names of hosts, which need not have started yet.
    pub callers: Option<BTreeSet<String>>,
    pub callees: Option<BTreeSet<String>>,
    /// A pattern for [`name_matches`].
    pub name: Option<String>,
    pub is_http_only: bool,
}

/// Holds one call, and is then disarmed.
#[derive(Debug, Clone)]
pub struct Matcher {
    pub id: String,
    pub filter: CallFilter,
    /// The message that is held.
    pub stage: Direction,
    /// Counts the selected calls from 1, since the matcher was armed.
    pub nth: u64,
}

/// Answers a share of the selected HTTP calls.
#[derive(Debug, Clone)]
pub struct ResponseRule {
    pub id: String,
    pub filter: CallFilter,
    pub probability: f64,
    pub response: ForgedResponse,
}

/// A call, as a filter sees it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Candidate<'a> {
    /// The caller and the callee.
    pub hosts: [&'a str; 2],
    pub name: &'a str,
    pub is_http: bool,
}

impl CallFilter {
    fn has_hosts(&self, [caller, callee]: [&str; 2]) -> bool {
        (self.callers.as_ref()).is_none_or(|callers| callers.contains(caller))
            && (self.callees.as_ref()).is_none_or(|callees| callees.contains(callee))
    }

    /// The name is compared first, since most patterns fail at their first bytes.
    fn selects(&self, call: Candidate) -> bool {
        (call.is_http || !self.is_http_only)
            && (self.name.as_ref()).is_none_or(|pattern| name_matches(pattern, call.name))
            && self.has_hosts(call.hosts)
    }
}

/// Whether a call's name matches a pattern.
///
/// `*` matches any text. A `?` that is a whole word or a whole segment of a path matches any such part, since a run may not have
/// learned yet that the part varies.
pub fn name_matches(pattern: &str, name: &str) -> bool {
    let (pattern, name) = (pattern.as_bytes(), name.as_bytes());
    let is_separator = |byte: &u8| matches!(byte, b' ' | b'/');
    let is_any_part = |at: usize| {
        pattern[at] == b'?'
            && pattern[..at].last().is_none_or(is_separator)
            && pattern.get(at + 1).is_none_or(is_separator)
    };
    let (mut in_pattern, mut in_name) = (0, 0);
    // The positions after the last `*`, and after the text that it covers so far.
    let mut star = None;
    while in_name < name.len() {
        let rest = &name[in_name..];
        let length = match pattern.get(in_pattern) {
            Some(b'*') => {
                in_pattern += 1;
                star = Some((in_pattern, in_name));
                continue;
            }
            Some(_) if is_any_part(in_pattern) => {
                rest.iter().position(is_separator).unwrap_or(rest.len())
            }
            byte => usize::from(byte == rest.first()),
        };
        (in_pattern, in_name) = match &mut star {
            _ if length > 0 => (in_pattern + 1, in_name + length),
            Some((after_star, covered)) => {
                *covered += 1;
                (*after_star, *covered)
            }
            None => return false,
        };
    }
    pattern[in_pattern..].iter().all(|byte| *byte == b'*')
}

#[derive(Debug)]
pub(super) struct Matchers {
    /// In the order of their arming, each with the calls that it has counted.
    armed: Vec<(Matcher, u64)>,
    /// Each with the calls that it has answered.
    rules: Vec<(ResponseRule, u64)>,
    rng: ChaCha8Rng,
}

impl Matchers {
    pub fn new(seed: u64) -> Matchers {
        Matchers {
            armed: Vec::new(),
            rules: Vec::new(),
            rng: ChaCha8Rng::seed_from_u64(seed),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.armed.is_empty() && self.rules.is_empty()
    }

    pub fn arm(&mut self, matcher: Matcher) {
        self.disarm(&matcher.id);
        self.armed.push((matcher, 0));
    }

    pub fn disarm(&mut self, id: &str) -> u64 {
        let removed = self.armed.extract_if(.., |(matcher, _)| matcher.id == id);
        removed.map(|(_, count)| count).sum()
    }

    pub fn add_rule(&mut self, rule: ResponseRule) {
        self.rules.push((rule, 0));
    }

    pub fn remove_rule(&mut self, id: &str) -> u64 {
        let removed = self.rules.extract_if(.., |(rule, _)| rule.id == id);
        removed.map(|(_, hits)| hits).sum()
    }

    /// Whether any call from the first host to the second can be selected.
    pub fn concern(&self, hosts: [&str; 2]) -> bool {
        let filters = self.armed.iter().map(|(matcher, _)| &matcher.filter);
        let mut filters = filters.chain(self.rules.iter().map(|(rule, _)| &rule.filter));
        filters.any(|filter| filter.has_hosts(hosts))
    }

    pub fn count(&mut self, stage: Direction, call: Candidate) {
        for (matcher, count) in &mut self.armed {
            *count += u64::from(matcher.stage == stage && matcher.filter.selects(call));
        }
    }

    /// The id of the first matcher that selects a call, and has counted enough of them.
    pub fn due(&self, stage: Direction, call: Candidate) -> Option<String> {
        let mut armed = self.armed.iter();
        let due = armed.find(|(matcher, count)| {
            matcher.stage == stage && *count >= matcher.nth && matcher.filter.selects(call)
        });
        due.map(|(matcher, _)| matcher.id.clone())
    }

    /// The response of the first rule that selects a call, and whose share it falls into.
    pub fn draw_response(&mut self, call: Candidate) -> Option<&ForgedResponse> {
        let (rule, hits) = self.rules.iter_mut().find(|(rule, _)| {
            call.is_http && rule.filter.selects(call) && self.rng.random::<f64>() < rule.probability
        })?;
        *hits += 1;
        Some(&rule.response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_names() {
        for (pattern, name, expected) in [
            ("INSERT charges", "INSERT charges", true),
            ("INSERT charges", "INSERT charges_old", false),
            ("INSERT charges", "PREPARE INSERT charges", false),
            ("*", "turn :443", true),
            ("COMMIT after *", "COMMIT after UPDATE jobs", true),
            ("COMMIT after *", "COMMIT", false),
            ("POST /charge*", "POST /charge", true),
            ("* /a/*/c", "GET /a/b/c/c", true),
            ("GET /users/?/cart", "GET /users/alice/cart", true),
            ("GET /users/?", "GET /users/?", true),
            ("GET /users/?", "GET /users/", false),
            ("GET /users/?", "GET /users/alice/cart", false),
            ("*/?/cart", "GET /users/alice/cart", true),
            ("INSERT events_?", "INSERT events_?", true),
            ("INSERT events_?", "INSERT events_old", false),
        ] {
            assert_eq!(name_matches(pattern, name), expected, "{pattern}, {name}");
        }
    }
}
