//! The built-in clients, and the restarts of client processes.

pub mod client_matrix;
mod client_restarts;
mod protocols;
