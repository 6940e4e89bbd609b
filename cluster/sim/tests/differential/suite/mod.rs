//! The two sides of the comparison.

/// Makes a system call, and returns a `nix::Result<i64>`.
macro_rules! call {
    ($name:ident $(, $argument:expr)* $(,)?) => {
        crate::suite::raw_call(stringify!($name), &[$($argument as usize),*])
    };
}

mod actors;
mod breakpoints;
mod descriptors;
mod files;
mod program;
mod scenarios;
mod signals;
mod sockets;

use std::ops::Range;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, fs};

use libtest_mimic::{Arguments, Failed, Trial};
use nix::errno::Errno;
use paxosctl_sim::{Options, PRIVATE_DIR, Supervisor, guest};

use program::Program;

/// Programs per simulation. Each simulation has its own schedule.
const BATCH: u64 = 50;

fn raw_call(name: &str, arguments: &[usize]) -> nix::Result<i64> {
    let [a, b, c, d, e, f] =
        std::array::from_fn(|index| arguments.get(index).copied().unwrap_or(0));
    // SAFETY: the callers pass live buffers of the sizes that their calls need.
    Errno::result(unsafe {
        if let Ok(call) = name.parse::<syscalls::Sysno>() {
            libc::syscall(call as i64, a, b, c, d, e, f)
        } else {
            // aarch64 lacks these, and its C library makes their successors.
            i64::from(match name {
                "alarm" => libc::alarm(a as _) as i32,
                "chmod" => libc::chmod(a as _, b as _),
                "dup2" => libc::dup2(a as _, b as _),
                "epoll_wait" => libc::epoll_wait(a as _, b as _, c as _, d as _),
                "lchown" => libc::lchown(a as _, b as _, c as _),
                "link" => libc::link(a as _, b as _),
                "mkdir" => libc::mkdir(a as _, b as _),
                "mknod" => libc::mknod(a as _, b as _, c as _),
                "open" => libc::open(a as _, b as _, c),
                "pause" => libc::pause(),
                "pipe" => libc::pipe(a as _),
                "poll" => libc::poll(a as _, b as _, c as _),
                "rmdir" => libc::rmdir(a as _),
                "select" => libc::select(a as _, b as _, c as _, d as _, e as _),
                "symlink" => libc::symlink(a as _, b as _),
                "unlink" => libc::unlink(a as _),
                "utimes" => libc::utimes(a as _, b as _),
                _ => panic!("no system call {name}"),
            })
        }
    })
}

fn parse_range(text: &str) -> Option<Range<u64>> {
    let (start, end) = text.split_once("..")?;
    Some(start.parse().ok()?..end.parse().ok()?)
}

fn own_command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env::current_exe().expect("this program"));
    command.args(arguments).stderr(Stdio::inherit());
    command
}

/// Runs a range of programs, or a scenario, in the working directory.
fn subject(work: &str, is_simulated: bool) {
    let Some(seeds) = parse_range(work) else {
        return println!("{}", scenarios::run(work));
    };
    for seed in seeds {
        let dir = seed.to_string();
        fs::create_dir(&dir)
            .and_then(|()| env::set_current_dir(&dir))
            .expect("a directory");
        println!("{}", actors::run(&Program::generate(seed), is_simulated));
        env::set_current_dir("..").expect("its parent");
    }
}

fn simulate(work: &str) {
    let summary = Supervisor::isolate(false)
        .expect("namespaces")
        .run(Options {
            harness: vec!["--harness".into(), work.into()],
            seed: parse_range(work).map_or(test_settings::seed(), |seeds| seeds.start),
            epoch: Duration::from_secs(1_767_225_600),
            ..Options::default()
        });
    assert_eq!(
        (summary.failure, summary.exit_code, summary.gaps),
        (None, 0, Vec::new())
    );
}

fn output(arguments: &[&str]) -> Result<String, Failed> {
    let dir = tempfile::tempdir()?;
    let output = own_command(arguments).current_dir(&dir).output()?;
    match output.status.success() {
        true => Ok(String::from_utf8(output.stdout)?),
        false => Err(format!("{arguments:?}: {}", output.status).into()),
    }
}

/// Shows each program that differs, up to its first difference.
fn compare(work: &str) -> Result<(), Failed> {
    let (native, simulated) = (output(&["--native", work])?, output(&["--simulate", work])?);
    let mut report = String::new();
    for (native, simulated) in native
        .split("\n\n")
        .zip(simulated.split("\n\n"))
        .filter(|(a, b)| a != b)
    {
        for (expected, found) in native.lines().zip(simulated.lines()) {
            if expected != found {
                report += &format!("Linux:     {expected}\nsimulated: {found}\n\n");
                break;
            }
            report += &format!("{expected}\n");
        }
    }
    if native == simulated {
        Ok(())
    } else {
        Err(report.into())
    }
}

fn trials() -> Vec<Trial> {
    let count = test_settings::sample_or_all(300, 3000);
    let first = test_settings::seed() * count;
    let seeds = env::var("PROGRAMS").map_or(first..first + count, |text| {
        parse_range(&text).expect("a range")
    });
    let batches = seeds
        .clone()
        .step_by(BATCH as usize)
        .map(|start| format!("{start}..{}", seeds.end.min(start + BATCH)));
    let all = scenarios::ALL
        .iter()
        .map(|(name, _)| name.to_string())
        .chain(batches);
    let observed = [
        "sigtrap".to_owned(),
        "child_stops".to_owned(),
        format!("{first}..{}", first + test_settings::sample_or_all(20, 500)),
    ];
    let observed = observed.map(|work| {
        Trial::test(format!("{work}_with_breakpoints"), move || {
            breakpoints::compare(&work)
        })
    });
    // They need user namespaces, and so belong to the full tier.
    all.map(|work| Trial::test(work.clone(), move || compare(&work)))
        .chain(observed)
        .map(|it| it.with_ignored_flag(true))
        .collect()
}

pub fn main() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["--native", work] => {
            let _namespaces = Supervisor::isolate(false).expect("namespaces");
            assert!(
                own_command(&["--native-subject", work])
                    .status()
                    .expect("a subject")
                    .success()
            );
        }
        ["--simulate", work] => simulate(work),
        ["--harness", work] => {
            let status = guest::run(|| {
                own_command(&["--simulated-subject", work])
                    .current_dir(PRIVATE_DIR)
                    .status()
            });
            assert!(status.expect("a supervisor").expect("a subject").success());
        }
        ["--simulate-server", mode, program, work] => breakpoints::simulate(mode, program, work),
        ["--server-harness", mode, program, work] => {
            guest::run(|| breakpoints::harness(mode, program, work)).expect("a supervisor")
        }
        ["--native-subject", work] => subject(work, false),
        ["--simulated-subject", work] => subject(work, true),
        _ => libtest_mimic::run(&Arguments::from_args(), trials()).exit(),
    }
}
