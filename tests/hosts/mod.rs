//! Isolated hosts: their network, disk and tracer.

mod disk;
mod ext4;
mod isolation;
mod tracer;
