//! The commands that paxosctl suggests work when they are pasted into a shell, whatever their paths contain.

use paxosctl_engine::plan::shell_path;

use crate::support::{Output, Workdir, wait_for_exit};

const DIRECTORIES: [&str; 2] = ["-my \"runs\" it's $(touch expanded) *", "two\nlines"];

const LATE: &str = "version: 1
cluster: {servers: 3, clients: [ann, bob]}
traffic: [{at: 200ms, as: ann, say: hi, seen_by: all, within: 1us}]
";

/// Runs the command that follows `label` in the output, up to a backtick or the end of its line.
#[track_caller]
fn paste(workdir: &Workdir, output: &Output, label: &str, code: i32) -> Output {
    let text = format!("{}{}", output.stdout, output.stderr);
    let (_, rest) = (text.split_once(label)).unwrap_or_else(|| panic!("no `{label}` in {text}"));
    let rest = &rest[rest.find("paxosctl ").expect("a command")..];
    let command = rest.split(['`', '\n']).next().expect("a line");
    let pasted = wait_for_exit(workdir.shell(command).spawn().expect("sh starts"));
    assert_eq!(pasted.code(), code, "{command}\n{}", pasted.stderr);
    assert!(!workdir.path().join("expanded").exists(), "{command}");
    pasted
}

#[apply(fast!)]
fn a_shell_reads_a_quoted_path_as_one_operand() {
    let workdir = Workdir::new();
    for path in
        "a b,it's,\",$(exit),`exit`,*,~,{1..2},#,a\\n%s,é;&|,a\nb%s\\',\x1b[2J1,-n,--a b".split(',')
    {
        let quoted = shell_path(path);
        assert!(!quoted.contains(char::is_control), "{quoted:?}");
        let mut shell = workdir.shell(&format!("printf '<%s>' {quoted}"));
        let output = wait_for_exit(shell.spawn().expect("sh starts"));
        let prefix = if path.starts_with('-') { "./" } else { "" };
        assert_eq!(output.stdout, format!("<{prefix}{path}>"));
    }
}

#[apply(fast!)]
fn commands_about_a_run_can_be_pasted() {
    for dir in DIRECTORIES {
        let workdir = Workdir::new();
        std::fs::create_dir(workdir.path().join(dir)).expect("a directory");
        let (plan, run) = (format!("{dir}/late.yaml"), format!("{dir}/run"));
        workdir.write_file(&plan, LATE);
        let failed = workdir.run(&["run", "--sim", &format!("--out={run}"), "--", &plan]);
        failed.expect_code(1);
        paste(&workdir, &failed, "run again:", 1);
        paste(&workdir, &failed, "run it:", 1);
        let kept = paste(&workdir, &failed, "keep it as a test:", 0);
        paste(&workdir, &kept, "run it:", 1);
        let as_file = workdir.run(&["check", "--model", "register", "--", &run]);
        paste(&workdir, &as_file, "export it first:", 0);
        std::fs::remove_file(workdir.path().join(&run).join("result.json")).expect("removed");
        let unchecked = workdir.run(&["report", "--", &run]);
        paste(&workdir, &unchecked, "no result.json", 1);
    }
}

#[apply(fast!)]
fn commands_about_a_cluster_can_be_pasted() {
    let (workdir, [dir, _]) = (Workdir::new(), DIRECTORIES);
    for command in ["up -d", "pause s1 --for 10ms", "down"] {
        workdir
            .run(&Vec::from_iter(command.split(' ')))
            .expect_code(0);
    }
    let mut dry_run = workdir.run(&["plan", "export", &format!("--output={dir}.yaml")]);
    dry_run.stderr = dry_run
        .stderr
        .replace("paxosctl run", "paxosctl run --dry-run");
    paste(&workdir, &dry_run, "replay with", 0);
    let cluster = workdir.path().join(".paxosctl/clusters/chat");
    std::fs::rename(cluster, workdir.path().join(dir)).expect("moved");
    paste(
        &workdir,
        &workdir.run(&["check", "--", dir]),
        "no history",
        0,
    );
}
