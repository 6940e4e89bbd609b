//! Main loop of a client process: reads requests from stdin and writes responses to stdout.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use paxosctl_engine::workload::FailureClass;
use serde::Deserialize;
use tokio::task::JoinSet;

use super::input::AsyncStdin;
use super::jsonl::{ClientResponse, LineSplitter, Outcome, Request, write_ready};
use super::protocol::Protocol;
use super::task::erased;
use super::worker::{Worker, WorkerContext};
use crate::exit::Failure;
use crate::output::{note, print_bytes};

/// Size of the read buffer, in bytes.
const READ_BYTES: usize = 64 << 10;

/// Executes requests from stdin until EOF, at most `concurrency` at a time.
///
/// # Errors
/// Reading stdin or writing stdout failed.
pub async fn serve<P: Protocol>(
    shared: Rc<WorkerContext<P>>,
    concurrency: u32,
) -> Result<(), Failure> {
    let mut out = Vec::new();
    write_ready(&mut out, concurrency);
    flush(&mut out)?;
    let workers = (0..concurrency).map(|_| Worker::new(shared.clone()));
    // The first idle worker gets each request, so a connection that met a fault stays in use after the backlog has opened others.
    let idle = Rc::new(RefCell::new(BTreeMap::from_iter(workers.enumerate())));
    let mut busy = JoinSet::new();
    let mut queued: VecDeque<Request> = VecDeque::new();
    let mut input = AsyncStdin::open().map_err(stdin_error)?;
    let mut lines = LineSplitter::default();
    let mut chunk = vec![0; READ_BYTES];
    let mut at_eof = false;
    loop {
        while !queued.is_empty()
            && let Some((number, mut worker)) = idle.borrow_mut().pop_first()
        {
            let request = queued.pop_front().expect("it is not empty");
            let idle = Rc::clone(&idle);
            busy.spawn_local(erased(async move {
                let response = worker.execute(request).await;
                idle.borrow_mut().insert(number, worker);
                response
            }));
        }
        tokio::select! {
            biased;
            Some(done) = busy.join_next() => {
                let mut done = Some(done);
                while let Some(answered) = done {
                    let response = answered.expect("a speaker does not panic");
                    response.write_with(shared.protocol.take_pointer_result(), &mut out);
                    done = busy.try_join_next();
                }
                flush(&mut out)?;
            }
            read = input.read(&mut chunk), if !at_eof && queued.is_empty() => {
                let mut handle_line = |line: Result<&[u8], _>| match line {
                    Ok(line) if line.trim_ascii().is_empty() => {}
                    Ok(line) => match Request::read(line) {
                        Ok(request) => queued.push_back(request),
                        Err(why) => reject(line, &why, &mut out),
                    },
                    Err(long) => note(&format!("an operation is {long}")),
                };
                match read.map_err(stdin_error)? {
                    0 => {
                        at_eof = true;
                        lines.end(&mut handle_line);
                    }
                    length => lines.feed(&chunk[..length], &mut handle_line),
                }
                flush(&mut out)?;
            }
            else => return Ok(()),
        }
    }
}

/// Responds to a malformed request with `fail` if it has an id, and otherwise logs it.
fn reject(line: &[u8], reason: &str, out: &mut Vec<u8>) {
    #[derive(Deserialize)]
    struct RequestId {
        id: u64,
    }
    let error = format!("not an operation: {reason}");
    match serde_json::from_slice(line) {
        Ok(RequestId { id }) => ClientResponse {
            id,
            outcome: Outcome::Fail {
                error,
                class: Some(FailureClass::Error),
            },
            server: None,
            session: None,
        }
        .write(out),
        Err(_) => note(&format!(
            "{error}; example: {{\"id\":1,\"f\":\"read\",\"key\":\"x\"}}"
        )),
    }
}

/// Writes buffered responses immediately, because the harness timestamps them on arrival.
fn flush(out: &mut Vec<u8>) -> Result<(), Failure> {
    let result = print_bytes(out);
    out.clear();
    result
}

fn stdin_error(error: std::io::Error) -> Failure {
    Failure::Cluster(format!("cannot read standard input: {error}"))
}
