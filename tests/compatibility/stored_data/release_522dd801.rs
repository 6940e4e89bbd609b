//! The program continues from the ledgers of version 1 that 522dd801 saved.

use serde_json::json;

use super::{json_report, stored_json, unpack_release};
use crate::harness::{Need, require};

#[apply(fast!)]
fn merged_shards_count_the_pairs_of_both_ledgers() {
    let workdir = unpack_release("522dd801");
    let tried = |shard: &str| {
        let report = stored_json(&workdir, &format!("night/{shard}/exploration.json"));
        report["pairs"]["tried"].clone()
    };
    assert_ne!(tried("1"), 6);
    let merged = json_report(&workdir, &["report", "merge", "night"], 1);
    assert_eq!(merged["pairs"], json!({"known": 6, "tried": 6, "new": 6}));
}

#[apply(slow!)]
fn a_search_repeats_the_failing_plan() {
    require(&[Need::Hosts, Need::Python]);
    let workdir = unpack_release("522dd801");
    let command = "explore store.yaml --continue night --failover 150ms --seed 1 --jobs 4 --runs 1 --no-shrink";
    let report = json_report(&workdir, &Vec::from_iter(command.split(' ')), 1);
    assert!(report["strategies"]["inherited"].is_u64(), "{report}");
}
