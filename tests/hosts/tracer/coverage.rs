//! Programs that cannot follow the host's clock are named.

use std::fs;
use std::net::UdpSocket;

use nix::sys::socket::{setsockopt, sockopt};

use super::{ClockedHost, HOUR_US};
use crate::support::hosts::{shell, spawn_role};
use crate::support::wait_until;

#[apply(fast!)]
fn a_32_bit_program_is_named_only_if_it_runs_under_skew() {
    let mut clocked = ClockedHost::new();
    crate::faults::clocks::write_32_bit_program(&clocked.dir.join("helper"), false);
    let run = |clocked: &mut ClockedHost| {
        let program = shell(&mut clocked.host, &clocked.dir, "./helper");
        clocked.wait_for_output(program);
    };
    run(&mut clocked);
    clocked.set(HOUR_US, 1000);
    assert_eq!(clocked.host.clock_coverage().gaps, [""; 0]);
    run(&mut clocked);
    let coverage = clocked.host.clock_coverage();
    assert_eq!(
        coverage.gaps,
        ["`helper` is not skewed: it is a 32-bit program"]
    );
    assert!(!coverage.misses_server);
    assert_eq!(clocked.host.clock_coverage().gaps, [""; 0]);
}

#[apply(fast!)]
fn a_program_that_asked_for_packet_timestamps_is_named() {
    let mut clocked = ClockedHost::new();
    spawn_role(
        &mut clocked.host,
        &clocked.dir,
        "asks_for_packet_timestamps",
        "",
    );
    wait_until("it has asked", || {
        let out = fs::read_to_string(clocked.dir.join("out")).ok();
        out.filter(|out| out.contains("asked"))
    });
    clocked.set(HOUR_US, 1000);
    let coverage = clocked.host.clock_coverage();
    assert!(
        matches!(&coverage.gaps[..], [gap] if gap.contains("SO_TIMESTAMP")),
        "{coverage:?}"
    );
    assert!(!coverage.misses_server);
}

#[apply(role!)]
fn asks_for_packet_timestamps() {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a socket");
    setsockopt(&socket, sockopt::ReceiveTimestamp, &true).expect("an option");
    println!("asked");
    socket.recv(&mut [0]).expect("no packet ever comes");
}
