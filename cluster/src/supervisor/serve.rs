//! The supervisor's loop: one thread owns the cluster, and never waits for a node.

use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use paxosctl_engine::under_test::{JobId, Observation};

use super::faults::FaultOwner;
use super::listener::{Requests, Responder, accept_loop};
use super::log;
use super::registration::Registration;
use super::rpc::{ClusterStatus, Request, Response};
use super::socket;
use super::system::SupervisedSystem;
use crate::backend::external::ReadinessCheck;
use crate::clock::monotonic;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::process::{Identity, file_limit, lock_dir};
use crate::state::{Clusters, RecordHeader};

const LOG_FILE: &str = "keeper.log";
/// Interval for polling the cluster while no request is in progress.
const IDLE_INTERVAL: Duration = Duration::from_millis(100);
/// Bounds of that interval while a request is in progress. It grows with the time since the latest request or timer.
const MIN_BUSY_INTERVAL: Duration = Duration::from_millis(1);
const MAX_BUSY_INTERVAL: Duration = Duration::from_millis(20);

/// A cluster that has become ready, and is to be supervised.
pub struct Supervised {
    pub system: SupervisedSystem,
    pub header: RecordHeader,
    pub clusters: Clusters,
    /// The process with which the cluster ends.
    pub owner: Option<Identity>,
    /// Callback for every observation. It must not block.
    pub on_observation: fn(&Observation),
}

impl Supervised {
    /// A cluster without an owner, whose events are not shown.
    pub fn new(system: SupervisedSystem, header: RecordHeader, clusters: &Clusters) -> Supervised {
        Supervised {
            system,
            header,
            clusters: clusters.clone(),
            owner: None,
            on_observation: |_| {},
        }
    }
}

/// Handle to the thread that owns the cluster.
#[derive(Debug)]
pub struct Supervisor {
    /// Log file for the supervisor's output once it is detached.
    pub(super) log: PathBuf,
    thread: JoinHandle<()>,
    requests: Requests,
    /// Closed when the thread exits.
    alive: Receiver<()>,
}

impl Supervisor {
    /// Starts serving, so that other commands find the cluster. The caller holds the cluster's lock.
    ///
    /// # Errors
    /// A file cannot be written, or a thread cannot be started. The cluster was stopped.
    pub fn start(supervised: Supervised) -> Result<Supervisor, Failure> {
        let (name, clusters) = (supervised.header.name.clone(), supervised.clusters.clone());
        // Remove the state file, which would name a supervisor that does not exist.
        Supervisor::begin(supervised).inspect_err(|_| drop(clusters.remove(&name)))
    }

    fn begin(mut supervised: Supervised) -> Result<Supervisor, Failure> {
        // Every command that waits for a timer has a connection.
        file_limit::raise();
        let dir = supervised.clusters.cluster_dir(&supervised.header.name);
        let failed = |error| Failure::file("create a socket in", &dir, error);
        let listener = socket::listen(&dir).map_err(failed)?;
        let (clusters, name) = (&supervised.clusters, &supervised.header.name);
        let registration = Registration::new(clusters, name).map_err(failed)?;
        let lock = lock_dir(&dir).map_err(|error| Failure::file("lock", &dir, error))?;
        supervised
            .clusters
            .begin_fault_records(&supervised.header)?;
        supervised.system.save_state(&supervised.clusters)?;
        let is_of_run = (clusters.any(name)?).is_some_and(|cluster| cluster.is_of_run());
        let (requests, incoming) = channel();
        let failed = |error| Failure::Cluster(format!("cannot start a thread: {error}"));
        let sender = requests.clone();
        Builder::new()
            .name("listener".into())
            .spawn(move || accept_loop(&listener, &sender))
            .map_err(failed)?;
        let (alive_sender, alive) = channel();
        let thread = Builder::new().name("supervisor".into()).spawn(move || {
            let _held: (_, Sender<()>) = (lock, alive_sender);
            let mut state = SupervisorState {
                faults: FaultOwner::new(supervised.clusters.clone(), &supervised.header),
                supervised,
                registration,
                is_of_run,
                probes: Vec::new(),
                waits: Vec::new(),
                active_at: monotonic(),
            };
            let responder = state.serve(&incoming);
            state.shut_down();
            responder.send(Response::Stopped);
        });
        Ok(Supervisor {
            log: dir.join(LOG_FILE),
            thread: thread.map_err(failed)?,
            requests,
            alive,
        })
    }

    /// Returns when the cluster has stopped: another command stopped it, its owner exited, its state was deleted, or we
    /// were interrupted and stop it here. The process must then exit, which ends any remaining nodes.
    ///
    /// # Errors
    /// The supervisor failed. The cluster ended with it.
    pub fn wait(self, interrupt: &Interrupt) -> Result<(), Failure> {
        while self.alive.recv_timeout(IDLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            if interrupt.is_set() {
                let _ = self.requests.send((Request::Stop, Responder::none()));
                break;
            }
        }
        let ended = self.thread.join();
        ended.map_err(|_| {
            Failure::Cluster("the supervisor failed, which stopped all its nodes".into())
        })
    }
}

/// State of the supervisor's thread.
struct SupervisorState {
    supervised: Supervised,
    registration: Registration,
    /// Whether the nodes' data is in a run's directory instead of the cluster's.
    is_of_run: bool,
    faults: FaultOwner,
    /// The probes that locate a server.
    probes: Vec<(JobId, Responder)>,
    /// The requests that wait for readiness, with their deadlines.
    waits: Vec<(ReadinessCheck, Duration, Responder)>,
    /// Time of the latest request or timer.
    active_at: Duration,
}

impl SupervisorState {
    /// Handles requests until the cluster is to stop, and returns the responder of the request to stop it.
    fn serve(&mut self, incoming: &Receiver<(Request, Responder)>) -> Responder {
        while self.supervised.owner.is_none_or(Identity::is_alive) {
            let timeout = self.poll_interval();
            let timeout = self.supervised.system.serve_dashboard(timeout);
            let received = incoming.recv_timeout(timeout).ok();
            if self.registration.is_lost() {
                log("the cluster's state was deleted");
                return Responder::none();
            }
            // A request sees everything that happened before it.
            self.advance();
            match received {
                Some((Request::Stop, responder)) => return responder,
                Some((request, responder)) => {
                    self.handle(request, responder);
                    self.active_at = monotonic();
                }
                None => {}
            }
        }
        log("the cluster's owner has exited");
        Responder::none()
    }

    fn poll_interval(&mut self) -> Duration {
        let now = monotonic();
        let is_busy = self.faults.is_busy() || !self.probes.is_empty() || !self.waits.is_empty();
        let interval = if is_busy {
            (now.saturating_sub(self.active_at) / 16).clamp(MIN_BUSY_INTERVAL, MAX_BUSY_INTERVAL)
        } else {
            IDLE_INTERVAL
        };
        match self.faults.next_timer() {
            Some(due) if due <= now + interval => {
                self.active_at = due;
                due.saturating_sub(now)
            }
            _ => interval,
        }
    }

    /// Collects observations, and takes all requests as far as they go without waiting.
    fn advance(&mut self) {
        let system = &mut self.supervised.system;
        let now = system.backend().now();
        for observation in paxosctl_engine::under_test::observe(system.backend(), now) {
            (self.supervised.on_observation)(&observation);
            self.faults.observe(system, &observation);
            system.observe(observation);
        }
        self.faults.advance(system);
        if let Some((publisher, backend)) = system.publisher() {
            publisher.poll(backend);
        }
        self.probes.retain(|(job, responder)| {
            let server = system
                .backend()
                .probes()
                .and_then(|probes| probes.poll_probe(*job));
            server
                .map(|server| responder.send(Response::Located(server)))
                .is_none()
        });
        self.waits.retain_mut(|(check, deadline, responder)| {
            let view = system.view();
            let mut missing = self.faults.unfinished(&view);
            if missing.is_empty() {
                missing = system.unready(check, &view);
            }
            let is_over = missing.is_empty() || monotonic() >= *deadline;
            if is_over {
                system.sync_published_ports();
                responder.send(Response::Missing(missing));
            }
            !is_over
        });
    }

    fn handle(&mut self, request: Request, responder: Responder) {
        let system = &mut self.supervised.system;
        let refuse = |reason: String| Response::Refused(Failure::Cluster(reason));
        match (request, system) {
            (Request::Status, system) => {
                responder.send(Response::Status(Box::new(ClusterStatus {
                    faults: self.faults.in_force(),
                    ..system.status()
                })));
            }
            (Request::Inject(fault), system) => self.faults.inject(system, *fault, responder),
            (Request::Heal(scope), system) => self.faults.heal(system, &scope, responder),
            (Request::Resume { description, nodes }, system) => {
                self.faults.resume(system, description, nodes, &responder);
            }
            (Request::AwaitReady { timeout }, _) => {
                let deadline = monotonic().saturating_add(timeout);
                (self.waits).push((ReadinessCheck::default(), deadline, responder));
            }
            (Request::Locate(query), system) => match system.backend().probes() {
                Some(probes) => self
                    .probes
                    .push((probes.begin_probe(query.as_ref()), responder)),
                None => {
                    let reason = query.map(|query| query.unknown()).unwrap_or_default();
                    responder.send(Response::Located(Err(reason)));
                }
            },
            (Request::Watch { since, client }, SupervisedSystem::External(external)) => {
                let data = external.dashboard_data(since, client);
                responder.send(data.map_or_else(refuse, |data| Response::Dashboard(data.into())));
            }
            (Request::Enter { node }, SupervisedSystem::External(external)) => {
                let entry = external.enter_info(&node);
                responder.send(entry.map_or_else(refuse, |entry| Response::Entry(entry.into())));
            }
            (Request::Watch { .. } | Request::Enter { .. }, SupervisedSystem::Chat(_)) => {
                responder.send(refuse("the chat does not support this request".into()));
            }
            (Request::Stop, _) => unreachable!("it ends the loop"),
        }
    }

    /// Stops the cluster, and removes its state file once nothing of it is left.
    fn shut_down(mut self) {
        if self.registration.is_lost() {
            // The directory may belong to a new cluster by now, and a backend cleans up its files by path. The nodes
            // die with this process instead.
            if !self.is_of_run {
                std::mem::forget(self.supervised.system);
            }
            return;
        }
        self.faults.abandon(&mut self.supervised.system);
        drop((self.waits, self.supervised.system));
        let _ = (self.supervised.clusters).remove(&self.supervised.header.name);
    }
}
