//! Rootless sandboxes: user, mount, PID and network namespaces, each with its own init process.

pub(crate) mod before_main;
pub(crate) mod channel;
mod crash_source;
pub(crate) mod enter;
pub(crate) mod filesystem;
pub(crate) mod host;
pub(crate) mod init;
pub(crate) mod init_protocol;
pub(crate) mod mounts;
pub(crate) mod overlay;
pub(crate) mod reexec;
mod signal_tree;
pub(crate) mod spawn_init;
pub(crate) mod uid_map;
