//! Lowers `random`: the kinds of generated faults, their frequency and their fault budget.

use std::time::Duration;

use crate::fault::{FaultKind, KINDS, SystemClass};
use crate::plan::RandomFaults;
use crate::plan::error::{SourceSpan, suggest_or_list};
use crate::plan::lower::Lowering;
use crate::plan::raw::{RawEntry, RawFault, RawRandom};
use crate::plan::yaml::{Content, YamlNode};
use crate::units::{self, format_duration};

/// More generated faults than this are surely a mistake.
const MAX_GENERATED: u128 = 10_000;

impl Lowering {
    /// `end` is the end of the traffic, if known.
    pub(super) fn random(
        &mut self,
        span: SourceSpan,
        raw: &RawFault,
        entry: RawEntry,
        id: String,
        end: Option<Duration>,
    ) -> Option<RandomFaults> {
        let at = match raw.was_misspelled("at") {
            true => None,
            false => self.at(raw.at, span),
        };
        self.reject_single_fault_keys(raw, &entry);
        let Some(lasts) = raw.lasts else {
            self.errors.error_with_help(
                entry.key.span,
                "`random` needs `for`",
                "set how long faults are generated: {at: 5s, for: 20s, random: {…}}",
            );
            return None;
        };
        let period = self.positive_duration(lasts);
        let inner = RawRandom::read(entry.value, &mut self.errors)?;
        // Missing and invalid values are reported without keeping the rest from being checked.
        let spare = match inner.spare {
            Some(spare) => self.spare(spare),
            None => Some(true),
        };
        let pick = match inner.pick {
            Some(pick) if pick.value.text() != Some("all") => self.pick(pick, spare),
            _ => self.default_kinds(entry.key.span, spare),
        };
        let ports =
            (inner.port).map_or(Vec::new(), |port| self.random_ports(port, pick.as_deref()));
        let weighted = pick.and_then(|pick| self.weights(pick, inner.weights));
        let every = match inner.every {
            Some(every) => self.range(every),
            None if inner.is_meant("every") => None,
            None => {
                self.errors.error_with_help(
                    entry.key.span,
                    "`every` is missing in `random`",
                    "set the interval between faults: every: 2s..4s",
                );
                None
            }
        };
        let each_lasts = match inner.lasts {
            Some(lasts) => self.range(lasts),
            None => every.map(RandomFaults::default_duration),
        };
        let swarm = match inner.swarm {
            Some(swarm) => self.parse_scalar(swarm, units::boolean),
            None => Some(false),
        };
        let (at, period, every, each_lasts) = (at?, period?, every?, each_lasts?);
        if let Some(end) = end
            && at + period > end
        {
            self.errors.error_with_help(
                lasts.value.span,
                format!(
                    "random faults continue until {}, after the last traffic at {}",
                    format_duration(at + period),
                    format_duration(end)
                ),
                "shorten `for`, or add later traffic",
            );
        }
        if period.as_micros() / every.0.as_micros().max(1) > MAX_GENERATED {
            self.errors.error_with_help(
                lasts.value.span,
                format!("`random` could generate more than {MAX_GENERATED} faults"),
                "make `every` longer, or `for` shorter",
            );
        }
        if period < each_lasts.0 {
            self.errors.error_with_help(
                lasts.value.span,
                format!(
                    "no fault fits: each lasts at least {}",
                    format_duration(each_lasts.0)
                ),
                "lengthen `for`, or shorten `lasts` in `random`",
            );
        }
        Some(RandomFaults {
            id,
            line: span.line,
            at,
            lasts: period,
            pick: weighted?,
            every,
            each_lasts,
            spare_majority: spare?,
            swarm: swarm?,
            ports,
        })
    }

    /// Rejects the keys that apply only to a single fault.
    fn reject_single_fault_keys(&mut self, raw: &RawFault, random: &RawEntry) {
        let single = [raw.every, raw.times, raw.restart_after];
        for entry in single.into_iter().flatten() {
            let key = entry.key.text().unwrap_or_default();
            self.errors.error_with_help(
                entry.key.span,
                format!("`{key}` cannot be combined with `random`"),
                "set the timing inside `random`: random: {pick: [kill, pause], every: 2s..4s, lasts: 1s..2s}",
            );
        }
        if let Some((kind, _)) = raw.kinds.first() {
            self.errors.error_with_help(
                random.key.span,
                format!("`random` cannot share an item with `{}`", kind.name),
                "move it to a separate item",
            );
        }
    }

    /// Parses the kinds picked by name; each must be possible. `spare` is whether a quorum is spared, if known.
    fn pick(&mut self, entry: RawEntry, spare: Option<bool>) -> Option<Vec<&'static FaultKind>> {
        let servers = self.names.layout.equivalent_size(self.names.servers);
        let nodes = self.texts(entry);
        let mut kinds = Vec::new();
        for &node in &nodes {
            match self.random_kind(node) {
                Some(kind) if kinds.contains(&kind) => self.errors.error_with_help(
                    node.span,
                    format!("`{}` is listed twice in `pick`", kind.name),
                    "to choose it more often, write weights: {kill: 3}",
                ),
                Some(kind) if !self.generatable_kinds().contains(&kind) => {
                    let who = match kind.unsupported_hint(&[SystemClass::Others]) {
                        None => "Maelstrom nodes do not support",
                        Some(_) => "only the chat supports",
                    };
                    self.errors.error_with_help(
                        node.span,
                        format!("{who} `{}` as a random fault", kind.name),
                        format!("pick from {}", names(&self.generatable_kinds())),
                    );
                }
                Some(kind) => {
                    self.check_available(kind, node.span);
                    kinds.push(kind);
                    if spare.is_some_and(|spare| !kind.is_possible(servers, spare)) {
                        self.reject_impossible(node.span, kind);
                    }
                }
                None => {}
            }
        }
        if nodes.is_empty() && self.is_empty_list(entry) {
            self.errors.error_with_help(
                entry.value.span,
                "`pick` is empty",
                "list fault kinds, or remove the key to use the default kinds",
            );
        }
        (!kinds.is_empty() && kinds.len() == nodes.len()).then_some(kinds)
    }

    fn reject_impossible(&mut self, span: SourceSpan, kind: &FaultKind) {
        let servers = self.names.layout.equivalent_size(self.names.servers);
        let (reason, help) = match servers {
            2 if self.names.layout.is_structured => (
                "while every role and shard keeps its quorum",
                "write spare: none, or say in the system description how many failures a role survives: tolerates: 1",
            ),
            1 => (
                "in a single-server cluster",
                "write spare: none (unless the fault needs a second server), or use 3 servers",
            ),
            2 => (
                "while a majority is spared: with 2 servers, that is both",
                "write spare: none, or use 3 servers",
            ),
            _ => ("in this cluster", "pick another fault kind"),
        };
        let help = match kind.default_effect().is_permanent() {
            true => "use 3 servers: a majority must be able to vote",
            false => help,
        };
        let message = format!("`{}` can never be chosen {reason}", kind.name);
        self.errors.error_with_help(span, message, help);
    }

    /// Every kind that heals and is possible.
    fn default_kinds(
        &mut self,
        span: SourceSpan,
        spare: Option<bool>,
    ) -> Option<Vec<&'static FaultKind>> {
        let servers = self.names.layout.equivalent_size(self.names.servers);
        let spare = spare.unwrap_or(false);
        let kinds = FaultKind::random_defaults(
            self.system_classes().contains(&SystemClass::TheChat),
            servers,
            spare,
        );
        if kinds.is_empty() {
            self.errors.error_with_help(
                span,
                "no random fault is possible while the only server is spared",
                "write random: {spare: none, …}, or use 3 servers",
            );
            return None;
        }
        Some(kinds)
    }

    fn is_empty_list(&self, entry: RawEntry) -> bool {
        matches!(&entry.value.content, Content::List(nodes) if nodes.is_empty())
    }

    /// The kinds that this system supports and that can be generated.
    fn generatable_kinds(&self) -> Vec<&'static FaultKind> {
        let who = self.system_classes();
        let kinds = KINDS.iter().copied().filter(|kind| kind.draw.is_some());
        kinds
            .filter(|kind| kind.unsupported_hint(&who).is_none())
            .collect()
    }

    fn random_kind(&mut self, node: &YamlNode) -> Option<&'static FaultKind> {
        let name = node.text().unwrap_or_default();
        let found = FaultKind::by_name(name).filter(|kind| kind.draw.is_some());
        if found.is_none() {
            let known: Vec<&str> = self
                .generatable_kinds()
                .iter()
                .map(|kind| kind.name)
                .collect();
            let help = suggest_or_list(name, &known, "expected one of");
            let message = format!("`{name}` is not a fault kind that `random` supports");
            self.errors.error_with_help(node.span, message, help);
        }
        found
    }

    /// Each picked kind has the weight 1 unless `weights` sets another.
    fn weights(
        &mut self,
        pick: Vec<&'static FaultKind>,
        entry: Option<RawEntry>,
    ) -> Option<Vec<(&'static FaultKind, u32)>> {
        let mut weighted: Vec<(&'static FaultKind, u32)> =
            pick.into_iter().map(|kind| (kind, 1)).collect();
        let Some(entry) = entry else {
            return Some(weighted);
        };
        let Content::Map(entries) = &entry.value.content else {
            self.errors.error_with_help(
                entry.value.span,
                format!("`weights` must be a map, not {}", entry.value.describe()),
                "write weights: {kill: 3, pause: 1}",
            );
            return None;
        };
        let mut is_valid = true;
        for (key, value) in entries {
            let kind = self.random_kind(key);
            let weight = self.whole_number(RawEntry { key, value }, 1, 1000);
            let (Some(kind), Some(weight)) = (kind, weight) else {
                is_valid = false;
                continue;
            };
            match weighted.iter_mut().find(|(picked, _)| *picked == kind) {
                Some(picked) => picked.1 = weight as u32,
                None => self.errors.error_with_help(
                    key.span,
                    format!("`{}` has a weight but is not in `pick`", kind.name),
                    "add it to `pick`, or remove its weight",
                ),
            }
        }
        is_valid.then_some(weighted)
    }

    /// Parses `2s..4s`, or `3s` for a fixed duration.
    fn range(&mut self, entry: RawEntry) -> Option<(Duration, Duration)> {
        let range = self.parse_scalar(entry, units::duration_range)?;
        if range.0.is_zero() {
            let key = entry.key.text().unwrap_or_default();
            self.errors.error_with_help(
                entry.value.span,
                format!("`{key}` cannot be 0"),
                "write a duration or a range, such as 2s..4s",
            );
            return None;
        }
        Some(range)
    }

    fn spare(&mut self, entry: RawEntry) -> Option<bool> {
        match self.text(entry)? {
            "majority" => Some(true),
            "none" => Some(false),
            other => {
                self.errors.error_with_help(
                    entry.value.span,
                    format!("unknown value `{other}` for `spare`"),
                    "write spare: majority, or spare: none to allow faults on all servers at once",
                );
                None
            }
        }
    }
}

fn names(kinds: &[&FaultKind]) -> String {
    let names: Vec<&str> = kinds.iter().map(|kind| kind.name).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::super::plan_errors;

    /// The errors for a plan with this many servers and this `random`, which begins at 4:36.
    fn errors_for(servers: u16, random: &str) -> Vec<String> {
        let text = format!(
            "version: 1\ncluster: {{servers: {servers}, clients: [ann]}}\ntraffic: [{{at: 9s, as: ann, say: x}}]\nfaults: [{{at: 2s, for: 3s, random: {random}}}]\n"
        );
        plan_errors(&text)
    }

    #[test]
    fn all_errors_are_reported() {
        assert_eq!(
            errors_for(
                3,
                "{pick: [kil], every: 3s..1s, spare: minority, swarm: so}"
            ),
            [
                "4:44 `kil` is not a fault kind that `random` supports",
                "4:57 the range ends before it begins",
                "4:72 unknown value `minority` for `spare`",
                "4:89 `so` is neither true nor false"
            ]
        );
    }

    #[test]
    fn impossible_kinds_are_rejected() {
        assert_eq!(
            errors_for(1, "{every: 1s}"),
            ["4:28 no random fault is possible while the only server is spared"]
        );
        assert_eq!(errors_for(1, "{every: 1s, spare: none}"), [""; 0]);
        assert_eq!(
            errors_for(1, "{every: 1s, spare: none, pick: [kill, drop, wipe]}"),
            [
                "4:74 `drop` can never be chosen in a single-server cluster",
                "4:80 `wipe` can never be chosen in a single-server cluster"
            ]
        );
        assert_eq!(errors_for(2, "{every: 1s, pick: [drop]}"), [""; 0]);
        assert_eq!(
            errors_for(2, "{every: 1s, spare: none, pick: [kill]}"),
            [""; 0]
        );
    }
}
