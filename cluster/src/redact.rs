//! Masks passwords in the output of nodes, before it is stored or shown.
//!
//! Logs are masked when they are written, so no report that quotes them needs to know the passwords. The set of
//! passwords belongs to the process: output is captured on threads that know nothing of the plan.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Mutex;

use paxosctl_engine::passwords::Passwords;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::system::Description;

use crate::program::sync_util::lock;

static PASSWORDS: Mutex<Passwords> = Mutex::new(Passwords::new());

/// From now on, masks the passwords of a system.
pub fn register(description: &Description) {
    lock(&PASSWORDS).add(description, &|name| std::env::var(name).ok());
}

/// Appends output to a log of `length` bytes, with passwords masked.
///
/// # Errors
/// The file cannot be read or written.
pub fn append_masked(log: &File, length: u64, output: &[u8]) -> io::Result<()> {
    let Some(longest) = lock(&PASSWORDS).max_len() else {
        return log.write_all_at(output, length);
    };
    // A password may have begun in the previous write.
    let start = length.saturating_sub(longest as u64);
    let mut window = vec![0; (length - start) as usize];
    log.read_exact_at(&mut window, start)?;
    window.extend_from_slice(output);
    mask_bytes(&mut window);
    log.write_all_at(&window, start)
}

pub fn mask_bytes(bytes: &mut [u8]) {
    lock(&PASSWORDS).mask_bytes(bytes);
}

pub fn mask(text: &str) -> String {
    lock(&PASSWORDS).mask(text)
}

/// The text of a plan, for display.
pub fn mask_plan(plan: &Plan) -> String {
    plan.system.description().into_iter().for_each(register);
    mask(&plan.source)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_masked_across_writes() {
        lock(&PASSWORDS).insert("correct-horse");
        let log = tempfile::tempfile().expect("a file");
        append_masked(&log, 0, b"is correct").expect("written");
        append_masked(&log, 10, b"-horse.").expect("written");
        assert_eq!(io::read_to_string(log).expect("text"), "is *************.");
    }
}
