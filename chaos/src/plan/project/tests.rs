//! Derived plans in a second checkout.

use std::fs;

use super::*;
use crate::plan::{emit, parse};

const DESCRIPTION: &str =
    "servers: {start: ./kv, ready: {tcp: 1}}, clients: {run: client}, workloads: [set]";

/// Two checkouts, `main` and `branch`.
fn checkouts() -> (tempfile::TempDir, [PathBuf; 2]) {
    let dir = tempfile::tempdir().expect("a directory");
    let roots = ["main", "branch"].map(|name| resolved(dir.path()).join(name));
    for root in &roots {
        for folder in [".git", "plans", "deploy", "tests", "runs/1"] {
            fs::create_dir_all(root.join(folder)).expect("a directory");
        }
        std::os::unix::fs::symlink(roots[0].join("deploy"), root.join("out")).expect("a link");
        for file in ["kv.yaml", "kv", "kv2"] {
            fs::write(
                root.join("deploy").join(file),
                format!("{{version: 1, {DESCRIPTION}}}"),
            )
            .expect("a file");
        }
    }
    (dir, roots)
}

fn original(root: &Path, system: &str) -> Plan {
    let text = format!("version: 1\ncluster: {{servers: 1}}\nsystem: {system}\n");
    parse(&root.join("tests/a.yaml"), &text).unwrap_or_else(|errors| panic!("{errors}"))
}

#[test]
fn a_derived_plan_means_the_same_files_of_its_own_checkout() {
    let (_dir, [main, branch]) = checkouts();
    let link = main.with_file_name("main-link");
    std::os::unix::fs::symlink(&main, &link).expect("a link");
    for system in [
        "../deploy/kv.yaml",
        "{use: ../deploy/kv.yaml, program: ../deploy/kv2, env: {A: 007, B: 'x, y'}}",
        "{use: etcd, program: ../deploy/kv}",
        "{use: etcd, program: ../out/kv}",
        "etcd\ntraffic: [{at: 0s, for: 3s, load: {clients: 1}}]\nfaults: [{at: 1s, restart: {node: s1, program: ../deploy/kv2}}]",
        &format!("{{here: ../deploy, {DESCRIPTION}}}"),
        "{maelstrom: ../deploy/kv}",
    ] {
        let plan = original(&link, system);
        let derived = Plan {
            source: emit::yaml(&plan),
            ..plan.clone()
        };
        let text = Project::of(&plan).expect(system).portable(&derived);
        assert!(!text.contains("/main"), "{text}");
        let copy = parse(&branch.join("plans/bug.yaml"), &text)
            .unwrap_or_else(|errors| panic!("{errors}"));
        assert_eq!(
            emit::yaml(&copy),
            emit::yaml(&original(&branch, system)),
            "{text}"
        );
        assert_eq!(lint(&copy), None);
    }
    assert_eq!(
        Project::of(&original(&main, "{use: etcd, program: /opt/etcd}")),
        None
    );
}

#[test]
fn a_saved_run_follows_the_working_directory_and_a_kept_plan_its_location() {
    let (dir, [main, branch]) = checkouts();
    let project = Project::of(&original(&main, "../deploy/kv.yaml"));
    fs::write(
        main.join("runs/1").join(Project::FILE),
        serde_json::json!(project).to_string(),
    )
    .expect("a file");
    let root = |work_dir: &Path, plans: &str| {
        find_root_from(work_dir, &main.join(plans), "deploy/kv.yaml")
    };
    assert_eq!(root(&branch, "runs/1").as_ref(), Some(&branch));
    assert_eq!(root(dir.path(), "runs/1").as_ref(), Some(&main));
    assert_eq!(root(&branch, "plans").as_ref(), Some(&main));
    // A nested checkout that lacks the file does not borrow it.
    fs::create_dir(main.join("tests/.git")).expect("a directory");
    assert_eq!(root(&main, "tests"), Some(main.join("tests")));
}

#[test]
fn an_absolute_here_is_reported_only_outside_the_project() {
    let (_dir, [main, branch]) = checkouts();
    let system = format!("{{here: {}/deploy, {DESCRIPTION}}}", main.display());
    assert_eq!(lint(&original(&main, &system)), None);
    assert!(lint(&original(&branch, &system)).is_some());
    assert_eq!(Project::of(&original(&branch, &system)), None);
    let system = format!("{{use: etcd, program: {}/deploy/kv}}", main.display());
    assert_eq!(
        [main, branch].map(|it| lint(&original(&it, &system)).is_some()),
        [false, true]
    );
}
