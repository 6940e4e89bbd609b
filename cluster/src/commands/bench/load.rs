//! Runs a load generator on its own thread.

use std::fs;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::resource::{Resource, getrlimit};
use paxosctl_node::io::{AckSample, BenchLoad, run_bench_load};
use paxosctl_node::wire::ClusterKey;
use tokio::sync::watch;

use super::row::LoadShape;
use super::stats::LoadStats;
use crate::clock::monotonic;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::process::ProcStat;
use crate::randomness::random_u64;
use crate::sync_util::lock;

/// Interval at which waits check for an interrupt.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Time allowed for every client to receive its first acknowledgement.
const FIRST_ACK_TIMEOUT: Duration = Duration::from_secs(60);
/// Time allowed for the load to finish.
const FINISH_TIMEOUT: Duration = Duration::from_secs(30);

/// Time to wait for a load that is dropped.
const ABORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Stop signal and acknowledgement callback, passed to a load generator.
pub struct LoadHooks {
    pub stop: watch::Receiver<bool>,
    pub on_ack: Box<dyn FnMut(AckSample) + Send>,
}

/// A running load generator. Dropping it stops the load.
#[derive(Debug)]
pub struct RunningLoad {
    thread: i32,
    handle: Option<JoinHandle<()>>,
    stop: watch::Sender<bool>,
    stats: Arc<Mutex<LoadStats>>,
    /// Receives the number of messages unacknowledged at the end.
    ended: Receiver<Result<u64, String>>,
}

/// Message counts of a finished load.
#[derive(Debug, Clone, Copy)]
pub struct LoadTotals {
    /// Acknowledged messages.
    pub acks: u64,
    /// Indeterminate messages: not acknowledged, but possibly stored.
    pub unacked: u64,
}

impl RunningLoad {
    /// Starts real chat clients, each with its own session.
    ///
    /// # Errors
    /// The load could not be started.
    pub fn start_chat(
        cluster: ClusterKey,
        balancer: SocketAddr,
        shape: LoadShape,
    ) -> Result<RunningLoad, Failure> {
        let crowd = BenchLoad {
            cluster,
            balancer,
            clients: shape.clients,
            connections: shape.connections,
            in_flight: shape.in_flight,
            bytes: shape.bytes,
            seed: random_u64()?,
        };
        RunningLoad::start(shape.clients, move |hooks| {
            run_bench_load(&crowd, &hooks.stop, hooks.on_ack).map_err(|error| error.to_string())
        })
    }

    /// Runs `run` on a new thread. It returns the number of unacknowledged messages.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub fn start(
        clients: u32,
        run: impl FnOnce(LoadHooks) -> Result<u64, String> + Send + 'static,
    ) -> Result<RunningLoad, Failure> {
        let stats = Arc::new(Mutex::new(LoadStats::new(clients)));
        let counted = stats.clone();
        let (stop, stopped) = watch::channel(false);
        let (tid_tx, tid_rx) = channel();
        let (result_tx, ended) = channel();
        let handle = thread::Builder::new()
            .name("load".into())
            .spawn(move || {
                let _ = tid_tx.send(nix::unistd::gettid().as_raw());
                let hooks = LoadHooks {
                    stop: stopped,
                    on_ack: Box::new(move |sample| lock(&counted).record(sample)),
                };
                let _ = result_tx.send(run(hooks));
            })
            .map_err(|error| Failure::Cluster(format!("cannot start the load: {error}")))?;
        Ok(RunningLoad {
            thread: tid_rx.recv().unwrap_or_default(),
            handle: Some(handle),
            stop,
            stats,
            ended,
        })
    }

    pub fn stats(&self) -> MutexGuard<'_, LoadStats> {
        lock(&self.stats)
    }

    /// CPU time used by the load thread so far.
    pub fn cpu(&self) -> Duration {
        ProcStat::read_own_thread(self.thread).map_or(Duration::ZERO, |stat| stat.cpu)
    }

    /// Waits until every client has received an acknowledgement.
    ///
    /// # Errors
    /// The wait timed out, the load failed, or the benchmark was interrupted.
    pub fn await_first_acks(&self, interrupt: &Interrupt) -> Result<(), Failure> {
        let deadline = monotonic() + FIRST_ACK_TIMEOUT;
        loop {
            let silent = self.stats().unanswered();
            if silent == 0 {
                return Ok(());
            }
            if let Some(limit) = reached_fd_limit() {
                return Err(Failure::Cluster(format!(
                    "{silent} clients got no response: the open-file limit is {limit} (`ulimit -Hn`)"
                )));
            }
            if monotonic() >= deadline {
                return Err(Failure::Cluster(format!(
                    "{silent} clients got no response within {} s",
                    FIRST_ACK_TIMEOUT.as_secs()
                )));
            }
            self.wait(POLL_INTERVAL, interrupt)?;
        }
    }

    /// Lets the load run for `time`.
    ///
    /// # Errors
    /// The load failed, or the benchmark was interrupted.
    pub fn wait(&self, time: Duration, interrupt: &Interrupt) -> Result<(), Failure> {
        let until = monotonic() + time;
        loop {
            interrupt.check()?;
            let left = until.saturating_sub(monotonic());
            if left.is_zero() {
                return Ok(());
            }
            match self.ended.recv_timeout(left.min(POLL_INTERVAL)) {
                Err(RecvTimeoutError::Timeout) => {}
                Ok(Err(error)) => return Err(failed(&error)),
                Ok(Ok(_)) => return Err(failed("it exited")),
                Err(RecvTimeoutError::Disconnected) => return Err(failed("its thread exited")),
            }
        }
    }

    /// Stops the load and waits for the messages in flight to be acknowledged.
    ///
    /// # Errors
    /// The load failed.
    pub fn finish(mut self) -> Result<LoadTotals, Failure> {
        self.stop.send_replace(true);
        let open = match self.ended.recv_timeout(FINISH_TIMEOUT) {
            Ok(Ok(open)) => open,
            Ok(Err(error)) => return Err(failed(&error)),
            Err(_) => return Err(failed("it did not stop")),
        };
        if let Some(handle) = self.handle.take() {
            let _ = handle.join();
        }
        let acks = self.stats().acks;
        Ok(LoadTotals {
            acks,
            unacked: open,
        })
    }
}

impl Drop for RunningLoad {
    fn drop(&mut self) {
        self.stop.send_replace(true);
        // The next measurement needs the file descriptors that this load's connections hold.
        let _ = self.ended.recv_timeout(ABORT_TIMEOUT);
    }
}

/// Returns the open-file limit if this process has reached it.
fn reached_fd_limit() -> Option<u64> {
    let (limit, _) = getrlimit(Resource::RLIMIT_NOFILE).ok()?;
    let is_reached = match fs::read_dir("/proc/self/fd") {
        // The count includes the descriptor of the directory itself.
        Ok(open) => open.count() as u64 >= limit,
        Err(error) => error.raw_os_error() == Some(Errno::EMFILE as i32),
    };
    is_reached.then_some(limit)
}

fn failed(reason: &str) -> Failure {
    Failure::Cluster(format!("the load failed: {reason}"))
}
