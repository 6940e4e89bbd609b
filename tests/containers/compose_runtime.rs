//! Containers behave at run time as they do under Docker, for an ordinary user.

use serde_json::json;

use crate::containers::images::Fixture;
use crate::harness::{Need, require};
use crate::support::hosts::require_nobody_can_open;
use crate::support::images::{Layer, TestImage};
use crate::support::wait_until;

const UP: &str = "up kv.yaml -d --servers 1";

/// An unprivileged fixture with `box.tar`: BusyBox that serves HTTP on port 7000, with the user `app`.
fn fixture_with(layer: Layer) -> Fixture {
    let fixture = Fixture::unprivileged();
    let layer = layer
        .file(
            "etc/passwd",
            "root:x:0:0::/root:/bin/sh\napp:x:999:999::/:/bin/sh\n",
        )
        .file("etc/group", "root:x:0:\napp:x:999:\n")
        .file("seed/first", "of the image\n");
    let image = TestImage::busybox().layer(layer);
    let command = json!(["httpd", "-f", "-p", "7000"]);
    fixture.image("box.tar", &image.with("Cmd", command));
    fixture
}

/// A fixture whose image has the shell script `/run.sh`.
fn fixture_with_script(script: &str) -> Fixture {
    fixture_with(Layer::new().program("run.sh", format!("#!/bin/sh\n{script}\n")))
}

#[apply(slow!)]
fn a_restart_policy_applies_during_startup_and_undoes_no_fault() {
    let fixture = fixture_with_script(
        "echo >> /starts; [ $(wc -l < /starts) -ge 3 ] || exit 7; exec httpd -f -p 7000",
    );
    let describe = |policy: &str| {
        fixture.write_description(&format!(
            "{{image: ./box.tar, start: /run.sh, restart_policy: '{policy}'}}"
        ));
    };
    describe("on-failure:1");
    let message = fixture.run_err(UP, 3);
    assert!(message.contains("(exit 7)"), "{message}");

    describe("always");
    let output = fixture.run_ok(&format!("{UP} --fresh"));
    assert!(output.contains("restart policy (restarts: 2)"), "{output}");
    let is_down = || {
        let status = fixture.run(&["ps"]).stdout;
        let mut rows = status
            .lines()
            .filter(|row| row.trim_start().starts_with("s1"));
        rows.any(|row| row.contains("down")).then_some(())
    };
    // Neither an exit before any fault nor an injected kill is undone: only our commands start the server again.
    fixture.exec_in("s1", "killall -9 httpd");
    wait_until("the crash shows", is_down);
    fixture.run_ok("restart s1");
    fixture.run_ok("kill s1");
    assert!(is_down().is_some());
    fixture.run_ok("heal");
    assert_eq!(fixture.exec_in("s1", "wc -l < /starts"), "5");
}

#[apply(slow!)]
fn a_health_check_that_passes_during_initialization_does_not_count() {
    // The check itself ends the initialization, so its first pass always comes too early.
    let fixture = fixture_with_script(
        "until [ -e /checked ]; do sleep 0.1; done; sleep 1; exec httpd -f -p 7000",
    );
    fixture.write_description(
        "{image: ./box.tar, start: /run.sh, ready: {run: 'exec touch /checked'}, health: {interval: 1m}}",
    );
    fixture.run_ok(UP);
    fixture.exec_in("s1", "nc s1 7000 < /dev/null");
}

#[apply(slow!)]
fn hooks_run_in_order_after_each_start_and_can_fail_the_first() {
    let fixture = fixture_with_script("echo $(id -u) $PWD $WHAT >> /hooks");
    fixture.write_description(
        "{image: ./box.tar, user: app, post_start: [/run.sh, {run: /run.sh, user: root, workdir: /seed, \
         env: {WHAT: '{name}'}}]}",
    );
    fixture.run_ok(UP);
    let lines = "999 /\n0 /seed s1";
    assert_eq!(fixture.exec_in("s1", "cat /hooks"), lines);
    fixture.run_ok("kill s1");
    fixture.run_ok("heal");
    wait_until("the hooks have run again", || {
        (fixture.exec_in("s1", "cat /hooks") == [lines; 2].join("\n")).then_some(())
    });
    fixture.run_ok("down");

    fixture.write_description("{image: ./box.tar, post_start: 'ls /missing'}");
    let message = fixture.run_err(&format!("{UP} --fresh"), 3);
    assert!(
        message.contains("s1: post_start failed (exit 1)") && message.contains("/missing"),
        "{message}"
    );
}

#[apply(slow!)]
fn nodes_have_docker_names_and_log_through_pid_1() {
    let fixture =
        fixture_with_script("echo hello > /proc/1/fd/1 && exec httpd -f -p 7000 -u app:app");
    fixture.write_description(
        "{image: ./box.tar, start: /run.sh, networks: shop_back, user: ':'}\n\
         only: {s1: {hostname: kv1, domainname: example.test}, s2: {extra_hosts: {seed: 10.77.0.1}}}",
    );
    fixture.run_ok("up kv.yaml -d --servers 2");
    assert_eq!(fixture.exec_in("s1", "hostname -f"), "kv1.example.test");
    // The server has dropped its privileges, as nginx does, and serves.
    for name in ["kv1.example.test", "kv1.shop_back", "seed"] {
        let fetched = fixture.exec_in("s2", &format!("wget -qO- http://{name}:7000/seed/first"));
        assert_eq!(fetched, "of the image", "{name}");
    }
    fixture.exec_in("s1", "! grep seed /etc/hosts");
    fixture.exec_in("s1", "echo from exec > /proc/1/fd/2");
    wait_until("both lines are in the log", || {
        let log = fixture.run_ok("logs s1");
        (log.contains("hello") && log.contains("from exec")).then_some(())
    });
}

#[apply(slow!)]
fn an_entry_point_that_reexecutes_itself_starts_as_its_user() {
    // Like the real one, this `gosu` cannot make `id -u` differ without a second ID.
    let layer = Layer::new()
        .program("bin/gosu", "#!/bin/sh\nshift; exec \"$@\"\n")
        .program(
            "entry.sh",
            "#!/bin/sh\n[ $(id -u) != 0 ] || exec gosu app \"$0\" \"$@\"\nexec \"$@\"\n",
        );
    let fixture = fixture_with(layer);
    fixture.write_description(
        "{image: ./box.tar, user: root, entrypoint: /entry.sh, start: httpd -f -p 7000, within: 20s}",
    );
    fixture.run_ok(UP);
    assert_eq!(fixture.exec_in("s1", "id -u"), "999");
}

#[apply(slow!)]
fn the_project_directory_is_mounted_and_the_state_can_be_deleted() {
    let fixture = fixture_with(Layer::new());
    fixture.workdir.write_file("project/app.conf", "mine\n");
    fixture.workdir.write_file(
        "project/kv.yaml",
        "version: 1\nclients: {speaks: redis}\n\
         servers: {image: ../box.tar, mounts: {/own: ., /common: './:shared', /seed: 'seed:shared'}}",
    );
    let fixture = fixture.in_subdirectory("project");
    fixture.run_ok("up kv.yaml -d --servers 2");
    fixture.exec_in("s1", "touch /own/1 /common/1 /seed/1");
    assert_eq!(
        fixture.exec_in(
            "s2",
            "echo $(ls -A /own) / $(ls -A /common) / $(ls -A /seed)"
        ),
        "app.conf kv.yaml / 1 app.conf kv.yaml / 1 first"
    );
    fixture.run_ok("down");
    fixture.remove_as_user(".paxosctl");
}

#[apply(slow!)]
fn a_health_check_without_its_program_is_dropped_if_no_node_waits_for_it() {
    let fixture = fixture_with(Layer::new());
    fixture.write_description(
        "{image: ./box.tar, service: kv, ready: {run: \"exec sh -c 'curl -f localhost || exit 1'\"}}",
    );
    let output = fixture.run_ok(UP);
    assert!(output.contains("health check of s1 cannot run"), "{output}");
}

#[apply(slow!)]
fn a_copied_directory_is_on_the_disk_and_a_shared_one_is_not() {
    require(&[Need::Disks]);
    require_nobody_can_open(&["/dev/fuse"]);
    let fixture = fixture_with(Layer::new());
    fixture.workdir.write_file("data/.gitkeep", "");
    let up = format!("{UP} --disk breakable");
    fixture.write_description(
        "{image: ./box.tar, volumes: [/data], mounts: {/data: './data:shared'}}",
    );
    let message = fixture.run_err(&up, 2);
    assert!(
        message.contains("/data is shared") && !message.contains("volumes: ["),
        "{message}"
    );
    fixture.write_description("{image: ./box.tar, mounts: {/data: ./data}}");
    fixture.run_ok(&up);
    fixture.exec_in("s1", "echo unsynced > /data/new");
    fixture.run_ok("power-off s1");
    fixture.run_ok("heal");
    assert_eq!(fixture.exec_in("s1", "ls -A /data"), ".gitkeep");
}

#[apply(slow!)]
fn stop_signals_only_the_main_process_of_a_service() {
    let fixture = fixture_with_script(
        "httpd -f -p 7000 & trap 'sleep 0.3; wget -q -O /seen 127.0.0.1:7000/seed/first; kill $!; exit' TERM; wait",
    );
    let compose = "services: {kv: {image: ./box.tar, working_dir: /, command: /run.sh}}";
    fixture.workdir.write_file("compose.yml", compose);
    fixture.run_ok("up compose.yml -d");
    fixture.run_ok("restart s1");
    assert_eq!(fixture.exec_in("s1", "cat /seen"), "of the image");
}
