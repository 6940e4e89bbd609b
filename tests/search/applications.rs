//! The way from a search with a team's own commands to a kept test.

use crate::harness::{Need, require};
use crate::support::Workdir;

const SYSTEM: &str = r#"version: 1
name: orders
servers:
  count: 2
  start: "redis-server --bind {ip} --protected-mode no"
  ready: {tcp: 6379}
load: {order: "sh {here}/order.sh {s1.ip}"}
checks: {charged-once: {run: "sh {here}/check.sh {s1.ip}", retry: false}}
survives: [partition, reset, delay]
"#;

/// Retries a charge whose response was lost.
const ORDER: &str = "id=$(od -An -N8 -tx8 /dev/urandom)\nuntil redis-cli -h $1 hincrby charges $id 1; do sleep 0.1; done\n";
const CHECK: &str =
    "charges=$(redis-cli -h $1 hvals charges) && ! echo \"$charges\" | grep -v '^1$'\n";

#[apply(costly!)]
fn a_retry_that_charges_twice_is_found_minimized_and_kept() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_file("orders.yaml", SYSTEM);
    workdir.write_file("order.sh", ORDER);
    workdir.write_file("check.sh", CHECK);
    workdir.write_file("start.yaml", "version: 1\nsystem: orders.yaml\n");
    let run = |line: &str| workdir.run(&Vec::from_iter(line.split(' ')));
    run("explore start.yaml --seed 1 --for 2m --fail-fast --no-shrink --out search").expect_code(1);
    let read = |path: &str| {
        std::fs::read_to_string(workdir.path().join("search").join(path)).expect("a saved file")
    };
    let search: serde_json::Value = serde_json::from_str(&read("exploration.json")).expect("JSON");
    let mut findings = search["findings"].as_array().into_iter().flatten();
    let finding = findings.find(|finding| finding["origin"] != "unclaimed");
    let saved = finding.and_then(|finding| finding["runs"][0].as_str());
    let saved = saved.expect("a saved run");
    let pages = || ["report.html", &format!("{saved}/report.html")].map(read);
    assert!(pages().iter().all(|page| page.contains("not yet known")));
    run(&format!("shrink search/{saved} --for 40s")).expect_code(0);
    let [search_page, run_page] = pages();
    assert!(search_page.contains(&format!("href=\"./{saved}/minimized/report.html\"")));
    assert!(run_page.contains("href=\"./minimized/report.html\""));
    assert!(!run_page.contains("not yet known"));
    run("keep search --name twice --runs 6").expect_code(0);
    let kept = std::fs::read_to_string(workdir.path().join("plans/twice.yaml")).expect("a plan");
    assert!(kept.contains("`charged-once`"), "{kept}");
    run("run plans --regression 20 --fail-fast").expect_code(1);
    workdir.write_file("order.sh", &ORDER.replace("hincrby", "hset"));
    run("run plans --regression 20").expect_code(0);
}
