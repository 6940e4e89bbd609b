//! The program opens the runs and the clusters that eac2ccc2 saved. They come from the same plans as those of 1879b1c5.

use super::assert_chat_resumes;
use super::release_1879b1c5::{
    RUNS, assert_external_data_is_kept, assert_records_reach_their_checks,
    assert_runs_are_unchanged, assert_same_exports,
};

const COMMIT: &str = "eac2ccc2";

#[apply(fast!)]
fn runs_keep_their_verdicts_and_settings() {
    let runs = Vec::from_iter(RUNS.into_iter().filter(|(run, ..)| *run != "watch"));
    assert_runs_are_unchanged(COMMIT, &runs);
    assert_records_reach_their_checks(COMMIT);
}

#[apply(fast!)]
fn manual_faults_are_exported_as_before() {
    assert_same_exports(COMMIT);
}

#[apply(fast!)]
fn clusters_keep_their_data() {
    assert_chat_resumes(
        COMMIT,
        &["s2", "s3", "s4"],
        &["first words", "during the partition"],
    );
    assert_external_data_is_kept(COMMIT);
}
