//! The `paxosctl` binary. All logic is in `lib.rs`.

use std::hint::black_box;
use std::process::ExitCode;

use nix::sys::prctl::{get_thp_disable, set_thp_disable};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

// SAFETY: the section holds functions that are called without arguments before `main`, in the order of their numbers. This one
// precedes the allocator's constructor and that of the hosts, and needs neither.
#[used]
#[unsafe(link_section = ".init_array.00100")]
static START_ALLOCATOR: extern "C" fn() = start_allocator;

/// Initializes the allocator, and undoes its ban on transparent huge pages, which every descendant would inherit. The allocator
/// still does not ask for such pages.
extern "C" fn start_allocator() {
    let was_disabled = get_thp_disable();
    black_box(Box::new(0_u8));
    if was_disabled == Ok(false) {
        let _ = set_thp_disable(false);
    }
}

fn main() -> ExitCode {
    paxosctl::main()
}
