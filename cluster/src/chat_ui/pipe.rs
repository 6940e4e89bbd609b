//! Line-based front end for pipes. Each input line is a message or a command, and each message is one output line.
//! Notices go to stderr.

use std::io::{self, BufRead, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::Duration;

use super::ChatError;
use super::command::InputLine;
use super::conversation::{Conversation, Screen, UiEvent};
use super::render::{DisplayItem, Renderer};
use super::view::ChatView;
use crate::interrupt::{Interrupt, die_of_ctrl_c};
use crate::output::note;

/// Maximum number of lines read but not yet stored. Further input stays in the pipe.
const MAX_READ_AHEAD: usize = 256;
/// Maximum wait without progress, at startup and at the end.
const STALL_TIMEOUT: Duration = Duration::from_secs(15);
/// Polling interval for termination signals.
const SIGNAL_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Counts of the input's lines, without empty ones.
#[derive(Default)]
struct LineCounts {
    /// Lines of which at least one byte was read.
    read: AtomicUsize,
    /// Acknowledged messages, and valid commands that were executed.
    done: AtomicUsize,
    /// Whether the end of the input or `/quit` was read.
    is_complete: AtomicBool,
}

impl LineCounts {
    fn unsent(&self) -> usize {
        let done = self.done.load(Ordering::SeqCst);
        self.read.load(Ordering::SeqCst) - done
    }
}

/// Writes messages and command output to stdout, and notices to stderr.
pub struct PipeScreen {
    renderer: Renderer,
    counts: Arc<LineCounts>,
}

impl PipeScreen {
    pub fn new(renderer: Renderer) -> PipeScreen {
        let counts = Arc::default();
        PipeScreen { renderer, counts }
    }
}

impl Screen for PipeScreen {
    fn show(&mut self, items: &[DisplayItem], view: &ChatView) -> io::Result<()> {
        let done = view.valid_lines() - view.unsent();
        self.counts.done.store(done, Ordering::SeqCst);
        let mut data = String::new();
        let mut notices = String::new();
        for item in items {
            let rendered = self.renderer.render(item);
            match item {
                DisplayItem::Message { .. } | DisplayItem::CommandOutput(_) => data += &rendered,
                DisplayItem::Notice(_) | DisplayItem::Warning(_) => notices += &rendered,
            }
        }
        // Ignore write errors: without stderr they cannot be reported.
        let _ = io::stderr().lock().write_all(notices.as_bytes());
        if data.is_empty() {
            return Ok(());
        }
        let mut out = io::stdout().lock();
        out.write_all(data.as_bytes())?;
        out.flush()
    }
}

/// Runs the chat until the input ends and all its messages are stored.
///
/// # Errors
/// See [`ChatError`]. However the chat ends, it is an error if any input was not sent and acknowledged.
pub fn run(
    mut conversation: Conversation<PipeScreen>,
    events: Sender<UiEvent>,
) -> Result<(), ChatError> {
    let (grants, granted) = mpsc::channel();
    let interrupt = Interrupt::install()
        .map_err(|error| ChatError::Input(io::Error::other(error.to_string())))?;
    let [counts, for_reader, for_signals] =
        [(); 3].map(|()| Arc::clone(&conversation.screen.counts));
    let named = |name: &str| thread::Builder::new().name(name.into());
    named("lines")
        .spawn(move || read_lines(&granted, &events, &for_reader))
        .and_then(|_| named("exit").spawn(move || exit_on_signal(&interrupt, &for_signals)))
        .map_err(ChatError::Input)?;
    let ended = converse(&mut conversation, &grants);
    let count = counts.unsent();
    // A client without input only listens.
    let is_cut_short =
        counts.read.load(Ordering::SeqCst) > 0 && !counts.is_complete.load(Ordering::SeqCst);
    match ended {
        Err(ChatError::Stopped { .. }) if count == 0 && is_cut_short => {
            return Err(ChatError::InputCutShort);
        }
        _ if count == 0 => return ended,
        Ok(()) => note("invalid lines, and lines after /quit, are dropped"),
        Err(ChatError::NotStored { .. }) => note("timed out; `paxosctl ps` shows the servers"),
        Err(ChatError::Stopped { .. }) => note("the cluster was stopped"),
        Err(error) => note(&error.to_string()),
    }
    Err(ChatError::NotStored { count })
}

/// Ends the process at a signal. The event loop cannot do so, because it may be blocked on a full stdout.
fn exit_on_signal(interrupt: &Interrupt, counts: &LineCounts) {
    let signal = loop {
        match interrupt.signal() {
            Some(signal) => break signal,
            None => thread::sleep(SIGNAL_POLL_INTERVAL),
        }
    };
    if let count @ 1.. = counts.unsent() {
        note(&format!(
            "interrupted\nerror: {}",
            ChatError::NotStored { count }
        ));
    }
    if signal == nix::libc::SIGINT {
        die_of_ctrl_c();
    }
    std::process::exit(128 + signal);
}

fn converse(
    conversation: &mut Conversation<PipeScreen>,
    grants: &Sender<()>,
) -> Result<(), ChatError> {
    // Wait for the backlog first, because commands report on the chat's state.
    while !conversation.view.is_live() && conversation.now() < STALL_TIMEOUT {
        conversation.turn(Some(STALL_TIMEOUT))?;
    }
    let mut in_flight = 0;
    loop {
        for _ in in_flight + conversation.view.unsent()..MAX_READ_AHEAD {
            in_flight += 1;
            // The reader thread is gone after EOF.
            let _ = grants.send(());
        }
        let turn = conversation.turn(None)?;
        in_flight = in_flight.saturating_sub(turn.lines);
        if turn.quit {
            break;
        }
    }
    conversation.leave(STALL_TIMEOUT, |view| view.is_settled())?;
    if conversation.view.was_connected() {
        Ok(())
    } else {
        Err(ChatError::NoServer)
    }
}

/// Passes on one line per grant, and reads one line ahead, so that waiting input is counted. Lines end with LF or CRLF;
/// invalid UTF-8 is replaced.
fn read_lines(granted: &Receiver<()>, events: &Sender<UiEvent>, counts: &LineCounts) {
    let mut input = io::stdin().lock();
    let mut has_quit = false;
    loop {
        let event = match read_line(&mut input, counts) {
            Ok(Some(InputLine::Empty)) => continue,
            Ok(Some(line)) => UiEvent::Input(line),
            Ok(None) => UiEvent::InputEnded,
            Err(error) => UiEvent::InputFailed(error),
        };
        let is_last = !matches!(event, UiEvent::Input(_));
        let quits = matches!(event, UiEvent::Input(InputLine::Quit));
        if is_last || quits {
            counts.is_complete.store(true, Ordering::SeqCst);
        }
        if has_quit || granted.recv().is_err() || events.send(event).is_err() || is_last {
            return;
        }
        has_quit = quits;
    }
}

/// Reads and counts a line; `None` at the end of the input.
fn read_line(input: &mut impl BufRead, counts: &LineCounts) -> io::Result<Option<InputLine>> {
    if input.fill_buf()?.is_empty() {
        return Ok(None);
    }
    counts.read.fetch_add(1, Ordering::SeqCst);
    let mut bytes = Vec::new();
    input.read_until(b'\n', &mut bytes)?;
    let line = InputLine::parse(&String::from_utf8_lossy(&bytes));
    if line == InputLine::Empty {
        counts.read.fetch_sub(1, Ordering::SeqCst);
    }
    Ok(Some(line))
}
