//! Requirements on a JDK or a release directory, and files that a sidecar builds for the other nodes.

use std::fs;
use std::path::Path;

use crate::harness::{Need, require};
use crate::support::{Workdir, wait_for_exit};

#[apply(fast!)]
fn kafka_names_what_is_wrong_with_its_installation() {
    let workdir = Workdir::new();
    for (dir, jar) in [("old", "2.13-3.9.1"), ("new", "2.13-4.4.0")] {
        let libs = workdir.path().join(dir).join("libs");
        fs::create_dir_all(&libs).expect("a directory");
        fs::write(libs.join(format!("kafka_{jar}.jar")), "").expect("a file");
    }
    let errors = |home: &Path| {
        let mut command = workdir.command(&["run", "kafka/acks-1"]);
        command.env("PATH", workdir.path()).env("KAFKA_HOME", home);
        let output = wait_for_exit(command.spawn().expect("paxosctl starts"));
        output.expect_code(3).stderr.clone()
    };
    let (old, new) = (workdir.path().join("old"), workdir.path().join("new"));
    for (home, reason) in [
        (Path::new(""), "KAFKA_HOME is not set"),
        (Path::new("new"), "KAFKA_HOME is not an absolute path"),
        (&old, "KAFKA_HOME is /"),
    ] {
        let printed = errors(home);
        for expected in [reason, "export KAFKA_HOME=", "JDK 17 or later", "openjdk"] {
            assert!(printed.contains(expected), "{expected}: {printed}");
        }
    }
    for (modules, reason) in [
        ("java.base@11.0.2 jdk.compiler@11.0.2", "is version 11"),
        ("java.base@21.0.2", "has no compiler"),
    ] {
        workdir.write_script("java", &format!("#!/bin/sh\nprintf '%s\\n' {modules}\n"));
        let printed = errors(&new);
        assert!(printed.contains(reason), "{printed}");
        assert!(!printed.contains("KAFKA_HOME"), "{printed}");
    }
}

/// The release is in another temporary directory, which a sandbox's private `/tmp` would hide.
#[apply(fast!)]
fn nodes_read_a_release_directory_and_the_output_of_a_sidecar() {
    require(&[Need::Hosts]);
    let (workdir, release) = (Workdir::new(), tempfile::tempdir().expect("a directory"));
    fs::write(release.path().join("kv-1.txt"), "built from the release\n").expect("a file");
    workdir.write_file(
        "plan.yaml",
        r#"version: 1
system:
  needs: {$KV_HOME/kv-*.txt: unpack it}
  servers:
    start: "sh -c 'cat /run/build/output; sleep 600'"
    ready: {prints: built from the release}
    after: {build: ready}
    within: 10s
  beside:
    build: {start: "cp {secret:KV_HOME}/kv-1.txt {dir}/output", runs: once}
  clients: {speaks: redis}
cluster: {servers: 1}
"#,
    );
    let mut up = workdir.command(&["up", "plan.yaml", "-d"]);
    let child = up.env("KV_HOME", release.path()).spawn();
    wait_for_exit(child.expect("paxosctl starts")).expect_code(0);
    workdir.run(&["down"]).expect_code(0);
}
