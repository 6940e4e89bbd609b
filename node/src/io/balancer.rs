//! The balancer process: runs the [`Balancer`] state machine on a TCP listener.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;

use super::admission::{ConnAdmission, ListenerIdentity};
use super::link_filter::LinkFilter;
use super::net::Connection;
use super::outbox::Outbox;
use super::process::{self, ControlSignal, ControlSignals};
use super::queue_budget::QueueBudget;
use super::reporter::Reporter;
use super::serve_conn::{ConnContext, ConnEvent, serve_conn};
use super::{BalancerConfig, NodeError, links, peer_addresses};
use crate::balancer::{Balancer, Config, Timing};
use crate::event::Event;
use crate::ids::ConnId;
use crate::wire::frame;
use crate::wire::{BalancerMessage, BalancerResponse, Hello};

/// Capacity of the state machine's input channel. A full channel applies backpressure to the connections.
const INPUT_CAPACITY: usize = 8192;

/// Send queue budget per connection, and in total.
const CONN_QUEUE_BYTES: usize = 2 << 20;
const TOTAL_QUEUE_BYTES: usize = 64 << 20;

/// Idle connections are closed after this time. Servers report much more often, and a client that has a server no
/// longer needs the balancer.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Sleep duration when no tick is scheduled.
const MAX_SLEEP: Duration = Duration::from_secs(3600);

struct Input {
    conn: ConnId,
    event: ConnEvent<BalancerResponse, BalancerMessage>,
}

#[derive(Clone)]
struct Shared {
    filter: LinkFilter,
    inputs: mpsc::Sender<Input>,
    admission: ConnAdmission,
    budget: QueueBudget,
}

/// Runs a balancer until SIGTERM or a failure.
pub fn run_balancer(config: BalancerConfig) -> Result<(), NodeError> {
    let reporter = Reporter;
    let signals = process::listen_for_signals()?;
    let filter = process::start_up("balancer", &config.dir, Vec::new(), reporter);
    process::runtime()?.block_on(serve(config, filter, signals, reporter))
}

async fn serve(
    config: BalancerConfig,
    filter: LinkFilter,
    mut signals: ControlSignals,
    reporter: Reporter,
) -> Result<(), NodeError> {
    let started = Instant::now();
    let address = config.listen;
    let listener = process::listen(address, reporter).await?;
    let (inputs, mut arriving) = mpsc::channel(INPUT_CAPACITY);
    let mut balancer = Balancer::new(Config {
        servers: config.servers,
        timing: Timing::default(),
    });
    let find_servers = || {
        let table = peer_addresses::load(&config.dir, reporter)?;
        Some(table.list().servers)
    };
    if let Some(servers) = find_servers() {
        balancer.set_servers(Duration::ZERO, servers);
    }
    let admission = ConnAdmission::new(
        ListenerIdentity {
            title: "the balancer".into(),
            cluster: config.cluster,
        },
        balancer.servers().clone(),
        filter.clone(),
        reporter,
    );
    let shared = Shared {
        filter: filter.clone(),
        inputs,
        admission: admission.clone(),
        budget: QueueBudget::new(CONN_QUEUE_BYTES, TOTAL_QUEUE_BYTES),
    };
    tokio::spawn(
        admission
            .clone()
            .accept_loop(listener, move |connection, hello, conn| {
                serve_connection(shared.clone(), connection, hello, conn)
            }),
    );
    let mut connections: BTreeMap<ConnId, Outbox<BalancerResponse>> = BTreeMap::new();
    reporter.event(Event::Ready {
        address: address.to_string(),
    });
    signals.reload_first();

    loop {
        let wake = match balancer.next_tick() {
            Some(at) => started + at,
            None => Instant::now() + MAX_SLEEP,
        };
        let effects = tokio::select! {
            biased;
            Some(signal) = signals.recv() => match signal {
                ControlSignal::Stop => break,
                ControlSignal::Reload => {
                    // Load the addresses first, because loading the link rules is reported as an event.
                    let effects = find_servers().map(|servers| {
                        admission.set_known_servers(servers.clone());
                        balancer.set_servers(started.elapsed(), servers)
                    });
                    links::reload(&filter, &config.dir, reporter);
                    effects.unwrap_or_default()
                }
            },
            Some(Input { conn, event }) = arriving.recv() => {
                let now = started.elapsed();
                match event {
                    ConnEvent::Open(outbox) => {
                        connections.insert(conn, outbox);
                        continue;
                    }
                    ConnEvent::Message(message) if connections.contains_key(&conn) => {
                        balancer.handle(now, conn, message)
                    }
                    // A delayed message that arrived after its connection closed.
                    ConnEvent::Message(_) => continue,
                    ConnEvent::Closed => {
                        connections.remove(&conn);
                        balancer.closed(now, conn)
                    }
                }
            }
            () = tokio::time::sleep_until(wake) => balancer.tick(started.elapsed()),
        };
        reporter.events(effects.events);
        for (conn, response) in effects.answers {
            if let Some(outbox) = connections.get(&conn) {
                outbox.send(&response);
            }
        }
    }
    process::report_shutdown(&filter, reporter);
    Ok(())
}

async fn serve_connection(shared: Shared, connection: Connection, hello: Hello, conn: ConnId) {
    let context = ConnContext {
        filter: &shared.filter,
        admission: &shared.admission,
        budget: &shared.budget,
        limit_bytes: frame::CLIENT_LIMIT_BYTES,
        idle_timeout: IDLE_TIMEOUT,
    };
    serve_conn(connection, &hello.node, context, &shared.inputs, |talk| {
        Input { conn, event: talk }
    })
    .await;
}
