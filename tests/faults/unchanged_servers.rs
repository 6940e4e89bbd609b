//! A server behaves as it would without paxosctl, whatever the plan observes.

use std::fs;

use serde_json::{Value, json};

use crate::harness::{Need, require};
use crate::support::Workdir;
use crate::support::virtual_time::in_virtual_time;

/// Runs a server that executes a shell command once it is ready, and returns the result.
fn run(workdir: &Workdir, command: &str, keys: &str) -> Value {
    require(&[Need::Hosts]);
    let start = format!(
        "echo ready; until test -e go; do sleep 0.02; done; {command}; touch done; exec sleep 600"
    );
    let system = json!({
        "servers": {"count": 1, "start": format!("sh -c \"{start}\""), "ready": {"prints": "ready"}},
        "load": {"run": "sh -c 'touch go; until test -e done; do sleep 0.02; done'", "in": "s1"},
        "checks": "true",
    });
    let plan = format!(
        "version: 1\nsystem: {system}\ntraffic: [{{at: 0s, for: 300ms, load: {{clients: 1, rate: 20/s}}}}]\n{keys}"
    );
    workdir.write_file("plan.yaml", &plan);
    workdir.run(&["run", "plan.yaml", "--report=json"]).json()
}

fn assert_lines_are_flushed_to_a_pipe(compiler: &str) {
    let workdir = Workdir::new();
    workdir.write_file("logger.c", include_str!("unchanged_servers.c"));
    let mut compile = workdir.shell(&format!(
        "{compiler} -o dynamic logger.c && {compiler} -static -o static logger.c"
    ));
    assert!(compile.status().expect("a compiler").success());
    let keys = "events: {error: error on a pipe}\nforbid: [error]";
    let check = || {
        let result = run(&workdir, "{here}/dynamic; {here}/static", keys);
        assert_eq!(result["verdict"], "violated", "{}", result["reasons"]);
        assert_eq!(result["events"]["error"], 2);
    };
    check();
    in_virtual_time(check);
}

#[apply(fast!)]
fn a_forbidden_line_is_flushed_without_a_terminal() {
    require(&[Need::Program("cc")]);
    assert_lines_are_flushed_to_a_pipe("cc");
}

#[apply(slow!)]
fn a_forbidden_line_is_flushed_without_a_terminal_on_musl() {
    require(&[Need::Optional("musl-gcc")]);
    assert_lines_are_flushed_to_a_pipe("musl-gcc");
}

#[apply(fast!)]
fn a_server_has_the_caller_s_setting_for_huge_pages() {
    let status = fs::read_to_string("/proc/self/status").expect("a status");
    let own = status.lines().find(|line| line.starts_with("THP_enabled"));
    let own = own.expect("Linux 5.0").replace('\t', "");
    let keys = format!("events: {{same: '{own}'}}\nrequire: [same]");
    let command = "grep THP_enabled /proc/self/status | tr -d [:blank:]";
    let result = run(&Workdir::new(), command, &keys);
    assert_eq!(result["verdict"], "pass", "{}", result["reasons"]);
}
