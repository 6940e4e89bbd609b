//! The stack of a thread at a failpoint. It is unwound at once, and gets its names at the end of the run.

use super::programs::{Content, ProgramId};
use super::{Breakpoints, Point, Space};
use crate::abi::arch::FrameRegisters;
use crate::abi::tracee::Tid;
use crate::code::{Firing, Frame};
use crate::supervisor::layout::Region;
use crate::supervisor::machine::{Machine, ThreadId};

const MAX_FRAMES: usize = 40;
const MAX_FIRINGS: usize = 2000;

pub struct RawFiring {
    firing: Firing,
    addresses: Vec<(ProgramId, u64)>,
}

impl Breakpoints {
    /// The file and the address in it of each frame.
    fn unwind(&mut self, tid: Tid, space: Space, point: Point) -> Vec<(ProgramId, u64)> {
        let (top, regions) = (tid.registers().frame(), Region::all(tid));
        let memory = |address| tid.read::<u64>(address).ok();
        let mut next = match point {
            Point::Clock => top.before_call(&memory),
            Point::Code(..) => Some(FrameRegisters {
                pc: top.pc + 1,
                ..top
            }),
        };
        let frames = std::iter::from_fn(|| {
            // A return address may already belong to the next line or function.
            let (registers, at) = (next?, next?.pc.wrapping_sub(1));
            let region = regions
                .iter()
                .find(|region| region.is_code() && region.addresses.contains(&at))?;
            let path = &region.name;
            let id = if *path == self.programs[space.program].path {
                space.program
            } else {
                self.load(
                    path,
                    &format!("/proc/{}/root{}", tid.0, tid.inner_path(path.as_ref())),
                )
            };
            let symbols = self.programs[id].symbols()?;
            let address = symbols.address_of_offset(at - region.addresses.start + region.offset)?;
            next = symbols.caller(address, registers, &memory);
            Some((id, address))
        });
        frames.take(MAX_FRAMES).collect()
    }

    pub(super) fn symbolize(&self, raw: &RawFiring) -> Firing {
        let stack = raw.addresses.iter().flat_map(|&(id, address)| {
            let program = &self.programs[id];
            let named = program
                .symbols()
                .map(|it| it.frames(address))
                .filter(|it| !it.is_empty());
            named.unwrap_or_else(|| {
                vec![Frame {
                    function: format!("{}+{address:#x}", program.name()),
                    ..Frame::default()
                }]
            })
        });
        Firing {
            stack: stack.take(MAX_FRAMES).collect(),
            ..raw.firing.clone()
        }
    }
}

impl Machine {
    pub(super) fn record_stack(&mut self, id: ThreadId, space: Space, point: Point, fault: String) {
        let (all, tid) = (&mut self.breakpoints, self.threads[id].tid);
        self.recorder.trace(
            self.now,
            format_args!("thread {id} is held at the failpoint of {fault}"),
        );
        if all.firings.len() == MAX_FIRINGS {
            return;
        }
        let addresses = match all.programs[space.program].content {
            Content::Native(_) => all.unwind(tid, space, point),
            _ => Vec::new(),
        };
        let firing = Firing {
            fault,
            server: all.servers[space.server].clone(),
            thread: tid.proc_file("comm").trim_end().to_owned(),
            at_us: all.run_time_us(self.now).unwrap_or(0),
            stack: Vec::new(),
        };
        all.firings.push(RawFiring { firing, addresses });
    }
}
