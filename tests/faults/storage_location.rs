//! Disk faults against servers that store outside their breakable disk.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;

use serde_json::{Value as Json, json};

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::images::{Layer, TestImage};
use crate::support::{Workdir, wait_for_exit};

const PASS: i32 = 0;
const VIOLATED: i32 = 1;
const INCONCLUSIVE: i32 = 4;

const POWER_OFF: &str = "power_off: s1";
const REDIS: &str = "redis-server --protected-mode no --appendonly yes --appendfsync always";

/// A directory with a plan, `plan.yaml`, and its own image cache.
struct Site(Workdir);

impl Site {
    /// One server, and one fault after 20 acknowledgements. `description` is the text of `kv.yaml`.
    fn new(description: &str, fault: &str) -> Site {
        require(&[Need::Hosts, Need::Disks]);
        let workdir = Workdir::new();
        let common = "version: 1\nworkloads: [set]\nclaims: durable\n";
        workdir.write_file("kv.yaml", &format!("{common}{description}\n"));
        let plan = format!(
            "version: 1\nsystem: kv.yaml\ncluster: {{servers: 1}}\n\
             traffic: [{{at: 0s, for: 4s, load: {{clients: 2, rate: 50/s}}}}]\n\
             faults: [{{when: {{acked: 20}}, {fault}, restart_after: 100ms}}]\nsettle: 3s\n"
        );
        workdir.write_file("plan.yaml", &plan);
        Site(workdir)
    }

    /// A Compose file whose service `kv`, from the Redis image, has these keys. `others` are further services. The image also has the
    /// file `/seeded`.
    fn compose(keys: &str, others: &str, fault: &str) -> Site {
        let description = "compose: compose.yml\nservers: [kv]\nclients: {speaks: redis}";
        let site = Site::new(description, fault);
        let image = TestImage::redis().layer(Layer::new().file("seeded", "0\n"));
        image.save(&site.0.path().join("redis.tar"));
        let file = format!("services:\n  kv: {{image: ./redis.tar, {keys}}}\n  {others}\n");
        site.0.write_file("compose.yml", &file);
        site
    }

    /// The role `synced_set` as a plain command, with its journal at this path.
    fn plain(journal: &str, fault: &str) -> Site {
        let own = std::env::current_exe().expect("this program");
        let description = format!(
            "servers:\n  start: \"'{}' {ROLE_FLAG} synced_set\"\n  env: {{JOURNAL: \"{journal}\"}}\n  \
             ready: {{tcp: 7000}}\nclients: {{speaks: lines}}",
            own.display()
        );
        Site::new(&description, fault)
    }

    /// Under this claim, `crash` does not wait for a missing write to appear.
    fn linearizable(self) -> Site {
        let description = fs::read_to_string(self.0.path().join("kv.yaml")).expect("a description");
        self.0
            .write_file("kv.yaml", &description.replace("durable", "linearizable"));
        self
    }

    fn compile_writer(&self) {
        self.0
            .write_file("writer.c", include_str!("storage_writer.c"));
        let mut compile = self
            .0
            .shell("cc -static -Wall -Wextra -Werror -o writer writer.c");
        assert!(compile.status().expect("cc").success());
    }

    /// Runs the command and returns its output, with lines joined. The command must exit with `code`.
    #[track_caller]
    fn prints(&self, arguments: &[&str], code: i32) -> String {
        let mut command = self.0.command(arguments);
        command.env("PAXOSCTL_IMAGES", self.0.path().join("cache"));
        let output = wait_for_exit(command.spawn().expect("paxosctl starts"));
        let words = output.expect_code(code).stdout.split_whitespace();
        words.collect::<Vec<_>>().join(" ")
    }

    /// The run, and its saved history judged again, both exit with `code` and print `text`.
    #[track_caller]
    fn expect(&self, command: &[&str], code: i32, text: &str) {
        let first = [command, &["plan.yaml", "--out", "run"]].concat();
        for arguments in [&first[..], &["check", "run"]] {
            let printed = self.prints(arguments, code);
            assert!(printed.contains(text), "{printed}");
            assert_eq!(printed.contains("s1 stored"), code != PASS, "{printed}");
        }
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.0.run(&["down", "--all"]);
    }
}

/// A set that syncs each element to the file `JOURNAL`, and leaves a log, a pid file and perf data in `/tmp`.
#[apply(role!)]
fn synced_set() {
    let path = std::env::var("JOURNAL").expect("a path");
    let path = Path::new(&path);
    let append = |path: &Path| File::options().create(true).append(true).open(path);
    let mut journal = append(path).expect("a journal");
    let dir = File::open(path.parent().expect("a directory"));
    dir.and_then(|dir| dir.sync_all()).expect("a sync");
    let stored = fs::read_to_string(path).expect("the journal");
    let stored = stored.lines().filter_map(|line| line.parse().ok());
    let elements = std::sync::Mutex::new(stored.collect::<BTreeSet<u64>>());
    let journal = std::sync::Mutex::new(&mut journal);
    fs::create_dir_all("/tmp/hsperfdata_kv").expect("a directory");
    let reply = |request: Json| {
        let mut elements = elements.lock().expect("no panic");
        let mut log = append(Path::new("/tmp/kv.log")).expect("a log");
        writeln!(log, "INFO {request}").expect("a log line");
        for file in ["/tmp/kv.pid", "/tmp/hsperfdata_kv/7"] {
            fs::write(file, "7").expect("a file");
        }
        if request["f"] != "add" {
            return json!({"id": request["id"], "type": "ok", "value": *elements});
        }
        let element = request["value"].as_u64().expect("a number");
        let mut journal = journal.lock().expect("no panic");
        let written = journal.write_all(format!("{element}\n").as_bytes());
        written.and_then(|()| journal.sync_all()).expect("a write");
        elements.insert(element);
        json!({"id": request["id"], "type": "ok"})
    };
    let listener = TcpListener::bind("0.0.0.0:7000").expect("a port of its own");
    std::thread::scope(|scope| {
        for stream in listener.incoming().flatten() {
            let reply = &reply;
            scope.spawn(move || {
                for line in BufReader::new(&stream).lines().map_while(Result::ok) {
                    let reply = reply(serde_json::from_str(&line).expect("a request"));
                    let _ = (&stream).write_all(format!("{reply}\n").as_bytes());
                }
            });
        }
    });
}

#[apply(slow!)]
fn data_in_the_layer_makes_disk_faults_inconclusive() {
    for fault in [POWER_OFF, "wipe: s1"] {
        let site = Site::compose(&format!("command: {REDIS} --dir /tmp"), "", fault);
        site.expect(&["run"], INCONCLUSIVE, "data in /tmp/appendonlydir");
    }
}

#[apply(slow!)]
fn data_in_a_shared_mount_makes_a_power_loss_inconclusive() {
    let keys = format!("command: {REDIS} --dir /store, volumes: [\"store:/store\"]");
    let backup = "backup: {image: ./redis.tar, command: \"true\", volumes: [\"store:/store:ro\"]}";
    for command in [&["run"][..], &["run", "--sim"]] {
        Site::compose(&keys, backup, POWER_OFF).expect(command, INCONCLUSIVE, "data in /store");
    }
}

/// The entry point writes and reads a configuration, and edits a file of the image. No file of the loop changes its size.
#[apply(costly!)]
fn a_simulation_tells_data_in_the_layer_from_what_the_startup_wrote() {
    let rewrite = |file| format!("cat {file}; (while sleep 0.1; do echo 1 1<> {file}; done) &");
    for (background, code, text) in [
        (
            "echo 1 >> /seeded; cat /seeded;".into(),
            PASS,
            "power_off s1",
        ),
        (rewrite("/slot"), INCONCLUSIVE, "data in / (slot),"),
        (rewrite("/seeded"), INCONCLUSIVE, "data in / (seeded),"),
    ] {
        let script = format!("echo 'save 1 1' > /kv.conf; cat /kv.conf; {background} exec {REDIS}");
        let site = Site::compose(&format!("command: [sh, -c, \"{script}\"]"), "", POWER_OFF);
        site.expect(&["run", "--sim"], code, text);
    }
}

#[apply(costly!)]
fn a_simulation_sees_mappings_and_tells_an_open_file_from_one_that_is_read() {
    require(&[Need::Program("cc")]);
    for (mode, code, text) in [
        ("append", PASS, "power_off s1"),
        ("truncate-and-map", PASS, "power_off s1"),
        ("map", INCONCLUSIVE, "data in / (seeded),"),
        ("pread", INCONCLUSIVE, "data in / (seeded),"),
    ] {
        let script = format!("/writer {mode} /seeded & sleep 0.1; exec {REDIS}");
        let keys = format!("command: [sh, -c, \"{script}\"], volumes: [\"./writer:/writer:ro\"]");
        let site = Site::compose(&keys, "", POWER_OFF);
        site.compile_writer();
        site.expect(&["run", "--sim"], code, text);
    }
}

#[apply(slow!)]
fn a_simulation_finds_data_in_a_shared_directory_of_the_project() {
    let script = format!(
        "cat /store/slot; (while sleep 0.1; do echo 1 1<> /store/slot; done) & exec {REDIS}"
    );
    let keys = format!("command: [sh, -c, \"{script}\"], volumes: [\"./store:/store\"]");
    let backup =
        "backup: {image: ./redis.tar, command: \"true\", volumes: [\"./store:/store:ro\"]}";
    let site = Site::compose(&keys, backup, POWER_OFF);
    fs::create_dir(site.0.path().join("store")).expect("a directory");
    site.expect(&["run", "--sim"], INCONCLUSIVE, "data in /store");
}

#[apply(costly!)]
fn a_file_that_looks_like_a_log_is_data_if_it_is_read_back_and_the_disk_is_unused() {
    let script = "cat /kv.log; (while :; do date >> /kv.log; sleep 0.1; done) & \
                  exec redis-server --protected-mode no";
    let site = Site::compose(&format!("command: [sh, -c, \"{script}\"]"), "", POWER_OFF);
    // Redis itself stores nothing here.
    let note = "s1 stored data in / (kv.log), outside the breakable disk";
    site.expect(&["run"], VIOLATED, note);
}

/// The disk holds data too. The mapped page is first written during the startup.
#[apply(slow!)]
fn a_log_that_is_read_back_and_a_mapped_file_are_data() {
    require(&[Need::Program("cc")]);
    let script = format!(
        "(while :; do cat /kv.log; date >> /kv.log; sleep 0.1; done) & /writer map /tmp/table & sleep 0.3; exec {REDIS}"
    );
    let keys = format!(
        "command: [sh, -c, \": >> /tmp/table; {script}\"], volumes: [\"./writer:/writer:ro\"]"
    );
    let site = Site::compose(&keys, "", POWER_OFF);
    site.compile_writer();
    site.expect(&["run"], INCONCLUSIVE, "data in / (kv.log), /tmp (table),");
}

/// The entry point generates the configuration, and another process follows the log.
#[apply(slow!)]
fn logs_and_files_that_are_never_read_back_are_not_data() {
    let script = "echo 'save 1 1' > /kv.conf; (while :; do date +%s >> /tmp/ticks; sleep 0.1; done) & \
                  : >> /tmp/redis.log; tail -f /tmp/redis.log > /dev/null & \
                  exec redis-server /kv.conf --protected-mode no --appendonly yes --appendfsync always \
                  --logfile /tmp/redis.log --loglevel debug --pidfile /tmp/redis.pid --unixsocket /tmp/redis.sock";
    let keys = format!("command: [sh, -c, \"{}\"]", script.replace('$', "$$"));
    for command in [&["run"][..], &["run", "--sim"]] {
        Site::compose(&keys, "", POWER_OFF).expect(command, PASS, "power_off s1");
    }
}

#[apply(slow!)]
fn a_violation_names_the_tmpfs_that_a_kill_emptied() {
    let site = Site::compose(&format!("command: {REDIS}, tmpfs: [/data]"), "", "kill: s1");
    site.expect(&["run"], VIOLATED, "note: s1 stored data in /data/");
}

#[apply(slow!)]
fn a_violation_names_the_directory_that_a_power_loss_emptied() {
    let site = Site::plain("/var/tmp/000001.log", POWER_OFF);
    let note = "note: s1 stored data in /var/tmp (000001.log), on a tmpfs";
    site.expect(&["run"], VIOLATED, note);
}

#[apply(slow!)]
fn a_server_that_stores_on_its_disk_passes_whatever_else_it_leaves_in_tmp() {
    Site::plain("{dir}/journal", POWER_OFF).expect(&["run"], PASS, "power_off s1");
}

#[apply(slow!)]
fn a_failed_sync_that_meets_nothing_names_the_directory() {
    let site = Site::plain("/tmp/journal", "fail_fsync: s1");
    let printed = site.prints(&["run", "plan.yaml"], INCONCLUSIVE);
    assert!(printed.contains("s1 wrote to /tmp (journal)"), "{printed}");
}

#[apply(costly!)]
fn crash_names_the_directory_outside_the_recorded_disk() {
    let crash = ["crash", "--for", "3s"];
    let site = Site::plain("/tmp/journal", "kill: s1").linearizable();
    site.expect(&crash, VIOLATED, "note: s1 stored data in /tmp (journal)");
    let site = Site::compose(&format!("command: {REDIS} --dir /tmp"), "", "kill: s1");
    site.linearizable()
        .expect(&crash, INCONCLUSIVE, "data in /tmp/appendonlydir");
}

#[apply(slow!)]
fn crash_does_not_accuse_a_server_that_keeps_a_marker_in_its_layer() {
    require(&[Need::AllTests]);
    let script =
        format!("test -f /initialized || rm -rf /data/*; echo yes > /initialized; exec {REDIS}");
    let site = Site::compose(&format!("command: [sh, -c, \"{script}\"]"), "", "kill: s1");
    let printed = site
        .linearizable()
        .prints(&["crash", "--for", "3s", "plan.yaml"], INCONCLUSIVE);
    assert!(
        printed.contains("the crash states lack /initialized"),
        "{printed}"
    );
}

#[apply(slow!)]
fn a_compose_tmpfs_is_empty_after_a_restart_and_keeps_the_mounts_below_it() {
    let keys = format!(
        "command: {REDIS}, tmpfs: [/run, \"/scratch:size=1m\"], \
         volumes: [{{type: tmpfs, target: /cache}}, \"kept:/scratch/a/kept\", \"./kv.yaml:/cache/kv.yaml:ro\"]"
    );
    let site = Site::compose(&keys, "", POWER_OFF);
    let shell = |line: &str| site.prints(&["exec", "s1", "--", "sh", "-ec", line], PASS);
    site.prints(&["up", "compose.yml", "-d"], PASS);
    shell(
        "for d in /run /scratch /scratch/a/kept /cache /dev/shm /data /tmp; do mkdir $d/d; echo x > $d/d/f; done; \
         ln -s /data /scratch/link",
    );
    site.prints(&["kill", "s1"], PASS);
    site.prints(&["heal"], PASS);
    let left = shell(
        "find /run /scratch /cache /dev/shm /data /tmp -name f -o -name '*.yaml' -o -name link | sort",
    );
    let expected = "/cache/kv.yaml /data/d/f /run/s1/data/d/f /run/s1/scratch/a/kept/d/f /scratch/a/kept/d/f /tmp/d/f";
    assert_eq!(left, expected);
}
