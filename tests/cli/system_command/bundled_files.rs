//! `{bundled:NAME}`: files that are shipped inside the binary.

use std::fs;

use crate::harness::{Need, require};
use crate::support::Workdir;
use crate::support::images::TestImage;

const NAME: &str = "mongodb_client.py";

/// A system whose server and `once_ready` command each need the bundled file.
const SYSTEM: &str = r#"version: 1
name: copier
servers:
  start: "sh -c 'cp {bundled:mongodb_client.py} copy && echo copied && exec sleep 1000'"
  ready: {prints: copied}
once_ready: "cmp {bundled:mongodb_client.py} {dir}/copy"
clients: {run: "sh -c 'test -s {bundled:mongodb_client.py} && echo \"{brace}\\\"type\\\":\\\"ready\\\"}\" && exec cat'"}
workloads: [set]
"#;

fn shown(workdir: &Workdir) -> String {
    let output = workdir.run(&["system", "show", NAME]);
    output.expect_code(0).stdout.clone()
}

#[apply(fast!)]
fn system_show_prints_a_bundled_file() {
    let clients = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/chaos/src/system/builtin/clients"
    );
    let source = fs::read_to_string(format!("{clients}/{NAME}")).expect("the source");
    assert_eq!(shown(&Workdir::new()), source);
}

#[apply(fast!)]
fn an_unknown_bundled_file_is_an_error() {
    let workdir = Workdir::new();
    for (wrong, expected) in [
        ("{bundled:mongo.py}", "unknown bundled file `mongo.py`"),
        ("{bundled:../x}", "unknown bundled file `../x`"),
        ("{bundeld:mongodb_client.py}", "did you mean {bundled:"),
    ] {
        let text = SYSTEM.replacen("{bundled:mongodb_client.py}", wrong, 1);
        workdir.write_file("copier.yaml", &text);
        let output = workdir.run(&["system", "check", "copier.yaml"]);
        let errors = &output.expect_code(2).stderr;
        assert!(
            errors.contains(expected) && errors.contains(NAME),
            "{errors}"
        );
    }
}

#[apply(fast!)]
fn a_cluster_and_its_exported_plan_find_a_bundled_file() {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    let system = workdir.write_file("copier.yaml", SYSTEM);
    workdir.run(&["up", "copier.yaml", "-d"]).expect_code(0);
    let copy = workdir.run(&["exec", "s2", "--", "cat", "copy"]);
    workdir.run(&["kill", "s2"]).expect_code(0);
    let export = workdir.run(&["plan", "export"]);
    workdir.run(&["down"]).expect_code(0);
    assert_eq!(copy.expect_code(0).stdout, shown(&workdir));

    let plan = &export.expect_code(0).stdout;
    assert!(plan.contains("{bundled:mongodb_client.py}"), "{plan}");
    fs::remove_file(system).expect("the description is removed");
    workdir.write_file("again.yaml", plan);
    workdir.run(&["up", "again.yaml", "-d"]).expect_code(0);
    workdir.run(&["down"]).expect_code(0);
}

#[apply(slow!)]
fn a_server_from_an_image_finds_a_bundled_file() {
    require(&[Need::Hosts, Need::Program("busybox")]);
    let workdir = Workdir::new();
    TestImage::busybox().save(&workdir.path().join("box.tar"));
    let system = SYSTEM
        .replace("servers:\n", "servers:\n  image: ./box.tar\n")
        .replace("once_ready:", "x-once_ready:");
    workdir.write_file("copier.yaml", &system);
    let mut up = workdir.command(&["up", "copier.yaml", "-d"]);
    up.env("PAXOSCTL_IMAGES", workdir.path().join("cache"));
    crate::support::wait_for_exit(up.spawn().expect("paxosctl starts")).expect_code(0);
    workdir.run(&["down"]).expect_code(0);
}
