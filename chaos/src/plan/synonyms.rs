//! Suggestions for unknown words in a plan: by meaning first, then by spelling.
//!
//! The synonyms are the terms of Jepsen, k6, Chaos Mesh and Toxiproxy, and common alternatives. They only produce
//! hints; a plan never accepts them.

use crate::fault::{FaultKind, KINDS};
use crate::units::closest;

/// Each section of a plan with its synonyms, separated by spaces.
#[rustfmt::skip]
const SECTION_SYNONYMS: &[(&str, &str)] = &[
    ("faults", "nemesis nemeses chaos failures experiments toxics disruptions"),
    ("traffic", "generator gen scenarios stages operations ops requests"),
    ("expect", "thresholds assertions assert checks expectations slo"),
    ("claims", "checker consistency consistency-model consistency-models model guarantees"),
    ("system", "db database sut"),
    ("version", "api-version"),
    ("settle", "recovery-time graceful-stop cooldown quiesce"),
    ("servers", "nodes node-count replicas size members instances pods"),
];

/// Like [`SECTION_SYNONYMS`], for all other words but the fault kinds, which declare their own.
#[rustfmt::skip]
const OTHER_SYNONYMS: &[(&str, &str)] = &[
    // Timing.
    ("for", "duration time-limit lasts length"),
    ("lasts", "duration for"),
    ("at", "start-time start-at time offset"),
    ("every", "interval nemesis-interval period cron schedule scheduler stagger"),
    ("times", "count iterations repetitions"),
    ("restart_after", "downtime recover-after down-for"),
    ("pick", "faults kinds types nemesis"),
    // Parameters of faults.
    ("node", "nodes target targets selector server host pod"),
    ("link", "links between target targets direction"),
    ("by", "latency delay duration"),
    ("jump", "offset time-offset skew bump delta shift by"),
    ("probability", "percent percentage loss chance toxicity ratio rate"),
    ("to", "rate limit"),
    ("file", "path files volume-path"),
    // Loads.
    ("clients", "vus pre-allocated-vus max-vus concurrency threads workers users sessions connections"),
    ("rate", "rps qps tps throughput arrival-rate ops-per-second drift speed"),
    ("keys", "key-count"),
    ("mix", "weights operations ops"),
    ("bytes", "size value-size payload"),
    ("read", "get"),
    ("write", "put set"),
    ("cas", "compare-and-set compare-and-swap"),
    ("txn", "transaction"),
    // Expectations.
    ("ack_latency", "latency http-req-duration response-time"),
    ("acked", "availability success-rate http-req-failed error-rate"),
    ("unavailable", "downtime unavailability"),
    ("recovered_within", "recovery recovery-time rto mttr"),
    ("converged_within", "convergence"),
    ("p50", "med median"),
    ("max", "p100 maximum"),
    // Targets.
    ("leader", "primary primaries master coordinator"),
    ("follower", "replica secondary backup standby slave"),
    ("followers", "replicas secondaries backups standbys slaves"),
    ("random(1)", "one any random-node"),
    ("all", "everyone everything"),
    // Partition shapes.
    ("halves", "random-halves partition-halves partition-random-halves majority minority half split split-brain"),
    ("majorities-ring", "ring majority-ring partition-majorities-ring"),
    ("isolate(random(1))", "one random-node partition-one partition-random-node"),
    ("isolate(leader)", "primary primaries"),
    // Workloads and claims.
    ("register", "cas-register linearizable-register lin-kv kv key-value cas"),
    ("lin-kv", "register cas-register linearizable-register kv"),
    ("list-append", "append txn-list-append elle"),
    ("txn-list-append", "append list-append elle"),
    ("rw-register", "wr txn-rw-register"),
    ("txn-rw-register", "wr rw-register"),
    ("set", "g-set set-full grow-only-set"),
    ("g-set", "set set-full"),
    ("counter", "g-counter pn-counter"),
    ("queue", "total-queue unordered-queue fifo-queue"),
    ("mutex", "lock locks"),
    ("log", "kafka"),
    ("bank", "transfer transfers"),
    ("unique-ids", "ids id-gen"),
    ("linearizable", "linearizability linear atomic strong knossos"),
    ("durable", "durability"),
];

/// Each of our words with its synonyms. A synonym may appear in several rows: the first row whose word is valid at that
/// place in the plan applies.
fn synonyms() -> impl Iterator<Item = (&'static str, &'static str)> {
    let kinds = KINDS.iter().filter(|kind| !kind.synonyms.is_empty());
    let kinds = kinds.map(|kind| (kind.name, kind.synonyms));
    (SECTION_SYNONYMS.iter().copied())
        .chain(kinds)
        .chain(OTHER_SYNONYMS.iter().copied())
}

/// A word without case and separators, so that `clockSkew`, `clock_skew` and `:clock-skew` are equal.
fn normalize(word: &str) -> String {
    let kept = word.chars().filter(|c| !"-_:() ".contains(*c));
    kept.flat_map(char::to_lowercase).collect()
}

/// Whether `word` is in a space-separated list, ignoring case and separators.
pub(super) fn is_one_of(word: &str, list: &str) -> bool {
    let word = normalize(word);
    list.split(' ').any(|listed| normalize(listed) == word)
}

/// The word of `known` that means the same as `input`.
pub(super) fn by_meaning<'a>(input: &str, known: &[&'a str]) -> Option<&'a str> {
    let word = normalize(input);
    let same_word = known.iter().find(|name| normalize(name) == word);
    let synonym = || {
        let mut rows = synonyms().filter(|(_, list)| is_one_of(input, list));
        rows.find_map(|(ours, _)| known.iter().find(|name| **name == ours))
    };
    same_word.or_else(synonym).copied()
}

/// The word of `known` that `input` is probably a typo of, unless that is a fault that may lose data.
pub(super) fn by_spelling<'a>(input: &str, known: &[&'a str]) -> Option<&'a str> {
    let is_risky = |name: &str| FaultKind::by_name(name).is_some_and(|kind| kind.may_lose_data);
    closest(input, known.iter().copied()).filter(|near| !is_risky(near))
}

/// The word of `known` that was probably intended.
pub(super) fn suggest<'a>(input: &str, known: &[&'a str]) -> Option<&'a str> {
    by_meaning(input, known).or_else(|| by_spelling(input, known))
}
