//! Startup and shutdown common to all node processes: lifecycle events, signal handling and the single-threaded
//! runtime.
//!
//! No request of paxosctl can kill a node or get lost, whenever it arrives:
//!
//! - [`RELOAD_SIGNAL`] has no effect on a process without a handler for it.
//! - A node installs its handlers before it reports its start, and paxosctl sends SIGTERM only after that report.
//! - A node loads its rules again before its first message: a server or balancer after it has reported that it is ready,
//!   and a client after it has reported its start. So rules written before that report need no acknowledgement.

use std::net::SocketAddr;
use std::path::Path;
use std::thread;

use nix::sys::signal::Signal;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use super::link_filter::LinkFilter;
use super::reporter::Reporter;
use super::{NodeError, links};
use crate::event::Event;
use crate::net_faults::Rule;

/// The signal that makes a node reload its rule and address files. Its default action is to ignore it.
pub const RELOAD_SIGNAL: Signal = Signal::SIGURG;

/// Loads the link rules from the node's directory, in addition to the `permanent` rules, and reports the start.
pub fn start_up(name: &str, dir: &Path, permanent: Vec<Rule>, reporter: Reporter) -> LinkFilter {
    let filter = links::load_filter(name, dir, permanent, reporter);
    reporter.event(Event::Started {
        pid: std::process::id(),
        links: filter.with_links(|links| links.generation()),
    });
    filter
}

/// A command delivered to a node process by a signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControlSignal {
    /// SIGTERM or SIGINT: shut down gracefully.
    Stop,
    /// [`RELOAD_SIGNAL`] or SIGUSR1: reload the rule and address files.
    Reload,
}

/// Stream of control signals.
pub struct ControlSignals {
    receiver: mpsc::Receiver<ControlSignal>,
    stop_requested: bool,
    is_reload_due: bool,
}

impl ControlSignals {
    /// Makes the next [`ControlSignals::recv`] return a reload without yielding to other tasks.
    pub fn reload_first(&mut self) {
        self.is_reload_due = true;
    }

    pub async fn recv(&mut self) -> Option<ControlSignal> {
        if std::mem::take(&mut self.is_reload_due) {
            return Some(ControlSignal::Reload);
        }
        let received = self.receiver.recv().await;
        self.stop_requested |= received == Some(ControlSignal::Stop);
        received
    }

    /// Whether a stop signal has ever been received.
    pub fn stop_requested(&self) -> bool {
        self.stop_requested
    }
}

/// Handles signals on a dedicated thread, so that none is missed while a server restarts in-process.
pub fn listen_for_signals() -> Result<ControlSignals, NodeError> {
    let runtime = runtime()?;
    let guard = runtime.enter();
    let listen = |kind| signal(kind).map_err(NodeError::Start);
    let mut terminate = listen(SignalKind::terminate())?;
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut reload = listen(SignalKind::from_raw(RELOAD_SIGNAL as i32))?;
    let mut manual_reload = listen(SignalKind::user_defined1())?;
    drop(guard);
    let (sender, receiver) = mpsc::channel(1);
    let forward = async move {
        loop {
            let received = tokio::select! {
                _ = terminate.recv() => ControlSignal::Stop,
                _ = interrupt.recv() => ControlSignal::Stop,
                _ = reload.recv() => ControlSignal::Reload,
                _ = manual_reload.recv() => ControlSignal::Reload,
            };
            if sender.send(received).await.is_err() {
                return;
            }
        }
    };
    thread::Builder::new()
        .name("signals".into())
        .spawn(move || runtime.block_on(forward))
        .map_err(NodeError::Start)?;
    Ok(ControlSignals {
        receiver,
        stop_requested: false,
        is_reload_due: false,
    })
}

/// Builds the single-threaded runtime that runs all of a node except its disk, signal and stdin threads.
pub fn runtime() -> Result<Runtime, NodeError> {
    Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(NodeError::Start)
}

/// Binds the node's address. A failure is reported as an event, so that paxosctl can tell it from a crash.
pub async fn listen(address: SocketAddr, reporter: Reporter) -> Result<TcpListener, NodeError> {
    TcpListener::bind(address).await.map_err(|source| {
        let error = NodeError::Listen { address, source };
        reporter.event(Event::CannotListen {
            reason: error.to_string(),
        });
        error
    })
}

/// Reports the final link rule counters, and that the node stops on request.
pub fn report_shutdown(filter: &LinkFilter, reporter: Reporter) {
    let mut events = Vec::from_iter(filter.with_links(|links| links.last_counts()));
    events.push(Event::Stopping {
        reason: "asked to stop".into(),
    });
    reporter.events(events);
}
