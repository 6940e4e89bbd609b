//! Finds the marked process that has opened a connection.
//!
//! The switch asks while it holds the SYN, so the process still waits for its connection and has the socket open.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};

use crate::clients::caller::Caller;

/// The mark of the process that connects from `port` to `peer`, in the host whose init has this PID. `None` if that process has no
/// mark, or may not be inspected.
pub(super) fn find_caller(init_pid: u32, port: u16, peer: SocketAddrV4) -> Option<Caller> {
    // The table of sockets costs the most, and is needed only if a marked process has any.
    let inode = LazyCell::new(|| socket_inode(init_pid, port, peer));
    processes(init_pid).into_iter().find_map(|process| {
        let caller = Caller::of_environment(&fs::read(process.join("environ")).ok()?)?;
        let is_owner = sockets(&process).any(|socket| Some(socket) == *inode);
        is_owner.then_some(caller)
    })
}

/// The directories of a host's processes in its own `/proc`. The newest is first, since it is the likeliest to connect.
fn processes(init_pid: u32) -> Vec<PathBuf> {
    let dir = PathBuf::from(format!("/proc/{init_pid}/root/proc"));
    let entries = fs::read_dir(&dir).into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let mut pids = Vec::from_iter(pids);
    pids.sort_by_key(|pid| Reverse(*pid));
    Vec::from_iter(pids.iter().map(|pid| dir.join(pid.to_string())))
}

/// The inodes of a process's sockets.
fn sockets(process: &Path) -> impl Iterator<Item = u64> {
    let entries = fs::read_dir(process.join("fd"))
        .into_iter()
        .flatten()
        .flatten();
    entries.filter_map(|entry| {
        let target = fs::read_link(entry.path()).ok()?;
        let inode = target
            .to_str()?
            .strip_prefix("socket:[")?
            .strip_suffix(']')?;
        inode.parse().ok()
    })
}

fn socket_inode(pid: u32, port: u16, peer: SocketAddrV4) -> Option<u64> {
    // An address is printed as a word in host byte order. A mapped IPv6 address ends with that word.
    let address = u32::from_ne_bytes(peer.ip().octets());
    let (from, to) = (
        format!(":{port:04X}"),
        format!("{address:08X}:{:04X}", peer.port()),
    );
    let tables = ["tcp", "tcp6"].into_iter();
    let tables = tables.filter_map(|name| File::open(format!("/proc/{pid}/net/{name}")).ok());
    let mut lines = tables.flat_map(|table| BufReader::new(table).lines().map_while(Result::ok));
    lines.find_map(|line| {
        let mut columns = line.split_ascii_whitespace().skip(1);
        if !(columns.next()?.ends_with(&from) && columns.next()?.ends_with(&to)) {
            return None;
        }
        // A socket in `TIME_WAIT` has the inode 0.
        columns.nth(6)?.parse().ok().filter(|inode| *inode != 0)
    })
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpListener, TcpStream};
    use std::os::fd::OwnedFd;
    use std::process::{Command, Stdio};

    use super::*;
    use crate::clients::caller::CALLER_ENV;

    #[test]
    fn a_connection_has_the_mark_of_its_own_process() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let peer = SocketAddrV4::new(Ipv4Addr::LOCALHOST, port);
        let callers = [Some(Caller::Check), None, Some(Caller::Write(7))];
        let holders = callers.map(|caller| {
            let stream = TcpStream::connect(peer).expect("a connection");
            let port = stream.local_addr().expect("an address").port();
            let mut command = Command::new("sh");
            command.args(["-c", "echo; read line"]);
            command.envs(caller.map(|caller| (CALLER_ENV, caller.to_string())));
            command.stdin(OwnedFd::from(stream)).stdout(Stdio::piped());
            let mut child = command.spawn().expect("a shell");
            let output = BufReader::new(child.stdout.take().expect("it is piped"));
            output.lines().next();
            (port, child)
        });
        let found = holders
            .each_ref()
            .map(|(port, _)| find_caller(std::process::id(), *port, peer));
        for (_, mut child) in holders {
            child.kill().and_then(|()| child.wait()).expect("it ends");
        }
        assert_eq!(found, callers);
    }
}
