//! The repository itself: its documentation, lints and fuzz corpus.

mod docs;
mod fuzz_corpus;
mod lints;
