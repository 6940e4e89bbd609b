//! The FUSE disk with simulated power loss: it behaves like a plain directory, and synced data survives.
//!
//! Also covers I/O faults and corruption. `cargo test --test e2e manual_the_posix -- --ignored` runs pjdfstest on the
//! disk.

use std::alloc::Layout;
use std::fs::{self, File};
use std::io::Write;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use nix::errno::Errno;
use nix::fcntl::{
    AT_FDCWD, AtFlags, FallocateFlags, Flock, FlockArg, RenameFlags, fallocate, renameat2,
};
use nix::libc;
use nix::unistd::{Whence, linkat, lseek64};
use paxosctl_engine::fault::{LogRegion, UnsyncedPolicy};
use paxosctl_faults::host::{HostFault, HostFaultRule, HostFaults as Table};

use crate::harness::{Need, ROLE_FLAG, require, unavailable};
use crate::support::disk_host::DiskHost;
use crate::support::hosts::{
    ROLE_ARG, rerun_as_nobody, role_arg, shell, spawn_local_role, spawn_role, wait_for_program,
};
use crate::support::wait_until;

const PAGE: u64 = 4096;

/// Exercises common file operations and fails if a result differs from that of a plain directory.
#[apply(role!)]
fn files_role() {
    let new = |name: &str| {
        let mut options = File::options();
        options.read(true).write(true).create_new(true);
        options.open(name).expect("a new file")
    };
    let length = |file: &File| file.metadata().expect("attributes").len();

    // A shared mapping is coherent with reads and writes of the file.
    let file = new("mapped");
    file.set_len(3 * PAGE).expect("longer");
    file.write_all_at(b"written", PAGE).expect("written");
    let map = Mmap::new(&file, 3 * PAGE as usize);
    assert_eq!(map.read(PAGE as usize, 7), b"written");
    map.write(2 * PAGE as usize, b"mapped");
    map.sync();
    let mut bytes = [0; 6];
    file.read_exact_at(&mut bytes, 2 * PAGE).expect("read");
    assert_eq!(&bytes, b"mapped");
    drop(map);

    // Sparse files and `fallocate`.
    let file = new("sparse");
    file.write_all_at(b"end", 10 << 30).expect("far away");
    let data = lseek64(&file, 0, Whence::SeekData).expect("data") as u64;
    assert!((10 << 30) - PAGE < data && data <= 10 << 30, "{data}");
    assert_eq!(lseek64(&file, 0, Whence::SeekHole), Ok(0));
    let file = new("allocated");
    fallocate(&file, FallocateFlags::empty(), 0, 4 * PAGE as i64).expect("allocated");
    assert_eq!(length(&file), 4 * PAGE);
    file.write_all_at(&[1; 4 * PAGE as usize], 0)
        .expect("written");
    let hole = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
    fallocate(&file, hole, PAGE as i64, PAGE as i64).expect("a hole");
    let zeros = FallocateFlags::FALLOC_FL_ZERO_RANGE;
    fallocate(&file, zeros, 3 * PAGE as i64, 2 * PAGE as i64).expect("zeros");
    let mut all = vec![9; 5 * PAGE as usize];
    file.read_exact_at(&mut all, 0).expect("read");
    let pages: Vec<u8> = all.chunks(PAGE as usize).map(|page| page[0]).collect();
    assert_eq!(pages, [1, 0, 1, 0, 0]);

    // Hard links, unlinked open files and `O_TMPFILE`.
    let file = new("open");
    fs::hard_link("open", "second").expect("a link");
    assert_eq!(file.metadata().expect("attributes").nlink(), 2);
    fs::remove_file("open").expect("removed");
    assert_eq!(file.metadata().expect("attributes").nlink(), 1);
    fs::remove_file("second").expect("removed");
    file.write_all_at(b"still there", 0).expect("written");
    let mut bytes = [0; 11];
    file.read_exact_at(&mut bytes, 0).expect("read");
    assert_eq!(&bytes, b"still there");
    assert_eq!(file.metadata().expect("attributes").nlink(), 0);
    let mut options = File::options();
    options.read(true).write(true).custom_flags(libc::O_TMPFILE);
    let file = options.open(".").expect("a file without a name");
    file.write_all_at(b"unnamed", 0).expect("written");
    let from = format!("/proc/self/fd/{}", file.as_raw_fd());
    let follow = AtFlags::AT_SYMLINK_FOLLOW;
    linkat(AT_FDCWD, &*from, AT_FDCWD, "named", follow).expect("a name");
    assert_eq!(fs::read("named").expect("read"), b"unnamed");

    // Renames that replace or exchange their target.
    fs::write("one", "1").expect("written");
    fs::write("two", "2").expect("written");
    let swap = RenameFlags::RENAME_EXCHANGE;
    renameat2(AT_FDCWD, "one", AT_FDCWD, "two", swap).expect("exchanged");
    assert_eq!(fs::read("one").expect("read"), b"2");
    let no_replace = RenameFlags::RENAME_NOREPLACE;
    let refused = renameat2(AT_FDCWD, "one", AT_FDCWD, "two", no_replace);
    assert_eq!(refused, Err(Errno::EEXIST));
    let old = File::open("two").expect("open");
    fs::rename("one", "two").expect("replaced");
    assert_eq!(fs::read("two").expect("read"), b"2");
    let mut bytes = [0];
    old.read_exact_at(&mut bytes, 0).expect("read");
    assert_eq!(&bytes, b"1");
    fs::create_dir_all("d/e").expect("directories");
    fs::create_dir("f").expect("a directory");
    assert!(fs::rename("f", "d").is_err(), "d is not empty");
    fs::rename("d", "f").expect("over an empty directory");
    assert!(Path::new("f/e").is_dir() && !Path::new("d").exists());

    // `flock` works as on any local file system.
    let (one, other) = (new("locked"), File::open("locked").expect("open"));
    let lock = |file| Flock::lock(file, FlockArg::LockExclusiveNonblock);
    let one = lock(one).expect("a lock");
    let (other, _) = lock(other).expect_err("it is held");
    drop(one);
    lock(other).expect("free again");

    // `O_DIRECT`, `O_APPEND` and file-to-file copies.
    let mut options = File::options();
    options
        .write(true)
        .create(true)
        .custom_flags(libc::O_DIRECT);
    let direct = options.open("direct").expect("open");
    let layout = Layout::from_size_align(PAGE as usize, PAGE as usize).expect("a page");
    // SAFETY: the page is used only here, and freed with the layout it was allocated with.
    unsafe {
        let page = std::alloc::alloc(layout);
        std::ptr::write_bytes(page, 7, PAGE as usize);
        let bytes = std::slice::from_raw_parts(page, PAGE as usize);
        direct.write_all_at(bytes, PAGE).expect("written");
        std::alloc::dealloc(page, layout);
    }
    assert_eq!(
        fs::read("direct").expect("read")[PAGE as usize - 1..][..2],
        [0, 7]
    );
    let mut end = File::options().append(true).open("direct").expect("open");
    end.write_all(b"end").expect("written");
    assert_eq!(fs::copy("direct", "copy").expect("copied"), 2 * PAGE + 3);
    assert_eq!(
        fs::read("copy").expect("read"),
        fs::read("direct").expect("read")
    );

    // More open files than paxosctl's own descriptor limit allows.
    let all: Vec<File> = (0..1500).map(|i| new(&format!("f/{i}"))).collect();
    for (i, file) in all.iter().enumerate() {
        file.write_all_at(i.to_string().as_bytes(), 0)
            .expect("written");
    }
    assert_eq!(fs::read("f/7").expect("read"), b"7");
    assert_eq!(fs::read_dir("f").expect("a list").count(), 1501);
    // An open descriptor stays writable after the file loses its write permission.
    let file = new("closed");
    file.set_permissions(fs::Permissions::from_mode(0o0))
        .expect("closed");
    drop(all);
    file.write_all_at(b"x", 0).expect("written");

    // Sockets and timestamps.
    UnixListener::bind("socket").expect("a socket");
    assert!(fs::metadata("missing").is_err());
    let time = SystemTime::UNIX_EPOCH + Duration::from_nanos(1_234_567_891);
    file.set_modified(time).expect("a time");
    assert_eq!(
        file.metadata().expect("attributes").modified().ok(),
        Some(time)
    );
    println!("all is well");
}

/// A shared memory mapping of a file.
struct Mmap(*mut u8, usize);

impl Mmap {
    fn new(file: &File, length: usize) -> Mmap {
        let access = libc::PROT_READ | libc::PROT_WRITE;
        let fd = file.as_raw_fd();
        // SAFETY: the kernel chooses the address, and the file has at least `length` bytes.
        let at = unsafe {
            libc::mmap(
                std::ptr::null_mut(),
                length,
                access,
                libc::MAP_SHARED,
                fd,
                0,
            )
        };
        assert_ne!(at, libc::MAP_FAILED, "{}", Errno::last());
        Mmap(at.cast(), length)
    }

    fn read(&self, from: usize, length: usize) -> Vec<u8> {
        assert!(from + length <= self.1);
        // SAFETY: the range is within the mapping.
        unsafe { std::slice::from_raw_parts(self.0.add(from), length).to_vec() }
    }

    fn write(&self, from: usize, bytes: &[u8]) {
        assert!(from + bytes.len() <= self.1);
        // SAFETY: the range is within the mapping, and no reference to it exists.
        unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), self.0.add(from), bytes.len()) }
    }

    fn sync(&self) {
        // SAFETY: the pointer and length are those of the mapping.
        let done = unsafe { libc::msync(self.0.cast(), self.1, libc::MS_SYNC) };
        assert_eq!(done, 0, "{}", Errno::last());
    }
}

impl Drop for Mmap {
    fn drop(&mut self) {
        // SAFETY: no reference into the mapping exists.
        unsafe { libc::munmap(self.0.cast(), self.1) };
    }
}

#[apply(fast!)]
fn programs_find_a_plain_directory() {
    let mut machine = DiskHost::new();
    let dir = machine.dir.clone();
    let pid = spawn_role(machine.host(), &dir, "files_role", "go");
    let (status, out) = wait_for_program(machine.host(), &dir, pid);
    assert!(
        status == "exit 0" && out.contains("all is well"),
        "{status}: {out}"
    );
    assert_eq!(fs::read(dir.join("two")).expect("the real file"), b"2");
}

/// Writes files, syncs some of them, and prints a line when done.
#[apply(role!)]
fn writer_role() {
    let new = |name: &str| File::create(name).expect("a new file");
    fs::create_dir("dir").expect("a directory");
    fs::write("replaced", "old").expect("written");
    fs::write("removed", "old").expect("written");
    let mut synced = new("dir/synced");
    synced.write_all(b"first").expect("written");
    // This sync commits all directory changes so far.
    synced.sync_data().expect("synced");
    synced.write_all(b"second").expect("written");
    fs::write("renewed", "new").expect("written");
    fs::rename("renewed", "replaced").expect("renamed");
    fs::remove_file("removed").expect("removed");
    new("late").write_all(b"late").expect("written");
    fs::rename("dir", "moved").expect("renamed");
    let mut options = File::options();
    options.write(true).create(true).custom_flags(libc::O_DSYNC);
    if role_arg() == "sync" {
        let mut last = options.open("last").expect("open");
        last.write_all(b"at once").expect("written");
    }
    println!("all is written");
    loop {
        std::thread::park();
    }
}

/// Runs [`writer_role`] and waits until it has written everything.
fn run_writer(machine: &mut DiskHost, mode: &str) {
    let dir = machine.dir.clone();
    spawn_role(machine.host(), &dir, "writer_role", mode);
    // The output file bypasses the FUSE disk.
    wait_until("all is written", || {
        let printed = fs::read_to_string(dir.join("out")).ok()?;
        printed.contains("all is written").then_some(())
    });
}

#[apply(fast!)]
fn power_loss_keeps_only_synced_data() {
    let mut machine = DiskHost::new();
    run_writer(&mut machine, "");
    let lost = machine.power_cycle(UnsyncedPolicy::None);
    // The directory entries are as of the sync, and only the synced file has data.
    assert_eq!(
        machine.run_shell("cat dir/synced; wc -c < replaced; wc -c < removed"),
        "first0\n0\n"
    );
    assert_eq!(machine.run_shell("ls"), "dir\nout\nremoved\nreplaced\n");
    assert_eq!(lost.names, 5, "{lost:?}");
    assert!(lost.bytes >= 6 + 3 + 3 + 3 + 4, "{lost:?}");
}

#[apply(fast!)]
fn fsync_commits_earlier_dir_entries_but_not_other_data() {
    let mut machine = DiskHost::new();
    run_writer(&mut machine, "sync");
    machine.power_cycle(UnsyncedPolicy::None);
    // The file that was renamed over another keeps its length but contains zeros.
    let line = "cat moved/synced; tr '\\0' 0 <replaced; cat last; wc -c < late; ls";
    let expected = "first000at once0\nlast\nlate\nmoved\nout\nreplaced\n";
    assert_eq!(machine.run_shell(line), expected);
}

#[apply(fast!)]
fn fdatasync_of_an_overwrite_does_not_commit_a_rename() {
    let mut machine = DiskHost::new();
    let mut after_power_loss = |sync: &str| {
        let overwrite = format!("echo 2 | dd of=new conv=notrunc,{sync} status=none");
        machine.run_shell(&format!(
            "rm -f new; echo 1 >old; sync old; mv old new; {overwrite}"
        ));
        machine.power_cycle(UnsyncedPolicy::None);
        machine.run_shell("grep -s . old new; true")
    };
    assert_eq!(after_power_loss("fdatasync"), "old:2\n");
    assert_eq!(after_power_loss("fsync"), "new:2\n");
}

#[apply(fast!)]
fn o_dsync_persists_its_page_and_fdatasync_the_whole_file() {
    let mut machine = DiskHost::new();
    let mut after_power_loss = |also: &str| {
        machine.run_shell(&format!(
            "yes old | head -c 8192 >pages; sync pages; \
             printf new | dd of=pages bs=4096 seek=1 conv=notrunc status=none; \
             printf new | dd of=pages oflag=dsync conv=notrunc{also} status=none"
        ));
        machine.power_cycle(UnsyncedPolicy::None);
        machine.run_shell("head -c 3 pages; tail -c 4096 pages | head -c 3")
    };
    assert_eq!(after_power_loss(""), "newold");
    assert_eq!(after_power_loss(",fdatasync"), "newnew");
}

#[apply(fast!)]
fn backing_directory_changes_survive_power_loss() {
    let mut machine = DiskHost::new();
    machine.run_shell("mkdir d; echo a >d/x; echo b >y; echo c >z; rm z");
    let dir = machine.dir.clone();
    let file = |name| dir.join(name);
    fs::remove_file(file("y")).expect("removed");
    fs::write(file("d/conf"), "1234").expect("written");
    fs::write(file("z"), "z").expect("written");
    assert_eq!(machine.run_shell("cat d/conf z"), "1234z");
    // A change of length is visible immediately.
    fs::write(file("d/conf"), "123456").expect("written");
    assert_eq!(machine.run_shell("cat d/conf"), "123456");
    machine.power_cycle(UnsyncedPolicy::None);
    assert_eq!(machine.run_shell("cat d/conf z; ls d"), "123456zconf\n");
}

#[apply(fast!)]
fn a_killed_host_loses_nothing() {
    let mut machine = DiskHost::new();
    run_writer(&mut machine, "sync");
    machine.boot();
    assert_eq!(
        machine.run_shell("cat moved/synced replaced late last"),
        "firstsecondnewlateat once"
    );
    // Data that was unsynced at the kill can still be lost in a later power loss.
    machine.power_cycle(UnsyncedPolicy::None);
    assert_eq!(machine.run_shell("cat moved/synced late"), "first");
}

/// A rule table with this single disk fault.
fn single_fault(fault: HostFault) -> Table {
    Table {
        generation: 1,
        rules: vec![HostFaultRule {
            id: "f1".into(),
            node: "s1".into(),
            files: None,
            what: fault,
        }],
    }
}

/// The hit count and the description of the single rule's effect.
#[track_caller]
fn last_hit(machine: &DiskHost) -> (u64, String) {
    let strikes = machine.disk.strikes();
    let last_hit = strikes.last().expect("it struck");
    assert_eq!(last_hit.rule, "f1");
    (last_hit.hits, last_hit.what.clone())
}

#[apply(fast!)]
fn failed_fsync_drops_dirty_data() {
    let mut machine = DiskHost::new();
    machine.run_shell("echo old >x; sync x");
    machine.disk.set_faults(&single_fault(HostFault::FailSync));
    let out = machine.run_shell("echo new >x; sync x || echo failed; sync x && cat x");
    assert!(out.contains("failed") && out.ends_with("new\n"), "{out}");
    assert_eq!(last_hit(&machine), (1, "a sync failed".into()));
    machine.power_cycle(UnsyncedPolicy::None);
    assert_ne!(machine.run_shell("cat x"), "new\n");
    // A synchronous write itself returns the error.
    machine.disk.set_faults(&Table::default());
    machine.disk.set_faults(&single_fault(HostFault::FailSync));
    let out = machine.run_shell(&format!("{NEW_PAGE}; {DURABLE_PAGE} || echo failed"));
    assert!(out.ends_with("failed\n"), "{out}");
}

const NEW_PAGE: &str = "head -c 4096 /dev/zero >page";
/// Overwrites the page with `O_DIRECT` and `O_DSYNC`.
const DURABLE_PAGE: &str =
    "yes | dd of=page bs=4096 count=1 iflag=fullblock oflag=direct,dsync conv=notrunc status=none";

/// A rule table that delays every fsync by `by_us`.
fn slow_fsync(by_us: u64) -> Table {
    single_fault(HostFault::SlowSync {
        by_us,
        jitter_us: 0,
        probability: 1.0,
    })
}

#[apply(fast!)]
fn slow_disk_delays_fsync() {
    let mut machine = DiskHost::new();
    machine.disk.set_faults(&slow_fsync(100_000));
    let began = Instant::now();
    // Concurrent fsyncs are delayed in parallel, and other operations are not delayed.
    machine.run_shell("echo x >x; for i in 1 2 3; do sync x & sync .; wait; cat x; done");
    let took = began.elapsed();
    assert!(took >= Duration::from_millis(300), "{took:?}");
    assert_eq!(last_hit(&machine).0, 6);
    machine.run_shell(&format!("{NEW_PAGE}; {DURABLE_PAGE}"));
    assert_eq!(last_hit(&machine).0, 7);
}

#[apply(fast!)]
fn kill_does_not_wait_for_a_slow_fsync() {
    let mut machine = DiskHost::new();
    machine.disk.set_faults(&slow_fsync(600_000_000));
    machine.run_shell("echo new >x; sync x &");
    wait_until("a sync is held up", || machine.disk.strikes().pop());
    // The host exits, and the disk is available to the next host.
    machine.boot();
    assert_eq!(machine.run_shell("cat x"), "new\n");
}

#[apply(fast!)]
fn full_disk_allows_partial_writes_and_overwrites() {
    let mut machine = DiskHost::new();
    machine.run_shell("head -c 10000 /dev/zero | tr '\\0' a >there");
    let full = HostFault::Full { after_bytes: 5000 };
    machine.disk.set_faults(&single_fault(full));
    let out = machine.run_shell(
        "head -c 9000 /dev/zero | tr '\\0' b >new 2>err || echo full; wc -c <new; \
         head -c 10000 /dev/zero | tr '\\0' c | dd of=there conv=notrunc status=none && echo fits",
    );
    let text = out.lines().filter(|line| !line.contains("No space left"));
    assert_eq!(text.collect::<Vec<_>>().join(" "), "full 5000 fits");
    assert!(last_hit(&machine).1.starts_with("no space left"));
}

#[apply(fast!)]
fn a_torn_write_turns_the_power_off() {
    let mut machine = DiskHost::new();
    machine.run_shell("echo old >x; sync x");
    machine
        .disk
        .set_faults(&single_fault(HostFault::TornAppend));
    let out = machine.run_shell("printf 0123456789 >>x || cat x || echo off");
    assert!(out.ends_with("off\n"), "{out}");
    let (_, message) = last_hit(&machine);
    assert!(
        message.starts_with("killed in the middle of a write"),
        "{message}"
    );
    machine.boot();
    let after_power_loss = machine.run_shell("cat x");
    let part = after_power_loss
        .strip_prefix("old\n")
        .expect("that was there");
    assert!("0123456789".starts_with(part) && part.len() < 10, "{part}");
}

/// Runs operations that rely on stable file identity, whatever the backing file system.
#[apply(role!)]
fn files_again_role() {
    let mut machine = DiskHost::new();
    let line =
        "mkdir -p d/e; echo 1 >d/f; sync d/f; mv d h; rmdir h/e; exec 3<h/f; rm h/f; cat <&3";
    assert_eq!(machine.run_shell(line), "1\n");
    machine.power_cycle(UnsyncedPolicy::None);
    assert_eq!(machine.run_shell("cat d/f; ls d"), "1\ne\nf\n");
}

#[apply(fast!)]
fn works_on_overlayfs_over_two_file_systems() {
    require(&[Need::Disks, Need::Namespaces]);
    let workdir = crate::support::Workdir::new();
    let line = "cd $0 && mkdir lower upper all && mount -t tmpfs tmpfs upper && mkdir upper/u upper/w && \
                mount -t overlay overlay -o lowerdir=lower,upperdir=upper/u,workdir=upper/w all || exit 77
                TMPDIR=$0/all exec \"$@\"";
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--mount", "sh", "-c", line]);
    command.arg(workdir.path());
    command.arg(std::env::current_exe().expect("this program"));
    command.args([ROLE_FLAG, "files_again_role"]);
    let output = command.env(ROLE_ARG, "go").output().expect("unshare");
    match output.status.code() {
        Some(77) => unavailable("overlayfs in a user namespace"),
        code => assert_eq!(code, Some(0), "{output:?}"),
    }
}

#[apply(fast!)]
fn flip_roll_back_and_wipe() {
    let mut machine = DiskHost::new();
    machine.run_shell("mkdir d; printf aaaaaaaaaa >d/x; ln d/x y");
    machine.disk.remember().expect("a copy");
    let flipped = machine.disk.flip(LogRegion::Anywhere, 5).expect("a change");
    let flipped = flipped.expect("there are bytes");
    assert_eq!(flipped.from, b'a');
    let now = fs::read(machine.dir.join(&flipped.file)).expect("read");
    assert_eq!(now[flipped.offset as usize], flipped.to);
    assert_eq!(
        machine.run_shell("tr -d a <y | wc -c; echo more >>y; echo z >z"),
        "1\n"
    );
    machine.disk.roll_back().expect("the copy");
    // The host keeps running across the rollback.
    assert_eq!(
        machine.run_shell("cat y; echo; ls; stat -c %h y"),
        "aaaaaaaaaa\nd\nout\ny\n2\n"
    );
    assert!(machine.disk.wipe().expect("wiped") >= 20);
    assert_eq!(machine.run_shell("ls; echo new >y; cat y"), "out\nnew\n");
}

/// Runs the pjdfstest POSIX suite on both the FUSE disk and the plain directory: `cargo install pjdfstest`, then `cargo
/// test --test e2e manual_the_posix -- --ignored --nocapture`.
#[apply(slow!)]
fn manual_the_posix_suite_finds_no_difference() {
    require(&[Need::Optional("pjdfstest")]);
    let mut machine = DiskHost::new();
    let path = std::env::var("PATH").expect("a path");
    let users = "[dummy_auth]\nentries = [['nobody', 'nogroup'], ['root', 'root']]";
    let features = "[features]\nposix_fallocate = {}\nutimensat = {}\nutime_now = {}";
    fs::write(machine.dir.join("conf"), format!("{features}\n{users}\n")).expect("written");
    let line = format!(
        "PATH={path}; mkdir t; pjdfstest -c conf -p $PWD/t >said 2>&1; chmod -R u+rwx t; rm -r t; cat said"
    );
    let own = machine.run_shell(&line);
    machine.boot_without_fuse();
    let plain = machine.run_shell(&line);
    let passed = own.lines().filter(|line| line.ends_with(" ok")).count();
    println!("{passed} pass");
    assert!(passed > 200, "{own}");
    let failed = |printed: &str| {
        let is_bad = |line: &&str| {
            line.contains("::") && !line.ends_with(" ok") && !line.ends_with(" skipped")
        };
        let mut lines: Vec<String> = printed.lines().filter(is_bad).map(str::to_owned).collect();
        lines.sort_unstable();
        lines
    };
    assert_eq!(failed(&own), failed(&plain));
}

/// Starts a host whose program writes forever, reports its init PID and directory, and waits to be killed.
#[apply(role!)]
fn disk_owner_role() {
    let arg = role_arg();
    let mut machine = DiskHost::new();
    let dir = machine.dir.clone();
    shell(
        machine.host(),
        &dir,
        "i=0; while echo $((i = i + 1)) >>x; do echo $i; done",
    );
    let init = machine.host().init_pid();
    fs::write(arg, format!("{init} {}\n", dir.display())).expect("a file");
    loop {
        std::thread::park();
    }
}

#[apply(fast!)]
fn killed_paxosctl_leaves_the_backing_directory_intact() {
    let machine = DiskHost::new();
    let workdir = &machine.lan.workdir;
    let printed = workdir.path().join("said");
    let mut owner = spawn_local_role(workdir, "disk_owner_role", &printed.display().to_string());
    let report = wait_until("the host runs", || {
        let report = fs::read_to_string(&printed).ok()?;
        report.strip_suffix('\n').map(str::to_owned)
    });
    let (init, dir) = report.split_once(' ').expect("both");
    let lines = |name| {
        let text = fs::read_to_string(Path::new(dir).join(name)).unwrap_or_default();
        // The last line may be an error about the vanished disk.
        let numbers = text.lines().filter(|line| line.parse::<u64>().is_ok());
        numbers.count()
    };
    wait_until("it writes", || (lines("out") > 100).then_some(()));
    owner.kill().expect("it runs");
    owner.wait().expect("a child");
    wait_until("the host is gone", || {
        (!Path::new("/proc").join(init).exists()).then_some(())
    });
    // Every write that returned successfully is in the backing directory.
    let (written, printed) = (lines("x"), lines("out"));
    assert!(
        (printed..=printed + 1).contains(&written),
        "{written} of {printed}"
    );
    let workdir = Path::new(dir).parent().expect("a place for both");
    fs::remove_dir_all(workdir).expect("nothing is mounted there");
}

#[apply(slow!)]
fn an_ordinary_user_has_disks_too() {
    require(&[Need::Disks]);
    rerun_as_nobody("disk::", &["/dev/net/tun", "/dev/fuse"]);
}
