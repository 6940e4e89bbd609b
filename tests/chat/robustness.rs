//! Robustness of real clusters: repeated kills, garbage input on every port, slow readers, and a wiped disk.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_node::ids::{ClientId, Slot};
use paxosctl_node::paxos::Sessions;
use paxosctl_node::value::{Command, Value};
use paxosctl_node::wire::frame::FrameDecoder;
use paxosctl_node::wire::{
    AuthenticatedHello, ClientMessage, HandshakeContext, Hello, HelloResponse, Role, Secret,
};
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::support::live_cluster::{
    LiveCluster, count_events, events, receive, send, send_message,
};
use crate::support::{Workdir, wait_for_exit, wait_until};

const PLAN: &str = "\
version: 1
cluster: {servers: 3, clients: [ann]}
traffic: [{at: 1s, as: ann, say: hello}]
";

const SERVERS: [&str; 3] = ["s1", "s2", "s3"];

fn workdir() -> Workdir {
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", PLAN);
    workdir
}

/// The applied messages: maps (session, sequence number) to (index, slot).
type Chat = BTreeMap<(ClientId, u64), (u64, Slot)>;

/// Applies a log. Every message must appear once, in its client's order.
fn apply_log(log: &[Value]) -> Chat {
    let mut sessions = Sessions::new();
    let mut chat = Chat::new();
    for (slot, value) in (1..).map(Slot).zip(log) {
        for applied in sessions.apply(slot, value) {
            let command = &value.commands()[applied.position as usize];
            let id = (command.client, command.seq);
            let before = chat.insert(id, (applied.index, slot));
            assert_eq!(before, None, "{id:?} is in the chat twice");
        }
    }
    chat
}

/// Waits until all servers hold the same log, and returns it.
fn common_log(live: &mut LiveCluster<'_>) -> Vec<Value> {
    wait_until("all servers hold the same log", || {
        let logs = SERVERS.map(|server| live.chosen(server));
        let converged = logs[0].len() == logs[1].len() && logs[1].len() == logs[2].len();
        converged.then(|| {
            assert!(logs[0] == logs[1] && logs[1] == logs[2], "the logs differ");
            logs[0].clone()
        })
    })
}

#[apply(costly!)]
fn fifty_kills_lose_no_acknowledged_message() {
    let place = workdir();
    let mut live = LiveCluster::up(&place, "plan.yaml");
    let load = r#"{"sessions":8,"rate":400.0,"bytes":[16,200],"lasts_ms":600000,"seed":1}"#;
    let (mut load, events_path) = live.client("load", &["--load", load]);
    let mut rng = ChaCha8Rng::seed_from_u64(5);
    let mut kills = 0;
    while kills < 50 {
        // Kill one, two or all three servers.
        let mut victims = SERVERS;
        for index in (1..victims.len()).rev() {
            victims.swap(index, rng.random_range(0..=index));
        }
        let victims = &victims[..[1, 1, 1, 2, 3][rng.random_range(0..5)]];
        for victim in victims {
            live.node(victim).kill();
        }
        if rng.random_ratio(1, 6) {
            live.node("balancer").kill();
            live.node("balancer").start();
        }
        thread::sleep(Duration::from_millis(rng.random_range(0..300)));
        for victim in victims {
            live.node(victim).start();
            if rng.random_ratio(1, 4) {
                // Kill the server again during its startup.
                thread::sleep(Duration::from_millis(rng.random_range(0..20)));
                live.node(victim).kill();
                live.node(victim).start();
                kills += 1;
            }
        }
        kills += victims.len();
        if rng.random_ratio(1, 2) {
            // Wait for recovery half of the time. Otherwise the next kill interrupts the recovery.
            let before = count_events(&events_path, "acked");
            wait_until("messages are acknowledged again", || {
                (count_events(&events_path, "acked") > before).then_some(())
            });
        }
    }
    // On EOF the client exits as soon as all its requests have a response.
    drop(load.stdin.take());
    wait_for_exit(load).expect_code(0);
    let acks: Vec<_> = events(&events_path)
        .into_iter()
        .filter(|event| event["event"] == "acked")
        .collect();
    let chat = apply_log(&common_log(&mut live));
    let mut seen = BTreeSet::new();
    for ack in &acks {
        let number = |key: &str| ack[key].as_u64().expect("a number");
        let id = (ClientId(number("client")), number("seq"));
        assert!(seen.insert(id), "{id:?} was acknowledged twice");
        let place = chat.get(&id);
        assert!(place.is_some(), "{id:?} was acknowledged and is lost");
        // The acknowledgement of a retried message may lack its index.
        if number("index") != 0 {
            let acked_at = (number("index"), Slot(number("slot")));
            assert_eq!(place, Some(&acked_at), "{id:?}");
        }
    }
    assert!(acks.len() > 500, "only {} messages", acks.len());
    live.down();
}

#[apply(slow!)]
fn garbage_input_does_not_disturb_clients() {
    let workdir = workdir();
    let mut live = LiveCluster::up(&workdir, "plan.yaml");
    let (mut ann, events_path) = live.client("ann", &[]);
    let mut input = ann.stdin.take().expect("an input");
    send_message(&mut input, "before");
    let names = ["balancer", "s1", "s2", "s3"];
    let descriptors: Vec<usize> = names
        .iter()
        .map(|name| live.node(name).open_fds())
        .collect();

    let mut rng = ChaCha8Rng::seed_from_u64(3);
    let mut noise = |bytes: usize| {
        let mut noise = vec![0; bytes];
        rng.fill_bytes(&mut noise);
        noise
    };
    // Connections that stay open and send nothing more.
    let mut idle: Vec<TcpStream> = Vec::new();
    let member = Role::Server {
        server: ServerId(1),
        incarnation: 5,
    };
    let id = live.id;
    for name in names {
        for _ in 0..100 {
            let _ = live.connect_raw(name).write_all(&noise(2000));
            let _ = live.connect_raw(name).write_all(&[0xff; 64]);
            let mut half = live.connect_raw(name);
            let _ = half.write_all(&[40, 0, 0, 0, 1, 2]);
            idle.push(half);
            for role in [Role::Client, member.clone()] {
                let mut garbage_sender = live.connect_raw(name);
                live.handshake(&mut garbage_sender, id, "eve", role);
                let _ = garbage_sender.write_all(&noise(2000));
            }
        }
        for _ in 0..300 {
            idle.push(live.connect_raw(name));
        }
        for (cluster, role) in [
            (id ^ 1, Role::Client),
            (
                id,
                Role::Server {
                    server: ServerId(9),
                    incarnation: 1,
                },
            ),
        ] {
            let mut refused = live.connect_raw(name);
            let welcome = live.handshake(&mut refused, cluster, "eve", role);
            assert!(
                matches!(&welcome, HelloResponse::Refused { reason } if !reason.is_empty()),
                "{welcome:?}"
            );
        }
    }
    send_message(&mut input, "after");
    wait_until("both messages are acknowledged", || {
        (count_events(&events_path, "acked") == 2).then_some(())
    });
    assert_eq!(count_events(&events_path, "rerouting"), 0, "ann noticed");
    drop(idle);
    for (name, before) in names.iter().zip(descriptors) {
        let node = live.node(name);
        assert!(node.is_alive(), "{name}");
        wait_until("the connections of strangers are gone", || {
            (node.open_fds() <= before + 8).then_some(())
        });
        let (memory, log_bytes) = (node.peak_memory_mib(), node.output_bytes());
        assert!(memory < 100, "{name} held {memory} MiB");
        assert!(log_bytes < 64 * 1024, "{name} wrote {log_bytes} bytes");
    }
    drop(input);
    wait_for_exit(ann).expect_code(0);
    live.down();
}

/// The cluster ID is no credential: every user can read it in the process list.
#[apply(fast!)]
fn cluster_id_without_secret_is_refused_in_every_role() {
    let workdir = workdir();
    let mut live = LiveCluster::up(&workdir, "plan.yaml");
    let server = Role::Server {
        server: ServerId(2),
        incarnation: 1,
    };
    let cluster = live.id;
    for name in ["balancer", "s1"] {
        for role in [Role::Client, Role::Observer, server.clone()] {
            let (mut stranger, node) = (live.connect_raw(name), "s2".to_owned());
            let hello = Hello {
                cluster,
                node,
                role,
            };
            send(&mut stranger, &hello);
            let welcome = receive(&mut stranger, &mut FrameDecoder::new());
            let HelloResponse::Refused { reason } = welcome else {
                panic!("{name} answered {hello:?} by {welcome:?}");
            };
            assert!(reason.contains("this cluster's secret"), "{reason}");
        }
        let stderr_log = live.node(name).dir.join("stderr.log");
        wait_until("the node says that it refused three", || {
            let stderr_log = fs::read_to_string(&stderr_log).expect("a file");
            let message = stderr_log.matches("it does not know this cluster's secret");
            (message.count() == 3).then_some(())
        });
    }
    live.down();
}

#[apply(fast!)]
fn impostor_on_a_dead_servers_port_learns_nothing() {
    let workdir = workdir();
    let mut live = LiveCluster::up(&workdir, "plan.yaml");
    live.node("s3").kill();
    let address = live.node("s3").address;
    let port = wait_until("the port is free", || TcpListener::bind(address).ok());
    for _ in 0..4 {
        let (mut peer, _) = port.accept().expect("a server dials");
        let mut decoder = FrameDecoder::new();
        let first: Hello = receive(&mut peer, &mut decoder);
        let Role::Unnamed { nonce } = first.role else {
            panic!("it says who it is: {first:?}");
        };
        assert_eq!(first, Hello::unnamed(nonce));
        let meeting = HandshakeContext {
            dialler: nonce,
            listener: [1; 32],
            address: &address.to_string(),
        };
        send(&mut peer, &Secret::new([1; 32]).welcome(&meeting));
        let response: Option<AuthenticatedHello> = receive(&mut peer, &mut decoder);
        assert_eq!(response, None);
    }
    drop(port);
    live.node("s3").start();
    wait_until("s3 takes part again", || {
        let ps = workdir.run(&["ps", "live"]).stdout;
        let row = ps.lines().find(|line| line.starts_with("s3 "))?.to_owned();
        row.contains("follower").then_some(())
    });
    let stderr_log = fs::read_to_string(live.node("s1").dir.join("stderr.log")).expect("a file");
    let message = "s3 does not know this cluster's secret; nothing was sent to it";
    assert_eq!(stderr_log.matches(message).count(), 1, "{stderr_log}");
    live.down();
}

#[apply(slow!)]
fn slow_readers_use_bounded_memory() {
    let workdir = workdir();
    let mut live = LiveCluster::up(&workdir, "plan.yaml");
    let client = ClientId(7);
    let mut writer = live.connect_client("s1", "writer");
    let (name, seen) = ("writer".to_owned(), None);
    send(&mut writer, &ClientMessage::Join { client, name, seen });
    for seq in 1..=40 {
        let text = "x".repeat(Command::MAX_TEXT_BYTES);
        let (name, at_ms) = ("writer".to_owned(), 0);
        send(
            &mut writer,
            &ClientMessage::Say(Command {
                client,
                seq,
                name,
                at_ms,
                text,
            }),
        );
    }
    wait_until("the chat is filled", || {
        let log = live.chosen("s1");
        let bytes: usize = log
            .iter()
            .flat_map(Value::commands)
            .map(|c| c.text.len())
            .sum();
        (bytes >= 40 * Command::MAX_TEXT_BYTES).then_some(())
    });
    // Request responses of 256 KiB each, 2.5 GB in total, and never read them.
    let slow: Vec<TcpStream> = (0..10)
        .map(|number| {
            let mut slow = live.connect_client("s1", &format!("slow{number}"));
            slow.set_nonblocking(true).expect("a socket");
            for _ in 0..1000 {
                let (from, limit) = (1, 512);
                send(
                    &mut slow,
                    &ClientMessage::History {
                        client,
                        from,
                        limit,
                    },
                );
            }
            slow
        })
        .collect();
    let (mut ann, events_path) = live.client("ann", &[]);
    let mut input = ann.stdin.take().expect("an input");
    for text in ["one", "two", "three"] {
        send_message(&mut input, text);
    }
    wait_until("ann is served", || {
        (count_events(&events_path, "acked") == 3 && count_events(&events_path, "delivered") == 43)
            .then_some(())
    });
    let memory = live.node("s1").peak_memory_mib();
    assert!(memory < 400, "s1 held {memory} MiB");
    drop(slow);
    drop(input);
    wait_for_exit(ann).expect_code(0);
    live.down();
}

#[apply(fast!)]
fn server_with_a_wiped_disk_never_votes() {
    let workdir = workdir();
    let mut live = LiveCluster::up(&workdir, "plan.yaml");
    let (mut ann, events_path) = live.client("ann", &[]);
    let mut input = ann.stdin.take().expect("an input");
    send_message(&mut input, "kept");
    wait_until("it is acknowledged", || {
        (count_events(&events_path, "acked") == 1).then_some(())
    });

    live.node("s2").kill();
    fs::remove_dir_all(live.node("s2").dir.join("log")).expect("removed");
    live.node("s2").start();
    let row = wait_until("ps tells that s2 does not vote, and has the chat", || {
        let ps = workdir.run(&["ps", "live"]).stdout;
        let row = ps.lines().find(|line| line.starts_with("s2 "))?.to_owned();
        let words: Vec<&str> = row.split_whitespace().collect();
        (row.contains("not voting") && words.contains(&"1")).then_some(row)
    });
    assert!(row.contains("unknown"), "{row}");
    let log = wait_until("s2 has caught up", || {
        let log = live.chosen("s2");
        (apply_log(&log).len() == 1).then_some(log)
    });
    assert_eq!(log, live.chosen("s1"));

    // s2 does not vote, so s1 and s2 are no quorum.
    live.node("s3").kill();
    let before = count_events(&events_path, "told_majority");
    send_message(&mut input, "waits");
    wait_until("ann is told that there is no majority", || {
        (count_events(&events_path, "told_majority") > before).then_some(())
    });
    assert_eq!(count_events(&events_path, "acked"), 1);
    live.node("s3").start();
    wait_until("it is acknowledged", || {
        (count_events(&events_path, "acked") == 2).then_some(())
    });
    drop(input);
    wait_for_exit(ann).expect_code(0);
    assert_eq!(apply_log(&common_log(&mut live)).len(), 2);
    live.down();
}

#[apply(fast!)]
fn client_reports_refusals_and_invalid_input() {
    let workdir = workdir();
    let mut live = LiveCluster::up(&workdir, "plan.yaml");
    let (mut bob, events_path) = live.client("bob", &[]);
    let mut input = bob.stdin.take().expect("an input");
    input
        .write_all(b"{\"say\":{\"text\":\"\xff\"}}\n\n{\"say\":{\"text\":\"a\\u0000\\nb\"}}\n")
        .expect("bob listens");
    drop(input);
    let output = wait_for_exit(bob);
    output.expect_code(0);
    assert!(output.stderr.contains("not a command"), "{}", output.stderr);
    assert_eq!(count_events(&events_path, "acked"), 1);

    live.id ^= 1;
    let (mut eve, events_path) = live.client("eve", &[]);
    wait_until("eve is told", || {
        (count_events(&events_path, "refused") == 1).then_some(())
    });
    drop(eve.stdin.take());
    let output = wait_for_exit(eve);
    output.expect_code(0);
    assert!(
        output.stderr.contains("refused by balancer")
            && output.stderr.contains("belongs to cluster"),
        "{}",
        output.stderr
    );
    live.down();
}
