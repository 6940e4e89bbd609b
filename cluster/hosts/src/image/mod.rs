//! Container images: their sources, and the cache of unpacked images.
//!
//! A [`Source`] names an image, and [`Cache::get`] turns it into an [`Image`]: a directory with all
//! its files, and what it says about running them. Neither root nor a container engine is needed.
//!
//! ```no_run
//! use std::path::Path;
//!
//! use paxosctl_hosts::image::{Cache, Source};
//!
//! let source = Source::parse("redis:7", Path::new("."))?;
//! let image = Cache::of_user()?.get(&source, &|progress| eprintln!("{progress:?}"))?;
//! println!("{} is unpacked in {:?} and runs {:?}", image.pinned, image.root, image.config.command);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod archive;
mod cache;
mod challenge;
mod config;
mod download;
mod engine;
mod error;
mod fetch;
mod http;
mod login;
mod manifest;
mod registry;
mod retry;
mod source;
mod store;
mod stream;
mod unpack;
mod unpack_dir;

pub use crate::unpacked::{Config, Image, Owner};
pub use cache::{Cache, Listed};
pub use error::{ImageError, ImageErrorKind};
pub use source::Source;
pub use stream::digest_of;

/// Progress of fetching an image. A cached image reports none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// Another process is fetching the same image.
    Waiting,
    /// The image's manifest is being read from the source.
    Reading,
    /// Layers are being downloaded from a registry.
    Downloading {
        /// Bytes downloaded, including those of earlier attempts.
        done_bytes: u64,
        /// Total size of all layers.
        total_bytes: u64,
    },
    /// Layers are being unpacked.
    Unpacking {
        /// Bytes read, before decompression.
        done_bytes: u64,
        /// Total size of all layers, before decompression.
        total_bytes: u64,
    },
}

type ProgressFn<'a> = &'a (dyn Fn(Progress) + Sync);
type Result<T, E = ImageError> = std::result::Result<T, E>;

/// The value of an environment variable, unless it is empty.
fn env_var(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
