//! The stored data of earlier releases.

mod stored_data;
