//! File timestamps on a breakable disk follow the host's clock.

use super::{ClockedHost, HOUR_US, real_time};
use crate::support::hosts::shell;

/// Runs a script whose output is times, and returns how many hours each is ahead.
fn hours_ahead(clocked: &mut ClockedHost, script: &str) -> Vec<i64> {
    let program = shell(&mut clocked.host, &clocked.dir, script);
    let output = clocked.wait_for_output(program);
    let times = output
        .split_whitespace()
        .map(|time| time.parse::<i64>().expect("a time"));
    times
        .map(|time| (time - real_time() + 1800).div_euclid(3600))
        .collect()
}

#[apply(fast!)]
fn files_keep_the_time_that_the_clock_showed_when_they_changed() {
    let mut clocked = ClockedHost::on_breakable_disk();
    let script = "echo > old; echo > rewritten; touch -d '5 hours' planned; stat -c %Y old planned";
    assert_eq!(hours_ahead(&mut clocked, script), [0, 5]);
    clocked.set(3 * HOUR_US, 1000);
    let script = "echo >> rewritten; mkdir dir; touch new; touch -r new copy; stat -c '%X %Z' new";
    assert_eq!(hours_ahead(&mut clocked, script), [3, 3]);
    let script = "stat -c %Y old planned rewritten dir new copy";
    assert_eq!(hours_ahead(&mut clocked, script), [0, 5, 3, 3, 3, 3]);
    clocked.set(0, 1000);
    let script = "touch new; stat -c %Y old planned rewritten dir new copy";
    assert_eq!(hours_ahead(&mut clocked, script), [0, 5, 3, 3, 0, 3]);
}
