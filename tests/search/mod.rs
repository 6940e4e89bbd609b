//! Finding and reproducing bugs: exploration, crash states, deterministic replay and minimized plans.

pub mod crash;
mod deterministic;
mod explore;
mod kept_plans;
