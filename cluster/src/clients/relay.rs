//! `paxosctl serve`: exposes a program that uses the JSON-lines client protocol on stdin and stdout, such as a thin
//! wrapper around a library, as a TCP server for many clients.

use std::collections::HashMap;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use clap::Args;

use super::jsonl::{ClientLine, ClientResponse, LineSplitter, Outcome, Reader, Request};
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::note;

/// Polling interval for the program's exit and for a termination signal.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Size of the read buffer, in bytes.
const READ_BYTES: usize = 64 << 10;

#[derive(Debug, Args)]
pub struct ServeArgs {
    /// The address to listen on
    #[arg(value_name = "IP:PORT")]
    pub address: String,
    /// The program and its arguments. It prints {"type":"ready"} and then responds to each request, one JSON object per
    /// line, as `speak --help` shows
    #[arg(
        required = true,
        trailing_var_arg = true,
        allow_hyphen_values = true,
        value_name = "PROGRAM"
    )]
    pub command: Vec<String>,
}

/// State shared by the connection threads and the thread that reads responses.
struct RelayState {
    /// The program's stdin. `None` once it has been closed for shutdown.
    input: Mutex<Option<ChildStdin>>,
    pending: Mutex<PendingRequests>,
}

/// Requests that await a response, keyed by the id sent to the program.
#[derive(Default)]
struct PendingRequests {
    last_id: u64,
    /// The client's own request id and its connection.
    by_id: HashMap<u64, (u64, Arc<TcpStream>)>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs the program and exits with its status. SIGTERM closes the program's stdin so that it can shut down gracefully.
///
/// # Errors
/// The program cannot be started, or the address is in use.
pub fn serve(args: &ServeArgs) -> Result<Exit, Failure> {
    let [program, arguments @ ..] = &args.command[..] else {
        return Err(Failure::Usage("name a program".into()));
    };
    let interrupt = Interrupt::install()?;
    let failed = |context: &str, error| Failure::Cluster(format!("{context}: {error}"));
    let mut child = Command::new(program)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| failed(program, error))?;
    let shared = Arc::new(RelayState {
        input: Mutex::new(child.stdin.take()),
        pending: Mutex::default(),
    });
    if let Some(output) = child.stdout.take() {
        let (shared, address) = (Arc::clone(&shared), args.address.clone());
        thread::spawn(move || read_responses(output, &shared, &address));
    }
    let status = wait(&mut child, &shared, &interrupt).map_err(|error| failed(program, error))?;
    if let Some(signal) = status.signal() {
        // A killed program cannot report the signal itself, and the exit code is ambiguous.
        note(&format!("{program} ended: signal {signal}"));
    }
    match status.code() {
        Some(0) => Ok(Exit::Success),
        code => Err(Failure::Told {
            code: code.unwrap_or(128 + status.signal().unwrap_or(0)) as u8,
        }),
    }
}

fn wait(
    child: &mut Child,
    shared: &RelayState,
    interrupt: &Interrupt,
) -> std::io::Result<std::process::ExitStatus> {
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if interrupt.is_set() {
            lock(&shared.input).take();
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// Reads the program's stdout and forwards responses. Starts listening for clients once the program is ready.
fn read_responses(mut output: ChildStdout, shared: &Arc<RelayState>, address: &str) {
    let (mut reader, mut parsed, mut chunk) = (Reader::new(), Vec::new(), vec![0; READ_BYTES]);
    let mut is_ready = false;
    while let Ok(length @ 1..) = output.read(&mut chunk) {
        reader.feed(&chunk[..length], &mut parsed);
        for parsed in parsed.drain(..) {
            match parsed {
                ClientLine::Ready { .. } if !is_ready => {
                    is_ready = true;
                    match TcpListener::bind(address) {
                        Ok(listener) => listen(listener, Arc::clone(shared)),
                        Err(error) => {
                            note(&format!("error: {address}: {error}"));
                            std::process::exit(3);
                        }
                    }
                }
                ClientLine::Ready { .. } => {}
                ClientLine::Answer(response) => forward_response(response, shared),
                ClientLine::Malformed { why: reason, line } => {
                    note(&format!("no answer ({reason}): {line}"))
                }
            }
        }
    }
}

fn forward_response(response: ClientResponse, shared: &RelayState) {
    let origin = lock(&shared.pending).by_id.remove(&response.id);
    if let Some((id, client)) = origin {
        let mut line = Vec::new();
        ClientResponse { id, ..response }.write(&mut line);
        // Ignore write errors: the client has disconnected.
        let _ = (&*client).write_all(&line);
    }
}

fn listen(listener: TcpListener, shared: Arc<RelayState>) {
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let shared = Arc::clone(&shared);
            let _ = client.set_nodelay(true);
            thread::spawn(move || read_requests(Arc::new(client), &shared));
        }
    });
}

/// Forwards a client's requests until it disconnects.
fn read_requests(client: Arc<TcpStream>, shared: &RelayState) {
    let (mut lines, mut chunk) = (LineSplitter::default(), vec![0; READ_BYTES]);
    while let Ok(length @ 1..) = (&*client).read(&mut chunk) {
        lines.feed(&chunk[..length], |line| {
            let read = line.map_err(|long| long.to_string());
            match read.and_then(Request::read) {
                Ok(request) => forward_request(request, &client, shared),
                Err(reason) => {
                    note(&format!("no operation: {reason}"));
                    let _ = client.shutdown(Shutdown::Both);
                }
            }
        });
    }
}

fn forward_request(request: Request, client: &Arc<TcpStream>, shared: &RelayState) {
    let mut pending = lock(&shared.pending);
    pending.last_id += 1;
    let (id, number) = (request.id, pending.last_id);
    pending.by_id.insert(number, (id, Arc::clone(client)));
    drop(pending);
    let mut line = Vec::new();
    Request {
        id: number,
        ..request
    }
    .write(&mut line);
    let written = match &mut *lock(&shared.input) {
        Some(input) => input.write_all(&line).and_then(|()| input.flush()),
        None => Err(std::io::ErrorKind::BrokenPipe.into()),
    };
    if written.is_err() {
        let error = "the store is shutting down".to_owned();
        let outcome = Outcome::Info { error };
        forward_response(
            ClientResponse {
                id: number,
                outcome,
                server: None,
                session: None,
            },
            shared,
        );
    }
}
