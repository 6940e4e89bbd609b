//! Coverage, and failpoints that never fire, change neither a program's output nor the digest.

use std::hint::black_box;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::{Duration, Instant};
use std::{env, fs};

use libtest_mimic::Failed;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, kill, raise, sigaction};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork};
use paxosctl_sim::code::{CoverageOptions, Failpoint, Location, Reply, Request};
use paxosctl_sim::{Options, PRIVATE_DIR, Supervisor, guest};

static TRAPS: AtomicU32 = AtomicU32::new(0);

#[inline(never)]
fn counted_function() {
    black_box(Instant::now());
}

extern "C" fn on_trap(_: i32) {
    counted_function();
    TRAPS.fetch_add(1, SeqCst);
}

fn print_signal_state() {
    counted_function();
    let (status, mut action) = (
        fs::read_to_string("/proc/self/status").expect("a status"),
        [0_u64; 4],
    );
    call!(rt_sigaction, libc::SIGTRAP, 0, action.as_mut_ptr(), 8).expect("an action");
    let sets = [
        "SigPnd:\t",
        "ShdPnd:\t",
        "SigBlk:\t",
        "SigIgn:\t",
        "SigCgt:\t",
    ]
    .map(|name| {
        let set = status
            .lines()
            .find_map(|line| line.strip_prefix(name))
            .expect(name);
        u64::from_str_radix(set, 16).expect(name) >> (libc::SIGTRAP - 1) & 1
    });
    println!(
        "{sets:?}, handler {}, flags {:x}, {TRAPS:?} traps",
        action[0].min(2),
        action[1]
    );
}

/// Each disposition of SIGTRAP with each sender, blocked and not.
pub fn sigtrap() -> Result<String, Box<dyn std::error::Error>> {
    let (handler, plain) = (SigHandler::Handler(on_trap), SaFlags::empty());
    let actions = [
        (SigHandler::SigDfl, plain),
        (SigHandler::SigIgn, plain),
        (handler, plain),
        (handler, SaFlags::SA_NODEFER),
        (handler, SaFlags::SA_RESETHAND),
    ];
    let senders: &[fn()] = &[
        || _ = raise(Signal::SIGTRAP),
        || _ = kill(Pid::this(), Signal::SIGTRAP),
        // A handler would return to aarch64's `BRK` itself.
        // SAFETY: the instruction only raises the signal.
        #[cfg(target_arch = "x86_64")]
        || unsafe { std::arch::asm!("int3") },
    ];
    for ((handler, flags), send) in actions
        .into_iter()
        .flat_map(|action| senders.iter().map(move |send| (action, send)))
    {
        for mask in [SigSet::empty(), SigSet::all()] {
            // SAFETY: this process has one thread.
            let ForkResult::Parent { child } = (unsafe { fork() })? else {
                // SAFETY: the handler only reads the clock and counts.
                unsafe {
                    sigaction(
                        Signal::SIGTRAP,
                        &SigAction::new(handler, flags, SigSet::empty()),
                    )
                }?;
                for mask in [mask, SigSet::empty()] {
                    mask.thread_set_mask()?;
                    print_signal_state();
                    send();
                    print_signal_state();
                }
                std::process::exit(0);
            };
            println!(
                "killed: {}",
                matches!(
                    waitpid(child, None)?,
                    WaitStatus::Signaled(_, Signal::SIGTRAP, _)
                )
            );
        }
    }
    Ok(String::new())
}

/// `mode` is `plain` or `observed`.
pub fn simulate(mode: &str, program: &str, work: &str) {
    let summary = Supervisor::isolate(false)
        .expect("namespaces")
        .run(Options {
            harness: ["--server-harness", mode, program, work]
                .map(Into::into)
                .into(),
            seed: test_settings::seed(),
            epoch: Duration::from_secs(1_767_225_600),
            coverage: (mode == "observed").then(|| CoverageOptions {
                has_sites: true,
                known: Vec::from_iter(paxosctl_sim::checksum(program.as_ref())),
            }),
            ..Options::default()
        });
    assert_eq!((summary.failure, summary.exit_code), (None, 0));
    assert_eq!(
        summary.coverage.iter().any(|it| it.hits.len() > 20),
        mode == "observed"
    );
    println!("digest {:x}", summary.digest);
}

pub fn harness(mode: &str, program: &str, work: &str) {
    guest::ask(&Request::Launch(Some("s1".into())));
    let mut server = Command::new(program)
        .args(["--simulated-subject", work])
        .current_dir(PRIVATE_DIR)
        .spawn()
        .expect("a subject");
    guest::ask(&Request::Begin);
    for (id, location) in [Location::Clock, Location::Entry("counted_function".into())]
        .into_iter()
        .enumerate()
    {
        guest::ask(&Request::Arm(
            id,
            Failpoint {
                location,
                servers: vec!["s1".into()],
                nth: u64::MAX,
                fault: None,
                hold: Duration::ZERO,
            },
        ));
    }
    assert!(server.wait().expect("a status").success());
    if (mode, work) == ("observed", "sigtrap") {
        let replies = [0, 1].map(|id| guest::ask(&Request::Poll(id)));
        assert!(
            matches!(replies, [Reply::Waiting { hits: reads @ 1.. }, Reply::Waiting { hits: calls }] if reads == calls),
            "{replies:?}"
        );
    }
}

pub fn compare(work: &str) -> Result<(), Failed> {
    // The supervisor sets no breakpoints in its own executable. Concurrent forks could keep a copy open that this process wrote.
    let dir = tempfile::tempdir()?;
    let program = dir.path().join("server");
    assert!(
        Command::new("cp")
            .args([&env::current_exe()?, &program])
            .status()?
            .success()
    );
    let [plain, observed] = ["plain", "observed"]
        .map(|mode| super::output(&["--simulate-server", mode, &program.to_string_lossy(), work]));
    let (plain, observed) = (plain?, observed?);
    match plain
        .lines()
        .zip(observed.lines())
        .enumerate()
        .find(|(_, lines)| lines.0 != lines.1)
    {
        Some(difference) => Err(format!("without and with breakpoints: {difference:?}").into()),
        None => Ok(()),
    }
}
