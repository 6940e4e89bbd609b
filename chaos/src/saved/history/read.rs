//! Parallel history reader for all systems: chunks are parsed on all cores and assembled in file order.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use paxosctl_judge::parallel::available_threads;

use super::chunks::{CHUNK_BYTES, Chunks};

/// Parsed lines of one chunk. Chunks are independent, so they can be parsed in parallel.
pub(crate) trait ParsedLines: Default + Send {
    /// Removes all lines but keeps the allocations.
    fn clear(&mut self);

    /// Fast path for the few line types that make up nearly all of a long history, in the writer's exact form. Parses
    /// the first line if it matches, and returns the remaining bytes.
    fn parse_fast<'a>(&mut self, bytes: &'a [u8]) -> Option<&'a [u8]>;

    /// Parses any line that the format allows. Returns whether it is valid.
    fn parse_serde(&mut self, line: &[u8]) -> bool;

    /// Replaces the contents with the chunk's lines, up to the first malformed one. Only the last line may lack its
    /// line feed.
    fn parse(&mut self, chunk: &[u8]) {
        self.clear();
        let mut rest = chunk;
        while !rest.is_empty() {
            if let Some(after) = self.parse_fast(rest) {
                rest = after;
                continue;
            }
            let length = rest.iter().position(|&byte| byte == b'\n');
            let (line, after) = rest.split_at(length.map_or(rest.len(), |length| length + 1));
            rest = after;
            if !self.parse_serde(line) {
                break;
            }
        }
    }
}

/// Builds an indexed history from parsed chunks.
pub(crate) trait HistorySink: Default + Send {
    type Piece: ParsedLines;
    type Evidence;

    /// Adds the next chunk, and counts its lines up to the faulty one, if any.
    fn add_chunk(&mut self, piece: &mut Self::Piece, lines: &mut u64) -> Result<(), String>;

    /// Returns the history; `None` if there was no header line.
    fn finish(self) -> Option<Self::Evidence>;
}

/// Returns the error for a malformed line. A truncated last line after the header is not an error, since a killed run
/// leaves one.
pub(crate) fn malformed_line(
    error: &serde_json::Error,
    truncated: bool,
    has_header: bool,
) -> Result<(), String> {
    if truncated && has_header {
        return Ok(());
    }
    let text = error.to_string();
    let reason = text.split(" at line ").next().unwrap_or(&text);
    Err(format!("not a history line: {reason}"))
}

/// Reason that a history could not be read. `line` counts from 1.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    #[error("line {line}: cannot be read: {source}")]
    Io { line: u64, source: io::Error },
    /// Corruption other than the truncated end of a killed run.
    #[error("line {line}: {reason}")]
    Damaged { line: u64, reason: String },
    #[error("the history is empty: the run ended before it recorded anything")]
    Empty,
}

impl HistoryError {
    /// Number of the faulty line; 0 for an empty file.
    pub fn line(&self) -> u64 {
        match self {
            HistoryError::Io { line, .. } | HistoryError::Damaged { line, .. } => *line,
            HistoryError::Empty => 0,
        }
    }
}

/// Reads a whole history.
///
/// A killed run leaves a truncated last line and no `end` line; both are tolerated and recorded in
/// [`RunRecord::ending`](super::Course::ending). Any other malformed input is an error, because checking a partly read
/// history proves nothing.
///
/// The result does not depend on the number of cores.
pub(crate) fn read<G: HistorySink>(reader: impl Read + Send) -> Result<G::Evidence, HistoryError> {
    read_parallel::<G>(reader, CHUNK_BYTES, available_threads())
}

/// Like [`read`], with the given chunk size and number of threads.
pub(crate) fn read_parallel<G: HistorySink>(
    reader: impl Read + Send,
    chunk_bytes: usize,
    threads: usize,
) -> Result<G::Evidence, HistoryError> {
    let parallel = ParallelReader::<_, G> {
        source: Mutex::new(ChunkSource {
            chunks: Chunks::new(reader, chunk_bytes),
            chunks_read: 0,
            ended: false,
        }),
        reorder: Mutex::new(ReorderBuffer {
            waiting: BTreeMap::new(),
            next: 0,
            assembler: Some(Box::default()),
            free_list: Vec::new(),
            abandoned: false,
        }),
        has_space: Condvar::new(),
    };
    // Read the first chunk without threads: most histories have only one.
    parallel.process_chunk(&mut Vec::new());
    if !lock(&parallel.source).ended {
        thread::scope(|scope| {
            for _ in 1..threads {
                scope.spawn(|| parallel.run());
            }
            parallel.run();
        });
    }
    let Some(assembler) = lock(&parallel.reorder).assembler.take() else {
        unreachable!("a thread that panics while it builds ends the scope");
    };
    match assembler.failed {
        Some(error) => Err(error),
        None => assembler.sink.finish().ok_or(HistoryError::Empty),
    }
}

/// Shared state of the reader threads. Each thread takes the next chunk and parses it. Then, unless another thread is
/// doing so, it assembles the chunks that are next in order; no thread waits for its turn.
struct ParallelReader<R, G: HistorySink> {
    source: Mutex<ChunkSource<R>>,
    reorder: Mutex<ReorderBuffer<G>>,
    /// Signalled when a pending chunk is consumed.
    has_space: Condvar,
}

struct ChunkSource<R> {
    chunks: Chunks<R>,
    /// Number of chunks handed out.
    chunks_read: u64,
    /// The input is exhausted, or reading was aborted.
    ended: bool,
}

/// Maximum number of parsed chunks that may wait for a slow predecessor.
const MAX_PENDING_CHUNKS: usize = 32;

/// Parsed chunks that wait to be assembled in order.
struct ReorderBuffer<G: HistorySink> {
    /// Keyed by chunk number, each with the result of its read.
    waiting: BTreeMap<u64, (G::Piece, io::Result<()>)>,
    /// Number of the next chunk to assemble.
    next: u64,
    /// `None` while a thread is assembling.
    assembler: Option<Box<Assembler<G>>>,
    /// Used chunks, kept for their allocations.
    free_list: Vec<G::Piece>,
    /// A thread panicked, so its chunk will never arrive.
    abandoned: bool,
}

/// The history assembled so far.
#[derive(Default)]
struct Assembler<G> {
    sink: G,
    lines: u64,
    /// The first error. Later chunks are ignored.
    failed: Option<HistoryError>,
}

/// Held by a working thread, so that the others stop waiting if it panics.
struct PanicGuard<'a, R, G: HistorySink>(&'a ParallelReader<R, G>);

impl<R, G: HistorySink> Drop for PanicGuard<'_, R, G> {
    fn drop(&mut self) {
        if thread::panicking() {
            lock(&self.0.source).ended = true;
            lock(&self.0.reorder).abandoned = true;
            self.0.has_space.notify_all();
        }
    }
}

impl<R: Read, G: HistorySink> ParallelReader<R, G> {
    /// Processes chunks until the end of the input.
    fn run(&self) {
        let mut chunk = Vec::new();
        while self.process_chunk(&mut chunk) {}
    }

    /// Reads and parses the next chunk, using `chunk` as a buffer. Returns false if there is none.
    fn process_chunk(&self, chunk: &mut Vec<u8>) -> bool {
        let _guard = PanicGuard(self);
        let mut source = lock(&self.source);
        if source.ended {
            return false;
        }
        let filled = source.chunks.fill(chunk);
        source.ended = !matches!(filled, Ok(false));
        let index = source.chunks_read;
        source.chunks_read += 1;
        drop(source);

        let mut parsed = lock(&self.reorder).free_list.pop().unwrap_or_default();
        parsed.parse(chunk);
        let mut reorder = lock(&self.reorder);
        reorder.waiting.insert(index, (parsed, filled.map(drop)));
        let reorder = self.assemble(reorder);
        let full = |reorder: &mut ReorderBuffer<G>| {
            reorder.waiting.len() > MAX_PENDING_CHUNKS && !reorder.abandoned
        };
        drop(self.has_space.wait_while(reorder, full));
        true
    }

    /// Assembles the chunks that are next in order, unless another thread is doing so.
    fn assemble<'a>(
        &'a self,
        mut reorder: MutexGuard<'a, ReorderBuffer<G>>,
    ) -> MutexGuard<'a, ReorderBuffer<G>> {
        while let Some(mut assembler) = reorder.assembler.take() {
            let next = reorder.next;
            let Some((mut parsed, read)) = reorder.waiting.remove(&next) else {
                reorder.assembler = Some(assembler);
                break;
            };
            reorder.next += 1;
            drop(reorder);
            self.has_space.notify_all();
            assembler.add_chunk(&mut parsed, read);
            if assembler.failed.is_some() {
                lock(&self.source).ended = true;
            }
            reorder = lock(&self.reorder);
            reorder.assembler = Some(assembler);
            reorder.free_list.push(parsed);
        }
        reorder
    }
}

impl<G: HistorySink> Assembler<G> {
    /// Adds the next chunk.
    fn add_chunk(&mut self, piece: &mut G::Piece, read: io::Result<()>) {
        if self.failed.is_none() {
            let taken = self.sink.add_chunk(piece, &mut self.lines);
            let taken = taken.map_err(|reason| HistoryError::Damaged {
                line: self.lines,
                reason,
            });
            let read = read.map_err(|source| HistoryError::Io {
                line: self.lines + 1,
                source,
            });
            self.failed = taken.and(read).err();
        }
    }
}

/// Poisoning is ignored: the panic propagates, so the result is never used.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
