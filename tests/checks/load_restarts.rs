//! A long load that exits at a fault: its restart neither causes nor hides a violation.

use super::commands::{DURABLE, KILL, VOLATILE, assert_inconclusive, check, fixture, run};
use crate::support::Output;

const TWO_KILLS: &str = "traffic: [{at: 0s, for: 4s, load: {clients: 1}}]
faults: [{at: 1s, kill: s1, restart_after: 300ms}, {at: 3s, kill: s1, restart_after: 300ms}]";

const UNIQUE: &str = "$$-$n";
/// Each confirmed item is stored, and none twice.
const STORED_ONCE: &str = r#"redis-cli -e -h "$1" lrange items 0 -1 >stored || exit 2
! grep -vxFf stored confirmed && ! sort stored | uniq -d | grep ."#;

/// A load that pushes numbered items until its time is over, and exits at its first error.
struct Load<'a> {
    at_start: &'a str,
    item: &'a str,
    after_each: &'a str,
    at_end: &'a str,
}

const REPEATABLE: Load = Load {
    at_start: "",
    item: UNIQUE,
    after_each: "echo $item >>confirmed",
    at_end: "",
};

impl Load<'_> {
    fn run(&self, options: &str, check: &str, plan: &str) -> Output {
        let Load {
            at_start,
            item,
            after_each,
            at_end,
        } = self;
        let script = format!(
            "#!/bin/sh\nset -e\n{at_start}\nfor n in $(seq $(($2 * 5))); do
item={item}; redis-cli -e -h $1 rpush items $item >/dev/null; {after_each}; sleep 0.2\ndone\n{at_end}\n"
        );
        let workdir = fixture();
        workdir.write_script("push", &script);
        workdir.write_script("verify", &format!("#!/bin/sh\n{check}\n"));
        let keys = [
            "load: ./push {s1.ip} {seconds}",
            "checks: {kept: './verify {s1.ip}'}",
        ];
        run(&workdir, options, &keys, plan)
    }
}

#[apply(simulated!)]
fn the_checks_see_the_journal_before_a_restart_truncates_it() {
    let load = Load {
        at_start: ": >confirmed",
        ..REPEATABLE
    };
    let output = load.run(VOLATILE, STORED_ONCE, KILL);
    assert_eq!(check(output.expect_code(1), "kept")["outcome"], "violated");
    let output = load.run(DURABLE, STORED_ONCE, KILL);
    let result = &output.expect_code(0).stdout;
    assert!(result.contains("restarted 1 time"), "{result}");
}

#[apply(simulated!)]
fn a_failure_that_the_restart_causes_without_faults_does_not_count() {
    let load = Load {
        item: "$n",
        ..REPEATABLE
    };
    let output = load.run(DURABLE, STORED_ONCE, &format!("{KILL}\nfail_fast: true"));
    let result = &output.expect_code(0).stdout;
    assert!(
        result.contains("does not count") && result.contains("repeatable"),
        "{result}"
    );
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_control_tells_the_effect_of_an_earlier_restart_from_a_bug() {
    let output = Load {
        item: "$n",
        ..REPEATABLE
    }
    .run(DURABLE, STORED_ONCE, TWO_KILLS);
    assert_inconclusive(&output, "load-not-repeatable");
    REPEATABLE
        .run(DURABLE, STORED_ONCE, TWO_KILLS)
        .expect_code(0);
    let output = REPEATABLE.run(VOLATILE, STORED_ONCE, TWO_KILLS);
    let result = &output.expect_code(1).stdout;
    assert!(
        result.contains("succeeds despite the same restart"),
        "{result}"
    );
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_restart_that_writes_the_same_keys_again_hides_no_loss() {
    let load = Load {
        item: "$n",
        ..REPEATABLE
    };
    let stored =
        r#"redis-cli -e -h "$1" lrange items 0 -1 >stored && ! grep -vxFf stored confirmed"#;
    let plan = TWO_KILLS.replace("3s, kill: s1, restart_after:", "3s, pause: s1, for:");
    assert_inconclusive(&load.run(VOLATILE, stored, &plan), "it reads confirmed");
}

#[apply(costly!)]
#[apply(simulated!)]
fn only_a_file_that_a_check_needs_must_survive_a_restart() {
    let run_with = |at_start| {
        Load {
            at_start,
            ..REPEATABLE
        }
        .run(DURABLE, STORED_ONCE, TWO_KILLS)
    };
    assert_inconclusive(&run_with(": >confirmed"), "it reads confirmed");
    run_with("echo $$ >pid").expect_code(0);
    run_with("touch confirmed; sort -r confirmed >sorted; mv sorted confirmed").expect_code(0);
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_restart_that_resets_the_system_prevents_a_pass() {
    let load = Load {
        at_start: "redis-cli -e -h $1 del items",
        ..REPEATABLE
    };
    let output = load.run(DURABLE, "redis-cli -e -h $1 llen items", TWO_KILLS);
    assert_inconclusive(&output, "called `DEL");
}

#[apply(costly!)]
#[apply(simulated!)]
fn results_that_a_restart_removed_prevent_a_pass() {
    let verify = format!("cat results/*-* >confirmed\n{STORED_ONCE}");
    let run_with = |at_start| {
        let after_each = "echo $item >results/$item";
        Load {
            at_start,
            after_each,
            ..REPEATABLE
        }
        .run(DURABLE, &verify, TWO_KILLS)
    };
    assert_inconclusive(
        &run_with("rm -rf results; mkdir results"),
        "it reads results",
    );
    let output = run_with("mkdir -p results; rm -f results/*.pid; echo x >results/$$.pid");
    let result = &output.expect_code(0).stdout;
    assert!(result.contains("before an earlier restart"), "{result}");
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_load_that_reports_only_at_its_end_does_not_accuse() {
    let load = Load {
        after_each: "all=\"$all $item\"",
        at_end: "printf '%s\\n' $all >confirmed",
        ..REPEATABLE
    };
    let verify = format!("redis-cli -h $1 ping; [ -e confirmed ] || exit 1\n{STORED_ONCE}");
    assert_inconclusive(&load.run(DURABLE, &verify, KILL), "load-not-repeatable");
}

#[apply(costly!)]
#[apply(simulated!)]
fn the_control_lets_the_load_run_its_exit_handler() {
    let load = Load {
        at_start: "redis-cli -e -h $1 del items; trap 'printf \"%s\\n\" $all >>confirmed' EXIT",
        after_each: "all=\"$all $item\"",
        ..REPEATABLE
    };
    let output = load.run(DURABLE, STORED_ONCE, KILL);
    let result = &output.expect_code(0).stdout;
    assert!(result.contains("does not count"), "{result}");
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_load_that_cannot_start_twice_does_not_prevent_a_pass() {
    let load = Load {
        at_start: "[ $(redis-cli -h $1 setnx schema 1) = 1 ]",
        ..REPEATABLE
    };
    let plan = "traffic: [{at: 0s, for: 3s, load: {clients: 1}}]
faults: [{at: 2s, kill: s1, restart_after: 300ms}]";
    let output = load.run(DURABLE, STORED_ONCE, plan);
    let result = &output.expect_code(0).stdout;
    assert!(result.contains("the failure of load"), "{result}");
}
