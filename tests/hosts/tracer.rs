//! The seccomp and ptrace tracer of a host: every time API returns the host's skewed clock, and `sync` and `syncfs`
//! reach the host's disk.

mod coverage;
mod deadlines;
mod signals;
mod timestamps;

use std::fs::{self, File};
use std::mem::zeroed;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use nix::libc::{self, clockid_t, timespec};
use nix::unistd::Pid;
use paxosctl_engine::fault::UnsyncedPolicy;
use paxosctl_faults::host::ClockRate;
use paxosctl_hosts::{ClockSetting, Disk, Host, HostSpec};

use crate::harness::{Need, require};
use crate::support::disk_host::DiskHost;
use crate::support::hosts::{Lan, rerun_as_nobody, shell, spawn_role, wait_for_program};

const HOUR_US: i64 = 3_600_000_000;

/// A host with a clock of its own.
struct ClockedHost {
    host: Host,
    /// Output directory of the host's programs.
    dir: PathBuf,
    _lan: Lan,
}

impl ClockedHost {
    fn new() -> ClockedHost {
        ClockedHost::start(Lan::new(1), None)
    }

    fn on_breakable_disk() -> ClockedHost {
        require(&[Need::Disks]);
        let lan = Lan::new(1);
        let disk = Disk::new(&lan.spec(1).dir, &lan.workdir.path().join("beside"));
        ClockedHost::start(lan, Some(disk.expect("a disk")))
    }

    fn start(lan: Lan, disk: Option<Disk>) -> ClockedHost {
        let spec = HostSpec {
            has_clock: true,
            disk,
            ..lan.spec(1)
        };
        ClockedHost {
            host: Host::start(&lan.network, &spec).expect("a host"),
            dir: spec.dir,
            _lan: lan,
        }
    }

    fn set(&mut self, ahead_us: i64, permille: u32) -> i64 {
        let rate = ClockRate::from_millionths(permille * 1000);
        let setting = ClockSetting { ahead_us, rate };
        let set = self.host.set_clock(setting);
        set.expect("it can be set").after_us
    }

    #[track_caller]
    fn wait_for_output(&mut self, program: Pid) -> String {
        let (status, output) = wait_for_program(&mut self.host, &self.dir, program);
        assert_eq!(status, "exit 0", "{output}");
        output
    }

    /// Runs a role and returns its output.
    #[track_caller]
    fn run_role(&mut self, role: &str) -> String {
        let program = spawn_role(&mut self.host, &self.dir, role, "");
        self.wait_for_output(program)
    }
}

fn real_time() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.expect("a time after 1970").as_secs() as i64
}

#[apply(fast!)]
fn clock_offset_is_applied_and_reset() {
    let mut skewed = ClockedHost::new();
    let ahead = |skewed: &mut ClockedHost| {
        let program = shell(&mut skewed.host, &skewed.dir, "date +%s");
        let output = skewed.wait_for_output(program);
        output.trim().parse::<i64>().expect("a number") - real_time()
    };
    assert!((-1..=1).contains(&ahead(&mut skewed)));
    let offset_us = skewed.set(HOUR_US, 1000);
    assert!((offset_us - HOUR_US).abs() < 100_000, "{offset_us}");
    assert!((3599..=3601).contains(&ahead(&mut skewed)));
    skewed.set(-2 * HOUR_US, 1000);
    assert!((-7201..=-7199).contains(&ahead(&mut skewed)));
    let offset_us = skewed.set(0, 1000);
    assert!(offset_us.abs() < 100_000, "{offset_us}");
    assert!((-1..=1).contains(&ahead(&mut skewed)));
}

#[apply(fast!)]
fn every_time_api_returns_the_skewed_time() {
    let mut skewed = ClockedHost::new();
    skewed.set(HOUR_US, 1000);
    let output = skewed.run_role("asks_in_every_way");
    let aheads = output
        .lines()
        .filter_map(|line| line.strip_prefix("ahead "));
    let aheads: Vec<&str> = aheads.collect();
    let apis = if cfg!(target_arch = "x86_64") { 8 } else { 7 };
    assert_eq!(aheads.len(), apis, "{output}");
    for ahead in aheads {
        let (how, seconds) = ahead.split_once(' ').expect("two words");
        let seconds: i64 = seconds.parse().expect("a number");
        let tai = if how.contains("tai") { 0..=60 } else { 0..=0 };
        let expected = 3595 + tai.start()..=3605 + tai.end();
        assert!(expected.contains(&seconds), "{output}");
    }
}

/// Prints the offset of each time API from the real time.
#[apply(role!)]
fn asks_in_every_way() {
    // File timestamps carry the real time.
    let path = std::env::current_dir().expect("a directory").join("now");
    File::create(&path).expect("a file");
    let made = fs::metadata(&path).expect("a file").modified();
    let made = made.expect("a time").duration_since(UNIX_EPOCH);
    let real_secs = made.expect("a time after 1970").as_secs() as i64;
    let report = |how: &str, seconds: i64| println!("\nahead {how} {}", seconds - real_secs);
    let clocks = [
        ("realtime", libc::CLOCK_REALTIME),
        ("coarse", libc::CLOCK_REALTIME_COARSE),
        ("tai", libc::CLOCK_TAI),
    ];
    for (how, clock) in clocks {
        report(how, now(clock).as_secs() as i64);
    }
    // SAFETY: each call gets a valid buffer for its result.
    unsafe {
        let mut time: timespec = zeroed();
        libc::syscall(libc::SYS_clock_gettime, libc::CLOCK_REALTIME, &mut time);
        report("direct", time.tv_sec);
        let mut time: libc::timeval = zeroed();
        libc::gettimeofday(&mut time, std::ptr::null_mut());
        report("gettimeofday", time.tv_sec);
        libc::syscall(libc::SYS_gettimeofday, &mut time, 0);
        report("direct-gettimeofday", time.tv_sec);
        report("time", libc::time(std::ptr::null_mut()));
        #[cfg(target_arch = "x86_64")]
        report("direct-time", libc::syscall(libc::SYS_time, 0));
    }
}

fn now(clock: clockid_t) -> Duration {
    // SAFETY: `time` is a valid buffer for the result.
    let time = unsafe {
        let mut time: timespec = zeroed();
        libc::clock_gettime(clock, &mut time);
        time
    };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

#[apply(fast!)]
fn absolute_timeouts_follow_the_skewed_clock() {
    let mut skewed = ClockedHost::new();
    skewed.set(-HOUR_US, 2000);
    let output = skewed.run_role("waits_in_every_way");
    let waits = output
        .lines()
        .filter_map(|line| line.strip_prefix("waited "));
    let waits: Vec<&str> = waits.collect();
    assert_eq!(waits.len(), 5, "{output}");
    for wait in waits {
        let (_, millis) = wait.split_once(' ').expect("two words");
        let millis: u64 = millis.parse().expect("a number");
        // 300 ms on the host's clock, which runs twice as fast.
        assert!((149..5000).contains(&millis), "{output}");
    }
}

#[apply(role!)]
fn waits_in_every_way() {
    let until = || {
        let at = now(libc::CLOCK_REALTIME) + Duration::from_millis(300);
        timespec {
            tv_sec: at.as_secs() as i64,
            tv_nsec: at.subsec_nanos().into(),
        }
    };
    let report = |how: &str, wait: &dyn Fn(timespec)| {
        let started = Instant::now();
        wait(until());
        println!("\nwaited {how} {}", started.elapsed().as_millis());
    };
    // SAFETY: all arguments outlive the calls.
    report("nanosleep", &|until| unsafe {
        let flags = libc::TIMER_ABSTIME;
        let slept = libc::clock_nanosleep(libc::CLOCK_REALTIME, flags, &until, &mut zeroed());
        assert_eq!(slept, 0);
    });
    // SAFETY: as above.
    report("semaphore", &|until| unsafe {
        let mut semaphore: libc::sem_t = zeroed();
        libc::sem_init(&mut semaphore, 0, 0);
        assert_eq!(libc::sem_timedwait(&mut semaphore, &until), -1);
    });
    // SAFETY: as above.
    report("timer", &|until| unsafe {
        let timer = libc::timerfd_create(libc::CLOCK_REALTIME, 0);
        let mut times: libc::itimerspec = zeroed();
        times.it_value = until;
        libc::timerfd_settime(timer, libc::TFD_TIMER_ABSTIME, &times, &mut zeroed());
        let mut bytes = [0_u8; 8];
        assert_eq!(libc::read(timer, bytes.as_mut_ptr().cast(), 8), 8);
    });
    // SAFETY: as above.
    report("posix-timer", &|until| unsafe {
        let mut how: libc::sigevent = zeroed();
        how.sigev_notify = libc::SIGEV_NONE;
        let mut timer: libc::timer_t = zeroed();
        assert_eq!(
            libc::timer_create(libc::CLOCK_REALTIME, &mut how, &mut timer),
            0
        );
        let mut times: libc::itimerspec = zeroed();
        times.it_value = until;
        libc::timer_settime(timer, libc::TIMER_ABSTIME, &times, std::ptr::null_mut());
        while times.it_value.tv_sec != 0 || times.it_value.tv_nsec != 0 {
            std::thread::sleep(Duration::from_millis(1));
            libc::timer_gettime(timer, &mut times);
        }
    });
    // SAFETY: as above.
    report("queue", &|until| unsafe {
        let (name, flags) = (c"/test".as_ptr(), libc::O_CREAT | libc::O_RDONLY);
        let nothing = std::ptr::null_mut::<libc::mq_attr>();
        let queue = libc::mq_open(name, flags, 0o600, nothing);
        let mut message = [0; 8192];
        let (into, len) = (message.as_mut_ptr(), message.len());
        let received = libc::mq_timedreceive(queue, into, len, std::ptr::null_mut(), &until);
        assert_eq!(received, -1);
    });
}

/// Starts child processes in all the usual ways, concurrently, and while signals arrive.
#[apply(slow!)]
fn child_processes_inherit_the_skewed_clock() {
    let mut skewed = ClockedHost::new();
    skewed.set(HOUR_US, 1000);
    let output = skewed.run_role("starts_programs");
    let times = output.lines().filter_map(|line| line.strip_prefix("time "));
    let times: Vec<i64> = times.map(|time| time.parse().expect("a number")).collect();
    assert_eq!(times.len(), 100, "{output}");
    let real_secs = real_time();
    let unskewed = times.iter().filter(|&&time| time < real_secs + 3500);
    assert_eq!(unskewed.count(), 0, "{output}");
}

#[apply(role!)]
fn starts_programs() {
    let begin = |number: usize| {
        let date = "echo time $(date +%s)";
        let line = match number % 3 {
            0 => date.to_owned(),
            // Send signals while another process starts.
            1 => format!("(while :; do kill -URG $$ || exit; done 2>/dev/null) & {date}; kill $!"),
            // A `PATH` search that tries several directories.
            _ => format!("PATH=/nowhere:/neither:$PATH; {date}"),
        };
        Command::new("/bin/sh")
            .args(["-c", &line])
            .env("PATH", "/usr/bin:/bin")
            .output()
            .expect("a shell")
    };
    let begin = &begin;
    let outputs = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..10)
            .map(|thread| {
                scope.spawn(move || (0..10).map(|i| begin(thread + i)).collect::<Vec<_>>())
            })
            .collect();
        let all = threads
            .into_iter()
            .map(|thread| thread.join().expect("no panic"));
        all.flatten().collect::<Vec<_>>()
    });
    for output in outputs {
        println!("\n{}", String::from_utf8_lossy(&output.stdout));
    }
}

#[apply(fast!)]
fn entered_command_has_the_skewed_clock() {
    let mut skewed = ClockedHost::new();
    skewed.set(HOUR_US, 1000);
    let path = skewed.dir.join("said");
    let argv = ["sh", "-c", "date +%s > said"].map(Into::into);
    let path_of_programs = ("PATH".into(), "/usr/bin:/bin".into());
    let init = skewed.host.init_pid();
    let code = paxosctl_hosts::enter(init, &skewed.dir, &argv, vec![path_of_programs]);
    assert_eq!(code, Ok(0));
    let output = fs::read_to_string(path).expect("text");
    let time: i64 = output.trim().parse().expect("a number");
    assert!(time > real_time() + 3500, "{output}");
}

#[apply(fast!)]
fn sync_and_syncfs_make_writes_durable() {
    let mut machine = DiskHost::new();
    let mut after_power_loss = |script: &str| {
        machine.run_shell("printf old > x; sync x");
        machine.run_shell(script);
        machine.power_cycle(UnsyncedPolicy::None);
        fs::read_to_string(machine.dir.join("x")).expect("text")
    };
    assert_eq!(after_power_loss("printf new 1<> x"), "old");
    assert_eq!(after_power_loss("printf new 1<> x; sync"), "new");
    let of_this_disk = "printf new 1<> x; sync --file-system .";
    assert_eq!(after_power_loss(of_this_disk), "new");
    let of_another = "printf new 1<> x; sync --file-system /tmp";
    assert_eq!(after_power_loss(of_another), "old");
}

#[apply(slow!)]
fn an_ordinary_user_has_clocks_too() {
    require(&[Need::Disks]);
    rerun_as_nobody("tracer::", &["/dev/net/tun", "/dev/fuse"]);
}
