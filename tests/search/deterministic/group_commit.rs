//! The extent of a simulated sync, and the timestamps that outlast a power loss.

use std::fs::{self, File};
use std::io::Write;
use std::net::TcpListener;
use std::thread;
use std::time::Duration;

use super::{read, simulate, write_plan};
use crate::harness::{Need, require};
use crate::support::Workdir;

/// Appends to a file before a sync and during it. After a restart, prints what is left.
#[apply(role!)]
fn syncing_server() {
    let listener = TcpListener::bind("0.0.0.0:7000").expect("a port");
    let modified = || {
        fs::metadata("log")
            .and_then(|it| it.modified())
            .expect("a time")
    };
    if let Ok(text) = fs::read_to_string("log") {
        println!(
            "\nleft: {text}, old: {}",
            modified().elapsed().expect("the past") > Duration::from_secs(1)
        );
    } else {
        thread::sleep(Duration::from_millis(500));
        let file = File::create("log").expect("a file");
        (&file).write_all(b"before").expect("a write");
        thread::scope(|scope| {
            scope.spawn(|| file.sync_all().expect("a sync"));
            // A sync takes at least 200 µs, and a sleep much longer.
            thread::park_timeout(Duration::from_micros(100));
            (&file).write_all(b" during").expect("a write");
        });
    }
    listener.incoming().for_each(drop);
}

#[apply(slow!)]
fn a_sync_covers_only_earlier_writes() {
    require(&[Need::Disks]);
    let workdir = Workdir::new();
    write_plan(&workdir, "syncing_server", 0);
    let plan = read(&workdir, ".", "plan.yaml").replace("faults: [", "traffic: [{at: 0s, for: 3s, load: {clients: 1, rate: 1/s}}]\nfaults: [{at: 2s, power_off: s1, restart_after: 100ms}, ");
    workdir.write_file("plan.yaml", &plan);
    simulate(&workdir, "run", &["plan.yaml"]);
    let output = read(&workdir, "run", "nodes/s1/output.log");
    assert!(output.contains("left: before, old: true"), "{output}");
}

/// Makes one synchronous write that takes several FUSE requests. Prints the length of the file afterwards, and after a restart.
#[apply(role!)]
fn synchronous_server() {
    use std::os::unix::fs::OpenOptionsExt;
    let listener = TcpListener::bind("0.0.0.0:7000").expect("a port");
    let length = || fs::metadata("log").map(|it| it.len());
    if let Ok(length) = length() {
        println!("\nleft: {length}.");
    } else {
        let mut file = File::options()
            .append(true)
            .create(true)
            .custom_flags(nix::libc::O_DSYNC)
            .open("log")
            .expect("a file");
        File::open(".")
            .and_then(|it| it.sync_all())
            .expect("a sync");
        thread::sleep(Duration::from_millis(500));
        let start = std::time::Instant::now();
        assert_eq!(file.write(&vec![1; 3 << 20]).expect("a write"), 3 << 20);
        println!(
            "\nwrote {} in {:.1} s",
            length().expect("a file"),
            start.elapsed().as_secs_f64()
        );
    }
    listener.incoming().for_each(drop);
}

#[apply(costly!)]
fn triggers_hold_a_synchronous_write_at_each_of_its_steps() {
    require(&[Need::Disks]);
    for (fault, expected) in [
        (
            "{writes: {any: log}}, pause: s1, for: 100ms",
            "wrote 3145728 in 0.1 s",
        ),
        (
            "{writes: {any: log}}, kill: s1, restart_after: 100ms",
            "left: 1048576.",
        ),
        (
            "{syncs: {any: log}, stage: before, and: 50ms}, power_off: s1, restart_after: 100ms",
            "left: 0.",
        ),
        (
            "{syncs: {any: log}}, power_off: s1, restart_after: 100ms",
            "left: 3145728.",
        ),
        (
            "{syncs: {any: log}}, pause: s1, for: 100ms}, {at: 0s, for: 2s, slow_disk: {node: s1, by: 400ms, file: log}",
            "in 0.5 s",
        ),
    ] {
        let workdir = Workdir::new();
        write_plan(&workdir, "synchronous_server", 0);
        let faults = format!(
            "traffic: [{{at: 0s, for: 3s, load: {{clients: 1, rate: 1/s}}}}]\nfaults: [{{when: {fault}}}, "
        );
        workdir.write_file(
            "plan.yaml",
            &read(&workdir, ".", "plan.yaml").replace("faults: [", &faults),
        );
        simulate(&workdir, "run", &["plan.yaml"]);
        let output = read(&workdir, "run", "nodes/s1/output.log");
        assert!(output.contains(expected), "{fault}: {output}");
    }
}
