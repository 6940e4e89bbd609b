//! The parts that a program plays which has hosts. It is started again as the first process of each, and
//! nobody has to prepare it for that: not even a test, which has no `main` of its own.
//!
//! Linux calls [`before_main`] as the program begins. A program in which that is missing makes no host:
//! started again, it would only do what it does already.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use nix::libc;
use nix::sys::signal::{SigHandler, Signal, signal};

use super::{born, enter, instance};

/// Hidden first arguments, after the program's name.
pub const HOST: &str = "isolated-host";
pub const ENTER: &str = "isolated-command";
pub const ENTER_IMAGE: &str = "isolated-image-command";
pub const REMOVE: &str = "isolated-removal";

/// Tells [`HOST`] that the host has a tracer, or one that also gives programs a clock.
pub const TRACER: &str = "with-tracer";
pub const TRACER_WITH_CLOCK: &str = "with-clock";
/// Tells it that the host has more user ids than ours.
pub const MANY_IDS: &str = "with-many-ids";

/// Whether Linux called [`before_main`].
static IS_CALLED: AtomicBool = AtomicBool::new(false);

// SAFETY: the section holds functions that may be called without arguments, one after the other on the only
// thread, before `main`. This one relies on nothing that is set up later.
#[used]
#[unsafe(link_section = ".init_array")]
static BEFORE_MAIN: extern "C" fn() = before_main;

/// Plays a part in the making of a host, if this process was started for that; it has one thread yet, and holds
/// nothing. Otherwise `main` comes next.
extern "C" fn before_main() {
    IS_CALLED.store(true, Ordering::Relaxed);
    let line = fs::read("/proc/self/cmdline").unwrap_or_default();
    let mut words = line.split(|&byte| byte == 0).skip(1);
    let role = words.next().unwrap_or_default();
    let roles = [HOST, ENTER, ENTER_IMAGE, REMOVE];
    let Some(role) = roles.into_iter().find(|known| known.as_bytes() == role) else {
        return;
    };
    // As it is in every `main`: whoever writes to nobody gets an error.
    // SAFETY: to ignore a signal is no handler of ours.
    let _ = unsafe { signal(Signal::SIGPIPE, SigHandler::SigIgn) };
    let mut arguments: Vec<OsString> = words
        .map(|word| OsString::from_vec(word.to_vec()))
        .collect();
    // Each argument ends with a zero, the last one, too.
    arguments.pop();
    let code = match role {
        HOST => {
            // The first is its name.
            let has = |word: &str| arguments.iter().skip(1).any(|told| told == word);
            let has_clock = has(TRACER_WITH_CLOCK);
            born::bear(
                (has_clock || has(TRACER)).then_some(has_clock),
                has(MANY_IDS),
            )
        }
        REMOVE => instance::remove_with_ids(&arguments.pop().unwrap_or_default()),
        _ => enter::inside(arguments, role == ENTER_IMAGE),
    };
    // SAFETY: nothing waits to be written, and what `main` would have to clean up was never there.
    unsafe { libc::_exit(code) }
}

/// This program, to be started again for a part, without our environment.
///
/// # Errors
/// It would not play the part, but do again what it does now, and so would the next one.
pub fn command(part: &str) -> io::Result<Command> {
    if !IS_CALLED.load(Ordering::Relaxed) {
        let text = "this program was linked without its `.init_array`";
        return Err(io::Error::other(text));
    }
    // The kernel has our own file under this name even if it was replaced or removed.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("paxosctl").arg(part).env_clear();
    Ok(command)
}
