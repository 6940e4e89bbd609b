//! Real databases under simulated power loss: each keeps acknowledged writes exactly when its settings promise
//! durability.

use std::fs;

use paxosctl_engine::fault::UnsyncedPolicy;

use crate::harness::{Need, require};
use crate::support::disk_host::DiskHost;
use crate::support::hosts::shell;
use crate::support::wait_until;

/// Minimum number of acknowledged writes before the power loss.
const MIN_ACKS: usize = 20;

/// Shell commands that start a database, write to it and count its records.
struct Database {
    programs: &'static [&'static str],
    /// Starts the database, before and after the power loss.
    start: &'static str,
    /// Writes forever, and prints a line after each acknowledgement.
    write: &'static str,
    /// Prints the number of stored writes.
    count: &'static str,
}

/// Returns the number of acknowledged writes, and the number of writes stored after a power loss.
fn count_after_power_loss(system: &Database) -> (usize, usize) {
    for program in system.programs {
        require(&[Need::Program(program)]);
    }
    let mut machine = DiskHost::new();
    let dir = machine.dir.clone();
    let Database {
        start,
        write,
        count,
        ..
    } = system;
    shell(machine.host(), &dir, &format!("{start}\n{write}"));
    // The output file bypasses the FUSE disk, so it survives the power loss.
    let acked = || {
        let out = fs::read_to_string(dir.join("out")).unwrap_or_default();
        out.lines().filter(|line| line.starts_with("ack")).count()
    };
    wait_until("enough was acknowledged", || {
        (acked() >= MIN_ACKS).then_some(())
    });
    // The host ends first, as in a run. SQLite would acknowledge a commit on a dead disk: if it cannot open the directory, it skips
    // the directory's fsync.
    machine.kill_host();
    machine.power_cycle(UnsyncedPolicy::None);
    let acked = acked();
    let out = machine.run_shell(&format!("{start}\n{count}"));
    let survived = out.lines().last().and_then(|line| line.trim().parse().ok());
    (acked, survived.unwrap_or_else(|| panic!("no count: {out}")))
}

/// Commits one row at a time with these pragmas.
fn sqlite(settings: &str) -> (usize, usize) {
    let open = format!(
        "import sqlite3; c = sqlite3.connect('db')\n\
         for s in '{settings}'.split(','): c.execute('pragma ' + s).fetchall()\n"
    );
    let write = format!(
        "python3 -c \"{open}c.execute('create table t(x)')\nwhile True:\n \
         c.execute('insert into t values(1)'); c.commit(); print('ack', flush=True)\""
    );
    let count = format!(
        "python3 -c \"{open}assert c.execute('pragma integrity_check').fetchall() == [('ok',)]\n\
         c.execute('create table if not exists t(x)')\n\
         print(*c.execute('select count(*) from t').fetchone())\""
    );
    count_after_power_loss(&Database {
        programs: &["python3"],
        start: "",
        write: write.leak(),
        count: count.leak(),
    })
}

#[apply(slow!)]
fn sqlite_durability_follows_its_synchronous_setting() {
    for settings in ["journal_mode=wal,synchronous=full", "synchronous=extra"] {
        let (acked, survived) = sqlite(settings);
        assert!(
            (acked..=acked + 1).contains(&survived),
            "{settings}: {survived} of {acked}"
        );
    }
    // The SQLite manual says that without `extra` a power loss may roll back the last commit: the unlink of the journal
    // is not synced.
    let (acked, survived) = sqlite("synchronous=full");
    assert!(
        (acked - 1..=acked).contains(&survived),
        "{survived} of {acked}"
    );
    let (acked, survived) = sqlite("journal_mode=wal,synchronous=off");
    assert!(survived < acked, "{survived} of {acked}");
}

fn redis(mode: &str) -> (usize, usize) {
    let start = format!(
        "redis-server --port 6379 --appendonly yes --appendfsync {mode} --save '' --daemonize yes \
         >/dev/null; until redis-cli ping 2>&1 | grep -q PONG; do sleep 0.02; done"
    );
    count_after_power_loss(&Database {
        programs: &["redis-server", "redis-cli"],
        start: start.leak(),
        write: "while redis-cli incr x | grep -q '^[0-9]'; do echo ack; done",
        count: "redis-cli get x | sed 's/^$/0/'",
    })
}

#[apply(slow!)]
fn redis_durability_follows_appendfsync() {
    let (acked, survived) = redis("always");
    assert!(
        (acked..=acked + 1).contains(&survived),
        "{survived} of {acked}"
    );
    let (acked, survived) = redis("no");
    assert!(survived < acked, "{survived} of {acked}");
}

#[apply(slow!)]
fn etcd_keeps_acknowledged_writes() {
    let system = Database {
        programs: &["etcd", "etcdctl"],
        start: "export ETCDCTL_API=3; etcd --data-dir data >log 2>&1 &\n\
                until etcdctl endpoint health >/dev/null 2>&1; do sleep 0.05; done",
        write: "i=0; while etcdctl put k$((i = i + 1)) v >/dev/null; do echo ack; done",
        count: "etcdctl get k --prefix --keys-only | grep -c k",
    };
    let (acked, survived) = count_after_power_loss(&system);
    assert!(
        (acked..=acked + 1).contains(&survived),
        "{survived} of {acked}"
    );
}

#[apply(costly!)]
fn postgresql_keeps_committed_rows() {
    let system = Database {
        programs: &["psql", "initdb"],
        start: "export PATH=$(dirname $(readlink -f $(command -v initdb))):$PATH PGHOST=$PWD\n\
                test -e data || { initdb -D data >log && echo create table t'(x int)' >first; }\n\
                pg_ctl -D data -o \"-k $PWD -h ''\" -l log -w start >>log\n\
                test ! -e first || { psql -q postgres <first && rm first; }",
        write: "yes \"insert into t values(1) returning 'ack';\" | psql -qAt postgres",
        count: "psql -At postgres -c 'select count(*) from t'; pg_ctl -D data -m fast stop >>log",
    };
    let (acked, survived) = count_after_power_loss(&system);
    assert!(
        (acked..=acked + 1).contains(&survived),
        "{survived} of {acked}"
    );
}

/// Writes whole pages with `O_DIRECT`, each durable on completion, as TigerBeetle and ScyllaDB do. `aio` opens the file
/// with `O_DSYNC`; `uring` sets `RWF_DSYNC` on each write. Falls back to Linux AIO where io_uring is forbidden, as in
/// containers.
const DIRECT_IO_STORE: &str = r#"
import ctypes, itertools, mmap, os, platform, struct, sys
libc = ctypes.CDLL(None, use_errno=True)
def call(*arguments):
    done = libc.syscall(*[ctypes.c_long(a) if isinstance(a, int) else a for a in arguments])
    if done < 0: raise OSError(ctypes.get_errno(), f'system call {arguments[0]}')
    return done
how, PAGE, PAGES = sys.argv[1], 4096, 2000
if how == 'count':
    pages = open('log', 'rb').read()
    print(sum(pages[at] == 1 for at in range(0, len(pages), PAGE))); sys.exit()
with open('log', 'wb') as file: file.write(bytes(PAGES * PAGE)); file.flush(); os.fsync(file)
flags = os.O_DSYNC if how == 'aio' else 0
file = os.open('log', os.O_RDWR | os.O_DIRECT | flags)
page = mmap.mmap(-1, PAGE); page[:] = b'\1' * PAGE
address, dsync = ctypes.addressof(ctypes.c_char.from_buffer(page)), 0 if flags else 2
def aio():
    setup, submit, events = (206, 209, 208) if platform.machine() == 'x86_64' else (0, 2, 4)
    context = ctypes.c_ulong(); call(setup, 1, ctypes.byref(context))
    for at in range(PAGES):
        request = ctypes.create_string_buffer(struct.pack('QIiHhIQQqQQ', 0, 0, dsync, 1, 0, file, address, PAGE, at * PAGE, 0, 0))
        call(submit, context, 1, (ctypes.c_void_p * 1)(ctypes.addressof(request)))
        event = ctypes.create_string_buffer(32); call(events, context, 1, 1, event, None)
        yield struct.unpack('QQqq', event)[2]
def uring():
    told = ctypes.create_string_buffer(120); ring = call(425, 1, told); told = struct.unpack('30I', told)
    asked, done = told[10:20], told[20:30]
    area = lambda length, offset: mmap.mmap(ring, length, offset=offset)
    asks, answers, entry = area(asked[6] + 4, 0), area(done[5] + 32, 0x8000000), area(64, 0x10000000)
    for at in range(PAGES):
        entry[:] = struct.pack('BBHiQQII32x', 23, 0, 0, file, at * PAGE, address, PAGE, dsync)
        struct.pack_into('I', asks, asked[1], at + 1)
        call(426, ring, 1, 1, 1, None, 0)
        yield struct.unpack_from('QiI', answers, done[5] + at % 2 * 16)[1]
        struct.pack_into('I', answers, done[0], at + 1)
def each():
    try: yield from uring() if how == 'uring' else aio()
    except PermissionError: yield from aio()
for written in each():
    if written != PAGE: sys.exit(f'written: {written}')
    print('ack', flush=True)
"#;

#[apply(slow!)]
fn direct_async_writes_are_durable_on_completion() {
    for mode in ["aio", "uring"] {
        let system = Database {
            programs: &["python3"],
            start: format!("cat >store.py <<'E'\n{DIRECT_IO_STORE}\nE").leak(),
            write: format!("python3 store.py {mode}").leak(),
            count: "python3 store.py count",
        };
        let (acked, survived) = count_after_power_loss(&system);
        assert!(
            (acked..=acked + 1).contains(&survived),
            "{mode}: {survived} of {acked}"
        );
    }
}

/// Publishes to a stream, or prints the stream's message count.
const NATS_CLIENT: &str = r#"
import json, socket, sys, time
def dial():
    while True:
        try: return socket.create_connection(('127.0.0.1', 4222))
        except OSError: time.sleep(0.02)
s = dial(); f = s.makefile('rb')
def ask(subject, text):
    s.sendall(f'PUB {subject} _IN {len(text)}\r\n{text}\r\n'.encode())
    while True:
        line = f.readline().split()
        if not line: sys.exit('closed')
        if line[0] == b'PING': s.sendall(b'PONG\r\n')
        if line[0] == b'MSG': return json.loads(f.read(int(line[-1]) + 2))
s.sendall(b'CONNECT {"verbose":false}\r\nSUB _IN 1\r\n')
if sys.argv[1] == 'count':
    print(ask('$JS.API.STREAM.INFO.S', '').get('state', {}).get('messages', 0)); sys.exit()
while 'error' in ask('$JS.API.STREAM.CREATE.S', '{"name":"S","subjects":["s"],"storage":"file"}'): time.sleep(0.02)
while 'seq' in ask('s', 'x'): print('ack', flush=True)
"#;

fn nats(interval: &str) -> (usize, usize) {
    let start = format!(
        "cat >conf <<'E'\nlisten: 127.0.0.1:4222\njetstream {{store_dir: store{interval}}}\nE\n\
         cat >client.py <<'E'\n{NATS_CLIENT}\nE\nnats-server -c conf >log 2>&1 &"
    );
    count_after_power_loss(&Database {
        programs: &["nats-server", "python3"],
        start: start.leak(),
        write: "python3 client.py write",
        count: "python3 client.py count",
    })
}

#[apply(slow!)]
fn nats_loses_acknowledged_messages() {
    // NATS calls fsync every two minutes.
    let (acked, survived) = nats("");
    assert!(survived < acked, "{survived} of {acked}");
}
