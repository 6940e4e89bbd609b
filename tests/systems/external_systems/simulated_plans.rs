//! A sample of the built-in plans in virtual time, where the machine's load cannot change a verdict. Each keeps its
//! faults and expectations, but gets a lighter load that ends soon after the last fault.

use paxosctl::internal::BUILT_IN;

use super::assert_run_passes;
use crate::harness::{Kind, Test, Tests};
use crate::support::Workdir;
use crate::support::virtual_time::in_virtual_time;

/// Each plan, with replacements in its text.
#[rustfmt::skip]
const SAMPLE: &[(&str, &[(&str, &str)])] = &[
    ("etcd/leader-kill", &[("21s, load: {clients: 12", "21s, load: {clients: 6, rate: 10/s")]),
    ("etcd/stale-reads", &[]),
    ("etcd/watch", &[("50/s", "15/s"), ("40/s", "10/s")]),
    ("nats/power-loss", &[("100/s", "10/s")]),
    ("postgres/serializable", &[("5s, load: {", "200ms, load: {rate: 2000/s, ")]),
    ("postgres/write-skew", &[("5s, load: {", "200ms, load: {rate: 2000/s, ")]),
    ("redis/lock", &[]),
    ("redis/lock-safe", &[]),
    ("sqlite/no-power-loss", &[("for: 16s", "for: 8s"), ("200/s", "10/s")]),
    ("sqlite/power-loss", &[("200/s", "10/s")]),
];

/// The plans of the sample that are costly tests.
const COSTLY: [&str; 6] = [
    "etcd/leader-kill",
    "etcd/watch",
    "nats/power-loss",
    "postgres/serializable",
    "postgres/write-skew",
    "redis/lock",
];

inventory::submit!(Tests(|| {
    let tests = SAMPLE.iter().map(|&(name, replacements)| {
        Test::new(module_path!(), name, Kind::Slow, move || {
            let workdir = Workdir::new();
            let plan = workdir.write_file("plan.yaml", &edited(name, replacements));
            in_virtual_time(|| assert_run_passes(&plan, true));
        })
        .costly_if(COSTLY.contains(&name))
    });
    tests.collect()
}));

fn edited(name: &str, replacements: &[(&str, &str)]) -> String {
    let plan = BUILT_IN.iter().find(|plan| plan.name == name);
    let mut text = plan.expect("a built-in plan").text.to_owned();
    for (from, to) in replacements {
        assert!(text.contains(from), "{name} lacks `{from}`");
        text = text.replace(from, to);
    }
    text
}
