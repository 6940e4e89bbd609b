//! The document of a linearizability check.

use paxosctl_judge::linearizability::{LinearizedOp, Verdict, Violation};

use super::ascii::render_ascii;
use super::{HistoryReport, html, phrases};
use crate::report::document::{Blocks, Document, Headline, Verbosity, plain_lines};
use crate::report::table::{ReportTable, Tone};
use crate::saved::result;

/// `lead` are the lines about the damage.
pub(super) fn linearizability(
    report: &HistoryReport,
    lead: &[String],
    verbosity: Verbosity,
) -> Document {
    let judgement = &report.judgement;
    let (mut summary, mut body) = (Blocks::default(), Blocks::default());
    let mut lead = lead.to_vec();
    match (verbosity, &mut lead[..], &judgement.violations[..]) {
        // With a single key there is nothing to count, and the operation says more.
        (Verbosity::Brief, [first, ..], [violation]) if judgement.keys <= 1 => {
            *first += &format!(": {}", phrases::headline(violation));
        }
        (Verbosity::Brief, ..) | (_, [], _) => {}
        _ => lead = vec![lead.join("; ")],
    }
    summary.texts(0, lead);
    if judgement.verdict == Verdict::Linearizable && verbosity > Verbosity::Brief {
        summary.text(0, phrases::pass_summary(judgement));
        if let Some(example) = judgement
            .example
            .as_ref()
            .filter(|_| verbosity == Verbosity::Page)
        {
            example
                .key
                .iter()
                .for_each(|key| body.section(&format!("Key {key}"), Tone::Plain));
            body.drawing(0, Some(html::timeline(example, 0)), |_| Vec::new());
        }
    }
    summary.texts(
        0,
        phrases::more_violations(judgement)
            .into_iter()
            .chain(phrases::undecided(report)),
    );
    for (number, violation) in judgement.violations.iter().enumerate() {
        add_violation(&mut body, violation, number, verbosity);
    }
    Document {
        headline: Headline {
            verdict: match judgement.verdict {
                Verdict::Linearizable => result::Verdict::Pass,
                Verdict::NotLinearizable => result::Verdict::Violated,
                Verdict::Unknown => result::Verdict::Inconclusive,
            },
            label: phrases::verdict(judgement),
            facts: [vec![report.file.clone()], phrases::facts(report)].concat(),
            expendable: Vec::new(),
        },
        summary,
        body,
        pointers: Blocks::default(),
        command: report.command.clone(),
    }
}

fn add_violation(out: &mut Blocks, violation: &Violation, number: usize, verbosity: Verbosity) {
    let is_page = verbosity == Verbosity::Page;
    out.section(
        &format!(
            "{} ({})",
            phrases::headline(violation),
            phrases::lines(&violation.stuck)
        ),
        Tone::Bad,
    );
    out.texts(0, violation.reason.clone());
    let window = violation.timeline.clone();
    out.drawing(
        0,
        is_page.then(|| html::timeline(&window, number)),
        move |width| plain_lines(&render_ascii(&window, "process", width)),
    );
    out.text(0, phrases::prefix(violation));
    // The figure has its own table.
    if !is_page {
        out.table(
            operations(
                "The end of the longest linearizable prefix",
                &violation.prefix,
            ),
            true,
        );
        out.table(
            operations("Concurrent operations", &violation.concurrent),
            true,
        );
        let more = violation.concurrent_left_out;
        out.texts(0, (more > 0).then(|| format!("and {more} more")));
    }
}

fn operations(title: &'static str, operations: &[LinearizedOp]) -> ReportTable {
    let rows = operations.iter().map(|row| {
        [
            row.place.map_or("–".to_owned(), |place| place.to_string()),
            row.operation.process.clone(),
            row.operation.what.clone(),
            phrases::lines(&row.operation),
            row.state.clone().unwrap_or_default(),
        ]
    });
    let header = ["place", "process", "operation", "lines", "state after it"];
    ReportTable {
        title,
        ..ReportTable::plain(header, &[0], rows)
    }
}
