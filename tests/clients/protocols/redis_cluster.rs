//! The Redis client against scripted servers that redirect it as a cluster does.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use paxosctl::internal::jsonl::Outcome;
use serde_json::json;

use super::{NULL, start_client};
use crate::support::Workdir;

/// A server that has its address before it has its script.
struct Scripted {
    listener: TcpListener,
    address: String,
}

impl Scripted {
    fn new() -> Scripted {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        Scripted { listener, address }
    }

    /// Serves one connection, and closes it at the first command after the last reply. Returns the names of the
    /// commands received.
    fn reply(&self, replies: &[&str]) -> Receiver<String> {
        let listener = self.listener.try_clone().expect("a descriptor");
        let mut replies: Vec<String> = replies.iter().rev().map(|it| format!("{it}\r\n")).collect();
        let (sender, commands) = channel();
        thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("a connection");
            let reader = BufReader::new(stream.try_clone().expect("a descriptor"));
            let mut lines = reader.lines().map_while(Result::ok);
            while let Some(header) = lines.next() {
                let arguments: usize = header[1..].parse().expect("an array");
                let command: Vec<String> = lines.by_ref().take(2 * arguments).collect();
                let _ = sender.send(command[1].clone());
                let Some(reply) = replies.pop() else { return };
                stream.write_all(reply.as_bytes()).expect("it is open");
            }
        });
        commands
    }
}

fn received(commands: &Receiver<String>) -> String {
    commands.try_iter().collect::<Vec<_>>().join(" ")
}

#[apply(fast!)]
fn moved_is_remembered_and_wait_follows_the_write() {
    let (home, owner, workdir) = (Scripted::new(), Scripted::new(), Workdir::new());
    let at_home = home.reply(&[&format!("-MOVED 1 {}", owner.address), ":1", ":1"]);
    let at_owner = owner.reply(&[":1", ":1", ":1", ":1"]);
    let mut client = start_client(
        &workdir,
        &["redis", &home.address, "--model", "set", "--wait", "1"],
    );
    let moved = client.call("add", &json!("a"), &json!(1));
    assert_eq!(moved.outcome, Outcome::Ok { value: None });
    assert_eq!(moved.server.as_ref(), Some(&owner.address));
    let stayed = client.call("add", &json!("b"), &json!(2));
    assert_eq!(stayed.server.as_ref(), Some(&home.address));
    client.ok("add", &json!("a"), &json!(3));
    assert_eq!(received(&at_home), "SADD SADD WAIT");
    assert_eq!(received(&at_owner), "SADD WAIT SADD WAIT");
}

#[apply(fast!)]
fn ask_redirects_one_command() {
    let (home, importer, workdir) = (Scripted::new(), Scripted::new(), Workdir::new());
    let at_home = home.reply(&[&format!("-ASK 1 {}", importer.address), "+4"]);
    let at_importer = importer.reply(&["+OK", "+3"]);
    let mut client = start_client(&workdir, &["redis", &home.address]);
    assert_eq!(client.ok("read", &json!("a"), NULL), 3);
    assert_eq!(client.ok("read", &json!("a"), NULL), 4);
    assert_eq!(received(&at_home), "GET GET");
    assert_eq!(received(&at_importer), "ASKING GET");
}

#[apply(fast!)]
fn a_redirected_write_without_a_response_is_not_resent() {
    let (home, owner, workdir) = (Scripted::new(), Scripted::new(), Workdir::new());
    let at_home = home.reply(&[&format!("-MOVED 1 {}", owner.address)]);
    let at_owner = owner.reply(&[]);
    let mut client = start_client(&workdir, &["redis", &home.address]);
    let outcome = client.call("write", &json!("a"), &json!(1)).outcome;
    assert!(matches!(outcome, Outcome::Info { .. }), "{outcome:?}");
    assert_eq!([received(&at_home), received(&at_owner)], ["SET", "SET"]);
}

#[apply(fast!)]
fn a_write_that_is_only_redirected_has_failed() {
    let (home, other, workdir) = (Scripted::new(), Scripted::new(), Workdir::new());
    home.reply(&[format!("-MOVED 1 {}", other.address).as_str(); 9]);
    other.reply(&[format!("-MOVED 1 {}", home.address).as_str(); 9]);
    let mut client = start_client(&workdir, &["redis", &home.address]);
    assert!(
        client
            .fails("write", &json!("a"), &json!(1))
            .starts_with("MOVED")
    );
}

#[apply(fast!)]
fn replica_reads_go_to_a_replica_of_the_shard() {
    // The key is in slot 7. The client's server is its master, or that of another shard.
    for (home_slot, other_slot, flags) in [(7, 8, "slave"), (8, 7, "slave"), (7, 8, "slave,fail?")]
    {
        let (home, replica, unused) = (Scripted::new(), Scripted::new(), Scripted::new());
        let (own, other, workdir) = (&home.address, &unused.address, Workdir::new());
        let nodes = format!(
            "m{home_slot} {own}@1 myself,master - 0 0 1 connected {home_slot}\n\
             m{other_slot} {other}@1 master - 0 0 2 connected {other_slot}\n\
             a {other}@1 slave m8 0 0 2 connected\n\
             b {other}@1 slave,fail m7 0 0 1 connected\n\
             c {}@1 {flags} m7 0 0 1 connected\n",
            replica.address
        );
        let nodes = format!("${}\r\n{nodes}", nodes.len());
        let at_home = home.reply(&["+cluster_enabled:1", ":7", &nodes, ":7", &nodes]);
        let at_replica = replica.reply(&["+OK", "+3", "+4"]);
        let mut client = start_client(&workdir, &["redis", own, "--read-from", "replica"]);
        let response = client.call("read", &json!("a"), NULL);
        assert_eq!(response.server.as_ref(), Some(&replica.address));
        assert_eq!(client.ok("read", &json!("b"), NULL), 4);
        assert_eq!(received(&at_replica), "READONLY GET GET");
        assert!(!received(&at_home).contains("GET"));
    }
}
