//! The stored data and the documented Rust names of earlier releases.

mod library_names;
mod stored_data;
