//! Readable titles for check names, which plans and JSON keep.

/// Each title states the property that holds if the check passes.
const TITLES: &[(&str, &str)] = &[
    ("acceptances-kept", "accepted values survive restarts"),
    ("ack-latency-max", "maximum latency within its limit"),
    ("ack-latency-p50", "median latency within its limit"),
    ("ack-latency-p95", "p95 latency within its limit"),
    ("ack-latency-p99", "p99 latency within its limit"),
    ("ack-majority", "acknowledged only when durable on a quorum"),
    ("acked", "enough requests acknowledged"),
    ("acked-present", "no acknowledged message lost"),
    ("agreement", "replicas agree"),
    ("anomalies", "only the expected anomalies"),
    ("assertions", "the system's own assertions"),
    ("balances", "balances match the transfers"),
    ("ballots", "ballots are never reused"),
    ("chosen-index", "chosen index never regresses"),
    ("chosen-majority", "chosen only when accepted by a quorum"),
    ("client-order", "each client's messages in order"),
    ("clock-skew", "clock skew reached the servers"),
    ("comments", "writes become visible in real-time order"),
    ("convergence", "replicas converge"),
    ("disks", "logs on disk match the served logs"),
    ("doubled", "no duplicates"),
    ("echoed", "responses echo their requests"),
    ("exclusive", "mutual exclusion"),
    ("failed-disk", "servers stop after a disk error"),
    ("faults-bit", "faults took effect"),
    ("fencing", "fencing tokens increase"),
    ("fifo", "first in, first out"),
    ("history", "history file unmodified"),
    ("invented", "no unexpected values"),
    ("isolation", "transaction isolation"),
    ("learned", "servers learn messages in time"),
    ("linearizable", "linearizability"),
    ("long-fork", "no long forks"),
    ("lost", "no acknowledged write lost"),
    ("members", "safe membership changes"),
    ("messages-per-op", "message cost within its limit"),
    ("monotonic-reads", "a session's reads never go back"),
    ("monotonic-writes", "a session's writes apply in order"),
    ("no-ack-during", "no acknowledgement during a fault"),
    ("no-duplicates", "no message applied twice"),
    ("nodes-alive", "no unexpected process exit"),
    ("nothing-chosen-during", "no value chosen during a fault"),
    ("nothing-invented", "no unexpected messages"),
    ("offsets", "consistent log offsets"),
    ("one-value", "one value per ballot and slot"),
    ("pages", "history pages match the log"),
    ("power-cuts", "crash consistency"),
    ("prefix", "clients see a prefix of the log"),
    ("promises", "acceptors keep their promises"),
    ("proposals", "leaders propose safe values"),
    ("read-your-writes", "a session reads its own writes"),
    ("reads", "linearizable reads"),
    ("real-time-order", "log order respects real time"),
    ("recovered", "recovery time within its limit"),
    ("reordered", "one order of log entries"),
    ("rerouted", "clients fail over"),
    ("seen-by", "messages delivered in time"),
    ("sees", "reads return the expected values"),
    ("sequential", "sequential consistency"),
    ("sessions", "session guarantees"),
    ("settled", "servers ready after healing"),
    (
        "stable-latency-max",
        "maximum stable latency within its limit",
    ),
    (
        "stable-latency-p50",
        "median stable latency within its limit",
    ),
    ("stable-latency-p95", "p95 stable latency within its limit"),
    ("stable-latency-p99", "p99 stable latency within its limit"),
    ("stale", "no stale reads"),
    ("storage", "disk faults reached the data"),
    ("told-no-majority", "clients notified of quorum loss"),
    ("total", "total balance is constant"),
    ("traffic", "enough traffic around faults"),
    ("unavailable", "downtime within its limit"),
    ("unique", "unique ids"),
    ("voters", "no vote after losing a disk"),
    ("writes-follow-reads", "a write follows its session's reads"),
];

/// The readable title of a check: `faults took effect` for `faults-bit`. `None` for an unknown name.
pub fn check_title(check: &str) -> Option<&'static str> {
    let found = TITLES.iter().find(|(name, _)| *name == check);
    found.map(|(_, title)| *title)
}

/// `faults-bit (faults took effect)`
pub(crate) fn titled(check: &str) -> String {
    match check_title(check) {
        Some(title) => format!("{check} ({title})"),
        None => check.to_owned(),
    }
}
