//! The state of a simulation: nodes, processes, threads and the queue of timed events.
//!
//! Every collection is ordered by creation or by an identifier that repeats, so no choice depends on the kernel's
//! scheduler.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::{Index, IndexMut};
use std::rc::Rc;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::breakpoints::CountedHit;
use super::breakpoints::{Breakpoints, Space, TrapAction};
use super::calls::{Directories, FileTable, FileTimes, FutexQueue, Pending, Timer};
use super::clock::{ClockKind, Clocks, Nanos};
use super::descriptors::{Descriptors, Objects};
use super::image::{Mapping, Start};
use super::instructions::RandomInstructions;
use super::net::Network;
use super::project::Project;
use super::recorder::Recorder;
use super::stalls::Stalls;
use crate::abi::arch::Registers;
use crate::abi::tracee::{Frame, Tid};
use crate::lineage::ChildCrash;
use crate::{GapKind, Options};

pub type NodeId = usize;
pub type ProcessId = usize;
pub type ThreadId = usize;

/// The node and the process of the harness itself.
pub const ROOT: usize = 0;

/// A network namespace with its processes.
pub struct Node {
    pub name: String,
    pub clocks: Clocks,
    pub random: ChaCha8Rng,
    pub files: FileTable,
}

pub struct Process {
    pub pid: Tid,
    pub node: NodeId,
    pub is_harness: bool,
    /// In order of creation.
    pub threads: Vec<ThreadId>,
    pub descriptors: Descriptors,
    pub page: Rc<Mapping>,
    pub start: Rc<Start>,
    /// Stopped by SIGSTOP.
    pub is_stopped: bool,
    /// The status of a stop or continuation that its parent has not waited for.
    pub job_status: Option<i32>,
    /// Whether another process has sent it a crash signal.
    pub was_signalled: bool,
    pub inherited: Inherited,
    pub vfork_parent: Option<ThreadId>,
    /// The kernel's `struct sigaction` that it last set for SIGSEGV.
    pub fault_action: Option<[u64; 4]>,
    /// Whether an instruction was emulated since then.
    pub has_emulated: bool,
    pub started: Nanos,
    /// The virtual time that its calls took.
    pub cpu: Nanos,
}

/// The state of a process that its children start with.
#[derive(Clone, Copy, Default)]
pub struct Inherited {
    /// `SA_NOCLDSTOP`.
    pub ignores_child_stops: bool,
    pub has_traced_pread: bool,
    /// `None` if it can have no breakpoints.
    pub space: Option<Space>,
    /// Tracked only with a `space`.
    pub trap_action: TrapAction,
}

/// The settings of a thread that it can read back. They do not affect the schedule.
#[derive(Clone, Copy, Default)]
pub struct Scheduling {
    pub nice: i32,
    /// The complement of the affinity mask.
    pub avoided_cores: u64,
}

pub struct Thread {
    pub tid: Tid,
    /// Its ID in each PID namespace, from the supervisor's inwards.
    pub ids: Vec<i32>,
    pub process: ProcessId,
    pub state: State,
    /// The intercepted call that has not been answered.
    pub pending: Option<Pending>,
    /// The registers of its latest intercepted call.
    pub last_call: Option<Registers>,
    /// Its entry in [`Machine::agenda`].
    pub alarm: Option<Nanos>,
    pub may_have_signal: bool,
    /// Consecutive calls that only looked for work.
    pub polls: i64,
    /// The lowest descriptor that had no input since the thread last blocked. A sweep over several counts as one poll.
    pub idle_fd: Option<u64>,
    /// Consecutive preemptions without a system call.
    pub spins: u32,
    /// The breakpoint that has counted and held the thread, and that it may hit again when it goes on.
    pub counted_at: Option<CountedHit>,
    pub scheduling: Scheduling,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    Runnable,
    /// Waiting in its pending call.
    Blocked,
    /// Off the processor for a reason that the program cannot see, and that no signal ends.
    Parked,
    /// Parked by [`Stalls`].
    Stalled,
    AtFailpoint,
    /// Parked by a device, with this token.
    Held(u64),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    Wake(ThreadId),
    Timer(usize),
}

/// A map whose keys are assigned in order, and never reused.
pub struct Table<T> {
    slots: Vec<Option<Box<T>>>,
    live: BTreeSet<usize>,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Table {
            slots: Vec::new(),
            live: BTreeSet::new(),
        }
    }
}

impl<T> Table<T> {
    pub fn add(&mut self, value: T) -> usize {
        self.live.insert(self.slots.len());
        self.slots.push(Some(Box::new(value)));
        self.slots.len() - 1
    }

    pub fn get(&self, id: usize) -> Option<&T> {
        self.slots.get(id)?.as_deref()
    }

    pub fn remove(&mut self, id: usize) -> Option<T> {
        self.live.remove(&id);
        self.slots[id].take().map(|value| *value)
    }

    pub fn iter(&self) -> impl Iterator<Item = (usize, &T)> {
        self.live.iter().map(|&id| (id, &self[id]))
    }

    pub fn select(&self, wanted: impl Fn(&T) -> bool) -> Vec<usize> {
        self.iter()
            .filter(|(_, value)| wanted(value))
            .map(|(id, _)| id)
            .collect()
    }
}

impl<T> Index<usize> for Table<T> {
    type Output = T;

    #[track_caller]
    fn index(&self, id: usize) -> &T {
        self.get(id).expect("a live entry")
    }
}

impl<T> IndexMut<usize> for Table<T> {
    #[track_caller]
    fn index_mut(&mut self, id: usize) -> &mut T {
        self.slots[id].as_deref_mut().expect("a live entry")
    }
}

pub struct Machine {
    pub now: Nanos,
    /// Decides the schedule and all latencies.
    pub random: ChaCha8Rng,
    /// The harness has its own stream, so that its needs do not change those of the subjects.
    harness_random: ChaCha8Rng,
    /// A subject is preempted at one in this many calls.
    pub preemption_odds: u32,
    pub stalls: Stalls,
    pub breakpoints: Breakpoints,
    /// The crashes that the harness has not taken yet.
    pub crashes: Vec<(NodeId, ChildCrash)>,
    /// The call at which the running thread has just stopped.
    pub stopped_call: Option<Frame>,
    /// The virtual time at which the subjects are left to a debugger.
    pub stop_at: Option<Nanos>,
    pub nodes: Vec<Node>,
    pub processes: Table<Process>,
    pub threads: Table<Thread>,
    /// Runnable threads of subjects, of which the seed picks one.
    pub runnable: Vec<ThreadId>,
    /// Runnable threads that go first: those of the harness, and the receivers of signals.
    pub urgent: BTreeSet<ThreadId>,
    pub agenda: BTreeSet<(Nanos, Event)>,
    pub timers: Table<Timer>,
    pub futexes: FutexQueue,
    pub objects: Objects,
    pub network: Network,
    /// Threads that were reaped but not yet removed, with their exit codes.
    pub reaped: BTreeMap<Tid, i32>,
    /// A thread whose first stop has been consumed before its creation was reported.
    pub newborn: Option<Tid>,
    pub exit_code: Option<i32>,
    pub has_devices: bool,
    /// The code addresses at which threads have been preempted by force.
    pub busy_loops: BTreeSet<u64>,
    /// Whether the running thread may have closed an emulated object.
    pub has_closed: bool,
    /// Whether the running thread gives way at its next stop.
    pub must_yield: bool,
    /// The threads that wait for something that raises no event, such as a file lock.
    pub retriers: BTreeSet<ThreadId>,
    /// The nodes on which the kernel may send signals for I/O.
    pub async_nodes: BTreeSet<NodeId>,
    pub has_fifos: bool,
    /// Whether a file was opened with `O_SYNC` or `O_DSYNC`.
    pub has_sync_files: bool,
    /// The thread whose write to a file was held halfway. In Linux it would keep the lock of the inode.
    pub split_writers: BTreeMap<[u64; 2], ThreadId>,
    pub file_times: FileTimes,
    pub directories: Directories,
    pub project: Option<Project>,
    /// By the identity of the file.
    pub random_instructions: BTreeMap<[u64; 4], RandomInstructions>,
    pub recorder: Recorder,
}

impl Machine {
    pub fn new(options: &mut Options) -> io::Result<Machine> {
        let mut random = ChaCha8Rng::seed_from_u64(options.seed);
        let mut machine = Machine {
            now: 0,
            harness_random: ChaCha8Rng::from_rng(&mut random),
            network: Network::new(random.random()),
            preemption_odds: 4 << random.random_range(0..5),
            random,
            stalls: Stalls::default(),
            breakpoints: Breakpoints::new(options.has_failpoints, options.coverage.take()),
            crashes: Vec::new(),
            stopped_call: None,
            stop_at: None,
            nodes: Vec::new(),
            processes: Table::default(),
            threads: Table::default(),
            runnable: Vec::new(),
            urgent: BTreeSet::new(),
            agenda: BTreeSet::new(),
            timers: Table::default(),
            futexes: FutexQueue::default(),
            objects: Objects::new()?,
            reaped: BTreeMap::new(),
            newborn: None,
            exit_code: None,
            has_devices: false,
            busy_loops: BTreeSet::new(),
            has_closed: false,
            must_yield: false,
            retriers: BTreeSet::new(),
            async_nodes: BTreeSet::new(),
            has_fifos: false,
            has_sync_files: false,
            split_writers: BTreeMap::new(),
            file_times: FileTimes::new(&nix::sys::stat::stat(crate::PRIVATE_DIR)?),
            directories: Directories::new(options.seed),
            project: options.project.take().and_then(Project::new),
            random_instructions: BTreeMap::new(),
            recorder: Recorder::new(options.trace.take(), std::mem::take(&mut options.listings)),
        };
        machine.add_node(Clocks::new(options.epoch.as_nanos() as Nanos));
        Ok(machine)
    }

    pub fn add_node(&mut self, clocks: Clocks) -> NodeId {
        let files = FileTable::new(clocks.read(ClockKind::Wall, self.now));
        let random = ChaCha8Rng::from_rng(&mut self.random);
        self.nodes.push(Node {
            name: "localhost".into(),
            clocks,
            random,
            files,
        });
        self.network.add_host()
    }

    /// The clocks that a process sees. The harness has the true time on every node.
    pub fn clocks(&self, process: ProcessId) -> &Clocks {
        let process = self
            .processes
            .get(process)
            .filter(|process| !process.is_harness);
        &self.nodes[process.map_or(ROOT, |process| process.node)].clocks
    }

    pub fn read_clock(&self, process: ProcessId, kind: ClockKind) -> Nanos {
        self.clocks(process).read(kind, self.now)
    }

    pub fn random_bytes(&mut self, process: ProcessId, count: usize) -> Vec<u8> {
        let (process, mut bytes) = (&self.processes[process], vec![0; count]);
        match process.is_harness {
            true => self.harness_random.fill(&mut bytes[..]),
            false => self.nodes[process.node].random.fill(&mut bytes[..]),
        }
        bytes
    }

    pub fn report(&mut self, process: ProcessId, kind: GapKind) {
        let process = &self.processes[process];
        let (node, program) = (
            &self.nodes[process.node].name,
            process.pid.proc_file("comm"),
        );
        self.recorder.gap(self.now, kind, node, program.trim_end());
    }
}
