//! Reads the output that a server has printed but not flushed, before a signal discards it.
//!
//! The line-buffered channel does not reach C's `stdout` behind a pipe, as in `server | tee`, nor C++'s `cout` after
//! `sync_with_stdio(false)`. Both streams are static objects whose layout is part of the ABI of glibc and libstdc++, so they
//! are found in a process's data segments without symbols.

use std::fs::{self, File};

use paxosctl_hosts::Pid;
use paxosctl_sim::stdio::{StaticData, is_glibc_stdout};

use crate::backend::common::output_capture::without_escapes;
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;

/// The descriptors of `tail` that are searched for a file.
const MAX_TAILED: u8 = 16;
// Positions of fields, in 64-bit words.
/// The start of the pending bytes, followed by their end, in both a `FILE` and a `filebuf`.
const PUT_AREA: usize = 4;
/// The `FILE` of a `filebuf`, which follows a mutex.
const FILEBUF_FILE: usize = 8 + size_of::<nix::libc::pthread_mutex_t>() / 8;

/// The contents of one stream's buffer.
#[derive(Debug)]
pub(super) struct UnflushedOutput {
    pub server: String,
    /// When it was read; `None` before the run.
    pub at_us: Option<u64>,
    pub text: String,
}

#[derive(Debug, Default)]
pub struct Unflushed {
    outputs: Vec<UnflushedOutput>,
}

impl Unflushed {
    /// Keeps a server's unflushed output, if the plan forbids a line.
    pub(super) fn collect(&mut self, index: usize, nodes: &mut Nodes, journal: &Journal) {
        if !nodes.map().flushes_lines {
            return;
        }
        let at_us = journal.began_at().map(|_| journal.now_us());
        let server = nodes.server_mut(index);
        let processes = server.sandbox.host.alive();
        let logging =
            (processes.iter().copied()).filter(|process| reaches_log(*process, &processes));
        for bytes in logging.filter_map(pending_stdout).flatten() {
            let text = String::from_utf8_lossy(&without_escapes(&bytes)).into_owned();
            let startup = (self.outputs.iter())
                .filter(|earlier| earlier.at_us.is_none() && earlier.server == server.name)
                .find_map(|earlier| text.strip_prefix(&earlier.text));
            self.outputs.push(UnflushedOutput {
                server: server.name.clone(),
                at_us,
                text: startup.unwrap_or(&text).to_owned(),
            });
        }
    }

    pub fn outputs(&self) -> &[UnflushedOutput] {
        &self.outputs
    }
}

/// Whether a process's standard output reaches the server's log, directly or through the programs that read it. `grep` may drop it.
fn reaches_log(mut process: Pid, processes: &[Pid]) -> bool {
    let stream = |process: Pid, fd: u8| fs::read_link(format!("/proc/{process}/fd/{fd}")).ok();
    let program =
        |process: Pid| fs::read_to_string(format!("/proc/{process}/comm")).unwrap_or_default();
    // The bound ends a cycle of pipes.
    for _ in processes {
        let Some(output) = stream(process, 1).filter(|path| path != "/dev/null") else {
            return false;
        };
        let reads = |other: Pid, fd| stream(other, fd).as_ref() == Some(&output);
        let is_reader = |other: &Pid| {
            let follows =
                || program(*other) == "tail\n" && (3..MAX_TAILED).any(|fd| reads(*other, fd));
            *other != process && (reads(*other, 0) || follows())
        };
        match processes.iter().copied().find(is_reader) {
            None => return !output.is_absolute(),
            Some(reader) if program(reader).contains("grep") => return false,
            Some(reader) => process = reader,
        }
    }
    false
}

/// The non-empty buffers of a process's `stdout` and `cout`. `None` if its memory cannot be read.
fn pending_stdout(process: Pid) -> Option<Vec<Vec<u8>>> {
    let data = StaticData::read(File::open(format!("/proc/{process}")).ok()?)?;
    let (stdout, _) = data.objects().find(|(_, words)| is_glibc_stdout(words))?;
    // Other objects point to `stdout` too, but not after a buffer of this size.
    let is_cout = |words: &[u64]| {
        let capacity = words[PUT_AREA + 2].wrapping_sub(words[PUT_AREA]);
        words[FILEBUF_FILE] == stdout && capacity == u64::from(nix::libc::BUFSIZ) - 1
    };
    let streams = data
        .objects()
        .filter(|(address, words)| *address == stdout || is_cout(words));
    let buffers = streams.filter_map(|(_, words)| data.bytes(words[PUT_AREA], words[PUT_AREA + 1]));
    Some(buffers.filter(|bytes| !bytes.is_empty()).collect())
}
