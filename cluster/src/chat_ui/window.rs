//! Terminal front end of the chat.
//!
//! The window uses the alternate screen and repaints it fully on every change, so it does not depend on how a terminal
//! reflows lines when resized. The calling thread reads keys, the chat runs on its own thread, and both paint.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crossterm::event::{self, Event as Input, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};
use crossterm::terminal;
use nix::sys::signal::{Signal, raise};

use super::command::InputLine;
use super::conversation::{Conversation, Screen, UiEvent};
use super::line_editor::LineEditor;
use super::render::{DisplayItem, Renderer};
use super::screen::ScreenBuffer;
use super::view::ChatView;
use super::{ChatError, ChatOptions, input_history, render};
use crate::interrupt::Interrupt;
use crate::sync_util::lock;

/// Maximum wait at exit for unacknowledged messages.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Polling interval for the end of the chat and for termination signals.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Enables the alternate screen and bracketed paste, and stops the mouse wheel from sending arrow keys.
const ENTER_SCREEN: &str = "\x1b[?1049h\x1b[?2004h\x1b[?1007l";
const LEAVE_SCREEN: &str = "\x1b[?1007h\x1b[?2004l\x1b[?1049l";

struct Window {
    page: ScreenBuffer,
    renderer: Renderer,
    people: Vec<String>,
    /// Whether the window controls the terminal. Otherwise output is written directly.
    is_open: bool,
}

impl Window {
    fn open(renderer: Renderer, editor: LineEditor) -> io::Result<Window> {
        let mut window = Window {
            page: ScreenBuffer::new(editor),
            renderer,
            people: Vec::new(),
            is_open: false,
        };
        window.enter()?;
        Ok(window)
    }

    fn enter(&mut self) -> io::Result<()> {
        terminal::enable_raw_mode()?;
        self.is_open = true;
        write(ENTER_SCREEN)?;
        self.paint()
    }

    fn leave(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.is_open) {
            write(LEAVE_SCREEN)?;
            terminal::disable_raw_mode()?;
        }
        Ok(())
    }

    /// Restores the terminal's main screen and prints the end of the chat there.
    fn close(&mut self) -> io::Result<()> {
        if !self.is_open {
            return Ok(());
        }
        self.leave()?;
        let lines = self.page.last_lines();
        write(&lines.map(|line| format!("{line}\n")).collect::<String>())
    }

    fn paint(&mut self) -> io::Result<()> {
        if !self.is_open {
            return Ok(());
        }
        let (columns, rows) = terminal::size().unwrap_or((80, 24));
        self.page.resize(columns, rows);
        write(&self.page.render(&self.renderer))
    }

    fn show(&mut self, items: &[DisplayItem], view: &ChatView) -> io::Result<()> {
        let rendered = items.iter().map(|item| self.renderer.render(item));
        let rendered: String = rendered.collect();
        if !self.is_open {
            return write(&rendered);
        }
        self.people = view.people();
        let is_unchanged = view.pending().eq(&self.page.pending);
        if rendered.is_empty() && is_unchanged {
            return Ok(());
        }
        self.page.add(&rendered);
        self.page.pending = view.pending().map(str::to_owned).collect();
        self.paint()
    }
}

impl Drop for Window {
    fn drop(&mut self) {
        let _ = self.leave();
    }
}

fn write(text: &str) -> io::Result<()> {
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())?;
    out.flush()
}

/// The chat thread's handle on the window.
struct SharedWindow(Arc<Mutex<Window>>);

impl Screen for SharedWindow {
    fn show(&mut self, items: &[DisplayItem], view: &ChatView) -> io::Result<()> {
        lock(&self.0).show(items, view)
    }
}

fn terminal_error(error: impl ToString) -> ChatError {
    ChatError::Terminal(error.to_string())
}

/// Runs the chat until the user leaves.
///
/// # Errors
/// See [`ChatError`].
pub fn run(
    conversation: Conversation<()>,
    renderer: Renderer,
    events: Sender<UiEvent>,
    dir: &Path,
    options: &ChatOptions,
) -> Result<(), ChatError> {
    let interrupt = Interrupt::install().map_err(|error| terminal_error(error.to_string()))?;
    let history_file = dir.join("typed");
    let mut window = Window::open(
        renderer,
        LineEditor::new(input_history::load(&history_file)),
    )
    .map_err(terminal_error)?;
    window.page.add(&format!(
        "{}, welcome to {}. /help lists the commands, Ctrl-D leaves.",
        render::clean(&options.name),
        render::clean(&options.cluster_name)
    ));
    window.paint().map_err(ChatError::Output)?;
    let window = Arc::new(Mutex::new(window));
    let mut conversation = conversation.with_screen(SharedWindow(Arc::clone(&window)));
    conversation.view.track_presence(conversation.now());
    let chat = std::thread::Builder::new()
        .name("chat".into())
        .spawn(move || {
            let chatted = chat(&mut conversation);
            // Closing the window signals the key reader that the chat has ended.
            let closed = lock(&conversation.screen.0).close();
            chatted.and(closed.map_err(ChatError::Output))
        })
        .map_err(terminal_error)?;

    let keys = KeyReader {
        window: &window,
        events: &events,
        history_file,
    };
    let left = keys.read(&interrupt);
    lock(&window).close().map_err(ChatError::Output)?;
    let _ = events.send(UiEvent::InputEnded);
    while !chat.is_finished() {
        if interrupt.is_set() {
            return Err(ChatError::Interrupted);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    let chatted = chat
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    // An error from the chat thread takes precedence over an error from the key reader.
    chatted.and(left)
}

/// Runs the event loop until the user leaves, then waits for their messages to be stored.
fn chat(conversation: &mut Conversation<SharedWindow>) -> Result<(), ChatError> {
    while !conversation.turn(None)?.quit {}
    let unsent = conversation.view.unsent();
    if unsent > 0 {
        let text = format!(
            "{unsent} of your messages not stored yet: waiting up to {} s; press Ctrl-C to give up",
            DRAIN_TIMEOUT.as_secs()
        );
        let warning = [DisplayItem::Warning(text)];
        (conversation.screen.show(&warning, &conversation.view)).map_err(ChatError::Output)?;
    }
    conversation.leave(DRAIN_TIMEOUT, |view| view.unsent() == 0)
}

/// Reads keyboard input.
struct KeyReader<'a> {
    window: &'a Mutex<Window>,
    events: &'a Sender<UiEvent>,
    /// Path of the input history.
    history_file: PathBuf,
}

impl KeyReader<'_> {
    /// Reads keys until the user leaves or the chat ends.
    fn read(&self, interrupt: &Interrupt) -> Result<(), ChatError> {
        let mut was_interrupted = false;
        loop {
            if interrupt.is_set() {
                return Err(ChatError::Interrupted);
            }
            if !lock(self.window).is_open {
                return Ok(());
            }
            if !event::poll(POLL_INTERVAL).map_err(terminal_error)? {
                continue;
            }
            let input = event::read().map_err(terminal_error)?;
            let mut window = lock(self.window);
            let editor = &mut window.page.editor;
            match control_key(&input) {
                Some('c') if !editor.take().is_empty() => was_interrupted = false,
                Some('c') if was_interrupted => return Err(ChatError::Interrupted),
                Some('c') => {
                    was_interrupted = true;
                    let hint = "press Ctrl-C again, or Ctrl-D, to leave".to_owned();
                    self.send(InputLine::Hint(hint));
                }
                Some('d') if editor.text().is_empty() => return Ok(()),
                Some('z') => {
                    window.leave().map_err(ChatError::Output)?;
                    raise(Signal::SIGTSTP).map_err(terminal_error)?;
                    window.enter().map_err(ChatError::Output)?;
                }
                Some('j' | 'm') => {
                    was_interrupted = false;
                    let text = editor.take();
                    let line = InputLine::parse(&text);
                    if line != InputLine::Empty && editor.remember(&text) {
                        // Ignore write errors: they only shorten the next session's history.
                        let _ = input_history::add(&self.history_file, &text);
                    }
                    if line == InputLine::Quit {
                        return Ok(());
                    }
                    self.send(line);
                }
                _ => edit(&mut window, &input),
            }
            window.paint().map_err(ChatError::Output)?;
        }
    }

    /// Sends a line to the chat thread. If that has ended, the window is closed and the reader stops.
    fn send(&self, line: InputLine) {
        let _ = self.events.send(UiEvent::Input(line));
    }
}

/// Returns the letter pressed with Ctrl. Enter counts as Ctrl-M.
fn control_key(input: &Input) -> Option<char> {
    let pressed = input.as_key_press_event()?;
    match pressed.code {
        KeyCode::Enter => Some('m'),
        KeyCode::Char(character) if pressed.modifiers.contains(KeyModifiers::CONTROL) => {
            Some(character)
        }
        _ => None,
    }
}

fn edit(window: &mut Window, input: &Input) {
    let Window { page, people, .. } = window;
    match input {
        Input::Paste(text) => page.editor.insert(text),
        Input::Key(KeyEvent {
            kind: KeyEventKind::Release,
            ..
        }) => {}
        Input::Key(key) => match key.code {
            KeyCode::PageUp => page.page_up(),
            KeyCode::PageDown => page.page_down(),
            // In a non-empty line, Ctrl-D deletes a character, as in readline.
            KeyCode::Char('d') if key.modifiers.contains(KeyModifiers::CONTROL) => {
                page.editor
                    .edit(&Input::Key(KeyCode::Delete.into()), people);
            }
            _ => page.editor.edit(input, people),
        },
        _ => {}
    }
}
