//! The generator. A program is a setup and a sequence of steps, each of which one *actor*, a thread or a process, executes.

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{descriptors, files, signals, sockets};

/// The descriptors on which steps operate. A new one takes the number of an old one.
pub const FDS: [i32; 4] = [10, 11, 12, 13];
pub const MAX_ACTORS: usize = 3;
const STEPS: usize = 24;

pub type Outcome = nix::Result<String>;

/// The reason that an operation may block. Only one actor blocks for each reason, or Linux could choose among them.
#[derive(Clone, Copy, PartialEq)]
pub enum Wait {
    /// It ends by itself.
    Never,
    Input,
    Output,
}

/// A name, with the number of its variants.
pub struct Operation(
    pub &'static str,
    pub usize,
    pub Wait,
    pub fn(Operands) -> Outcome,
);

#[derive(Clone, Copy)]
pub struct Operands {
    pub seed: u64,
    pub fd: i32,
    pub other: i32,
    pub variant: usize,
}

#[derive(Clone, Copy)]
pub enum Action {
    Call(&'static Operation, Operands),
    Signal(i32),
    StopAndContinue,
    Kill,
}

pub struct Theme {
    pub name: &'static str,
    pub setup: fn(u64) -> Outcome,
    operations: &'static [&'static [Operation]],
}

#[rustfmt::skip]
const THEMES: &[Theme] = {
    use descriptors::{BULK, COMMON, PIPE, POLLING};
    use sockets::{ADDRESSING, CONNECTED, TCP, UDP};
    &[
        Theme { name: "tcp", setup: sockets::connections, operations: &[COMMON, POLLING, CONNECTED, CONNECTED, TCP] },
        Theme { name: "listener", setup: sockets::listener, operations: &[COMMON, POLLING, CONNECTED, TCP, ADDRESSING, ADDRESSING, sockets::LISTENER] },
        Theme { name: "udp", setup: sockets::datagrams, operations: &[COMMON, POLLING, CONNECTED, ADDRESSING, UDP, UDP] },
        Theme { name: "unix", setup: sockets::unix_pairs, operations: &[COMMON, POLLING, CONNECTED, CONNECTED] },
        Theme { name: "pipe", setup: descriptors::pipes, operations: &[COMMON, POLLING, PIPE, BULK] },
        Theme { name: "times", setup: files::tree, operations: &[files::CHANGES] },
        Theme { name: "flock", setup: files::one_file, operations: &[files::FLOCK] },
        Theme { name: "records", setup: files::one_file, operations: &[files::RECORD_LOCKS] },
        Theme { name: "timerfd", setup: signals::counters, operations: &[COMMON, POLLING, PIPE, signals::TIMERFD, signals::TIMERFD] },
        Theme { name: "signals", setup: |_| Ok(String::new()), operations: &[signals::SIGNALS] },
    ]
};

pub struct Program {
    pub seed: u64,
    pub theme: &'static Theme,
    pub actors: usize,
    pub has_threads: bool,
    pub steps: Vec<(usize, Action)>,
}

impl Program {
    pub fn generate(seed: u64) -> Program {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let theme = &THEMES[seed as usize % THEMES.len()];
        let (actors, has_threads) = (
            [1, 2, 2, 3, 3][random.random_range(0..5)],
            random.random_ratio(2, 3),
        );
        let operations: Vec<_> = theme.operations.iter().copied().flatten().collect();
        // With few descriptors, more steps meet.
        let fds = &FDS[..random.random_range(2..=FDS.len())];
        let step = |_| {
            let action = match random.random_range(0..60) {
                0..4 => Action::Signal(signals::INTERRUPTING),
                4..6 => Action::Signal(signals::RESTARTING),
                6..9 => Action::StopAndContinue,
                9 if !has_threads => Action::Kill,
                _ => {
                    let operation = operations.choose(&mut random).expect("an operation");
                    let [fd, other] = [(); 2].map(|()| fds[random.random_range(0..fds.len())]);
                    Action::Call(
                        operation,
                        Operands {
                            seed,
                            fd,
                            other,
                            variant: random.random_range(0..operation.1),
                        },
                    )
                }
            };
            (random.random_range(0..actors), action)
        };
        Program {
            seed,
            theme,
            actors,
            has_threads,
            steps: (0..STEPS).map(step).collect(),
        }
    }
}
