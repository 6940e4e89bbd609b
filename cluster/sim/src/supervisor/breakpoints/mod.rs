//! Breakpoints in the servers' executables, for coverage and failpoints.
//!
//! A hit is handled while the scheduler believes the thread to be running. It takes no virtual time, draws no random number
//! and preempts nothing, so the execution is the same as without breakpoints until a failpoint holds a thread.
//!
//! Each change of a breakpoint enters a journal. A process catches up on that just before it runs, so its memory then has exactly
//! the breakpoints that are wanted, whichever process it was forked from.

mod coverage;
mod failpoints;
mod programs;
mod sigtrap;
mod stacks;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::os::unix::fs::FileExt;

use super::clock::{MICROSECOND, Nanos};
use super::machine::{Machine, ProcessId, ThreadId};
use crate::Summary;
use crate::abi::arch::{self, ABI, Opcode};
use crate::abi::tracee::{Frame, Stop, Tid};
use crate::abi::vdso;
use crate::code::CoverageOptions;
use failpoints::Armed;
use programs::{Program, ProgramId};
pub use sigtrap::TrapAction;
use stacks::RawFiring;

/// From this many changes on, code is patched in blocks of that size.
const BULK_CHANGES: usize = 32;
const BLOCK_BYTES: u64 = 16 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Point {
    /// The functions of the vDSO that read a clock.
    Clock,
    /// An address in an executable's file.
    Code(ProgramId, u64),
}

#[derive(Clone, Copy, PartialEq)]
pub struct CountedHit {
    point: Point,
    stack_pointer: u64,
}

/// The code of a server's process.
#[derive(Clone, Copy)]
pub struct Space {
    /// An index into [`Breakpoints::servers`].
    server: usize,
    program: ProgramId,
    /// The difference between addresses in memory and in the file.
    bias: u64,
    /// The entries of the journal that have been applied.
    applied: usize,
}

#[derive(Default)]
pub struct Breakpoints {
    is_enabled: bool,
    coverage: Option<CoverageOptions>,
    servers: Vec<String>,
    /// The indexes of the entries of `servers` that were launched with the previous release.
    previous: BTreeSet<usize>,
    /// The server whose program the harness is starting.
    launching: Option<usize>,
    began: Option<Nanos>,
    /// Whether the run is over. The final stop of the servers adds no coverage.
    has_ended: bool,
    programs: Vec<Program>,
    journal: Vec<Point>,
    armed: BTreeMap<usize, Armed>,
    firings: Vec<RawFiring>,
    /// The functions of all failpoints, and whether each was hit.
    named: BTreeMap<String, bool>,
}

/// The meaning of a thread's stop.
pub enum Screened {
    /// The program must not notice it, and has been resumed.
    Hidden,
    /// A failpoint holds the thread.
    Held,
    Visible,
}

impl Breakpoints {
    pub fn new(has_failpoints: bool, coverage: Option<CoverageOptions>) -> Breakpoints {
        Breakpoints {
            is_enabled: has_failpoints || coverage.is_some(),
            coverage,
            ..Breakpoints::default()
        }
    }

    fn run_time_us(&self, now: Nanos) -> Option<u64> {
        self.began.map(|began| ((now - began) / MICROSECOND) as u64)
    }

    fn is_wanted(&self, space: &Space, point: Point) -> bool {
        matches!(point, Point::Code(program, address) if self.programs[program].probes.pending.contains_key(&address))
            || self
                .armed
                .values()
                .any(|it| it.counts(&self.servers[space.server], point))
    }

    /// Inserts or removes breakpoints.
    fn write(
        &self,
        tid: Tid,
        space: &Space,
        points: &[Point],
        is_inserted: impl Fn(Point) -> bool,
    ) {
        let mut changes = Vec::new();
        for &point in points {
            let wanted = |original| {
                if is_inserted(point) {
                    ABI.breakpoint
                } else {
                    original
                }
            };
            match point {
                Point::Clock => changes
                    .extend(vdso::clock_functions().filter_map(|(address, code)| {
                        Some((address, wanted(arch::opcode(code)?)))
                    })),
                Point::Code(program, address) if program == space.program => {
                    let original = self.programs[program]
                        .symbols()
                        .and_then(|it| it.opcode(address));
                    changes.extend(
                        original.map(|opcode| (address.wrapping_add(space.bias), wanted(opcode))),
                    );
                }
                Point::Code(..) => {}
            }
        }
        changes.sort_unstable();
        let memory = (changes.len() >= BULK_CHANGES)
            .then(|| {
                File::options()
                    .read(true)
                    .write(true)
                    .open(format!("/proc/{}/mem", tid.0))
                    .ok()
            })
            .flatten();
        for block in changes.chunk_by(|one, other| one.0 / BLOCK_BYTES == other.0 / BLOCK_BYTES) {
            if memory
                .as_ref()
                .is_none_or(|memory| write_block(memory, block).is_err())
            {
                // A program may have unmapped its code.
                block
                    .iter()
                    .for_each(|(address, opcode)| _ = tid.patch(*address, opcode));
            }
        }
    }

    /// Adds the stacks, the coverage and the notes.
    pub fn summarize(&self, summary: Summary) -> Summary {
        Summary {
            firings: self.firings.iter().map(|it| self.symbolize(it)).collect(),
            coverage: self.coverage(),
            code_notes: self.notes(),
            ..summary
        }
    }
}

fn write_block(memory: &File, changes: &[(u64, Opcode)]) -> std::io::Result<()> {
    let start = changes[0].0;
    let mut code = vec![0; (changes[changes.len() - 1].0 - start) as usize + size_of::<Opcode>()];
    memory.read_exact_at(&mut code, start)?;
    for (address, opcode) in changes {
        code[(address - start) as usize..][..opcode.len()].copy_from_slice(opcode);
    }
    memory.write_all_at(&code, start)
}

impl Machine {
    /// Applies the journal to the process of a thread that is about to run.
    pub fn update_breakpoints(&mut self, id: ThreadId) {
        let (all, thread) = (&self.breakpoints, &mut self.threads[id]);
        let Some(space) = &mut self.processes[thread.process].inherited.space else {
            return;
        };
        thread
            .counted_at
            .take_if(|it| !all.is_wanted(space, it.point));
        if space.applied < all.journal.len() {
            all.write(thread.tid, space, &all.journal[space.applied..], |point| {
                all.is_wanted(space, point)
            });
            space.applied = all.journal.len();
        }
    }

    /// Removes all breakpoints of a process, for a debugger.
    pub fn clear_breakpoints(&self, process: ProcessId) {
        let process = &self.processes[process];
        if let Some(space) = &process.inherited.space {
            self.breakpoints
                .write(process.pid, space, &self.breakpoints.journal, |_| false);
        }
    }

    /// The breakpoint that a thread has just executed.
    fn executed_breakpoint(&self, id: ThreadId) -> Option<(Space, Point)> {
        let thread = &self.threads[id];
        let space = self.processes[thread.process].inherited.space?;
        let address = thread
            .tid
            .registers()
            .frame()
            .pc
            .wrapping_sub(ABI.breakpoint_advance);
        let point = if vdso::clock_functions().any(|(start, _)| start == address) {
            Point::Clock
        } else {
            Point::Code(space.program, address.wrapping_sub(space.bias))
        };
        self.breakpoints
            .is_wanted(&space, point)
            .then_some((space, point))
    }

    /// Handles a stop of the running thread if breakpoints caused it.
    pub fn screen(&mut self, id: ThreadId, stop: Stop) -> Screened {
        let tid = self.threads[id].tid;
        let hit = matches!(stop, Stop::Trap | Stop::Signal(libc::SIGTRAP))
            .then(|| self.executed_breakpoint(id))
            .flatten();
        match (stop, hit) {
            // The watchdog's interruption overtook the signal, which its single steps would swallow.
            (Stop::Trap, Some(_)) => tid.resume(0),
            (_, Some((space, point))) => {
                // The program's own SIGTRAP may arrive while the thread is at a breakpoint.
                return match sigtrap::Disturbance::of_breakpoint(tid) {
                    Some(disturbance) => self.hit(id, space, point, disturbance),
                    None => Screened::Visible,
                };
            }
            (Stop::Call, _) => {
                self.stopped_call = Some(Frame::at_entry(tid));
                let Some(frame) = self.stopped_call.take_if(|it| sigtrap::is_sigaction(it)) else {
                    return Screened::Visible;
                };
                self.change_trap_action(id, frame);
                tid.resume(0);
            }
            (Stop::Signal(libc::SIGTRAP), _) if sigtrap::is_in_sentinel(tid) => {
                tid.resume(libc::SIGTRAP)
            }
            _ => return Screened::Visible,
        }
        Screened::Hidden
    }

    fn hit(
        &mut self,
        id: ThreadId,
        space: Space,
        point: Point,
        disturbance: sigtrap::Disturbance,
    ) -> Screened {
        let tid = self.threads[id].tid;
        let mut registers = tid.registers();
        registers.set_pc(registers.frame().pc - ABI.breakpoint_advance);
        registers.write(tid);
        self.breakpoints.cover(point, self.now);
        let hit = CountedHit {
            point,
            stack_pointer: registers.frame().sp,
        };
        let was_counted = self.threads[id]
            .counted_at
            .take_if(|it| *it == hit)
            .is_some();
        let is_held = !was_counted && self.count_hit(id, space, point);
        self.update_breakpoints(id);
        if is_held {
            self.threads[id].counted_at = Some(hit);
        } else if self.breakpoints.is_wanted(&space, point) {
            disturbance.apply_mask(tid, || self.step_over(tid, &space, point));
        }
        self.repair_sigtrap(id, disturbance);
        if is_held {
            return Screened::Held;
        }
        tid.resume(0);
        Screened::Hidden
    }

    /// Executes the instruction under a breakpoint that stays.
    fn step_over(&mut self, tid: Tid, space: &Space, point: Point) {
        self.breakpoints.write(tid, space, &[point], |_| false);
        match std::iter::repeat_with(|| arch::step(tid)).find(|stop| *stop != Stop::Trap) {
            Some(Stop::Signal(libc::SIGTRAP)) => {
                self.breakpoints.write(tid, space, &[point], |_| true)
            }
            // The instruction faults again when the thread resumes. The breakpoint returns after that stop.
            _ => self.breakpoints.journal.push(point),
        }
    }
}
