//! Checks README.md and docs/: every command parses, the quick commands run, every example plan is valid, every relative
//! link resolves, and the CI files work.

mod ci_files;
mod tutorial;

use std::fs;
use std::path::{Path, PathBuf};

use clap::CommandFactory;
use paxosctl::internal::Cli;
use paxosctl_engine::workload::{Model, ModelExt};

use crate::harness::{Kind, Need, Test, Tests, require};
use crate::support::{Workdir, assert_no_processes, wait_for_exit};

/// Prefixes of commands that are slow, interactive, need the reader's own files, or depend on the delay between
/// commands.
const NOT_RUN: &[&str] = &[
    "bench",
    "chat",
    "selftest",
    "shrink",
    "keep",
    "run plans",
    "explore",
    "logs",
    "run five",
    "run split-brain --seed 7",
    "run seed/",
    "run my.yaml",
    "run --both",
    "run --sim again.yaml",
    "run --sim random --for",
    "run --sim random --runs 1000000",
    "report merge",
    // The tests of failpoints run these.
    "coverage",
    "run --sim --coverage",
    // The tests of external systems run these plans.
    "run etcd/",
    "run redis/",
    "run nats/",
    // The tests of `system` run these.
    "run cut-off",
    "run shop-busy",
    "system check --try",
    // The tests of `maelstrom` run this with their own nodes.
    "maelstrom test",
    // The tests of `crash` cover this.
    "crash",
    // Built-in plans that need other programs.
    "run stores/",
    // The reproductions of findings need the jars of their systems.
    "run docs/found/",
    // No test reaches a public registry.
    "image pull",
];

/// The pages whose commands make a costly test.
const COSTLY_PAGES: [&str; 4] = ["chat", "clusters", "reports", "simulation"];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// README.md and every page below docs/.
fn pages() -> Vec<PathBuf> {
    let folders = ["docs", "docs/design", "docs/found"].into_iter();
    let docs = folders.flat_map(|folder| fs::read_dir(root().join(folder)).expect(folder));
    let mut pages: Vec<PathBuf> = docs.map(|entry| entry.expect("an entry").path()).collect();
    pages.retain(|path| path.extension().is_some_and(|extension| extension == "md"));
    pages.push(root().join("README.md"));
    pages.sort();
    assert!(pages.len() > 5, "{pages:?}");
    pages
}

/// The paxosctl commands in the shell blocks of a page, without their comments.
fn commands(page: &Path) -> Vec<String> {
    let text = fs::read_to_string(page).expect("a page");
    let mut commands = Vec::new();
    let mut in_shell = false;
    for line in text.lines() {
        if line.starts_with("```") {
            in_shell = line == "```sh";
        } else if in_shell && line.starts_with("paxosctl ") {
            let command = line.split(" #").next().unwrap_or(line);
            commands.push(command.trim_end().to_owned());
        }
    }
    commands
}

/// Splits a command into words as a shell would, dropping `>` and everything after it.
fn words(command: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut quote = None;
    for ch in command.chars() {
        match (ch, quote) {
            (_, Some(open)) if ch == open => quote = None,
            ('"' | '\'', None) => quote = Some(ch),
            (' ', None) => words.push(String::new()),
            ('>', None) => break,
            _ => words.last_mut().expect("a word").push(ch),
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

#[apply(fast!)]
fn every_documented_command_parses() {
    let mut count = 0;
    for page in pages() {
        for command in commands(&page) {
            if let Err(error) = Cli::command().try_get_matches_from(words(&command)) {
                panic!("{}: {command}\n{error}", page.display());
            }
            count += 1;
        }
    }
    assert!(count > 50, "{count} commands");
}

inventory::submit!(Tests(|| {
    let runnable = pages()
        .into_iter()
        .filter(|page| !quick_commands(page).is_empty());
    let tests = runnable.map(|page| {
        let name = page.file_stem().expect("a name").to_string_lossy();
        let is_costly = COSTLY_PAGES.contains(&&*name);
        let name = format!("commands_of_{name}_work");
        Test::new(module_path!(), &name, Kind::Slow, move || {
            run_commands(&page)
        })
        .costly_if(is_costly)
    });
    tests.collect()
}));

fn quick_commands(page: &Path) -> Vec<String> {
    let mut commands = commands(page);
    commands.retain(|command| {
        let arguments_text = command.trim_start_matches("paxosctl ");
        !NOT_RUN.iter().any(|slow| arguments_text.starts_with(slow))
    });
    commands
}

/// Runs the quick commands of a page in order, as a reader would without a clone of the repository.
fn run_commands(page: &Path) {
    let workdir = Workdir::new();
    // The binary to which a page upgrades a server.
    workdir.write_script("etcd-3.5", "#!/bin/sh\nexec etcd \"$@\"\n");
    let commands = quick_commands(page);
    if commands
        .iter()
        .any(|line| line.starts_with("paxosctl up etcd"))
    {
        require(&[Need::Hosts, Need::Program("etcd"), Need::Program("etcdctl")]);
    }
    for command in commands {
        let output = wait_for_exit(workdir.shell(&command).spawn().expect("a shell"));
        // An example that demonstrates a violation exits with 1.
        assert!(
            matches!(output.code(), 0 | 1),
            "{}: {command}\n{}\n{}",
            page.display(),
            output.stdout,
            output.stderr
        );
    }
    workdir.run(&["down", "--all"]).expect_code(0);
    assert_no_processes(&workdir);
}

/// The fenced code blocks of this language in a page.
fn blocks(page: &str, language: &str) -> Vec<String> {
    let text = fs::read_to_string(root().join(page)).expect("a page");
    let begin = format!("```{language}\n");
    let blocks = text.split(&begin).skip(1);
    let blocks = blocks.map(|rest| rest.split("```").next().unwrap_or_default().to_owned());
    blocks.collect()
}

#[apply(fast!)]
fn your_system_descriptions_and_plans_are_valid() {
    let workdir = Workdir::new();
    let mut count = 0;
    for block in blocks("docs/your-system.md", "yaml") {
        let is_plan = block.contains("\nsystem: ");
        // A plan refers to the description that precedes it on the page.
        let name = if is_plan { "plan.yaml" } else { "kv.yaml" };
        workdir.write_file(name, &block);
        let checked = match is_plan {
            true => workdir.run(&["validate", name]),
            false => workdir.run(&["system", "check", name]),
        };
        checked.expect_code(0);
        count += 1;
    }
    assert!(count >= 3, "{count} blocks");
}

#[apply(fast!)]
fn image_descriptions_are_valid() {
    let workdir = Workdir::new();
    let all = blocks("docs/images.md", "yaml");
    assert!(!all.is_empty());
    for block in all {
        workdir.write_file("kv.yaml", &block);
        workdir.run(&["system", "check", "kv.yaml"]).expect_code(0);
    }
}

/// Plans that name a system description of the reader's own are covered by the tests above.
#[apply(fast!)]
fn example_plans_are_valid() {
    let workdir = Workdir::new();
    let mut count = 0;
    for page in pages() {
        let page = page.to_str().expect("a UTF-8 path");
        for block in blocks(page, "yaml") {
            let is_plan = block.starts_with("version: 1\n") && block.contains("\ntraffic:");
            if !is_plan || block.contains(".yaml") || block.contains(".yml") {
                continue;
            }
            workdir.write_file("plan.yaml", &block);
            let output = workdir.run(&["validate", "plan.yaml"]);
            assert_eq!(output.code(), 0, "{page}:\n{block}\n{}", output.stderr);
            count += 1;
        }
    }
    assert!(count >= 8, "{count} plans");
}

/// The anchors that GitHub generates for the headings of a page.
fn anchors(page: &Path) -> Vec<String> {
    let text = fs::read_to_string(page).expect("a page");
    let prose = text.split("```").step_by(2).flat_map(str::lines);
    let headings = prose.filter_map(|line| line.strip_prefix('#'));
    let anchor = |heading: &str| {
        let title = heading.trim_start_matches('#').trim().to_lowercase();
        let is_kept = |ch: &char| ch.is_alphanumeric() || matches!(ch, ' ' | '-' | '_');
        let kept: String = title.chars().filter(is_kept).collect();
        kept.replace(' ', "-")
    };
    headings.map(anchor).collect()
}

#[apply(fast!)]
fn relative_links_resolve() {
    let others = [
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "plans/README.md",
        "chaos/judge/README.md",
        "cluster/hosts/README.md",
    ];
    let mut links = 0;
    let mut broken = Vec::new();
    for page in pages()
        .into_iter()
        .chain(others.map(|page| root().join(page)))
    {
        let text = fs::read_to_string(&page).expect("a page");
        for rest in text.split("](").skip(1) {
            let target = rest.split(')').next().unwrap_or_default();
            if target.starts_with("http") {
                continue;
            }
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let path = match file {
                "" => page.clone(),
                file => page.parent().expect("a directory").join(file),
            };
            let has_anchor = || anchor.is_empty() || anchors(&path).iter().any(|it| it == anchor);
            if !path.exists() || !has_anchor() {
                broken.push(format!("{} links to {target}", page.display()));
            }
            links += 1;
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
    assert!(links > 100, "{links} links");
}

#[apply(fast!)]
fn every_page_is_linked_from_its_index() {
    for page in pages() {
        let name = page.strip_prefix(root()).expect("a page of the repository");
        let (index, link) = match name.strip_prefix("docs") {
            Ok(link) if link.starts_with("found") => ("docs/found.md", link),
            Ok(_) => ("README.md", name),
            Err(_) => continue,
        };
        let text = fs::read_to_string(root().join(index)).expect("an index");
        let link = format!("]({})", link.display());
        assert!(text.contains(&link), "{index} lacks {link}");
    }
}

/// ARCHITECTURE.md and the recipes name modules as the code does, without `.rs`, below the folder of their crate.
#[apply(fast!)]
fn code_map_names_existing_paths() {
    let read = |page: &str| fs::read_to_string(root().join(page)).expect("a page");
    let contributing = read("docs/contributing.md");
    let (_, recipes) = contributing.split_once("\n## Recipes\n").expect("recipes");
    let text = read("ARCHITECTURE.md") + recipes;
    let folders = [
        "",
        "node",
        "node/src",
        "node/src/io",
        "node/faults/src",
        "node/tests",
        "chaos/src",
        "chaos/tests",
        "chaos/judge",
        "chaos/judge/src",
        "chaos/search/src",
        "cluster/src",
        "cluster/src/commands",
        "cluster/hosts/src",
        "tests",
    ];
    let exists = |name: &str| {
        folders.iter().any(|folder| {
            let path = root().join(folder).join(name.trim_end_matches('/'));
            path.exists() || path.with_extension("rs").exists()
        })
    };
    let mut missing = Vec::new();
    let mut count = 0;
    for line in text.lines() {
        let first_cell = line
            .strip_prefix("| ")
            .and_then(|row| row.split(" | ").next());
        let (names, is_module) = match first_cell {
            Some(cell) => (cell, true),
            None => (line, false),
        };
        for name in names.split('`').skip(1).step_by(2) {
            let is_path = name.contains('/') || name.ends_with(".rs") || name.ends_with(".md");
            if !(is_module || is_path) || name.contains([' ', '*', ':', '<']) {
                continue;
            }
            count += 1;
            if !exists(name) {
                missing.push(name);
            }
        }
    }
    assert!(count > 100, "{count} names");
    assert!(missing.is_empty(), "there is no {}", missing.join(", "));
}

#[apply(fast!)]
fn table_of_fault_kinds_is_up_to_date() {
    let table = paxosctl_engine::fault::manual_table();
    expect_table("docs/plans.md", "verbs", &table);
}

#[apply(fast!)]
fn table_of_reasons_is_up_to_date() {
    let table = paxosctl_engine::saved::result::ReasonCode::manual_table();
    expect_table("docs/troubleshooting.md", "reasons", &table);
}

#[apply(fast!)]
fn tables_of_workloads_list_every_operation() {
    for page in ["docs/concepts.md", "docs/plans.md"] {
        let text = fs::read_to_string(root().join(page)).expect("a page");
        let (_, table) = text
            .split_once("| workload | operations |")
            .expect("a table");
        for model in Model::describable() {
            let name = format!("`{}`", model.as_str());
            let mut rows = table.lines().filter_map(|row| row.split_once(" | "));
            let (_, listed) = rows
                .find(|(names, _)| names.contains(&name))
                .unwrap_or_else(|| panic!("{page} lacks {name}"));
            for kind in model.spec().operations() {
                let operation = format!("`{}", kind.as_str());
                assert!(listed.contains(&operation), "{page}: {name} lacks {kind:?}");
            }
        }
    }
}

/// Compares the text between the comments `marker` and `/marker` of a page with the `derived` table.
fn expect_table(page: &str, marker: &str, derived: &str) {
    let (begin, end) = (
        format!("<!-- {marker} -->\n"),
        format!("<!-- /{marker} -->"),
    );
    let path = root().join(page);
    let page = fs::read_to_string(&path).expect("a page");
    let (before, rest) = page.split_once(&begin).expect("a table");
    let (stored, after) = rest.split_once(&end).expect("its end");
    if std::env::var_os("REWRITE").is_some() {
        let page = format!("{before}{begin}{derived}{end}{after}");
        return fs::write(&path, page).expect("written");
    }
    assert_eq!(stored, derived, "run this test with REWRITE=1");
}
