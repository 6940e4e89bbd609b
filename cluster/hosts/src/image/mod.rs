//! Container images: where they come from, and the cache in which they lie unpacked.
//!
//! A [`Source`] names an image, and [`Cache::get`] turns it into an [`Image`]: a directory with all
//! its files, and what it says about running them. Neither root nor a container engine is needed.

mod archive;
mod cache;
mod config;
mod download;
mod engine;
mod error;
mod fetch;
mod login;
mod manifest;
mod registry;
mod source;
mod store;
mod stream;
mod tree;
mod unpack;
mod web;

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use nix::fcntl::Flock;

pub use cache::{Cache, Listed};
pub use config::Config;
pub use error::{Cause, ImageError};
pub use source::Source;
pub use stream::digest_of;
pub(crate) use tree::resolve;

/// An image in the cache. It cannot be removed while this value or a clone of it lives.
#[derive(Debug, Clone)]
pub struct Image {
    /// `sha256:…`. Of a pulled image the digest by which its registry knows it, of any other that of
    /// its configuration.
    pub digest: String,
    /// Text that [`Source::parse`] takes, and that means exactly this image.
    pub pinned: String,
    /// All layers in one directory, which must not be changed. Everything in it belongs to this user,
    /// who may read all files and write all directories. It has no devices, pipes or setuid programs.
    pub root: PathBuf,
    /// How the image wants to be run.
    pub config: Config,
    /// The entries whose user or group in the image is not 0, sorted by path.
    pub owners: Vec<Owner>,
    _in_use: Arc<Flock<File>>,
}

/// Whom a file or directory belongs to in its image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner {
    /// Absolute within the image, and through no symbolic link.
    pub path: PathBuf,
    /// The user.
    pub uid: u32,
    /// The group.
    pub gid: u32,
}

/// How far getting an image is. Nothing is told of an image that is cached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// Another process is getting the same image.
    Waiting,
    /// The source is asked what the image consists of.
    Reading,
    /// Layers come from a registry.
    Downloading {
        /// With what earlier attempts have left.
        done_bytes: u64,
        /// Of all layers.
        total_bytes: u64,
    },
    /// Layers are unpacked.
    Unpacking {
        /// As they are stored, compressed or not.
        done_bytes: u64,
        /// Of all layers.
        total_bytes: u64,
    },
}

type Tell<'a> = &'a (dyn Fn(Progress) + Sync);
type Result<T, E = ImageError> = std::result::Result<T, E>;

/// The value of an environment variable, unless it is empty.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
