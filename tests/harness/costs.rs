//! The CPU time and duration of each test. `TEST_TIMES=N` prints the N costliest tests.
//!
//! `getrusage` would miss most servers, because nothing waits for the processes of a PID namespace whose init exits. An
//! inherited `task-clock` counter covers every thread and process that a test starts.

use std::cmp::Reverse;
use std::fs::File;
use std::io::Read;
use std::os::fd::{FromRawFd, RawFd};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use nix::libc;

struct Cost {
    test: String,
    /// Unknown if the kernel refuses `perf_event_open`.
    cpu: Option<Duration>,
    elapsed: Duration,
}

static COSTS: Mutex<Vec<Cost>> = Mutex::new(Vec::new());

fn requested_rows() -> Option<usize> {
    let rows = std::env::var("TEST_TIMES").ok()?;
    Some(rows.parse().expect("TEST_TIMES is a number"))
}

/// Runs a test, and records its cost if the table was requested.
pub fn measure<T>(test: String, run: impl FnOnce() -> T) -> T {
    if requested_rows().is_none() {
        return run();
    }
    let (clock, started) = (TaskClock::start(), Instant::now());
    let result = run();
    COSTS.lock().expect("not poisoned").push(Cost {
        test,
        cpu: clock.map(TaskClock::stop),
        elapsed: started.elapsed(),
    });
    result
}

pub fn print_highest() {
    let mut costs = COSTS.lock().expect("not poisoned");
    let Some(rows) = requested_rows().filter(|_| !costs.is_empty()) else {
        return;
    };
    costs.sort_by_key(|cost| Reverse((cost.cpu, cost.elapsed)));
    let total = Cost {
        test: format!("all {} tests", costs.len()),
        cpu: costs.iter().map(|cost| cost.cpu).sum(),
        elapsed: costs.iter().map(|cost| cost.elapsed).sum(),
    };
    let seconds = |time: Duration| format!("{:.1}", time.as_secs_f64());
    eprintln!(" CPU (s) elapsed (s)  test");
    for cost in costs.iter().take(rows).chain([&total]) {
        let cpu = cost.cpu.map_or("?".to_owned(), seconds);
        eprintln!("{cpu:>8} {:>11}  {}", seconds(cost.elapsed), cost.test);
    }
    if total.cpu.is_none() {
        eprintln!("CPU times need perf_event_open, with kernel.perf_event_paranoid at most 2.");
    }
}

/// The first version of `perf_event_attr`; see perf_event_open(2).
#[repr(C)]
#[derive(Default)]
struct PerfEventAttr {
    kind: u32,
    size: u32,
    config: u64,
    sampling: [u64; 3],
    flags: u64,
    unused: [u64; 2],
}

const PERF_TYPE_SOFTWARE: u32 = 1;
const PERF_COUNT_SW_TASK_CLOCK: u64 = 1;
const PERF_FLAG_FD_CLOEXEC: libc::c_ulong = 1 << 3;
const INHERIT: u64 = 1 << 1;
/// Required of ordinary users. The task clock counts system time all the same.
const EXCLUDE_KERNEL: u64 = 1 << 5;

/// The CPU time of the calling thread and of its future descendants.
struct TaskClock(File);

impl TaskClock {
    fn start() -> Option<TaskClock> {
        let attr = PerfEventAttr {
            kind: PERF_TYPE_SOFTWARE,
            size: size_of::<PerfEventAttr>() as u32,
            config: PERF_COUNT_SW_TASK_CLOCK,
            flags: INHERIT | EXCLUDE_KERNEL,
            ..PerfEventAttr::default()
        };
        let (this_thread, any_cpu, no_group) = (0, -1, -1);
        // SAFETY: nix does not wrap this call. `attr` has the size that it states, and the descriptor has no other owner.
        unsafe {
            let fd = libc::syscall(
                libc::SYS_perf_event_open,
                &raw const attr,
                this_thread,
                any_cpu,
                no_group,
                PERF_FLAG_FD_CLOEXEC,
            );
            (fd >= 0).then(|| TaskClock(File::from_raw_fd(fd as RawFd)))
        }
    }

    fn stop(mut self) -> Duration {
        let mut nanos = [0; 8];
        self.0.read_exact(&mut nanos).expect("a counter");
        Duration::from_nanos(u64::from_ne_bytes(nanos))
    }
}
