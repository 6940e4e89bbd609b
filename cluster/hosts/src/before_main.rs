//! What Linux calls as a program begins: it plays the [`role`](crate::role) that it was started for, if any.

use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::OsStringExt;
use std::sync::atomic::Ordering;

use nix::libc;
use nix::sys::signal::{SigHandler, Signal, signal};

use super::role::{
    ENTER, ENTER_IMAGE, HOST, IS_CALLED, MANY_IDS, REMOVE, TRACER, TRACER_WITH_CLOCK,
};
use super::{born, enter, ids};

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
        REMOVE => ids::remove_with_ids(&arguments.pop().unwrap_or_default()),
        _ => enter::inside(arguments, role == ENTER_IMAGE),
    };
    // SAFETY: nothing waits to be written, and what `main` would have to clean up was never there.
    unsafe { libc::_exit(code) }
}
