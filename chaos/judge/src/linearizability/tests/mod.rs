//! The checker as a whole.

mod custom;
mod edn;
mod histories;
mod locks;
mod readings;
mod recorder;
mod reference;
