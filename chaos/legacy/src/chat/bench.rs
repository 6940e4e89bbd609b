//! Benchmarks of the harness itself: the time to check a long run, and simulation speed.

pub use paxosctl_engine::chat::bench::{
    CheckBench, CheckRun, PartTime, SimulationBench, SimulationLoad, checks, simulation,
};
