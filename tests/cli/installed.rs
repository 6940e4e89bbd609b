//! An installation without the repository: built-in plans run by name from an empty directory, shell completions and
//! man pages.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::CommandFactory;
use paxosctl::internal::BUILT_IN;
use paxosctl::internal::Cli;

use crate::support::{Workdir, assert_no_processes};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

#[apply(fast!)]
fn built_in_plan_runs_anywhere_and_is_named_in_the_rerun_command() {
    let workdir = Workdir::new();
    let run = workdir.run(&["run", "--sim", "split-brain", "--seed", "5"]);
    run.expect_code(0);
    let last = run.stdout.lines().last().unwrap_or_default();
    let again = "paxosctl run --sim split-brain --seed 5";
    assert!(last.ends_with(again), "{}", run.stdout);
    let saved = workdir
        .path()
        .join(".paxosctl/runs/split-brain/latest/plan.yaml");
    let written = root().join("plans/split-brain.yaml");
    assert_eq!(
        fs::read(saved).expect("saved"),
        fs::read(written).expect("a plan")
    );
}

#[apply(fast!)]
fn ps_names_the_built_in_plan() {
    let workdir = Workdir::new();
    workdir.run(&["up", "quickstart", "-d"]).expect_code(0);
    let ps = workdir.run(&["ps"]);
    workdir.run(&["down"]).expect_code(0);
    assert_no_processes(&workdir);
    let text = ps.stdout + &ps.stderr;
    let here = workdir.path().display().to_string();
    assert!(text.contains("quickstart"), "{text}");
    assert!(!text.contains(&format!("{here}/quickstart")), "{text}");
}

#[apply(fast!)]
fn local_file_shadows_a_built_in_plan() {
    let workdir = Workdir::new();
    let plan_show = workdir.run(&["plan", "show", "random"]);
    plan_show.expect_code(0);
    // A directory named like a plan, often used for saved runs, does not shadow the plan.
    fs::create_dir(workdir.path().join("random")).expect("a directory");
    let built_in = workdir.run(&["validate", "random"]);
    assert_eq!(built_in.stdout, "random: plan `random` is valid\n");
    assert_eq!(built_in.stderr, "");
    let mine = plan_show.stdout.replace("name: random", "name: mine");
    for (file, name_arg) in [("random.yaml", "random"), ("disk", "disk")] {
        workdir.write_file(file, &mine);
        let output = workdir.run(&["validate", name_arg]);
        output.expect_code(0);
        assert_eq!(output.stdout, format!("{name_arg}: plan `mine` is valid\n"));
        assert_eq!(
            output.stderr,
            format!("`{name_arg}` is the file {file} here, not the built-in plan of that name\n")
        );
    }
}

#[apply(fast!)]
fn built_in_plans_are_listed_in_80_columns_and_shown_verbatim() {
    let workdir = Workdir::new();
    let list = workdir.run(&["plan", "list"]);
    list.expect_code(0);
    assert_eq!(list.stdout.lines().count(), BUILT_IN.len());
    for (line, plan) in list.stdout.lines().zip(BUILT_IN) {
        assert!(line.starts_with(plan.name), "{line}");
        assert!(line.ends_with(plan.summary()), "{line}");
        assert!(line.chars().count() <= 80, "{line}");
    }
    let plan_show = workdir.run(&["plan", "show", "seed/test1"]);
    let file = root().join("plans/seed/test1.yaml");
    assert_eq!(plan_show.stdout, fs::read_to_string(file).expect("a plan"));
    for command in [&["plan", "show", "quikstart"][..], &["run", "quikstart"]] {
        let output = workdir.run(command);
        output.expect_code(2);
        assert_eq!(output.stdout, "");
        let hint = "did you mean `quickstart`? `paxosctl plan list` shows the built-in plans\n";
        assert!(output.stderr.ends_with(hint), "{}", output.stderr);
    }
}

/// The files of the Debian package, as (source, install path relative to `/`).
fn packaged_files() -> Vec<(PathBuf, PathBuf)> {
    let text = fs::read_to_string(root().join("Cargo.toml")).expect("a manifest");
    let (_, package) = text
        .split_once("[package.metadata.deb]")
        .expect("a package");
    let (_, assets) = package.split_once("\nassets = [\n").expect("its files");
    let lines = assets.lines().take_while(|line| *line != "]");
    let mut files = Vec::new();
    for line in lines {
        let line = line.trim().trim_end_matches(',');
        let [from, to, _]: [String; 3] = serde_json::from_str(line).expect("three texts");
        let Some((dir, suffix)) = from.split_once('*') else {
            files.push((root().join(&from), PathBuf::from(to)));
            continue;
        };
        for entry in fs::read_dir(root().join(dir)).expect("a folder") {
            let path = entry.expect("an entry").path();
            if path.is_file() && path.to_string_lossy().ends_with(suffix) {
                let name = path.file_name().expect("a name").to_owned();
                files.push((path, Path::new(&to).join(name)));
            }
        }
    }
    files
}

#[apply(fast!)]
fn package_has_every_plan_and_its_files() {
    let workdir = Workdir::new();
    let examples = Path::new("usr/share/doc/paxosctl/examples");
    for (from, to) in packaged_files() {
        if to.starts_with(examples) {
            let to = workdir.path().join(to);
            fs::create_dir_all(to.parent().expect("a folder")).expect("made");
            fs::copy(from, to).expect("copied");
        }
    }
    for plan in BUILT_IN {
        let file = examples.join(format!("{}.yaml", plan.name));
        let file = file.to_str().expect("a path");
        workdir.run(&["validate", file]).expect_code(0);
    }
    let own = examples.join("own");
    for file in ["kv.py", "client.py"] {
        assert!(workdir.path().join(&own).join(file).exists(), "{file}");
    }
    let own = own.join("cut-off.yaml");
    let own = own.to_str().expect("a path");
    workdir.run(&["validate", own]).expect_code(0);
}

/// The completions that bash offers for the last of these words.
fn bash_completions(script: &Path, line: &str) -> Vec<String> {
    let shell_code = "source \"$0\"; COMP_WORDS=($1); COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); \
               _paxosctl paxosctl \"${COMP_WORDS[COMP_CWORD]}\" \"${COMP_WORDS[COMP_CWORD-1]}\"; \
               printf '%s\\n' \"${COMPREPLY[@]}\"";
    let output = Command::new("bash")
        .args(["-c", shell_code])
        .arg(script)
        .arg(line)
        .output();
    let text = String::from_utf8(output.expect("bash").stdout).expect("text");
    text.split_whitespace().map(str::to_owned).collect()
}

#[apply(fast!)]
fn shells_offer_the_built_in_plans_and_files() {
    let workdir = Workdir::new();
    let script = |shell| workdir.run(&["completions", shell]).stdout;
    let bash = workdir.write_file("paxosctl.bash", &script("bash"));
    for command in ["run", "up", "validate", "plan show"] {
        let offered = bash_completions(&bash, &format!("paxosctl {command} split"));
        assert_eq!(offered, ["split-brain"], "{command}");
    }
    // Without a matching plan, bash falls back to file completion.
    assert_eq!(
        bash_completions(&bash, "paxosctl run --sim my"),
        Vec::<String>::new()
    );

    let zsh = script("zsh");
    assert_eq!(
        zsh.matches(":_paxosctl_plans' \\").count(),
        3,
        "run, up, validate"
    );
    let names: Vec<&str> = BUILT_IN.iter().map(|plan| plan.name).collect();
    let names = names.join(" ");
    assert!(zsh.contains(&format!("built-in plan:({names})' 'files:file:_files'")));
    assert!(script("fish").contains(&format!("run up validate explore\" -a \"{names}\"")));
}

/// Generates the man pages from the current command line, keyed by file name.
fn generate_man_pages() -> BTreeMap<PathBuf, String> {
    let dir = tempfile::tempdir().expect("a directory");
    let command = Cli::command().version(env!("CARGO_PKG_VERSION"));
    clap_mangen::generate_to(command, dir.path()).expect("written");
    pages(dir.path())
}

fn pages(dir: &Path) -> BTreeMap<PathBuf, String> {
    let entries = fs::read_dir(dir).expect("a directory");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let page = |path: PathBuf| {
        let name = PathBuf::from(path.file_name().expect("a name"));
        (name, fs::read_to_string(path).expect("a page"))
    };
    paths.map(page).collect()
}

#[apply(fast!)]
fn the_manual_pages_are_up_to_date() {
    let dir = root().join("docs/man");
    let derived = generate_man_pages();
    if std::env::var_os("REWRITE").is_some() {
        for old in pages(&dir).keys() {
            fs::remove_file(dir.join(old)).expect("removed");
        }
        for (name, text) in &derived {
            fs::write(dir.join(name), text).expect("written");
        }
    }
    let stored = pages(&dir);
    let differs = |name: &&PathBuf| stored.get(*name) != derived.get(*name);
    let names: BTreeSet<&PathBuf> = derived.keys().chain(stored.keys()).collect();
    let differing: Vec<&PathBuf> = names.into_iter().filter(differs).collect();
    assert!(
        differing.is_empty(),
        "{differing:?}: REWRITE=1 cargo test --test e2e the_manual_pages writes them anew"
    );
}

/// The files below a directory that have this suffix.
fn files(dir: &Path, suffix: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(files(&path, suffix));
        } else if path.to_string_lossy().ends_with(suffix) {
            found.push(path);
        }
    }
    found
}

/// `cargo package` packs each crate alone, so what its code includes must be in its own folder.
#[apply(fast!)]
fn a_crate_includes_only_files_of_its_own() {
    let root = fs::canonicalize(root()).expect("the repository");
    // A nested crate comes before the crate that contains it.
    let crates = [
        "chaos/text",
        "node/faults",
        "node",
        "chaos/judge",
        "chaos/search",
        "chaos",
        "cluster/hosts",
        "",
    ];
    let crates = crates.map(|dir| root.join(dir));
    let owning_crate = |file: &Path| {
        crates
            .iter()
            .find(|owning_crate| file.starts_with(owning_crate))
    };
    let mut count = 0;
    for dir in [
        "chaos/text/src",
        "node/faults/src",
        "node/src",
        "chaos/judge/src",
        "chaos/src",
        "chaos/search/src",
        "cluster/hosts/src",
        "cluster/src",
    ] {
        for source in files(&root.join(dir), ".rs") {
            let text = fs::read_to_string(&source).expect("a source file");
            let included = text.split("include_str!(").skip(1);
            for named in included.filter_map(|rest| rest.split('"').nth(1)) {
                let file = source.parent().expect("a folder").join(named);
                let file = fs::canonicalize(&file).unwrap_or_else(|_| panic!("{}", file.display()));
                assert_eq!(
                    owning_crate(&file),
                    owning_crate(&source),
                    "{}: {named}",
                    source.display()
                );
                count += 1;
            }
        }
    }
    assert!(count > 10, "{count}");
}
