//! Decoding, sanitizing and formatting of user-facing text.
//!
//! [`decode()`] converts a file's bytes to text. [`message`], [`sanitize()`] and [`truncate`] make text safe to print,
//! and [`count`], [`time`] and similar functions format quantities and durations.

mod decode;
mod numbers;
mod sanitize;

pub use decode::{DecodeError, decode};
pub use numbers::{count, grouped, lines, percent, time, timestamp};
pub use sanitize::{escape_ci_commands, is_unsafe_char, message, sanitize, truncate};
