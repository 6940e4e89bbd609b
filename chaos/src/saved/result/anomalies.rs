//! Describes isolation anomalies, for the `isolation` check and for the reports of imported histories.

use paxosctl_judge::txn::{Example, Judgement, TxnSummary};
use paxosctl_judge::workloads::Amount;
use paxosctl_text::grouped;

/// Counts the forbidden anomalies; `None` if there are none. Only the shortest cycle of each type is searched for, so
/// a count that includes cycles is a lower bound.
pub(crate) fn anomaly_amount(judgement: &Judgement) -> Option<Amount> {
    let forbidden = || judgement.anomalies.iter().filter(|found| found.forbidden);
    let names: Vec<String> = forbidden().map(|found| found.anomaly.name()).collect();
    let first = forbidden().next()?;
    let transactions = grouped(judgement.transactions as u64);
    let predicate = match &names[..] {
        [name] => format!(
            "among {transactions} transactions: {name}, {}",
            first.meaning
        ),
        _ => format!("among {transactions} transactions: {}", names.join(", ")),
    };
    let instances = forbidden().map(|found| found.count.unwrap_or(1)).sum();
    let amount = Amount::new(instances, "isolation violation", &predicate);
    Some(amount.at_least(forbidden().any(|found| found.count.is_none())))
}

/// Describes the transactions and why each precedes the next. `locate` gives each transaction's location.
pub(crate) fn explain_example(
    example: &Example,
    locate: &dyn Fn(&TxnSummary) -> String,
) -> Vec<String> {
    let transactions = example.transactions.iter();
    let mut lines: Vec<String> = transactions
        .map(|txn| describe_txn(txn, &locate(txn)))
        .collect();
    lines.extend(example.what.iter().map(|summary| format!("{summary}.")));
    for (index, link) in example.cycle.iter().enumerate() {
        let name = |index: usize| &example.transactions[index].name;
        let but = match index + 1 == example.cycle.len() && example.left_out == 0 {
            true => "but ",
            false => "",
        };
        lines.push(format!(
            "{but}{} precedes {}: {}.",
            name(link.from),
            name(link.to),
            link.because
        ));
    }
    if example.left_out > 0 {
        lines.push(format!(
            "After {} more, the cycle returns to T1.",
            example.left_out
        ));
    }
    lines
}

fn describe_txn(txn: &TxnSummary, location: &str) -> String {
    let ended = match txn.ended {
        "ok" => "",
        "fail" => ", failed",
        _ => ", unknown",
    };
    let steps = txn.steps.join("; ");
    format!("{} ({location}{ended}): {steps}", txn.name)
}
