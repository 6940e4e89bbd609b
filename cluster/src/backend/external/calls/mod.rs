//! Observes and intercepts the calls between the hosts, on the switch's thread.
//!
//! The observation begins before any host starts, because a connection can be decoded only from its first byte.

mod batches;
mod interception;
mod kinds;
mod marked;
mod owners;
mod recorder;
mod writes;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use nix::sys::eventfd::{EfdFlags, EventFd};
pub use paxosctl_calls::{
    CallAction, CallFilter, Direction as Stage, ForgedResponse, HoldId, Matcher, ResponseRule,
};
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{CallLog, CallOrigin};
use paxosctl_engine::schedule;
use paxosctl_hosts::internal::{catch_up, observe_segments};
use paxosctl_hosts::{HostError, Network};

use super::node_map::{NodeMap, OBSERVER, OPERATOR, PROBER, READER, host_names};
use crate::sync_util::lock;
pub use marked::MarkedCommands;
pub use recorder::LoadTotals;
use recorder::{Observer, Recorder};
use writes::WriteDoubt;

#[derive(Debug, Clone)]
pub struct Calls {
    network: Network,
    /// `None` if calls are not observed.
    recorder: Option<Arc<Mutex<Recorder>>>,
    /// Readable while a held call has not been taken. `None` if calls are not observed.
    wakeup: Option<Arc<EventFd>>,
}

impl Calls {
    /// Begins to observe a network that has no hosts yet, if the plan needs its calls.
    ///
    /// # Errors
    /// A file descriptor cannot be created.
    pub fn new(
        plan: &Plan,
        map: &NodeMap,
        network: &Network,
        seed: u64,
    ) -> Result<Calls, HostError> {
        let mut calls = Calls {
            network: network.clone(),
            recorder: None,
            wakeup: None,
        };
        if plan.observes_calls() {
            let wakeup = EventFd::from_flags(EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK)
                .map_err(|error| HostError::Other(format!("cannot observe calls: {error}")))?;
            let observer = Observer {
                recorder: Arc::new(Mutex::new(Recorder::new(map, seed))),
                wakeup: Arc::new(wakeup),
            };
            calls.recorder = Some(Arc::clone(&observer.recorder));
            calls.wakeup = Some(Arc::clone(&observer.wakeup));
            observe_segments(network, Box::new(observer));
        }
        let clients = schedule::clients(plan);
        for host in clients
            .iter()
            .map(String::as_str)
            .chain([READER, &map.probe])
        {
            calls.set_origin(host, CallOrigin::Client, None);
        }
        for host in [OBSERVER, PROBER, OPERATOR] {
            calls.set_origin(host, CallOrigin::Check, None);
        }
        for host in host_names(plan) {
            calls.set_origin(&host, CallOrigin::Load, None);
        }
        Ok(calls)
    }

    /// Sets the origin of the connections that a host opens from now on. With the PID of the host's init, each connection's process
    /// is looked up, and its mark takes precedence.
    pub fn set_origin(&self, host: &str, origin: CallOrigin, init_pid: Option<u32>) {
        if let Some(recorder) = &self.recorder {
            lock(recorder)
                .origins
                .insert(host.to_owned(), (origin, init_pid));
        }
    }

    /// What the calls of a client's write say against its success. Call it once for each operation, after its command has ended.
    pub fn take_doubt(&self, client: &str, id: u64) -> Option<WriteDoubt> {
        self.with_recorder(|recorder| recorder.take_write(client, id))??
            .doubt()
    }

    /// Forgets the calls that have ended so far.
    pub fn clear_log(&self) {
        self.with_recorder(Recorder::clear_log);
    }

    /// Sets the plan's time zero on the monotonic clock. The log gives earlier times as zero.
    pub fn set_time_zero(&self, at: Duration) {
        self.with_recorder(|recorder| recorder.time_zero_us = micros(at));
    }

    /// The calls so far, with those that wait at `now_us` as unanswered. `None` if calls are not observed.
    pub fn log(&self, now_us: u64) -> Option<CallLog> {
        let mut log = self.with_recorder(|recorder| recorder.snapshot(now_us))?;
        log.batches.sort_by_key(|batch| batch.first_end_us);
        Some(log)
    }

    /// Cheap enough to be polled. `None` if calls are not observed.
    pub fn load_totals(&self) -> Option<LoadTotals> {
        let recorder = self.recorder.as_ref()?;
        if paxosctl_sim::guest::has_copies() {
            catch_up(&self.network);
        }
        Some(lock(recorder).load_totals)
    }

    /// Gives access to the recorder once it has seen all that the hosts have sent. The switch waits meanwhile.
    fn with_recorder<R>(&self, access: impl FnOnce(&mut Recorder) -> R) -> Option<R> {
        let recorder = self.recorder.as_ref()?;
        catch_up(&self.network);
        Some(access(&mut lock(recorder)))
    }
}
