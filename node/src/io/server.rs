//! The server process: connects the [`Server`] state machine to its sockets and its WAL.

mod dial;
mod restart_loop;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;

use super::admission::{ConnAdmission, ListenerIdentity};
use super::disk::{self, WalWrite, WriteAck, WriteQueue};
use super::link_filter::LinkFilter;
use super::net::{self, Connection, ReadOptions};
use super::outbox::{FrameCache, Outbox};
use super::process::{self, ControlSignal, ControlSignals};
use super::queue_budget::QueueBudget;
use super::reporter::Reporter;
use super::serve_conn::{ConnContext, ConnEvent, serve_conn};
use super::{AddressTable, NodeError, ServerConfig, links, peer_addresses};
use crate::event::Event;
use crate::ids::{ConnId, ServerId};
use crate::net_faults::{MessageKind, NodeLinks};
use crate::server::{Output, Registration, Server, ServerInit};
use crate::wal::LogError;
use crate::wire::frame;
use crate::wire::{
    BalancerMessage, BalancerResponse, ClientMessage, Hello, PeerMessage, Role, ServerMessage,
};
use dial::Peers;
use restart_loop::Startup;
pub use restart_loop::run_server;

/// Capacity of the state machine's input channel. A full channel applies backpressure to the connections.
const INPUT_CAPACITY: usize = 8192;

/// Maximum number of further inputs handled before their effects are executed together.
const MAX_INPUT_BATCH: usize = 512;

/// A client that sent a request this recently may send more, so the server does not block on an inline write.
const CLIENT_ACTIVE_WINDOW: Duration = Duration::from_millis(10);

/// Send queue budget per client, and in total.
const CLIENT_QUEUE_BYTES: usize = 8 << 20;
const TOTAL_CLIENT_QUEUE_BYTES: usize = 128 << 20;

/// Idle client connections are closed after this time. Clients ping much more often.
const CLIENT_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Input to the state machine.
enum Input {
    Peer {
        from: ServerId,
        incarnation: u64,
        message: PeerMessage,
    },
    Client {
        conn: ConnId,
        event: ConnEvent<ServerMessage, ClientMessage>,
    },
    Balancer(BalancerResponse),
    /// The outbound connection to the peer is established.
    PeerConnected(ServerId),
    /// The inbound connection from the peer closed.
    PeerDisconnected(ServerId),
    BalancerConnected,
    Written(WriteAck),
    Fatal(String),
    /// The scrubber found corruption in a part of the WAL that recovery skipped.
    Damaged(LogError),
}

/// State shared by the tasks of a server.
#[derive(Clone)]
struct Shared {
    config: Arc<ServerConfig>,
    incarnation: u64,
    filter: LinkFilter,
    reporter: Reporter,
    inputs: mpsc::Sender<Input>,
    admission: ConnAdmission,
    client_budget: QueueBudget,
}

/// Runs a server from recovery to shutdown. `threads` receives the threads that use the WAL, which may briefly outlive
/// this call.
async fn serve(
    config: ServerConfig,
    startup: Startup,
    signals: &mut ControlSignals,
    threads: &mut Vec<JoinHandle<()>>,
) -> Result<(), NodeError> {
    let Startup {
        filter,
        mut machine,
        opened,
    } = startup;
    let reporter = Reporter;
    let me = config.server;
    let address = own_address(&config)?;
    let listener = process::listen(address, reporter).await?;

    let recovered = opened.recovered;
    reporter.event(recovered.to_event());
    if recovered.cut_bytes > 0 {
        reporter.log(format_args!(
            "truncated {} bytes of an incomplete write from the end of the log",
            recovered.cut_bytes
        ));
    }
    if let Some(reason) = opened.refused_checkpoint {
        reporter.log(format_args!(
            "ignored the log's checkpoint: {reason}; the whole log was read"
        ));
    }
    let dir = config.dir.clone();
    let incarnation = recovered.incarnation;
    let mut server = Server::new(
        ServerInit {
            me,
            servers: config.servers,
            list: config.places.list(),
            address: address.to_string(),
            first_leader: config.first_leader,
            seed: config.seed,
            // Leave half the range for incrementing.
            first_read: rand::random::<u64>() >> 1,
            recovered,
            history: opened.history,
        },
        machine.now(),
    )?;

    let (inputs, mut arriving) = mpsc::channel(INPUT_CAPACITY);
    let (written, failed) = (inputs.clone(), inputs.clone());
    let (log, log_threads) = disk::start(
        opened.writer,
        disk::GROUP_COMMIT_DELAY,
        move |done| drop(written.blocking_send(Input::Written(done))),
        move |error| drop(failed.blocking_send(Input::Fatal(error))),
    )
    .map_err(NodeError::Start)?;
    threads.extend(log_threads);
    if let Some(unread) = opened.unread {
        let damaged = inputs.clone();
        let on_corruption = move |error| drop(damaged.blocking_send(Input::Damaged(error)));
        threads.push(disk::spawn_scrubber(unread, on_corruption).map_err(NodeError::Start)?);
    }

    let admission = ConnAdmission::new(
        ListenerIdentity {
            title: me.to_string(),
            cluster: config.cluster,
        },
        config.places.addresses.keys().copied().collect(),
        filter.clone(),
        reporter,
    );
    let initial_addresses = config.places.clone();
    let shared = Shared {
        config: Arc::new(config),
        incarnation,
        filter: filter.clone(),
        reporter,
        inputs,
        admission: admission.clone(),
        client_budget: QueueBudget::new(CLIENT_QUEUE_BYTES, TOTAL_CLIENT_QUEUE_BYTES),
    };
    let mut server_io = ServerIo {
        reporter,
        filter: filter.clone(),
        log,
        admission: admission.clone(),
        peers: Peers::new(shared.clone()),
        last_frames: FrameCache::default(),
        clients: BTreeMap::new(),
        balancer: dial::balancer(&shared),
        registration: Registration::default(),
        written: 0,
        syncs: 0,
        sent: BTreeMap::new(),
        clients_active_until: Duration::ZERO,
    };
    server_io.set_servers(&mut server, &initial_addresses);
    tokio::spawn(
        admission.accept_loop(listener, move |connection, hello, conn| {
            serve_connection(shared.clone(), connection, hello, conn)
        }),
    );
    reporter.event(Event::Ready {
        address: address.to_string(),
    });
    signals.reload_first();

    let mut timer = std::pin::pin!(tokio::time::sleep_until(Instant::now()));
    loop {
        // The timer may fire early, which is cheaper than resetting it on every iteration.
        let wake = machine.to_instant(server.next_tick());
        if wake < timer.deadline() || timer.is_elapsed() {
            timer.as_mut().reset(wake);
        }
        tokio::select! {
            biased;
            Some(signal) = signals.recv() => match signal {
                ControlSignal::Stop => server.drain(machine.now()),
                ControlSignal::Reload => {
                    // Load the addresses first, because loading the link rules is reported as an event.
                    if let Some(table) = peer_addresses::load(&dir, reporter) {
                        server_io.set_servers(&mut server, &table);
                    }
                    links::reload(&filter, &dir, reporter);
                    machine.reload();
                }
            },
            Some(input) = arriving.recv() => {
                let (now, true_now) = (machine.now(), machine.true_elapsed());
                server_io.handle(&mut server, now, true_now, input)?;
                for _ in 0..MAX_INPUT_BATCH {
                    let Ok(input) = arriving.try_recv() else { break };
                    server_io.handle(&mut server, now, true_now, input)?;
                }
            }
            () = &mut timer => {}
        }
        let now = machine.now();
        if now >= server.next_tick() {
            server.tick(now);
        }
        let mut output = server.take_output(now)?;
        let idle = arriving.is_empty()
            && !machine.slows_syncs()
            && machine.true_elapsed() >= server_io.clients_active_until;
        while let Some(written) = server_io.execute(output, idle).await? {
            let now = machine.now();
            server_io.persisted(&mut server, now, written);
            output = server.take_output(now)?;
        }
        if server.drained(now) {
            machine.report_so_far();
            process::report_shutdown(&filter, reporter);
            // Let the last frames be sent.
            tokio::time::sleep(Duration::from_millis(20)).await;
            return Ok(());
        }
    }
}

fn own_address(config: &ServerConfig) -> Result<SocketAddr, NodeError> {
    let address = config.places.addresses.get(&config.server);
    address.copied().ok_or_else(|| NodeError::NotAMember {
        server: config.server,
        members: config.places.addresses.keys().copied().collect(),
    })
}

/// Executes the state machine's outputs on the network and the disk.
struct ServerIo {
    reporter: Reporter,
    filter: LinkFilter,
    log: WriteQueue,
    admission: ConnAdmission,
    peers: Peers,
    last_frames: FrameCache<PeerMessage>,
    clients: BTreeMap<ConnId, Outbox<ServerMessage>>,
    balancer: Outbox<BalancerMessage>,
    registration: Registration,
    /// The last write known to be durable.
    written: u64,
    syncs: u64,
    /// Number of messages sent per peer and kind, for observers.
    sent: BTreeMap<(ServerId, MessageKind), u64>,
    /// Measured from the server's start, unaffected by clock faults.
    clients_active_until: Duration,
}

impl ServerIo {
    /// Applies a new set of servers and their addresses.
    fn set_servers(&mut self, server: &mut Server, table: &AddressTable) {
        let list = table.list();
        self.admission.set_known_servers(list.servers.clone());
        self.peers.set_addresses(&table.addresses);
        server.set_servers(list);
    }

    /// Feeds an input to the state machine. `now` is the server's clock and `true_now` the real time since its start.
    fn handle(
        &mut self,
        server: &mut Server,
        now: Duration,
        true_now: Duration,
        input: Input,
    ) -> Result<(), NodeError> {
        match input {
            Input::Peer {
                from,
                incarnation,
                message,
            } => {
                server.on_peer_message(now, from, incarnation, message);
            }
            Input::Client { conn, event } => match event {
                ConnEvent::Open(outbox) => {
                    self.clients.insert(conn, outbox);
                }
                // A delayed message may arrive after its connection closed.
                ConnEvent::Message(message) if self.clients.contains_key(&conn) => {
                    self.clients_active_until = true_now + CLIENT_ACTIVE_WINDOW;
                    server.on_client_message(now, conn, message)?;
                }
                ConnEvent::Message(_) => {}
                ConnEvent::Closed => {
                    self.clients.remove(&conn);
                    server.on_client_closed(conn);
                }
            },
            Input::Balancer(response) => {
                let result = self.registration.record(true_now, &response);
                let refused = result.map_err(NodeError::RefusedByBalancer)?;
                if let (false, BalancerResponse::Refused { reason }) =
                    (refused.is_empty(), &response)
                {
                    self.reporter
                        .log(format_args!("refused by the balancer: {reason}"));
                }
                self.reporter.events(refused);
                server.on_balancer_response(&response);
            }
            Input::PeerConnected(peer) => server.connected(now, peer),
            Input::PeerDisconnected(peer) => server.disconnected(now, peer),
            Input::BalancerConnected => server.balancer_connected(now),
            Input::Written(written) => self.persisted(server, now, written),
            Input::Damaged(error) => return Err(NodeError::Log(error)),
            Input::Fatal(error) => return Err(NodeError::Disk(error)),
        }
        Ok(())
    }

    fn persisted(&mut self, server: &mut Server, now: Duration, written: WriteAck) {
        self.written = written.number;
        self.syncs = written.syncs;
        server.persisted(now, written.number, &written.located);
        if written.checkpoint_is_due {
            server.request_checkpoint();
        }
    }

    /// Executes an output: events first, then the network, then the disk, so that peers write in parallel with this
    /// server. If `idle`, the write may be done inline, and its acknowledgement is returned.
    async fn execute(&mut self, output: Output, idle: bool) -> Result<Option<WriteAck>, NodeError> {
        self.reporter.events(output.events);
        let sends = !output.to_peers.is_empty() || !output.to_clients.is_empty();
        for (to, message) in output.to_peers {
            *self.sent.entry((to, message.kind())).or_default() += 1;
            if let Some(outbox) = self.peers.outbox(to) {
                outbox.send_cached(message, &mut self.last_frames);
            }
        }
        for (conn, mut message) in output.to_clients {
            if let ServerMessage::Status(status) = &mut message {
                let links = |links: &mut NodeLinks| (links.generation(), links.counts());
                (status.links, status.link_counts) = self.filter.with_links(links);
                status.syncs = self.syncs;
            } else if let ServerMessage::Sent(sent) = &mut message {
                sent.extend(self.sent.clone());
            }
            if let Some(outbox) = self.clients.get(&conn) {
                outbox.send(&message);
            }
        }
        for message in output.to_balancer {
            self.balancer.send(&message);
        }
        if output.persist.is_empty() && output.checkpoint.is_none() {
            return Ok(None);
        }
        if sends {
            // Let the connection tasks write first: the WAL thread may take the CPU when it wakes.
            tokio::task::yield_now().await;
        }
        let write = WalWrite {
            number: output.write,
            records: output.persist,
            checkpoint: output.checkpoint,
        };
        let written = match idle && !sends && write.checkpoint.is_none() {
            true => self.log.write(write, self.written),
            false => self.log.enqueue(write).map(|()| None),
        };
        written.map_err(NodeError::Disk)
    }
}

/// Serves an inbound connection from a peer, a client or an observer.
async fn serve_connection(shared: Shared, connection: Connection, hello: Hello, conn: ConnId) {
    match hello.role {
        Role::Server {
            server,
            incarnation,
        } => serve_peer(shared, connection, server, incarnation).await,
        Role::Client | Role::Observer | Role::Unnamed { .. } => {
            serve_client(shared, connection, hello.node, conn).await;
        }
    }
}

async fn serve_peer(shared: Shared, mut connection: Connection, from: ServerId, incarnation: u64) {
    let name = from.to_string();
    let wrap = |message| Input::Peer {
        from,
        incarnation,
        message,
    };
    let end = net::read_all(
        &mut connection.reader,
        ReadOptions {
            limit_bytes: frame::PEER_LIMIT_BYTES,
            from: &name,
            filter: &shared.filter,
            responses: None,
            idle_timeout: None,
        },
        &shared.inputs,
        wrap,
    )
    .await;
    shared.admission.log_close(&name, &end);
    drop(shared.inputs.send(Input::PeerDisconnected(from)).await);
}

async fn serve_client(shared: Shared, connection: Connection, name: String, conn: ConnId) {
    let context = ConnContext {
        filter: &shared.filter,
        admission: &shared.admission,
        budget: &shared.client_budget,
        limit_bytes: frame::REQUEST_LIMIT_BYTES,
        idle_timeout: CLIENT_IDLE_TIMEOUT,
    };
    serve_conn(connection, &name, context, &shared.inputs, |event| {
        Input::Client { conn, event }
    })
    .await;
}
