//! Three servers, each in a host of its own. One is cut off from the others, and comes back.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use paxosctl_hosts::{Host, HostSpec, Network, Program, Rule, Table, What};
use paxosctl_judge::linear::{Budget, ModelKind, Verdict, import, judge};

const PATIENCE: Duration = Duration::from_secs(10);

/// The `register` example, which `cargo test` builds. For a `[[bin]]` this would be `env!("CARGO_BIN_EXE_register")`.
fn server_program() -> PathBuf {
    let test = std::env::current_exe().expect("the path of this test");
    let profile_dir = test.ancestors().nth(2).expect("target/PROFILE/deps/TEST");
    profile_dir.join("examples/register")
}

fn address(number: u8) -> SocketAddrV4 {
    SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, number + 1), 7000)
}

/// What a client in the host of this server sees that asks it.
fn ask(hosts: &mut [Host], number: u8, line: &str) -> String {
    let host = &mut hosts[usize::from(number)];
    let mut stream = host.connect(address(number), PATIENCE).expect("it listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("set");
    writeln!(stream, "{line}").expect("sent");
    let answer = BufReader::new(stream).lines().next();
    answer.expect("an answer").expect("a line")
}

#[test]
fn who_is_cut_off_serves_nobody_and_comes_back() {
    let place = tempfile::tempdir().expect("a directory");
    let network = Network::start(1).expect("a network");
    let mut hosts = Vec::new();
    for number in 0..3 {
        let name = format!("s{number}");
        let dir = place.path().join(&name);
        fs::create_dir(&dir).expect("a directory");
        let spec = HostSpec::new(&name, *address(number).ip(), &dir);
        let mut host = Host::start(&network, &spec).unwrap_or_else(|refused| panic!("{refused}"));
        let mut argv = vec![server_program().into(), number.to_string().into()];
        argv.extend((0..3).map(|number| address(number).to_string().into()));
        let words = File::create(dir.join("words")).expect("a file");
        let program = Program::new(argv, &dir, words).expect("a program");
        host.run(program).expect("it starts");
        while host.connect(address(number), PATIENCE).is_err() {
            thread::sleep(Duration::from_millis(1));
        }
        hosts.push(host);
    }

    let mut seen = Vec::new();
    let mut client = |number, line| seen.push((number, line, ask(&mut hosts, number, line)));
    client(0, "write old");
    client(2, "read");
    let links = |rules| Table {
        rules,
        ..Table::default()
    };
    let cut = vec![
        Rule::new("cut", "s0", "*", What::Drop),
        Rule::new("cut", "*", "s0", What::Drop),
    ];
    network.set_links_checked(links(cut)).expect("sound rules");
    client(0, "write lost");
    client(0, "read");
    client(1, "write new");
    client(2, "read");
    network
        .set_links_checked(links(Vec::new()))
        .expect("sound rules");
    client(0, "read");

    let by_first = seen.iter().filter(|(number, ..)| *number == 0);
    let by_first: Vec<&str> = by_first.map(|(.., answer)| answer.as_str()).collect();
    assert_eq!(by_first, ["written", "no majority", "no majority", "new"]);
    // The others go on, and what all clients saw must be what a single register could have answered.
    let history = import(history(&seen).as_bytes(), ModelKind::Register, 1 << 20).expect("sound");
    let budget = Budget {
        bytes: 1 << 30,
        give_up: &|| false,
    };
    let judgement = judge(&history, &budget);
    assert_eq!(judgement.verdict, Verdict::Linearizable, "{seen:?}");
}

/// What was asked, as the judge reads it: a call and what came of it, one after the other.
fn history(seen: &[(u8, &str, String)]) -> String {
    let mut lines = String::new();
    for (process, (_, line, answer)) in seen.iter().enumerate() {
        let (function, value) = line.split_once(' ').unwrap_or((line, ""));
        let (end, read) = match answer.as_str() {
            // Nobody knows whether it happened.
            "no majority" => (":info", value),
            "written" => (":ok", value),
            read => (":ok", read),
        };
        for (kind, value) in [(":invoke", value), (end, read)] {
            let value = match value {
                "" => "nil".to_owned(),
                value => format!("{value:?}"),
            };
            lines +=
                &format!("{{:process {process}, :type {kind}, :f :{function}, :value {value}}}\n");
        }
    }
    lines
}
