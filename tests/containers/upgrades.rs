//! Rolling upgrades to another image.

use std::fs;

use serde_json::json;

use crate::containers::images::Fixture;
use crate::harness::{Need, require};
use crate::support::images::{Layer, TestImage};

/// Each start logs the release, its variable, and the releases that have written to the volume and to the layer.
const SERVER: &str = "#!/bin/sh\ncat /release >> /data/starts; cat /release >> /starts\n\
                      echo \"started $(cat /release) $MODE volume=$(cat /data/starts) layer=$(cat /starts)\"\n\
                      exec httpd -f -p 7000\n";

/// The images `1.tar` and `2.tar`, and `web.yaml`, whose Compose service runs the second.
fn fixture(description: &str) -> Fixture {
    require(&[Need::Program("curl")]);
    let fixture = Fixture::unprivileged();
    for release in ["1", "2"] {
        let layer = Layer::new().program(&format!("serve-{release}"), SERVER);
        let layer = layer.file("release", release).file("index.html", release);
        let image = TestImage::busybox().layer(layer);
        let image = image.with("Cmd", json!([format!("/serve-{release}")]));
        fixture.image(
            &format!("{release}.tar"),
            &image.with("Volumes", json!({"/data": {}})),
        );
    }
    let compose = "services: {web: {image: ./2.tar, expose: [7000], stop_grace_period: 200ms}}";
    fixture.workdir.write_file("compose.yaml", compose);
    let description = format!(
        "version: 1\ncompose: compose.yaml\nservers: web\nload: curl -fs -o /dev/null {{servers:7000}}\n\
         checks: 'true'\n{description}"
    );
    fixture.workdir.write_file("web.yaml", &description);
    fixture
}

#[apply(slow!)]
fn a_new_image_keeps_only_the_volumes() {
    let fixture = fixture("previous: {image: ./1.tar, env: {MODE: old}, role: web}");
    let plan = "version: 1
system: web.yaml
release: previous
traffic: [{at: 0s, for: 4s, load: {clients: 1, rate: 5/s}}]
faults:
  - {at: 1s, restart: s1}
  - {at: 2s, restart: {node: s1, image: '{current}'}}
  - {at: 3s, restart: {node: s1, image: ./1.tar, env: {MODE: back}}}";
    fixture.workdir.write_file("plan.yaml", plan);
    fixture.run_ok("run plan.yaml --sim --out run");
    let log = fixture.workdir.path().join("run/nodes/s1/output.log");
    let log = fs::read_to_string(log).expect("a log");
    let starts = Vec::from_iter(log.lines().filter_map(|line| line.strip_prefix("started ")));
    let expected = [
        "1 old volume=1 layer=1",
        "1 old volume=11 layer=11",
        "2  volume=112 layer=2",
        "1 back volume=1121 layer=1",
    ];
    assert_eq!(starts, expected);
}

#[apply(slow!)]
fn the_restart_command_upgrades_a_running_cluster() {
    let fixture = fixture("");
    fixture.run_ok("up web.yaml -d");
    fixture.run_err("restart s1 --image ./3.tar", 2);
    fixture.run_ok("restart s1 --image ./1.tar --env MODE=a,b --env PEER={name}");
    let state = "echo $(cat /release) $MODE $PEER $(cat /data/starts)";
    assert_eq!(fixture.exec_in("s1", state), "1 a,b s1 21");

    let exported = fixture.run_ok("plan export");
    let env = r#"1.tar", env: {"MODE": "a,b", "PEER": "{name}"}"#;
    assert!(exported.contains(env), "{exported}");
}

#[apply(slow!)]
fn a_compose_service_ends_with_its_main_process() {
    let fixture = fixture("");
    let compose = "services: {web: {image: ./2.tar, stop_grace_period: 1m, \
                   command: [sh, -c, 'trap \"exit 0\" TERM; httpd -f -p 7000 & wait']}}";
    fixture.workdir.write_file("compose.yaml", compose);
    fixture.run_ok("up web.yaml -d");
    let output = fixture.run_ok("stop s1");
    assert!(output.contains("s1 (exit 0)"), "{output}");
}

#[apply(slow!)]
fn a_compose_service_gets_its_grace_period() {
    let fixture = fixture("");
    let compose = "services: {web: {image: ./2.tar, stop_grace_period: 200ms, \
                   command: [sh, -c, 'trap : TERM; httpd -p 7000; while :; do sleep 1; done']}}";
    fixture.workdir.write_file("compose.yaml", compose);
    fixture.run_ok("up web.yaml -d");
    let output = fixture.run_ok("stop s1");
    assert!(
        output.contains("killed after the grace period of 200 ms"),
        "{output}"
    );
}
