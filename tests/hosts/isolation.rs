//! Isolated hosts (Linux namespaces joined by a TUN switch): the environment inside, link faults, and cleanup.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream, ToSocketAddrs, UdpSocket};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::Signal;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn, connect, recv, send,
    setsockopt, socket, sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike};
use nix::unistd::Pid;
use paxosctl::internal::ProcStat;
use paxosctl_faults::link::LinkRules;
use paxosctl_hosts::{HostError, LinkFault};

use crate::harness::{Need, require};
use crate::support::hosts::{
    Lan, address, program, rerun_as_nobody, role_arg, shell, socket_addr, spawn_local_role,
    spawn_role, wait_for_program,
};
use crate::support::{Workdir, wait_for_exit, wait_until};

/// The multicast group that all listeners join.
const MULTICAST_GROUP: Ipv4Addr = Ipv4Addr::new(239, 1, 2, 3);
const BROADCAST_PORT: u16 = 5555;

/// Pings each host in the role's argument once, and exits with the number of hosts that did not reply.
#[apply(role!)]
fn ping_role() {
    let arg = role_arg();
    let mut silent = 0;
    for name in arg.split(' ') {
        let to = (name, 0).to_socket_addrs().expect("a known name").next();
        let Some(std::net::SocketAddr::V4(to)) = to else {
            panic!("{name} has no address");
        };
        let flags = SockFlag::empty();
        let icmp = SockProtocol::Icmp;
        let socket = socket(AddressFamily::Inet, SockType::Datagram, flags, icmp);
        let socket = socket.expect("everybody may ping");
        let timeout = TimeVal::milliseconds(400);
        setsockopt(&socket, sockopt::ReceiveTimeout, &timeout).expect("set");
        connect(socket.as_raw_fd(), &SockaddrIn::from(to)).expect("a route");
        // An ICMP echo request. The kernel fills in the identifier and the checksum.
        let request = [8, 0, 0, 0, 0, 0, 0, 1];
        send(socket.as_raw_fd(), &request, MsgFlags::empty()).expect("sent");
        let mut response = [0; 64];
        silent += i32::from(recv(socket.as_raw_fd(), &mut response, MsgFlags::empty()).is_err());
    }
    std::process::exit(silent);
}

/// An echo server. Tests bind it to a port that is privileged outside the host.
#[apply(role!)]
fn echo_role() {
    let arg = role_arg();
    let listener = TcpListener::bind(arg).expect("bound");
    for mut stream in listener.incoming().flatten() {
        std::thread::spawn(move || {
            std::io::copy(&mut stream.try_clone().expect("a file"), &mut stream)
        });
    }
}

/// Repeatedly sends a request on one connection and opens a new connection. Prints both outcomes whenever either
/// changes.
#[apply(role!)]
fn caller_role() {
    let arg = role_arg();
    let round_trip = |stream: &mut TcpStream| {
        let written = stream.write_all(b"x");
        written.and_then(|()| stream.read_exact(&mut [0]))
    };
    let (mut open, mut last) = (None, String::new());
    loop {
        let another = TcpStream::connect(&arg);
        let connect_result = another.as_ref().map_err(|error| error.kind());
        let connect_result =
            connect_result.map_or_else(|kind| format!("{kind:?}"), |_| "Made".to_owned());
        let exchange = match open.as_mut().map(round_trip) {
            None => "None".to_owned(),
            Some(Ok(())) => "Answered".to_owned(),
            Some(Err(error)) => format!("{:?}", error.kind()),
        };
        if exchange != "Answered" {
            open = another.ok();
        }
        let now = format!("{connect_result} {exchange}");
        if now != last {
            println!("{now}");
        }
        last = now;
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Prints received broadcast and multicast datagrams. The role's argument is the number to wait for.
#[apply(role!)]
fn hear_role() {
    let arg = role_arg();
    let socket = UdpSocket::bind(("0.0.0.0", BROADCAST_PORT)).expect("bound");
    let any = Ipv4Addr::UNSPECIFIED;
    socket
        .join_multicast_v4(&MULTICAST_GROUP, &any)
        .expect("joined");
    println!("listening");
    for _ in 0..arg.parse().expect("a number") {
        let mut buffer = [0; 100];
        let (length, from) = socket.recv_from(&mut buffer).expect("heard");
        let text = String::from_utf8_lossy(&buffer[..length]);
        println!("{text} from {}", from.ip());
    }
}

/// Discovers its own address as unconfigured programs do, and announces it by broadcast and multicast.
#[apply(role!)]
fn tell_role() {
    let socket = UdpSocket::bind("0.0.0.0:0").expect("bound");
    // Connecting a UDP socket sends nothing: it only selects a route.
    socket.connect("10.255.255.255:9").expect("a way");
    let own = socket.local_addr().expect("an address").ip();
    let socket = UdpSocket::bind("0.0.0.0:0").expect("bound");
    socket.set_broadcast(true).expect("set");
    for all in [Ipv4Addr::BROADCAST, address(255), MULTICAST_GROUP] {
        let text = format!("{own} to {all}");
        socket
            .send_to(text.as_bytes(), (all, BROADCAST_PORT))
            .expect("sent");
    }
}

/// Starts two hosts with background processes, writes their init PIDs to a file, and waits to be killed.
#[apply(role!)]
fn owner_role() {
    let arg = role_arg();
    let lan = Lan::new(2);
    let mut hosts = [1, 2].map(|number| (lan.spec(number).dir, lan.start(number)));
    for (dir, host) in &mut hosts {
        let pid = shell(host, dir, "setsid nohup sleep 1000 & kill -STOP $$");
        wait_until("both run", || (host.alive().len() == 2).then_some(()));
        assert!(host.alive().contains(&pid));
    }
    let inits = hosts.iter().map(|(_, host)| host.init_pid().to_string());
    std::fs::write(arg, inits.collect::<Vec<_>>().join(" ") + "\n").expect("a file");
    loop {
        std::thread::park();
    }
}

/// Starts and kills fifty hosts, and checks for leaked descriptors, threads, children and mounts.
#[apply(role!)]
fn fifty_role() {
    let lan = Lan::new(1);
    let count = |path: &str| std::fs::read_dir(path).expect("/proc").count();
    let children = || std::fs::read_to_string("/proc/thread-self/children").unwrap_or_default();
    let mounts = || std::fs::read_to_string("/proc/self/mountinfo").expect("/proc");
    let resources = || (count("/proc/self/fd"), children(), mounts());
    let threads = || count("/proc/self/task");
    let (before, threads_before) = (resources(), threads());
    for _ in 0..50 {
        let mut host = lan.start(1);
        shell(&mut host, &lan.spec(1).dir, "sleep 1000 & sleep 1000");
        host.kill();
    }
    assert_eq!(resources(), before);
    // A thread stays listed for a moment after it is joined, so either count may be too high.
    wait_until("the threads end", || {
        (threads() <= threads_before).then_some(())
    });
    let files = std::fs::read_dir(lan.spec(1).dir).expect("a directory");
    let files: Vec<_> = files.flatten().map(|file| file.file_name()).collect();
    assert_eq!(files, ["out"]);
    println!("nothing is left");
}

#[apply(fast!)]
fn program_sees_an_isolated_environment() {
    let lan = Lan::new(2);
    let spec = lan.spec(1);
    let mut host = lan.start(1);
    // Only test for write permission, so that a bug cannot modify the real machine.
    let dir = spec.dir.display();
    let line = format!(
        "hostname; id -u; pwd; echo $HOME $TMPDIR; cat /etc/hosts; ls /proc/self/fd | wc -l; \
         for dir in . {dir} /tmp /run /dev/shm /dev/null; do test -w $dir || echo $dir is closed; done; \
         for dir in / /etc /usr {dir}/.. /proc/sys/kernel/panic; do test -w $dir && echo $dir is open; done; \
         ls -A /tmp /run; ps ax | wc -l; env | wc -l"
    );
    let pid = shell(&mut host, &spec.dir, &line);
    let (status, out) = wait_for_program(&mut host, &spec.dir, pid);
    // In /tmp the host sees only its own directory, and paxosctl's working directory if that is below /tmp.
    let top = |path: &Path| {
        let below = path.strip_prefix("/tmp").ok()?;
        Some(below.iter().next()?.display().to_string())
    };
    let here = std::env::current_dir().expect("a directory");
    let tops: BTreeSet<String> = [top(&spec.dir), top(&here)].into_iter().flatten().collect();
    let tops: Vec<String> = tops.into_iter().collect();
    let user = nix::unistd::geteuid().as_raw();
    let user = if user == 0 { 1000 } else { user };
    let expected = format!(
        "s1\n{user}\n/run/s1\n/run/s1 /run/s1\n127.0.0.1\tlocalhost\n10.20.30.1\ts1\n10.20.30.2\ts2\n4\n\
         /run:\ns1\n\n/tmp:\n{}\n",
        tops.join("\n")
    );
    assert!(out.starts_with(&expected), "{out}\nexpected:\n{expected}");
    assert_eq!(status, "exit 0");
}

#[apply(fast!)]
fn exit_statuses_and_missing_programs_are_reported() {
    let lan = Lan::new(1);
    let dir = lan.spec(1).dir;
    let mut host = lan.start(1);
    for (line, expected) in [("exit 3", "exit 3"), ("kill -9 $$", "signal 9")] {
        let pid = shell(&mut host, &dir, line);
        assert_eq!(wait_for_program(&mut host, &dir, pid).0, expected);
    }
    let refused = host.run(program(&dir, &["no-such-program"], &[]));
    let name = "no-such-program".to_owned();
    assert_eq!(refused, Err(HostError::NoProgram { program: name }));
    lan.workdir.write_script("s1/script", "#!/no/such/shell\n");
    let refused = host
        .run(program(&dir, &["./script"], &[]))
        .expect_err("no shell");
    assert!(
        refused.to_string().contains("interpreter of ./script"),
        "{refused}"
    );
}

#[apply(fast!)]
fn ten_hosts_reach_each_other_by_name() {
    let lan = Lan::new(10);
    let mut hosts: Vec<_> = (1..=10).map(|i| (lan.spec(i).dir, lan.start(i))).collect();
    let all: Vec<String> = (1..=10).map(|i| format!("s{i}")).collect();
    let pids: Vec<_> = hosts
        .iter_mut()
        .map(|(dir, host)| spawn_role(host, dir, "ping_role", &all.join(" ")))
        .collect();
    for ((dir, host), pid) in hosts.iter_mut().zip(pids) {
        let (status, out) = wait_for_program(host, dir, pid);
        assert_eq!(status, "exit 0", "{out}");
    }
    let traffic = lan.network.traffic();
    assert_eq!(traffic.len(), 90);
    // One request and one reply.
    assert!(
        traffic.iter().all(|link| link.passed.packets == 2),
        "{traffic:?}"
    );
}

#[apply(fast!)]
fn drop_rule_is_a_one_way_black_hole() {
    let lan = Lan::new(3);
    let (dir, mut first) = (lan.spec(1).dir, lan.start(1));
    let _others = [lan.start(2), lan.start(3)];
    let mut silent = |to: &str| {
        let pid = spawn_role(&mut first, &dir, "ping_role", to);
        wait_for_program(&mut first, &dir, pid).0
    };
    let lost = |from: &str, to: &str| {
        let traffic = lan.network.traffic();
        let link = traffic
            .iter()
            .find(|link| link.from == from && link.to == to);
        link.expect("both are there").lost.packets
    };
    lan.drop_packets("s1", "s2");
    assert_eq!(silent("s2 s3"), "exit 1");
    assert_eq!((lost("s1", "s2"), lost("s2", "s1")), (1, 0));
    // The request arrives and the reply is dropped.
    lan.drop_packets("s2", "s1");
    assert_eq!(silent("s2 s3"), "exit 1");
    assert_eq!((lost("s1", "s2"), lost("s2", "s1")), (1, 1));
    let hits = lan.network.hits();
    let of = |from: &str, to: &str| hits.iter().find(|hit| hit.from == from && hit.to == to);
    assert_eq!(of("s2", "s1").map(|hit| hit.packets), Some(1), "{hits:?}");
    lan.network.set_links(LinkRules::default()).expect("sound");
    assert_eq!(silent("s2 s3"), "exit 0");
}

#[apply(fast!)]
fn rules_refuse_and_reset_connections() {
    let lan = Lan::new(2);
    let (mut listener, mut caller) = (lan.start(1), lan.start(2));
    let address = socket_addr(1, 80).to_string();
    spawn_role(&mut listener, &lan.spec(1).dir, "echo_role", &address);
    let dir = lan.spec(2).dir;
    spawn_role(&mut caller, &dir, "caller_role", &address);
    // Search only after the previous match: the last line may predate the new rule.
    let mut seen = 0;
    let mut wait_for_line = |wanted: &str| {
        seen = wait_until(wanted, || {
            let out = std::fs::read_to_string(dir.join("out")).unwrap_or_default();
            let at = out[seen..].find(&format!("{wanted}\n"))?;
            Some(seen + at + wanted.len())
        });
    };
    wait_for_line("Made Answered");
    lan.set_rule("s2", "s1", 1.0, LinkFault::Reset);
    wait_for_line("Made ConnectionReset");
    assert!(lan.network.hits()[0].packets > 0);
    // A connection opened while the rule is active is not reset.
    wait_for_line("Made Answered");
    lan.set_rule("s2", "s1", 1.0, LinkFault::Refuse);
    wait_for_line("ConnectionRefused Answered");
    lan.network
        .set_links(LinkRules::default())
        .expect("a sound table");
    wait_for_line("Made Answered");
}

#[apply(fast!)]
fn a_checked_rule_must_name_known_hosts() {
    let lan = Lan::new(2);
    let _hosts = [lan.start(1), lan.start(2)];
    let cut = |from, to| LinkRules {
        rules: vec![paxosctl_hosts::Rule::new("cut", from, to, LinkFault::Drop)],
        ..LinkRules::default()
    };
    for (from, to, unknown) in [("s1", "S2", "S2"), ("10.0.0.1", "*", "10.0.0.1")] {
        let error = lan
            .network
            .set_links_checked(cut(from, to))
            .expect_err(unknown);
        assert_eq!(
            error.to_string(),
            format!("rule `cut` names the unknown host `{unknown}`; the hosts are [s1, s2]")
        );
        lan.network
            .set_links(cut(from, to))
            .expect("the host may start later");
    }
    lan.network
        .set_links_checked(cut("*", "s2"))
        .expect("known hosts");
}

#[apply(fast!)]
fn connect_originates_inside_the_host() {
    let lan = Lan::new(2);
    let (dir, mut server, mut other) = (lan.spec(1).dir, lan.start(1), lan.start(2));
    spawn_role(&mut server, &dir, "echo_role", "0.0.0.0:80");
    let timeout = Duration::from_secs(10);
    let mut stream = wait_until("it listens", || {
        other.connect(socket_addr(1, 80), timeout).ok()
    });
    stream.write_all(b"hello").expect("sent");
    let mut response = [0; 5];
    stream.read_exact(&mut response).expect("an answer");
    assert_eq!(&response, b"hello");
    // Each host has its own port 80, separate from the real machine's.
    let own = std::net::SocketAddrV4::new([127, 0, 0, 1].into(), 80);
    assert!(server.connect(own, timeout).is_ok());
    let refused = other.connect(own, timeout).expect_err("nobody listens");
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
    lan.drop_packets("s2", "s1");
    let silent = other.connect(socket_addr(1, 80), Duration::from_millis(50));
    assert_eq!(
        silent.expect_err("a black hole").kind(),
        ErrorKind::TimedOut
    );
}

#[apply(fast!)]
fn pause_stops_concurrently_forked_processes() {
    let lan = Lan::new(1);
    let (dir, mut host) = (lan.spec(1).dir, lan.start(1));
    shell(
        &mut host,
        &dir,
        "f() { while :; do (:) & done; }; f & f & wait",
    );
    for _ in 0..20 {
        host.pause();
        let stopped = |pid: &Pid| {
            let stat = ProcStat::read(pid.as_raw() as u32);
            stat.is_none_or(|stat| stat.state == 'T' || stat.is_gone())
        };
        wait_until("every process is stopped", || {
            host.alive().iter().all(stopped).then_some(())
        });
        // Processes that were being forked during the pause are stopped too, and no new ones appear.
        let all = wait_until("they are stopped, too", || {
            let all = host.alive();
            all.iter().all(stopped).then_some(all)
        });
        assert!(host.alive().iter().all(|pid| all.contains(pid)));
        host.resume();
        wait_until("they go on", || (host.alive() != all).then_some(()));
    }
    host.signal_all(Signal::SIGKILL);
    wait_until("all are dead", || host.alive().is_empty().then_some(()));
}

#[apply(fast!)]
fn a_program_that_starts_in_a_paused_host_waits_and_signals_reach_one_process() {
    let lan = Lan::new(1);
    let (dir, mut host) = (lan.spec(1).dir, lan.start(1));
    host.pause();
    let pid = shell(&mut host, &dir, "sleep 1000 & wait");
    let state = || ProcStat::read(pid.as_raw() as u32).map(|stat| stat.state);
    wait_until("it is stopped", || (state() == Some('T')).then_some(()));
    host.resume();
    let all = wait_until("both run", || {
        Some(host.alive()).filter(|all| all.len() == 2)
    });
    host.signal(pid, Signal::SIGTERM);
    assert_eq!(wait_for_program(&mut host, &dir, pid).0, "signal 15");
    let sleep = *all.iter().find(|other| **other != pid).expect("two");
    assert_eq!(host.alive(), [sleep]);
    host.signal(sleep, Signal::SIGTERM);
    wait_until("it ends, too", || host.alive().is_empty().then_some(()));
}

/// The processes in any of these PID namespaces.
fn processes_in_pidns(inits: &[std::path::PathBuf]) -> Vec<String> {
    let processes = std::fs::read_dir("/proc").expect("/proc").flatten();
    let members = processes.filter(|process| {
        let namespace = std::fs::read_link(process.path().join("ns/pid"));
        namespace.is_ok_and(|namespace| inits.contains(&namespace))
    });
    members
        .map(|process| process.file_name().to_string_lossy().into_owned())
        .collect()
}

#[apply(fast!)]
fn a_killed_paxosctl_leaves_nothing() {
    let lan = Lan::new(1);
    let pid_file = lan.workdir.path().join("said");
    let mut owner = spawn_local_role(&lan.workdir, "owner_role", &pid_file.display().to_string());
    let inits = wait_until("the hosts run", || {
        let inits = std::fs::read_to_string(&pid_file).ok()?;
        inits.ends_with('\n').then_some(inits)
    });
    let namespace = |init: &str| std::fs::read_link(format!("/proc/{init}/ns/pid"));
    let namespaces = inits.split_whitespace().map(namespace);
    let namespaces: Vec<_> = namespaces.collect::<Result<_, _>>().expect("they run");
    // Each host has init, a stopped process and a background process.
    assert_eq!(processes_in_pidns(&namespaces).len(), 6);
    owner.kill().expect("it runs");
    owner.wait().expect("a child");
    wait_until("all are gone", || {
        processes_in_pidns(&namespaces).is_empty().then_some(())
    });
}

#[apply(fast!)]
fn fifty_hosts_leave_nothing() {
    let lan = Lan::new(1);
    let output = wait_for_exit(spawn_local_role(&lan.workdir, "fifty_role", "go"));
    output.expect_code(0);
    assert_eq!(output.stdout, "nothing is left\n");
}

#[apply(fast!)]
fn a_command_enters_a_running_host() {
    let lan = Lan::new(1);
    let (dir, mut host) = (lan.spec(1).dir, lan.start(1));
    let run = |command: &[&str]| {
        let init = host.init_pid().to_string();
        let dir = dir.to_str().expect("a path of ours");
        let arguments = [&["isolated-command", &init, dir], command].concat();
        lan.workdir.run(&arguments)
    };
    let output = run(&["sh", "-c", "hostname; pwd; cat /proc/1/comm; id -u; exit 7"]);
    output.expect_code(7);
    let user = if nix::unistd::geteuid().is_root() {
        1000
    } else {
        nix::unistd::geteuid().as_raw()
    };
    let expected = format!("s1\n/run/s1\npaxosctl host\n{user}\n");
    assert_eq!(output.stdout, expected);
    run(&["sh", "-c", "kill -9 $$"]).expect_code(137);
    let output = run(&["no-such-program"]);
    output.expect_code(127);
    assert!(output.stderr.contains("`no-such-program` is not installed"));
    assert_eq!(host.alive(), []);
}

#[apply(fast!)]
fn broadcast_and_multicast_reach_other_hosts() {
    let lan = Lan::new(3);
    let mut hosts = [1, 2, 3].map(|i| (lan.spec(i).dir, lan.start(i)));
    let [(dir, sender), listeners @ ..] = &mut hosts;
    let pids = listeners.each_mut().map(|(dir, host)| {
        let pid = spawn_role(host, dir, "hear_role", "3");
        wait_until("it listens", || {
            let out = std::fs::read_to_string(dir.join("out")).ok()?;
            out.contains("listening").then_some(())
        });
        pid
    });
    let pid = spawn_role(sender, dir, "tell_role", "go");
    let (status, out) = wait_for_program(sender, dir, pid);
    assert_eq!(status, "exit 0", "{out}");
    for ((dir, host), pid) in listeners.iter_mut().zip(pids) {
        let (_, out) = wait_for_program(host, dir, pid);
        for all in ["255.255.255.255", "10.20.30.255", "239.1.2.3"] {
            let seen = format!("10.20.30.1 to {all} from 10.20.30.1\n");
            assert!(out.contains(&seen), "{out}");
        }
    }
}

#[apply(fast!)]
fn networks_are_isolated_from_each_other() {
    let (one, other) = (Lan::new(2), Lan::new(3));
    // Both networks have had a host named s1.
    drop(other.start(1));
    let (dir, mut alone, _stranger) = (one.spec(1).dir, one.start(1), other.start(2));
    let pid = spawn_role(&mut alone, &dir, "ping_role", "s1 s2");
    assert_eq!(wait_for_program(&mut alone, &dir, pid).0, "exit 1");
    assert_eq!(other.network.traffic().len(), 2);
    // The first network has no s3, so the connection fails immediately.
    let _another = other.start(3);
    let timeout = Duration::from_secs(10);
    let refused = alone
        .connect(socket_addr(3, 80), timeout)
        .expect_err("no way");
    assert_eq!(refused.kind(), ErrorKind::NetworkUnreachable);
}

/// The restrictive settings apply only inside a user namespace that the test creates.
#[apply(fast!)]
fn restrictive_kernel_settings_produce_a_hint() {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    for (setting, expected) in [
        (
            "echo 0 > /proc/sys/user/max_user_namespaces",
            "sudo sysctl -w user.max_user_namespaces=",
        ),
        (
            "echo 0 > /proc/sys/user/max_net_namespaces",
            "sudo sysctl -w user.max_net_namespaces=",
        ),
        ("mount -t tmpfs none /dev/net", "/dev/net/tun"),
        ("mount --bind /dev/null /proc/version", "/proc"),
    ] {
        let line = format!("{setting} && exec paxosctl bench network --rounds 1 --ms 10");
        let mut command =
            workdir.shell("exec unshare --user --map-root-user --mount sh -c \"$LINE\"");
        let output = wait_for_exit(command.env("LINE", line).spawn().expect("a shell"));
        output.expect_code(3);
        assert!(
            output.stderr.contains(expected),
            "{setting}: {}",
            output.stderr
        );
    }
    assert!(!workdir.path().join(".paxosctl").exists());
}

#[apply(slow!)]
fn an_ordinary_user_has_hosts_too() {
    require(&[Need::Hosts]);
    rerun_as_nobody("isolation::", &["/dev/net/tun"]);
}

#[apply(fast!)]
fn a_host_keeps_its_boot_id_and_the_next_one_has_another() {
    const FILE: &str = "/proc/sys/kernel/random/boot_id";
    let lan = Lan::new(1);
    let dir = lan.spec(1).dir;
    let read = |host: &mut paxosctl_hosts::Host| {
        let pid = shell(host, &dir, &format!("cat {FILE}"));
        wait_for_program(host, &dir, pid)
            .1
            .lines()
            .last()
            .map(str::to_owned)
    };
    let mut host = lan.start(1);
    let first = read(&mut host).expect("an id");
    assert_eq!((first.len(), read(&mut host).as_ref()), (36, Some(&first)));
    // LMDB for Node.js trusts the boot ID only on procfs.
    let pid = shell(&mut host, &dir, &format!("stat -f -c %T {FILE}"));
    assert_eq!(
        wait_for_program(&mut host, &dir, pid).1.lines().last(),
        Some("proc")
    );
    host.kill();
    let second = read(&mut lan.start(1)).expect("an id");
    let machine = std::fs::read_to_string(FILE).expect("an id");
    let all = BTreeSet::from([&*first, &second, machine.trim()]);
    assert_eq!(all.len(), 3, "{all:?}");
}
