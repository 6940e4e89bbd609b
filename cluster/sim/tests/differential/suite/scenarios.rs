//! Programs that the generator cannot make. Where Linux has a choice, they print a property that every choice has.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use libc::{SOCK_DGRAM, SOCK_STREAM, SOL_SOCKET};
use nix::sys::signal::{SaFlags, SigSet, Signal};
use nix::sys::wait::waitpid;

use super::breakpoints::sigtrap;
use super::program::FDS;
use super::sockets::{self, address, set_option};
use super::{actors, descriptors, files, signals};

type Printed = Result<String, Box<dyn std::error::Error>>;
type Scenario = (&'static str, fn() -> Printed);

macro_rules! named {
    ($($name:ident),*) => { &[$((stringify!($name), $name)),*] };
}

pub const ALL: &[Scenario] = named![
    shared_port,
    time_wait,
    deferred_accept,
    lingering_close,
    datagram_overflow,
    long_wait_all,
    directory_order,
    fifo_open,
    lock_cycle,
    async_input,
    child_stops,
    proc_files,
    scheduling,
    calibration_loop,
    large_mappings,
    spin_lock,
    sigtrap
];

pub fn run(name: &str) -> String {
    // A call that never returns fails the test.
    nix::unistd::alarm::set(600);
    ALL.iter().find(|it| it.0 == name).expect("a scenario").1().expect(name)
}

/// Every socket gets some flows, and each flow stays with its socket.
fn shared_port() -> Printed {
    for (fd, kind) in FDS
        .into_iter()
        .zip([SOCK_STREAM, SOCK_STREAM, SOCK_DGRAM, SOCK_DGRAM])
    {
        sockets::open(fd, kind | libc::SOCK_NONBLOCK)?;
        set_option(fd, SOL_SOCKET, libc::SO_REUSEPORT, 1)?;
        sockets::bind(fd, address(0, 0))?;
        let _ = call!(listen, fd, 64);
    }
    let (to, mut shares) = (address(0, 0).to_string(), std::collections::BTreeSet::new());
    for _ in 0..50 {
        let (_, flow) = (TcpStream::connect(&to)?, UdpSocket::bind("127.0.0.1:0")?);
        (0..3).try_for_each(|_| flow.send_to(b"", &to).map(drop))?;
        shares.insert(
            [FDS[2], FDS[3]].map(|fd| std::iter::from_fn(|| call!(recvfrom, fd).ok()).count()),
        );
    }
    Ok(format!(
        "{shares:?} {:?}",
        [FDS[0], FDS[1]].map(|fd| call!(accept, fd).is_ok())
    ))
}

/// A server that closed first cannot bind again without `SO_REUSEADDR`.
fn time_wait() -> Printed {
    let mut results = Vec::new();
    for (seed, order) in [(1, [0, 1, 2, 3]), (2, [1, 0, 3, 2])] {
        sockets::connections(seed)?;
        order
            .iter()
            .try_for_each(|&index| call!(close, FDS[index]).map(drop))?;
        results.push(sockets::listen(FDS[0], address(seed, 0)));
    }
    Ok(format!("{results:?}"))
}

fn deferred_accept() -> Printed {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let fd = listener.as_raw_fd();
    set_option(fd, libc::IPPROTO_TCP, libc::TCP_DEFER_ACCEPT, 600)?;
    let mut client = TcpStream::connect(listener.local_addr()?)?;
    let before = descriptors::poll(fd, libc::POLLIN, 0)?;
    client.write_all(b"x")?;
    Ok(before + &descriptors::poll(fd, libc::POLLIN, -1)?)
}

fn lingering_close() -> Printed {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut client = TcpStream::connect(listener.local_addr()?)?;
    set_option(client.as_raw_fd(), SOL_SOCKET, libc::SO_LINGER, [1, 1])?;
    client.set_nonblocking(true)?;
    while client.write(&[0; 65_536]).is_ok() {}
    let start = Instant::now();
    drop(client);
    Ok((start.elapsed() > Duration::from_millis(900)).to_string())
}

fn datagram_overflow() -> Printed {
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    set_option(socket.as_raw_fd(), SOL_SOCKET, libc::SO_RCVBUF, 8192)?;
    socket.set_nonblocking(true)?;
    (0..100).try_for_each(|_| socket.send_to(&[0; 1000], socket.local_addr()?).map(drop))?;
    Ok((4..=16)
        .contains(&std::iter::from_fn(|| socket.recv(&mut [0]).ok()).count())
        .to_string())
}

fn long_wait_all() -> Printed {
    let (mut writer, reader) = UnixStream::pair()?;
    let sent = b"abcdefg".repeat(200_000);
    let (mut received, copy) = (vec![0; sent.len()], sent.clone());
    thread::spawn(move || writer.write_all(&copy));
    let count = call!(
        recvfrom,
        reader.as_raw_fd(),
        received.as_mut_ptr(),
        received.len(),
        libc::MSG_WAITALL
    )?;
    Ok(format!("{count} {}", sent == received))
}

/// The order is stable, and a listing that takes several calls survives the removal of its entries.
fn directory_order() -> Printed {
    fs::create_dir("d")?;
    (0..400).try_for_each(|index| fs::write(format!("d/{index:0200}"), ""))?;
    let list = || {
        fs::read_dir("d")
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| it.path())
    };
    let (first, is_stable) = (list().collect::<Vec<_>>(), list().eq(list()));
    if std::env::current_dir()?.starts_with(paxosctl_sim::PRIVATE_DIR) {
        assert!(!first.is_sorted() && !first.iter().rev().is_sorted());
    }
    list().try_for_each(fs::remove_file)?;
    Ok(format!("{} {is_stable} {}", first.len(), list().count()))
}

fn fifo_open() -> Printed {
    call!(mknod, c"fifo".as_ptr(), libc::S_IFIFO | 0o600)?;
    thread::spawn(|| {
        thread::sleep(Duration::from_millis(20));
        fs::write("opening", "").and_then(|()| fs::write("fifo", "text"))
    });
    let mut fifo = File::open("fifo")?;
    let mut text = fs::exists("opening")?.to_string();
    fifo.read_to_string(&mut text)?;
    Ok(text)
}

/// One of two processes that wait for each other gets `EDEADLK`.
fn lock_cycle() -> Printed {
    files::one_file(0)?;
    let lock = |byte| files::lock_byte(FDS[0], libc::F_SETLKW, libc::F_WRLCK, byte);
    let (one, other) = UnixStream::pair()?;
    let children = [(0, one), (1, other)].map(|(own, mut peer)| {
        actors::spawn(|| {
            lock(own).expect("a free byte");
            peer.write_all(b"x")
                .and_then(|()| peer.read_exact(&mut [0]))
                .expect("a peer");
            println!("{:?}", lock(1 - own));
        })
    });
    Ok(format!(
        "{:?}",
        children.map(|child| waitpid(child, None).is_ok())
    ))
}

fn async_input() -> Printed {
    sockets::connections(0)?;
    let set = SigSet::from(Signal::SIGIO);
    set.thread_block()?;
    call!(fcntl, FDS[0], libc::F_SETOWN, std::process::id())?;
    call!(fcntl, FDS[0], libc::F_SETFL, libc::O_ASYNC)?;
    thread::spawn(|| {
        thread::sleep(Duration::from_millis(20));
        call!(write, FDS[1], b"x".as_ptr(), 1)
    });
    Ok(set.wait()?.to_string())
}

fn child_stops() -> Printed {
    signals::handle(libc::SIGCHLD, SaFlags::SA_RESTART)?;
    let set = SigSet::from(Signal::SIGCHLD);
    set.thread_block()?;
    let (child, mut seen) = (actors::spawn(nix::unistd::pause).as_raw(), Vec::new());
    for signal in [libc::SIGSTOP, libc::SIGCONT, libc::SIGKILL] {
        let (mut info, mut status) = ([0; 32], 0);
        call!(kill, child, signal)?;
        call!(rt_sigtimedwait, &raw const set, &raw mut info, 0, 8)?;
        call!(
            wait4,
            child,
            &raw mut status,
            libc::WUNTRACED | libc::WCONTINUED
        )?;
        seen.push([info[1], info[2], info[4] - child, info[6], status]);
    }
    Ok(format!("{seen:?}"))
}

fn proc_files() -> Printed {
    let (uptime, mut texts) = (File::open("/proc/uptime")?, [[0; 40]; 2]);
    for text in &mut texts {
        uptime.read_at(text, 0)?;
        thread::sleep(Duration::from_millis(30));
    }
    let names = "self/smaps self/smaps_rollup self/fdinfo/1 self/oom_score self/schedstat net/snmp net/netstat net/arp locks partitions";
    let missing = names
        .split(' ')
        .filter(|name| fs::read(format!("/proc/{name}")).is_err());
    Ok(format!(
        "{} {:?}",
        texts[0] != texts[1],
        missing.collect::<Vec<_>>()
    ))
}

fn scheduling() -> Printed {
    let mut cores = [0_u64; 16];
    call!(sched_getaffinity, 0, 128, &raw mut cores)?;
    let last = (0..1024)
        .rfind(|core| cores[core / 64] >> (core % 64) & 1 != 0)
        .ok_or("no core")?;
    cores.fill(0);
    let refusal = call!(sched_setaffinity, 0, 128, &raw const cores);
    cores[last / 64] = 1 << (last % 64);
    call!(sched_setaffinity, 0, 128, &raw const cores)?;
    call!(setpriority, libc::PRIO_PROCESS, 0, 19)?;
    let inherited = thread::spawn(move || {
        (
            call!(getpriority, libc::PRIO_PROCESS),
            nix::sched::sched_getcpu() == Ok(last),
        )
    });
    Ok(format!("{refusal:?} {:?}", inherited.join().ok()))
}

/// As .NET does at its start: doubles a loop until it takes over a microsecond.
fn calibration_loop() -> Printed {
    let is_measurable = |exponent| {
        let start = Instant::now();
        (0..1 << exponent).for_each(|step| _ = std::hint::black_box(step));
        start.elapsed() > Duration::from_micros(1)
    };
    Ok((0..10).all(|_| (0..16).any(is_measurable)).to_string())
}

/// The supervisor places these mappings itself.
fn large_mappings() -> Printed {
    const MIB: i64 = 1 << 20;
    let map = |hint: i64, length: i64| {
        let (access, flags) = (
            libc::PROT_READ | libc::PROT_WRITE,
            libc::MAP_PRIVATE | libc::MAP_ANONYMOUS,
        );
        call!(mmap, hint, length, access, flags, -1_i64, 0)
    };
    let grow =
        |address: i64, from: i64, to: i64| call!(mremap, address, from, to, libc::MREMAP_MAYMOVE);
    let first = map(0, 64 * MIB)?;
    call!(munmap, first + 4 * MIB, 56 * MIB)?;
    let (hinted, displaced) = (map(first + 16 * MIB, 4 * MIB)?, map(first, 128 * MIB)?);
    call!(getcwd, first, 4096)?;
    let (extended, moved) = (
        grow(first, 4 * MIB, 8 * MIB)?,
        grow(first, 8 * MIB, 256 * MIB)?,
    );
    let keeps_contents = call!(chdir, moved).is_ok();
    let placed = [
        hinted == first + 16 * MIB,
        displaced != first,
        extended == first,
        moved != first,
    ];
    Ok(format!(
        "{placed:?} {keeps_contents} {:?} {:?}",
        map(0, 1 << 62),
        grow(first, 4 * MIB, 8 * MIB)
    ))
}

/// A thread that waits without a system call, in an atomic operation, lets the holder of the lock run.
fn spin_lock() -> Printed {
    static IS_LOCKED: AtomicBool = AtomicBool::new(true);
    thread::spawn(|| {
        thread::sleep(Duration::from_millis(2));
        IS_LOCKED.store(false, Ordering::SeqCst);
    });
    while swap_true(&IS_LOCKED) {}
    Ok(format!("{IS_LOCKED:?}"))
}

#[cfg(not(target_arch = "aarch64"))]
fn swap_true(flag: &AtomicBool) -> bool {
    flag.swap(true, Ordering::SeqCst)
}

/// Uses an exclusive sequence, which the compiler avoids on most processors.
#[cfg(target_arch = "aarch64")]
fn swap_true(flag: &AtomicBool) -> bool {
    let old: u32;
    // SAFETY: the sequence only swaps the flag.
    unsafe {
        std::arch::asm!(
            "2: ldaxrb {old:w}, [{flag}]",
            "stlxrb {failed:w}, {one:w}, [{flag}]",
            "cbnz {failed:w}, 2b",
            flag = in(reg) flag.as_ptr(), one = in(reg) 1, old = out(reg) old, failed = out(reg) _,
        )
    };
    old != 0
}
