//! The manual's pytest fixture.

use std::fs;
use std::path::Path;

use crate::harness::{Need, require};
use crate::support::{Workdir, assert_no_processes, wait_for_exit};

#[apply(slow!)]
fn two_pytest_suites_run_at_once() {
    require(&[Need::Program("pytest-3")]);
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs");
    let manual = fs::read_to_string(docs.join("reference/clusters.md")).expect("the manual");
    let workdir = Workdir::new();
    for name in ["conftest.py", "test_chat.py"] {
        let code = fs::read_to_string(docs.join("pytest").join(name)).expect(name);
        assert!(manual.contains(&code), "the manual does not show {name}");
        workdir.write_file(name, &code);
    }
    let suites = ["one", "two"].map(|name| {
        let line = format!("pytest-3 -q -p no:cacheprovider --basetemp {name}");
        workdir.shell(&line).spawn().expect("a shell")
    });
    for output in suites.map(wait_for_exit) {
        assert!(output.expect_code(0).stdout.contains("1 passed"));
    }
    assert_no_processes(&workdir);
}
