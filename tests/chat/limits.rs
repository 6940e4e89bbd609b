//! The limits of a chat server's process, which the simulator does not have.

use paxosctl_node::ids::ClientId;
use paxosctl_node::value::Command;
use paxosctl_node::wire::frame::FrameDecoder;
use paxosctl_node::wire::{ClientMessage, HelloResponse, Role, ServerMessage};

use crate::support::live_cluster::{LiveCluster, receive, send};
use crate::support::{Workdir, wait_for_exit, wait_until};

#[apply(fast!)]
fn a_server_refuses_clients_beyond_its_limit_until_one_leaves() {
    let workdir = Workdir::new();
    let mut up = workdir.shell("ulimit -n 200 && paxosctl up -d --servers 1 --name live");
    wait_for_exit(up.spawn().expect("started")).expect_code(0);
    let mut live = LiveCluster::attach(&workdir);
    let mut connect = || {
        let mut stream = live.connect_raw("s1");
        match live.handshake(&mut stream, live.id, "ann", Role::Client) {
            HelloResponse::Refused { reason } => Err(reason),
            _ => Ok(stream),
        }
    };
    // Clients get half of the descriptors.
    let mut open = Vec::from_iter((0..100).map(|_| wait_until("a permit", || connect().ok())));
    let reason = connect().expect_err("a refusal");
    assert!(reason.contains("connection limit for clients"), "{reason}");
    open.pop();
    wait_until("the permit is free", || connect().ok());
    live.down();
}

#[apply(costly!)]
fn delayed_messages_use_bounded_memory() {
    let workdir = Workdir::new();
    let up = ["up", "-d", "--servers", "1", "--name", "live"];
    workdir.run(&up).expect_code(0);
    workdir.run(&["mode", "s1", "r:600"]).expect_code(0);
    let mut live = LiveCluster::attach(&workdir);
    let mut writer = live.connect_client("s1", "writer");
    // 512 MiB, which is twice the limit.
    let message = ClientMessage::Say(Command {
        client: ClientId(7),
        seq: 1,
        name: "writer".to_owned(),
        at_ms: 0,
        text: "x".repeat(Command::MAX_TEXT_BYTES),
    });
    (0..8192).for_each(|_| send(&mut writer, &message));
    // The mode does not delay this request, which is read last.
    send(&mut writer, &ClientMessage::Status);
    let response = receive(&mut writer, &mut FrameDecoder::new());
    assert!(matches!(response, ServerMessage::Status(_)), "{response:?}");
    let memory = live.node("s1").peak_memory_mib();
    assert!((200..400).contains(&memory), "s1 held {memory} MiB");
    live.down();
}
