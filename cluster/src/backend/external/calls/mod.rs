//! Observes the calls between the hosts, on the switch's thread.
//!
//! The observation begins before any host starts, because a connection can be decoded only from its first byte.

mod batches;
mod kinds;
mod owners;
mod recorder;
mod writes;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{CallLog, CallOrigin};
use paxosctl_engine::schedule;
use paxosctl_hosts::Network;
use paxosctl_hosts::internal::{catch_up, observe_segments};

use super::node_map::{NodeMap, OBSERVER, OPERATOR, PROBER, READER, host_names};
use crate::sync_util::lock;
pub use recorder::LoadTotals;
use recorder::{Observer, Recorder};
use writes::WriteDoubt;

#[derive(Debug, Clone)]
pub struct Calls {
    network: Network,
    /// `None` if calls are not observed.
    recorder: Option<Arc<Mutex<Recorder>>>,
}

impl Calls {
    /// Begins to observe a network that has no hosts yet, if the plan needs its calls.
    pub fn new(plan: &Plan, map: &NodeMap, network: &Network) -> Calls {
        let recorder = plan.observes_calls().then(Arc::<Mutex<Recorder>>::default);
        if let Some(recorder) = &recorder {
            observe_segments(network, Box::new(Observer(Arc::clone(recorder))));
        }
        let calls = Calls {
            network: network.clone(),
            recorder,
        };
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
        calls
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
