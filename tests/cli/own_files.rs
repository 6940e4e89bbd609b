//! Runs every command that writes among files that have paxosctl's names, and compares those files afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use crate::support::{Output, Workdir, wait_for_exit};

const PLAN: &str =
    "version: 1\ncluster: {servers: 3, clients: [ann]}\ntraffic: [{at: 0s, as: ann, say: hi}]\n";
const HISTORY: &str = "{:process 0, :type :invoke, :f :txn, :value [[:append 1 1]]}\n\
                       {:process 0, :type :ok, :f :txn, :value [[:append 1 1]]}\n";
const FAILING_RUN: &str = "run --sim split-brain --plant forged-acceptances --seed 1 --no-shrink";
const SHARD: &str = "run --sim mine.yaml --runs 2 --seed 1 --shard 1/1 --out";
const SEARCH: &str =
    "explore mine.yaml --sim --failover 200ms --runs 1 --seed 1 --no-shrink --shard 1/1 --out";
/// It saves its report, and takes no time.
const EMPTY_SEARCH: &str = "explore absent.yaml --seed 1 --shard 1/1 --out";

/// The names that any release has written, besides those that the test sees the commands write.
const NAMES: &str = "room reserve calls.txt execution.json first-calls.json coverage.json coverage.lcov cuts.json \
                     shrunk.yaml plan.project.json series.superseded.json .partial .gitignore recorded/ disks/ tries/ work/ runs/ \
                     passing/ minimized/ superseded-1/";

fn project() -> Workdir {
    let workdir = Workdir::new();
    workdir.write_file("mine.yaml", PLAN);
    workdir.write_file("history.edn", HISTORY);
    let system = "{servers: {start: absent-server, ready: {tcp: 1}}, clients: {speaks: redis}, workloads: [set]}";
    let load = "[{at: 0s, for: 1s, load: {clients: 1}}]";
    workdir.write_file(
        "absent.yaml",
        &format!("version: 1\nsystem: {system}\ncluster: {{servers: 1}}\ntraffic: {load}"),
    );
    workdir
}

fn shell(workdir: &Workdir, arguments: &str) -> Output {
    let mut command = workdir.shell(&format!("paxosctl {arguments}"));
    wait_for_exit(command.spawn().expect("a shell"))
}

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(dir).expect("a directory").flatten() {
        match fs::read(entry.path()) {
            Ok(bytes) => _ = all.insert(entry.path(), bytes),
            Err(_) => all.extend(files(&entry.path())),
        }
    }
    all
}

/// Writes a file of the user's at this name, or into it if it ends with a slash.
fn plant(workdir: &Workdir, name: &str) -> PathBuf {
    let below = if name.ends_with('/') { "notes" } else { "" };
    workdir.write_file(&format!("{name}{below}"), "mine")
}

#[track_caller]
fn assert_intact(file: &Path, command: &str) {
    let text = fs::read_to_string(file).unwrap_or_default();
    assert_eq!(text, "mine", "{} after `{command}`", file.display());
}

#[apply(slow!)]
fn no_command_replaces_a_file_that_it_did_not_create() {
    let workdir = &project();
    let failing = format!("{FAILING_RUN} --out");
    let commands = [
        "run --sim mine.yaml --out",
        "run --sim mine.yaml --runs 2 --out",
        SHARD,
        SEARCH,
        &failing,
    ];
    let mut names = BTreeSet::from_iter(NAMES.split(' ').map(str::to_owned));
    for (number, command) in commands.iter().enumerate() {
        let code = shell(workdir, &format!("{command} empty-{number}")).code();
        assert_ne!(code, 2, "{command}");
        let entries = fs::read_dir(workdir.path().join(format!("empty-{number}")));
        let own = Vec::from_iter(entries.expect("saved").flatten().map(|entry| {
            let slash = if entry.path().is_dir() { "/" } else { "" };
            format!("{}{slash}", entry.file_name().display())
        }));
        names.extend(own);
    }

    // A refusal names the entries in the way. Without those, the command works among all the others.
    let unfinished = ["run mine.yaml --out", "crash chat --out"];
    for (number, command) in commands.iter().chain(&unfinished).enumerate() {
        let dir = workdir.path().join(format!("full-{number}"));
        let mut planted = BTreeMap::from_iter(
            (names.iter()).map(|name| (name, plant(workdir, &format!("full-{number}/{name}")))),
        );
        let (before, line) = (files(&dir), format!("{command} full-{number}"));
        let output = shell(workdir, &line);
        if output.code() == 2 {
            assert_eq!(files(&dir), before, "{command}");
            let refused = Vec::from_iter(output.stderr.split([' ', ',']));
            planted.retain(|name, _| {
                let is_refused = refused.contains(&name.trim_end_matches('/'));
                if is_refused {
                    let aside = format!("aside-{number}-{name}");
                    fs::rename(dir.join(name), workdir.path().join(aside)).expect("moved");
                }
                !is_refused
            });
            if number < commands.len() {
                assert_ne!(shell(workdir, &line).code(), 2, "{command}");
            }
        }
        assert!(number < commands.len() || output.code() == 2, "{command}");
        planted
            .values()
            .for_each(|file| assert_intact(file, command));
    }
}

#[apply(fast!)]
fn a_second_command_replaces_only_the_files_of_the_first() {
    let workdir = &project();
    let failing = format!("{FAILING_RUN} --out");
    for (dir, first, second, names) in [
        ("shard", SHARD, SHARD, "series.superseded.json series.json"),
        (
            "search",
            EMPTY_SEARCH,
            EMPTY_SEARCH,
            "runs/ coverage.json report.html",
        ),
        ("run", &failing, "shrink --runs 2", "shrunk.yaml minimized/"),
    ] {
        shell(workdir, &format!("{first} {dir}"));
        let (unrelated, line) = (
            plant(workdir, &format!("{dir}/work/")),
            format!("{second} {dir}"),
        );
        for name in names.split(' ') {
            let file = plant(workdir, &format!("{dir}/{name}"));
            let output = shell(workdir, &line);
            assert!(
                output
                    .expect_code(2)
                    .stderr
                    .contains(name.trim_end_matches('/'))
            );
            shell(workdir, &format!("{line} --unknown")).expect_code(2);
            assert_intact(&file, &line);
            fs::remove_file(&file).expect("removed");
            let _ = fs::remove_dir(workdir.path().join(dir).join(name));
        }
        for _ in 0..2 {
            assert_ne!(shell(workdir, &line).code(), 2, "{line}");
        }
        assert_intact(&unrelated, &line);
    }
    let before = files(&workdir.path().join("run"));
    shell(workdir, "crash run").expect_code(2);
    assert_eq!(files(&workdir.path().join("run")), before);
}

#[apply(fast!)]
fn a_run_that_could_not_start_can_be_repeated_in_its_directory() {
    let workdir = &project();
    shell(workdir, "run absent.yaml --out out").expect_code(3);
    for name in ["plan.yaml", "schedule.txt", "execution.json", "disks/"] {
        shell(workdir, &format!("run absent.yaml --out with-{name}")).expect_code(3);
        let file = plant(workdir, &format!("with-{name}/{name}"));
        shell(workdir, &format!("run absent.yaml --out with-{name}")).expect_code(2);
        assert_intact(&file, "run");
    }
    shell(workdir, "run --sim mine.yaml --out out").expect_code(0);
    shell(workdir, "run --sim mine.yaml --out out").expect_code(2);
}

#[apply(fast!)]
fn an_output_replaces_no_input_and_no_file_beside_it() {
    let workdir = &project();
    shell(workdir, "run --sim mine.yaml --out run").expect_code(0);
    shell(workdir, &format!("{SHARD} part")).expect_code(0);
    shell(workdir, &format!("{EMPTY_SEARCH} search"));
    workdir.write_file("server.sh", "mine");
    let description = "version: 1\nservers: {start: 'sh {here}/server.sh', ready: {tcp: 1}}\n\
                       clients: {speaks: redis}\nworkloads: [set]";
    workdir.write_file("kv.yaml", description);
    let path = |name: &str| workdir.path().join(name);
    std::os::unix::fs::symlink("mine.yaml", path("soft")).expect("a link");
    fs::hard_link(path("mine.yaml"), path("hard")).expect("a link");
    plant(workdir, "pages/history.edn.html");
    let before = files(workdir.path());
    for command in [
        "run --sim mine.yaml --report json=./mine.yaml",
        "run --sim mine.yaml --report html=soft",
        "run --sim mine.yaml --report junit=hard",
        "explore kv.yaml --report json=kv.yaml",
        "crash kv.yaml --report json=server.sh",
        "check run --report json=run/history.jsonl",
        "report run --report html=run/result.json",
        "report search --report html=search/exploration.json",
        "report merge part --report json=part/series.json",
        "export run --format edn -o run/history.jsonl",
        "check --model list-append history.edn --report json=history.edn",
        "check --model list-append history.edn --directory pages",
    ] {
        let output = shell(workdir, command);
        let stderr = &output.expect_code(2).stderr;
        assert!(
            stderr.contains("; choose another") || stderr.contains("; move it"),
            "{command}: {stderr}"
        );
        assert!(files(workdir.path()) == before, "{command}");
    }

    shell(
        workdir,
        "check run --report json=run/result.json --report html=server.sh",
    )
    .expect_code(0);
    let page = plant(workdir, "pages/all-mine-s1.html");
    let series = "run --sim mine.yaml --runs 2 --seed 1 --report html=pages/all.html";
    for _ in 0..2 {
        shell(workdir, series).expect_code(0);
        assert_intact(&page, series);
        assert_eq!(files(&path("pages")).len(), 5);
    }
}
