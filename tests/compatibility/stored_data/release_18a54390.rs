//! The program opens the runs and the grown and shrunk chats that 18a54390 saved.

use super::release_1879b1c5::assert_runs_are_unchanged;
use super::{assert_cluster_resumes, unpack_release};

const COMMIT: &str = "18a54390";

#[apply(fast!)]
fn runs_keep_their_verdicts() {
    assert_runs_are_unchanged(COMMIT, &[("members", 0, &[]), ("second-cluster", 1, &[])]);
}

#[apply(fast!)]
fn clusters_whose_members_changed_keep_their_data() {
    let workdir = unpack_release(COMMIT);
    for (name, servers) in [
        ("grown", &["s1", "s2", "s3"][..]),
        ("shrunk", &["s2"]),
        ("moved", &["s2", "s3"]),
        ("unfinished", &["s1", "s2"]),
    ] {
        let plan = format!("{name}.yaml");
        assert_cluster_resumes(&workdir, (&plan, name), servers, &["first words"]);
    }
}

#[apply(fast!)]
fn a_restart_does_not_wait_for_an_addition_that_was_left_unfinished() {
    let workdir = unpack_release(COMMIT);
    for command in [
        &["up", "unfinished.yaml", "-d"][..],
        &["kill", "s2"],
        &["restart", "s1"],
        &["add", "s3"],
        &["down"],
    ] {
        workdir.run(command).expect_code(0);
    }
}
