//! The seeds and sample sizes of the workspace's tests.
//!
//! **This crate is internal and offers no API.**

use std::env;

use proptest::test_runner::{Config, RngSeed};

/// The seed of every test that names none: `TEST_SEED`, or 1.
pub fn seed() -> u64 {
    env::var("TEST_SEED").map_or(1, |text| text.parse().expect("TEST_SEED is a number"))
}

/// The configuration of a property test that draws the same `cases` in every run.
pub fn seeded(cases: u32) -> Config {
    Config {
        rng_seed: RngSeed::Fixed(seed()),
        ..Config::with_cases(cases)
    }
}

/// Whether `TEST_ALL=1` asks for every variant of each suite, as `.ci/run --all` does.
pub fn is_exhaustive() -> bool {
    env::var("TEST_ALL").is_ok_and(|value| value == "1")
}

/// The extent of a suite: `all` if the run [`is_exhaustive`], and otherwise `sample`.
pub fn sample_or_all<T>(sample: T, all: T) -> T {
    if is_exhaustive() { all } else { sample }
}
