//! Follows the two tutorials with their pages' own commands.

use std::fs;

use super::{blocks, root};
use crate::harness::{Need, require};
use crate::support::{Workdir, assert_no_processes};

const PAGE: &str = "docs/tutorial.md";
const APPLICATION_PAGE: &str = "docs/application.md";
const SNAPSHOT_LINE: &str = "installed snapshot at index";

fn shipped(name: &str) -> String {
    fs::read_to_string(root().join("docs/tutorial").join(name)).expect(name)
}

/// Runs a shell block, asserts that it exits with one of `codes`, and returns its stdout and stderr.
#[track_caller]
fn run_block(workdir: &Workdir, block: &str, codes: &[i32]) -> String {
    // A search has its own time limit, which exceeds that of `wait_for_exit`.
    let script = format!("set -e\nexec 2>&1\n{block}");
    let output = workdir.shell(&script).output().expect("a shell");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let status = output.status;
    let is_expected = status.code().is_some_and(|code| codes.contains(&code));
    assert!(is_expected, "{block}\n{status}\n{text}");
    text
}

#[apply(fast!)]
fn page_quotes_the_shipped_files() {
    assert_eq!(blocks(PAGE, "yaml"), [shipped("board.yaml")]);
    for block in blocks(PAGE, "python") {
        assert!(shipped("board.py").contains(&block), "{block}");
    }
}

#[apply(alone!)]
fn bug_is_found_fixed_and_kept_as_a_test() {
    require(&[
        Need::AllTests,
        Need::Disks,
        Need::Python,
        Need::Program("curl"),
    ]);
    let steps: [String; 7] = blocks(PAGE, "sh").try_into().expect("seven shell blocks");
    let [copy, check, search, fix, search_again, keep, regression] = steps;

    // The first block would write to the home directory.
    assert!(copy.starts_with("cp -r docs/tutorial "), "{copy}");
    let workdir = Workdir::new();
    for name in ["board.py", "board.yaml"] {
        workdir.write_file(name, &shipped(name));
    }
    run_block(&workdir, &check, &[0]);

    let report = run_block(&workdir, &search, &[1]);
    let (_, finding) = report.split_once("\nFinding 1").expect(&report);
    assert!(finding.contains(SNAPSHOT_LINE), "{report}");

    run_block(&workdir, &fix, &[0]);
    // As the page says, a busy machine may leave the search inconclusive. It must still reach the fixed code.
    let report = run_block(&workdir, &search_again, &[0, 4]);
    let (_, runs) = report.split_once("events: installed (").expect(&report);
    assert!(runs.starts_with(|ch| matches!(ch, '1'..='9')), "{report}");

    run_block(&workdir, &keep, &[0]);
    run_block(&workdir, &regression, &[0]);
    let plan = fs::read_to_string(workdir.path().join("plans/snapshot.yaml")).expect("a plan");
    assert!(plan.contains(SNAPSHOT_LINE), "{plan}");
    assert!(plan.contains("\nrequire: "), "{plan}");

    // The plan's own number of runs may miss the bug once in twenty times.
    workdir.write_file("board.py", &shipped("board.py"));
    let until_failure = format!("{} --runs 30 --fail-fast", regression.trim_end());
    run_block(&workdir, &until_failure, &[1]);
    assert_no_processes(&workdir);
}

#[apply(fast!)]
fn application_page_quotes_the_example() {
    let workdir = Workdir::new();
    workdir.run(&["system", "new", "--app"]).expect_code(0);
    let written = |name| fs::read_to_string(workdir.path().join(name)).expect(name);
    assert_eq!(
        blocks(APPLICATION_PAGE, "yaml"),
        ["shop.yaml", "shop-busy.yaml"].map(written)
    );
    for block in blocks(APPLICATION_PAGE, "python") {
        assert!(written("shop.py").contains(&block), "{block}");
    }
}

#[apply(alone!)]
fn double_charge_is_found_kept_as_a_test_and_fixed() {
    require(&[Need::AllTests, Need::Hosts, Need::Python]);
    require(&["curl", "psql"].map(Need::Program));
    let steps: [String; 8] =
        (blocks(APPLICATION_PAGE, "sh").try_into()).expect("eight shell blocks");
    let [_install, new, check, search, keep, fix, busy, second_fix] = steps;
    let workdir = Workdir::new();
    run_block(&workdir, &new, &[0]);
    run_block(&workdir, &check, &[0]);
    let report = run_block(&workdir, &search, &[1]);
    assert!(report.contains("Finding 1: charged-once"), "{report}");
    assert!(
        report.contains("suffices: the response to `INSERT charges` from app to db"),
        "{report}"
    );
    run_block(&workdir, &keep, &[0]);
    run_block(&workdir, "paxosctl run plans", &[1]);
    run_block(&workdir, &fix, &[0]);
    let report = run_block(&workdir, &busy, &[1]);
    assert!(report.contains("\n  shipped: "), "{report}");
    run_block(&workdir, &second_fix, &[0]);

    // The kept test does not pass once the service no longer makes its call.
    let rename =
        "sed -i 's/ charges/ debits/' shop.py shop.yaml charged-once.sh\npaxosctl run plans";
    let report = run_block(&workdir, rename, &[4]);
    assert!(report.contains("`INSERT charges`"), "{report}");
    assert_no_processes(&workdir);
}
