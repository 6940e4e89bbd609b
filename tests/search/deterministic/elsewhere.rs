//! Replays in another checkout, with another `PATH` and environment.

use std::fs;

use serde_json::Value as Json;

use crate::harness::{Need, require};
use crate::support::{Workdir, wait_for_exit};

const PLAN: &str = "version: 1
system:
  servers: {start: ./server, ready: {tcp: 6379}}
  clients: {speaks: redis}
  workloads: [set]
cluster: {servers: 1, disk: breakable}
traffic: [{at: 0s, for: 1s, load: {clients: 2, rate: 30/s}}]
";
/// Prints all that differs between two checkouts.
const SERVER: &str = "#!/bin/sh\nenv; id; stat $0; ls -f ${0%/*}; cat ${0%/*}/settings ${0%/*}/.env /proc/mounts\nexec own-store\n";

/// A project, and the directory of its program.
fn checkout() -> [Workdir; 2] {
    let [project, bin] = [Workdir::new(), Workdir::new()];
    project.write_file("plan.yaml", PLAN);
    project.write_file("settings", &project.path().to_string_lossy());
    project.write_script("server", SERVER);
    bin.write_script(
        "own-store",
        "#!/bin/sh\necho $0\nexec redis-server --protected-mode no\n",
    );
    [project, bin]
}

fn run([project, bin]: &[Workdir; 2], arguments: &[&str]) -> Json {
    let mut command =
        project.command(&[&["run", "--sim", "--no-shrink", "--report=json"], arguments].concat());
    let path = format!(
        "{}:{}",
        bin.path().display(),
        std::env::var("PATH").expect("a path")
    );
    command
        .env("PATH", path)
        .env("UNRELATED", arguments.concat().repeat(10));
    let output = wait_for_exit(command.spawn().expect("paxosctl"));
    serde_json::from_str::<Json>(&output.stdout).expect(&output.stderr)["simulation"]["replay"]
        .take()
}

#[apply(slow!)]
fn a_replay_uses_the_callers_checkout_and_programs_at_their_recorded_paths() {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let (ci, laptop) = (checkout(), checkout());
    run(&ci, &["plan.yaml", "--out", "run"]);
    let [project, bin] = &laptop;
    fs::rename(ci[0].path().join("run"), project.path().join("artifact")).expect("a run");
    drop(ci);
    let identical = serde_json::json!({"diverged_after_us": null, "changed_programs": [], "directory": project.path()});
    assert_eq!(run(&laptop, &["artifact"]), identical);

    let untracked = project.write_file(".env", "A=1");
    assert_eq!(
        run(&laptop, &["artifact"])["differences"][0],
        format!("{} (read only by the replay)", untracked.display())
    );

    let settings = project.write_file("settings", "b");
    let replay = run(&laptop, &["artifact"]);
    assert!(replay["diverged_after_us"].is_u64());
    assert_eq!(replay["changed_programs"], serde_json::json!([settings]));

    bin.write_script("own-store", "#!/bin/sh\nexit 1\n");
    let saved = fs::read_to_string(project.path().join("artifact/execution.json")).expect("a run");
    project.write_file(
        "artifact/execution.json",
        &saved.replace(r#""kernel":""#, r#""kernel":"old-"#),
    );
    let differences = run(&laptop, &["artifact"])["differences"].to_string();
    assert!(
        differences.contains("the kernel (was old-") && differences.contains("`own-store`"),
        "{differences}"
    );
}

#[apply(slow!)]
fn a_run_that_was_started_through_a_link_replays_in_the_moved_project() {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let [project, bin] = checkout();
    let parent = Workdir::new();
    let [first, link] = ["first", "link"].map(|name| parent.path().join(name));
    fs::rename(project.path(), &first).expect("a project");
    std::os::unix::fs::symlink("first", &link).expect("a link");
    let outside = [parent, bin];
    run(
        &outside,
        &[
            &link.join("plan.yaml").to_string_lossy(),
            "--out",
            "link/run",
        ],
    );
    fs::remove_file(link).expect("a link");
    fs::rename(first, project.path()).expect("a project");

    assert!(
        project
            .run(&["run", "run"])
            .expect_code(2)
            .stderr
            .contains("--sim")
    );
    let [_parent, bin] = outside;
    let identical = serde_json::json!({"diverged_after_us": null, "changed_programs": [], "directory": project.path()});
    assert_eq!(run(&[project, bin], &["run"]), identical);
}
