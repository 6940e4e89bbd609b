//! Executes a program. A step begins only when every actor is idle or blocked, so no result depends on the schedule.

use std::fmt::Write;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicI32, AtomicU8, AtomicU32};
use std::time::Duration;
use std::{fs, thread};

use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Pid, fork};

use super::program::{Action, FDS, MAX_ACTORS, Program, Wait};
use super::{descriptors, signals};

/// The memory that an actor shares with the controller.
struct Mailbox {
    tid: AtomicI32,
    /// One more than the index of the current step, or 0. A futex.
    step: AtomicU32,
    result: [AtomicU8; 256],
}

impl Mailbox {
    fn set_step(&self, step: usize) {
        self.step.store(step as u32, SeqCst);
        let _ = call!(futex, self.step.as_ptr(), libc::FUTEX_WAKE, 2);
    }

    fn await_change(&self, from: usize) -> usize {
        while self.step.load(SeqCst) as usize == from {
            let _ = call!(futex, self.step.as_ptr(), libc::FUTEX_WAIT, from);
        }
        self.step.load(SeqCst) as usize
    }

    fn serve(&self, program: &Program) {
        self.tid.store(nix::unistd::gettid().as_raw(), SeqCst);
        loop {
            self.set_step(0);
            if let (_, Action::Call(operation, operands)) = program.steps[self.await_change(0) - 1]
            {
                let text = operation.3(operands).unwrap_or_else(|errno| format!("{errno:?}"))
                    + &signals::take_handled();
                self.result
                    .iter()
                    .zip(text.bytes().chain([0]))
                    .for_each(|(cell, byte)| cell.store(byte, SeqCst));
            }
        }
    }
}

struct Actor<'a> {
    process: Option<Pid>,
    mailbox: &'a Mailbox,
    wait: Option<Wait>,
    /// The descriptor of its last step, if closing it during that step would make the result unpredictable.
    kept_open: Option<i32>,
}

impl Actor<'_> {
    /// Its numbers of context switches, unless it can run.
    fn rest(&self) -> Option<String> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.mailbox.tid.load(SeqCst)))
            .expect("a live actor");
        let is_resting = status.contains("State:\tS") || status.contains("State:\tT");
        is_resting.then(|| status[status.find("voluntary").unwrap_or(0)..].to_owned())
    }
}

fn settle(actors: &[Actor], is_simulated: bool) {
    if is_simulated {
        return thread::sleep(Duration::from_millis(5));
    }
    let rest = || {
        actors
            .iter()
            .filter(|it| it.process.is_some())
            .map(Actor::rest)
            .collect::<Option<Vec<_>>>()
    };
    while rest().is_none_or(|before| Some(before) != rest()) {
        thread::sleep(Duration::from_micros(50));
    }
}

pub fn spawn(work: impl FnOnce()) -> Pid {
    // SAFETY: the caller has one thread.
    match unsafe { fork() }.expect("a process") {
        ForkResult::Parent { child } => child,
        ForkResult::Child => {
            work();
            std::process::exit(0)
        }
    }
}

fn kill(process: Pid) {
    let _ = call!(kill, process.as_raw(), libc::SIGKILL);
    let _ = waitpid(process, None);
}

fn start<'a>(program: &Program, mailboxes: &'a [Mailbox]) -> Vec<Actor<'a>> {
    descriptors::create_epoll()
        .and_then(|_| (program.theme.setup)(program.seed))
        .expect("the setup");
    mailboxes.iter().for_each(|mailbox| mailbox.set_step(1));
    let mut actors = Vec::new();
    for group in mailboxes.chunks(if program.has_threads { MAX_ACTORS } else { 1 }) {
        let process = spawn(|| {
            signals::prepare_process().expect("handlers");
            thread::scope(|scope| {
                for mailbox in &group[1..] {
                    scope.spawn(|| mailbox.serve(program));
                }
                group[0].serve(program);
            });
        });
        actors.extend(group.iter().map(|mailbox| Actor {
            process: Some(process),
            mailbox,
            wait: None,
            kept_open: None,
        }));
    }
    call!(close_range, FDS[0], 99).expect("Linux 5.9");
    mailboxes
        .iter()
        .for_each(|mailbox| _ = mailbox.await_change(1));
    actors
}

/// Returns one line per step, with the results of the calls that ended in it.
pub fn run(program: &Program, is_simulated: bool) -> String {
    let bytes = size_of::<[Mailbox; MAX_ACTORS]>();
    let memory = call!(
        mmap,
        0,
        bytes,
        libc::PROT_READ | libc::PROT_WRITE,
        libc::MAP_SHARED | libc::MAP_ANONYMOUS
    )
    .expect("memory");
    // SAFETY: the mapping is large enough and zeroed, and is never removed.
    let mut actors = start(program, unsafe {
        std::slice::from_raw_parts(memory as *const Mailbox, program.actors)
    });
    let kind = if program.has_threads {
        "threads"
    } else {
        "processes"
    };
    let mut log = format!(
        "program {}: {}, {} {kind}\n",
        program.seed, program.theme.name, program.actors
    );
    for (index, &(id, action)) in program.steps.iter().enumerate() {
        let Actor {
            process: Some(process),
            mailbox,
            wait,
            ..
        } = actors[id]
        else {
            continue;
        };
        let _ = match action {
            Action::Call(operation, _)
                if wait.is_some() || actors.iter().any(|it| it.wait == Some(operation.2)) =>
            {
                continue;
            }
            // select(2) leaves the result of this unspecified. A `drain` would hold the last reference to its pipe, and the writer that it
            // wakes would race with the release of that reference.
            Action::Call(operation, it)
                if matches!(operation.0, "close" | "dup2" | "socket")
                    && actors
                        .iter()
                        .any(|other| other.wait.is_some() && other.kept_open == Some(it.fd)) =>
            {
                continue;
            }
            Action::Call(operation, it) => {
                actors[id].kept_open =
                    matches!(operation.0, "poll" | "select" | "drain").then_some(it.fd);
                actors[id].wait = Some(operation.2);
                mailbox.set_step(index + 1);
                if operation.2 == Wait::Never && !is_simulated {
                    mailbox.await_change(index + 1);
                }
                write!(
                    log,
                    "{id} {}.{} {} {}",
                    operation.0, it.variant, it.fd, it.other
                )
            }
            Action::Signal(_) | Action::StopAndContinue if wait.is_none() => continue,
            Action::Signal(signal) => {
                call!(tkill, mailbox.tid.load(SeqCst), signal).expect("a live actor");
                write!(log, "{id} signal {signal}")
            }
            Action::StopAndContinue => {
                call!(kill, process.as_raw(), libc::SIGSTOP).expect("a live actor");
                settle(&actors, is_simulated);
                call!(kill, process.as_raw(), libc::SIGCONT).expect("a live actor");
                write!(log, "{id} stop and continue")
            }
            Action::Kill => {
                kill(process);
                (actors[id].process, actors[id].wait) = (None, None);
                write!(log, "{id} kill")
            }
        };
        if is_simulated
            || actors
                .iter()
                .any(|it| it.wait.is_some_and(|wait| wait != Wait::Never))
        {
            settle(&actors, is_simulated);
        }
        for (id, actor) in actors.iter_mut().enumerate() {
            if actor.mailbox.step.load(SeqCst) == 0 && actor.wait.take().is_some() {
                let bytes = actor
                    .mailbox
                    .result
                    .iter()
                    .map(|cell| cell.load(SeqCst))
                    .take_while(|&byte| byte != 0);
                let _ = write!(
                    log,
                    " [{id}: {}]",
                    bytes.map(char::from).collect::<String>()
                );
            }
        }
        log.push('\n');
    }
    actors.dedup_by_key(|it| it.process);
    actors.iter().filter_map(|it| it.process).for_each(kill);
    log
}
