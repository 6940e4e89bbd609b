//! Hints for keys of other tools that have no direct equivalent: a plan has the setting in another place or shape.

use crate::fault::KINDS;
use crate::plan::synonyms::{is_one_of, suggest};
use crate::plan::yaml::YamlNode;

const PLAN: &str = "a plan";
pub(super) const FAULT: &str = "an item of `faults`";

/// The map, the keys (separated by spaces), our key that they stand in for, and the hint.
#[rustfmt::skip]
const HINTS: &[(&str, &str, Option<&str>, &str)] = &[
    (PLAN, "nodes node-count replicas", Some("cluster"),
     "set the number of servers in `cluster`: cluster: {servers: 3}"),
    (PLAN, "vus concurrency threads workers", Some("traffic"),
     "set the number of clients in a load: traffic: [{at: 0s, for: 10s, load: {clients: 8}}]"),
    (PLAN, "duration time-limit", Some("traffic"),
     "a run lasts as long as its traffic; set `for` on a load: traffic: [{at: 0s, for: 30s, load: {clients: 8}}]"),
    (PLAN, "rate rps", Some("traffic"),
     "set the rate in a load: traffic: [{at: 0s, for: 10s, load: {clients: 8, rate: 100/s}}]"),
    (PLAN, "nemesis-interval", None,
     "set `every` in a random fault: faults: [{at: 1s, for: 20s, random: {every: 2s..4s}}]"),
    (PLAN, "test-count", None, "repeat a plan from the command line: paxosctl run PLAN --runs 10"),
    ("an item of `traffic`", "clients vus concurrency threads workers", Some("load"),
     "it belongs inside `load`: load: {clients: 8}"),
    ("`load`", "duration time-limit", Some("for"),
     "write `for`, at the same level as `load`: {at: 1s, for: 10s, load: {…}}"),
    ("`load`", "executor stages", None,
     "a load with `rate` is open-loop, and one without is closed-loop; for stages, use one load per stage"),
    ("`expect`", "prints calls events require", None,
     "to require an event, write `events: {NAME: {prints: TEXT}}` and `require: [NAME]` at the top level"),
    ("`expect`", "forbid forbidden panic panics", None,
     "to forbid a panic or a named event, write `forbid: [panic]` at the top level"),
    ("`expect`", "resources memory open-files threads disk", Some("growth"),
     "limit the growth of a server's resources: growth: {open_files: 20, memory: 100MiB}"),
    (FAULT, "target targets selector node nodes", None,
     "the target is the value of the fault kind: kill: leader"),
    (FAULT, "port ports", None,
     "it belongs inside the fault: partition: {groups: \"leader | rest\", port: 2380}"),
    (FAULT, "heal stop-partition resume recover", None,
     "a fault heals itself after its duration: write for: 2s, or restart_after: 2s"),
    (FAULT, "stress stress-chaos cpu memory dns dns-chaos", None,
     "there are no CPU, memory or DNS faults; the closest are pause, slow_disk, delay and refuse"),
];

/// The key that was intended, if any, and the hint.
pub(super) fn hint(
    section: &str,
    name: &str,
    value: &YamlNode,
) -> Option<(Option<&'static str>, String)> {
    if section == FAULT && is_one_of(name, "type kind action fault nemesis f") {
        let kinds: Vec<&str> = KINDS.iter().map(|kind| kind.name).collect();
        let help = match value.text().and_then(|text| suggest(text, &kinds)) {
            Some(kind) => format!("the fault kind is itself the key: write `{kind}: …`"),
            None => "the fault kind is itself the key, as in kill: leader".to_owned(),
        };
        return Some((None, help));
    }
    let mut rows = HINTS.iter();
    let (.., intended, help) =
        rows.find(|(map, keys, ..)| *map == section && is_one_of(name, keys))?;
    Some((*intended, (*help).to_owned()))
}
