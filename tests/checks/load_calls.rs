//! The closing phase resumes, restarts and narrows a load until the services that its calls reached have come back.

use super::commands::{KILL, check, fixture, run_description};
use crate::support::Output;

/// Two servers of Redis. After a restart, a broken one answers every write with `NOREPLICAS`.
fn run(is_broken: bool, script: &str, arguments: &str) -> Output {
    let workdir = fixture();
    let start = format!(
        "#!/bin/sh\nneeded=0; [ -e started ] && needed={}; touch started
exec redis-server --protected-mode no --save '' --min-replicas-to-write $needed\n",
        u8::from(is_broken)
    );
    workdir.write_script("start", &start);
    workdir.write_script("load", &format!("#!/bin/sh\n{script}\n"));
    let description = format!(
        "servers: {{count: 2, start: ./start, ready: {{tcp: 6379}}}}\nload: {{run: '{{here}}/load {arguments}'}}\nchecks: 'true'"
    );
    let traffic = "traffic: [{at: 0s, for: 2s, load: {clients: 2, rate: 30/s}}]";
    run_description(&workdir, &description, &format!("{traffic}\n{KILL}"))
}

#[track_caller]
fn assert_only_the_broken_server_violates(script: &str, arguments: &str) -> Output {
    let settled = check(run(true, script, arguments).expect_code(1), "settled").to_string();
    assert!(settled.contains("to s1: NOREPLICAS"), "{settled}");
    let output = run(false, script, arguments);
    output.expect_code(0);
    output
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_script_that_fails_over_hides_no_broken_server() {
    let script = "for s in $(echo $1 | tr , ' '); do redis-cli -e -u redis://$s incr n && exit; done; exit 1";
    assert_only_the_broken_server_violates(script, "{servers:6379}");
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_control_shows_that_a_server_which_a_long_load_has_left_is_no_follower() {
    let script = "n=$(($2 * 10)); set -- $(echo $1 | tr , ' '); for n in $(seq $n); do
redis-cli -e -u redis://$1 incr n || [ $# = 1 ] || shift; sleep 0.1; done";
    assert_only_the_broken_server_violates(script, "{servers:6379} {seconds}");
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_load_inside_a_node_is_judged_by_its_calls_to_other_nodes() {
    assert_only_the_broken_server_violates("redis-cli -h $1 incr n", "{s1.ip}', in: 's2");
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_server_that_the_load_has_left_is_called_with_a_narrowed_list() {
    let script = "for s in $(echo $1 | tr , '\n' | shuf); do
[ -e left-$s ] && [ $s != $1 ] && continue
redis-cli -e -u redis://$s incr n && exit; touch left-$s; done; exit 1";
    assert_only_the_broken_server_violates(script, "{servers:6379}");
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_long_load_that_ignores_errors_is_judged_by_its_calls() {
    let script = "for n in $(seq $(($2 * 10))); do redis-cli -h $1 incr n; sleep 0.1; done";
    let output = assert_only_the_broken_server_violates(script, "{s1.ip} {seconds}");
    assert!(output.json()["traffic"]["calls"]["succeeded"].as_u64() > Some(20));
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_long_load_that_exits_at_an_error_is_restarted_and_compared_with_a_control() {
    let script =
        "set -e; for n in $(seq $(($2 * 10))); do redis-cli -e -h $1 incr n; sleep 0.1; done";
    assert_only_the_broken_server_violates(script, "{s1.ip} {seconds}");
}
