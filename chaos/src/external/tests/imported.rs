//! Tests on imported histories: the checks against brute-force references on small, sometimes faulty systems, and one
//! short history per anomaly.

mod all_models;
mod anomalies;
mod fifo;
mod queues;
mod reads;

use crate::external::check::{Context, judge_operations};
use crate::external::import;
use crate::saved::result::RunResult;
use crate::system::Claim;
use crate::workload::Workload;

/// An operation with a process of its own.
struct TimedOp {
    function: &'static str,
    value: String,
    called: u32,
    /// Time and value of the response; `None` if indeterminate.
    response: Option<(u32, String)>,
}

fn edn(op: impl Iterator<Item = TimedOp>) -> String {
    let mut lines = Vec::new();
    for (process, op) in op.enumerate() {
        let function = op.function;
        let line = |kind, value: &str, at| {
            let time = u64::from(at) * 1_000_000;
            format!(
                "{{:process {process} :type :{kind} :f :{function} :value {value} :time {time}}}\n"
            )
        };
        lines.push((op.called, line("invoke", &op.value, op.called)));
        if let Some((at, value)) = op.response {
            lines.push((at, line("ok", &value, at)));
        }
    }
    lines.sort();
    lines.into_iter().map(|(_, line)| line).collect()
}

fn check_text(text: &str, workload: Workload, claim: Claim) -> RunResult {
    let read = import::import(text.as_bytes(), &workload, None, 1 << 28, ("a.edn", ""));
    let history = read.unwrap_or_else(|error| panic!("{error}: {text}"));
    let plan = import::plan("a.edn".as_ref(), &workload, claim);
    judge_operations(&Context::new(&history, &plan), &workload)
}
