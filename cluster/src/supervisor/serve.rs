//! The supervisor's server: one thread owns the cluster and handles requests in order.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::{self, Builder, JoinHandle};
use std::time::Duration;

use paxosctl_engine::under_test::{Action, Backend, Effect, NodeChange, Observation};

use super::dashboard_feed::DashboardFeed;
use super::publish::Publisher;
use super::rpc::{ClusterStatus, Request, Response};
use super::socket;
use crate::program::backend::external::ExternalBackend;
use crate::program::exit::Failure;
use crate::program::interrupt::Interrupt;
use crate::program::process::lock_dir;
use crate::program::state::{ActiveFaults, Clusters, SupervisedCluster};
use crate::program::sync_util::lock;

const LOG_FILE: &str = "keeper.log";
/// Interval for polling the cluster while no request arrives.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time for which a command waits for the servers that it started. Without a quorum, some never become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which a status request gets the cached status if the supervisor is busy.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum length of a request line, in bytes.
const MAX_LINE_BYTES: u64 = 16 << 20;

/// A supervised cluster, and the state file through which other commands find it.
pub struct Supervised {
    pub cluster: ExternalBackend,
    pub publisher: Option<Publisher>,
    pub state: SupervisedCluster,
    pub clusters: Clusters,
    /// Callback for every observation.
    pub on_observation: Box<dyn FnMut(&Observation) + Send>,
}

/// Handle to the thread that owns the cluster.
#[derive(Debug)]
pub struct Supervisor {
    /// Log file for the supervisor's output once it is detached.
    pub(super) log: PathBuf,
    thread: JoinHandle<()>,
    jobs: Sender<Job>,
    /// Closed when the thread exits.
    alive: Receiver<()>,
}

/// A request and the channel for its response.
#[derive(Debug)]
struct Job {
    request: Request,
    reply_to: Sender<Response>,
}

impl Supervisor {
    /// Starts serving, so that other commands find the cluster. The caller holds the cluster's lock.
    ///
    /// # Errors
    /// A file cannot be written, or a thread cannot be started. The cluster was stopped.
    pub fn start(supervised: Supervised) -> Result<Supervisor, Failure> {
        let (name, clusters) = (supervised.state.name.clone(), supervised.clusters.clone());
        let started = Supervisor::begin(supervised);
        if started.is_err() {
            // Remove the state file, which would name a supervisor that does not exist.
            let _ = clusters.remove_supervised(&name);
        }
        started
    }

    fn begin(supervised: Supervised) -> Result<Supervisor, Failure> {
        let dir = supervised.clusters.cluster_dir(&supervised.state.name);
        let failed = |error| Failure::file("create a socket in", &dir, error);
        let listener = socket::listen(&dir).map_err(failed)?;
        supervised.clusters.write_supervised(&supervised.state)?;
        let file = supervised.clusters.supervised_file(&supervised.state.name);
        let lock = lock_dir(&file).map_err(|error| Failure::file("lock", &file, error))?;
        let (jobs, to_do) = channel();
        let last_status = Arc::new(Mutex::new(ClusterStatus::default()));
        let failed = |error| Failure::Cluster(format!("cannot start a thread: {error}"));
        let (asking, last) = (jobs.clone(), Arc::clone(&last_status));
        Builder::new()
            .name("door".into())
            .spawn(move || accept_loop(&listener, &asking, &last))
            .map_err(failed)?;
        let (alive_sender, alive) = channel();
        let thread = Builder::new().name("keeper".into()).spawn(move || {
            let _held: (_, Sender<()>) = (lock, alive_sender);
            let mut supervisor = SupervisorState {
                supervised,
                in_force: ActiveFaults::default(),
                hits: BTreeMap::new(),
                feed: DashboardFeed::new(),
                last_status,
            };
            let reply_to = supervisor.serve(&to_do);
            supervisor.shut_down();
            if let Some(reply_to) = reply_to {
                let _ = reply_to.send(Response::Ended);
            }
        });
        let thread = thread.map_err(failed)?;
        Ok(Supervisor {
            log: dir.join(LOG_FILE),
            thread,
            jobs,
            alive,
        })
    }

    /// Returns when the cluster has stopped: another command stopped it, or we were interrupted and stop it here.
    ///
    /// # Errors
    /// The supervisor failed. The cluster ended with it.
    pub fn wait(self, interrupt: &Interrupt) -> Result<(), Failure> {
        while self.alive.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            if interrupt.is_set() {
                let (reply_to, _) = channel();
                let request = Request::End;
                let _ = self.jobs.send(Job { request, reply_to });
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
    in_force: ActiveFaults,
    hits: BTreeMap<String, u64>,
    feed: DashboardFeed,
    last_status: Arc<Mutex<ClusterStatus>>,
}

impl SupervisorState {
    /// Handles requests until one asks to stop the cluster, and returns that request's response channel.
    fn serve(&mut self, jobs: &Receiver<Job>) -> Option<Sender<Response>> {
        loop {
            match jobs.recv_timeout(self.feed.wait(&mut self.supervised.cluster, POLL_INTERVAL)) {
                Ok(job) if job.request == Request::End => return Some(job.reply_to),
                Ok(job) => {
                    let response = self.handle(job.request);
                    // The requester may be gone.
                    let _ = job.reply_to.send(response);
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
            self.refresh();
        }
    }

    /// Collects observations and updates the cached status.
    fn refresh(&mut self) {
        let cluster = &mut self.supervised.cluster;
        for observation in cluster.poll(cluster.now()) {
            if let Observation::Hits(hits) = &observation {
                let packets: u64 = hits.links.iter().map(|(_, packets)| packets).sum();
                *self.hits.entry(hits.rule.clone()).or_default() += packets;
            }
            (self.supervised.on_observation)(&observation);
            self.feed.observe(observation);
        }
        let status = self.supervised.cluster.status();
        let down = status.servers.iter().filter(|server| !server.is_up());
        self.in_force.track_crashes(down.map(|server| &server.name));
        let last_status = ClusterStatus {
            status,
            nodes: self.supervised.cluster.node_summaries(),
            role_leaders: self.supervised.cluster.role_leaders(),
            in_force: self.in_force.clone(),
            hits: self.hits.clone(),
            is_busy: false,
            published: (self.supervised.publisher.iter())
                .flat_map(|publisher| publisher.mappings.clone())
                .collect(),
        };
        *lock(&self.last_status) = last_status;
    }

    fn handle(&mut self, request: Request) -> Response {
        match request {
            Request::Look => {
                self.refresh();
                let last_status = lock(&self.last_status);
                Response::Seen(Box::new(last_status.clone()))
            }
            Request::Watch { since, client } => {
                match self.feed.poll(&mut self.supervised.cluster, since, client) {
                    Ok(sight) => Response::Sight(Box::new(sight)),
                    Err(error) => Response::Refused(error.to_string()),
                }
            }
            Request::Ahead => Response::Ahead(self.supervised.cluster.ahead()),
            Request::Locate(query) => Response::Located(self.supervised.cluster.locate(&query)),
            Request::Act { action, in_force } => {
                // Attribute the hits so far to the outgoing rules.
                self.refresh();
                let before = std::mem::replace(&mut self.in_force, in_force);
                let cluster = &mut self.supervised.cluster;
                let applied = match action {
                    Action::Machine { .. } => {
                        cluster.set_server_rules(&self.in_force.server_rules())
                    }
                    _ => cluster.apply(&action),
                };
                match applied {
                    Ok(effect) => {
                        self.in_force.track_down_nodes(&effect.changes);
                        self.record_hosts();
                        // Refresh now, so that others see the new status during the wait.
                        self.refresh();
                        let late = self.await_started(&effect);
                        Response::Done { effect, late }
                    }
                    Err(error) => {
                        if matches!(action, Action::Links { .. } | Action::Machine { .. }) {
                            self.in_force = before;
                        }
                        Response::Refused(error.to_string())
                    }
                }
            }
            Request::Note(in_force) => {
                self.in_force = in_force;
                Response::Noted
            }
            Request::Enter { node } => match self.supervised.cluster.enter_info(&node) {
                Ok(Some(way)) => Response::Way(Box::new(way)),
                Ok(None) => {
                    let nodes = self.supervised.cluster.node_summaries();
                    let names: Vec<String> = nodes.into_iter().map(|one| one.name).collect();
                    let names = names.join(", ");
                    Response::Refused(format!("unknown node `{node}`; the nodes are {names}"))
                }
                Err(error) => Response::Refused(error),
            },
            Request::End => Response::Ended,
        }
    }

    /// Updates the state file if a restarted server got a new host.
    fn record_hosts(&mut self) {
        let Supervised {
            cluster,
            state,
            clusters,
            ..
        } = &mut self.supervised;
        let hosts = cluster.init_processes();
        if hosts != state.hosts {
            state.hosts = hosts;
            // `down` waits for the supervisor's response, and needs the file only if the supervisor is killed.
            let _ = clusters.write_supervised(state);
        }
    }

    /// Waits for started servers to become ready, and returns those that need longer.
    fn await_started(&mut self, effect: &Effect) -> Vec<(String, String)> {
        let started = effect.changes.iter().filter_map(|change| match change {
            NodeChange::Started { node, .. } => Some(node.clone()),
            _ => None,
        });
        let started: Vec<String> = started.collect();
        match started.is_empty() {
            true => Vec::new(),
            false => self.supervised.cluster.await_ready(&started, READY_TIMEOUT),
        }
    }

    /// Stops the cluster, and removes its state files once nothing of it is left.
    fn shut_down(self) {
        let Supervised {
            cluster,
            state,
            clusters,
            publisher,
            ..
        } = self.supervised;
        drop((publisher, cluster));
        let _ = clusters.remove_supervised(&state.name);
    }
}

/// Accepts connections and serves each on its own thread. Only our own user is served.
fn accept_loop(
    listener: &UnixListener,
    jobs: &Sender<Job>,
    last_status: &Arc<Mutex<ClusterStatus>>,
) {
    loop {
        let Ok((stream, _)) = listener.accept() else {
            // Probably out of file descriptors: retry later.
            thread::sleep(POLL_INTERVAL);
            continue;
        };
        let (jobs, last_status) = (jobs.clone(), Arc::clone(last_status));
        let talk = move || drop(serve_connection(&stream, &jobs, &last_status));
        // If no thread can be spawned, the peer sees the connection closed.
        let _ = Builder::new().name("command".into()).spawn(talk);
    }
}

fn serve_connection(
    stream: &UnixStream,
    jobs: &Sender<Job>,
    last_status: &Mutex<ClusterStatus>,
) -> std::io::Result<()> {
    let send = |reply: &Response| {
        let mut line = serde_json::to_vec(reply).expect("an answer is JSON");
        line.push(b'\n');
        let mut out = stream;
        out.write_all(&line)
    };
    if !socket::is_same_user(stream) {
        return send(&Response::Refused(
            "the cluster belongs to another user".into(),
        ));
    }
    let mut lines = BufReader::new(stream);
    loop {
        let mut line = Vec::new();
        if (&mut lines)
            .take(MAX_LINE_BYTES)
            .read_until(b'\n', &mut line)?
            == 0
        {
            return Ok(());
        }
        let request: Request = match serde_json::from_slice(&line) {
            Ok(request) => request,
            Err(error) => {
                let reason =
                    format!("the cluster's supervisor runs another version of paxosctl ({error})");
                return send(&Response::Refused(reason));
            }
        };
        let is_status = request == Request::Look;
        let (reply, reply_rx) = channel();
        if jobs
            .send(Job {
                request,
                reply_to: reply,
            })
            .is_err()
        {
            return Ok(());
        }
        let reply = match is_status {
            true => reply_rx
                .recv_timeout(STATUS_TIMEOUT)
                .or_else(|error| match error {
                    RecvTimeoutError::Timeout => {
                        let mut last_status = lock(last_status).clone();
                        last_status.is_busy = true;
                        Ok(Response::Seen(Box::new(last_status)))
                    }
                    RecvTimeoutError::Disconnected => Err(()),
                }),
            false => reply_rx.recv().map_err(|_| ()),
        };
        match reply {
            Ok(reply) => send(&reply)?,
            // The cluster stopped meanwhile.
            Err(()) => return Ok(()),
        }
    }
}
