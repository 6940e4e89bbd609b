//! Names of the checks that a plan can expect to be violated. Excludes checks that only make a run inconclusive.

const COMMON: [&str; 10] = [
    "agreement",
    "acked",
    "unavailable",
    "ack-latency-p50",
    "ack-latency-p95",
    "ack-latency-p99",
    "ack-latency-max",
    "recovered",
    "no-ack-during",
    "nodes-alive",
];

const CHAT_ONLY: [&str; 27] = [
    "convergence",
    "disks",
    "acked-present",
    "no-duplicates",
    "nothing-invented",
    "real-time-order",
    "client-order",
    "prefix",
    "pages",
    "sessions",
    "reads",
    "ack-majority",
    "chosen-majority",
    "ballots",
    "promises",
    "proposals",
    "one-value",
    "acceptances-kept",
    "chosen-index",
    "voters",
    "members",
    "failed-disk",
    "seen-by",
    "learned",
    "nothing-chosen-during",
    "told-no-majority",
    "rerouted",
];

const EXTERNAL_ONLY: [&str; 36] = [
    "linearizable",
    "lost",
    "invented",
    "doubled",
    "reordered",
    "stale",
    "settled",
    "converged",
    "sees",
    "assertions",
    "echoed",
    "unique",
    "isolation",
    "offsets",
    "aborted-read",
    "poll-skip",
    "nonmonotonic-poll",
    "revisions",
    "watch-order",
    "watch-gap",
    "watch-progress",
    "sequential",
    "read-your-writes",
    "monotonic-reads",
    "monotonic-writes",
    "writes-follow-reads",
    "exclusive",
    "fencing",
    "total",
    "balances",
    "long-fork",
    "stable-latency-p50",
    "stable-latency-p95",
    "stable-latency-p99",
    "stable-latency-max",
    "messages-per-op",
];

/// The check names for the chat, or for any other system.
pub(super) fn names(is_chat: bool) -> Vec<&'static str> {
    let own = match is_chat {
        true => CHAT_ONLY.as_slice(),
        false => EXTERNAL_ONLY.as_slice(),
    };
    own.iter().chain(&COMMON).copied().collect()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    use super::names;

    /// These only make a run inconclusive, except `anomalies`, which has its own expectation.
    const NEVER_EXPECTED: [&str; 3] = ["faults-bit", "traffic", "anomalies"];

    #[test]
    fn every_check_can_be_expected_to_be_violated() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut found = 0;
        for (dir, is_chat) in [
            ("src/chat/check", true),
            ("src/external/check", false),
            ("src/external/check/watch", false),
            ("judge/src/workloads", false),
            ("judge/src/workloads/kafka", false),
            ("src/check", true),
        ] {
            let entries = fs::read_dir(root.join(dir)).expect(dir);
            let files = entries.map(|entry| entry.expect("a file").path());
            for file in files.filter(|file| file.is_file()) {
                for name in checks_in(&file) {
                    let is_known = names(is_chat).contains(&name.as_str());
                    let is_exempt = NEVER_EXPECTED.contains(&name.as_str());
                    assert!(is_known || is_exempt, "{name} in {}", file.display());
                    found += 1;
                }
            }
        }
        assert!(found > 40, "{found}");
    }

    /// The names of the checks that a source file defines.
    fn checks_in(file: &PathBuf) -> Vec<String> {
        let text = fs::read_to_string(file).expect("a source file");
        let checks = text.split("Findings::new(").skip(1);
        let names = checks.filter_map(|rest| rest.split_once(')')?.0.split('"').nth(1));
        let names = names.filter(|name| !name.is_empty());
        names.map(str::to_owned).collect()
    }
}
