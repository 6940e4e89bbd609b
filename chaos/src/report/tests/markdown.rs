//! Tests of the Markdown summary: failures come first, and no text is taken for markup.

use super::*;

#[test]
fn failures_come_first_and_the_rest_is_collapsed() {
    let text = every_outcome().markdown();
    let offsets: Vec<usize> = [
        "### ❌ VIOLATED · a \"plan\" &lt;&amp;&gt; · seed 7",
        "- agreement: 3 of 16 slots differed",
        "  - example: slot 5 holds different values",
        "| agreement (replicas agree) | ❌ VIOLATED |",
        "| traffic (enough traffic around faults) | ⚠️ inconclusive |",
        "- agreement 1: slot 5 holds different values",
        "\n  - s1 holds bob \\#2 \"message 4\"",
        "<details><summary>",
        "| no-duplicates (no message applied twice) | holds |",
        "<details><summary>Faults</summary>",
        "```sh\npaxosctl run plans/story.yaml --seed 7\n```",
    ]
    .iter()
    .map(|part| {
        text.find(part)
            .unwrap_or_else(|| panic!("{part} is missing in\n{text}"))
    })
    .collect();
    assert!(offsets.is_sorted(), "{text}");
}

#[test]
fn no_text_is_markup_and_no_cell_ends_early() {
    let text = every_outcome().markdown();
    let is_ci_command = |line: &str| line.trim_start().starts_with("::");
    assert!(
        !text.contains('\u{1b}') && !text.lines().any(is_ci_command),
        "{text}"
    );
    // Nothing in a code block is markup.
    let text = String::from_iter(text.split("```").step_by(2));
    assert!(!text.contains("<img"), "{text}");
    assert!(text.contains("\\|\\`\\*&lt;img src=x&gt;"), "{text}");
    let mut columns = 0;
    for line in text.lines() {
        let bars = line.replace("\\|", "").matches('|').count();
        if bars == 0 {
            columns = 0;
        } else if columns == 0 {
            columns = bars;
        } else {
            assert_eq!(bars, columns, "{line}");
        }
    }
}

#[test]
fn quoted_output_is_a_code_block_in_its_item() {
    let mut result = every_outcome();
    let mut violations = result
        .checks
        .iter_mut()
        .flat_map(|check| &mut check.violations);
    violations.next().expect("a violation").message =
        "tests failed\n| def test_a\n| ```".to_owned();
    let text = result.markdown();
    let item = "  - example: tests failed\n    ````text\n    | def test_a\n    | ```\n    ````\n";
    assert!(text.contains(item), "{text}");
}

#[test]
fn a_command_cannot_end_its_block() {
    let mut result = result(&passing());
    result.command = "paxosctl run ```\n# x".to_string();
    let text = result.markdown();
    assert!(
        text.contains("````sh\npaxosctl run ```\\n# x\n````\n"),
        "{text}"
    );
}

#[test]
fn several_runs_have_a_line_each_and_stay_within_the_bytes_allowed() {
    let runs: Vec<RunResult> = (0..40)
        .map(|number| {
            let mut run = if number % 2 == 0 {
                result(&passing())
            } else {
                every_outcome()
            };
            // Give each run its own plan, so that failures are not grouped.
            run.plan = format!("plan-{number}");
            run.seed = number;
            run
        })
        .collect();
    let whole = RunResult::markdown_of_all(&runs, usize::MAX);
    assert!(whole.starts_with("## 20 of 40 runs passed\n"), "{whole}");
    assert_eq!(whole.matches("\n| ❌ |").count(), 20);
    assert_eq!(whole.matches("\n| ✅ |").count(), 20);
    assert_eq!(
        whole.matches("\n### ").count(),
        20,
        "those that failed in full"
    );
    let first_pass = whole.find("| ✅ |").expect("a pass");
    assert!(whole.rfind("| ❌ |").expect("a failure") < first_pass);
    let short = RunResult::markdown_of_all(&runs, 20_000);
    assert!(short.len() < 20_100, "{}", short.len());
    assert!(short.contains("Omitted for size: "), "{short}");
    assert_eq!(
        RunResult::markdown_of_all(&runs[..1], usize::MAX),
        runs[0].markdown()
    );
}

#[test]
fn repeated_failure_is_shown_once_with_its_seeds() {
    let run = |seed| {
        let mut run = every_outcome();
        (run.plan, run.seed) = ("story".to_string(), seed);
        run
    };
    let runs: Vec<RunResult> = (7..27).map(run).collect();
    let text = RunResult::markdown_of_all(&runs, usize::MAX);
    assert_eq!(text.matches("\n| ❌ |").count(), 20);
    assert_eq!(text.matches("\n### ❌ VIOLATED").count(), 1, "{text}");
    let others = "\n- story, seed 7: the same in 19 more runs: the seeds 8 to 26\n";
    assert!(text.contains(others), "{text}");
}

#[test]
fn of_thousands_of_passes_a_summary_lists_a_hundred() {
    let mut runs = vec![result(&passing()).without_details(); 1_000];
    runs.push(result(&failing()));
    let whole = RunResult::markdown_of_all(&runs, usize::MAX);
    assert_eq!(whole.matches("\n| ✅ |").count(), 1_000);
    let summary = RunResult::markdown_of_all(&runs, 1_000_000);
    assert!(summary.starts_with("## 1000 of 1001 runs passed\n"));
    assert_eq!(summary.matches("\n| ✅ |").count(), 100);
    assert!(summary.contains("\n- 900 more runs passed.\n"), "{summary}");
    assert!(summary.contains("\n### ❌ VIOLATED") && !summary.contains("Omitted"));
}

/// GitHub drops an oversized summary entirely.
#[test]
fn one_long_run_stays_within_the_bytes_allowed_too() {
    let mut run = every_outcome();
    let fault = run.faults[0].clone();
    run.faults = vec![fault; 20_000];
    let runs = [run];
    assert!(runs[0].markdown().len() > 1_100_000);
    for max_bytes in [1_000_000, 100_000, 3_000, 400] {
        let text = RunResult::markdown_of_all(&runs, max_bytes);
        assert!(text.len() <= max_bytes, "{} of {max_bytes}", text.len());
        assert!(text.starts_with("### ❌ VIOLATED · "), "{text}");
        assert!(text.contains("Omitted for size: "));
        assert!(text.ends_with("```sh\npaxosctl run plans/story.yaml --seed 7\n```\n\n"));
        let opened = text.matches("<details>").count();
        assert_eq!(opened, text.matches("</details>").count());
    }
    assert_eq!(RunResult::markdown_of_all(&runs, 100), "");
}

#[test]
fn annotations_name_failed_checks_on_one_line_each() {
    let mut story = failing();
    let fault = &mut story.plan.faults[1];
    fault.line = 12;
    let mut result = every_outcome();
    result.faults[1].bit = false;
    for check in &mut result.checks {
        if check.property == "faults-bit" {
            check.outcome = Outcome::Inconclusive;
        }
    }
    let (lines, omitted) = workflow_commands(result.annotations(&story.plan, "plans/story.yaml"));
    assert_eq!(omitted, 0);
    let is_failure = |outcome| matches!(outcome, Outcome::Violated | Outcome::Inconclusive);
    let expected = result
        .checks
        .iter()
        .filter(|check| is_failure(check.outcome))
        .count();
    assert_eq!(lines.len(), expected);
    assert!(
        lines
            .iter()
            .all(|line| !line.contains(['\n', '\r', '\u{1b}']))
    );
    let start = "::error file=plans/story.yaml,line=1,title=a \"plan\" <&>%3A acked-present::acked-present: 2 of 16 acknowledged messages are not at the acknowledged position, under f1";
    assert!(lines[0].starts_with(start), "{}", lines[0]);
    assert!(lines[0].ends_with("%0Arun again: paxosctl run plans/story.yaml --seed 7"));
    let bit = lines
        .iter()
        .find(|line| line.contains("faults-bit"))
        .expect("a line");
    assert!(
        bit.starts_with("::error file=plans/story.yaml,line=12,"),
        "{bit}"
    );
    assert_eq!(self::result(&passing()).annotations(&story.plan, "x"), []);
    let failed = RunResult::could_not_run("story", 7, "x", "no port".to_string());
    let lines = workflow_commands(failed.annotations(&story.plan, "x.yaml")).0;
    assert_eq!(
        lines,
        ["::error file=x.yaml,line=1,title=story%3A COULD NOT RUN::no port%0Arun again: x"]
    );
}

/// GitHub shows the first ten annotations of a step.
#[test]
fn ten_annotations_are_made_and_violations_come_first() {
    let story = failing();
    let mut undecided = result(&passing());
    for check in &mut undecided.checks {
        check.outcome = Outcome::Inconclusive;
    }
    undecided.set_verdict(Verdict::Inconclusive);
    let mut marks = undecided.annotations(&story.plan, "a.yaml");
    assert!(marks.len() > 10);
    for seed in 7..10 {
        let mut violated = result(&failing());
        violated.seed = seed;
        marks.extend(violated.annotations(&story.plan, "b.yaml"));
    }
    let all = marks.len();
    let (lines, omitted) = workflow_commands(marks);
    assert_eq!(lines.len(), 10);
    let of_one = result(&failing()).annotations(&story.plan, "b.yaml").len();
    assert_eq!(omitted, all - 2 * of_one - 10);
    let offsets = lines.iter().map(|line| line.contains("file=a.yaml"));
    assert!(offsets.is_sorted(), "{lines:#?}");
    assert!(
        lines[0].ends_with("%0Athe same in 2 more runs: seed 8, 9"),
        "{}",
        lines[0]
    );
}
