//! The raw plan: for each map, a struct with one optional field per allowed key. Unknown and duplicate keys are
//! rejected here; values are not yet validated.

mod unknown;

use super::error::Diagnostics;
use super::yaml::{Content, YamlNode};
use crate::fault::{FaultKind, KINDS};
pub(super) use system::{
    RawAction, RawAnswer, RawCrash, RawDescription, RawDigest, RawHttp, RawList, RawMaelstrom,
    RawOverrides, RawPrevious,
};
pub(super) use unknown::{add_unknown_key, is_a_description, is_a_plan, map_entries};

/// The entries of a map by key, without duplicates.
#[derive(Debug, Clone, Default)]
pub(super) struct KeyMap<'a> {
    found: Vec<(&'static str, RawEntry<'a>)>,
    /// Keys of which a misspelling was found and reported.
    pub meant: Vec<&'static str>,
    /// Whether an unknown key was reported without a guess at the intended one.
    has_unmatched_key: bool,
}

/// The entry of a map with this key.
pub(super) fn entry_of<'a>(map: &'a YamlNode, wanted: &str) -> Option<RawEntry<'a>> {
    entries(map).find_map(|(key, entry)| (key == wanted).then_some(entry))
}

impl<'a> KeyMap<'a> {
    /// Reads a map that may have these `keys`, and reports unknown and duplicate keys. `section` names the map in errors:
    /// `a plan`. A `allows_extensions` map may also have any key that begins with `x-`.
    pub fn read(
        node: &'a YamlNode,
        section: &str,
        keys: &[&'static str],
        allows_extensions: bool,
        errors: &mut Diagnostics,
    ) -> Option<KeyMap<'a>> {
        let entries = map_entries(node, section, keys, errors)?;
        #[cfg(test)]
        super::example_tests::mark_keys_used(section, keys, entries);
        let mut sorted = KeyMap::default();
        for (key, value) in entries {
            let name = key.text().unwrap_or_default();
            let Some(known) = keys.iter().find(|known| **known == name) else {
                if !(allows_extensions && name.starts_with("x-")) {
                    let meant = add_unknown_key(key, value, section, keys, errors);
                    sorted.has_unmatched_key |= meant.is_none();
                    sorted.meant.extend(meant);
                }
                continue;
            };
            if let Some(first) = sorted.get(known) {
                errors.error_with_help(
                    key.span,
                    format!("duplicate key `{name}`"),
                    format!("it first appears on line {}", first.key.span.line),
                );
            } else {
                sorted.found.push((known, RawEntry { key, value }));
            }
        }
        Some(sorted)
    }

    pub fn get(&self, key: &str) -> Option<RawEntry<'a>> {
        let found = self.found.iter().find(|(name, _)| *name == key);
        found.map(|(_, entry)| *entry)
    }
}

/// Defines a struct with an optional field for each key, and a reader that rejects every other key. A `free` map may
/// also have any key that begins with `x-`.
macro_rules! keys {
    ($(#[$doc:meta])* $name:ident, $what:literal, free: $free:literal,
     { $($field:ident: $key:literal),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Debug, Default)]
        pub(in crate::plan) struct $name<'a> {
            $(pub $field: Option<$crate::plan::raw::RawEntry<'a>>,)+
            /// Keys of which a misspelling was found and reported.
            pub(in crate::plan) meant: Vec<&'static str>,
        }

        impl<'a> $name<'a> {
            pub const KEYS: &'static [&'static str] = &[$($key),+];

            /// Whether this key is missing because it was misspelled.
            #[allow(dead_code, reason = "not every map has a key that it needs")]
            pub fn is_meant(&self, key: &str) -> bool {
                self.meant.contains(&key)
            }

            /// Reads the map's entries, and reports unknown and duplicate keys.
            pub fn read(
                node: &'a $crate::plan::yaml::YamlNode,
                errors: &mut $crate::plan::error::Diagnostics,
            ) -> Option<$name<'a>> {
                $crate::plan::raw::KeyMap::read(node, $what, Self::KEYS, $free, errors).map(Self::of)
            }

            /// Takes the fields from a key map, which may have other keys too.
            pub fn of(sorted: $crate::plan::raw::KeyMap<'a>) -> $name<'a> {
                $name {
                    $($field: sorted.get($key),)+
                    meant: sorted.meant,
                }
            }
        }
    };
}

mod system;

/// A key with its value.
#[derive(Debug, Clone, Copy)]
pub(super) struct RawEntry<'a> {
    pub key: &'a YamlNode,
    pub value: &'a YamlNode,
}

impl<'a> RawEntry<'a> {
    /// The text of the key.
    pub fn name(&self) -> &'a str {
        self.key.text().unwrap_or_default()
    }
}

/// The entries of a map; empty for any other node.
pub(super) fn entries(map: &YamlNode) -> impl Iterator<Item = (&str, RawEntry<'_>)> {
    let entries = match &map.content {
        Content::Map(entries) => entries.as_slice(),
        _ => &[],
    };
    (entries.iter()).filter_map(|(key, value)| Some((key.text()?, RawEntry { key, value })))
}

keys! {
    /// The whole plan.
    RawPlan, "a plan", free: true, {
        version: "version", name: "name", seed: "seed", project: "project", system: "system", workload: "workload",
        claims: "claims", cluster: "cluster", script: "script", traffic: "traffic",
        faults: "faults", stalls: "stalls", prepare_for: "prepare_for", settle: "settle", expect: "expect",
        events: "events", require: "require", release: "release", fail_fast: "fail_fast", probe: "probe",
        forbid: "forbid", observe: "observe", regression: "regression",
    }
}

keys! {
    RawRegression, "`regression`", free: false, { runs: "runs", sim: "sim" }
}

keys! {
    RawCluster, "`cluster`", free: false, {
        servers: "servers", first_leader: "first_leader", clients: "clients", ports: "ports",
        disk: "disk", clocks: "clocks", roles: "roles", addresses: "addresses", members: "members",
        shortcuts: "shortcuts",
    }
}

keys! {
    RawPorts, "`ports`", free: false, { balancer: "balancer", servers: "servers" }
}

keys! {
    RawTraffic, "an item of `traffic`", free: false, {
        at: "at", speaker: "as", say: "say", seen_by: "seen_by", within: "within",
        learned: "learned", join: "join", leave: "leave", read: "read", load: "load", lasts: "for",
        script: "script", every: "every", times: "times", write: "write", cas: "cas", add: "add",
        append: "append", enqueue: "enqueue", dequeue: "dequeue", txn: "txn", sees: "sees",
        acquire: "acquire", release: "release", generate: "generate", transfer: "transfer",
        send: "send", poll: "poll", delete: "delete", remove: "remove",
        key: "key",
    }
}

keys! {
    RawLearned, "an item of `learned`", free: false, { by: "by", after: "after", within: "within" }
}

keys! {
    RawLoad, "`load`", free: false, {
        clients: "clients", rate: "rate", arrivals: "arrivals", burst: "burst", mix: "mix",
        bytes: "bytes", keys: "keys", consumers: "consumers", aborts: "aborts",
        watches: "watches", progress: "progress",
    }
}

keys! {
    RawKeys, "`keys`", free: false, { count: "count", zipf: "zipf" }
}

keys! {
    RawBurst, "`burst`", free: false, { of: "of", every: "every" }
}

keys! {
    RawMix, "`mix`", free: false, {
        send: "send", read: "read", history: "history", leave: "leave",
    }
}

/// An item of `faults`: its timing and one fault kind.
#[derive(Debug, Default)]
pub(super) struct RawFault<'a> {
    pub at: Option<RawEntry<'a>>,
    pub when: Option<RawEntry<'a>>,
    pub every: Option<RawEntry<'a>>,
    pub times: Option<RawEntry<'a>>,
    pub lasts: Option<RawEntry<'a>>,
    pub restart_after: Option<RawEntry<'a>>,
    pub name: Option<RawEntry<'a>>,
    pub restores: Option<RawEntry<'a>>,
    pub random: Option<RawEntry<'a>>,
    /// The fault kinds named in the item; exactly one in a valid fault without `random`.
    pub kinds: Vec<(&'static FaultKind, RawEntry<'a>)>,
    pub meant: Vec<&'static str>,
    has_unmatched_key: bool,
}

impl<'a> RawFault<'a> {
    fn keys() -> Vec<&'static str> {
        let mut keys = vec![
            "at",
            "when",
            "every",
            "times",
            "for",
            "restart_after",
            "name",
            "restores",
        ];
        keys.extend(KINDS.iter().map(|kind| kind.name));
        keys.push("random");
        keys
    }

    pub fn read(node: &'a YamlNode, errors: &mut Diagnostics) -> Option<RawFault<'a>> {
        let section = "an item of `faults`";
        let sorted = KeyMap::read(node, section, &RawFault::keys(), false, errors)?;
        let found = sorted.found.iter();
        let kinds = found.filter_map(|(name, entry)| Some((FaultKind::by_name(name)?, *entry)));
        Some(RawFault {
            at: sorted.get("at"),
            when: sorted.get("when"),
            every: sorted.get("every"),
            times: sorted.get("times"),
            lasts: sorted.get("for"),
            restart_after: sorted.get("restart_after"),
            name: sorted.get("name"),
            restores: sorted.get("restores"),
            random: sorted.get("random"),
            kinds: kinds.collect(),
            meant: sorted.meant,
            has_unmatched_key: sorted.has_unmatched_key,
        })
    }

    /// Whether a key that was reported as unknown may have been intended as the fault kind.
    pub fn has_unknown_kind(&self) -> bool {
        let is_kind = |key: &&str| *key == "random" || FaultKind::by_name(key).is_some();
        self.has_unmatched_key || self.meant.iter().any(is_kind)
    }

    /// Whether this key is missing because it was misspelled.
    pub fn was_misspelled(&self, key: &str) -> bool {
        self.meant.contains(&key)
    }
}

keys! {
    RawWhen, "`when`", free: false, {
        acked: "acked", leader_changed: "leader_changed", ready: "ready", after: "after", prints: "prints", and: "and",
        creates: "creates", writes: "writes", syncs: "syncs", renames: "renames", removes: "removes", reaches: "reaches",
        starts: "starts", ends: "ends", calls: "calls", reads_clock: "reads_clock", site: "site",
        request: "request", response: "response",
        from: "from", until: "until", nth: "nth", probability: "probability", stage: "stage",
    }
}

keys! {
    RawRandom, "`random`", free: false, {
        pick: "pick", weights: "weights", every: "every", lasts: "lasts", spare: "spare",
        swarm: "swarm", port: "port",
    }
}

/// Whether an item of `traffic` or `faults` can have this key.
pub(super) fn is_item_key(key: &str) -> bool {
    RawTraffic::KEYS.contains(&key) || RawFault::keys().contains(&key)
}
