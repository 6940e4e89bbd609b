//! The descriptors of programs: what each refers to, and when it becomes ready.
//!
//! The kernel changes the readiness of pipes, Unix sockets and epoll sets inside the call that causes the change. One
//! look at the supervisor's own epoll set between two time slices therefore always finds the same events.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::RangeBounds;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::rc::Rc;

use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::stat::fstat;

use super::beacon::{Beacon, Readiness};
use super::calls::{Call, Wake};
use super::image::SCRATCH;
use super::machine::{Machine, NodeId, ProcessId, ThreadId};
use super::net::SocketId;
use crate::abi::sysno::Sysno;
use crate::abi::tracee::{Tid, field, zeroed};

/// An object that the supervisor emulates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    Socket(SocketId),
    Timer(usize),
    Signals(usize),
    /// The packets of a node, for the harness's switch.
    Wire(NodeId),
}

#[derive(Clone)]
pub enum Descriptor {
    /// A file that is always ready, with its device and inode number.
    Plain([u64; 2]),
    Random,
    /// A kernel object on which calls can block.
    Kernel(Rc<Handle>),
    Emulated(Object, Rc<Handle>),
}

impl Descriptor {
    pub fn handle(&self) -> Option<&Rc<Handle>> {
        match self {
            Descriptor::Kernel(handle) | Descriptor::Emulated(_, handle) => Some(handle),
            Descriptor::Plain(_) | Descriptor::Random => None,
        }
    }
}

/// The supervisor's duplicate of a program's descriptor.
pub struct Handle {
    pub fd: OwnedFd,
    pub is_socket: bool,
    /// Only for a routing socket: the part of the current reply that has left the kernel's queue.
    pub routing_reply: Option<RefCell<Vec<u8>>>,
    /// Set once a thread has waited for it.
    watcher: OnceCell<Rc<Epoll>>,
}

impl Handle {
    pub fn flags(&self) -> i32 {
        nix::fcntl::fcntl(&self.fd, nix::fcntl::F_GETFL).unwrap_or(0)
    }

    pub fn set_flags(&self, flags: i32) {
        let _ = nix::fcntl::fcntl(
            &self.fd,
            nix::fcntl::F_SETFL(nix::fcntl::OFlag::from_bits_retain(flags)),
        );
    }

    pub fn is_ready(&self, events: i16) -> bool {
        poll_now(self.fd.as_fd(), events) != 0
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        // The registration would last as long as the program's descriptor.
        let _ = self.watcher.get().map(|epoll| epoll.delete(&self.fd));
    }
}

pub fn poll_all(fds: &mut [libc::pollfd]) {
    // SAFETY: the slice is valid for its length.
    while Errno::result(unsafe { libc::poll(fds.as_mut_ptr(), fds.len() as u64, 0) })
        == Err(Errno::EINTR)
    {}
}

pub fn poll_now(fd: BorrowedFd, events: i16) -> i16 {
    let mut one = [libc::pollfd {
        fd: fd.as_raw_fd(),
        events,
        revents: 0,
    }];
    poll_all(&mut one);
    one[0].revents
}

/// Takes over the result of a call that opens a descriptor. Our own shortage must not become a program's error.
pub fn opened(result: i64) -> nix::Result<OwnedFd> {
    let fd = Errno::result(result);
    assert!(
        fd != Err(Errno::EMFILE),
        "the supervisor has too many open files; raise `ulimit -Hn`"
    );
    // SAFETY: the kernel has just opened the descriptor for us.
    fd.map(|fd| unsafe { OwnedFd::from_raw_fd(fd as RawFd) })
}

/// A cache of one process's descriptors. Every call that closes one is intercepted.
pub struct Descriptors {
    process: OwnedFd,
    known: BTreeMap<RawFd, Descriptor>,
}

impl Descriptors {
    pub fn new(pid: Tid) -> Descriptors {
        // SAFETY: the call takes no pointers.
        let process = opened(unsafe { libc::syscall(libc::SYS_pidfd_open, pid.0, 0) });
        Descriptors {
            process: process.expect("Linux 5.6 or later"),
            known: BTreeMap::new(),
        }
    }

    pub fn duplicate(&self, fd: RawFd) -> nix::Result<OwnedFd> {
        // SAFETY: the call takes no pointers.
        opened(unsafe { libc::syscall(libc::SYS_pidfd_getfd, self.process.as_raw_fd(), fd, 0) })
    }

    pub fn cached(&self, fd: RawFd) -> Option<&Descriptor> {
        self.known.get(&fd)
    }

    pub fn remember(&mut self, fd: RawFd, descriptor: Descriptor) {
        self.known.insert(fd, descriptor);
    }

    pub fn forget(&mut self, fds: impl RangeBounds<RawFd>) {
        let closed: Vec<RawFd> = self.known.range(fds).map(|(fd, _)| *fd).collect();
        closed.iter().for_each(|fd| _ = self.known.remove(fd));
    }
}

/// Marks the epoll token of a beacon, whose other bits are an inode number. Other tokens are descriptors.
const BEACON: u64 = 1 << 63;

/// All emulated objects, and the threads that wait for any descriptor.
pub struct Objects {
    epoll: Rc<Epoll>,
    waiters: BTreeSet<(RawFd, ThreadId, i16)>,
    /// By the inode number of the program's end.
    by_inode: BTreeMap<u64, Object>,
    pub beacons: BTreeMap<Object, Beacon>,
    /// The process and the mask of each signalfd.
    pub signalfds: super::machine::Table<(ProcessId, u64)>,
    /// The supervisor's own output. Its reader is outside, so a write waits for it in real time.
    outputs: Vec<[u64; 2]>,
}

impl Objects {
    pub fn new() -> io::Result<Objects> {
        let outputs = [fstat(io::stdout()), fstat(io::stderr())]
            .into_iter()
            .flatten();
        Ok(Objects {
            epoll: Rc::new(Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?),
            waiters: BTreeSet::new(),
            by_inode: BTreeMap::new(),
            beacons: BTreeMap::new(),
            signalfds: Default::default(),
            outputs: outputs.map(|stat| [stat.st_dev, stat.st_ino]).collect(),
        })
    }

    fn classify(&self, fd: OwnedFd) -> Descriptor {
        let Ok(stat) = fstat(&fd) else {
            return Descriptor::Plain(fuse_identity(&fd));
        };
        let (kind, identity) = (stat.st_mode & libc::S_IFMT, [stat.st_dev, stat.st_ino]);
        let is_socket = kind == libc::S_IFSOCK;
        let handle = |may_route: bool| {
            Rc::new(Handle {
                routing_reply: (may_route && is_routing_socket(&fd)).then(RefCell::default),
                fd,
                is_socket,
                watcher: OnceCell::new(),
            })
        };
        match (kind, libc::major(stat.st_rdev), libc::minor(stat.st_rdev)) {
            _ if self.outputs.contains(&identity) => Descriptor::Plain(identity),
            (libc::S_IFCHR, 1, 8 | 9) => Descriptor::Random,
            (libc::S_IFCHR, 1, _) | (libc::S_IFREG | libc::S_IFDIR, ..) => {
                Descriptor::Plain(identity)
            }
            (libc::S_IFSOCK, ..) if self.by_inode.contains_key(&stat.st_ino) => {
                Descriptor::Emulated(self.by_inode[&stat.st_ino], handle(false))
            }
            _ => Descriptor::Kernel(handle(is_socket)),
        }
    }

    /// The inode number of each object that a program has open.
    pub fn inodes(&self) -> BTreeMap<Object, u64> {
        let pairs = self.by_inode.iter();
        pairs.map(|(&inode, &object)| (object, inode)).collect()
    }

    pub fn by_inode(&self, inode: u64) -> Option<Object> {
        self.by_inode.get(&inode).copied()
    }

    pub fn watch(&mut self, thread: ThreadId, handle: &Handle, events: i16) {
        let fd = handle.fd.as_raw_fd();
        handle.watcher.get_or_init(|| {
            let all = EpollFlags::EPOLLIN
                | EpollFlags::EPOLLOUT
                | EpollFlags::EPOLLPRI
                | EpollFlags::EPOLLRDHUP;
            let added = self.epoll.add(
                &handle.fd,
                EpollEvent::new(all | EpollFlags::EPOLLET, fd as u64),
            );
            assert!(
                matches!(added, Ok(()) | Err(Errno::EPERM)),
                "cannot watch a descriptor: {added:?}"
            );
            self.epoll.clone()
        });
        self.waiters.insert((fd, thread, events));
    }

    pub fn unwatch(&mut self, thread: ThreadId, handle: &Handle, events: i16) {
        self.waiters
            .remove(&(handle.fd.as_raw_fd(), thread, events));
    }

    pub fn raise(&mut self, object: Object, readiness: Readiness) {
        self.beacons
            .entry(object)
            .and_modify(|beacon| beacon.raise(readiness));
    }

    pub fn show(&mut self, object: Object, readiness: Readiness, handle: &Handle) {
        self.beacons
            .entry(object)
            .and_modify(|beacon| beacon.show(readiness, handle.fd.as_fd()));
    }

    pub fn raise_signalfds(&mut self, process: ProcessId, pending: u64) {
        for id in self
            .signalfds
            .select(|&(owner, mask)| owner == process && mask & pending != 0)
        {
            self.raise(Object::Signals(id), Readiness::input(true, pending));
        }
    }
}

fn is_routing_socket(socket: &OwnedFd) -> bool {
    let option = |name| {
        let (mut value, mut length) = (-1, size_of::<i32>() as u32);
        let (fd, buffer) = (socket.as_raw_fd(), (&raw mut value).cast());
        // SAFETY: the buffer is valid for `length` bytes.
        unsafe { libc::getsockopt(fd, libc::SOL_SOCKET, name, buffer, &mut length) };
        value
    };
    option(libc::SO_DOMAIN) == libc::AF_NETLINK && option(libc::SO_PROTOCOL) == libc::NETLINK_ROUTE
}

/// FUSE refuses `fstat` outside the user namespace of its mount, but reveals these two numbers.
fn fuse_identity(fd: &OwnedFd) -> [u64; 2] {
    let mut stat: libc::statx = zeroed();
    // SAFETY: both pointers are valid.
    unsafe {
        libc::statx(
            fd.as_raw_fd(),
            c"".as_ptr(),
            libc::AT_EMPTY_PATH,
            0,
            &mut stat,
        )
    };
    let info = Tid(1).proc_file(&format!("fdinfo/{}", fd.as_raw_fd()));
    [
        libc::makedev(stat.stx_dev_major, stat.stx_dev_minor),
        field(&info, "ino").parse().unwrap_or(0),
    ]
}

impl Machine {
    pub fn descriptor(&mut self, call: &Call, fd: u64) -> nix::Result<Descriptor> {
        let (descriptors, fd) = (&mut self.processes[call.process].descriptors, fd as RawFd);
        if let Some(known) = descriptors.known.get(&fd) {
            return Ok(known.clone());
        }
        let descriptor = self.objects.classify(descriptors.duplicate(fd)?);
        // Devices close files of the harness unseen.
        if !call.is_harness || descriptor.handle().is_some() {
            descriptors.known.insert(fd, descriptor.clone());
        }
        Ok(descriptor)
    }

    /// Gives the caller a descriptor for the object that `create` returns. Of `flags`, `O_NONBLOCK` and `O_CLOEXEC`
    /// count.
    pub fn open_object(
        &mut self,
        call: &Call,
        flags: u64,
        create: impl FnOnce(&mut Machine) -> Object,
    ) -> nix::Result<u64> {
        let kind = libc::SOCK_STREAM as u64 | (flags & (libc::O_NONBLOCK | libc::O_CLOEXEC) as u64);
        self.execute(
            call,
            Sysno::socketpair,
            &[libc::AF_UNIX as u64, kind, 0, SCRATCH],
        )?;
        let [fd, spare] = call.tid.read::<[i32; 2]>(SCRATCH)?;
        let descriptors = &self.processes[call.process].descriptors;
        let (theirs, ours) = (descriptors.duplicate(fd)?, descriptors.duplicate(spare)?);
        self.execute(call, Sysno::close, &[spare as u64])?;
        let (object, inode) = (create(self), fstat(&theirs)?.st_ino);
        // Our end hangs up when the last copy of theirs is closed.
        self.objects
            .epoll
            .add(&ours, EpollEvent::new(EpollFlags::empty(), BEACON | inode))?;
        let mut beacon = Beacon::new(ours, theirs.as_fd());
        match object {
            Object::Socket(socket) => beacon.show(self.network.publish(socket), theirs.as_fd()),
            _ => beacon.show(Readiness::default(), theirs.as_fd()),
        }
        self.objects.by_inode.insert(inode, object);
        self.objects.beacons.insert(object, beacon);
        Ok(fd as u64)
    }

    /// Delivers the packets that are due, and shows their effects.
    pub fn advance_network(&mut self) {
        self.network.advance(self.now);
        while let Some(socket) = self.network.changed_sockets.pop_first() {
            self.objects
                .raise(Object::Socket(socket), self.network.publish(socket));
        }
        while let Some(node) = self.network.changed_wires.pop_first() {
            self.objects
                .raise(Object::Wire(node), Readiness::input(true, 0));
        }
    }

    /// Wakes the threads whose descriptors became ready, and releases the objects that were closed.
    pub fn collect_readiness(&mut self) {
        self.has_closed = false;
        let (mut woken, mut closed) = (BTreeSet::new(), BTreeSet::new());
        let mut events = [EpollEvent::empty(); 32];
        loop {
            let objects = &mut self.objects;
            let count = objects
                .epoll
                .wait(&mut events, EpollTimeout::ZERO)
                .expect("a poll without a timeout");
            for event in &events[..count] {
                if event.data() & BEACON != 0 {
                    let object = objects.by_inode.remove(&(event.data() & !BEACON));
                    closed.extend(object.inspect(|object| _ = objects.beacons.remove(object)));
                    continue;
                }
                let (fd, ready) = (event.data() as RawFd, event.events().bits() as i16);
                let waiters = objects
                    .waiters
                    .range((fd, 0, i16::MIN)..(fd + 1, 0, i16::MIN));
                let served = waiters
                    .filter(|(.., wanted)| ready & (wanted | libc::POLLERR | libc::POLLHUP) != 0);
                woken.extend(served.map(|(_, thread, _)| *thread));
            }
            if count == events.len() {
                continue;
            }
            if closed.is_empty() {
                break;
            }
            while let Some(object) = closed.pop_first() {
                match object {
                    Object::Socket(socket) => self.network.close(socket),
                    Object::Timer(timer) => self.delete_timer(timer),
                    Object::Signals(id) => _ = self.objects.signalfds.remove(id),
                    Object::Wire(node) => self.network.detach(node),
                }
            }
            self.advance_network();
        }
        woken
            .into_iter()
            .for_each(|thread| self.wake(thread, Wake::Event));
    }
}
