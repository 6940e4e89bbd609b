//! Introspection of sockets and `/proc` under the supervisor.

use super::{assert_replays, read, ticking_plan};
use crate::harness::{Need, require};

/// Start scripts and readiness probes often wait for a port in this way.
#[apply(slow!)]
fn ss_lists_a_listener_with_its_process() {
    require(&[Need::Hosts, Need::Program("ss")]);
    let workdir = ticking_plan("{at: 0s, for: 1ms, pause: s1}", "");
    let script = "#!/bin/sh\n(sleep 1; ss -nltp | grep \"pid=$$,\") &\nexec \"$@\"\n";
    workdir.write_script("start.sh", script);
    assert_replays(&workdir, "plan.yaml");
    let output = read(&workdir, "first", "nodes/s1/output.log");
    assert!(output.contains("0.0.0.0:7000"), "{output}");
}

#[apply(slow!)]
fn the_link_count_of_proc_hides_the_machines_processes() {
    require(&[Need::Hosts]);
    let workdir = ticking_plan("{at: 0s, for: 1ms, pause: s1}", "");
    workdir.write_script(
        "start.sh",
        "#!/bin/sh\nstat -c 'links: %h.' /proc\nexec \"$@\"\n",
    );
    assert_replays(&workdir, "plan.yaml");
    let output = read(&workdir, "first", "nodes/s1/output.log");
    assert!(output.contains("links: 100."), "{output}");
}
