//! End-to-end tests of the built program. They form one binary, so that all of them share the cores.
//!
//! `docs/contributing.md` describes the tiers, and [`harness`] the attributes that register a test.

#[macro_use(apply)]
extern crate macro_rules_attribute;

#[macro_use]
mod harness;
mod support;

mod chat;
mod checks;
mod cli;
mod clients;
mod clusters;
mod compatibility;
mod containers;
mod faults;
mod hosts;
mod project;
mod reports;
mod schedule;
mod search;
mod systems;

fn main() -> std::process::ExitCode {
    harness::main()
}
