//! Calls that describe the machine or its load, and `getrandom`.

use nix::errno::Errno;

use super::io::MAX_RANDOM;
use super::time::{TIMEVAL, encode};
use super::{Answer, Call, Outcome};
use crate::abi::sysno::Sysno;
use crate::supervisor::clock::{ClockKind, SECOND};
use crate::supervisor::machine::Machine;
use crate::supervisor::procfs::{CORES, MEMORY_BYTES, RESIDENT_KB, TICK};
use crate::{kernel_files, platform};

/// The kernel's encoding of the nice value 0.
const DEFAULT_PRIORITY: i32 = 20;

impl Machine {
    pub(super) fn scheduling_call(&mut self, call: &Call) -> Answer {
        const ALL_CORES: u64 = (1 << CORES) - 1;
        let is_priority = matches!(call.name, Sysno::getpriority | Sysno::setpriority);
        let thread = match call.int(usize::from(is_priority)) {
            _ if is_priority && call.int(0) as u32 > libc::PRIO_USER => return Err(Errno::EINVAL),
            tid if tid == 0 || (is_priority && call.int(0) as u32 != libc::PRIO_PROCESS) => {
                call.thread
            }
            tid => self.find_thread(call, tid).ok_or(Errno::ESRCH)?,
        };
        let settings = &mut self.threads[thread].scheduling;
        match call.name {
            Sysno::getpriority => {
                return Ok(Outcome::Return((DEFAULT_PRIORITY - settings.nice) as u64));
            }
            Sysno::setpriority if call.int(2) < settings.nice => return Err(Errno::EACCES),
            Sysno::setpriority => settings.nice = call.int(2).min(19),
            Sysno::sched_getaffinity if call.int(1) < 8 => return Err(Errno::EINVAL),
            Sysno::sched_getaffinity => {
                return call
                    .tid
                    .write(call.args[2], ALL_CORES & !settings.avoided_cores)
                    .and(Ok(Outcome::Return(8)));
            }
            _ => match u64::from(call.tid.read::<u8>(call.args[2])?) & ALL_CORES {
                0 => return Err(Errno::EINVAL),
                cores => settings.avoided_cores = !cores,
            },
        }
        super::SUCCESS
    }

    pub(super) fn describe_resources(&mut self, call: &Call) -> Answer {
        let ([first, second, third, ..], tid) = (call.args, call.tid);
        let (cpu, uptime) = (
            self.processes[call.process].cpu,
            self.read_clock(call.process, ClockKind::Monotonic),
        );
        let (written, result) = match call.name {
            Sysno::getrandom => {
                let bytes = self.random_bytes(call.process, MAX_RANDOM.min(second as usize));
                (tid.write_all(first, &bytes), bytes.len() as u64)
            }
            Sysno::getcpu => (
                tid.write(
                    first,
                    self.threads[call.thread]
                        .scheduling
                        .avoided_cores
                        .trailing_ones(),
                )
                .and(tid.write(second, 0_u32)),
                0,
            ),

            Sysno::getrusage => {
                let mut usage = [[0; 2]; size_of::<libc::rusage>() / 16];
                if call.int(0) != libc::RUSAGE_CHILDREN {
                    (usage[0], usage[2][0]) = (encode(cpu, TIMEVAL), RESIDENT_KB as i64);
                }
                (tid.write(second, usage), 0)
            }
            Sysno::times => (
                tid.write(first, [cpu / TICK, 0, 0, 0]),
                (uptime / TICK) as u64,
            ),
            Sysno::sysinfo => {
                let (seconds, processes, unit) = ((uptime / SECOND) as u64, 100, 1);
                (
                    tid.write(
                        first,
                        [
                            seconds,
                            0,
                            0,
                            0,
                            MEMORY_BYTES,
                            MEMORY_BYTES / 2,
                            0,
                            0,
                            0,
                            0,
                            processes,
                            0,
                            0,
                            unit,
                        ],
                    ),
                    0,
                )
            }
            Sysno::uname => {
                self.execute(call, call.name, &[])?;
                let mut names: libc::utsname = tid.read(first)?;
                let field = |text: &str| {
                    std::array::from_fn(|at| *text.as_bytes().get(at).unwrap_or(&0) as libc::c_char)
                };
                (names.release, names.version) =
                    (field(kernel_files::RELEASE), field(kernel_files::VERSION));
                (tid.write(first, names), 0)
            }
            // Every mapped page appears resident.
            Sysno::mincore => {
                self.execute(call, call.name, &[])?;
                (
                    tid.write_all(
                        third,
                        &vec![1_u8; second.div_ceil(platform::page_size()) as usize],
                    ),
                    0,
                )
            }
            // `getgroups` would reveal the groups of the user who started the run.
            _ => (Ok(()), 0),
        };
        written.map(|()| Outcome::Return(result))
    }
}
