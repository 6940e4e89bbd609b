//! The limits of the excuses for a digest that differs, is missing, or fails.

use super::*;

#[track_caller]
fn converged(system: &str, script: Script, expect: &str) -> Judged {
    let rest = format!("faults: [{{at: 1s, restart: s2}}]\nexpect: {{{expect}}}");
    with_digests(script)
        .run(system, &rest)
        .check("converged")
        .expect("a check")
        .outcome
}

#[test]
fn digests_have_the_limit_of_the_plan_even_if_a_violation_is_expected() {
    // The faults are healed at 10 s.
    let lags_for_8s: Script = |second, server| Ok((server == "s2" && second < 18).to_string());
    let lags_for_3s: Script = |second, server| Ok((server == "s2" && second < 13).to_string());
    for (script, expect, outcome) in [
        (lags_for_8s, "converged_within: 9s", Judged::Holds),
        (lags_for_8s, "converged_within: 6s", Judged::Violated),
        (lags_for_3s, "converged_within: 1s", Judged::Violated),
        (lags_for_8s, "violated: [converged]", Judged::Holds),
    ] {
        assert_eq!(converged(SYSTEM, script, expect), outcome, "{expect}");
    }
}

#[test]
fn a_server_needs_no_digest_only_while_no_replica_is_missing() {
    fn unless(is_missing: bool, digest: &str) -> CommandResult {
        Ok(if is_missing { "-" } else { digest }.to_owned())
    }
    let cases: [(Script, Judged); 10] = [
        (
            |second, server| unless(second == 0 || server == "s2", "7"),
            Judged::Inconclusive,
        ),
        (
            |second, server| unless(second == 0 || server == "s3", "7"),
            Judged::Holds,
        ),
        (
            |second, _| (second == 0).then(|| "7".into()).ok_or("exit 1".into()),
            Judged::Inconclusive,
        ),
        (|_, server| unless(server == "s2", "7"), Judged::Holds),
        (
            |second, server| unless(server == if second > 1 { "s2" } else { "s3" }, "7"),
            Judged::Holds,
        ),
        (
            |second, server| unless(server == "s2" && second > 1, "7"),
            Judged::Inconclusive,
        ),
        (
            |second, server| unless(server == "s2" && second > 1, "replicas=2 7"),
            Judged::Holds,
        ),
        (
            |_, server| unless(server == "s2", "replicas=3 7"),
            Judged::Violated,
        ),
        (
            |_, server| (server != "s2").then(|| "7".into()).ok_or("exit 1".into()),
            Judged::NotJudged,
        ),
        (
            |second, server| {
                (server != "s2" || second < 1)
                    .then(|| "7".into())
                    .ok_or("exit 1".into())
            },
            Judged::Inconclusive,
        ),
    ];
    let optional = SYSTEM.replace("run: digest", "run: digest, optional: on");
    for (index, (script, outcome)) in cases.into_iter().enumerate() {
        assert_eq!(converged(&optional, script, ""), outcome, "{index}");
    }
}
