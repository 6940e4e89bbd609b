//! Checks README.md and docs/: every command parses, the quick commands run, every example is valid, every relative
//! link resolves, the reference is complete, and the CI files work.

mod ci_files;
mod cli_reference;
mod reference;
mod tutorial;

use std::fs;
use std::path::{Path, PathBuf};

use clap::CommandFactory;
use paxosctl::internal::Cli;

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

/// The names of the pages, at any level of the manual, whose commands make a costly test.
const COSTLY_PAGES: [&str; 4] = ["chat", "clusters", "reports", "simulation"];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The text of a file, by its absolute path or its path in the repository.
fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn files_below(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            files.extend(files_below(&path, extension));
        } else if path.extension().is_some_and(|own| own == extension) {
            files.push(path);
        }
    }
    files
}

/// README.md and every page below docs/.
fn pages() -> Vec<PathBuf> {
    let mut pages = files_below(&root().join("docs"), "md");
    pages.push(root().join("README.md"));
    pages.sort();
    assert!(pages.len() > 5, "{pages:?}");
    pages
}

/// Whether a page only tells readers with an old link where its subject has moved.
fn is_pointer(page: &Path) -> bool {
    const MAX_WORDS: usize = 70;
    read(page).split_whitespace().count() <= MAX_WORDS
}

/// The paxosctl commands in the shell blocks of a page, without their comments.
fn commands(page: &Path) -> Vec<String> {
    let text = read(page);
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
        let stem = page.file_stem().expect("a name").to_string_lossy();
        let is_costly = COSTLY_PAGES.contains(&&*stem);
        let folder = page.parent().expect("a folder");
        let name = match folder.strip_prefix(root().join("docs")) {
            Ok(level) if level != Path::new("") => format!("{}_{stem}", level.display()),
            _ => stem.into_owned(),
        };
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

/// The name and the text of each YAML block that follows a paragraph with "Save this … as `NAME`".
fn files_to_save(page: &Path) -> Vec<(String, String)> {
    let text = read(page);
    let files = text.split("\n\n```yaml\n").zip(blocks(page, "yaml"));
    let files = files.filter_map(|(before, block)| {
        let (_, instruction) = before.rsplit("\n\n").next()?.split_once("Save this")?;
        Some((instruction.split('`').nth(1)?.to_owned(), block))
    });
    files.collect()
}

/// Runs the quick commands of a page in order, as a reader would without a clone of the repository.
fn run_commands(page: &Path) {
    let workdir = Workdir::new();
    // The binary to which a page upgrades a server.
    workdir.write_script("etcd-3.5", "#!/bin/sh\nexec etcd \"$@\"\n");
    for (name, text) in files_to_save(page) {
        workdir.write_file(&name, &text);
    }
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
fn blocks(page: impl AsRef<Path>, language: &str) -> Vec<String> {
    let text = read(page);
    let begin = format!("```{language}\n");
    let blocks = text.split(&begin).skip(1);
    let blocks = blocks.map(|rest| rest.split("```").next().unwrap_or_default().to_owned());
    blocks.collect()
}

/// The value of a top-level key in a YAML block, if it is on the key's line.
fn value_of<'a>(block: &'a str, key: &str) -> Option<&'a str> {
    let mut lines = block.lines();
    let value = lines.find_map(|line| line.strip_prefix(key)?.strip_prefix(':'))?;
    value.split(" #").next().map(str::trim)
}

/// Validates each YAML block that is a whole file, which a block shows by its `version`. The description file that a plan names is the
/// one before it on the page. A block is left out if it needs other files of the reader's.
#[apply(fast!)]
fn example_plans_and_descriptions_are_valid() {
    let (mut plans, mut descriptions) = (0, 0);
    let mut errors = Vec::new();
    for page in pages() {
        let workdir = Workdir::new();
        let mut description: Option<String> = None;
        for block in blocks(&page, "yaml") {
            if value_of(&block, "version").is_none() {
                continue;
            }
            let plan_keys = ["system", "traffic", "faults"];
            let is_plan = plan_keys.iter().any(|key| value_of(&block, key).is_some());
            let system_file = value_of(&block, "system").filter(|name| name.ends_with(".yaml"));
            if let Some((name, text)) = system_file.zip(description.as_ref()) {
                workdir.write_file(name, text);
            } else if block.contains(".yaml") || block.contains(".yml") {
                description = None;
                continue;
            }
            workdir.write_file("example.yaml", &block);
            let output = if is_plan {
                plans += 1;
                workdir.run(&["validate", "example.yaml"])
            } else {
                descriptions += 1;
                description = Some(block.clone());
                workdir.run(&["system", "check", "example.yaml"])
            };
            if output.code() != 0 {
                errors.push(format!("{}:\n{block}\n{}", page.display(), output.stderr));
            }
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
    assert!(plans >= 8, "{plans} plans");
    assert!(descriptions >= 5, "{descriptions} descriptions");
}

#[apply(fast!)]
fn description_of_sharded_mongodb_is_valid() {
    let path = root().join("docs/topologies/mongodb-sharded.yaml");
    let path = path.to_str().expect("a UTF-8 path");
    Workdir::new()
        .run(&["system", "check", path])
        .expect_code(0);
}

/// The anchors that GitHub generates for the headings of a page.
fn anchors(page: &Path) -> Vec<String> {
    let text = read(page);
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

/// A link must name an existing file and heading, and must not lead to a mere pointer.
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
    let pointers = pages().into_iter().filter(|page| is_pointer(page));
    let pointers = Vec::from_iter(pointers.map(|page| page.canonicalize().expect("a page")));
    for page in pages()
        .into_iter()
        .chain(others.map(|page| root().join(page)))
    {
        let text = read(&page);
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
            let is_current = path
                .canonicalize()
                .is_ok_and(|file| !pointers.contains(&file));
            if !is_current || !has_anchor() {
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
    let docs = root().join("docs");
    for page in pages().iter().filter(|page| !is_pointer(page)) {
        let (index, link) = match page.strip_prefix(&docs) {
            Ok(link) if link.starts_with("found") => ("docs/found.md", link),
            Ok(link) if link == Path::new("README.md") => {
                ("README.md", Path::new("docs/README.md"))
            }
            Ok(link) => ("docs/README.md", link),
            Err(_) => continue,
        };
        let link = format!("]({})", link.display());
        assert!(read(index).contains(&link), "{index} lacks {link}");
    }
}

/// ARCHITECTURE.md and the recipes name modules as the code does, without `.rs`, below the folder of their crate.
#[apply(fast!)]
fn code_map_names_existing_paths() {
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
