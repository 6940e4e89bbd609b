//! The parts that a program plays which has hosts. It is started again as the first process of each, and
//! nobody has to prepare it for that: not even a test, which has no `main` of its own.
//!
//! Linux calls [`crate::before_main`] as the program begins. A program in which that is missing makes no host:
//! started again, it would only do what it does already.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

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

/// Whether Linux called that.
pub static IS_CALLED: AtomicBool = AtomicBool::new(false);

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
