//! Decides whether a single server gets time to catch up after its recovery.
//!
//! Under a weak claim it may lag for `settle`, but few do, and a server that loses data would cost that time in every
//! crash state. So the waiting ends once wrong data has outlasted `settle`, if the server has shown a recovered
//! write at once, and was never seen to catch up.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The observations of all tests of one recording.
#[derive(Debug, Default)]
pub struct LagEvidence {
    has_caught_up: AtomicBool,
    was_prompt: AtomicBool,
    futile_wait: OnceLock<Duration>,
}

impl LagEvidence {
    pub fn may_lag(&self) -> bool {
        self.has_caught_up.load(Ordering::Relaxed)
            || !self.was_prompt.load(Ordering::Relaxed)
            || self.futile_wait.get().is_none()
    }

    pub fn note_catch_up(&self) {
        self.has_caught_up.store(true, Ordering::Relaxed);
    }

    pub fn note_prompt_read(&self) {
        self.was_prompt.store(true, Ordering::Relaxed);
    }

    pub fn note_futile_wait(&self, duration: Duration) {
        let _ = self.futile_wait.set(duration);
    }

    /// The first wait after which the data was still wrong. It does not count against the time budget.
    pub fn futile_wait(&self) -> Duration {
        self.futile_wait.get().copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_real_loss_does_not_show_that_the_server_is_prompt() {
        let evidence = LagEvidence::default();
        evidence.note_futile_wait(Duration::from_secs(30));
        assert!(evidence.may_lag());
        evidence.note_prompt_read();
        assert!(!evidence.may_lag());
        evidence.note_catch_up();
        assert!(evidence.may_lag());
    }
}
