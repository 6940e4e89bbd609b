//! `bench network`: latency and bandwidth between isolated hosts, compared with loopback.

use std::fs;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, TcpStream};
use std::path::Path;
use std::thread;
use std::time::Duration;

use paxosctl_hosts::{Host, HostSpec, Network, Program};
use serde::Serialize;

use super::cluster::System;
use super::row::{self, format_time};
use super::{etcd, peer_server, rates};
use crate::backend::common::programs::search_path;
use crate::cli::BenchNetworkArgs;
use crate::clock::monotonic;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::{print, wide_columns};
use crate::state::bench_dir::WorkDir;

const PORT: u16 = 80;
/// Time allowed for the peer to start listening.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A typical size of a request or response.
const MESSAGE_BYTES: usize = 64;

/// Medians over all rounds for one network.
#[derive(Debug, Clone, Default, Serialize)]
struct NetworkResult {
    over: &'static str,
    round_trip_us: f64,
    gb_per_s: f64,
    /// CPU time of the switch during the transfer, as a fraction of one core.
    #[serde(skip_serializing_if = "Option::is_none")]
    switch_cpu: Option<f64>,
    /// Startup time of a host.
    #[serde(skip_serializing_if = "Option::is_none")]
    ready_ms: Option<f64>,
}

pub(super) fn measure(args: &BenchNetworkArgs) -> Result<Exit, Failure> {
    let interrupt = super::begin()?;
    let mut work_dir = WorkDir::new()?;
    let dir = work_dir.next_path();
    fs::create_dir(&dir).map_err(|error| Failure::file("make", &dir, error))?;
    let lost = |error: io::Error| Failure::Cluster(format!("a connection was lost: {error}"));

    let network = Network::start(0)?;
    let start = |number| Host::start(&network, &spec(&dir, number));
    let mut ready_ms = Vec::new();
    for _ in 0..4 * args.rounds {
        interrupt.check()?;
        let began = monotonic();
        let host = start(3)?;
        ready_ms.push((monotonic() - began).as_secs_f64() * 1e3);
        host.kill();
    }
    let (mut ours, mut other) = (start(1)?, start(2)?);
    let address = SocketAddrV4::new(address(2), PORT);
    let program =
        peer_program(address, &dir).map_err(|error| Failure::file("write in", &dir, error))?;
    other.run(program)?;
    await_peer(&mut ours, address)?;

    let loopback = TcpListener::bind("127.0.0.1:0").map_err(lost)?;
    let here = loopback.local_addr().map_err(lost)?;
    thread::spawn(move || peer_server::serve(&loopback));

    let duration = Duration::from_millis(args.ms);
    let (mut plain, mut isolated) = (Rounds::default(), Rounds::default());
    for _ in 0..args.rounds {
        let outside = || TcpStream::connect(here);
        plain.add(outside, duration, &interrupt).map_err(lost)?;
        let within = || ours.connect(address, CONNECT_TIMEOUT);
        let (cpu, began) = (network.cpu(), monotonic());
        isolated.add(within, duration, &interrupt).map_err(lost)?;
        let share = (network.cpu() - cpu).as_secs_f64() / (monotonic() - began).as_secs_f64();
        isolated.switch_cpu.push(share);
        interrupt.check()?;
    }
    let mut isolated = isolated.summarize("isolated hosts");
    isolated.ready_ms = Some(row::quantile(&ready_ms, 0.5));
    show(&[plain.summarize("loopback"), isolated], args.json)?;
    if let Some(clients) = args.clients {
        drop((ours, other));
        let mut systems = vec![System::Paxosctl];
        systems.extend(
            etcd::Program::find(None, &search_path())
                .ok()
                .map(System::Etcd),
        );
        rates::measure(&systems, clients, args, &mut work_dir, &interrupt)?;
    }
    Ok(Exit::Success)
}

/// Per-round measurements.
#[derive(Debug, Default)]
struct Rounds {
    round_trip_us: Vec<f64>,
    gb_per_s: Vec<f64>,
    switch_cpu: Vec<f64>,
}

impl Rounds {
    fn add(
        &mut self,
        mut connect: impl FnMut() -> io::Result<TcpStream>,
        duration: Duration,
        interrupt: &Interrupt,
    ) -> io::Result<()> {
        self.round_trip_us
            .push(round_trip_us(connect()?, duration)?);
        if interrupt.check().is_ok() {
            self.gb_per_s.push(gb_per_s(connect()?, duration)?);
        }
        Ok(())
    }

    fn summarize(&self, over: &'static str) -> NetworkResult {
        let median = |values: &[f64]| row::quantile(values, 0.5);
        NetworkResult {
            over,
            round_trip_us: median(&self.round_trip_us),
            gb_per_s: median(&self.gb_per_s),
            switch_cpu: (!self.switch_cpu.is_empty()).then(|| median(&self.switch_cpu)),
            ready_ms: None,
        }
    }
}

/// Median round-trip time, in microseconds.
fn round_trip_us(mut stream: TcpStream, duration: Duration) -> io::Result<f64> {
    stream.set_nodelay(true)?;
    stream.write_all(&[peer_server::ECHO])?;
    let mut message = [0; MESSAGE_BYTES];
    let mut each = Vec::new();
    let end = monotonic() + duration;
    loop {
        let began = monotonic();
        if began >= end {
            return Ok(row::quantile(&each, 0.5));
        }
        stream.write_all(&message)?;
        stream.read_exact(&mut message)?;
        each.push((monotonic() - began).as_secs_f64() * 1e6);
    }
}

/// Bandwidth as counted by the receiver, in 10^9 bytes per second.
fn gb_per_s(mut stream: TcpStream, duration: Duration) -> io::Result<f64> {
    stream.write_all(&[peer_server::COUNT])?;
    let bytes = vec![0; 256 << 10];
    let began = monotonic();
    while monotonic() < began + duration {
        stream.write_all(&bytes)?;
    }
    stream.shutdown(std::net::Shutdown::Write)?;
    let mut count = [0; 8];
    stream.read_exact(&mut count)?;
    let lasted = (monotonic() - began).as_secs_f64();
    Ok(u64::from_le_bytes(count) as f64 / 1e9 / lasted)
}

fn address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, number)
}

fn spec(dir: &Path, number: u8) -> HostSpec {
    HostSpec::new(&format!("s{number}"), address(number), dir)
}

fn peer_program(address: SocketAddrV4, dir: &Path) -> io::Result<Program> {
    let output = fs::File::create(dir.join("words"))?;
    Program::new(peer_server::command(address), dir, output)
}

fn await_peer(host: &mut Host, address: SocketAddrV4) -> Result<(), Failure> {
    let deadline = monotonic() + CONNECT_TIMEOUT;
    while let Err(error) = host.connect(address, CONNECT_TIMEOUT) {
        if monotonic() >= deadline {
            let text = format!("the peer in the other host is not listening: {error}");
            return Err(Failure::Cluster(text));
        }
        thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}

fn show(all: &[NetworkResult], json: bool) -> Result<(), Failure> {
    if json {
        return all
            .iter()
            .try_for_each(|figures| print(&row::json(figures)));
    }
    let dash = || "-".to_owned();
    let rows = all.iter().map(|figures| {
        vec![
            figures.over.to_owned(),
            format_time(figures.round_trip_us),
            format!("{:.2}", figures.gb_per_s),
            (figures.switch_cpu).map_or_else(dash, |share| format!("{:.0} %", share * 100.0)),
            figures
                .ready_ms
                .map_or_else(dash, |ms| format_time(ms * 1e3)),
        ]
    });
    let header = ["OVER", "ROUND TRIP", "GB/S", "SWITCH CPU", "HOST READY"];
    print(&wide_columns(&header, rows))
}
