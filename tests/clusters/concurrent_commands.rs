//! Random fault commands, issued concurrently against one chat while a client writes. Some commands are killed.
//!
//! After each round, `ps` must list exactly the faults that the nodes' files and processes show, and `heal --wait` must
//! restore the cluster.

use std::collections::BTreeSet;
use std::fs;
use std::thread;
use std::time::Duration;

use paxosctl::internal::Identity;
use paxosctl_engine::fault::KINDS;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use crate::support::live_cluster::LiveCluster;
use crate::support::{Output, Workdir, wait_for_exit, wait_until};

const WORKERS: usize = 6;
const ROUND_COMMANDS: usize = 50;

/// Commands whose effects a heal undoes. `;` separates arguments. `NODE`, `SERVER` and `LINK` stand for random targets,
/// and `FOR` for an optional duration.
const TRANSIENT: &[&str] = &[
    "kill;NODE;FOR",
    "stop;NODE;FOR",
    "restart;NODE",
    "pause;NODE;FOR",
    "resume;NODE",
    "heal",
    "heal;SERVER",
    "heal;--id;ID",
    "isolate;SERVER;FOR",
    "partition;halves;FOR",
    "drop;LINK;FOR",
    "delay;LINK;--by;40ms;FOR",
    "duplicate;LINK;FOR",
    "reorder;LINK;--within;10ms;FOR",
    "bandwidth;LINK;--to;100kB/s;FOR",
    "reset;LINK;FOR",
    "refuse;LINK;FOR",
    "mode;SERVER;a:0.05;FOR",
    "slow-disk;SERVER;--by;20ms;FOR",
    "fail-fsync;SERVER;FOR",
    "disk-full;SERVER;FOR",
    "torn-write;SERVER;FOR",
    "power-off;SERVER;FOR",
    "clock;SERVER;--jump;+1h;FOR",
];
/// Commands after which a server does not vote until it is replaced, or is a member no longer. A round has one.
const PERMANENT: &[&str] = &["wipe", "flip-byte", "roll-back", "replace", "remove", "add"];

#[apply(fast!)]
fn every_fault_of_the_chat_is_among_the_commands() {
    let workdir = Workdir::new();
    workdir.run(&["up", "-d", "--servers", "1"]).expect_code(0);
    for kind in KINDS.iter().filter(|kind| kind.has_command) {
        let name = kind.name.replace('_', "-");
        let is_listed = |line: &&str| line.split(';').next() == Some(&name);
        if !TRANSIENT.iter().chain(PERMANENT).any(is_listed) {
            let arguments = [&name, "s1", "s1"];
            let refused = workdir.run(&arguments[..2 + usize::from(name == "do")]);
            let reason = &refused.expect_code(2).stderr;
            assert!(reason.contains("the chat"), "{name}: {reason}");
        }
    }
}

#[apply(costly!)]
fn concurrent_and_killed_commands_hide_no_fault() {
    run_rounds(test_settings::sample_or_all(PERMANENT.len(), 40));
}

#[apply(slow!)]
fn manual_two_thousand_concurrent_commands() {
    run_rounds(2000 / ROUND_COMMANDS);
}

fn run_rounds(rounds: usize) {
    let workdir = Workdir::new();
    let up = ["up", "-d", "--name", "live", "--disk", "breakable"];
    workdir.run(&up).expect_code(0);
    let load = r#"{"sessions":2,"rate":40.0,"bytes":[16,200],"lasts_ms":3600000,"seed":1}"#;
    let (mut client, _) = LiveCluster::attach(&workdir).client("load", &["--load", load]);
    let mut rng = ChaCha8Rng::seed_from_u64(test_settings::seed());
    for round in 0..rounds {
        let servers = voters(&workdir);
        let victim = servers.choose(&mut rng).expect("a server").clone();
        let permanent = match PERMANENT[round % PERMANENT.len()] {
            "add" => ["add".to_owned(), unused_name(&servers)],
            kind => [kind.to_owned(), victim.clone()],
        };
        let mut commands = vec![permanent.to_vec()];
        commands.extend((1..ROUND_COMMANDS).map(|_| transient(&servers, round, &mut rng)));
        commands.shuffle(&mut rng);
        let kills = commands.iter().map(|_| {
            let delay = Duration::from_micros(rng.random_range(0..80_000));
            rng.random_bool(0.1).then_some(delay)
        });
        let commands = Vec::from_iter(commands.iter().zip(kills));
        thread::scope(|scope| {
            // A membership change waits for a quorum, and so for the heal.
            let (changes, others): (Vec<_>, Vec<_>) = (commands.into_iter())
                .partition(|(command, _)| ["add", "remove", "replace"].contains(&&*command[0]));
            let spawn = |commands: Vec<(&Vec<String>, Option<Duration>)>| {
                let commands =
                    Vec::from_iter(commands.into_iter().map(|(line, at)| (line.clone(), at)));
                let workdir = &workdir;
                scope.spawn(move || {
                    commands
                        .iter()
                        .for_each(|(line, at)| issue(workdir, line, *at))
                })
            };
            spawn(changes);
            let shares = others.chunks(ROUND_COMMANDS.div_ceil(WORKERS));
            for worker in Vec::from_iter(shares.map(|share| spawn(share.to_vec()))) {
                worker.join().expect("its commands end as expected");
            }
            audit(&workdir);
            heal(&workdir);
        });
        // The change may have been refused for want of a quorum, or killed before it was requested.
        let repair = match permanent[0].as_str() {
            "add" | "remove" => [permanent[0].as_str(), &permanent[1]],
            _ => ["replace", &victim],
        };
        let repaired = workdir.run(&repair);
        assert!(
            [0, 4].contains(&repaired.code()),
            "{repair:?}: {}",
            repaired.stderr
        );
        heal(&workdir);
        let status = audit(&workdir);
        assert_eq!(status["faults"], Value::Array(Vec::new()), "{status}");
        let mut chat = workdir.shell("echo alive | paxosctl chat --name ann");
        wait_for_exit(chat.spawn().expect("a shell")).expect_code(0);
    }
    drop(client.stdin.take());
    wait_for_exit(client).expect_code(0);
    workdir.run(&["down"]).expect_code(0);
    let compare = ["log", "compare", ".paxosctl/clusters/live"];
    workdir.run(&compare).expect_code(0);
    workdir.run(&["plan", "export"]).expect_code(0);
}

fn heal(workdir: &Workdir) {
    let healed = workdir.run(&["heal", "--wait"]);
    if healed.code() != 0 {
        let state = "paxosctl ps; paxosctl members; tail -n 30 .paxosctl/clusters/live/*.log .paxosctl/clusters/live/s*/events.jsonl";
        println!(
            "{}",
            wait_for_exit(workdir.shell(state).spawn().expect("a shell")).stdout
        );
    }
    healed.expect_code(0);
}

fn voters(workdir: &Workdir) -> Vec<String> {
    let members = workdir.run(&["members", "--json"]).json();
    let mut servers = members["servers"].as_array().expect("servers").clone();
    servers.retain(|server| server["state"] != "removed");
    assert!(
        servers.iter().all(|server| server["state"] == "votes"),
        "{members}"
    );
    servers
        .iter()
        .map(|server| text(&server["server"]))
        .collect()
}

/// The lowest name that `add` accepts.
fn unused_name(servers: &[String]) -> String {
    let mut names = (1..).map(|number| format!("s{number}"));
    names.find(|name| !servers.contains(name)).expect("a name")
}

fn text(value: &Value) -> String {
    value.as_str().expect("text").to_owned()
}

fn transient(servers: &[String], round: usize, rng: &mut ChaCha8Rng) -> Vec<String> {
    let template = TRANSIENT.choose(rng).expect("a command");
    let mut pick = |more: &[&str]| {
        let all = servers
            .iter()
            .map(String::as_str)
            .chain(more.iter().copied());
        Vec::from_iter(all)
            .choose(rng)
            .expect("a target")
            .to_string()
    };
    let (node, server) = (pick(&["balancer", "all", "leader"]), pick(&["random(1)"]));
    let link = format!("{} <-> rest", pick(&[]));
    let id = format!(
        "h{}",
        round * ROUND_COMMANDS * 3 / 4 + rng.random_range(1..20)
    );
    let length = format!("--for={}ms", rng.random_range(1..300));
    let is_timed = rng.random_bool(0.6);
    let arguments = template.split(';').filter_map(|word| match word {
        "NODE" => Some(node.clone()),
        "SERVER" => Some(server.clone()),
        "LINK" => Some(link.clone()),
        "ID" => Some(id.clone()),
        "FOR" => is_timed.then(|| length.clone()),
        word => Some(word.to_owned()),
    });
    arguments.collect()
}

/// Runs a command, or kills it after a delay.
fn issue(workdir: &Workdir, command: &[String], kill_after: Option<Duration>) {
    let arguments = Vec::from_iter(command.iter().map(String::as_str));
    let mut child = workdir.command(&arguments).spawn().expect("it starts");
    if let Some(delay) = kill_after {
        // The delay is the input: it chooses the moment of the kill.
        thread::sleep(delay);
        child.kill().expect("killed");
    }
    let output = wait_for_exit(child);
    assert!(is_expected(&output), "{command:?}: {output:?}");
}

/// Whether a command succeeded, had no effect, was killed, or failed for a reason that another command can cause.
fn is_expected(output: &Output) -> bool {
    let reasons = [
        "there is no fault",
        "was removed",
        "this cluster has s",
        "is not a majority",
        "no server re",
        // A disk fault or another command can end a server while it starts.
        "it exited before it was ready",
        // Another command can keep the new server down. The round repeats the change after the heal.
        "the change goes on in the background",
    ];
    let has_reason = reasons.iter().any(|reason| output.stderr.contains(reason));
    [0, 4, 137].contains(&output.code()) || has_reason
}

/// Waits until the faults that `ps` lists agree with the nodes. The timers of killed commands may still be running, but
/// a hidden fault stays.
fn audit(workdir: &Workdir) -> Value {
    let mut last = None;
    wait_until("`ps` lists the faults in force", || {
        let status = workdir.run(&["ps", "--json"]).expect_code(0).json();
        let difference = difference(workdir, &status);
        if difference.is_some() && difference != last {
            println!("{difference:?}");
        }
        last = difference;
        last.is_none().then_some(status)
    })
}

fn difference(workdir: &Workdir, status: &Value) -> Option<String> {
    let faults = status["faults"].as_array().expect("faults");
    let nodes = status["nodes"].as_array().expect("nodes");
    nodes.iter().find_map(|node| {
        let name = text(&node["name"]);
        let listed = |kinds: &[&str]| -> BTreeSet<String> {
            let faults = faults.iter().filter(|fault| {
                let mut nodes = fault["nodes"].as_array().expect("nodes").iter();
                kinds.iter().any(|kind| fault["kind"] == *kind)
                    && (fault["kind"] == "network" || nodes.any(|other| *other == name))
            });
            faults.map(|fault| text(&fault["id"])).collect()
        };
        let installed = |file: &str| -> BTreeSet<String> {
            let path = format!(".paxosctl/clusters/live/{name}/{file}");
            let bytes = fs::read(workdir.path().join(path)).unwrap_or_default();
            let table: Value = serde_json::from_slice(&bytes).unwrap_or_default();
            let rules = table["rules"].as_array().into_iter().flatten();
            rules.map(|rule| text(&rule["id"])).collect()
        };
        let pid = node["pids"][0].as_u64();
        let process = pid.and_then(|pid| Identity::from_pid(pid as u32));
        let is_running = process.is_some_and(|process| !process.is_stopped());
        let agrees = installed("links.json") == listed(&["network"])
            && (!is_running || installed("machine.json") == listed(&["host"]))
            && (!is_running || listed(&["process"]).is_empty())
            && (is_running || !listed(&["process", "host", "members"]).is_empty());
        (!agrees).then(|| format!("{node} has other faults than {}", status["faults"]))
    })
}
