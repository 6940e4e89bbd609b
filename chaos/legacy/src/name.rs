//! Validation, normalization and quoting of client names, and of plan and system names, which become directory names.

pub use paxosctl_engine::name::{
    NameError, client_dir_name, link, list, normalize, parse_client_name, parse_link,
    quote_if_needed, runs_dir_name, server_of,
};

#[doc(hidden)]
pub use crate::aliases::name::*;
