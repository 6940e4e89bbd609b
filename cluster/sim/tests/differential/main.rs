//! Differential tests: runs generated programs on Linux and under the supervisor, and compares the result of every step.
//!
//! `PROGRAMS=0..20000` selects the seeds. Both sides run in namespaces with only a loopback network.

mod suite;

fn main() {
    suite::main();
}
