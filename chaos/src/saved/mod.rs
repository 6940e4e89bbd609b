//! The artifacts of a run: its [`history`], the facts that a backend adds to it ([`record`]), and its [`result`].
//!
//! Each type is written as it is declared. The `upgrade` modules convert the forms of earlier releases when a file is read.

pub mod history;
pub mod record;
pub mod result;
