//! A chat that has outgrown its founders forms no second cluster when they lose their disks.

use std::fs;
use std::io::Write;
use std::process::Stdio;

use crate::support::{Workdir, wait_for_exit};

/// Founders, and the faults that follow the addition of the given number of servers.
const CASES: [(u16, u16, &str); 6] = [
    (1, 2, "replace: s1"),
    (1, 2, "flip_byte: s1, restart_after: 200ms"),
    (1, 2, "wipe: s1, restart_after: 200ms"),
    (1, 2, "roll_back: s1, restart_after: 200ms"),
    (3, 2, "roll_back: \"s1,s2\", restart_after: 200ms"),
    (3, 4, "wipe: \"s1,s2,s3\", restart_after: 200ms"),
];

#[apply(fast!)]
fn a_minority_of_founders_that_loses_its_disks_loses_no_message() {
    let workdir = Workdir::new();
    for (founders, added, fault) in CASES {
        let additions = (1..=added)
            .map(|number| format!("{{at: {}ms, add: s{}}}, ", number * 400, founders + number));
        let victims = (1..=(founders + added) / 2).map(|number| format!("s{number}"));
        let plan = format!(
            "version: 1\ncluster: {{servers: {founders}}}\n\
             traffic: [{{at: 0s, for: 4s, load: {{clients: 7, rate: 20/s}}}}]\n\
             faults: [{}{{at: 2s, {fault}}}, {{at: 2s, for: 1s, partition: \"{} | rest\"}}]\n",
            String::from_iter(additions),
            Vec::from_iter(victims).join(",")
        );
        workdir.write_file("plan.yaml", &plan);
        workdir.run(&["run", "--sim", "plan.yaml"]).expect_code(0);
    }
}

#[apply(fast!)]
fn a_trigger_waits_until_a_change_is_complete_and_does_not_follow_one_that_failed() {
    let workdir = Workdir::new();
    for (obstacle, code, expected) in [
        ("for: 1s, partition: \"s1 | s2 | s3\"", 0, "PASS"),
        (
            "restart_after: 1s, kill: \"s2,s3\"",
            4,
            "its trigger never occurred",
        ),
    ] {
        let plan = format!(
            "version: 1\ncluster: {{servers: 3}}\ntraffic: [{{at: 0s, for: 4s, load: {{clients: 2, rate: 20/s}}}}]\n\
             faults: [{{at: 400ms, {obstacle}}}, {{at: 500ms, replace: s1}}, {{when: {{after: f2}}, wipe: s2, restart_after: 100ms}}]\n"
        );
        workdir.write_file("plan.yaml", &plan);
        let output = workdir.run(&["run", "--sim", "plan.yaml"]);
        let printed = &output.expect_code(code).stdout;
        assert!(printed.contains(expected), "{printed}");
    }
}

#[apply(fast!)]
fn the_loss_of_every_disk_of_a_changed_cluster_accuses_nobody() {
    let workdir = Workdir::new();
    for changes in ["{at: 300ms, add: s3}", "{at: 300ms, remove: s1}"] {
        let plan = format!(
            "version: 1\ncluster: {{servers: 2}}\ntraffic: [{{at: 0s, for: 2s, load: {{clients: 2, rate: 20/s}}}}]\n\
             faults: [{changes}, {{at: 1s, wipe: servers, restart_after: 100ms}}]\nsettle: 1s\n"
        );
        workdir.write_file("plan.yaml", &plan);
        let output = workdir.run(&["run", "--sim", "plan.yaml"]);
        let printed = &output.expect_code(4).stdout;
        assert!(printed.contains("remedy (disks-lost)"), "{printed}");
    }
}

#[apply(fast!)]
fn a_trigger_does_not_wait_for_a_removed_server() {
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        "version: 1\ncluster: {servers: 4}\ntraffic: [{at: 0s, for: 2s, load: {clients: 2, rate: 20/s}}]\n\
         faults: [{at: 200ms, remove: s4}, {when: {after: f1}, kill: s2, restart_after: 100ms},\n\
         {when: {ready: all, and: 300ms}, pause: s3, for: 100ms}]\n",
    );
    workdir.run(&["run", "--sim", "plan.yaml"]).expect_code(0);
}

fn run_all(workdir: &Workdir, commands: &[&str]) {
    for command in commands {
        let arguments = Vec::from_iter(command.split(' '));
        workdir.run(&arguments).expect_code(0);
    }
}

/// Sends a message, and returns the chat as the client printed it.
fn say(workdir: &Workdir, text: &str) -> String {
    let mut command = workdir.command(&["chat", "--name", "ann"]);
    let mut chat = command.stdin(Stdio::piped()).spawn().expect("started");
    writeln!(chat.stdin.take().expect("piped"), "{text}").expect("written");
    wait_for_exit(chat).expect_code(0).stdout.clone()
}

fn voters(workdir: &Workdir) -> usize {
    workdir.run(&["members"]).stdout.matches(" votes ").count()
}

#[apply(fast!)]
fn the_only_founder_votes_again_after_its_replacement() {
    let workdir = Workdir::new();
    run_all(&workdir, &["up -d --servers 1", "add s2", "add s3"]);
    say(&workdir, "one");
    run_all(&workdir, &["replace s1"]);
    assert_eq!(voters(&workdir), 3);
    // s1 and s3 are the only quorum that is left.
    run_all(&workdir, &["kill s2"]);
    assert!(say(&workdir, "two").contains("ann: one"));
    run_all(&workdir, &["down", "log compare .paxosctl/clusters/chat"]);
}

#[apply(fast!)]
fn servers_that_are_all_empty_form_a_new_cluster_without_the_removed_founder() {
    let workdir = Workdir::new();
    let up = "up -d --servers 1";
    run_all(&workdir, &[up, "add s2", "add s3", "remove s1"]);
    say(&workdir, "one");
    run_all(&workdir, &["down"]);
    for server in ["s2", "s3"] {
        let log = format!(".paxosctl/clusters/chat/{server}/log");
        fs::remove_dir_all(workdir.path().join(log)).expect("a log");
    }
    run_all(&workdir, &[up]);
    assert!(!say(&workdir, "two").contains("ann: one"));
    assert_eq!(voters(&workdir), 2);
    run_all(
        &workdir,
        &["add s4", "down", "log compare .paxosctl/clusters/chat"],
    );
}

#[apply(fast!)]
fn a_cluster_starts_although_a_removal_was_interrupted_after_its_commit() {
    let workdir = Workdir::new();
    run_all(&workdir, &["up -d --servers 2"]);
    say(&workdir, "one");
    let dir = workdir.path().join(".paxosctl/clusters/chat");
    let formation = fs::read(dir.join("cluster.json")).expect("a file");
    run_all(&workdir, &["remove s2", "down"]);
    // The supervisor's last steps are undone.
    fs::write(dir.join("cluster.json"), formation).expect("written");
    fs::rename(dir.join("removed/s2.1"), dir.join("s2")).expect("moved");
    run_all(&workdir, &["up -d", "down"]);
    fs::remove_dir_all(dir.join("s2/log")).expect("a log");
    run_all(&workdir, &["up -d", "remove s2"]);
    assert!(say(&workdir, "two").contains("ann: one"));
    run_all(&workdir, &["down"]);
}

#[apply(fast!)]
fn the_last_member_may_exit_when_its_log_is_corrupt() {
    let workdir = Workdir::new();
    for (servers, removal) in [(1, ""), (2, "{at: 300ms, remove: s2}, ")] {
        let plan = format!(
            "version: 1\ncluster: {{servers: {servers}}}\ntraffic: [{{at: 0s, for: 2s, load: {{clients: 2, rate: 20/s}}}}]\n\
             faults: [{removal}{{at: 1s, flip_byte: s1, restart_after: 100ms}}]\nsettle: 1s\n"
        );
        workdir.write_file("plan.yaml", &plan);
        let output = workdir.run(&["run", "--sim", "plan.yaml"]);
        let printed = &output.expect_code(4).stdout;
        assert!(printed.contains("the log is damaged"), "{printed}");
    }
}

#[apply(fast!)]
fn a_violation_stands_although_the_last_disk_is_corrupted_later() {
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        "version: 1\ncluster: {servers: 2}\ntraffic: [{at: 0s, for: 3s, load: {clients: 2, rate: 40/s}}]\nsettle: 1s\n\
         faults: [{at: 500ms, power_off: servers, restart_after: 100ms}, {at: 1500ms, remove: s2},\n\
         {at: 2500ms, flip_byte: s1, restart_after: 100ms}]\n",
    );
    let run = "run --sim plan.yaml --no-shrink --plant lying-disk";
    let output = workdir.run(&Vec::from_iter(run.split(' ')));
    let printed = &output.expect_code(1).stdout;
    assert!(printed.contains("acceptances-kept"), "{printed}");
}

/// The older copy reaches the added servers first, because its connections to the others wait for their timeouts.
#[apply(fast!)]
fn servers_that_are_added_after_a_rollback_detect_it() {
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        "version: 1\ncluster: {servers: 3}\ntraffic: [{at: 0s, for: 3500ms, load: {clients: 3, rate: 30/s}}]\n\
         faults: [{at: 500ms, roll_back: s2, restart_after: 100ms}, {at: 500ms, for: 400ms, partition: \"s2 | rest\"},\n\
         {at: 1s, add: s4}, {at: 1400ms, add: s5}, {at: 1800ms, add: s6}]\n",
    );
    workdir
        .run(&["run", "--sim", "plan.yaml", "--runs", "5"])
        .expect_code(0);
}
