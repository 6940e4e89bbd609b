//! Process management of the chat backend: every action with its observed effect, and cleanup. The nodes are a stub
//! script, so only process handling is tested.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use paxosctl_engine::plan::{Arrivals, Load, Mix};
use paxosctl_engine::under_test::{Action, Backend, NodeChange, Observation, Op};
use paxosctl_faults::link::{LinkFault, Rule, Side};
use paxosctl_node::event::Event;

use crate::support::stub_cluster::{
    ObservationQueue, apply, kill, names, node_pid, noop, pause, poll_for, restart, start,
};
use crate::support::{Workdir, wait_until};

#[apply(fast!)]
fn cluster_starts_and_leaves_no_process() {
    let workdir = Workdir::new();
    let mut backend = start(&workdir);
    let nodes: Vec<String> = backend
        .processes()
        .map(|(spec, _, _)| spec.name.clone())
        .collect();
    assert_eq!(nodes, ["balancer", "s1", "s2", "s3", "ann"]);
    // Events from before the cluster was ready have time 0.
    let first = poll_for(&mut backend, Duration::ZERO);
    assert!(matches!(
        &first[0],
        Observation::Node { event, .. } if event.at_us == 0 && matches!(event.event, Event::Started { .. })
    ));
    // Teardown must also remove a paused node.
    pause(&mut backend, &["s2"]);
    drop(backend);
    assert_eq!(workdir.processes(), Vec::<u32>::new());
}

#[apply(fast!)]
fn kill_and_start_are_observed() {
    let workdir = Workdir::new();
    let mut backend = start(&workdir);
    let before = node_pid(&backend, "s1");
    let both = ["s1", "s3"];
    let exited = |node: &str| NodeChange::Exited {
        node: node.into(),
        status: "signal 9".into(),
    };
    assert_eq!(kill(&mut backend, &both), [exited("s1"), exited("s3")]);
    assert_eq!(
        kill(&mut backend, &["s1", "zed"]),
        [
            noop("s1", "it is already down"),
            noop("zed", "it was never started")
        ]
    );
    let started = restart(&mut backend, &both);
    let expected = |node: &str| NodeChange::Started {
        node: node.into(),
        pid: node_pid(&backend, node),
    };
    assert_eq!(started, [expected("s1"), expected("s3")]);
    assert_ne!(node_pid(&backend, "s1"), before);
    assert_eq!(
        restart(&mut backend, &["s1"]),
        [noop("s1", "it is already running")]
    );
    // No exit was reported as unexpected.
    let observed = poll_for(&mut backend, Duration::ZERO);
    let died = observed
        .iter()
        .any(|observation| matches!(observation, Observation::Died { .. }));
    assert!(!died, "{observed:?}");
}

#[apply(fast!)]
fn stop_exits_gracefully() {
    let workdir = Workdir::new();
    let mut backend = start(&workdir);
    pause(&mut backend, &["s1"]);
    assert_eq!(
        apply(
            &mut backend,
            Action::Stop {
                nodes: names(&["s2", "s1"])
            }
        ),
        [
            NodeChange::Exited {
                node: "s2".into(),
                status: "exit 0".into()
            },
            noop("s1", "it is paused and cannot stop gracefully"),
        ]
    );
}

#[apply(fast!)]
fn pause_and_resume_are_observed() {
    let workdir = Workdir::new();
    let mut backend = start(&workdir);
    let s1 = names(&["s1"]);
    let paused = NodeChange::Paused { node: "s1".into() };
    let resumed = NodeChange::Resumed { node: "s1".into() };
    let pausing = Action::Pause { nodes: s1.clone() };
    let resuming = Action::Resume { nodes: s1 };
    assert_eq!(
        apply(&mut backend, resuming.clone()),
        [noop("s1", "it is not paused")]
    );
    assert_eq!(apply(&mut backend, pausing.clone()), [paused]);
    let stat =
        fs::read_to_string(format!("/proc/{}/stat", node_pid(&backend, "s1"))).expect("stat");
    assert!(stat.contains(") T "), "{stat}");
    assert_eq!(
        apply(&mut backend, pausing),
        [noop("s1", "it is already paused")]
    );
    assert_eq!(apply(&mut backend, resuming), [resumed]);
    // A paused node can be killed.
    pause(&mut backend, &["s1"]);
    let killed = kill(&mut backend, &["s1"]);
    assert!(matches!(&killed[0], NodeChange::Exited { status, .. } if status == "signal 9"));
}

#[apply(fast!)]
fn link_tables_reach_running_paused_and_dead_nodes() {
    let workdir = Workdir::new();
    let mut backend = start(&workdir);
    let mut observed = ObservationQueue::default();
    kill(&mut backend, &["s2"]);
    pause(&mut backend, &["s3"]);
    let rule = Rule {
        id: "f1".into(),
        from: "s1".into(),
        to: "s2".into(),
        kinds: Vec::new(),
        types: Vec::new(),
        ports: Vec::new(),
        on: Side::Send,
        probability: 1.0,
        what: LinkFault::Drop,
    };
    let now = |node: &str, generation| NodeChange::Links {
        node: node.into(),
        generation,
    };
    let later = |node: &str, generation| NodeChange::LinksLater {
        node: node.into(),
        generation,
    };
    assert_eq!(
        apply(&mut backend, Action::Links { rules: vec![rule] }),
        [
            now("balancer", 1),
            now("s1", 1),
            later("s2", 1),
            later("s3", 1),
            now("ann", 1)
        ]
    );
    // The paused node loads the table when it resumes, and the dead node when it restarts.
    apply(
        &mut backend,
        Action::Resume {
            nodes: names(&["s3"]),
        },
    );
    let of_s3 = observed.next(&mut backend, |observation| match observation {
        Observation::Node { node, event } if node == "s3" => match event.event {
            Event::Links { generation } => Some(generation),
            _ => None,
        },
        _ => None,
    });
    assert_eq!(of_s3, 1);
    restart(&mut backend, &["s2"]);
    let of_s2 = observed.next(&mut backend, |observation| match observation {
        Observation::Node { node, event } if node == "s2" => match event.event {
            Event::Started { links, .. } => Some(links),
            _ => None,
        },
        _ => None,
    });
    assert_eq!(of_s2, 1);
    let healed = apply(&mut backend, Action::Links { rules: Vec::new() });
    assert_eq!(
        healed,
        ["balancer", "s1", "s2", "s3", "ann"].map(|node| now(node, 2))
    );
}

#[apply(fast!)]
fn clients_receive_operations_and_exit_gracefully() {
    let workdir = Workdir::new();
    let mut backend = start(&workdir);
    let mut observed = ObservationQueue::default();
    let read_request = |observation| match observation {
        Observation::Node { node, event } => match event.event {
            Event::ReadAsked { id, .. } => Some((node, id)),
            _ => None,
        },
        _ => None,
    };
    let ann = || "ann".to_string();
    backend.submit(Op::Read { client: ann() });
    assert_eq!(observed.next(&mut backend, read_request), (ann(), 1));
    // Submitting to a paused client, which reads nothing, does not block.
    pause(&mut backend, &["ann"]);
    for _ in 0..2_000 {
        backend.submit(Op::Say {
            client: ann(),
            text: "x".repeat(100),
        });
    }
    apply(
        &mut backend,
        Action::Resume {
            nodes: names(&["ann"]),
        },
    );
    let mut last = 1;
    while last < 2_001 {
        last = observed.next(&mut backend, read_request).1;
    }
    backend.submit(Op::Join {
        client: "bob".into(),
    });
    backend.submit(Op::Load {
        name: "load1".into(),
        load: Load {
            clients: 2,
            rate: None,
            arrivals: Arrivals::Steady,
            burst: None,
            mix: Mix::default(),
            kafka: Default::default(),
            watch: Default::default(),
            work: None,
            bytes: (1, 2),
            lasts: Duration::from_secs(1),
            seed: 1,
        },
    });
    let mut joined = Vec::new();
    while joined.len() < 2 {
        joined.push(
            observed.next(&mut backend, |observation| match observation {
                Observation::Node { node, event } => {
                    matches!(event.event, Event::Joined { .. }).then_some(node)
                }
                _ => None,
            }),
        );
    }
    joined.sort();
    assert_eq!(joined, ["bob", "load1"]);
    backend.submit(Op::Leave {
        client: "bob".into(),
    });
    backend.submit(Op::EndLoad {
        name: "load1".into(),
    });
    let (bob, load) = (node_pid(&backend, "bob"), node_pid(&backend, "load1"));
    wait_until("the clients end", || {
        let new = poll_for(&mut backend, Duration::from_millis(10));
        let died = |observation: &Observation| matches!(observation, Observation::Died { .. });
        assert!(!new.iter().any(died), "{new:?}");
        let gone = |pid: u32| !PathBuf::from(format!("/proc/{pid}")).exists();
        (gone(bob) && gone(load)).then_some(())
    });
    // Clients that left receive no more link tables.
    let nodes = apply(&mut backend, Action::Links { rules: Vec::new() }).len();
    assert_eq!(nodes, 5);
}
