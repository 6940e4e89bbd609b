//! Signal handling: records SIGINT, SIGTERM and SIGHUP, so that a command can heal and tear down its cluster before
//! exiting.

use std::fs;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::mpsc;
use std::task::Poll;
use std::thread;

use nix::sys::signal::{self as signals, SigHandler, SigSet};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::exit::Failure;

/// Shared flag with the signal that requested a stop, if any.
#[derive(Debug, Clone, Default)]
pub struct Interrupt {
    signal: Arc<AtomicI32>,
}

impl Interrupt {
    /// Installs handlers, so that SIGINT, SIGTERM and SIGHUP are recorded here instead of terminating the process.
    ///
    /// # Errors
    /// The handlers cannot be installed.
    pub fn install() -> Result<Interrupt, Failure> {
        let interrupt = Interrupt::default();
        let shared = interrupt.clone();
        let (ready, installed) = mpsc::channel();
        // The thread lives until the process ends.
        thread::Builder::new()
            .name("signals".into())
            .spawn(move || shared.listen(&ready))
            .and_then(|_| {
                installed
                    .recv()
                    .unwrap_or_else(|_| Err(std::io::Error::other("the signal thread ended")))
            })
            .map_err(|error| Failure::Cluster(format!("cannot handle signals: {error}")))?;
        Ok(interrupt)
    }

    /// The first signal received.
    pub fn signal(&self) -> Option<i32> {
        match self.signal.load(Ordering::SeqCst) {
            0 => None,
            signal => Some(signal),
        }
    }

    pub fn is_set(&self) -> bool {
        self.signal().is_some()
    }

    /// # Errors
    /// [`Failure::Interrupted`] once a signal has arrived.
    pub fn check(&self) -> Result<(), Failure> {
        match self.signal() {
            Some(signal) => Err(Failure::Interrupted { signal }),
            None => Ok(()),
        }
    }

    /// Requests a stop as SIGTERM does, for a flag that no handler sets.
    pub(crate) fn cancel(&self) {
        self.record(SignalKind::terminate());
    }

    fn record(&self, signal: SignalKind) {
        let _ = self.signal.compare_exchange(
            0,
            signal.as_raw_value(),
            Ordering::SeqCst,
            Ordering::SeqCst,
        );
    }

    fn listen(&self, ready: &mpsc::Sender<std::io::Result<()>>) {
        let runtime = match tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()
        {
            Ok(runtime) => runtime,
            Err(error) => {
                let _ = ready.send(Err(error));
                return;
            }
        };
        runtime.block_on(async {
            let mut handlers = match handlers() {
                Ok(handlers) => handlers,
                Err(error) => {
                    let _ = ready.send(Err(error));
                    return;
                }
            };
            let _ = ready.send(Ok(()));
            poll_fn(|context| {
                for (kind, handler) in &mut handlers {
                    while handler.poll_recv(context) == Poll::Ready(Some(())) {
                        self.record(*kind);
                    }
                }
                Poll::<()>::Pending
            })
            .await;
        });
    }
}

/// Re-raises SIGINT after teardown. A shell loop stops only if its command dies of the signal; exit code 130 is not
/// enough.
///
/// Returns if the signal cannot terminate the process, as for PID 1 of a container.
pub fn die_of_ctrl_c() {
    let interrupt = signals::Signal::SIGINT;
    // SAFETY: the default action runs no code of ours.
    let restored = unsafe { signals::signal(interrupt, SigHandler::SigDfl) };
    if restored.is_ok() {
        // The parent may have blocked the signal.
        let _ = SigSet::from(interrupt).thread_unblock();
        let _ = signals::raise(interrupt);
    }
}

fn handlers() -> std::io::Result<Vec<(SignalKind, Signal)>> {
    let mut kinds = vec![SignalKind::interrupt(), SignalKind::terminate()];
    if !hangup_is_ignored() {
        kinds.push(SignalKind::hangup());
    }
    let handler = |kind| Ok((kind, signal(kind)?));
    kinds.into_iter().map(handler).collect()
}

/// Whether this process ignores SIGHUP, as under `nohup`.
pub fn hangup_is_ignored() -> bool {
    fs::read_to_string("/proc/self/status")
        .is_ok_and(|status| ignores(&status, SignalKind::hangup()))
}

/// `SigIgn` is a hexadecimal mask whose lowest bit is signal 1.
fn ignores(status: &str, signal: SignalKind) -> bool {
    let mut lines = status.lines();
    let mask = lines
        .find_map(|line| line.strip_prefix("SigIgn:"))
        .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask >> (signal.as_raw_value() - 1) & 1 == 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_signals_are_read_from_the_mask() {
        let status = "SigBlk:\t0000000000000001\nSigIgn:\t0000000000001002\n";
        assert!(ignores(status, SignalKind::interrupt()));
        assert!(!ignores(status, SignalKind::hangup()));
        let nohup = "SigIgn:\t0000000000000001\n";
        assert!(ignores(nohup, SignalKind::hangup()));
        assert!(!ignores("", SignalKind::hangup()));
    }
}
