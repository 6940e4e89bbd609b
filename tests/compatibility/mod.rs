//! The stored data and the Rust API of earlier releases.

mod public_api;
mod released_behaviour;
mod released_paths;
mod stored_data;
