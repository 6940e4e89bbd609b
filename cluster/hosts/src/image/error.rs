//! Why an image cannot be had.

use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::path::Path;

use paxosctl_text::{clip, plain};

/// An image cannot be had. It is shown as one line, in which nothing acts on a terminal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", plain(words))]
pub struct ImageError {
    /// What kind of trouble it is.
    pub cause: Cause,
    pub(super) words: String,
}

/// The kinds of [`ImageError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// What was typed names no image, or not a single one.
    Name,
    /// The registry or engine does not have the image, or does not hand it out.
    Refused,
    /// The registry or engine does not answer, is busy, or broke off. Another attempt may help.
    Unreachable,
    /// The image is damaged, beyond a limit, or for another kind of machine.
    Content,
    /// The cache cannot be used or changed.
    Cache,
}

impl Cause {
    pub(super) fn because(self, words: impl Into<String>) -> ImageError {
        ImageError {
            cause: self,
            words: words.into(),
        }
    }

    /// Of this cause, unless the disk is full.
    pub(super) fn failed(self, what: impl Display, error: &io::Error) -> ImageError {
        match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Cause::Cache.because(
                "the disk of the image cache is full; `paxosctl image remove` makes room, \
                 and PAXOSCTL_IMAGES names another directory",
            ),
            _ => self.because(format!("{what}: {}", clip(&error.to_string(), 400))),
        }
    }
}

impl ImageError {
    /// With the name of the image before it.
    pub(super) fn about(self, name: impl Display) -> ImageError {
        self.cause.because(format!("image {name}: {}", self.words))
    }
}

/// For `map_err`, where a file of the cache cannot be read or written.
pub(super) fn in_cache(path: &Path) -> impl Fn(io::Error) -> ImageError {
    move |error| Cause::Cache.failed(format_args!("cannot use {}", path.display()), &error)
}

/// Some names for a message, without doubles.
pub(super) fn some_of(names: impl IntoIterator<Item = String>) -> String {
    let mut names: Vec<String> = names.into_iter().collect();
    names.sort();
    names.dedup();
    clip(&names.join(", "), 400)
}
