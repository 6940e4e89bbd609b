//! Reads the reports that language runtimes print when a process crashes or a thread panics.
//!
//! Each runtime has a file with the wording and the layout of its reports. The other files each answer one question for all runtimes:
//!
//! | file | question |
//! |---|---|
//! | `line` | What part of a report is a single line? |
//! | `crash` | Was an exit a crash? |
//! | `panics` | Which panics and uncaught exceptions does a log report? |
//! | `python_panics` | Did a Python program catch the exception of a traceback? |
//! | `python_script` | Did a script catch it at its top level? |
//! | `tail` | Which lines of a dead process's log does the history keep? |
//! | `excerpt` | Which of those lines does a violation quote? |
//! | `name` | Which words of that excerpt identify the crash across runs? |
//!
//! The callers mask passwords, and must leave the [`crash_markers`] intact: the checks classify an exit by its masked lines.
//! Ledgers store the names of crashes, so the name that an excerpt gets must not change.

mod crash;
mod excerpt;
mod exit_status;
mod go;
mod jvm;
mod line;
mod name;
mod node;
mod other_runtimes;
mod panics;
mod python;
mod python_panics;
mod python_script;
mod redis;
mod rust;
mod tail;

pub use crash::{Crash, crash_markers};
pub(crate) use excerpt::excerpt;
pub use exit_status::ExitStatus;
pub use go::is_goroutine_heading;
pub use line::{is_indented, is_trace_heading, starts_stack_trace};
pub use name::constant_words;
pub(crate) use name::{cause, fatal_message, panic_cause};
pub use panics::{PanicKind, describe_panic, find_panics, raised_error};
pub use python_panics::{indent_last_message, last_traceback};
pub use python_script::Handling;
pub use tail::{is_in_long_report, tail};
