//! Keeps docs/reference/ in step with the declarations in the code. `REWRITE=1` writes the generated tables anew.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::path::PathBuf;

use paxosctl_engine::check::spec::{CheckSpec, Subject};
use paxosctl_engine::system::Claim;
use paxosctl_engine::workload::{Model, ModelExt, OpMix};

use super::{files_below, read, root};

const CHECKS_PAGE: &str = "docs/reference/checks.md";

/// The text of a page before, between and after the comments `marker` and `/marker`. The comments belong to the outer two.
fn split_at_markers<'a>(text: &'a str, marker: &str) -> [&'a str; 3] {
    let begin = format!("<!-- {marker} -->\n");
    let start = text.find(&begin).expect(&begin) + begin.len();
    let end = text.find(&format!("<!-- /{marker} -->")).expect("its end");
    [&text[..start], &text[start..end], &text[end..]]
}

/// Compares the text between the comments `marker` and `/marker` of a page with the `derived` text.
pub(super) fn expect_generated(page: &str, marker: &str, derived: &str) {
    let text = read(page);
    let [before, stored, after] = split_at_markers(&text, marker);
    if std::env::var_os("REWRITE").is_some() {
        return fs::write(root().join(page), [before, derived, after].concat()).expect("written");
    }
    assert_eq!(stored, derived, "run this test with REWRITE=1");
}

/// Like [`expect_generated`], for a table whose header and last column are written by hand. `rows` has the other cells.
fn expect_annotated_table(page: &str, marker: &str, rows: impl Iterator<Item = Vec<String>>) {
    let text = read(page);
    let [_, stored, _] = split_at_markers(&text, marker);
    let annotations: HashMap<&str, &str> = (stored.lines().skip(2))
        .filter_map(|row| {
            let mut cells = row.trim_matches('|').split('|').map(str::trim);
            cells.next().zip(cells.next_back())
        })
        .collect();
    let mut table: String = stored.split_inclusive('\n').take(2).collect();
    for cells in rows {
        let annotation = annotations.get(&*cells[0]).unwrap_or(&"");
        table += format!("| {} | {annotation}", cells.join(" | ")).trim_end();
        table += " |\n";
    }
    expect_generated(page, marker, &table);
}

fn code(name: &str) -> String {
    format!("`{name}`")
}

#[apply(fast!)]
fn table_of_fault_kinds_is_up_to_date() {
    let table = paxosctl_engine::fault::manual_table();
    expect_generated("docs/reference/faults.md", "verbs", &table);
}

#[apply(fast!)]
fn table_of_reasons_is_up_to_date() {
    let table = paxosctl_engine::saved::result::ReasonCode::manual_table();
    expect_generated("docs/reference/reasons.md", "reasons", &table);
}

/// One test covers these tables, because several of them share a page, which parallel tests would overwrite.
#[apply(fast!)]
fn tables_of_workloads_and_checks_are_up_to_date() {
    let workloads = Model::describable().map(|model| {
        let spec = model.spec();
        let operations = Vec::from_iter(spec.operations().iter().map(|kind| code(kind.as_str())));
        let load = OpMix::new(spec.default_keys, spec.default_mix.to_vec());
        vec![
            code(model.as_str()),
            operations.join(", "),
            load.to_string(),
        ]
    });
    expect_annotated_table(CHECKS_PAGE, "workloads", workloads);

    let (of_chat, of_others) = (CheckSpec::expectable(true), CheckSpec::expectable(false));
    let table_of = |check: &CheckSpec| {
        if of_chat.contains(&check.name) && !of_others.contains(&check.name) {
            "chat-checks"
        } else if check.subject == Subject::Harness {
            "test-checks"
        } else {
            "checks"
        }
    };
    for (page, marker) in [
        (CHECKS_PAGE, "checks"),
        (CHECKS_PAGE, "test-checks"),
        ("docs/reference/chat.md", "chat-checks"),
    ] {
        let checks = CheckSpec::all().filter(|check| table_of(check) == marker);
        let rows = checks.map(|check| vec![code(check.name), check.title.to_owned()]);
        expect_annotated_table(page, marker, rows);
    }
}

#[apply(fast!)]
fn every_claim_is_named() {
    let text = read(CHECKS_PAGE);
    let names = Claim::all().map(|claim| code(claim.as_str()));
    let missing = Vec::from_iter(names.filter(|name| !text.contains(name)));
    assert!(missing.is_empty(), "{CHECKS_PAGE} lacks {missing:?}");
}

#[apply(fast!)]
fn every_operation_has_an_example() {
    let text = read("docs/reference/plans.md");
    let (_, table) = text
        .split_once("| workload | operations |")
        .expect("a table");
    for model in Model::describable() {
        let name = code(model.as_str());
        let mut rows = table.lines().filter_map(|row| row.split_once(" | "));
        let (_, listed) = rows.find(|(names, _)| names.contains(&name)).expect(&name);
        for kind in model.spec().operations() {
            let operation = format!("`{}", kind.as_str());
            assert!(listed.contains(&operation), "{name} lacks {kind:?}");
        }
    }
}

/// The keys that the readers of plans and descriptions accept. Their lists are private, so this reads them from the sources.
fn declared_keys() -> BTreeSet<String> {
    /// The text that opens a list of keys, and the text that closes it.
    const LISTS: [(&str, &str); 4] = [
        ("keys! {", "\n}"),
        ("let keys = [", "]"),
        ("KEYS: [&str; ", "];"),
        ("const EXPECTATIONS", "};"),
    ];
    let plan = root().join("chaos/src/plan");
    let folders =
        ["raw", "description", "lower"].map(|folder| files_below(&plan.join(folder), "rs"));
    let files = ["raw.rs", "expect.rs"].map(|file| plan.join(file));
    let is_key = |text: &&str| text.chars().all(|ch| matches!(ch, 'a'..='z' | '_'));
    let mut keys = BTreeSet::new();
    for path in folders.concat().into_iter().chain(files) {
        let source = fs::read_to_string(path).expect("a source file");
        for (begin, end) in LISTS {
            let lists = source.split(begin).skip(1);
            let lists = lists.filter_map(|rest| rest.split(end).next());
            let literals = lists.flat_map(|list| list.split('"').skip(1).step_by(2));
            keys.extend(literals.filter(is_key).map(str::to_owned));
        }
    }
    keys
}

#[apply(fast!)]
fn every_key_is_named() {
    let mut pages: Vec<PathBuf> = files_below(&root().join("docs/reference"), "md");
    pages.retain(|page| !page.ends_with("cli.md"));
    let mut missing = declared_keys();
    assert!(missing.len() > 200, "{missing:?}");
    for page in pages {
        let text = fs::read_to_string(page).expect("a page");
        let code_spans = text.split('`').skip(1).step_by(2);
        let is_separator = |ch: char| !ch.is_alphanumeric() && ch != '_';
        for word in code_spans.flat_map(|span| span.split(is_separator)) {
            missing.remove(word);
        }
    }
    assert!(missing.is_empty(), "docs/reference/ lacks {missing:?}");
}
