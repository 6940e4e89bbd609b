//! The public handle to a virtual network and its switch thread.

use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;
use std::{fmt, io};

use nix::sys::eventfd::{EfdFlags, EventFd};
use nix::time::{ClockId, clock_gettime};
use nix::unistd::gettid;
use paxosctl_faults::link::{LinkHits, LinkRules, LinkRulesError, Rule};
use paxosctl_text::sanitize;

use super::dns::{Directory, LookupHits};
use super::link::{LinkTraffic, OtherPortTraffic};
use super::observer::SegmentObserver;
use super::switch::{Job, Switch};
use crate::error::HostError;
use crate::sandbox::reexec;
use crate::time_slice::request_short_slice;

/// A virtual network that connects hosts and nothing else: no packet leaves it. Clones are handles to the same network,
/// which shuts down with the last of them.
#[derive(Debug, Clone)]
pub struct Network {
    threads: Arc<Threads>,
}

/// Reason that [`Network::set_links_checked`] rejected a table.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LinksError {
    /// A rule is invalid in any network.
    #[error(transparent)]
    Table(#[from] LinkRulesError),
    /// A rule names a host that was never started in this network.
    #[error("rule `{}` names the unknown host `{}`; the hosts are [{}]", sanitize(rule), sanitize(host), sanitize(&known.join(", ")))]
    #[non_exhaustive]
    UnknownHost {
        /// The id of the rule.
        rule: String,
        /// The name in the rule.
        host: String,
        /// The names of the hosts that were started.
        known: Vec<String>,
    },
}

struct Threads {
    /// `None` during shutdown.
    jobs: Option<Sender<Job>>,
    wakeup: Arc<EventFd>,
    switch: Option<JoinHandle<()>>,
    switch_id: Arc<OnceLock<u32>>,
    spawns: Sender<SpawnRequest>,
    has_directory: AtomicBool,
}

/// A process to spawn on the thread that outlives all hosts: `PR_SET_PDEATHSIG` fires when the spawning *thread* exits.
struct SpawnRequest {
    command: Command,
    started: Sender<io::Result<Child>>,
}

impl Network {
    /// Starts a network without hosts. All random choices on its links derive from the seed.
    ///
    /// # Errors
    /// A thread or file descriptor cannot be created.
    pub fn start(seed: u64) -> Result<Network, HostError> {
        let to_error =
            |error: io::Error| HostError::Other(format!("cannot start a network: {error}"));
        let flags = EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK;
        let wakeup = EventFd::from_flags(flags).map_err(|error| to_error(error.into()))?;
        let wakeup = Arc::new(wakeup);
        let switch = Switch::new(seed, &wakeup).map_err(|error| to_error(error.into()))?;
        let (jobs, to_do) = channel();
        let switch_wakeup = Arc::clone(&wakeup);
        let switch_id = Arc::new(OnceLock::new());
        let id = Arc::clone(&switch_id);
        let switch = Builder::new()
            .name("switch".into())
            .spawn(move || {
                id.get_or_init(|| gettid().as_raw().unsigned_abs());
                request_short_slice();
                switch.run(&switch_wakeup, &to_do);
            })
            .map_err(to_error)?;
        let (spawns, spawn_requests) = channel::<SpawnRequest>();
        let mut threads = Threads {
            jobs: Some(jobs),
            wakeup,
            switch: Some(switch),
            switch_id,
            spawns,
            has_directory: AtomicBool::new(false),
        };
        let spawner = Builder::new().name("hosts".into()).spawn(move || {
            for mut request in spawn_requests {
                let _ = request.started.send(request.command.spawn());
            }
        });
        if let Err(error) = spawner {
            threads.shutdown();
            return Err(to_error(error));
        }
        Ok(Network {
            threads: Arc::new(threads),
        })
    }

    /// The kernel's id of the thread that forwards all packets, once it runs.
    pub fn thread_id(&self) -> Option<u32> {
        self.threads.switch_id.get().copied()
    }

    /// Activates fault rules for every packet that is read after this returns. Rules name hosts, or `*` for any, and no
    /// message kinds. Each applies on its own side: as a packet leaves its sender, or as it arrives after all delays.
    /// [`Rule::with_ports`] limits a rule to some ports.
    ///
    /// A rule may name a host that starts later, so a misspelled name is accepted and affects nothing.
    /// [`Network::set_links_checked`] rejects it.
    ///
    /// # Errors
    /// The first invalid rule. The previous table stays active.
    pub fn set_links(&self, table: LinkRules) -> Result<(), LinkRulesError> {
        table.check()?;
        let with_kinds = |(_, rule): &(usize, &Rule)| !rule.kinds.is_empty();
        if let Some((at, rule)) = (1..).zip(&table.rules).find(with_kinds) {
            let id = rule.id.clone();
            return Err(LinkRulesError::Kinds { at, id });
        }
        self.with_switch(move |switch| switch.load(table));
        Ok(())
    }

    /// [`Network::set_links`] for rules whose hosts have all been started. A host that has since exited still counts.
    ///
    /// # Errors
    /// A rule names an unknown host, or is invalid; the previous table stays active.
    pub fn set_links_checked(&self, table: LinkRules) -> Result<(), LinksError> {
        table.check()?;
        let known = self.with_switch(|switch| switch.names());
        for rule in &table.rules {
            let mut ends = [&rule.from, &rule.to].into_iter();
            if let Some(host) = ends.find(|name| *name != "*" && !known.contains(name)) {
                return Err(LinksError::UnknownHost {
                    rule: rule.id.clone(),
                    host: host.clone(),
                    known,
                });
            }
        }
        Ok(self.set_links(table)?)
    }

    /// Hit counts by rule and directed link, since the rule's ID became active. Rules that ended since the last call
    /// are reported one last time.
    pub fn hits(&self) -> Vec<LinkHits> {
        self.with_switch(Switch::hits)
    }

    /// The traffic that rules with ports did not select, since the last call or the last change of the rules.
    pub fn take_other_ports(&self) -> Vec<OtherPortTraffic> {
        self.with_switch(Switch::take_other_ports)
    }

    /// Traffic on each directed link since the network started.
    pub fn traffic(&self) -> Vec<LinkTraffic> {
        self.with_switch(|switch| switch.traffic())
    }

    /// CPU time that the switch has used so far.
    pub fn cpu(&self) -> Duration {
        let own = || clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID);
        self.with_switch(move |_| own().map_or(Duration::ZERO, Duration::from))
    }

    pub(crate) fn has_directory(&self) -> bool {
        self.threads.has_directory.load(Ordering::Relaxed)
    }

    /// Runs a closure on the switch thread, between two packets, and returns its result.
    pub(crate) fn with_switch<R: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Switch) -> R + Send + 'static,
    ) -> R {
        let (result_tx, result_rx) = channel();
        let job = Box::new(move |switch: &mut Switch| {
            let _ = result_tx.send(job(switch));
        });
        let jobs = self.threads.jobs.as_ref();
        let given = jobs.is_some_and(|jobs| jobs.send(job).is_ok());
        assert!(given, "a switch lives as long as a handle to it");
        let _ = self.threads.wakeup.write(1);
        result_rx.recv().expect("a switch does every job")
    }

    /// Re-executes this program in a hidden [`reexec`]. The child dies with this process and inherits only `socket`, as
    /// its stdin. The arguments also identify it in `ps`.
    pub(crate) fn spawn(&self, role: &str, args: &[&str], socket: OwnedFd) -> io::Result<Child> {
        let mut command = reexec::command(role)?;
        command
            .args(args)
            .current_dir("/")
            // Keep Ctrl-C from reaching hosts: we shut them down ourselves.
            .process_group(0)
            .stdin(socket)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let (started, result) = channel();
        let gone = || io::Error::other("the thread that starts hosts ended");
        let request = SpawnRequest { command, started };
        (self.threads.spawns.send(request)).map_err(|_| gone())?;
        result.recv().map_err(|_| gone())?
    }
}

/// Replaces the names of a network. The hosts that start after the first call look each other up through the name server.
pub fn set_directory(network: &Network, directory: Directory) {
    network.threads.has_directory.store(true, Ordering::Relaxed);
    network.with_switch(|switch| switch.directory = Some(directory));
}

/// The wrong answers since the last call.
pub fn take_lookup_hits(network: &Network) -> LookupHits {
    network.with_switch(|switch| std::mem::take(&mut switch.lookup_hits))
}

/// The address with which a host has last started.
pub fn address_of(network: &Network, host: &str) -> Option<Ipv4Addr> {
    let host = host.to_owned();
    network.with_switch(move |switch| switch.address_of(&host))
}

/// Makes all hosts but the `spared` ones find out which connections a host has lost with its power, once it has started again.
pub fn probe_half_open(network: &Network, host: &str, spared: Vec<String>) {
    let host = host.to_owned();
    network.with_switch(move |switch| switch.probe_half_open(&host, &spared));
}

/// Makes the switch note the data that these hosts exchange with others, for [`take_payload`].
pub fn observe_payload(network: &Network, hosts: Vec<String>) {
    network.with_switch(move |switch| switch.observe_payload(&hosts));
}

/// Whether the observed hosts have sent, and whether they have received, TCP or UDP data since the last call.
pub fn take_payload(network: &Network) -> (bool, bool) {
    network.with_switch(|switch| std::mem::take(&mut switch.payload))
}

/// Shows the TCP segments of a network to `observer`. No host may have started yet.
pub fn observe_segments(network: &Network, observer: Box<dyn SegmentObserver>) {
    network.with_switch(|switch| switch.observer = Some(observer));
}

/// Runs a closure that changes the observer. The observer has been shown all that the hosts have sent before, and is woken after.
pub fn control_observer<R: Send + 'static>(
    network: &Network,
    change: impl FnOnce() -> R + Send + 'static,
) -> R {
    network.with_switch(|switch| switch.control_observer(change))
}

/// Returns when the observer has been shown all that the hosts have sent so far.
pub fn catch_up(network: &Network) {
    network.with_switch(Switch::catch_up);
}

impl Threads {
    fn shutdown(&mut self) {
        self.jobs = None;
        let _ = self.wakeup.write(1);
        if let Some(switch) = self.switch.take() {
            let _ = switch.join();
        }
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.shutdown();
    }
}

impl fmt::Debug for Threads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Threads")
    }
}
